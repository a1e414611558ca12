//! Calls between the servers of a cluster, over mutual TLS.
//!
//! ```text
//! Channel              --HTTP/2: one connection, many calls at a time-->  Listener      -> Service
//! bulk::ConnectionPool --HTTP/1.1: one request at a time, reused------->  BulkListener  -> Service
//! ```
//!
//! | folder | job |
//! | --- | --- |
//! | `connection/` | how a connection is made, accepted and kept moving; what is wrong with a link |
//! | `calls/` | many small calls over one HTTP/2 connection |
//! | `bulk/` | shards of megabytes over HTTP/1.1 |
//!
//! `calls/` and `bulk/` do not know each other. Both give requests to a [`Service`], together with the caller's
//! certificate. What the bytes of a request mean is up to the two ends.
//!
//! What always holds:
//!
//! - Only holders of a certificate of the cluster's authority get answers.
//! - Every wire has TLS. Only the local socket of one host goes on without it after the handshake.
//! - A caller knows whether a failed call may have been executed ([`CallError`]).
//! - A silent peer is noticed: both ends of a connection for calls ask for signs of life, and every wait for bulk has a
//!   limit.
//! - A peer with a host name stays reachable at its last good addresses while no name server answers.
//! - A link on which calls are slow or stall is examined. Connections then get small segments, or a detour.

pub mod bulk;
mod calls;
mod connection;
mod direct_client;
pub mod pulse;
mod service;
pub mod trace;

pub use calls::channel::{Body, Channel, empty_body, full_body};
pub use calls::listener::Listener;
pub use calls::parts::{PartError, PartReader, PartWriter, ReceiverClosed, part_channel};
pub use calls::route::Relays;
pub use connection::accept::{ConnectionSource, listen_tcp};
pub use connection::addresses::{
    AddressBook, AddressResolver, FallbackAddresses, TransportStream, connect_tcp,
};
pub use connection::dial::{CallError, error_with_causes};
pub use connection::host_names::{failed_lookups, look_up_ahead};
pub use connection::large_io::{LargeReads, allow_large_writes};
pub use connection::self_wakes::AbsorbSelfWakes;
pub use connection::side_protocols::Relay;
pub use connection::socket::{Segments, SocketOptions};
pub use connection::throughput::{MinThroughput, StallGuard, WaitingSince};
pub use direct_client::direct_client;
pub use service::{
    CallResponse, ChannelBinding, PROOF_HEADER, Request, Service, collect_body, collect_response,
    make_response, stream_response,
};

pub use hyper::body::Incoming;
pub use hyper::{Method, StatusCode};
