//! What a restore starts from.
//!
//! ```text
//! source.rs         finds a backup in a folder or in S3, and opens it
//! survivor.rs       makes a backup of a surviving server
//! shard_check.rs    which of its objects could not be read
//! kept_keys.rs      what an operator has kept: key files, or a recovery key
//! recovery_key.rs   a recovery key and its shares as text
//! ```

pub mod kept_keys;
pub mod recovery_key;
pub mod shard_check;
pub mod source;
pub mod survivor;
