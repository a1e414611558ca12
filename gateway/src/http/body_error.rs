//! Why the body of a request is refused.

/// What is wrong with a body whose connection works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the body of the request arrived too slowly")]
    Stalled,
    #[error("the head of a chunk is malformed")]
    ChunkHead,
    #[error("the signature of a chunk or of the trailers is wrong")]
    ChunkSignature,
    #[error("the chunks of the body do not have their lengths, or end wrongly")]
    Incomplete,
    #[error("the body does not have the SHA-256 that the request names")]
    Hash,
}
