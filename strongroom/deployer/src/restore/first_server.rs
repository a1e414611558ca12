//! Makes and starts the first metadata server of a restore.
//!
//! The recovery key stays where the operator works: the first machine gets the cluster's keys sealed for a key that is
//! made for this one transfer.

use super::super::remote::Server;
use super::super::steps::ClusterOrigin;
use super::super::{perform, plan};
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use host::date::now;
use host::stdout::write_line;
use messages::admin::ServerRole::Metadata;
use metadata::ArchivedGroupTable;
use metadata::raft::{BackupDescription, DESCRIPTION_FILE, KEYS_FILE, SETTINGS_FILE};
use recovery_commands::backup::kept_keys::KeptKeys;
use recovery_commands::backup::key_text;
use recovery_commands::backup::source::OpenedBackup;
use recovery_commands::restore;
use recovery_commands::restore_report::{Admitted, RestoreReport};
use recovery_commands::restore_steps::SetAsideReport;
use seal::recovery::RecoveryKey;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// What the first machine gets.
pub(super) struct Transfer {
    /// The files of a backup that are sent as they are.
    rows: Vec<(String, PathBuf)>,
    /// Its other files, by name.
    backup: Vec<(&'static str, Box<dyn Read>)>,
    tables: Vec<Vec<u8>>,
    /// Opens the keys in that backup.
    key: RecoveryKey,
}

impl Transfer {
    pub(super) fn of(
        backup: &OpenedBackup,
        kept: &KeptKeys,
        tables: &[ArchivedGroupTable],
    ) -> Result<Self> {
        let (key, cluster) = (RecoveryKey::random(), backup.about.cluster);
        let about = BackupDescription {
            written: Some(backup.about.written.unwrap_or_default()),
            recovery_key: Some(key.id()),
            ..backup.about
        };
        let ring = backup
            .keys
            .ring(about.ring)
            .context("the master key is missing")?;
        let (provider, settings) = (
            seal::provider::default(),
            restore::settings(kept, backup)?.text()?,
        );
        let settings = seal::wrap::wrap_settings(&*provider, ring, cluster, settings.as_bytes());
        let rows = backup.snapshot_files()?;
        let small = |bytes: Vec<u8>| Box::new(std::io::Cursor::new(bytes)) as Box<dyn Read>;
        let backup = vec![
            (SETTINGS_FILE, small(settings.into())),
            (KEYS_FILE, small(backup.keys.seal(key.public(), cluster)?)),
            (DESCRIPTION_FILE, small(about.text().into())),
        ];
        Ok(Self {
            rows,
            backup,
            tables: tables.iter().map(ArchivedGroupTable::encode).collect(),
            key,
        })
    }
}

pub(super) fn set_aside(server: Server<'_>) -> Result<()> {
    let words = ["metadata", "set-aside", "--data", &server.data(), "--json"];
    let report: SetAsideReport = perform::read_report(&server.program(&words, &[])?)?;
    match report.moved_to {
        Some(aside) => write_line(&format!(
            "{}: its old server is in {}, with its keys and any audit records that the data disks lack",
            server.machine.name,
            aside.display()
        )),
        None => Ok(()),
    }
}

/// Makes the first metadata server. Returns whether anybody has access. The newest state knows who had access last.
pub(super) fn make_first(
    first: Server<'_>,
    transfer: Transfer,
    let_all_in: bool,
    is_newest: bool,
) -> Result<bool> {
    write_line(&format!(
        "{}: makes the first metadata server",
        first.machine.name
    ))?;
    let data = first.data();
    let staging = format!("{data}/restoring");
    let backup = format!("{staging}/backup");
    let restored = || -> Result<String> {
        for (name, path) in &transfer.rows {
            let reading = || format!("reading {}", path.display());
            first.send(&backup, name, &mut File::open(path).with_context(reading)?)?;
        }
        for (name, mut content) in transfer.backup {
            first.send(&backup, name, &mut content)?;
        }
        let mut words = [
            "metadata",
            "restore",
            "--backup",
            &backup,
            "--recovery-key",
            "-",
            "--data",
            &data,
            "--json",
        ]
        .map(str::to_owned)
        .to_vec();
        words.extend(plan::addresses(first.machine, Metadata));
        if let_all_in || is_newest {
            words.push("--let-all-in".to_owned());
        }
        words.push(
            if transfer.tables.is_empty() {
                "--no-group-table"
            } else {
                "--group-table"
            }
            .to_owned(),
        );
        for (number, table) in transfer.tables.iter().enumerate() {
            first.send(&staging, &format!("{number}.table"), &mut &table[..])?;
            words.push(format!("{staging}/{number}.table"));
        }
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        first.program(&words, key_text(&transfer.key).as_bytes())
    };
    let restored = restored();
    let removed = first.as_user(&["rm", "-rf", &staging]);
    let printed = restored.with_context(|| format!("restoring on {}", first.machine.name))?;
    removed?;
    let report: RestoreReport = perform::read_report(&printed)?;
    write_line(&report.lines(is_newest).join("\n"))?;
    Ok(report.admitted != Admitted::Nobody)
}

/// Starts the restored server, and makes its operator the one of the profile. The operator's earlier files get another
/// name: the old servers would need them.
pub(super) fn start_first(first: Server<'_>, target: &Cluster, folder: &Path) -> Result<()> {
    first.service(&first.commands.start)?;
    let ending = format!(".before-restore-{}", now()?.0 / 1000);
    for file in [target.file().to_owned(), folder.join("operator.pem")] {
        let mut aside = file.clone().into_os_string();
        aside.push(&ending);
        if file.exists() {
            fs::rename(&file, aside).with_context(|| format!("renaming {}", file.display()))?;
        }
    }
    let fetch = plan::fetch_operator(first.commands, first.machine, ClusterOrigin::Restored);
    write_line(&fetch.about)?;
    perform::do_step(&fetch.action, target, &mut None)
}
