//! Who calls, and by which rules: signatures, access keys, and the [rules of access](decision). Nothing here reads a body.

pub(crate) mod acl;
pub(crate) mod action;
pub(crate) mod authenticator;
pub(crate) mod caller;
pub(crate) mod decision;
pub(crate) mod global_keys;
pub(crate) mod refusal_log;
pub(crate) mod region;
mod session_tokens;
pub(crate) mod signature;
pub(crate) mod user_directory;
pub(crate) mod user_policies;
