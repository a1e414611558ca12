//! How many files a group has, and their names.

use std::path::{Path, PathBuf};

pub(crate) const DATA_FILES: u8 = 16;
pub(crate) const PARITY_FILES: u8 = 2;
pub(crate) const FILES: u8 = DATA_FILES + PARITY_FILES;

/// Names are short and in capitals, as FAT has them without long names.
pub(crate) fn file_path(folder: &Path, first_pack: u64, file: u8) -> PathBuf {
    let name = format!("{first_pack:08}.{file:03}");
    folder.join(name)
}
