//! A process in the background leaves its working folder, which could otherwise not be unmounted. The relative paths in
//! its user's settings still mean that folder.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

static FIRST: OnceLock<PathBuf> = OnceLock::new();

pub fn leave() -> io::Result<()> {
    // It may have been removed.
    if let Ok(folder) = std::env::current_dir() {
        FIRST.get_or_init(|| folder);
    }
    std::env::set_current_dir("/")
}

/// The folder in which the process began, as long as that exists.
pub fn first() -> &'static Path {
    let left = FIRST.get().filter(|it| it.is_dir());
    left.map_or(Path::new("."), PathBuf::as_path)
}
