//! Few and large system calls beneath TLS, for shards and for S3.
//!
//! rustls asks for 4 to 18 KB at a time and writes 64 KiB, which would be a hundred system calls for a shard. Buffers exist
//! only while they have bytes, so an idle connection holds none.

use bytes::{Buf, BytesMut};
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// Small enough to stay in a core's own cache until it is decrypted.
const READ_BYTES: usize = 128 << 10;
/// TLS encrypts this much before it writes to the socket. Each write may wake the other end.
const WRITE_BYTES: usize = 256 << 10;

/// Lets a TLS session make large writes.
pub fn allow_large_writes<Side>(session: &mut rustls::ConnectionCommon<Side>) {
    session.set_buffer_limit(Some(WRITE_BYTES));
}

/// A connection whose small reads are served from a large one.
pub struct LargeReads<T> {
    inner: T,
    unread: BytesMut,
    /// The last read got all that it asked for, so more is probably on its way.
    is_flowing: bool,
}

impl<T> LargeReads<T> {
    pub fn new(inner: T) -> Self {
        Self {
            inner,
            unread: BytesMut::new(),
            is_flowing: false,
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for LargeReads<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.unread.is_empty() {
            if !this.is_flowing {
                ready!(Pin::new(&mut this.inner).poll_read(cx, buffer))?;
                this.is_flowing = buffer.remaining() == 0;
                return Poll::Ready(Ok(()));
            }
            let mut large = BytesMut::with_capacity(READ_BYTES);
            let read = ready!(pin!(this.inner.read_buf(&mut large)).poll(cx))?;
            (this.unread, this.is_flowing) = (large, read >= buffer.remaining());
        }
        let length = this.unread.len().min(buffer.remaining());
        buffer.put_slice(&this.unread[..length]);
        this.unread.advance(length);
        if this.unread.is_empty() {
            this.unread = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for LargeReads<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the reads of a slice.
    struct Counted<'a>(&'a [u8], usize);

    impl AsyncRead for Counted<'_> {
        fn poll_read(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            buffer: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            self.1 += 1;
            Pin::new(&mut self.0).poll_read(cx, buffer)
        }
    }

    /// Small reads get all bytes in order from few large ones, and leave no buffer.
    #[tokio::test]
    async fn small_reads_share_large_ones() {
        let bytes: Vec<u8> = (0..=250).cycle().take(8 * READ_BYTES + 77).collect();
        let mut connection = LargeReads::new(Counted(&bytes, 0));
        let (mut read, mut piece) = (Vec::new(), [0; 4099]);
        while let length @ 1.. = connection.read(&mut piece).await.unwrap() {
            read.extend_from_slice(&piece[..length]);
        }
        assert!(read == bytes);
        assert_eq!((connection.inner.1, connection.unread.capacity()), (10, 0));
    }
}
