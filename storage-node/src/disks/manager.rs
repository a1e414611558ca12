//! Finds, opens, admits and retires disks while the storage server runs.

use crate::disks::identify::{DiskOwner, DiskSource, IdentifiedDisk, UnusableDisk, run_blocking};
use crate::disks::open_disk::DiskHandle;
use crate::disks::open_disk::disk_metrics;
use crate::disks::open_disk::throttle::BackgroundThrottle;
use crate::disks::registry::{DiskLocation, DiskRegistry};
use crate::disks::suspects::SuspectShards;
use crate::disks::sysfs;
use crate::format::stamp;
use crate::format::stamp::{FormatError, Stamp};
use crate::volumes::damage::OpenError;
use crate::volumes::plan::{AcknowledgedEnd, VolumeLimits};
use disk::{DiskIo, EngineChoice};
use futures::future::join_all;
use messages::shard_store::{DiskReport, DiskState};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use types::background::essential;
use types::placement::GroupTable;
use types::{ClusterId, DiskId, NodeId};

/// Time between attempts to open a folder that is still in use.
const IN_USE_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How disks are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchConfig {
    /// Time between checks.
    pub interval: Duration,
    /// A disk is stalled if a call to it has not returned for this long.
    pub stall_timeout: Duration,
}

impl Default for WatchConfig {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(1),
            stall_timeout: Duration::from_secs(5),
        }
    }
}

/// Why a folder was not admitted as a new disk.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdmitError {
    /// The storage server has or had a disk of that id. Ids are not reused.
    #[error("{0} is already known here, and ids are not reused")]
    Known(DiskId),
    /// The folder could not be created or opened.
    #[error("opening {folder}: {why}")]
    Folder {
        folder: PathBuf,
        /// The reason.
        why: String,
    },
    /// The folder is not empty, or its device failed.
    #[error("{folder}: {source}")]
    Stamp {
        folder: PathBuf,
        /// The reason.
        source: FormatError,
    },
}

/// The disks of a storage server, and what its tasks share about them.
pub(crate) struct DiskManager {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    engine: EngineChoice,
    limits: VolumeLimits,
    pub(crate) watch: WatchConfig,
    /// The disks of this server according to the group table.
    member_disks: RwLock<Arc<BTreeSet<DiskId>>>,
    disks: RwLock<DiskRegistry>,
    pub(crate) changes: watch::Sender<u64>,
    pub(crate) throttle: BackgroundThrottle,
    pub(crate) suspects: SuspectShards,
    /// The search for disks, while it runs.
    searches: tokio::sync::Mutex<JoinSet<()>>,
    /// Whether every location has answered the last search in time.
    pub(crate) have_all_answered: watch::Sender<bool>,
}

impl DiskManager {
    pub(crate) fn new(
        (cluster, node): (ClusterId, NodeId),
        engine: EngineChoice,
        limits: VolumeLimits,
        watch: WatchConfig,
        locations: Vec<DiskLocation>,
    ) -> Self {
        Self {
            cluster,
            node,
            engine,
            limits,
            watch,
            member_disks: RwLock::default(),
            disks: RwLock::new(DiskRegistry::with_locations(locations)),
            changes: watch::Sender::new(0),
            throttle: BackgroundThrottle::default(),
            suspects: SuspectShards::default(),
            searches: tokio::sync::Mutex::default(),
            have_all_answered: watch::Sender::new(false),
        }
    }

