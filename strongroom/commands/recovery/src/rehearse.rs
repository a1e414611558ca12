//! `strongroom metadata rehearse`: restores a backup or the copy on the data disks into a scratch folder, to see that it
//! works and how long it takes. `deploy restore --dry-run` uses its parts.
//!
//! With what an operator has kept, it runs on any machine. Otherwise it uses the keys of a metadata server, which may be
//! running. It changes nothing outside the scratch folder, and nobody can connect to what is restored.

use crate::backup::disk_folders::DiskFolders;
use crate::backup::kept_keys::{KeptKeys, KeptKeysArgs};
use crate::backup::shard_check::ShardCheck;
use crate::backup::source::{BackupSource, OpenedBackup};
use anyhow::{Context, Result, ensure};
use ca::Identity;
use cli::attention_if;
use cli::client::admin_api::NoAnswer;
use cli::client::cluster::Cluster;
use cli::output::display;
use cli::output::json_text::write_json;
use cluster_status::recovery::OUTDATED_KEY_FILES;
use disk::EngineChoice;
use host::config_file::read_config;
use host::files;
use host::pem_files::certificate_chain;
use host::server_folder::ServerFolder;
use host::stdout::write_line;
use messages::admin::ServerRole;
use messages::metadata::WallTime;
use messages::recovery::KeyFilesState;
use metadata::keyring::{Rehearsal, rehearse};
use metadata::raft::{Restore, stored_backups};
use metadata::{ArchivedGroupTable, Keyring, Store, ring_seals};
use seal::StorageKey;
use serde_json::json;
use server::role::metadata_args::MetadataArgs;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use types::{ClusterId, DiskId};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The folder of a metadata server; not needed with --backup or --disks, and what you have kept
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA", required_unless_present_all = ["source", "kept"])]
    data: Option<PathBuf>,
    /// A backup's folder or s3://BUCKET/PREFIX/NAME; or the place of several backups, of which the newest is taken
    /// [default: the backups of this server]
    #[arg(long, value_name = "PLACE", group = "source")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    disks: DiskFolders,
    #[command(flatten)]
    kept: KeptKeysArgs,
    /// A new folder for the restored rows, which is removed afterwards; it takes as much space as two backups, or three
    /// for one from S3 or the disks [default: `rehearsal` in the server's folder, or in the current one]
    #[arg(long, value_name = "DIR")]
    scratch: Option<PathBuf>,
    #[command(flatten)]
    cluster: Cluster,
}

/// How a rehearsal went.
struct Outcome {
    /// The backup's address, or which state of the copy it is.
    backup: String,
    is_from_disks: bool,
    cluster: ClusterId,
    written: Option<WallTime>,
    /// What has opened the backup, for people.
    keys: String,
    trial: Trial,
}

/// A restore into a scratch folder, after which all keys were decrypted.
pub struct Trial {
    rehearsal: Rehearsal,
    restored_in: Duration,
    opened_in: Duration,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let scratch = options.scratch.clone();
    let scratch =
        scratch.unwrap_or_else(|| options.data.clone().unwrap_or_default().join("rehearsal"));
    ensure!(
        !scratch.exists(),
        "{} exists: name another folder with --scratch, or remove it if no rehearsal is running",
        scratch.display()
    );
    // People may have to type shares, and may give up. So the scratch folder comes later.
    let (source, kept) = host::runtime::block_on(async {
        let source = match &options.backup {
            Some(place) => Some(BackupSource::find(place).await?),
            None if options.disks.are_named() => None,
            None => Some(BackupSource::find(&own_backups(options)?).await?),
        };
        Ok((source, options.kept.read().await?))
    })?;
    files::make_folder(&scratch)?;
    let outcome =
        host::runtime::block_on(restore_and_open(options, source.as_ref(), kept, &scratch));
    let outcome = outcome.map(|(outcome, store)| {
        let shards = check_shards(&store, outcome.cluster, &options.cluster);
        (outcome, shards)
    });
    let removed = fs::remove_dir_all(&scratch);
    let what = source.map_or("the copy on the disks".to_owned(), |it| it.address());
    let (outcome, shards) = outcome.with_context(|| format!("restoring {what}"))?;
    removed.with_context(|| format!("removing {}", scratch.display()))?;
    report(options.cluster.json, &outcome, &shards)?;
    outcome.trial.ensure_intact()?;
    let is_unchecked = shards.is_err() && options.cluster.is_named();
    attention_if(is_unchecked, "the shards could not be checked")?;
    let is_lacking = shards.is_ok_and(|shards| !shards.is_clean());
    attention_if(is_lacking, "some objects could not be read after a restore")
}

