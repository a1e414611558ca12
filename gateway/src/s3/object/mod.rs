//! Operations on one object, and what the operations that create objects have in common.

pub(crate) mod acl;
pub(crate) mod body;
pub(crate) mod delete;
pub(crate) mod expiration;
pub(crate) mod get_object;
pub(crate) mod lock;
pub(crate) mod new_encryption;
pub(crate) mod new_object;
pub(crate) mod object_attributes;
mod object_stream;
mod part_checksums;
pub(crate) mod put_object;
pub(crate) mod redaction;
pub(crate) mod tagging;
