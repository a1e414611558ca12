//! The network cable of one server. A test can cut it: then nothing arrives at either end, and neither end gets an
//! error.
//!
//! ```text
//! others ──► address ──┐          ┌──► server
//!                      ├─ Cable ──┤               connected: bytes pass in both directions
//! others ◄─────────────┘          └─── address ◄── server
//! ```
//!
//! While the cable is cut, it holds all bytes. Connections are not reset, closed or refused. Once it is connected
//! again, the bytes arrive, as if TCP had sent them again. New connections are accepted meanwhile, but nobody answers
//! on them.
//!
//! A cable also counts the bytes of answers, and can limit their rate. A long cable delays all bytes.

use anyhow::Result;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

/// Bytes that are forwarded at once.
const PIECE: usize = 64 << 10;
/// Pieces on their way in one direction of a long cable. The sender waits while there are so many.
const DELAYED_PIECES: usize = 1024;

/// A cable. Clones share its state. Its threads end with the test's process.
#[derive(Clone, Debug, Default)]
pub struct Cable(Arc<State>);

#[derive(Debug, Default)]
struct State {
    cut: Mutex<bool>,
    healed: Condvar,
    answers: Mutex<Answers>,
    /// In each direction.
    delay: Duration,
}

/// What travels back to the callers, on all connections together.
#[derive(Debug, Default)]
struct Answers {
    bytes: u64,
    /// Bytes a second, and the moment at which the cable is free for further bytes.
    limit: Option<(u64, Instant)>,
}

impl Cable {
    /// A long cable. It delays only bytes: TCP's handshake and its windows do not notice the delay.
    pub fn with_round_trip(round_trip: Duration) -> Self {
        Self(Arc::new(State {
            delay: round_trip / 2,
            ..State::default()
        }))
    }

    /// An address that leads through the cable to a server, which may start later.
    pub fn to(&self, server: SocketAddr) -> Result<SocketAddr> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let state = Arc::clone(&self.0);
        std::thread::spawn(move || {
            for caller in listener.incoming().map_while(Result::ok) {
                let state = Arc::clone(&state);
                // If the server cannot be reached, the connection is closed, as the kernel would do.
                std::thread::spawn(move || state.carry(caller, server));
            }
        });
        Ok(address)
    }

    pub fn cut(&self) {
        *self.0.lock() = true;
    }

    /// Connects the cable again. Held bytes arrive first.
    pub fn heal(&self) {
        *self.0.lock() = false;
        self.0.healed.notify_all();
    }

    /// Limits the answers on all connections together to so many bytes a second.
    pub fn limit(&self, rate: u64) {
        self.0.answers().limit = Some((rate, Instant::now()));
    }

    /// Bytes of all answers so far.
    pub fn answered(&self) -> u64 {
        self.0.answers().bytes
    }
}

