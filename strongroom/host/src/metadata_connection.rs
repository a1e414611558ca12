//! Connections to the metadata servers. Each call goes to the present leader.

use anyhow::Result;
use ca::Credentials;
use client::{MetadataRouter, RemoteMetadata};
use messages::calls::RemoteServices;
use rpc::{AddressBook, AddressResolver};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::{ClusterId, HostAddress, NodeId};

/// Where the addresses of members are written, for error messages.
pub const MEMBERS: &str = "the list of metadata servers (strongroom metadata status)";

/// Connects to these servers. They name the other members. `written_in` says for error messages where the addresses are
/// from.
pub fn connect_metadata(
    credentials: &Credentials,
    cluster: ClusterId,
    servers: &BTreeMap<NodeId, HostAddress>,
    written_in: &str,
) -> Result<RemoteMetadata> {
    let ids: Vec<NodeId> = servers.keys().copied().collect();
    let router = MetadataRouter::start(
        credentials,
        cluster,
        &ids,
        &address_book(servers, written_in),
    )?;
    Ok(RemoteServices(router))
}

/// The addresses of servers, as connections look them up.
pub fn address_book(
    servers: &BTreeMap<NodeId, HostAddress>,
    written_in: &str,
) -> Arc<dyn AddressResolver> {
    let book = AddressBook::written_in(written_in);
    for (node, address) in servers {
        book.set(*node, address.clone());
    }
    Arc::new(book)
}
