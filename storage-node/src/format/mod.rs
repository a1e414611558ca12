//! Formats of the bytes on a disk.
//!
//! Every format has a magic, a version, and a checksum that is keyed by the place of the data. So data in the
//! wrong place does not verify. `docs/reference/formats/storage.md` draws every byte. Only `stamp` does I/O.

pub(crate) mod fields;
pub mod footer;
pub mod kept_file;
pub mod record;
pub(crate) mod record_buffer;
pub mod stamp;
pub mod tombstone;
pub mod volume;
pub mod volume_list;
