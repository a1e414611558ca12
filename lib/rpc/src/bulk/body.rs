//! Reads a body of declared length: into one buffer, or piece by piece.

use crate::connection::throughput::MinThroughput;
use bytes::{Bytes, BytesMut};
use http_body::Body;
use hyper::body::Incoming;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// Why a body could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReadBodyError {
    /// Its length is not declared.
    #[error("the length of the body is not declared")]
    NoLength,
    /// It is longer than allowed.
    #[error("the body has {0} bytes, which is too long")]
    TooLong(u64),
    /// It came too slowly.
    #[error("the body comes too slowly")]
    TooSlow,
    /// It broke off.
    #[error("reading the body")]
    Broken(#[from] hyper::Error),
}

/// The declared length of a body.
///
/// # Errors
/// When no length is declared, or it is more than `longest`.
pub fn declared_length(body: &Incoming, longest: usize) -> Result<usize, ReadBodyError> {
    let length = body.size_hint().exact().ok_or(ReadBodyError::NoLength)?;
    let allowed = usize::try_from(length).ok().filter(|n| *n <= longest);
    allowed.ok_or(ReadBodyError::TooLong(length))
}

/// Reads a body of at most `longest` bytes.
///
/// # Errors
/// When the body does not arrive completely.
pub async fn read_body(mut body: Incoming, longest: usize) -> Result<Bytes, ReadBodyError> {
    let length = declared_length(&body, longest)?;
    let mut gathered = BytesMut::new();
    while let Some(data) = next_piece(&mut body, None).await? {
        if data.len() == length {
            // It came in one piece, so that nothing has to be copied.
            return Ok(data);
        }
        if gathered.is_empty() {
            gathered.reserve(length);
        }
        gathered.extend_from_slice(&data);
    }
    Ok(gathered.freeze())
}

/// The next piece of a body, which must come at least as fast as `pace`. `None` after the last one. All pieces together
/// have the declared length.
///
/// # Errors
/// When the body comes too slowly, or breaks off.
pub async fn next_piece(
    body: &mut Incoming,
    mut pace: Option<&mut MinThroughput>,
) -> Result<Option<Bytes>, ReadBodyError> {
    loop {
        let frame = poll_fn(|cx| {
            if let Poll::Ready(frame) = Pin::new(&mut *body).poll_frame(cx) {
                return Poll::Ready(Ok(frame));
            }
            match &mut pace {
                Some(pace) => pace.poll_timeout(cx).map(|()| Err(ReadBodyError::TooSlow)),
                None => Poll::Pending,
            }
        });
        // hyper enforces the declared length: the body ends after that many bytes, or with an error.
        let Some(frame) = frame.await? else {
            return Ok(None);
        };
        let Ok(data) = frame?.into_data() else {
            continue;
        };
        if let Some(pace) = &mut pace {
            pace.record_progress(types::ByteCount::of(&data));
        }
        return Ok(Some(data));
    }
}
