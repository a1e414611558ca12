//! Erases the keys, rows, log and snapshots of a metadata server that the cluster has removed.
//!
//! ```text
//! the file `removed` -> the trail is packed -> slot -> root key -> rows, log and snapshots -> server.pem
//! ```
//!
//! Nothing is erased unless `removed` names the server of `server.pem`. That certificate goes last, so the next start finishes
//! what a crash has interrupted.
//!
//! Backups stay, and so does a trail that the data disks may lack. No key on the machine opens them. The trail is packed
//! first, because the cluster keeps the key of compact files. For a cluster that does not, and for damaged files, the server's
//! storage key stays beside the trail, sealed under the ring key.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use ca::Identity;
use disk::{DiskIo, EngineChoice};
use host::files::{self, FileAccess};
use host::runtime::block_on;
use host::server_folder::{SET_ASIDE, ServerFolder};
use metadata::server_secrets::ServerSecrets;
use metadata::{Keyring, trail};
use root_key::Patience;
use seal::{RingKey, StorageKey};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};
use types::{ClusterId, NodeId};

/// In the trail's folder.
const SEALED_KEY: &str = "sealed-key";
/// How long the trail's folder may stay locked, and how often it is tried.
const UNLOCK_TIMEOUT: Duration = Duration::from_secs(30);
const UNLOCK_INTERVAL: Duration = Duration::from_millis(50);

/// What a server knows that was running when it was removed.
pub(super) enum LastTrail {
    OnDisks,
    /// The disks may lack records.
    OnlyHere(TrailKey),
}

/// The key of a server's trail.
pub(super) struct TrailKey {
    plain: StorageKey,
    sealed: Bytes,
}

impl TrailKey {
    pub(super) fn new(plain: StorageKey, keyring: &Keyring, node: NodeId) -> Self {
        let sealed = keyring.seal_trail_key(node, &plain);
        Self { plain, sealed }
    }
}

/// Reads a server's identity, as its certificate has it.
pub(super) fn parse_server(text: &str) -> Result<(ClusterId, NodeId)> {
    let server = Identity::parse(text).and_then(|it| Some((it.cluster, it.node?)));
    server.context("this is not the identity of a server")
}

/// Records durably that the cluster has removed this server. The caller holds the folder's lock.
pub(super) fn mark(home: &ServerFolder, removed: (ClusterId, NodeId)) -> Result<()> {
    let (folder, (cluster, node)) = (home.folder().display(), removed);
    let Some(owner) = owner(home)? else {
        ensure!(
            home.removed_marker().exists(),
            "{folder} has no certificate, so it is not known whether this is {node}; nothing was erased"
        );
        return Ok(());
    };
    ensure!(
        owner == removed,
        "{folder} holds {} of the cluster {}, and not {node} of {cluster}; nothing was erased",
        owner.1,
        owner.0
    );
    let text = marker_text(owner);
    files::write(&home.removed_marker(), text.as_bytes(), FileAccess::Public)
}

/// The first server of every cluster has the same number.
fn marker_text((cluster, node): (ClusterId, NodeId)) -> String {
    format!("{cluster} {}", node.number())
}

/// Whether the folder is that of a removed server.
pub(super) fn is_marked(home: &ServerFolder) -> Result<bool> {
    let marker = home.removed_marker();
    if !marker.exists() {
        return Ok(false);
    }
    let marked = files::read_text(&marker)?;
    if owner(home)?.is_none_or(|owner| marker_text(owner) == marked) {
        return Ok(true);
    }
    // The folder has a new server.
    fs::remove_file(&marker).with_context(|| format!("removing {}", marker.display()))?;
    Ok(false)
}

/// Erases what is left in a marked folder, and names what stays. No task of the server may run any more.
pub(super) fn finish(home: &ServerFolder, backups: &Path, last: Option<LastTrail>) -> Result<()> {
    if owner(home)?.is_some() {
        match last {
            Some(LastTrail::OnDisks) => remove(&home.audit(), &[backups])?,
            Some(LastTrail::OnlyHere(key)) => pack_trail(home, Some(key))?,
            None => pack_trail(home, None)?,
        }
        erase(home, &[backups, &home.audit()])?;
    }
    eprintln!(
        "note: the metadata server in {} has left the cluster, and has erased its keys, rows, log and snapshots",
        home.folder().display()
    );
    for (path, what) in remains(home, backups)? {
        eprintln!("note: {} stays: {what}", path.display());
    }
    Ok(())
}

/// The server of the folder's certificate. `None`: there is no certificate.
fn owner(home: &ServerFolder) -> Result<Option<(ClusterId, NodeId)>> {
    let file = home.certificate();
    if !file.try_exists()? {
        return Ok(None);
    }
    let identity = Identity::from_certificate(&files::read_certificate(&file)?)?;
    let node = (identity.node).with_context(|| format!("{} is of no server", file.display()))?;
    Ok(Some((identity.cluster, node)))
}

