//! Gathers the pieces of a response that are ready, so that they reach the socket in one call.
//!
//! hyper writes once it holds as much as a request head may have, which is one segment. A call and a wakeup of the client
//! for each one cost a third of a download's processor time. A larger buffer in hyper would let every connection hold that
//! much, also those that stand still. So all connections of the process share a number of large writes, and the others
//! send piece by piece. Nothing is copied, and no piece waits for another one.

use bytes::{Buf, Bytes};
use http_body::{Body, Frame, SizeHint};
use machine::{Machine, Permit, Permits};
use std::collections::VecDeque;
use std::io::IoSlice;
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, ready};

/// A write ends with the piece that reaches this length.
const WRITE_BYTES: usize = 512 << 10;
/// Most pieces of a write. hyper passes 64 to the kernel.
const WRITE_PIECES: usize = 60;

/// Writes of several pieces: 64 MiB in all on the smallest machine.
static LARGE_WRITES: LazyLock<Permits> =
    LazyLock::new(|| Permits::new(Machine::this().scaled(128)));

type NextFrame<E> = Option<Result<Frame<Bytes>, E>>;

/// A body whose frames are all pieces of `B` that were ready.
pub(crate) struct GatheredBody<B: Body> {
    inner: B,
    permits: &'static Permits,
    /// What came after the pieces of the last frame, and was no piece: an error, trailers or the end.
    after: Option<NextFrame<B::Error>>,
}

/// Pieces in their order. The first one is empty only if all are.
pub(crate) struct Pieces {
    first: Bytes,
    rest: VecDeque<Bytes>,
    remaining: usize,
    _permit: Option<Permit>,
}

impl<B: Body<Data = Bytes> + Unpin> GatheredBody<B> {
    pub(crate) fn new(inner: B) -> Self {
        Self {
            inner,
            permits: &LARGE_WRITES,
            after: None,
        }
    }

    /// Adds the pieces that are ready to a first one.
    fn gather(&mut self, first: Bytes, cx: &mut Context<'_>) -> Pieces {
        let mut pieces = Pieces::of(first);
        if pieces.first.is_empty() || self.inner.is_end_stream() {
            return pieces;
        }
        let Some(permit) = self.permits.take() else {
            return pieces;
        };
        while pieces.remaining < WRITE_BYTES
            && pieces.rest.len() < WRITE_PIECES
            && let Poll::Ready(next) = Pin::new(&mut self.inner).poll_frame(cx)
        {
            match next.map(|frame| frame.map(Frame::into_data)) {
                Some(Ok(Ok(piece))) => pieces.push(piece),
                Some(Ok(Err(trailers))) => self.after = Some(Some(Ok(trailers))),
                Some(Err(error)) => self.after = Some(Some(Err(error))),
                None => self.after = Some(None),
            }
            if self.after.is_some() {
                break;
            }
        }
        pieces._permit = (!pieces.rest.is_empty()).then_some(permit);
        pieces
    }
}

/// No error is ever pinned.
impl<B: Body + Unpin> Unpin for GatheredBody<B> {}

impl<B: Body<Data = Bytes> + Unpin> Body for GatheredBody<B> {
    type Data = Pieces;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Pieces>, B::Error>>> {
        let next = match self.after.take() {
            Some(next) => next,
            None => ready!(Pin::new(&mut self.inner).poll_frame(cx)),
        };
        let gathered = |frame: Frame<Bytes>| frame.map_data(|first| self.gather(first, cx));
        Poll::Ready(next.map(|frame| frame.map(gathered)))
    }

