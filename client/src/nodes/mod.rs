//! The storage servers of a cluster as one shard service: each call goes to the server that has the disk.
//!
//! ```text
//! disk --group table--> server --in this process--> function call
//!                              `--elsewhere-------> over the wire (remote.rs)
//! ```
//!
//! Short reads and writes share exchanges on the wire (`shared_exchanges.rs`).
//!
//! Beside it: the group table and the choice of groups (`placement.rs`, `group_choice.rs`), the requests that wait for
//! each disk (`disk_queue.rs`), what this gateway noticed about disks (`disk_health.rs`, `disk_timing.rs`, `latency.rs`),
//! the budget for further reads when a disk is late (`hedges.rs`), and scrubs, which concern every server (`scrub.rs`).
//!
//! A disk stays in its server until that server is removed. A newer table is fetched, at most once a second, for a disk
//! that is unknown or whose server was removed. What always holds: an answer comes from the server that the table
//! names, as TLS proves; a removed server gets no calls; a server that does not answer in time counts as having no
//! disks.

pub(crate) mod disk_health;
pub(crate) mod disk_queue;
mod disk_timing;
mod group_choice;
pub(crate) mod hedges;
pub(crate) mod latency;
pub(crate) mod placement;
mod remote;
mod scrub;
mod shared_exchanges;

use bytes::Bytes;
use ca::Credentials;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use messages::checkup::DiskProbes;
use messages::shard_store::{DiskReport, DiskState, PutError, PutShard, ReadError, ReadShard};
use messages::trouble::Complaint;
use messages::{ShardStore, UpkeepService};
use parking_lot::{Mutex, RwLock};
use rpc::AddressResolver;
use rpc::bulk::{ConnectionPool, PoolLimits};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::placement::{Disk, GroupTable, TableUpdate};
use types::shard::ChunkDescription;
use types::{ClusterId, DiskId, NodeId, ShardKey};

pub use remote::RemoteStorageNode;
pub use scrub::{BeginScrubError, ScrubReport, UnresponsiveNode};

/// The least time between two fetches of the table for unknown disks.
const TABLE_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How long the metadata service may take for the table. Reads wait for it.
const TABLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a read that has no table yet. That of 10 000 disks has 30 MB or more.
const WHOLE_TABLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may take to report on its disks, or to begin a scrub.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The storage servers of a cluster.
pub struct StorageNodes {
    cluster: ClusterId,
    credentials: Credentials,
    addresses: Arc<dyn AddressResolver>,
    limits: PoolLimits,
    upkeep: Arc<dyn UpkeepService>,
    own: Option<(NodeId, Arc<dyn ShardStore>)>,
    own_probes: Option<Arc<dyn DiskProbes>>,
    others: RwLock<BTreeMap<NodeId, Arc<RemoteStorageNode>>>,
    known: RwLock<DiskDirectory>,
    looked: tokio::sync::Mutex<Option<Instant>>,
    silent: Mutex<BTreeSet<NodeId>>,
}

#[derive(Default)]
struct DiskDirectory {
    version: u64,
    disks: HashMap<DiskId, NodeId>,
}

impl StorageNodes {
    /// The servers in the group table of `upkeep`, at `addresses`. Connects to none yet.
    pub fn new(
        credentials: Credentials,
        cluster: ClusterId,
        addresses: Arc<dyn AddressResolver>,
        limits: PoolLimits,
        upkeep: Arc<dyn UpkeepService>,
    ) -> Self {
        Self {
            cluster,
            credentials,
            addresses,
            limits,
            upkeep,
            own: None,
            own_probes: None,
            others: RwLock::default(),
            known: RwLock::default(),
            looked: tokio::sync::Mutex::default(),
            silent: Mutex::default(),
        }
    }

    /// The same, where one server is in this process.
    #[must_use]
    pub fn with_own(self, node: NodeId, shards: Arc<dyn ShardStore>) -> Self {
        Self {
            own: Some((node, shards)),
            ..self
        }
    }

    /// The same, where the disks of that server can be probed.
    #[must_use]
    pub fn with_own_probes(self, probes: Arc<dyn DiskProbes>) -> Self {
        Self {
            own_probes: Some(probes),
            ..self
        }
    }

    /// Learns from a newer table where disks are.
    pub fn update_table(&self, table: &GroupTable) {
        self.update_disks(table.version, Some(&table.disks));
    }

    /// `disks` is `None` if they are as before.
    fn update_disks(&self, version: u64, disks: Option<&[Disk]>) {
        let mut known = self.known.write();
        if version > known.version {
            known.version = version;
            if let Some(disks) = disks {
                known.disks = disks.iter().map(|d| (d.id, d.node)).collect();
            }
        }
    }