impl Options {
    fn data(&self) -> Result<&Path> {
        self.data
            .as_deref()
            .context("name the folder of a metadata server with --data")
    }
}

/// The newest backup in the folder that the server's configuration names.
fn own_backups(options: &Options) -> Result<PathBuf> {
    let home = ServerFolder::at(options.data()?)?;
    let keys: MetadataArgs = read_config(Some(&home.config(ServerRole::Metadata)))?;
    let folder = keys.backups.unwrap_or_else(|| home.backups());
    let mut stored =
        stored_backups(&folder).with_context(|| format!("reading {}", folder.display()))?;
    let cluster = Identity::from_certificate(&certificate_chain(&home.certificate())?[0])?.cluster;
    stored.retain(|backup| backup.about.cluster == cluster);
    let newest = stored.pop().with_context(|| {
        format!(
            "there is no backup in {}: the leader writes them, so look at the server that leads",
            folder.display()
        )
    })?;
    Ok(folder.join(newest.name))
}

/// Without `source`, it takes the copy on the disks.
async fn restore_and_open(
    options: &Options,
    source: Option<&BackupSource>,
    kept: Option<KeptKeys>,
    scratch: &Path,
) -> Result<(Outcome, Store)> {
    let keys = match &kept {
        Some(KeptKeys::RecoveryKey(key)) => format!("recovery key {}", key.id()),
        Some(KeptKeys::KeyFiles { folder, .. }) => {
            format!("the key files in {}", folder.folder().display())
        }
        None => "those of this server; to try what you have kept, add --recovery-key or --keys"
            .to_owned(),
    };
    let (is_own, kept) = match kept {
        Some(kept) => (false, kept),
        None => (true, KeptKeys::in_folder(options.data()?).await?),
    };
    let (backup, tables, name, written) = if let Some(source) = source {
        let backup = source.open(source.keys(&kept).await?, scratch).await?;
        (backup, Vec::new(), source.address(), source.written())
    } else {
        let ca = connection_ca(&options.cluster)?;
        let (state, tables) = options.disks.newest_state(&kept, ca, scratch).await?;
        let written = state.backup.about.written;
        (state.backup, tables, state.text, written)
    };
    let (trial, store) = Trial::run(&backup, tables, scratch).await?;
    if is_own && ring_seals::kept_keys(&store)?.key_files == KeyFilesState::Outdated {
        eprintln!(
            "note: when this backup was written, {OUTDATED_KEY_FILES}; see `strongroom recovery status`"
        );
    }
    let outcome = Outcome {
        backup: name,
        is_from_disks: source.is_none(),
        cluster: backup.about.cluster,
        written,
        keys,
        trial,
    };
    Ok((outcome, store))
}

/// The authority's certificate that the connection file names, if there is such a file.
pub fn connection_ca(cluster: &Cluster) -> Result<Option<PathBuf>> {
    if !cluster.file().exists() {
        return Ok(None);
    }
    Ok(Some(cluster.connection_file()?.ca))
}

impl Trial {
    /// Returns the restored rows, too.
    pub async fn run(
        backup: &OpenedBackup,
        noted: Vec<ArchivedGroupTable>,
        scratch: &Path,
    ) -> Result<(Self, Store)> {
        let began = Instant::now();
        let store = restore_into(backup, noted, scratch).await?;
        let (restored_in, began) = (began.elapsed(), Instant::now());
        let keyring = Keyring::new(seal::provider::default(), backup.keys.rings.clone());
        let trial = Self {
            rehearsal: rehearse(&store, &keyring)?,
            restored_in,
            opened_in: began.elapsed(),
        };
        Ok((trial, store))
    }

