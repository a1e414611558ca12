//! The lowest speed at which a client may send a body, or read an answer.
//!
//! A limit for each wait alone would let a client send or read one byte a minute, and so occupy buffers for ever.
//! Therefore the total waiting time for a number of bytes is limited. Only time spent waiting for the client counts,
//! not time in which this server is slow.

use parking_lot::Mutex;
use std::future::Future;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use types::size::ByteCount;

/// Since when a body has been waiting for the client. Other tasks can read it.
#[derive(Clone, Debug, Default)]
pub struct WaitingSince(Arc<Mutex<Option<Instant>>>);

impl WaitingSince {
    /// `None` if it does not wait.
    pub fn since(&self) -> Option<Instant> {
        *self.0.lock()
    }

    /// Begins or ends a wait.
    pub fn set(&self, waiting: bool) {
        let since = waiting.then(Instant::now);
        *self.0.lock() = since;
    }
}

/// The lowest allowed throughput of one body.
pub struct MinThroughput {
    /// The longest total wait for `min_bytes`.
    max_wait: Duration,
    min_bytes: ByteCount,
    /// Bytes and waiting time since the last `min_bytes` were complete.
    moved: ByteCount,
    waited: Duration,
    waiting: WaitingSince,
    timer: Option<Pin<Box<Sleep>>>,
}

impl MinThroughput {
    /// The total wait for every `least` bytes may be `idle` long.
    pub fn new(idle: Duration, least: ByteCount) -> Self {
        Self {
            max_wait: idle,
            min_bytes: least,
            moved: ByteCount::ZERO,
            waited: Duration::ZERO,
            waiting: WaitingSince::default(),
            timer: None,
        }
    }

    /// Also reports waits to `waiting`.
    #[must_use]
    pub fn with_waiting_since(self, waiting: WaitingSince) -> Self {
        Self { waiting, ..self }
    }

    /// To be called when no bytes have come. Ready when the allowed time is over; otherwise the task is woken then.
    pub fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.waiting.since().is_none() {
            self.waiting.set(true);
            let end = Instant::now() + self.max_wait.saturating_sub(self.waited);
            match &mut self.timer {
                Some(timer) => timer.as_mut().reset(end),
                None => self.timer = Some(Box::pin(tokio::time::sleep_until(end))),
            }
        }
        let timer = self.timer.as_mut().expect("it was set when the wait began");
        timer.as_mut().poll(cx)
    }

    /// To be called when bytes have come.
    pub fn record_progress(&mut self, bytes: ByteCount) {
        if let Some(since) = self.waiting.since() {
            self.waited += since.elapsed();
            self.waiting.set(false);
        }
        self.moved = self.moved + bytes;
        if self.moved >= self.min_bytes {
            self.moved = ByteCount::ZERO;
            self.waited = Duration::ZERO;
        }
    }
}

/// A connection whose other end must read at a minimum speed.
///
/// hyper does not poll the body of an answer while the socket accepts no bytes. Without this guard, a client that stops
/// reading would hold the buffers of its answer for ever, and they count against the memory budget.
pub struct StallGuard<T> {
    inner: T,
    pace: MinThroughput,
}

impl<T> StallGuard<T> {
    /// The other end of `inner` must read at least as fast as `pace`.
    pub fn new(inner: T, pace: MinThroughput) -> Self {
        Self { inner, pace }
    }

    fn track_write(
        &mut self,
        cx: &mut Context<'_>,
        polled: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let bytes = match &polled {
            Poll::Ready(Ok(written)) => ByteCount::new(*written as u64),
            _ => ByteCount::ZERO,
        };
        self.enforce_throughput(cx, polled, bytes)
    }

