//! A body that is produced while it is sent: parts with their lengths, and an end mark.
//!
//! ```text
//! (u32 length, big-endian ‖ part)* ‖ u32 zero
//! ```
//!
//! The zero distinguishes a complete body from one whose sender gave up.

use crate::Body;
use bytes::{Buf, Bytes, BytesMut};
use futures::stream;
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Incoming;
use std::io;
use tokio::sync::mpsc;

/// How many parts may wait to be sent.
const QUEUED_PARTS: usize = 2;
const LENGTH_PREFIX_BYTES: usize = 4;

/// Sends the parts of a body.
pub struct PartWriter(mpsc::Sender<Bytes>);

/// The call has ended, so that no more parts can be sent.
#[derive(Debug, thiserror::Error)]
#[error("the other end accepts no more parts")]
pub struct ReceiverClosed;

/// A body, and the writer for its parts.
pub fn part_channel() -> (PartWriter, Body) {
    let (sender, receiver) = mpsc::channel::<Bytes>(QUEUED_PARTS);
    let frames = stream::unfold(receiver, |mut receiver| async {
        let bytes = receiver.recv().await?;
        Some((Ok::<_, io::Error>(Frame::data(bytes)), receiver))
    });
    (PartWriter(sender), StreamBody::new(frames).boxed_unsync())
}

impl PartWriter {
    /// Sends a part, which must not be empty.
    ///
    /// # Errors
    /// When the call has ended.
    ///
    /// # Panics
    /// When the part is empty, or has 4 GiB or more.
    pub async fn send(&self, part: &[u8]) -> Result<(), ReceiverClosed> {
        assert!(!part.is_empty(), "an empty part would be the end mark");
        let length = u32::try_from(part.len()).expect("parts are far below 4 GiB");
        let mut bytes = BytesMut::with_capacity(LENGTH_PREFIX_BYTES + part.len());
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(part);
        self.0
            .send(bytes.freeze())
            .await
            .map_err(|_| ReceiverClosed)
    }

    /// Sends the end mark.
    ///
    /// # Errors
    /// When the call has ended.
    pub async fn finish(self) -> Result<(), ReceiverClosed> {
        let end = Bytes::from_static(&[0; LENGTH_PREFIX_BYTES]);
        self.0.send(end).await.map_err(|_| ReceiverClosed)
    }
}

/// Why the next part could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PartError {
    /// The sender gave up.
    #[error("the body ends without its end mark")]
    Short,
    /// A part is longer than allowed.
    #[error("a part of {0} bytes is too long")]
    TooLong(usize),
    /// The connection broke.
    #[error("reading the body")]
    Broken(#[from] hyper::Error),
}

/// Reads the parts of a body.
pub struct PartReader {
    body: Incoming,
    read: BytesMut,
    max_part_bytes: usize,
}

impl PartReader {
    /// Reads parts of at most `longest` bytes.
    pub fn new(body: Incoming, longest: usize) -> Self {
        Self {
            body,
            read: BytesMut::new(),
            max_part_bytes: longest,
        }
    }

    /// The next part. `None` after the last one.
    ///
    /// # Errors
    /// When the body is incomplete, or a part is too long.
    pub async fn next(&mut self) -> Result<Option<Bytes>, PartError> {
        self.fill(LENGTH_PREFIX_BYTES).await?;
        let length = self.read.get_u32() as usize;
        if length == 0 {
            return Ok(None);
        }
        if length > self.max_part_bytes {
            return Err(PartError::TooLong(length));
        }
        self.fill(length).await?;
        Ok(Some(self.read.split_to(length).freeze()))
    }

    async fn fill(&mut self, length: usize) -> Result<(), PartError> {
        while self.read.len() < length {
            let frame = self.body.frame().await.ok_or(PartError::Short)??;
            if let Ok(data) = frame.into_data() {
                self.read.extend_from_slice(&data);
            }
        }
        Ok(())
    }
}
