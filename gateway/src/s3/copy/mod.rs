//! CopyObject and UploadPartCopy.

pub(crate) mod copy_object;
pub(crate) mod copy_part;
pub(crate) mod copy_source;
