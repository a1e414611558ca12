//! Who calls, and what that caller may do: access keys, the parts of Signature Version 4 that s3s does not check, and the
//! [rules of access](decision). Nothing here reads a body.

pub(crate) mod acl;
pub(crate) mod action;
pub(crate) mod authenticator;
pub(crate) mod caller;
pub(crate) mod chunk_signatures;
pub(crate) mod conditions;
pub(crate) mod decision;
pub(crate) mod global_keys;
pub(crate) mod identity_keys;
pub(crate) mod label_names;
pub(crate) mod presigned_url;
pub(crate) mod refusal_log;
pub(crate) mod region;
pub(crate) mod region_signature;
mod session_tokens;
pub(crate) mod signed_headers;
pub(crate) mod signing_date;
pub(crate) mod unsigned_payload;
pub(crate) mod user_directory;
pub(crate) mod user_policies;
pub(crate) mod web_identity;