    pub(crate) fn disks(&self) -> RwLockReadGuard<'_, DiskRegistry> {
        self.disks.read()
    }

    pub(crate) fn disks_mut(&self) -> RwLockWriteGuard<'_, DiskRegistry> {
        self.disks.write()
    }

    /// Learns which disks belong to this server. Adopted ones have the stamp of another server.
    pub(crate) fn update_members(&self, table: &GroupTable) {
        let own = table.disks.iter().filter(|disk| disk.node == self.node);
        let own = own.map(|disk| disk.id).collect();
        *self.member_disks.write() = Arc::new(own);
    }

    fn owner(&self) -> DiskOwner {
        let disks = self.member_disks.read();
        DiskOwner {
            cluster: self.cluster,
            node: self.node,
            disks: Arc::clone(&disks),
        }
    }

    /// Tells subscribers that a disk has begun or ceased to serve.
    pub(crate) fn notify_change(&self) {
        self.changes.send_modify(|count| *count += 1);
    }

    /// Runs disk discovery in a task of its own and waits for it. A caller may stop waiting; discovery goes
    /// on.
    pub(crate) async fn run_discovery(self: &Arc<Self>) {
        let mut searches = self.searches.lock().await;
        if searches.is_empty() {
            let manager = Arc::clone(self);
            searches.spawn(essential("discovery of disks", async move {
                manager.discover_disks().await
            }));
        }
        while searches.join_next().await.is_some() {}
    }

    pub(crate) async fn stop_discovery(&self) {
        self.searches.lock().await.shutdown().await;
    }

    /// Looks for disks in all locations that serve none, and opens those that it may. A location that does
    /// not answer in time is left alone until it does.
    pub(crate) async fn discover_disks(self: &Arc<Self>) {
        let mut checks = Vec::new();
        let is_any_late = AtomicBool::new(false);
        {
            let mut disks = self.disks_mut();
            let is_any_busy = disks.locations.iter().any(|location| location.is_busy);
            is_any_late.store(is_any_busy, Ordering::Relaxed);
            disks.forget_old_failures(self.watch.interval);
            let locations = disks.locations.iter_mut().enumerate();
            for (at, location) in locations.filter(|(_, location)| location.is_idle()) {
                location.is_busy = true;
                checks.push((
                    at,
                    tokio::spawn(self.identify_at(at, location.source.clone())),
                ));
            }
        }
        let checked = checks.into_iter().map(async |(at, check)| {
            let found = timeout(self.watch.stall_timeout, check).await;
            is_any_late.fetch_or(found.is_err(), Ordering::Relaxed);
            let found = found.map(|done| {
                done.unwrap_or_else(|_| {
                    Err(UnusableDisk::new(
                        "the check of the folder failed unexpectedly",
                    ))
                })
            });
            (
                at,
                found.unwrap_or_else(|_| Err(UnusableDisk::new("it does not answer"))),
            )
        });
        let candidates = join_all(checked).await;
        let usable = self.disks_mut().select_servable(candidates);
        let opening = usable.into_iter().map(async |(at, disk, id)| {
            self.disks_mut().locations[at].is_busy = true;
            let opening = tokio::spawn(self.open_at(at, disk, id));
            if timeout(self.watch.stall_timeout, opening).await.is_err() {
                is_any_late.store(true, Ordering::Relaxed);
                let why = "it does not answer while it is opened".to_owned();
                self.disks_mut().set_away(id, DiskState::Absent(why));
            }
        });
        join_all(opening).await;
        let have_all_answered = !is_any_late.load(Ordering::Relaxed);
        self.have_all_answered.send_replace(have_all_answered);
    }

    fn identify_at(
        self: &Arc<Self>,
        at: usize,
        source: DiskSource,
    ) -> impl Future<Output = IdentifiedDisk> + use<> {
        let manager = Arc::clone(self);
        async move {
            let owner = manager.owner();
            let found = source.identify(&owner).await;
            let (serial, backing) = match (&found, source) {
                (Ok(_), DiskSource::Folder(folder, _)) => drives(folder).await,
                _ => Default::default(),
            };
            let mut disks = manager.disks_mut();
            let location = &mut disks.locations[at];
            (location.is_busy, location.backing) = (false, backing);
            // Kept after the disk is gone. Whoever looks for the drive needs it then.
            location.serial = serial.or_else(|| location.serial.take());
            drop(disks);
            found
        }
    }

    fn open_at(
        self: &Arc<Self>,
        at: usize,
        device: Arc<dyn DiskIo>,
        disk: DiskId,
    ) -> impl Future<Output = ()> + use<> {
        let manager = Arc::clone(self);
        async move {
            let failed_at = manager.disks().acknowledged_end(disk);
            let opened = open_drive(device, disk, manager.limits, failed_at).await;
            manager.disks_mut().locations[at].is_busy = false;
            match opened {
                // The disk was retired meanwhile.
                Ok(open_disk) if manager.disks().retired.contains(&disk) => {
                    open_disk.shutdown().await
                }
                Ok(open_disk) => manager.serve(at, disk, open_disk),
                Err(error) => {
                    let why = DiskState::Absent(error.to_string());
                    manager.disks_mut().set_away(disk, why);
                }
            }
        }
    }

    pub(crate) async fn admit(&self, folder: PathBuf, disk: DiskId) -> Result<(), AdmitError> {
        let known = {
            let disks = self.disks();
            let expected = disks
                .locations
                .iter()
                .any(|location| location.expected == Some(disk));
            expected || disks.open_disks.contains_key(&disk) || disks.retired.contains(&disk)
        };
        if known {
            return Err(AdmitError::Known(disk));
        }
        let refused = |problem: UnusableDisk| AdmitError::Folder {
            folder: folder.clone(),
            why: problem.why,
        };
        let path = folder.clone();
        let opened = run_blocking(move || {
            make_folder(&path)?;
            let found = stamp::peek_folder(&path)?;
            let path = path.canonicalize()?;
            Ok((path, found))
        });
        let (path, found) = opened.await.map_err(refused)?;
        if found != stamp::FolderContent::Empty {
            return Err(AdmitError::Stamp {
                folder,
                source: FormatError::NotEmpty { found },
            });
        }
        let device = self.open_when_free(&path).await.map_err(refused)?;
        let stamp = Stamp {
            cluster: self.cluster,
            node: self.node,
            disk,
        };
        let stamped = stamp::write_to(&*device, &stamp).await;
        stamped.map_err(|source| AdmitError::Stamp {
            folder: folder.clone(),
            source,
        })?;
        let open_disk = DiskHandle::open(device, disk, self.limits, None).await;
        let open_disk = open_disk.map_err(|error| refused(UnusableDisk::new(error.to_string())))?;
        let (serial, backing) = drives(path.clone()).await;
        let location = self.location_index(path, disk);
        self.disks_mut().locations[location].serial = serial;
        self.disks_mut().locations[location].backing = backing;
        self.serve(location, disk, open_disk);
        Ok(())
    }

    /// Opens a folder. The disk that it held last may still be closing.
    async fn open_when_free(&self, path: &Path) -> Result<Arc<dyn DiskIo>, UnusableDisk> {
        let deadline = Instant::now() + self.watch.stall_timeout;
        loop {
            let (at, engine) = (path.to_owned(), self.engine);
            match run_blocking(move || Ok(disk::open(&at, engine)?)).await {
                Err(problem) if problem.in_use && Instant::now() < deadline => {
                    tokio::time::sleep(IN_USE_RETRY_INTERVAL).await;
                }
                other => return other,
            }
        }
    }

    pub(crate) async fn retire(&self, disk: DiskId) {
        let open_disk = {
            let mut disks = self.disks_mut();
            disks.retired.insert(disk);
            disks.away.remove(&disk);
            for location in &mut disks.locations {
                location.expected = location.expected.filter(|expected| *expected != disk);
                location.serving = location.serving.filter(|serves| *serves != disk);
            }
            disks.open_disks.remove(&disk)
        };
        if let Some(open_disk) = open_disk {
            self.notify_change();
            open_disk.shutdown_within(self.watch.stall_timeout).await;
        }
        disk_metrics::clear_disk(disk);
        tracing::info!(%disk, "the disk is retired");
    }

    fn serve(&self, location: usize, disk: DiskId, open_disk: DiskHandle) {
        let DiskReport {
            state,
            engine,
            shards,
            ..
        } = open_disk.report();
        match state {
            DiskState::Failed(why) => {
                tracing::error!(%disk, engine, shards, "the disk is read-only: {why}");
            }
            _ => tracing::info!(%disk, engine, shards, "serving"),
        }
        self.disks_mut().serve(location, disk, open_disk);
        self.notify_change();
    }

    /// The location of that folder. The disk is expected there from now on.
    fn location_index(&self, folder: PathBuf, disk: DiskId) -> usize {
        let mut disks = self.disks_mut();
        let same = |location: &DiskLocation| match &location.source {
            DiskSource::Folder(known, _) => same_folder(known, &folder),
            DiskSource::Device(_) => false,
        };
        let at = disks.locations.iter().position(same).unwrap_or_else(|| {
            let source = DiskSource::Folder(folder.clone(), self.engine);
            disks.locations.push(DiskLocation::new(source, None));
            disks.locations.len() - 1
        });
        if let Some(before) = disks.locations[at].expected.replace(disk) {
            let why = format!("{} was admitted as {disk}", folder.display());
            disks.set_away(before, DiskState::Absent(why));
        }
        at
    }
}

