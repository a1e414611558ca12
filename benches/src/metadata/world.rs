//! A single metadata server in a folder. `log/` contains its log and its snapshot, `rows/` its row store.

use crate::Options;
use crate::fill::Filler;
use crate::fixed::{GATEWAY, name, scatter, secrets};
use anyhow::{Context, Result, ensure};
use bench_report::print;
use disk::{DiskIo, EngineChoice};
use messages::MetadataService;
use messages::metadata::{Bucket, CreateBucket, Lookup, LookupRange};
use metadata::feature_level::KNOWN;
use metadata::raft::{Network, NodeConfig, RaftNode};
use metadata::store::RowCacheConfig;
use metadata::{Keyring, MetadataServer, OpenOutcome, ServerConfig, Store};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use strongroom_benches::process::cpu_of;
use strongroom_benches::run::runtime;
use types::placement::Disk as AdmittedDisk;
use types::profile::{DiskClass, Profile};
use types::{ByteCount, ClusterId, Label, NodeId, RequestId, TenantId};

pub(crate) const CLUSTER: ClusterId = ClusterId::new([0x5e; 16]);
pub(crate) const SERVER: NodeId = NodeId::new(1);
const BUCKET: &str = "training";
/// For a warm-up, one of so many names is looked up, because successive names share pages.
const WARMS: usize = 8;
/// The first and the last part of a fill are timed: a million names, or a tenth if that is less.
const TIMED_NAMES: u64 = 1_000_000;

pub(crate) type Service = Arc<MetadataServer>;

pub(crate) fn profile() -> Profile {
    "4+2".parse().expect("a profile")
}

/// A different number below `below` at each call.
pub(crate) fn random(below: u64) -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    scatter(NEXT.fetch_add(1, Ordering::Relaxed)) % below
}

pub(crate) fn log_of(folder: &Path) -> Result<Arc<dyn DiskIo>> {
    let log = folder.join("log");
    fs::create_dir_all(&log)?;
    disk::open(&log, EngineChoice::Auto).context("opening the log's folder")
}

pub(crate) fn rows_of(folder: &Path) -> PathBuf {
    folder.join("rows")
}

/// A running server.
pub(crate) struct Running {
    pub(crate) server: Service,
    pub(crate) node: Arc<RaftNode>,
    /// Time to open its store.
    pub(crate) opened: Duration,
}

impl Running {
    /// Starts a server that writes snapshots only on request.
    pub(crate) async fn start(
        folder: &Path,
        log: Arc<dyn DiskIo>,
        rows: RowCacheConfig,
    ) -> Result<Self> {
        let config = NodeConfig {
            snapshot_after: ByteCount::new(u64::MAX),
            ..NodeConfig::new(SERVER)
        };
        Self::start_with(folder, log, rows, config, ServerConfig::new(profile())).await
    }

    /// Starts a server with the settings of production.
    pub(crate) async fn start_as_usual(folder: &Path, rows: RowCacheConfig) -> Result<Self> {
        Self::start_configured(folder, rows, ServerConfig::new(profile())).await
    }

    /// The same, with other settings of the service.
    pub(crate) async fn start_configured(
        folder: &Path,
        rows: RowCacheConfig,
        service: ServerConfig,
    ) -> Result<Self> {
        Self::start_with(
            folder,
            log_of(folder)?,
            rows,
            NodeConfig::new(SERVER),
            service,
        )
        .await
    }

    async fn start_with(
        folder: &Path,
        log: Arc<dyn DiskIo>,
        rows: RowCacheConfig,
        config: NodeConfig,
        service: ServerConfig,
    ) -> Result<Self> {
        let began = Instant::now();
        let (store, found) = Store::open_with(&rows, &rows_of(folder))?;
        let opened = began.elapsed();
        if let OpenOutcome::Rebuilt { reason } = found {
            eprintln!("the rows are rebuilt from snapshot and log: {reason}");
        }
        let (secrets, provider) = (secrets(), seal::provider::default());
        let node = RaftNode::start(
            config,
            Arc::new(store),
            log,
            Arc::clone(&provider),
            secrets.storage,
            &Network::new(),
        )
        .await?;
        node.initialize([(SERVER, "alone".to_owned())]).await?;
        node.leader().await?;
        let keys = Keyring::new(provider, secrets.rings);
        let node = Arc::new(node);
        let server = MetadataServer::start(Arc::clone(&node), keys, service);
        Ok(Self {
            server,
            node,
            opened,
        })
    }

    /// Raises the feature level, adds disks, creates groups, and creates the bucket.
    pub(crate) async fn begin(&self) -> Result<()> {
        let server = &self.server;
        server.core.raise_level_to(KNOWN).await?;
        server.reclaimer.begin_usage().await?;
        let node = server.fleet.admit_node().await?;
        for _ in 0..6 {
            let (id, class) = (server.fleet.reserve_disk_id().await?, DiskClass::Flash);
            server
                .fleet
                .admit_disk(AdmittedDisk { id, node, class })
                .await?;
        }
        server.fleet.create_groups(profile()).await?;
        let session = server.open_session(GATEWAY).await?.id;
        let request = RequestId {
            session,
            sequence: 1,
            answered_below: 1,
        };
        let make = CreateBucket {
            request,
            tenant: TenantId::new(1),
            owner: "steward".to_owned(),
            name: BUCKET.to_owned().try_into().expect("a name"),
            label: Label::default(),
            profile: None,
        };
        server.create_bucket(make).await?;
        Ok(())
    }

