//! The audit trails on the data disks: files by name, sealed and replicated like those of the metadata's copy.
//!
//! ```text
//! each server   its trail (`metadata_trail::TrailCopier`) --> store.rs --> m + 1 disks
//! the leader    keys.rs: a key for each ring key          sweep.rs: replaces lost replicas, follows drains
//! ```
//!
//! No row names a file: the disks' listings are the catalogue. So a restore finds what was written after its state, as far
//! as it has the keys.
//!
//! What always holds: only a trail's own copier and its expiry remove a file. The sweep only removes surplus replicas.

mod format;
mod keys;
mod store;
mod sweep;

use super::disks::{AT_ONCE, CopyDisks};
use super::keeper::KeeperHost;
use super::placement::DiskMap;
use crate::recovery::config::RegistrarConfig;
use futures::{StreamExt, stream};
use jobs::Schedule;
use messages::disk_copy::{CopyAnswer, CopyCall, TrailPartName, max_removed};
use metadata_core::Core;
use metadata_raft::RaftNode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use types::DiskId;

/// For so long, the disks of the cluster are not read from the rows again.
const FLEET_LASTS: Duration = Duration::from_secs(5);
const KEYS_INTERVAL: Duration = Duration::from_secs(1);

/// The disks that have each part.
type PartHolders = BTreeMap<TrailPartName, Vec<DiskId>>;

/// How one metadata server reaches the trails on the disks.
pub(crate) struct DiskTrails {
    core: Arc<Core>,
    node: Arc<RaftNode>,
    config: Arc<RegistrarConfig>,
    host: Weak<dyn KeeperHost>,
    disks: CopyDisks,
    fleet: Mutex<Option<(Instant, Arc<DiskMap>)>>,
    located: store::LocatedFiles,
    /// The leaving disks that had files when they last answered this server.
    unemptied: Mutex<BTreeSet<DiskId>>,
}

/// All parts of some files, from the disks that have answered.
struct PartListing {
    parts: PartHolders,
    /// The last of these files, if further ones follow.
    last: Option<String>,
    answering: BTreeSet<DiskId>,
}

impl DiskTrails {
    /// `None` if this server has no certificate with which it could call the disks.
    pub(crate) fn start(
        core: &Arc<Core>,
        node: &Arc<RaftNode>,
        config: &Arc<RegistrarConfig>,
        host: Weak<dyn KeeperHost>,
    ) -> Option<Arc<Self>> {
        let trails = Arc::new(Self {
            disks: CopyDisks::new(config.cluster, core.credentials()?.clone()),
            core: Arc::clone(core),
            node: Arc::clone(node),
            config: Arc::clone(config),
            host,
            fleet: Mutex::default(),
            located: Mutex::default(),
            unemptied: Mutex::default(),
        });
        let each_second = Schedule::every(KEYS_INTERVAL);
        core.lead("keys of the audit", each_second, &trails, || {
            keys::TrailKeys
        });
        let sweeps = Schedule::every(sweep::LOOK_INTERVAL).bulk(sweep::SHARE);
        core.lead(
            "replicas of the audit",
            sweeps,
            &trails,
            sweep::TrailSweep::default,
        );
        Some(trails)
    }

    /// Whether enough storage servers run a build that takes trails.
    pub(crate) async fn can_be_kept(&self) -> io::Result<bool> {
        let fleet = self.fleet()?;
        let answering = self.list(&fleet, fleet.all(), "", "", 0).await.answering;
        Ok(answering.len() >= fleet.replicas().max(1))
    }

    /// The disks as this server has applied the log, some seconds ago at most.
    fn fleet(&self) -> io::Result<Arc<DiskMap>> {
        let known = self.fleet.lock().clone();
        match known.filter(|(read, fleet)| read.elapsed() < FLEET_LASTS && fleet.replicas() > 0) {
            Some((_, fleet)) => Ok(fleet),
            None => self.read_fleet(),
        }
    }

    fn read_fleet(&self) -> io::Result<Arc<DiskMap>> {
        let fleet = Arc::new(DiskMap::read(&self.node.applied_rows()).map_err(io::Error::other)?);
        let host = self.host.upgrade();
        let host = host.ok_or_else(|| io::Error::other("the server stops"))?;
        self.disks.learn_addresses(host.storage_addresses());
        *self.fleet.lock() = Some((Instant::now(), Arc::clone(&fleet)));
        Ok(fleet)
    }

    /// Asks these disks for the first `most` files that begin with `prefix` and follow `after`. It may list more.
    async fn list(
        &self,
        fleet: &DiskMap,
        disks: impl Iterator<Item = DiskId>,
        prefix: &str,
        after: &str,
        most: usize,
    ) -> PartListing {
        let call = CopyCall::ListTrails {
            prefix: prefix.to_owned(),
            after: after.to_owned(),
            most,
        };
        let (mut parts, mut answering) = (PartHolders::new(), BTreeSet::new());
        let (disks, mut ends) = (Vec::from_iter(disks), Vec::new());
        for (disk, answer) in self.disks.call_each(fleet, &disks, &call).await {
            let Ok(CopyAnswer::TrailParts(mut names, has_more)) = answer else {
                continue;
            };
            // A listing must advance, whatever a disk says.
            names.retain(|name| name.file.starts_with(prefix) && *name.file > *after);
            let last = names.iter().map(|name| &name.file).max();
            ends.extend(last.filter(|_| has_more).cloned());
            answering.insert(disk);
            for name in BTreeSet::from_iter(names) {
                parts.entry(name).or_default().push(disk);
            }
        }
        // Beyond the end of one disk's answer, its replicas are not known.
        let last = ends.into_iter().min();
        parts.retain(|name, _| last.as_ref().is_none_or(|last| name.file <= *last));
        PartListing {
            parts,
            last,
            answering,
        }
    }

    /// Removes replicas. A disk that does not answer keeps its own.
    async fn remove_replicas(&self, fleet: &DiskMap, parts: PartHolders) {
        let mut by_disk = BTreeMap::<DiskId, Vec<TrailPartName>>::new();
        for (name, holders) in parts {
            for disk in holders {
                by_disk.entry(disk).or_default().push(name.clone());
            }
        }
        let remove = |(disk, names): (DiskId, Vec<TrailPartName>)| async move {
            for some in names.chunks(max_removed()) {
                let call = CopyCall::RemoveTrails(some.to_vec());
                if self.disks.call(fleet, disk, &call).await.is_err() {
                    break;
                }
            }
        };
        stream::iter(by_disk)
            .for_each_concurrent(AT_ONCE, remove)
            .await;
    }
}