/// Opens a disk for writing. If it accepts no writes, opens it read-only.
async fn open_drive(
    device: Arc<dyn DiskIo>,
    disk: DiskId,
    limits: VolumeLimits,
    failed_at: Option<AcknowledgedEnd>,
) -> Result<DiskHandle, OpenError> {
    let opened = DiskHandle::open(Arc::clone(&device), disk, limits, failed_at).await;
    match opened {
        Err(error) if error.allows_read_only() => {
            let why = error.to_string();
            let read = DiskHandle::open_read_only(device, disk, limits, failed_at, why).await;
            read.map_err(|_| error)
        }
        opened => opened,
    }
}

/// The serial numbers and the devices under a folder.
async fn drives(folder: PathBuf) -> (Option<String>, sysfs::Backing) {
    let found = run_blocking(move || Ok((sysfs::drive_serials(&folder), sysfs::backing(&folder))));
    found.await.unwrap_or_default()
}

/// Creates a folder. Its parent must exist.
fn make_folder(folder: &Path) -> io::Result<()> {
    match std::fs::create_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
        Ok(()) => {
            // The name must survive a power cut before the cluster relies on the disk.
            let parent = folder
                .parent()
                .filter(|parent| !parent.as_os_str().is_empty());
            std::fs::File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
        }
    }
}

fn same_folder(one: &Path, other: &Path) -> bool {
    one == other || one.canonicalize().is_ok_and(|one| one == *other)
}
