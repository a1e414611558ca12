//! Calls to the disks, and which of them have failed lately.

use super::placement::DiskMap;
use bytes::Bytes;
use ca::{Credentials, Identity, Role};
use futures::{StreamExt, stream};
use messages::disk_copy::{
    self, CopyAnswer, CopyCall, CopyError, CopyFileName, KeptName, MAX_MESSAGE_BYTES,
};
use parking_lot::Mutex;
use rpc::bulk::{BulkRequest, ConnectionPool, PoolLimits};
use rpc::{AddressBook, Method, StatusCode};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::{ClusterId, DiskId, HostAddress, NodeId, codec};

/// How many disks are called at once.
pub(super) const AT_ONCE: usize = 128;
/// For a short write. It leaves time for another disk before the copy is no longer current.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
/// The least speed of a long write.
const BYTES_A_SECOND: usize = 2 << 20;
const OTHER_TIMEOUT: Duration = Duration::from_secs(10);
/// A disk that has failed is used again after this long, or earlier if the others are too few.
const AVOIDED_FOR: Duration = Duration::from_secs(60);

/// The files on the disks that have answered.
pub(crate) type Listing = BTreeMap<DiskId, Vec<CopyFileName>>;

pub(crate) struct CopyDisks {
    cluster: ClusterId,
    credentials: Credentials,
    addresses: AddressBook,
    pools: Mutex<BTreeMap<NodeId, Arc<ConnectionPool>>>,
    failed: Mutex<BTreeMap<DiskId, Instant>>,
    /// Why disks have refused their last write.
    refusals: Mutex<BTreeMap<DiskId, CopyError>>,
}

impl CopyDisks {
    pub(crate) fn new(cluster: ClusterId, credentials: Credentials) -> Self {
        Self {
            cluster,
            credentials,
            addresses: AddressBook::written_in("the list of servers"),
            pools: Mutex::default(),
            failed: Mutex::default(),
            refusals: Mutex::default(),
        }
    }

    pub(crate) fn learn_addresses(&self, addresses: BTreeMap<u64, String>) {
        for (node, address) in addresses {
            if let Ok(address) = address.parse::<HostAddress>() {
                self.addresses.set(NodeId::new(node), address);
            }
        }
    }

    /// The disks that may have files, and have not failed lately.
    pub(super) fn usable(&self, fleet: &DiskMap) -> BTreeSet<DiskId> {
        let mut failed = self.failed.lock();
        failed.retain(|_, at| at.elapsed() < AVOIDED_FOR);
        let staying = fleet.staying();
        staying.filter(|disk| !failed.contains_key(disk)).collect()
    }

    /// Whether the copy could be written if no disk were full, and cannot as they are.
    pub(super) fn lack_only_space(&self, fleet: &DiskMap) -> bool {
        let refusals = self.refusals.lock();
        !fleet.can_keep_copy(|disk| !refusals.contains_key(disk))
            && fleet
                .can_keep_copy(|disk| refusals.get(disk).is_none_or(|it| *it == CopyError::Full))
    }

    /// Gives all disks another chance.
    pub(super) fn forget_failures(&self) {
        self.failed.lock().clear();
    }

    pub(crate) async fn list(&self, fleet: &DiskMap) -> Listing {
        let list = async |disk: DiskId| Some((disk, self.files_on(fleet, disk).await?));
        let calls: Vec<_> = fleet.disks.keys().copied().map(list).collect();
        let listed: Vec<_> = stream::iter(calls)
            .buffer_unordered(AT_ONCE)
            .collect()
            .await;
        listed.into_iter().flatten().collect()
    }

    /// `None` unless the disk has named all of them.
    async fn files_on(&self, fleet: &DiskMap, disk: DiskId) -> Option<Vec<CopyFileName>> {
        let mut files = Vec::new();
        loop {
            let call = files
                .last()
                .copied()
                .map_or(CopyCall::List, CopyCall::ListAfter);
            match self.call(fleet, disk, &call).await.ok()? {
                CopyAnswer::FirstFiles(page) if page.last() > files.last() => files.extend(page),
                CopyAnswer::Files(rest) => return Some([files, rest].concat()),
                _ => return None,
            }
        }
    }

    /// The content of a file, from the first of these disks that has it.
    pub(super) async fn read(
        &self,
        fleet: &DiskMap,
        name: &impl KeptName,
        holders: &[DiskId],
    ) -> Option<Bytes> {
        for disk in holders {
            if let Ok(CopyAnswer::Content(content)) = self.call(fleet, *disk, &name.read()).await
                && name.names(&content)
            {
                return Some(content);
            }
        }
        None
    }

    /// Writes a file to these disks. Returns those that have it now, and why one of the others has not.
    pub(super) async fn write(
        &self,
        fleet: &DiskMap,
        disks: &[DiskId],
        name: &impl KeptName,
        content: &Bytes,
    ) -> (Vec<DiskId>, Option<String>) {
        let (mut written, mut failure) = (Vec::new(), None);
        let call = name.write(content.clone());
        for (disk, answer) in self.call_each(fleet, disks, &call).await {
            match answer {
                Ok(_) => {
                    self.refusals.lock().remove(&disk);
                    written.push(disk);
                }
                Err(error) => {
                    failure = Some(format!("{disk} does not take it: {error}"));
                    self.refusals.lock().insert(disk, error);
                }
            }
        }
        let bytes = (content.len() * written.len()) as u64;
        metrics::counter!("strongroom_metadata_disk_copy_written_bytes_total").increment(bytes);
        (written, failure)
    }

