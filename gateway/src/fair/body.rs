//! The body of a response that is read from the data path while it is sent.

use super::meter::Meter;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use s3s::{Body, StdError};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

pub(super) struct MeteredBody {
    inner: Body,
    meter: Arc<Meter>,
}

impl MeteredBody {
    pub(super) fn new(meter: Arc<Meter>, inner: Body) -> Self {
        Self { inner, meter }
    }
}

impl http_body::Body for MeteredBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let Self { inner, meter } = self.get_mut();
        meter.poll_on_share(cx, |cx| Pin::new(&mut *inner).poll_frame(cx))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        http_body::Body::size_hint(&self.inner)
    }
}