    fn enforce_throughput<R>(
        &mut self,
        cx: &mut Context<'_>,
        polled: Poll<io::Result<R>>,
        moved: ByteCount,
    ) -> Poll<io::Result<R>> {
        if polled.is_ready() {
            self.pace.record_progress(moved);
            return polled;
        }
        ready!(self.pace.poll_timeout(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for StallGuard<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for StallGuard<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(cx, bytes);
        self.track_write(cx, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write_vectored(cx, slices);
        self.track_write(cx, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_flush(cx);
        self.enforce_throughput(cx, polled, ByteCount::ZERO)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_shutdown(cx);
        self.enforce_throughput(cx, polled, ByteCount::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// Waits `pause` seconds of simulated time for each piece. Returns whether that was allowed.
    async fn keeps(pace: &mut MinThroughput, pause: u64, pieces: &[u64]) -> bool {
        for piece in pieces {
            let pause = tokio::time::sleep(Duration::from_secs(pause));
            tokio::select! {
                biased;
                () = pause => pace.record_progress(ByteCount::new(*piece)),
                () = poll_fn(|cx| pace.poll_timeout(cx)) => return false,
            }
        }
        true
    }

    /// A body may take any time if it keeps the minimum speed, and fails if it does not.
    /// Method: speeds just above and just below 100 bytes a minute.
    #[tokio::test(start_paused = true)]
    async fn slow_bodies_fail() {
        for (pause, pieces, kept) in [
            (59, vec![100; 50], true),
            (61, vec![100], false),
            (29, vec![50; 50], true),
            (31, vec![50; 50], false),
            (1, vec![1; 59], true),
            (1, vec![1; 50], true),
            (1, vec![1; 70], false),
        ] {
            let mut pace = MinThroughput::new(Duration::from_secs(60), ByteCount::new(100));
            assert_eq!(keeps(&mut pace, pause, &pieces).await, kept, "{pause}");
        }
    }

    /// Time in which the server does not read does not count against the client.
    /// Method: the server pauses between pieces that arrive at once.
    #[tokio::test(start_paused = true)]
    async fn the_servers_own_pauses_do_not_count() {
        let mut pace = MinThroughput::new(Duration::from_secs(60), ByteCount::new(100));
        for _ in 0..50 {
            assert!(keeps(&mut pace, 1, &[1]).await);
            tokio::time::sleep(Duration::from_secs(300)).await;
        }
    }

    fn guard<T>(inner: T) -> StallGuard<T> {
        let pace = MinThroughput::new(Duration::from_secs(60), ByteCount::new(8));
        StallGuard::new(inner, pace)
    }

    /// A peer that reads at the minimum speed is served, however long that takes. A write to one that stops fails.
    /// Method: a pipe of 8 bytes, of which 8 a minute must be read, in simulated time.
    #[tokio::test(start_paused = true)]
    async fn a_write_fails_when_the_peer_stops_reading() {
        let (ours, mut theirs) = tokio::io::duplex(8);
        let mut ours = guard(ours);
        let reader = tokio::spawn(async move {
            for _ in 0..4 {
                tokio::time::sleep(Duration::from_secs(59)).await;
                let mut piece = [0; 8];
                theirs.read_exact(&mut piece).await.expect("sent");
            }
            theirs
        });
        ours.write_all(&[1; 32]).await.expect("it moves");
        let theirs = reader.await.expect("reads");
        let stuck = ours.write_all(&[1; 32]).await.expect_err("it stands");
        assert_eq!(stuck.kind(), io::ErrorKind::TimedOut);
        drop(theirs);
    }

    /// A write to a peer that reads too slowly fails as well.
    /// Method: the same pipe; the peer reads one byte every ten seconds.
    #[tokio::test(start_paused = true)]
    async fn a_write_fails_when_the_peer_reads_too_slowly() {
        let (ours, mut theirs) = tokio::io::duplex(8);
        let mut ours = guard(ours);
        let reader = tokio::spawn(async move {
            let mut read = 0;
            loop {
                tokio::time::sleep(Duration::from_secs(10)).await;
                match theirs.read(&mut [0]).await {
                    Ok(1..) => read += 1,
                    _ => return read,
                }
            }
        });
        let stuck = ours.write_all(&[1; 64]).await.expect_err("it trickles");
        assert_eq!(stuck.kind(), io::ErrorKind::TimedOut);
        drop(ours);
        let read = reader.await.expect("reads");
        assert!((8..=24).contains(&read), "{read} bytes were read");
    }
}
