//! Bodies that are counted piece by piece, and pause while their user is in debt at a ceiling of bytes.
//!
//! If a body were charged only when it is admitted, one download could take the whole link.

use super::meter::{Meter, Transfer};
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use s3s::{Body, StdError};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::time::{Instant, Sleep, sleep, sleep_until};

/// The body of a response that is read from the data path while it is sent.
pub(super) struct MeteredBody {
    inner: Body,
    meter: Arc<Meter>,
    /// A piece that is sent after a pause. A pause behind the last piece would hold nobody back.
    held: Option<(Bytes, Pin<Box<Sleep>>)>,
}

/// Meters the body of a request, if that is an object or a part.
#[derive(Default)]
pub(crate) struct UploadMeter {
    meter: Option<Arc<Meter>>,
    paused_until: Option<Instant>,
}

impl MeteredBody {
    pub(super) fn new(meter: Arc<Meter>, inner: Body) -> Self {
        let held = None;
        Self { inner, meter, held }
    }
}

impl http_body::Body for MeteredBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let Self { inner, meter, held } = self.get_mut();
        if held.is_none() {
            let next = ready!(meter.poll_on_share(cx, |cx| Pin::new(&mut *inner).poll_frame(cx)));
            let piece = next.as_ref().and_then(|it| it.as_ref().ok()?.data_ref());
            *held = piece
                .filter(|_| meter.is(Transfer::Download))
                .and_then(|piece| {
                    let pause = meter.count_read(piece.len())?;
                    Some((piece.clone(), Box::pin(sleep(pause))))
                });
            if held.is_none() {
                return Poll::Ready(next);
            }
        }
        if let Some((_, pause)) = held {
            ready!(pause.as_mut().poll(cx));
        }
        Poll::Ready(held.take().map(|(piece, _)| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.held.is_none() && self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let held = self.held.as_ref().map_or(0, |(piece, _)| piece.len());
        let rest = http_body::Body::size_hint(&self.inner).exact();
        rest.map_or_else(SizeHint::new, |it| SizeHint::with_exact(it + held as u64))
    }
}

impl UploadMeter {
    pub(crate) fn of(meter: &Arc<Meter>) -> Self {
        Self {
            meter: meter.is(Transfer::Upload).then(|| Arc::clone(meter)),
            paused_until: None,
        }
    }

    pub(crate) fn count(&mut self, bytes: usize) {
        let pause = self.meter.as_ref().and_then(|it| it.count_written(bytes));
        self.paused_until = pause.map(|pause| Instant::now() + pause);
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused_until.is_some()
    }

    /// Waits until the next piece, or the end of the body, may be read. It may be cancelled.
    pub(crate) async fn ready(&self) {
        if let Some(until) = self.paused_until {
            Box::pin(sleep_until(until)).await;
        }
    }
}
