//! Keeps the copy during one leadership: reads what it needs from the rows, and runs the two loops.

use super::disks::CopyDisks;
use super::format::{AnchorTerms, Catalogue, Piece};
use super::placement::DiskMap;
use super::progress::{CopyProgress, is_wanted};
use crate::recovery::Recovery;
use crate::recovery::config::RegistrarConfig;
use bytes::Bytes;
use ca::Credentials;
use messages::disk_copy::{CopyEpoch, CopyFileKind, CopyFileName};
use messages::metadata::WallTime;
use messages::recovery::RecoveryPublicKey;
use metadata_core::Core;
use metadata_raft::{BlockPurpose, BlockSealer, LogPosition, RaftNode, applied_position};
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{CLOCK, DELETION_HOLD, INCARNATION, RECOVERY, RING_KEY};
use parking_lot::Mutex;
use seal::RingKey;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// Between two looks whether this server leads, and what the cluster wants.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The server on which a keeper runs.
pub(crate) trait KeeperHost: Send + Sync {
    fn recovery(&self) -> Arc<Recovery>;
    /// `None` unless it leads, and has the cluster's keys.
    fn as_leader(&self) -> Option<(Arc<RaftNode>, Arc<RegistrarConfig>)>;
    fn storage_addresses(&self) -> BTreeMap<u64, String>;
}

pub(super) struct Keeper {
    pub(super) recovery: Arc<Recovery>,
    pub(super) node: Arc<RaftNode>,
    pub(super) config: Arc<RegistrarConfig>,
    pub(super) credentials: Credentials,
    pub(super) disks: CopyDisks,
    pub(super) sealer: BlockSealer,
    pub(super) epoch: CopyEpoch,
    /// Whether the cluster wants a copy. If not, the keeper only removes what is left of one.
    pub(super) is_wanted: bool,
    /// Held while a tip or an anchor is written.
    pub(super) state: tokio::sync::Mutex<CopyState>,
    /// Wakes the loop of snapshots and sweeps.
    pub(super) upkeep_due: Notify,
    host: Weak<dyn KeeperHost>,
    fleet: Mutex<Arc<DiskMap>>,
    serial: AtomicU64,
}

#[derive(Default)]
pub(super) struct CopyState {
    /// What the next tip continues. `None`: a snapshot has to come first.
    pub(super) copy: Option<CopyContent>,
    /// A snapshot that is on the disks, and that the next tip names.
    pub(super) next_snapshot: Option<Arc<CopiedSnapshot>>,
    /// A snapshot on the disks that the log has left behind. The next one needs most of its files.
    pub(super) outrun: Option<Arc<CopiedSnapshot>>,
    /// An anchor that too few disks have taken. The same file is sent again, so that attempts do not pile up.
    pub(super) pending_anchor: Option<WrittenAnchor>,
    /// The anchor that most disks have.
    pub(super) anchor: Option<WrittenAnchor>,
    /// Whether `copy` is what a restore would find by that anchor. Only then may other files go.
    pub(super) is_anchored: bool,
    /// The entries after the copy are routine up to this one.
    pub(super) routine_up_to: u64,
}

#[derive(Clone)]
pub(super) struct CopyContent {
    pub(super) tip: CopyFileName,
    pub(super) snapshot: Arc<CopiedSnapshot>,
    pub(super) pieces: Vec<Piece>,
    pub(super) last: LogPosition,
    /// False while it catches up. A restore takes an earlier tip then.
    pub(super) is_complete: bool,
}

pub(super) struct CopiedSnapshot {
    pub(super) name: CopyFileName,
    pub(super) catalogue: Catalogue,
}

#[derive(Clone)]
pub(super) struct WrittenAnchor {
    pub(super) name: CopyFileName,
    pub(super) file: Bytes,
    pub(super) terms: AnchorTerms,
}

