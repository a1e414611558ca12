//! How a connection is made, accepted and kept moving, for calls and for bulk.

pub(crate) mod accept;
pub(crate) mod addresses;
pub(crate) mod dial;
pub(crate) mod host_names;
pub(crate) mod large_io;
pub(crate) mod link;
pub(crate) mod local;
pub(crate) mod self_wakes;
pub(crate) mod side_protocols;
pub(crate) mod socket;
pub(crate) mod throughput;

/// The label under which both ends of a TLS connection export the same bytes, which no other connection has (RFC 5705).
pub(crate) const CHANNEL_BINDING_LABEL: &[u8] = b"EXPERIMENTAL strongroom peer";
