//! Responses that are long XML documents share one memory limit.
//!
//! A listing of a thousand keys has some 400 KB, and 6 MB at worst. Its client may pause for long, and there may be
//! thousands of them. So long documents are held here until their clients have read them. Over the limit, the document
//! that was read least recently is dropped, and its response breaks off. No client waits for a slow one, and no request
//! is refused: its operation may already have changed something.
//!
//! Two kinds of documents are not counted: those that are being written (at most one per thread), and those that fit
//! into one piece, because a connection holds as much in any case.

use bytes::Bytes;
use http_body::{Frame, SizeHint};
use parking_lot::{Mutex, MutexGuard};
use s3s::Body;
use std::cmp::Reverse;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Instant;
use types::size::ByteCount;

/// Bytes of a document that its connection gets at a time.
const PIECE_BYTES: usize = 64 << 10;

/// The long documents that are being sent.
pub(crate) struct ResponseBuffer {
    capacity: usize,
    documents: Mutex<Vec<Weak<BufferedDocument>>>,
}

struct BufferedDocument(Mutex<DocumentState>);

struct DocumentState {
    /// The whole document. Empty: it was dropped.
    document: Bytes,
    /// When its client has read a piece last, or when it was added.
    last_read: Instant,
}

/// The body of a response with a long document.
struct DocumentBody {
    document: Arc<BufferedDocument>,
    sent: usize,
    length: usize,
}

/// Other documents needed the memory.
#[derive(Debug, thiserror::Error)]
#[error("the response was not read in time")]
struct DocumentDropped;

impl ResponseBuffer {
    /// Holds `capacity` bytes, or a single longer document.
    pub(crate) fn new(capacity: ByteCount) -> Self {
        Self {
            capacity: capacity.as_usize(),
            documents: Mutex::default(),
        }
    }

    /// A response body with this document.
    pub(crate) fn body(&self, document: Bytes) -> Body {
        if document.len() <= PIECE_BYTES {
            return document.into();
        }
        let length = document.len();
        let document = Arc::new(BufferedDocument(Mutex::new(DocumentState {
            document,
            last_read: Instant::now(),
        })));
        let mut documents = self.documents.lock();
        documents.retain(|held| held.strong_count() > 0);
        let mut by_last_read: Vec<_> = documents.iter().filter_map(Weak::upgrade).collect();
        by_last_read.sort_by_key(|held| Reverse(held.lock().last_read));
        let mut room = self.capacity.saturating_sub(length);
        for held in by_last_read {
            let mut held = held.lock();
            match room.checked_sub(held.document.len()) {
                Some(left) => room = left,
                None => held.document = Bytes::new(),
            }
        }
        documents.push(Arc::downgrade(&document));
        Body::http_body(DocumentBody {
            document,
            sent: 0,
            length,
        })
    }
}

impl BufferedDocument {
    fn lock(&self) -> MutexGuard<'_, DocumentState> {
        self.0.lock()
    }
}

impl http_body::Body for DocumentBody {
    type Data = Bytes;
    type Error = DocumentDropped;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, DocumentDropped>>> {
        if self.is_end_stream() {
            return Poll::Ready(None);
        }
        let end = self.length.min(self.sent + PIECE_BYTES);
        // A copy, so that a piece in the connection does not keep the whole document in memory.
        let piece = {
            let mut held = self.document.lock();
            held.last_read = Instant::now();
            let piece = held.document.get(self.sent..end);
            piece.map(Bytes::copy_from_slice)
        };
        self.sent = end;
        Poll::Ready(Some(piece.map(Frame::data).ok_or(DocumentDropped)))
    }

    fn is_end_stream(&self) -> bool {
        self.sent == self.length
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact((self.length - self.sent) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, StreamExt};
    use http_body::Body as _;

    /// Reads the rest of a body. `None`: it breaks off.
    fn read(mut body: Body) -> Option<Vec<u8>> {
        let mut taken = Vec::new();
        while let Some(piece) = body.next().now_or_never().expect("it does not wait") {
            taken.extend_from_slice(&piece.ok()?);
        }
        Some(taken)
    }

    /// A long document that is not read is dropped for others. All other documents arrive complete.
    /// Method: room for two and a half documents. One is read in part, then come a short one and two long ones, and
    /// then five that are read at once.
    #[test]
    fn stalled_documents_are_dropped() {
        let document = |byte: u8| Bytes::from(vec![byte; 4 * PIECE_BYTES - 1]);
        let buffer = ResponseBuffer::new(ByteCount::new(10 * PIECE_BYTES as u64));
        let mut stalled = buffer.body(document(1));
        let first = stalled.next().now_or_never().flatten();
        assert!(first.expect("a piece").expect("whole") == document(1)[..PIECE_BYTES]);
        let short = buffer.body(Bytes::from(vec![2; PIECE_BYTES]));
        let (second, third) = (buffer.body(document(3)), buffer.body(document(4)));
        assert_eq!(second.size_hint().exact(), Some(4 * PIECE_BYTES as u64 - 1));
        assert!(read(stalled).is_none());
        assert!(read(short).expect("whole") == [2; PIECE_BYTES]);
        assert!(read(second).expect("whole") == document(3));
        for byte in 5..10 {
            assert!(read(buffer.body(document(byte))).expect("whole") == document(byte));
        }
        assert!(read(third).expect("whole") == document(4));
    }

    /// A document that is read slowly arrives complete, however many others are added and not read.
    #[test]
    fn slow_documents_are_kept() {
        let document = |byte: u8| Bytes::from(vec![byte; 8 * PIECE_BYTES]);
        let buffer = ResponseBuffer::new(ByteCount::new(20 * PIECE_BYTES as u64));
        let mut slow = buffer.body(document(1));
        let mut left = Vec::new();
        for byte in 2..8 {
            left.push(buffer.body(document(byte)));
            let piece = slow.next().now_or_never().flatten();
            assert!(piece.expect("a piece").is_ok(), "{byte}");
        }
        assert!(read(slow).is_some());
        let whole = left.into_iter().filter_map(read).count();
        assert_eq!(whole, 1);
    }

    /// A document that is longer than the limit is sent, too.
    #[test]
    fn one_document_is_always_sent() {
        let buffer = ResponseBuffer::new(ByteCount::ZERO);
        let document = vec![1_u8; 3 * PIECE_BYTES];
        let body = buffer.body(document.clone().into());
        assert!(read(body).expect("whole") == document);
    }
}