    /// Lines whose headings take `width` characters.
    pub fn text(&self, width: usize) -> String {
        let Rehearsal {
            buckets,
            objects,
            bytes,
            ..
        } = self.rehearsal;
        format!(
            "{:width$}in {:.1} s\n{:width$}{buckets} buckets, {objects} objects of {}, in {:.1} s",
            "restored",
            self.restored_in.as_secs_f64(),
            "opened",
            display::size(bytes),
            self.opened_in.as_secs_f64()
        )
    }

    pub fn ensure_intact(&self) -> Result<()> {
        let damaged = self.rehearsal.damaged;
        ensure!(
            damaged == 0,
            "{damaged} rows of the backup do not open; try an earlier backup"
        );
        Ok(())
    }
}

async fn restore_into(
    backup: &OpenedBackup,
    noted: Vec<ArchivedGroupTable>,
    scratch: &Path,
) -> Result<Store> {
    let (log, rows) = (scratch.join("log"), scratch.join("rows"));
    files::make_folder(&log)?;
    let restore = Restore {
        backup: &backup.folder,
        rings: &backup.keys.rings,
        provider: seal::provider::default(),
        storage: StorageKey::random(),
        store: &rows,
        log: disk::open(&log, EngineChoice::Auto).context("opening the scratch folder")?,
        address: "127.0.0.1:1".to_owned(),
        wall: WallTime(0),
        noted,
        access_as_backed_up: true,
        recovery_key: None,
    };
    restore.run().await?;
    Ok(Store::open(&rows)?.0)
}

/// Compares restored rows with the shards that the cluster's disks have now.
pub fn check_shards(store: &Store, of: ClusterId, cluster: &Cluster) -> Result<ShardCheck> {
    ensure!(cluster.is_named(), "name a connection file with --cluster");
    ensure!(
        cluster.cluster_id()? == of,
        "the connection file is of another cluster"
    );
    let found = cluster.disk_servers()?;
    let mut missing: Vec<DiskId> = found
        .away
        .into_iter()
        .flat_map(|(it, _)| it.disks)
        .collect();
    let mut inventories = Vec::new();
    for (server, member) in found.answering {
        let disks = match member {
            Some(member) => member.disks,
            None => cluster.status()?.disks.iter().map(|it| it.disk).collect(),
        };
        for disk in disks {
            match server.get_long(&format!("/disks/{}/shards", disk.get())) {
                Ok(inventory) => inventories.push(inventory),
                Err(error) if error.is::<NoAnswer>() => {
                    return Err(error.context(format!("listing {disk}")));
                }
                Err(_) => missing.push(disk),
            }
        }
    }
    ensure!(!inventories.is_empty(), "no disk lists its shards");
    Ok(ShardCheck::of(store, inventories)?.with_missing_disks(missing))
}

fn report(as_json: bool, outcome: &Outcome, shards: &Result<ShardCheck>) -> Result<()> {
    let Outcome {
        backup,
        written,
        keys,
        trial,
        ..
    } = outcome;
    let rehearsal = &trial.rehearsal;
    if as_json {
        return write_json(&json!({
            "backup": backup,
            "written_ms": written,
            "keys": keys,
            "buckets": rehearsal.buckets,
            "objects": rehearsal.objects,
            "bytes": rehearsal.bytes,
            "damaged": rehearsal.damaged,
            "shards": shards.as_ref().ok(),
            "shards_not_known": shards.as_ref().err().map(|why| format!("{why:#}")),
            "restored_seconds": trial.restored_in.as_secs_f64(),
            "opened_seconds": trial.opened_in.as_secs_f64(),
        }));
    }
    let written = written.map_or("at an unknown time".to_owned(), display::date);
    if outcome.is_from_disks {
        write_line(&format!("state     {backup}"))?;
    } else {
        write_line(&format!("backup    {backup}, written {written}"))?;
    }
    write_line(&format!("keys      {keys}"))?;
    write_line(&trial.text(10))?;
    write_line(&match shards {
        Ok(shards) => shards.text("shards    "),
        Err(why) => format!("shards    NOT CHECKED: {why:#}"),
    })
}
