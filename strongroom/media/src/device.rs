//! Reaching the medium itself, and not what the kernel remembers of it.

use rustix::fs::{Advice, fadvise};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Opens a file so that reads come from the medium. After an export, the page cache has all that was sent to the medium,
/// whatever the medium has kept.
pub(crate) fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // The kernel drops only clean pages, and a copy by another program leaves dirty ones. A read-only medium may refuse
    // the sync, and has none. After a failed write the pages count as clean, so the read finds the damage.
    file.sync_data().ok();
    fadvise(&file, 0, None, Advice::DontNeed)?;
    Ok(file)
}

/// Makes a folder and the missing ones above it, with durable names.
pub(crate) fn make_folder(folder: &Path) -> io::Result<()> {
    let parent = folder.parent().filter(|it| !it.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    if !parent.exists() && parent != folder {
        make_folder(parent)?;
    }
    std::fs::create_dir_all(folder)?;
    sync_folder(parent)
}

/// Makes the names in a folder durable. Some network and FUSE file systems cannot be asked to.
pub(crate) fn sync_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder)?.sync_all() {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::InvalidInput | ErrorKind::Unsupported
            ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}