    /// The store that has a disk.
    async fn store_of_disk(&self, disk: DiskId) -> Option<Arc<dyn ShardStore>> {
        if let Some(node) = self
            .node_of_disk(disk)
            .filter(|node| !self.is_removed(*node))
        {
            return self.node(node);
        }
        self.refresh_table(Some(disk)).await;
        self.node(self.node_of_disk(disk)?)
    }

    /// Whether a server was removed from the cluster.
    fn is_removed(&self, node: NodeId) -> bool {
        self.credentials.trust().is_removed(node)
    }

    /// The server that has a disk, as far as is known.
    pub fn node_of_disk(&self, disk: DiskId) -> Option<NodeId> {
        let known = self.known.read();
        known.disks.get(&disk).copied()
    }

    /// The connections to a server that has disks. `None` for any other server.
    pub async fn connections_to(&self, node: NodeId) -> Option<Arc<ConnectionPool>> {
        self.expected_disks().await.get(&node)?;
        Some(Arc::clone(&self.remote_node(node)?.pool))
    }

    /// The servers with disks that this process reaches by their local sockets.
    pub(crate) async fn local_servers(&self) -> Vec<NodeId> {
        let mut local = Vec::new();
        for server in self.expected_disks().await.into_keys() {
            let is_own = self.own.as_ref().is_some_and(|(own, _)| *own == server);
            if !is_own
                && let Some(remote) = self.remote_node(server)
                && remote.pool.is_local().await
            {
                local.push(server);
            }
        }
        local
    }

    /// Has the host names of new servers looked up, before a read or a repair needs them.
    pub(crate) fn look_up_ahead(&self) {
        let servers = BTreeSet::from_iter(self.known.read().disks.values().copied());
        for server in servers {
            if let Some(address) = self.addresses.resolve(server) {
                rpc::look_up_ahead(&address);
            }
        }
    }

    /// What is wrong with the links to the servers.
    pub(crate) fn complaints(&self) -> Vec<Complaint> {
        let others = self.others.read();
        let staying = others.iter().filter(|(node, _)| !self.is_removed(**node));
        staying.filter_map(|(_, node)| node.complaint()).collect()
    }

    /// The disks of these servers that can be read now.
    pub(crate) async fn readable_disks(&self, servers: &[NodeId]) -> Vec<DiskId> {
        let reports = join_all(servers.iter().map(|node| self.report_of(*node))).await;
        let readable = reports
            .into_iter()
            .flatten()
            .flatten()
            .filter(DiskReport::is_readable);
        readable.map(|report| report.disk).collect()
    }

    /// Fetches a newer table, unless that was done a moment ago.
    async fn refresh_table(&self, wanted: Option<DiskId>) {
        let known = wanted.and_then(|disk| self.node_of_disk(disk));
        let mut looked = match self.looked.try_lock() {
            Ok(looked) => looked,
            // The disk's server was removed. Another caller already checks whether the disk is in another server.
            Err(_) if known.is_some() => return,
            Err(_) => self.looked.lock().await,
        };
        let known = wanted.and_then(|disk| self.node_of_disk(disk));
        let found = known.is_some_and(|node| !self.is_removed(node));
        if found || looked.is_some_and(|at| at.elapsed() < TABLE_REFRESH_INTERVAL) {
            return;
        }
        let version = {
            let known = self.known.read();
            known.version
        };
        let patience = match (version, wanted) {
            (0, Some(_)) => WHOLE_TABLE_TIMEOUT,
            _ => TABLE_TIMEOUT,
        };
        match timeout(patience, self.upkeep.news(version)).await {
            Ok(Ok(news)) => match news.table {
                Some(TableUpdate::Whole(table)) => self.update_table(&table),
                Some(TableUpdate::Changes { version, disks, .. }) => {
                    self.update_disks(version, disks.as_deref())
                }
                None => {}
            },
            Ok(Err(error)) => tracing::debug!(%error, "the group table is asked for again later"),
            Err(_) => tracing::debug!("the group table is asked for again later"),
        }
        *looked = Some(Instant::now());
    }

    /// The disks that each server should have, by the newest table that can be had.
    async fn expected_disks(&self) -> BTreeMap<NodeId, Vec<DiskId>> {
        self.refresh_table(None).await;
        let known = self.known.read();
        let mut expected: BTreeMap<NodeId, Vec<DiskId>> = BTreeMap::new();
        for (disk, node) in &known.disks {
            expected.entry(*node).or_default().push(*disk);
        }
        for disks in expected.values_mut() {
            disks.sort_unstable();
        }
        expected
    }

    fn node(&self, id: NodeId) -> Option<Arc<dyn ShardStore>> {
        match &self.own {
            Some((own, shards)) if *own == id => Some(Arc::clone(shards)),
            _ => self.remote_node(id).map(|node| node as Arc<dyn ShardStore>),
        }
    }

