//! A single metadata server in a folder. `log/` contains its log and its snapshot, `rows/` its row store.

use crate::fill::Filler;
use crate::fixed::{GATEWAY, name, scatter, secrets};
use anyhow::{Context, Result, ensure};
use disk::{DiskIo, EngineChoice};
use metadata::raft::{Network, NodeConfig, RaftNode};
use metadata::store::RowCacheConfig;
use metadata::{Keyring, MetadataServer, OpenOutcome, ServerConfig, Store};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use strongroom_benches::report::print;
use strongroom_benches::run::runtime;
use types::placement::Disk as AdmittedDisk;
use types::profile::{DiskClass, Profile};
use types::size::MIB;
use types::wire::MetadataService;
use types::wire::metadata::{Bucket, CreateBucket, Lookup, LookupRange};
use types::{ByteCount, ClusterId, Label, NodeId, RequestId, TenantId};

pub(crate) const CLUSTER: ClusterId = ClusterId::new([0x5e; 16]);
pub(crate) const SERVER: NodeId = NodeId::new(1);
const BUCKET: &str = "training";
/// The default size of sled's cache, and a larger one.
pub(crate) const CACHES: [RowCacheConfig; 2] = [
    RowCacheConfig {
        engine: types::wire::row_cache::RowEngine::Sled,
        cache: ByteCount::new(1024 * MIB),
    },
    RowCacheConfig {
        engine: types::wire::row_cache::RowEngine::Sled,
        cache: ByteCount::new(8192 * MIB),
    },
];
/// For a warm-up, one of so many names is looked up, because successive names share pages.
const WARMS: usize = 8;
/// Size of sled's cache while names are created.
const FILLS_WITH: u64 = 4 << 30;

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
    /// Starts a server with the default settings of sled.
    pub(crate) async fn start(folder: &Path, log: Arc<dyn DiskIo>) -> Result<Self> {
        Self::start_with(folder, log, CACHES[0]).await
    }

    pub(crate) async fn start_with(
        folder: &Path,
        log: Arc<dyn DiskIo>,
        sled: RowCacheConfig,
    ) -> Result<Self> {
        let began = Instant::now();
        let (store, found) = Store::open_with(&sled, &rows_of(folder))?;
        let opened = began.elapsed();
        // The names are in no log, so a rebuilt store would be empty.
        ensure!(!matches!(found, OpenOutcome::Rebuilt { .. }), "{found:?}");
        let (secrets, provider) = (secrets(), seal::provider::default());
        let config = NodeConfig {
            // Snapshots are written only on request.
            snapshot_after: ByteCount::new(u64::MAX),
            ..NodeConfig::new(SERVER)
        };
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
        let server = MetadataServer::start(Arc::clone(&node), keys, ServerConfig::new(profile()));
        Ok(Self {
            server,
            node,
            opened,
        })
    }

    /// Adds disks, creates groups, and creates the bucket.
    pub(crate) async fn begin(&self) -> Result<()> {
        let server = &self.server;
        let node = server.admit_node().await?;
        for _ in 0..6 {
            let (id, class) = (server.reserve_disk_id().await?, DiskClass::Flash);
            server.admit_disk(AdmittedDisk { id, node, class }).await?;
        }
        server.create_groups(profile()).await?;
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
    }
}

/// A folder with a server that has so many names. Creates it if it is missing, and completes an unfinished one.
pub(crate) fn filled(at: &Path, names: u64) -> Result<PathBuf> {
    let folder = at.join(format!("names-{names}"));
    let done = folder.join("filled");
    if done.exists() {
        return Ok(folder);
    }
    let (made, took) = fill(&folder, names)?;
    print(&format!(
        "{made} of {names} names in {:.0} s: {:.0} a second",
        took.as_secs_f64(),
        made as f64 / took.as_secs_f64()
    ));
    fs::write(done, names.to_string())?;
    Ok(folder)
}

/// Creates names. Returns their number and the time for that.
fn fill(folder: &Path, names: u64) -> Result<(u64, Duration)> {
    let begun = folder.join("begun");
    if !begun.exists() {
        clean(folder)?;
        runtime()?.block_on(async {
            let running = Running::start(folder, log_of(folder)?).await?;
            running.begin().await?;
            running.stop().await;
            anyhow::Ok(())
        })?;
        fs::write(begun, "")?;
    }
    // Version ids are random. With a small cache, nearly each one would need a page from disk.
    let sled = RowCacheConfig {
        engine: types::wire::row_cache::RowEngine::Sled,
        cache: ByteCount::new(FILLS_WITH),
    };
    let (store, found) = Store::open_with(&sled, &rows_of(folder))?;
    ensure!(found == OpenOutcome::Intact, "{found:?}");
    let mut filler = Filler::new(store)?;
    let (next, began) = (filler.next(names)?, Instant::now());
    filler.fill(next..names, 1000)?;
    filler.close()?;
    Ok((names - next, began.elapsed()))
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
