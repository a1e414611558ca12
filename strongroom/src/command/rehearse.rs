//! `strongroom metadata rehearse`: restores a backup into a scratch folder, to see that it works and how long it takes.
//!
//! With what an operator has kept, it runs on any machine. Otherwise it uses the keys of a metadata server, which may be
//! running. It changes nothing outside the scratch folder, and nobody can connect to what is restored.

use super::{write_json, write_line};
use crate::admin::recovery::OUTDATED_KEY_FILES;
use crate::backup::kept_keys::{KeptKeys, KeptKeysArgs};
use crate::backup::source::BackupSource;
use crate::command::output::display;
use crate::files;
use crate::role::metadata_args::MetadataArgs;
use crate::role::read_config;
use crate::server_folder::ServerFolder;
use anyhow::{Context, Result, ensure};
use disk::EngineChoice;
use metadata::keyring::{Rehearsal, rehearse};
use metadata::raft::{Restore, stored_backups};
use metadata::{Keyring, Store, ring_seals};
use seal::StorageKey;
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use types::wire::admin::ServerRole;
use types::wire::metadata::WallTime;
use types::wire::recovery::KeyFilesState;

#[derive(clap::Args)]
pub(super) struct Options {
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
    /// Print JSON
    #[arg(long)]
    json: bool,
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

pub(super) fn run(options: &Options) -> Result<()> {
    let scratch = options.scratch.clone();
    let scratch =
        scratch.unwrap_or_else(|| options.data.clone().unwrap_or_default().join("rehearsal"));
    ensure!(
        !scratch.exists(),
        "{} exists: name another folder with --scratch, or remove it if no rehearsal is running",
        scratch.display()
    );
    // People may have to type shares, and may give up. So the scratch folder comes later.
    let (source, kept) = crate::role::block_on(async {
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
    let outcome = crate::role::block_on(restore_and_open(options, &source, kept, &scratch));
    let removed = fs::remove_dir_all(&scratch);
    let outcome = outcome.with_context(|| format!("restoring {}", source.address()))?;
    removed.with_context(|| format!("removing {}", scratch.display()))?;
    report(options.json, &outcome)?;
    let damaged = outcome.rehearsal.damaged;
    ensure!(
        damaged == 0,
        "{damaged} rows of the backup do not open; try an earlier backup"
    );
    Ok(())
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
) -> Result<Outcome> {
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
    let (log, rows) = (scratch.join("log"), scratch.join("rows"));
    files::make_folder(&log)?;
    let began = Instant::now();
    let restore = Restore {
        backup: &backup.folder,
        rings: &backup.keys.rings,
        provider: provider.clone(),
        storage: StorageKey::random(),
        store: &rows,
        log: disk::open(&log, EngineChoice::Auto).context("opening the scratch folder")?,
        address: "127.0.0.1:1".to_owned(),
        wall: WallTime(0),
        noted: Vec::new(),
        access_as_backed_up: true,
        recovery_key: None,
    };
    restore.run().await?;
    let restored_in = began.elapsed();
    let began = Instant::now();
    let (store, _) = Store::open(&rows)?;
    let rehearsal = rehearse(&store, &Keyring::new(provider, backup.keys.rings.clone()))?;
    if is_own && ring_seals::kept_keys(&store)?.key_files == KeyFilesState::Outdated {
        eprintln!(
            "note: when this backup was written, {OUTDATED_KEY_FILES}; see `strongroom recovery status`"
        );
    }
    Ok(Outcome {
        backup: source.address(),
        written: source.written(),
        keys,
        rehearsal,
        restored_in,
        opened_in: began.elapsed(),
    })
}

fn report(as_json: bool, outcome: &Outcome) -> Result<()> {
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
    ))
}
