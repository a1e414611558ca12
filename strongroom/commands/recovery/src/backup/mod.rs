//! What a restore starts from.
//!
//! ```text
//! source.rs         finds a backup in a folder or in S3, and opens it
//! newest_state.rs   makes a backup of the copy on the data disks, unless a surviving server is newer
//! data_disks.rs     finds the disks' files; disk_folders.rs on this machine; spool.rs keeps what was read
//! survivor.rs       makes a backup of a surviving server
//! shard_check.rs    which of its objects could not be read
//! kept_keys.rs      what an operator has kept: key files, or a recovery key
//! key_folder.rs     the recovery keys beside an operator's connection file
//! ```

pub mod data_disks;
pub(crate) mod disk_folders;
pub mod kept_keys;
pub mod key_folder;
pub mod newest_state;
pub mod shard_check;
pub mod source;
mod spool;
pub mod survivor;

pub use setup_commands::keys::recovery_key::key_text;
