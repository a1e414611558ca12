//! Certificates on disk: those that this process presents, and those that were made in its folder.

pub mod greeting;
pub mod operator_certificates;
pub(crate) mod renewal;
pub mod s3_certificate;
