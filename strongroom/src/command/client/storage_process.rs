//! The storage server that has a disk. The metadata servers know which one it is, and the command asks that server
//! itself, with the operator's certificate: a gateway has no right to replace disks, and so cannot pass the request on.
//!
//! ```text
//! disk --metadata servers--> storage server at its `listen` address --no answer, or removed--> the profile's `admin` address
//! ```
//!
//! The `admin` address also serves operators who cannot reach `listen` addresses, and profiles that name no metadata
//! servers. It is the only way for disks of a removed server: another server takes their place.

use super::admin_client::{AdminClient, LONG_TIMEOUT, read_answer_json, server_error};
use super::cluster::Cluster;
use crate::metadata_connection::address_book;
use crate::role::{block_on, credentials};
use anyhow::{Context, Result, ensure};
use ca::{Credentials, Identity, Role};
use client::RemoteMetadata;
use hyper::body::Bytes;
use rpc::Method;
use rpc::bulk::{BulkRequest, ConnectionPool, PoolLimits};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::time::Duration;
use types::wire::AdminService;
use types::wire::admin::{DiskSlots, ServerInfo};
use types::{DiskId, HostAddress, NodeId};

/// How long a server may take over a short answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest answer: a line for each disk.
const MAX_ANSWER_BYTES: usize = 16 << 20;

/// The server that a command about disks asks.
pub(in crate::command) enum DiskServer {
    /// The storage server that has the disk.
    Process(StorageProcess),
    /// The server at the profile's admin address.
    Admin(AdminClient),
}

/// A storage server at its `listen` address.
pub(in crate::command) struct StorageProcess {
    credentials: Credentials,
    node: NodeId,
    address: HostAddress,
}

/// The disks and the address of a storage server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::command) struct StorageProcessInfo {
    pub(in crate::command) node: NodeId,
    pub(in crate::command) disks: Vec<DiskId>,
    /// None if the server did not join by a token. Then only configuration files have its address.
    address: Option<HostAddress>,
    /// Whether the server was revoked or removed. It is never asked, even if it still runs.
    pub(in crate::command) removed: bool,
}

impl StorageProcessInfo {
    fn reachable_address(&self) -> Result<HostAddress> {
        let node = self.node;
        ensure!(!self.removed, "{node} was removed from the cluster");
        self.address
            .clone()
            .with_context(|| format!("the cluster does not know the address of {node}"))
    }
}

impl DiskServer {
    /// The server to ask about a disk.
    pub(in crate::command) fn of(cluster: &Cluster, disk: DiskId) -> Result<Self> {
        let Some(processes) = storage_processes(cluster)? else {
            return Ok(Self::Admin(cluster.api()?));
        };
        let mut processes = processes.into_iter();
        let process = processes.find(|process| process.disks.contains(&disk));
        let process = process.with_context(|| {
            format!("there is no {disk}; list the disks with `strongroom disk ls`")
        })?;
        let node = process.node;
        Self::at(cluster, process).or_else(|error| match cluster.api() {
            Ok(admin) => {
                eprintln!("strongroom: {error:#}; asking the profile's admin address instead");
                Ok(Self::Admin(admin))
            }
            Err(_) => Err(error.context(format!("{disk} is in {node}"))),
        })
    }

    /// This storage server, if it answers.
    pub(in crate::command) fn at(cluster: &Cluster, process: StorageProcessInfo) -> Result<Self> {
        let address = process.reachable_address()?;
        let profile = cluster.connection_file()?;
        let process = StorageProcess {
            credentials: credentials(&profile.operator, &profile.operator, &profile.ca)?,
            node: process.node,
            address,
        };
        process.request(Method::GET, "/healthz", Vec::new(), ANSWER_TIMEOUT)?;
        Ok(Self::Process(process))
    }

    /// Reads the value at a path.
    pub(in crate::command) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        match self {
            Self::Admin(api) => api.get(path),
            Self::Process(process) => {
                read_answer_json(&process.request(Method::GET, path, Vec::new(), ANSWER_TIMEOUT)?)
            }
        }
    }

    /// Reads the text at a path.
    pub(in crate::command) fn text(&self, path: &str) -> Result<String> {
        match self {
            Self::Admin(api) => api.text(path),
            Self::Process(process) => {
                let answer = process.request(Method::GET, path, Vec::new(), ANSWER_TIMEOUT)?;
                String::from_utf8(answer.into()).context("the answer is not text")
            }
        }
    }

    /// Starts long work.
    pub(in crate::command) fn begin(&self, path: &str, body: &impl Serialize) -> Result<()> {
        match self {
            Self::Admin(api) => api.begin(path, body),
            Self::Process(process) => {
                let body = serde_json::to_vec(body)?;
                process
                    .request(Method::POST, path, body, ANSWER_TIMEOUT)
                    .map(drop)
            }
        }
    }

    /// Does long work, and returns its result.
    pub(in crate::command) fn post_long<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T> {
        match self {
            Self::Admin(api) => api.post_long(path, body),
            Self::Process(process) => {
                let body = serde_json::to_vec(body)?;
                read_answer_json(&process.request(Method::POST, path, body, LONG_TIMEOUT)?)
            }
        }
    }
}