    fn is_end_stream(&self) -> bool {
        match &self.after {
            Some(next) => next.is_none(),
            None => self.inner.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

impl Pieces {
    fn of(first: Bytes) -> Self {
        Self {
            remaining: first.len(),
            first,
            rest: VecDeque::new(),
            _permit: None,
        }
    }

    fn push(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.remaining += piece.len();
            self.rest.push_back(piece);
        }
    }
}

impl Buf for Pieces {
    fn remaining(&self) -> usize {
        self.remaining
    }

    fn chunk(&self) -> &[u8] {
        &self.first
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let pieces = std::iter::once(&self.first).chain(&self.rest);
        let pieces = pieces.filter(|piece| !piece.is_empty());
        let filled = slices.iter_mut().zip(pieces);
        filled
            .map(|(slice, piece)| *slice = IoSlice::new(piece))
            .count()
    }

    fn advance(&mut self, mut count: usize) {
        self.remaining -= count;
        while count >= self.first.len()
            && let Some(next) = self.rest.pop_front()
        {
            count -= std::mem::replace(&mut self.first, next).len();
        }
        self.first.advance(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;

    const SEGMENT: usize = 64 << 10;

    /// What a body does when it is polled next.
    #[derive(Clone, Copy)]
    enum Step {
        Piece(usize),
        Wait,
        Fail,
    }

    /// Its pieces consist of their number.
    struct Scripted(VecDeque<Step>, u8);

    impl Body for Scripted {
        type Data = Bytes;
        type Error = ();

        fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<NextFrame<()>> {
            self.1 += 1;
            match self.0.pop_front() {
                Some(Step::Piece(length)) => {
                    Poll::Ready(Some(Ok(Frame::data(vec![self.1; length].into()))))
                }
                Some(Step::Wait) => Poll::Pending,
                Some(Step::Fail) => Poll::Ready(Some(Err(()))),
                None => Poll::Ready(None),
            }
        }
    }

    /// All frames, which are kept as a client that stands still would have it; and whether the body failed.
    fn frames(steps: &[Step], permits: &'static Permits) -> (Vec<Pieces>, bool) {
        let inner = Scripted(steps.iter().copied().collect(), 0);
        let mut body = GatheredBody {
            permits,
            ..GatheredBody::new(inner)
        };
        let mut frames = Vec::new();
        loop {
            match Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(Some(Ok(frame))) => frames.extend(frame.into_data().ok()),
                Poll::Ready(end) => return (frames, end.is_some()),
                Poll::Pending => {}
            }
        }
    }

    /// Ready pieces share a write, up to its length and while there are permits. Nothing waits, and an error comes after
    /// the bytes before it.
    #[test]
    fn ready_pieces_share_a_write() {
        use Step::{Fail, Piece, Wait};
        static PERMITS: Permits = Permits::new(2);
        for (steps, lengths, fails) in [
            (
                &[Piece(1), Piece(0), Piece(2), Wait, Piece(4)][..],
                &[3, 4][..],
                false,
            ),
            (&[Piece(1), Piece(2), Fail], &[3], true),
            (
                &[Piece(SEGMENT); 18],
                &[WRITE_BYTES, WRITE_BYTES, SEGMENT, SEGMENT],
                false,
            ),
            (&[Piece(1); WRITE_PIECES + 2], &[WRITE_PIECES + 1, 1], false),
        ] {
            let (frames, failed) = frames(steps, &PERMITS);
            let found: Vec<usize> = frames.iter().map(Buf::remaining).collect();
            assert_eq!((&found[..], failed), (lengths, fails));
        }
        assert_eq!(PERMITS.free(), 2);
    }

    /// The bytes are the same, however much of them each call to the socket takes.
    #[test]
    fn short_writes_lose_nothing() {
        static PERMITS: Permits = Permits::new(1);
        for taken in 1..=7 {
            let mut pieces = frames(&[2, 1, 3].map(Step::Piece), &PERMITS).0.remove(0);
            let mut sent: Vec<u8> = Vec::new();
            while pieces.has_remaining() {
                let mut slices = [IoSlice::new(&[]); 2];
                let count = pieces.chunks_vectored(&mut slices);
                let before = sent.len();
                sent.extend(
                    slices[..count]
                        .iter()
                        .flat_map(|slice| &**slice)
                        .take(taken),
                );
                pieces.advance(sent.len() - before);
            }
            assert_eq!(sent, [1, 1, 2, 3, 3, 3]);
        }
    }
}
