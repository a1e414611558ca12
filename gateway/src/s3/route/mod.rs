//! From an HTTP request to an S3 operation and back.

pub(crate) mod batch_route;
pub(crate) mod document_reader;
pub(crate) mod document_route;
pub(super) mod error_document;
mod operations;
pub(crate) mod rewritten_reads;
pub(crate) mod routes;
pub(crate) mod service;
pub(crate) mod settings;
mod slow_response;