/// The rows at one entry, which a quorum has confirmed to be the latest.
pub(super) struct Facts {
    /// Everything that was acknowledged before these times is applied.
    pub(super) at: Instant,
    pub(super) wall: WallTime,
    pub(super) cluster_ms: u64,
    pub(super) applied: LogPosition,
    pub(super) recovery_key: RecoveryPublicKey,
    /// The ring key in use. `None` while it is being replaced: somebody who was shut out knows it.
    pub(super) ring: Option<RingKey>,
    /// The oldest ring key that the recovery key may get.
    pub(super) oldest_ring: u32,
    pub(super) held_since: Option<u64>,
    /// Until a destruction has ended, this server's own snapshot may have destroyed rows.
    pub(super) is_destroying: bool,
    incarnation: u8,
    is_wanted: bool,
}

/// Keeps the copy whenever this server leads, while the host exists.
pub(crate) async fn follow(host: Weak<dyn KeeperHost>) {
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(strong) = host.upgrade() else {
            return;
        };
        let Some(keeper) = Keeper::new(strong).await else {
            continue;
        };
        keeper.progress().begin();
        keeper.run().await;
        keeper.progress().end();
        record_metrics(None);
    }
}

impl Keeper {
    /// `None` unless this server leads a cluster that may have a copy.
    async fn new(host: Arc<dyn KeeperHost>) -> Option<Self> {
        let ((node, config), recovery) = (host.as_leader()?, host.recovery());
        let credentials = recovery.core.credentials()?.clone();
        let rows = node.applied_rows();
        if !recovery.core.is_serving() || !super::progress::has_recovery_key(&rows).ok()? {
            return None;
        }
        let weak = Arc::downgrade(&host);
        drop((host, rows));
        let facts = read_facts(&recovery.core, &node, &config).await.ok()?;
        let LogPosition { leader, index, .. } = facts.applied;
        (leader == node.id().get()).then(|| Self {
            disks: CopyDisks::new(config.cluster, credentials.clone()),
            sealer: BlockSealer {
                provider: seal::provider::default(),
                cluster: config.cluster,
            },
            epoch: CopyEpoch {
                incarnation: facts.incarnation,
                entry: index,
            },
            is_wanted: facts.is_wanted,
            recovery,
            node,
            config,
            credentials,
            state: tokio::sync::Mutex::default(),
            upkeep_due: Notify::new(),
            host: weak,
            fleet: Mutex::default(),
            // The same leader may begin again at the same entry.
            serial: AtomicU64::new(facts.wall.0),
        })
    }

    /// Returns when another server leads, or the cluster wants something else.
    async fn run(&self) {
        let leadership = self.node.leadership();
        let goes_on = || {
            let rows = self.node.applied_rows();
            let is_wanted =
                is_wanted(&rows, &self.recovery.core.settings).unwrap_or(self.is_wanted);
            self.node.leadership() == leadership
                && leadership.leader == Some(self.node.id())
                && is_wanted == self.is_wanted
        };
        let ended = async {
            while goes_on() {
                record_metrics(self.progress().told().filter(|_| self.is_wanted));
                sleep(POLL_INTERVAL).await;
            }
        };
        let work = async {
            if !self.is_wanted {
                return self.clear_disks().await;
            }
            self.resume().await;
            tokio::join!(self.add_tips(), self.keep_up());
        };
        tokio::select! {
            () = ended => {}
            () = work => {}
        }
    }

    pub(super) fn progress(&self) -> &CopyProgress {
        &self.recovery.disk_copy
    }

    /// Fails if the cluster wants something else than this keeper does.
    pub(super) async fn facts(&self) -> Result<Facts, String> {
        let facts = read_facts(&self.recovery.core, &self.node, &self.config).await?;
        match facts.is_wanted == self.is_wanted && facts.applied.leader == self.node.id().get() {
            true => Ok(facts),
            false => Err("the leader or the setting has changed".to_owned()),
        }
    }

    /// The disks as they were last read.
    pub(super) fn fleet(&self) -> Arc<DiskMap> {
        Arc::clone(&self.fleet.lock())
    }

