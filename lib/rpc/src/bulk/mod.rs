//! Bulk between servers: HTTP/1.1 over mutual TLS, with one request at a time on each connection.
//!
//! ```text
//! ConnectionPool -- connections that are used again --> BulkListener -> Service
//! ```
//!
//! Megabytes are faster this way than as frames among others on one HTTP/2 connection, and a slow reader delays nobody
//! else. What always holds: numbers, bytes and times have limits; a connection is used again only after the answer to
//! its last request was read to the end.

mod answer;
mod body;
mod callers;
mod exchange;
mod link_speed;
mod listener;
mod pool;
mod turns;

pub use body::{ReadBodyError, declared_length, next_piece, read_body};
pub use exchange::BulkRequest;
pub use link_speed::{Direction, LinkSpeedError, WithLinkSpeed};
pub use listener::{BulkLimits, BulkListener};
pub use pool::{ConnectionPool, PoolLimits};

/// The protocol that both ends name in the TLS handshake.
const ALPN_HTTP_1_1: &[u8] = b"http/1.1";
/// In each answer: how many connections its caller may have to this server.
const ALLOWED_CONNECTIONS: &str = "strongroom-connections";
