//! Options of TCP sockets: small segments, congestion control, and the kernel's count of segments that it had to send again.

use messages::trouble::Symptom;
use socket2::SockRef;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::sync::{Arc, OnceLock};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// With its headers, such a segment fits into the smallest frame that IPv6 allows.
const SMALL_SEGMENT_BYTES: u32 = 1200;

/// How large the segments of a connection are, in both directions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Segments {
    /// As large as the network interfaces allow.
    #[default]
    Full,
    Small,
}

/// How a connection is made.
#[derive(Clone, Debug, Default)]
pub struct SocketOptions {
    pub segments: Segments,
    pub(crate) meter: Option<Arc<ResendMeter>>,
}

/// Reads the count of one connection, also after its owner has dropped it.
#[derive(Debug, Default)]
pub(crate) struct ResendMeter(OnceLock<OwnedFd>);

impl Segments {
    pub(crate) fn for_link(symptom: Option<Symptom>) -> Self {
        match symptom {
            Some(Symptom::LargeFramesLost) => Self::Small,
            _ => Self::Full,
        }
    }
}

impl From<Segments> for SocketOptions {
    fn from(segments: Segments) -> Self {
        Self {
            segments,
            meter: None,
        }
    }
}

impl SocketOptions {
    pub(crate) async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        if self.segments == Segments::Small {
            SockRef::from(&socket).set_tcp_mss(SMALL_SEGMENT_BYTES)?;
        }
        let stream = socket.connect(address).await?;
        stream.set_nodelay(true)?;
        if let Some(meter) = &self.meter {
            drop(meter.0.set(stream.as_fd().try_clone_to_owned()?));
        }
        Ok(stream)
    }
}

/// Gives the connections of this listener Reno, which every process may choose, if the machine's default is BBR.
/// A download waits for its slowest connection. With BBR, one stream filled only two thirds of six slow links.
pub(crate) fn avoid_bbr(listener: &TcpListener) {
    let socket = SockRef::from(listener);
    if socket
        .tcp_congestion()
        .is_ok_and(|it| it.starts_with(b"bbr"))
        && let Err(error) = socket.set_tcp_congestion(b"reno")
    {
        tracing::warn!(%error, "shards are sent with BBR, which slows single downloads on full links");
    }
}

/// The beginning of the kernel's `struct tcp_info`, which only grows at its end. `libc` lacks the later fields.
#[repr(C)]
struct TcpInfo {
    _before: [u32; 25],
    total_retrans: u32,
    _between: [u32; 28],
    dsack_dups: u32,
}

impl ResendMeter {
    /// Segments that were sent again, and that the peer has not reported as duplicates. 0 without a connection.
    #[expect(unsafe_code, reason = "no crate at hand reads `TCP_INFO`")]
    pub(crate) fn resent(&self) -> u32 {
        let Some(socket) = self.0.get() else {
            return 0;
        };
        let mut info = TcpInfo {
            _before: [0; _],
            total_retrans: 0,
            _between: [0; _],
            dsack_dups: 0,
        };
        let mut length = libc::socklen_t::try_from(size_of_val(&info)).expect("a small struct");
        // SAFETY: the descriptor is open. The kernel writes at most `length` bytes to `info`, and none if it fails. Any bytes
        // are a valid value of the struct.
        unsafe {
            libc::getsockopt(
                socket.as_raw_fd(),
                libc::IPPROTO_TCP,
                libc::TCP_INFO,
                (&raw mut info).cast(),
                &raw mut length,
            );
        }
        info.total_retrans.saturating_sub(info.dsack_dups)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn accepted_connections_have_the_default_of_the_machine_unless_it_is_bbr() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        avoid_bbr(&listener);
        let caller = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        let [default, chosen] =
            [caller, accepted].map(|it| SockRef::from(&it).tcp_congestion().unwrap());
        match default.starts_with(b"bbr") {
            true => assert!(chosen.starts_with(b"reno")),
            false => assert_eq!(chosen, default),
        }
    }
}
