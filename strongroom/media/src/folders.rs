//! Which folder has the files of a group.
//!
//! A folder of FAT32 has at most 65 536 entries: 3640 groups, or 910 GiB. When a folder takes no more files, further groups
//! go to the folder `MORE.SRT` inside it, and so on. Only the file system's refusal leads there. So whatever fits into one
//! folder lies where earlier builds look for it.

use crate::device::make_folder;
use crate::group_files::{FILES, file_path};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::iter::successors;
use std::path::{Path, PathBuf};

/// With this extension, earlier builds read it as a further medium.
const OVERFLOW: &str = "MORE.SRT";

/// A transfer's folder, and those that continue it.
pub(crate) fn chain(folder: &Path) -> impl Iterator<Item = PathBuf> {
    successors(Some(folder.to_owned()), |folder| next(folder))
}

pub(crate) fn is_overflow(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| name.eq_ignore_ascii_case(OVERFLOW))
}

/// Creates the files of a group with `create`, and returns their folder. An earlier attempt at the group is replaced.
pub(crate) fn create_group(
    transfer_folder: &Path,
    first_pack: u64,
    create: impl Fn(&Path) -> io::Result<File>,
) -> io::Result<(PathBuf, Vec<File>)> {
    let paths = |folder: &Path| -> Vec<PathBuf> {
        (0..FILES)
            .map(|file| file_path(folder, first_pack, file))
            .collect()
    };
    let remove_all = |folder: &Path| {
        let mut existing = paths(folder).into_iter().filter(|path| path.exists());
        existing.try_for_each(fs::remove_file)
    };
    let (mut folder, mut is_new) = (transfer_folder.to_owned(), false);
    loop {
        let further = next(&folder);
        if further.is_none() || paths(&folder).iter().any(|path| path.exists()) {
            match paths(&folder)
                .iter()
                .map(|path| create(path))
                .collect::<io::Result<_>>()
            {
                Ok(files) => return Ok((folder, files)),
                // Linux has the same error for a full folder and a full medium.
                Err(error) if error.kind() == ErrorKind::StorageFull => {
                    // This also frees an entry for the next folder.
                    remove_all(&folder)?;
                    if is_new {
                        fs::remove_dir(&folder)?;
                        return Err(error);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        is_new = further.is_none();
        folder = further.unwrap_or_else(|| folder.join(OVERFLOW));
        if is_new {
            make_folder(&folder)?;
        }
    }
}

/// Some systems show the short names of FAT in small letters. A link is not followed, since it could lead in a circle.
fn next(folder: &Path) -> Option<PathBuf> {
    let paths = [OVERFLOW.to_owned(), OVERFLOW.to_lowercase()].map(|name| folder.join(name));
    paths
        .into_iter()
        .find(|path| path.symlink_metadata().is_ok_and(|it| it.is_dir()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates files as a file system does whose folders have this many entries.
    fn with_entries(most: usize) -> impl Fn(&Path) -> io::Result<File> {
        move |path| match fs::read_dir(path.parent().unwrap())?.count() {
            count if count >= most && !path.exists() => Err(ErrorKind::StorageFull.into()),
            _ => File::create(path),
        }
    }

    fn entries(folder: &Path) -> Vec<usize> {
        chain(folder)
            .map(|it| fs::read_dir(it).unwrap().count())
            .collect()
    }

    /// A folder is filled before the next one is made, and a group that is written again keeps its place.
    /// Method: folders with room for two groups and a part of a third.
    #[test]
    fn groups_go_on_in_the_next_folder() {
        let top = tempfile::tempdir().unwrap();
        let depth = |pack| {
            let (folder, _) = create_group(top.path(), pack, with_entries(48)).unwrap();
            chain(top.path()).position(|it| it == folder).unwrap()
        };
        assert_eq!([0, 1].map(depth), [0, 0]);
        assert_eq!(entries(top.path()), [36]);
        // An interrupted run has filled the folder to its last entry.
        for file in 0..12 {
            File::create(file_path(top.path(), 2, file)).unwrap();
        }
        assert_eq!([2, 3, 4, 1, 3].map(depth), [1, 1, 2, 0, 1]);
        assert_eq!(entries(top.path()), [37, 37, 18]);
    }

    #[test]
    fn a_full_medium_gets_no_further_folder() {
        let top = tempfile::tempdir().unwrap();
        let error = create_group(top.path(), 0, with_entries(5)).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::StorageFull);
        assert_eq!(entries(top.path()), [0]);
    }
}