    pub(crate) async fn bucket(&self) -> Result<Bucket> {
        let name = BUCKET.to_owned().try_into().expect("a name");
        Ok(self.server.bucket(name).await?)
    }

    /// Looks up the whole object with this number.
    pub(crate) async fn lookup(&self, bucket: &Bucket, number: u64) -> Result<()> {
        let found = self.server.lookup(whole(bucket, number)).await?;
        ensure!(found.extents.len() == 1, "it has one extent");
        Ok(())
    }

    /// Fills the server's cache.
    pub(crate) async fn warm(&self, bucket: &Bucket, names: u64) -> Result<()> {
        for number in (0..names).step_by(WARMS) {
            self.lookup(bucket, number).await?;
        }
        Ok(())
    }

    /// Writes a snapshot, and waits for its end.
    pub(crate) async fn snapshot(&self) -> Result<()> {
        let applied = self.node.status().applied;
        // This waits only for a limited time.
        drop(self.node.snapshot_now().await);
        while self.node.status().snapshot < applied {
            ensure!(self.node.status().stopped.is_none(), "the server stopped");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// Stops the server cleanly. Its folder is free a moment after this was dropped.
    pub(crate) async fn stop(&self) {
        self.server.shutdown().await;
        self.node.shutdown().await;
    }
}

pub(crate) fn whole(bucket: &Bucket, number: u64) -> Lookup {
    Lookup {
        bucket: bucket.id,
        key: name(number),
        wanted: LookupRange::All,
        version: None,
        fence: None,
        with_fillers: false,
        purpose: Default::default(),
    }
}

/// How a folder was filled. Rates are names a second.
#[derive(Serialize, Deserialize)]
pub(crate) struct FillRecord {
    pub(crate) rate: f64,
    /// Names in the first and in the last part.
    pub(crate) timed: u64,
    pub(crate) first_rate: f64,
    pub(crate) last_rate: f64,
    /// Processor time of a commit, with that for making it up.
    pub(crate) cpu_micros: f64,
}

impl FillRecord {
    pub(crate) fn of(folder: &Path) -> Result<Self> {
        Ok(serde_json::from_slice(&fs::read(folder.join("filled"))?)?)
    }
}

/// A folder with a server that has so many names. Creates it if it is missing or unfinished.
pub(crate) fn filled(options: &Options, names: u64) -> Result<PathBuf> {
    let folder = options.folder.join(format!("names-{names}"));
    fill(options, &folder, names, async |_| Ok(u64::MAX))?;
    Ok(folder)
}

/// Makes so many commits through the log of a new server, unless the folder has them. `prepare` returns after how many
/// names the first one is committed again.
pub(crate) fn fill(
    options: &Options,
    folder: &Path,
    commits: u64,
    prepare: impl AsyncFnOnce(&Running) -> Result<u64>,
) -> Result<()> {
    let done = folder.join("filled");
    if done.exists() {
        return Ok(());
    }
    clean(folder)?;
    let runtime = runtime()?;
    let running = runtime.block_on(Running::start_as_usual(folder, options.rows))?;
    runtime.block_on(running.begin())?;
    let names = runtime.block_on(prepare(&running))?;
    let mut filler = Filler::through_log(&running.node, runtime.handle())?.over(names);
    let (timed, cpu) = (TIMED_NAMES.min(commits / 10), cpu_of("self"));
    let mut seconds = Vec::new();
    for part in [0..timed, timed..commits - timed, commits - timed..commits] {
        let began = Instant::now();
        filler.fill(part)?;
        seconds.push(began.elapsed().as_secs_f64());
    }
    let record = FillRecord {
        rate: commits as f64 / seconds.iter().sum::<f64>(),
        timed,
        first_rate: timed as f64 / seconds[0],
        last_rate: timed as f64 / seconds[2],
        cpu_micros: (cpu_of("self") - cpu).as_secs_f64() * 1e6 / commits.max(1) as f64,
    };
    runtime.block_on(running.stop());
    print(&format!("{commits} commits, {:.0} a second", record.rate));
    Ok(fs::write(done, serde_json::to_vec(&record)?)?)
}

/// Removes a folder.
pub(crate) fn clean(folder: &Path) -> Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

/// All files of a folder.
fn files(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        } else {
            found.push(path);
        }
    }
    Ok(found)
}

/// Disk space of all files in a folder.
pub(crate) fn size(folder: &Path) -> Result<u64> {
    use std::os::unix::fs::MetadataExt;
    let mut bytes = 0;
    for file in files(folder)? {
        bytes += fs::metadata(file)?.blocks() * 512;
    }
    Ok(bytes)
}

/// Removes the files of a folder from the page cache.
pub(crate) fn cool(folder: &Path) -> Result<()> {
    for file in files(folder)? {
        fs::File::open(&file)?.sync_all()?;
        let mut dd = Command::new("dd");
        dd.arg(format!("if={}", file.display()));
        let done = dd
            .args(["iflag=nocache", "count=0", "status=none"])
            .status();
        ensure!(done.context("starting dd")?.success(), "dd failed");
    }
    Ok(())
}

/// Reads the files of a folder into the page cache, as far as memory allows.
pub(crate) fn cache(folder: &Path) -> Result<()> {
    for file in files(folder)? {
        io::copy(&mut fs::File::open(file)?, &mut io::sink())?;
    }
    Ok(())
}
