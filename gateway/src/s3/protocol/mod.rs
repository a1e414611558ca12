//! S3's words: reads headers, queries and documents of requests, and writes those of responses. No I/O.

pub(crate) mod acl;
pub(crate) mod checksum_fields;
pub(crate) mod condition;
pub(crate) mod cors_rules;
pub(crate) mod customer_key;
pub(crate) mod declarations;
pub(crate) mod default_encryption;
pub(crate) mod document;
mod encoded_words;
pub(crate) mod encryption;
pub(crate) mod error;
pub(crate) mod error_message;
pub(crate) mod headers;
pub(crate) mod lock;
pub(crate) mod ownership;
pub(crate) mod paging;
pub(crate) mod part_number;
pub(crate) mod range;
pub(crate) mod request;
pub(crate) mod request_guard;
pub(crate) mod response;
pub(crate) mod storage_class;
mod supported_headers;
pub(crate) mod tags;
pub(crate) mod version;
pub(crate) mod version_headers;
pub(crate) mod virtual_host;

pub(crate) use supported_headers::{ANNOTATION_DIRECTIVE, BUCKET_NAMESPACE, SMALLEST_TRANSITION};
