//! What an error document says beside its code and its message.

use s3s::S3Error;

/// Travels as the source of an [`S3Error`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum ErrorDetail {
    /// The header, query parameter or element that is wrong. The document repeats its value.
    #[error("the argument {0}")]
    Argument(&'static str),
    /// An element of the document, and its text.
    #[error("{0} is {1}")]
    Element(&'static str, String),
}

impl ErrorDetail {
    /// Adds it to an error.
    pub(crate) fn on(self, mut error: S3Error) -> S3Error {
        error.set_source(Box::new(self));
        error
    }

    pub(crate) fn of(error: &S3Error) -> Option<&Self> {
        error.source()?.downcast_ref()
    }
}
