//! A small load balancer on loopback. It forwards connections to servers that are ready.
//!
//! ```text
//! clients ──► address ── Balancer ──► a server whose /readyz last answered 200
//! ```
//!
//! It reads no HTTP except that answer. A connection stays with its server until either end closes it.

use anyhow::{Context, Result};
use parking_lot::{Mutex, MutexGuard};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// Interval between two readiness checks of a server.
const ASKS_EVERY: Duration = Duration::from_millis(200);
/// A server that answers later is not ready.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
const PIECE: usize = 64 << 10;

/// A load balancer. It stops when this is dropped; its connections end by themselves.
#[derive(Debug)]
pub struct Balancer {
    address: SocketAddr,
    state: Arc<State>,
}

#[derive(Debug, Default)]
struct State {
    servers: Mutex<Vec<Behind>>,
    next: AtomicUsize,
    ended: AtomicBool,
}

/// A server that gets connections.
#[derive(Clone, Copy, Debug)]
struct Behind {
    health: SocketAddr,
    serves: SocketAddr,
    ready: bool,
}

impl Balancer {
    /// Starts a balancer with room for so many servers.
    pub fn start(places: usize) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let state = Arc::new(State::default());
        let nobody = SocketAddr::from((Ipv4Addr::LOCALHOST, 9));
        *state.lock() = vec![
            Behind {
                health: nobody,
                serves: nobody,
                ready: false,
            };
            places
        ];
        let asking = Arc::clone(&state);
        std::thread::spawn(move || asking.ask());
        let carrying = Arc::clone(&state);
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                if carrying.ended.load(Ordering::Relaxed) {
                    break;
                }
                let state = Arc::clone(&carrying);
                // If no server is ready, the connection is closed.
                std::thread::spawn(move || state.carry(client));
            }
        });
        Ok(Self { address, state })
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets or replaces the server in a place. Its readiness is checked again.
    pub fn put(&self, place: usize, health: SocketAddr, serves: SocketAddr) {
        let ready = false;
        self.state.lock()[place] = Behind {
            health,
            serves,
            ready,
        };
    }

    /// Whether the server in a place gets connections.
    pub fn is_ready(&self, place: usize) -> bool {
        self.state.lock()[place].ready
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        self.state.ended.store(true, Ordering::Relaxed);
        // Wakes the thread that waits for connections.
        let _ = TcpStream::connect(self.address);
    }
}

impl State {
    fn lock(&self) -> MutexGuard<'_, Vec<Behind>> {
        self.servers.lock()
    }

    fn ask(&self) {
        while !self.ended.load(Ordering::Relaxed) {
            let asked = self.lock().clone();
            for (place, server) in asked.into_iter().enumerate() {
                let ready = is_ready(server.health);
                let mut servers = self.lock();
                // The place may have another server by now.
                if servers[place].health == server.health {
                    servers[place].ready = ready;
                }
            }
            std::thread::sleep(ASKS_EVERY);
        }
    }

    fn carry(&self, client: TcpStream) -> Result<()> {
        let ready: Vec<SocketAddr> = {
            let servers = self.lock();
            let ready = servers.iter().filter(|server| server.ready);
            ready.map(|server| server.serves).collect()
        };
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        let server = ready.get(turn % ready.len().max(1));
        let server = TcpStream::connect(server.context("no server is ready")?)?;
        for end in [&client, &server] {
            end.set_nodelay(true)?;
        }
        let (back, far) = (client.try_clone()?, server.try_clone()?);
        std::thread::spawn(move || pour(far, back));
        pour(client, server);
        Ok(())
    }
}

/// Whether a server's health address reports that it is ready.
pub fn is_ready(health: SocketAddr) -> bool {
    let ask = || -> Result<bool> {
        let mut stream = TcpStream::connect_timeout(&health, ANSWERS_WITHIN)?;
        stream.set_read_timeout(Some(ANSWERS_WITHIN))?;
        stream.write_all(b"GET /readyz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer.starts_with("HTTP/1.1 200"))
    };
    ask().unwrap_or(false)
}

/// Forwards bytes in one direction until they end, and then closes that direction.
fn pour(mut from: TcpStream, mut to: TcpStream) {
    let mut bytes = vec![0; PIECE];
    loop {
        let count = from.read(&mut bytes).unwrap_or(0);
        if count == 0 || to.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    // The other end may have closed it already.
    let _ = to.shutdown(Shutdown::Write);
    let _ = from.shutdown(Shutdown::Read);
}