    /// Reads the disks and their servers again. Returns whether they have changed.
    pub(super) async fn read_fleet(&self) -> Result<bool, String> {
        let fleet = self.recovery.core.read(DiskMap::read).await;
        let fleet = fleet.map_err(|error| error.to_string())?;
        let host = self.host.upgrade().ok_or("the server stops")?;
        self.disks.learn_addresses(host.storage_addresses());
        let replicas = u32::try_from(fleet.replicas()).unwrap_or(u32::MAX);
        (self.progress()).update(|known| known.told.replicas = replicas);
        let before = std::mem::replace(&mut *self.fleet.lock(), Arc::new(fleet));
        Ok(before != self.fleet())
    }

    pub(super) fn next_serial(&self) -> u64 {
        self.serial.fetch_add(1, Ordering::Relaxed)
    }

    /// Seals a file, and names it.
    pub(super) async fn seal(
        &self,
        ring: &RingKey,
        (purpose, serial): (BlockPurpose, u64),
        plain: Vec<u8>,
    ) -> Result<(CopyFileName, Bytes), String> {
        let (sealer, ring, epoch) = (self.sealer.clone(), ring.clone(), self.epoch);
        let sealed = tokio::task::spawn_blocking(move || {
            let kind = match purpose {
                BlockPurpose::Tip => CopyFileKind::Tip,
                _ => CopyFileKind::Block,
            };
            let sealed = sealer.seal(&ring, purpose, &plain);
            (
                CopyFileName::of(epoch, serial, kind, &sealed),
                sealed.into(),
            )
        });
        sealed.await.map_err(|error| error.to_string())
    }

    /// Says in the status why the copy does not advance, and in the log if that is new.
    pub(super) fn note_obstacle(&self, why: String) {
        self.progress().update(|known| {
            if known.told.obstacle.as_ref() != Some(&why) {
                tracing::info!(why, "the metadata's copy on the disks waits");
                known.told.obstacle = Some(why);
            }
        });
    }
}

impl Facts {
    pub(super) fn ring(&self) -> Result<&RingKey, String> {
        let ring = self.ring.as_ref();
        ring.ok_or_else(|| "the ring key is being replaced".to_owned())
    }
}

async fn read_facts(
    core: &Core,
    node: &RaftNode,
    config: &RegistrarConfig,
) -> Result<Facts, String> {
    let (at, wall) = (Instant::now(), core.log.wall_now());
    let read = |store: &Store| -> Result<Option<Facts>, StoreError> {
        core.settings.confirm(store)?;
        let recovery = RECOVERY.get(store, &())?.unwrap_or_default();
        let ring = RING_KEY.get(store, &())?.unwrap_or_default();
        let (Some(applied), Some(recovery_key)) = (applied_position(store), recovery.key) else {
            return Ok(None);
        };
        let mut rings = config.secrets.rings().into_iter();
        Ok(Some(Facts {
            at,
            wall,
            cluster_ms: CLOCK.get(store, &())?.unwrap_or_default().now_ms,
            applied,
            recovery_key,
            ring: rings.find(|held| held.version() == ring.used && !ring.is_due()),
            oldest_ring: recovery.oldest_ring.max(ring.oldest),
            held_since: DELETION_HOLD.get(store, &())?.map(|row| row.entry),
            is_destroying: open_destruction(store)?.is_some_and(|(_, row)| row.begun.is_some()),
            incarnation: INCARNATION.get(store, &())?.unwrap_or(0),
            is_wanted: is_wanted(store, &core.settings)?,
        }))
    };
    let facts = node.linearizable(read).await;
    let facts = facts.map_err(|error| error.to_string())?;
    let facts = facts.map_err(|error| error.to_string())?;
    facts.ok_or_else(|| "there is no recovery key".to_owned())
}

fn record_metrics(progress: Option<messages::disk_copy::DiskCopyProgress>) {
    let progress = progress.unwrap_or_default();
    metrics::gauge!("strongroom_metadata_disk_copy_behind_seconds")
        .set(Duration::from_millis(progress.behind_ms).as_secs_f64());
    metrics::gauge!("strongroom_metadata_disk_copy_files_lacking_replicas")
        .set(progress.files_lacking_replicas as f64);
}
