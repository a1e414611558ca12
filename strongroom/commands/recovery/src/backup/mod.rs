//! What a restore starts from.
//!
//! ```text
//! source.rs         finds a backup in a folder or in S3, and opens it
//! survivor.rs       makes a backup of a surviving server
//! shard_check.rs    which of its objects could not be read
//! kept_keys.rs      what an operator has kept: key files, or a recovery key
//! key_folder.rs     the recovery keys beside an operator's connection file
//! ```

pub mod kept_keys;
pub mod key_folder;
pub mod shard_check;
pub mod source;
pub mod survivor;

pub use setup_commands::keys::recovery_key::key_text;
