//! `strongroom metadata restore`: makes a new metadata server from a backup or from the copy on the data disks, for when all
//! metadata servers are lost or hold wrong data.
//!
//! The cluster keeps its id, its authority and its keys. This server is its only metadata server; others join with
//! tokens. Nothing is deleted from any disk until an operator allows it.

use super::restore_report::RestoreReport;
use crate::backup::disk_folders::DiskFolders;
use crate::backup::kept_keys::{KeptKeys, KeptKeysArgs};
use crate::backup::source::{BackupSource, OpenedBackup};
use anyhow::{Context, Result, ensure};
use ca::Authority;
use cli::output::json_text::write_json;
use disk::EngineChoice;
use host::config_file::read_config;
use host::date::now;
use host::files::{self, FileAccess};
use host::stdout::write_line;
use messages::admin::ServerRole;
use metadata::raft::Restore;
use metadata::replica::NEVER_STARTED;
use metadata::server_secrets::ServerSecrets;
use metadata::{ArchivedGroupTable, RestoredServer};
use root_key::write_server_secrets;
use seal::StorageKey;
use server::role::shared_settings::SharedSettings;
use setup_commands::servers::first_server::{self, FirstServer};
use std::fs;
use std::path::{Path, PathBuf};
use types::ClusterId;

#[derive(clap::Args)]
#[command(mut_group("kept", |group| group.required(true)), group(clap::ArgGroup::new("source").required(true)))]
pub(crate) struct Options {
    /// A backup's folder or s3://BUCKET/PREFIX/NAME; or the place of several backups, of which the newest is taken
    #[arg(long, value_name = "PLACE", group = "source")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    disks: DiskFolders,
    #[command(flatten)]
    kept: KeptKeysArgs,
    /// The `groups-*.table` files from the folders of all storage servers that can be reached: which disk has what
    #[arg(long, value_name = "FILE", num_args = 1.., required_unless_present_any = ["no_group_table", "disks"], conflicts_with = "disks")]
    group_table: Vec<PathBuf>,
    /// Restore without these files: data that has moved to other disks since the backup may not be found
    #[arg(long, conflicts_with_all = ["group_table", "disks"])]
    no_group_table: bool,
    /// If these files do not say who has access, admit everybody who had access at the time of the backup, even if it
    /// was withdrawn since [default: admit nobody]
    #[arg(long)]
    let_all_in: bool,
    #[command(flatten)]
    first: first_server::Options,
    /// Print the answer as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    host::runtime::block_on(restore(options))
}

async fn restore(options: &Options) -> Result<()> {
    let home = options.first.home()?;
    let provider = seal::provider::default();
    let kept = options.kept.read_required().await?;
    let (backup, tables, source, is_last) = if let Some(place) = &options.backup {
        let source = BackupSource::find(place).await?;
        source.ensure_unambiguous()?;
        let tables = options.group_table.iter();
        let tables = tables.map(|file| read_group_table(file, source.about().cluster));
        let tables = tables.collect::<Result<_>>()?;
        let backup = source.open(source.keys(&kept).await?, home.folder());
        let line = format!("backup   {}", source.address());
        (backup.await?, tables, line, false)
    } else {
        let found = options.disks.newest_state(&kept, None, home.folder());
        let (state, tables) = found.await?;
        let line = format!("state    {}", state.text);
        (state.backup, tables, line, state.is_last)
    };
    let (settings, keys) = (settings(&kept, &backup)?, &backup.keys);
    let authority = Authority::with_key(&keys.ca, keys.authority.expose())?;
    files::make_folder(&home.log())?;
    let storage = StorageKey::random();
    let restore = Restore {
        backup: &backup.folder,
        rings: &keys.rings,
        provider,
        storage: storage.clone(),
        store: &home.row_store(),
        log: disk::open(&home.log(), EngineChoice::Auto).context("opening the log's folder")?,
        address: options.first.address().to_string(),
        wall: now()?,
        noted: tables,
        access_as_backed_up: options.let_all_in || is_last,
        recovery_key: keys.recovery_key.clone(),
    };
    let RestoredServer { node, access } = restore.run().await.context("restoring the metadata")?;
    let first = FirstServer {
        options: &options.first,
        home: &home,
        authority: &authority,
        ca: &keys.ca,
        cluster: backup.about.cluster,
        node,
    };
    first.write_server_certificate()?;
    write_server_secrets(
        &home,
        &first.identity(),
        ServerSecrets {
            storage,
            rings: keys.rings.clone(),
            authority: Some(keys.authority.clone()),
        },
    )?;
    files::write(&home.begun_marker(), b"", FileAccess::Public)?;
    files::make_folder(&home.audit())?;
    files::write(&home.audit().join(NEVER_STARTED), b"", FileAccess::Public)?;
    let is_audited = access.audit || settings.keys.audit == Some(true);
    let next = first.write_operator_files(settings.install(&home)?)?;
    let report = RestoreReport::of(node, &access, is_audited);
    if options.json {
        return write_json(&report);
    }
    write_line(&next.join("\n"))?;
    write_line(&source)?;
    write_line(&format!("server   {}", node.get()))?;
    write_line(&format!("name     {node}"))?;
    write_line(&report.to_text(is_last))?;
    if !is_last {
        write_line(
            "check    objects that were deleted or replaced since the backup are listed again, but may be unreadable: \
             strongroom unreadable",
        )?;
    }
    write_line(&format!(
        "then     on each storage server and gateway: strongroom metadata point --config FILE {}={}, and restart it. \
         Check that all is well; only then: strongroom metadata release",
        node.number(),
        options.first.address()
    ))
}

/// The settings of the restored server: those in the kept `metadata.toml`, and for the rest those in the backup.
pub fn settings(kept: &KeptKeys, backup: &OpenedBackup) -> Result<SharedSettings> {
    let in_backup = backup
        .settings
        .as_ref()
        .map(|text| SharedSettings::parse(text));
    let mut settings = in_backup.transpose()?.unwrap_or_default();
    if let KeptKeys::KeyFiles { folder, .. } = kept {
        let file = folder.config(ServerRole::Metadata);
        if file.exists() || backup.settings.is_none() {
            settings = SharedSettings::of_server(&read_config(Some(&file))?).or(settings);
        }
    }
    let keys = &settings.keys;
    ensure!(
        keys.profile.is_some()
            && keys
                .abandoned_after_seconds
                .and(keys.reclaim_after_seconds)
                .is_some(),
        "profile, abandoned_after_seconds or reclaim_after_seconds is set neither in the backup nor in a kept metadata.toml"
    );
    Ok(settings)
}

/// Reads the group table in a file. It must be of this cluster.
fn read_group_table(file: &Path, cluster: ClusterId) -> Result<ArchivedGroupTable> {
    let read = || -> Result<ArchivedGroupTable> {
        let stored = fs::read(file)?;
        // On a data disk, the table is padded to whole blocks.
        let table = storage_node::kept_file::content(&stored).unwrap_or(&stored);
        let archived = ArchivedGroupTable::decode(table)?;
        let of = archived.cluster;
        ensure!(
            of == cluster,
            "it is of cluster {of}, but the backup is of {cluster}"
        );
        Ok(archived)
    };
    read().with_context(|| format!("reading the group table in {}", file.display()))
}