impl State {
    fn lock(&self) -> MutexGuard<'_, bool> {
        self.cut.lock()
    }

    fn answers(&self) -> MutexGuard<'_, Answers> {
        self.answers.lock()
    }

    /// Counts bytes of an answer, and waits for as long as they and those before them take.
    fn answer(&self, bytes: usize) {
        let mut answers = self.answers();
        answers.bytes += bytes as u64;
        let Some((rate, free)) = &mut answers.limit else {
            return;
        };
        let now = Instant::now();
        *free = now.max(*free) + Duration::from_secs_f64(bytes as f64 / *rate as f64);
        let wait = *free - now;
        drop(answers);
        std::thread::sleep(wait);
    }

    fn carry(self: Arc<Self>, caller: TcpStream, server: SocketAddr) -> io::Result<()> {
        self.pass();
        let server = TcpStream::connect(server)?;
        for end in [&caller, &server] {
            end.set_nodelay(true)?;
        }
        let (back, far) = (caller.try_clone()?, server.try_clone()?);
        let state = Arc::clone(&self);
        std::thread::spawn(move || state.pour(far, back, |bytes| state.answer(bytes)));
        self.pour(caller, server, drop);
        Ok(())
    }

    /// Forwards bytes in one direction until they end, and then closes that direction.
    fn pour(&self, from: TcpStream, to: TcpStream, before_each: impl Fn(usize)) {
        let write = |bytes: &[u8]| (&to).write_all(bytes).is_ok();
        if self.delay.is_zero() {
            self.read_pieces(&from, before_each, write);
        } else {
            std::thread::scope(|scope| {
                let (queue, queued) = mpsc::sync_channel::<(Instant, Vec<u8>)>(DELAYED_PIECES);
                scope.spawn(move || {
                    for (due, bytes) in queued {
                        std::thread::sleep(due.saturating_duration_since(Instant::now()));
                        if !write(&bytes) {
                            break;
                        }
                    }
                });
                self.read_pieces(&from, before_each, |bytes| {
                    let due = Instant::now() + self.delay;
                    queue.send((due, bytes.to_vec())).is_ok()
                });
            });
        }
        // The other end may have closed it already.
        let _ = to.shutdown(Shutdown::Write);
        let _ = from.shutdown(Shutdown::Read);
    }

    /// Reads until the bytes end, or `deliver` returns false.
    fn read_pieces(
        &self,
        mut from: &TcpStream,
        before_each: impl Fn(usize),
        deliver: impl Fn(&[u8]) -> bool,
    ) {
        let mut bytes = vec![0; PIECE];
        loop {
            let count = from.read(&mut bytes).unwrap_or(0);
            before_each(count);
            self.pass();
            if count == 0 || !deliver(&bytes[..count]) {
                break;
            }
        }
    }

    /// Waits while the cable is cut.
    fn pass(&self) {
        let mut cut = self.lock();
        while *cut {
            self.healed.wait(&mut cut);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bytes that are sent into a cut cable arrive when it is connected again. Until then the receiver sees neither
    /// data nor an error.
    #[test]
    fn a_cut_is_silent() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let cable = Cable::default();
        let address = cable.to(server.local_addr().unwrap()).unwrap();
        let mut caller = TcpStream::connect(address).unwrap();
        let (mut end, _) = server.accept().unwrap();
        let mut heard = [0; 3];
        caller.write_all(b"one").unwrap();
        end.read_exact(&mut heard).unwrap();
        assert_eq!(&heard, b"one");
        cable.cut();
        caller.write_all(b"two").unwrap();
        caller.shutdown(Shutdown::Write).unwrap();
        end.set_read_timeout(Some(Duration::from_millis(200)))
            .unwrap();
        let silence = end.read(&mut heard).unwrap_err().kind();
        assert_eq!(silence, io::ErrorKind::WouldBlock);
        cable.heal();
        end.set_read_timeout(None).unwrap();
        let mut rest = Vec::new();
        end.read_to_end(&mut rest).unwrap();
        assert_eq!(rest, b"two");
    }

    /// A long cable holds bytes back, and then delivers all of them before the end.
    #[test]
    fn a_long_cable_delays_bytes_and_loses_none() {
        let sent_through = |round_trip: Duration| {
            let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            let cable = Cable::with_round_trip(round_trip);
            let address = cable.to(server.local_addr().unwrap()).unwrap();
            let mut caller = TcpStream::connect(address).unwrap();
            caller.write_all(b"one").unwrap();
            caller.write_all(b"two").unwrap();
            server.accept().unwrap().0
        };
        let mut heard = Vec::new();
        let mut near = sent_through(Duration::from_millis(50));
        near.read_to_end(&mut heard).unwrap();
        assert_eq!(heard, b"onetwo");
        let mut far = sent_through(Duration::from_secs(3600));
        far.set_read_timeout(Some(Duration::from_millis(200)))
            .unwrap();
        let silence = far.read(&mut heard).unwrap_err().kind();
        assert_eq!(silence, io::ErrorKind::WouldBlock);
    }
}