    /// Gives a file all its replicas. `holders` have it already, and are usable. Returns the disks that should keep it.
    pub(super) async fn replicate(
        &self,
        fleet: &DiskMap,
        name: &impl KeptName,
        content: &Bytes,
        holders: Vec<DiskId>,
    ) -> Result<Vec<DiskId>, String> {
        let least = fleet.replicas().max(1);
        let (kept, failure) = self.spread(fleet, name, content, holders, least).await;
        failure.map_or(Ok(kept), Err)
    }

    /// The same with as many replicas as the disks take. If those are fewer than `least`, it returns the disks that have
    /// the file, and why.
    pub(super) async fn spread(
        &self,
        fleet: &DiskMap,
        name: &impl KeptName,
        content: &Bytes,
        mut holders: Vec<DiskId>,
        least: usize,
    ) -> (Vec<DiskId>, Option<String>) {
        let (mut usable, mut failure) = (self.usable(fleet), None);
        usable.extend(&holders);
        let (mut tried, mut has_second_chance) = (BTreeSet::new(), true);
        loop {
            let chosen = fleet.choose(name.digest(), &usable, &holders);
            if chosen.len() < fleet.replicas().max(1) && std::mem::take(&mut has_second_chance) {
                self.forget_failures();
                usable.extend(fleet.staying().filter(|disk| !tried.contains(disk)));
                continue;
            }
            if chosen.len() < least {
                return (holders, Some(too_few_disks(fleet, failure)));
            }
            let mut lacking = chosen.clone();
            lacking.retain(|disk| !holders.contains(disk));
            if lacking.is_empty() {
                return (chosen, None);
            }
            let (written, why) = self.write(fleet, &lacking, name, content).await;
            usable.retain(|disk| !lacking.contains(disk) || written.contains(disk));
            tried.extend(lacking);
            holders.extend(written);
            failure = why.or(failure);
        }
    }

    pub(crate) async fn call_each(
        &self,
        fleet: &DiskMap,
        disks: &[DiskId],
        call: &CopyCall,
    ) -> Vec<(DiskId, Result<CopyAnswer, CopyError>)> {
        let answer = async |disk: DiskId| (disk, self.call(fleet, disk, call).await);
        let calls: Vec<_> = disks.iter().copied().map(answer).collect();
        stream::iter(calls)
            .buffer_unordered(AT_ONCE)
            .collect()
            .await
    }

    pub(crate) async fn call(
        &self,
        fleet: &DiskMap,
        disk: DiskId,
        call: &CopyCall,
    ) -> Result<CopyAnswer, CopyError> {
        let limit = match call {
            CopyCall::Write(_, content) | CopyCall::WriteTrail(_, content) => {
                WRITE_TIMEOUT + Duration::from_secs((content.len() / BYTES_A_SECOND) as u64)
            }
            _ => OTHER_TIMEOUT,
        };
        let answer = timeout(limit, self.send(fleet, disk, call)).await;
        let answer = answer.unwrap_or_else(|_| Err("it does not answer".to_owned()));
        let answer = answer.unwrap_or_else(|why| Err(CopyError::Unavailable(why)));
        match (&answer, call) {
            (Err(CopyError::Unavailable(_) | CopyError::Full), _) => {
                self.failed.lock().insert(disk, Instant::now());
            }
            (Ok(_), CopyCall::Write(..) | CopyCall::WriteTrail(..)) => {
                self.failed.lock().remove(&disk);
            }
            _ => {}
        }
        answer
    }

    async fn send(
        &self,
        fleet: &DiskMap,
        disk: DiskId,
        call: &CopyCall,
    ) -> Result<Result<CopyAnswer, CopyError>, String> {
        let node = fleet.disks.get(&disk).ok_or("it has left")?.node;
        let request = BulkRequest {
            method: Method::POST,
            target: disk_copy::path(disk),
            flag: None,
            body: vec![codec::encode(call).into()],
        };
        let pool = self.pool(node).map_err(|error| error.to_string())?;
        let answer = pool.call(&request, MAX_MESSAGE_BYTES).await;
        match answer.map_err(|error| error.to_string())? {
            (StatusCode::OK, body) => codec::decode(&body).map_err(|error| error.to_string()),
            (status, _) => Err(format!("{node} answers {status}")),
        }
    }

    fn pool(&self, node: NodeId) -> Result<Arc<ConnectionPool>, rustls::Error> {
        match self.pools.lock().entry(node) {
            Entry::Occupied(pool) => Ok(Arc::clone(pool.get())),
            Entry::Vacant(place) => {
                let peer = Identity::server(self.cluster, Role::Storage, node);
                let addresses = Arc::new(self.addresses.clone());
                let limits = PoolLimits::default();
                let pool = ConnectionPool::new(&self.credentials, peer, addresses, limits)?;
                Ok(Arc::clone(place.insert(Arc::new(pool))))
            }
        }
    }
}

pub(super) fn too_few_disks(fleet: &DiskMap, failure: Option<String>) -> String {
    let cause = failure.map(|why| format!("; {why}")).unwrap_or_default();
    match fleet.replicas() {
        0 => "the cluster has no disks yet".to_owned(),
        replicas => format!("fewer than {replicas} disks take its files{cause}"),
    }
}

/// The disks that have each file.
pub(super) fn holders(listing: &Listing) -> BTreeMap<CopyFileName, Vec<DiskId>> {
    let mut holders: BTreeMap<CopyFileName, Vec<DiskId>> = BTreeMap::new();
    for (disk, files) in listing {
        for file in files {
            holders.entry(*file).or_default().push(*disk);
        }
    }
    holders
}
