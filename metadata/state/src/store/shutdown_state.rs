//! How the rows were last closed: one line in a file beside them, replaced atomically and synced.

use super::digest::RowsDigest;
use super::error::{StoreError, at};
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

/// How the folder was last closed, according to the file `state` in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShutdownState {
    /// There is no such file, or it is unreadable.
    Unknown,
    /// While it was being opened. The engine's recovery ended the process, and would do so again.
    WhileOpening,
    /// Abruptly, while it was in use.
    WhileRunning,
    /// The rows were condemned, and have to be rebuilt.
    Condemned,
    /// The rebuilt rows were condemned as well.
    Lost,
    /// Cleanly, with this digest.
    Clean(RowsDigest),
}

impl ShutdownState {
    pub(super) fn read(folder: &Path) -> Self {
        let text = fs::read_to_string(folder.join("state")).unwrap_or_default();
        match text.trim().split_once(' ') {
            None if text.trim() == "opening" => Self::WhileOpening,
            None if text.trim() == "running" => Self::WhileRunning,
            None if text.trim() == "condemned" => Self::Condemned,
            None if text.trim() == "lost" => Self::Lost,
            Some(("clean", digest)) => {
                let mut bytes = [0; 32];
                match hex::decode_to_slice(digest, &mut bytes) {
                    Ok(()) => Self::Clean(RowsDigest::from_bytes(bytes)),
                    Err(_) => Self::WhileRunning,
                }
            }
            _ => Self::Unknown,
        }
    }

    /// Takes back [`Self::WhileOpening`] after an opening that has failed for lack of resources. `self` is the state
    /// before it. The engine may have begun to write, so a clean stop no longer counts.
    pub(super) fn write_after_shortage(self, folder: &Path) -> Result<(), StoreError> {
        if self != Self::Unknown && Self::WhileRunning.write(folder).is_ok() {
            return Ok(());
        }
        // This needs neither space nor a descriptor. The next start verifies the rows first.
        let path = folder.join("state");
        fs::remove_file(&path).map_err(|source| at(&path, source))
    }

    pub(super) fn write(self, folder: &Path) -> Result<(), StoreError> {
        let text = match self {
            Self::Unknown => String::new(),
            Self::WhileOpening => "opening\n".to_owned(),
            Self::WhileRunning => "running\n".to_owned(),
            Self::Condemned => "condemned\n".to_owned(),
            Self::Lost => "lost\n".to_owned(),
            Self::Clean(digest) => format!("clean {}\n", hex::encode(digest.to_bytes())),
        };
        let path = folder.join("state");
        let new = folder.join("state.new");
        let replaced = File::create(&new)
            .and_then(|mut file| {
                file.write_all(text.as_bytes())?;
                file.sync_all()
            })
            .and_then(|()| fs::rename(&new, &path))
            .and_then(|()| File::open(folder)?.sync_all());
        replaced.map_err(|source| at(&path, source))
    }
}
