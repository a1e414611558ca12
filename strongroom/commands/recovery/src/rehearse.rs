//! `strongroom metadata rehearse`: restores a backup into a scratch folder, to see that it works and how long it takes.
//!
//! With what an operator has kept, it runs on any machine. Otherwise it uses the keys of a metadata server, which may be
//! running. It changes nothing outside the scratch folder, and nobody can connect to what is restored.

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
    /// The folder of a metadata server; not needed with --backup and what you have kept
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA", required_unless_present_all = ["backup", "kept"])]
    data: Option<PathBuf>,
    /// A backup's folder or s3://BUCKET/PREFIX/NAME; or the place of several backups, of which the newest is taken
    /// [default: the backups of this server]
    #[arg(long, value_name = "PLACE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    kept: KeptKeysArgs,
    /// A new folder for the restored rows, which is removed afterwards; it takes as much space as two backups, or three
    /// for one from S3 [default: `rehearsal` in the server's folder, or in the current one]
    #[arg(long, value_name = "DIR")]
    scratch: Option<PathBuf>,
    #[command(flatten)]
    cluster: Cluster,
}

/// How a rehearsal went.
struct Outcome {
    backup: String,
    written: Option<WallTime>,
    /// What has opened the backup, for people.
    keys: String,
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
        let backup = options
            .backup
            .clone()
            .map_or_else(|| own_backups(options), Ok)?;
        Ok((
            BackupSource::find(&backup).await?,
            options.kept.read().await?,
        ))
    })?;
    files::make_folder(&scratch)?;
    let outcome = host::runtime::block_on(restore_and_open(options, &source, kept, &scratch));
    let outcome = outcome.map(|(outcome, store)| {
        let shards = check_shards(&store, source.about().cluster, &options.cluster);
        (outcome, shards)
    });
    let removed = fs::remove_dir_all(&scratch);
    let (outcome, shards) = outcome.with_context(|| format!("restoring {}", source.address()))?;
    removed.with_context(|| format!("removing {}", scratch.display()))?;
    report(options.cluster.json, &outcome, &shards)?;
    let damaged = outcome.rehearsal.damaged;
    ensure!(
        damaged == 0,
        "{damaged} rows of the backup do not open; try an earlier backup"
    );
    let is_unanswered = shards.as_ref().is_err_and(anyhow::Error::is::<NoAnswer>);
    attention_if(is_unanswered, "a disk has not listed its shards")?;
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

async fn restore_and_open(
    options: &Options,
    source: &BackupSource,
    kept: Option<KeptKeys>,
    scratch: &Path,
) -> Result<(Outcome, Store)> {
    let provider = seal::provider::default();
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
    let backup = source.open(source.keys(&kept).await?, scratch).await?;
    let began = Instant::now();
    let store = restore_into(&backup, Vec::new(), scratch).await?;
    let restored_in = began.elapsed();

    let began = Instant::now();
    let rehearsal = rehearse(&store, &Keyring::new(provider, backup.keys.rings.clone()))?;
    if is_own && ring_seals::kept_keys(&store)?.key_files == KeyFilesState::Outdated {
        eprintln!(
            "note: when this backup was written, {OUTDATED_KEY_FILES}; see `strongroom recovery status`"
        );
    }
    let outcome = Outcome {
        backup: source.address(),
        written: source.written(),
        keys,
        rehearsal,
        restored_in,
        opened_in: began.elapsed(),
    };
    Ok((outcome, store))
}

/// Restores a backup below a scratch folder, and returns its rows.
pub async fn restore_into(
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
fn check_shards(store: &Store, of: ClusterId, cluster: &Cluster) -> Result<ShardCheck> {
    ensure!(
        cluster.file().exists(),
        "name a connection file with --cluster"
    );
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
        rehearsal,
        restored_in,
        opened_in,
    } = outcome;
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
            "restored_seconds": restored_in.as_secs_f64(),
            "opened_seconds": opened_in.as_secs_f64(),
        }));
    }
    let written = written.map_or("at an unknown time".to_owned(), display::date);
    let Rehearsal {
        buckets,
        objects,
        bytes,
        ..
    } = rehearsal;
    let size = display::size(*bytes);
    write_line(&format!("backup    {backup}, written {written}"))?;
    write_line(&format!("keys      {keys}"))?;
    write_line(&format!("restored  in {:.1} s", restored_in.as_secs_f64()))?;
    write_line(&format!(
        "opened    {buckets} buckets, {objects} objects of {size}, in {:.1} s",
        opened_in.as_secs_f64()
    ))?;
    write_line(&match shards {
        Ok(shards) => shards.text("shards    "),
        Err(why) => format!("shards    NOT CHECKED: {why:#}"),
    })
}