impl StorageProcess {
    fn request(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
        answer: Duration,
    ) -> Result<Bytes> {
        let (node, address) = (self.node, &self.address);
        let known = BTreeMap::from([(node, address.clone())]);
        let addresses = address_book(&known, "the list of servers (strongroom server ls)");
        let cluster = Identity::from_certificate(&self.credentials.certificate())?.cluster;
        let limits = PoolLimits {
            answer,
            ..PoolLimits::default()
        };
        let peer = Identity::server(cluster, Role::Storage, node);
        let pool = ConnectionPool::new(&self.credentials, peer, addresses, limits)?;
        let sent = BulkRequest {
            method,
            target: path.to_owned(),
            body: vec![body.into()],
        };
        let answered = block_on(async { Ok(pool.call(&sent, MAX_ANSWER_BYTES).await?) });
        let (status, body) = answered.with_context(|| format!("asking {node} at {address}"))?;
        ensure!(status.is_success(), server_error(&body, status));
        Ok(body)
    }
}

/// Every storage server that has disks. None if the profile names no metadata servers.
pub(in crate::command) fn storage_processes(
    cluster: &Cluster,
) -> Result<Option<Vec<StorageProcessInfo>>> {
    if cluster.connection_file()?.metadata.is_empty() {
        return Ok(None);
    }
    let (slots, servers) = cluster.ask(async |servers: &RemoteMetadata| {
        let slots = AdminService::slots(servers).await;
        let slots = slots.context("asking which server has which disk")?;
        let all = AdminService::servers(servers).await;
        Ok((slots, all.context("asking where the servers are")?))
    })?;
    Ok(Some(group_by_process(&slots.disks, &servers)))
}

fn group_by_process(disks: &[DiskSlots], servers: &[ServerInfo]) -> Vec<StorageProcessInfo> {
    let mut processes: Vec<StorageProcessInfo> = Vec::new();
    for DiskSlots { disk, node, .. } in disks {
        let known = processes.iter_mut().find(|process| process.node == *node);
        if let Some(process) = known {
            process.disks.push(*disk);
            continue;
        }
        let server = servers.iter().find(|server| server.node == *node);
        let address = server.and_then(|server| server.address.as_deref());
        processes.push(StorageProcessInfo {
            node: *node,
            disks: vec![*disk],
            address: address.and_then(|address| address.parse().ok()),
            removed: server.is_some_and(|server| server.removed),
        });
    }
    processes
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::wire::admin::ServerRole;
    use types::wire::metadata::WallTime;

    fn disk(disk: u64, node: u64) -> DiskSlots {
        DiskSlots {
            disk: DiskId::new(disk),
            node: NodeId::new(node),
            slots: 0,
            draining: false,
            capacity: None,
            failing: false,
        }
    }

    fn server(node: u64, address: Option<&str>, removed: bool) -> ServerInfo {
        ServerInfo {
            node: NodeId::new(node),
            role: Some(ServerRole::Storage),
            address: address.map(str::to_owned),
            admitted: WallTime(0),
            removed,
            removed_at: None,
            held: false,
            label: None,
            rack: None,
        }
    }

    /// Disks are grouped by the server that has them.
    #[test]
    fn disks_are_found() {
        let address = "10.0.0.4:9100";
        let disks = [disk(1, 4), disk(2, 5), disk(3, 4)];
        let servers = [server(4, Some(address), false), server(5, None, false)];
        let found = group_by_process(&disks, &servers);
        let found: Vec<_> = found
            .iter()
            .map(|process| (process.node, &process.disks[..], process.address.clone()))
            .collect();
        let ids = [1, 2, 3].map(DiskId::new);
        let expected = [
            (
                NodeId::new(4),
                &[ids[0], ids[2]][..],
                Some(address.parse().unwrap()),
            ),
            (NodeId::new(5), &[ids[1]][..], None),
        ];
        assert_eq!(found, expected);
    }

    /// A removed server is not asked about its disks, even if its address is known: it may be in foreign hands.
    #[test]
    fn a_removed_server_is_not_asked() {
        let address = Some("10.0.0.4:9100");
        let asked = |address, removed| {
            let found = group_by_process(&[disk(1, 4)], &[server(4, address, removed)]);
            found[0].reachable_address()
        };
        assert_eq!(asked(address, false).unwrap().port(), 9100);
        let refused = asked(address, true).unwrap_err().to_string();
        assert_eq!(refused, "server4 was removed from the cluster");
        assert!(asked(None, false).is_err());
    }
}