fn pack_trail(home: &ServerFolder, key: Option<TrailKey>) -> Result<()> {
    // Without `slot`, an earlier run has packed it.
    if !has_trail(home)? || !home.secrets().try_exists()? {
        return Ok(());
    }
    let folder = open_trail(home)?;
    let packed = block_on(async {
        let provider = seal::provider::default();
        let key = match key {
            Some(key) => key,
            None => {
                let files = root_key::open(home, Patience::Command).await?;
                let owner = ServerSecrets::owner(&files.secrets)?;
                let secrets = ServerSecrets::open(&files, &*provider, owner.cluster, owner.node)?;
                let newest = secrets.rings.iter().map(RingKey::version).max();
                let keyring = Keyring::new(seal::provider::default(), secrets.rings);
                keyring.use_version(newest.unwrap_or_default());
                TrailKey::new(secrets.storage, &keyring, owner.node)
            }
        };
        files::write(
            &home.audit().join(SEALED_KEY),
            &key.sealed,
            FileAccess::Private,
        )?;
        Ok(trail::pack_all(folder, provider, key.plain).await?)
    });
    packed.with_context(|| {
        format!(
            "the keys are not erased, because the audit trail needs them. To give up the records that the data disks \
             lack, delete {}",
            home.audit().display()
        )
    })
}

/// The disk threads of the server that has just stopped end by themselves, and keep the folder locked until then.
fn open_trail(home: &ServerFolder) -> Result<Arc<dyn DiskIo>> {
    let deadline = Instant::now() + UNLOCK_TIMEOUT;
    loop {
        match disk::open(&home.audit(), EngineChoice::Auto) {
            Err(error) if error.kind() == ErrorKind::ResourceBusy && Instant::now() < deadline => {
                thread::sleep(UNLOCK_INTERVAL);
            }
            opened => return opened.with_context(|| format!("opening {}", home.audit().display())),
        }
    }
}

fn erase(home: &ServerFolder, kept: &[&Path]) -> Result<()> {
    // A half overwritten `slot` would look damaged.
    let slot = home.secrets().with_extension("erased");
    if home.secrets().try_exists()? {
        let renamed = fs::rename(home.secrets(), &slot);
        renamed.with_context(|| format!("renaming {}", home.secrets().display()))?;
        sync_parent(&slot)?;
    }
    let mut keys = vec![slot, home.secrets().with_extension("new")];
    // The other servers of `strongroom dev` share its root key.
    if !home.is_dev() {
        let root = [home.root_key(), home.outside_root()];
        let next = [home.next_root_key(), home.next_outside_root()];
        let unfinished = [home.root_key(), home.next_root_key()].map(|it| it.with_extension("new"));
        keys.extend(root.into_iter().chain(next).chain(unfinished));
    }
    keys.extend([home.joining_key(), home.certificate().with_extension("new")]);
    for key in keys {
        let overwritten = unless_missing(root_key::overwrite(&key));
        overwritten.with_context(|| format!("overwriting {}", key.display()))?;
        remove(&key, kept)?;
    }
    for part in [home.row_store(), home.log(), home.certificates()] {
        remove(&part, kept)?;
    }
    remove(&home.certificate(), kept)
}

/// Removes a file or a folder durably. A folder that is a link or a mount point is only emptied, except for the
/// `kept` folders, which may be on the same volume.
fn remove(path: &Path, kept: &[&Path]) -> Result<()> {
    let kept = Vec::from_iter(kept.iter().filter_map(|it| it.canonicalize().ok()));
    let removed = || -> io::Result<()> {
        if !path.is_dir() {
            return unless_missing(fs::remove_file(path));
        }
        for entry in entries(path)? {
            if !entry.is_dir() {
                fs::remove_file(&entry)?;
                continue;
            }
            let real = entry.canonicalize()?;
            if !kept.iter().any(|kept| kept.starts_with(&real)) {
                fs::remove_dir_all(&entry)?;
            }
        }
        fs::File::open(path)?.sync_all()?;
        drop(fs::remove_dir(path));
        Ok(())
    };
    removed().with_context(|| format!("erasing {}", path.display()))?;
    sync_parent(path)
}

fn sync_parent(path: &Path) -> Result<()> {
    let parent = path.parent().unwrap_or(path);
    let synced = fs::File::open(parent).and_then(|folder| folder.sync_all());
    synced.with_context(|| format!("syncing {}", parent.display()))
}

/// What an operator has to decide about.
fn remains(home: &ServerFolder, backups: &Path) -> Result<Vec<(PathBuf, &'static str)>> {
    let mut remains = Vec::new();
    if entries(backups)?.iter().any(|entry| entry.is_dir()) {
        let what = "encrypted backups, which the recovery key opens";
        remains.push((backups.to_owned(), what));
    }
    if has_trail(home)? {
        let what = "encrypted audit records, which the data disks may lack";
        remains.push((home.audit(), what));
    }
    if home.operator().exists() {
        let what = "an operator's key. Delete it unless your connection file names it";
        remains.push((home.operator(), what));
    }
    for entry in entries(home.folder())? {
        if has_prefix(&entry, SET_ASIDE) {
            let what = "a server from before a restore, with the cluster's keys. Delete it unless you need its state";
            remains.push((entry, what));
        }
    }
    Ok(remains)
}

fn has_trail(home: &ServerFolder) -> Result<bool> {
    let files = entries(&home.audit());
    let files = files.with_context(|| format!("reading {}", home.audit().display()))?;
    Ok(files.iter().any(|file| has_prefix(file, "trail-")))
}

fn has_prefix(path: &Path, prefix: &str) -> bool {
    let name = path.file_name();
    name.is_some_and(|name| name.to_string_lossy().starts_with(prefix))
}

/// Empty for a missing folder. `lost+found` belongs to the file system.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    if !folder.try_exists()? {
        return Ok(Vec::new());
    }
    let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| !entry.ends_with("lost+found"));
    Ok(entries)
}

fn unless_missing(done: io::Result<()>) -> io::Result<()> {
    match done {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        done => done,
    }
}
