//! Commands for certificates, root keys and the cryptography in use.

pub mod certificate;
pub mod crypto;
pub mod operator;
pub mod recovery_key;
pub mod root_key;