    /// `None` if the server was removed.
    fn remote_node(&self, id: NodeId) -> Option<Arc<RemoteStorageNode>> {
        if self.is_removed(id) {
            return None;
        }
        let others = self.others.read();
        if let Some(node) = others.get(&id) {
            return Some(Arc::clone(node));
        }
        drop(others);
        let addresses = Arc::clone(&self.addresses);
        let limits = self.limits.clone();
        match RemoteStorageNode::new(&self.credentials, self.cluster, id, addresses, limits) {
            Ok(node) => {
                let mut others = self.others.write();
                Some(Arc::clone(
                    others.entry(id).or_insert_with(|| Arc::new(node)),
                ))
            }
            Err(error) => {
                tracing::error!(node = %id, %error, "this process's certificate cannot be used");
                None
            }
        }
    }

    /// A server's report on its disks. `None` if it does not answer.
    async fn report_of(&self, id: NodeId) -> Option<Vec<DiskReport>> {
        if let Some((own, shards)) = &self.own
            && *own == id
        {
            return Some(shards.report().await);
        }
        let node = self.remote_node(id)?;
        timeout(REPORT_TIMEOUT, node.disks()).await.ok()?
    }

    /// Completes a server's `reports`: adds one that says `away` for each expected disk without a report, and drops
    /// reports on disks of other servers.
    fn add_missing_disks<T>(
        &self,
        node: NodeId,
        expected: &[DiskId],
        mut reports: Vec<T>,
        disk_of: impl Fn(&T) -> DiskId,
        away: impl Fn(DiskId) -> T,
    ) -> Vec<T> {
        reports.retain(|report| {
            let home = self.node_of_disk(disk_of(report));
            home.is_none_or(|home| home == node)
        });
        for disk in expected {
            if reports.iter().all(|report| disk_of(report) != *disk) {
                reports.push(away(*disk));
            }
        }
        reports
    }

    /// Logs once that a server does not answer, and once that it answers again.
    fn log_availability(&self, node: NodeId, answers: bool) {
        let mut silent = self.silent.lock();
        if answers && silent.remove(&node) {
            tracing::info!(%node, "the storage server answers again");
        }
        if !answers && silent.insert(node) {
            tracing::warn!(%node, "a storage server does not answer: its disks are offline");
        }
    }
}

impl DiskProbes for StorageNodes {
    fn probe(&self, disk: DiskId, block: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, PutError>> {
        async move {
            let away = PutError::DiskUnavailable { disk };
            // This fetches a newer table if the disk is unknown, or has left its server.
            self.store_of_disk(disk).await.ok_or(away.clone())?;
            let node = self.node_of_disk(disk).ok_or(away.clone())?;
            match (&self.own, &self.own_probes) {
                (Some((own, _)), Some(probes)) if *own == node => probes.probe(disk, block).await,
                _ => self.remote_node(node).ok_or(away)?.probe(disk, block).await,
            }
        }
        .boxed()
    }
}

impl ShardStore for StorageNodes {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        async move {
            let disk = request.disk;
            let node = self.store_of_disk(disk).await;
            let node = node.ok_or(PutError::DiskUnavailable { disk })?;
            node.put(request).await
        }
        .boxed()
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        async move {
            let disk = request.disk;
            let node = self.store_of_disk(disk).await;
            let node = node.ok_or(ReadError::DiskUnavailable { disk })?;
            node.read(request).await
        }
        .boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        async move {
            let node = self.store_of_disk(disk).await;
            let node = node.ok_or(ReadError::DiskUnavailable { disk })?;
            node.describe(disk, key).await
        }
        .boxed()
    }

    /// Reports on every disk in the group table, and on further ones that servers have. Disks of a server that does not
    /// answer are absent, and so are disks that their server does not know.
    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        async move {
            let mut expected = self.expected_disks().await;
            // A server whose last disk was removed may still have that disk open.
            let asked_before: Vec<NodeId> = self.others.read().keys().copied().collect();
            for node in asked_before {
                expected.entry(node).or_default();
            }
            let asked = expected.into_iter().map(async |(node, disks)| {
                let reports = self.report_of(node).await;
                if !disks.is_empty() {
                    self.log_availability(node, reports.is_some());
                }
                let why = match &reports {
                    Some(_) => format!("{node} does not have it"),
                    None if self.is_removed(node) => {
                        format!("{node} was removed from the cluster")
                    }
                    None => format!("{node} does not answer"),
                };
                let away = |disk| DiskReport::unavailable(disk, DiskState::Absent(why.clone()));
                let mut reports = self.add_missing_disks(
                    node,
                    &disks,
                    reports.unwrap_or_default(),
                    |report| report.disk,
                    away,
                );
                for report in &mut reports {
                    report.node = Some(node);
                }
                reports
            });
            let mut reports: Vec<DiskReport> =
                join_all(asked).await.into_iter().flatten().collect();
            reports.sort_by_key(|report| report.disk);
            reports
        }
        .boxed()
    }
}
