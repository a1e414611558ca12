//! `strongroom deploy restore`: brings the cluster of a file back from a backup of its metadata.
//!
//! ```text
//! check    no old metadata server runs; the kept keys open the backup; the storage servers are of its cluster
//! restore  old metadata servers are set aside; the first machine gets the backup, and makes a server from it
//! point    storage servers and gateways get that server into their configuration, and restart
//! rejoin   the other metadata servers join, with its settings
//! ```
//!
//! Nothing changes before the checks have passed, and nothing is deleted. If the restored server already runs, the command
//! goes on at `point`. The recovery key stays where the operator works: the first machine gets the cluster's keys sealed
//! for a key that is made for this one transfer.

use super::description::{ClusterDescription, Machine};
use super::remote::{Server, on_each, reach};
use super::{perform, plan, state, warn};
use crate::backup::kept_keys::{KeptKeys, KeptKeysArgs};
use crate::backup::recovery_key::key_text;
use crate::backup::source::{BackupSource, OpenedBackup};
use crate::command::client::cluster::Cluster;
use crate::command::{health, restore, restore_report, write_line};
use crate::date::{date, now};
use crate::files;
use crate::role::block_on;
use anyhow::{Context, Result, bail, ensure};
use client::RemoteMetadata;
use metadata::ArchivedGroupTable;
use metadata::raft::{BackupDescription, DESCRIPTION_FILE, KEYS_FILE, SETTINGS_FILE};
use seal::recovery::RecoveryKey;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;
use types::wire::AdminService;
use types::wire::admin::ServerRole::{Gateway, Metadata, Storage};

/// How long a metadata server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const AGAIN: &str = "run the same command again";

#[derive(clap::Args)]
#[command(mut_group("kept", |group| group.required(true)))]
pub(super) struct Options {
    /// The file that describes the cluster, in TOML
    pub(super) file: PathBuf,
    /// A backup's folder or s3://BUCKET/PREFIX/NAME; or the place of several backups, of which the newest is taken
    #[arg(long, value_name = "PLACE")]
    backup: PathBuf,
    #[command(flatten)]
    kept: KeptKeysArgs,
    /// If the storage servers have not noted who has access, admit everybody who had access at the time of the backup,
    /// even if it was withdrawn since [default: admit nobody]
    #[arg(long)]
    let_all_in: bool,
    /// Only check that the restore can begin, and show which backup it would take
    #[arg(long)]
    dry_run: bool,
    /// Minutes after which a cluster that is not whole counts as failed
    #[arg(long, value_name = "MINUTES", default_value_t = 10)]
    minutes: u64,
}

pub(super) fn run(wanted: &ClusterDescription, options: &Options, target: &Cluster) -> Result<()> {
    ensure!(
        !target.json,
        "this command reports its steps as text, and has no --json"
    );
    let source = block_on(BackupSource::find(&options.backup))?;
    let (servers, unreached) = reach(wanted);
    for machine in &unreached {
        eprintln!("note: {machine} cannot be reached, and is left out");
    }
    let of_role = |role| {
        servers
            .iter()
            .copied()
            .filter(move |server: &Server<'_>| server.role == role)
    };
    let metadata: Vec<_> = of_role(Metadata).collect();
    let staying = metadata.iter().filter(|server| !server.machine.leaving);
    let mut has_access = true;
    if is_restored(wanted, &source, target)? {
        write_line("a restored metadata server runs: the restore goes on from there")?;
    } else {
        let first = staying
            .clone()
            .find(|server| !server.machine.metadata_reader)
            .context("no machine for a metadata server with a vote can be reached")?;
        source.ensure_unambiguous()?;
        let kept = block_on(options.kept.read_required())?;
        let keys = block_on(source.keys(&kept))?;
        let tables = group_tables(&of_role(Storage).collect::<Vec<_>>(), &keys.ca)?;
        let written = source.written().map(|at| format!(", written {}", date(at)));
        write_line(&format!(
            "backup   {}{}",
            source.address(),
            written.unwrap_or_default()
        ))?;
        write_line(&format!("first    {}", first.machine.name))?;
        if !options.dry_run {
            let folder = operator_folder(target)?;
            let backup = block_on(source.open(keys, &folder))?;
            let transfer = Transfer::of(&backup, &kept, tables)?;
            on_each(&metadata, set_aside)?;
            has_access = make_first(*first, transfer, options.let_all_in)?;
            start_first(*first, target, &folder)?;
        }
    }
    if options.dry_run {
        return write_line("nothing was changed");
    }

    let known = target.connection_file()?.metadata.into_iter();
    let known: Vec<String> = known
        .map(|(id, address)| format!("{id}={address}"))
        .collect();
    for role in [Storage, Gateway] {
        on_each(&of_role(role).collect::<Vec<_>>(), |server| {
            point(server, &known.join(","))
        })?;
    }
    let state = state::read(target, wanted)?.context("the operator's profile is gone")?;
    let machines: Vec<&Machine> = staying.map(|server| server.machine).collect();
    // A machine that could not be reached before still has its old server.
    let new = metadata
        .iter()
        .filter(|server| state.find(server.machine, Metadata).is_none());
    on_each(&new.copied().collect::<Vec<_>>(), set_aside)?;
    let mut plan = plan::rejoin(wanted, &state, &machines);
    super::names::add_steps(&mut plan, wanted, Some(&state), &target.server_names()?);
    perform::perform(&plan.steps, target, AGAIN)?;
    warn(&plan.notes);
    ensure!(
        has_access,
        "the metadata is restored, but nobody has access: admit servers and keys as shown above, then {AGAIN}"
    );
    ensure!(
        unreached.is_empty(),
        "the metadata is restored, without {}: once they can be reached, {AGAIN}",
        unreached.join(", ")
    );
    health::wait(target, Duration::from_secs(60 * options.minutes))?;
    warn(&super::recovery_warnings(target, false)?);
    write_line("the cluster is whole")
}

/// Whether an earlier run has restored this backup. Fails if any other metadata server runs.
fn is_restored(
    wanted: &ClusterDescription,
    source: &BackupSource,
    target: &Cluster,
) -> Result<bool> {
    let mut running = Vec::new();
    for machine in wanted
        .machines
        .iter()
        .filter(|machine| machine.roles.contains(&Metadata))
    {
        let address = machine.recorded(Metadata);
        let connect = async {
            Ok(
                tokio::time::timeout(CONNECT_TIMEOUT, rpc::connect_tcp(&address, "the file"))
                    .await??,
            )
        };
        if block_on(connect).is_ok() {
            running.push(machine.name.as_str());
        }
    }
    if running.is_empty() {
        return Ok(false);
    }
    let held = target.ask(async |servers: &RemoteMetadata| Ok(servers.held().await?));
    if held
        .ok()
        .flatten()
        .is_some_and(|held| source.may_mean(held.entry))
    {
        return Ok(true);
    }
    bail!(
        "a metadata server runs on {}. A restore gives up everything that was written after the backup; if you want \
         that, stop all metadata servers, then {AGAIN}",
        running.join(", ")
    )
}

/// What the storage servers have noted. Fails if one of them trusts another authority than `ca`.
fn group_tables(storage: &[Server<'_>], ca: &str) -> Result<BTreeSet<Vec<u8>>> {
    ensure!(!storage.is_empty(), "no storage server can be reached");
    let tables = on_each(storage, |server| {
        let data = server.data();
        let theirs = server.as_user(&["cat", &format!("{data}/ca.pem")])?;
        ensure!(
            String::from_utf8_lossy(&theirs)
                .split_whitespace()
                .eq(ca.split_whitespace()),
            "it is of another cluster than the backup"
        );
        let names = server.as_user(&["ls", &data])?;
        let mut tables = Vec::new();
        for name in String::from_utf8_lossy(&names).lines() {
            if name.starts_with("groups-") && name.ends_with(".table") {
                let table = server
                    .as_user(&["cat", &format!("{data}/{name}")])?
                    .to_vec();
                match ArchivedGroupTable::decode(&table) {
                    Ok(_) => tables.push(table),
                    Err(error) => {
                        eprintln!("note: {}: {name} is left out: {error}", server.machine.name)
                    }
                }
            }
        }
        Ok(tables)
    })?;
    let tables: BTreeSet<_> = tables.into_iter().flatten().collect();
    if tables.is_empty() {
        eprintln!(
            "note: no storage server has a group table: data that has moved since the backup may not be found"
        );
    }
    Ok(tables)
}

/// The folder of the operator's profile.
fn operator_folder(target: &Cluster) -> Result<PathBuf> {
    let profile = std::path::absolute(target.file())?;
    let folder = profile.parent().unwrap_or(Path::new("/"));
    files::make_folder(folder)?;
    Ok(folder.to_owned())
}

/// What the first machine gets.
struct Transfer {
    /// The files of a backup that are sent as they are.
    rows: Vec<(String, PathBuf)>,
    /// Its other files, by name.
    backup: Vec<(&'static str, Box<dyn Read>)>,
    tables: BTreeSet<Vec<u8>>,
    /// Opens the keys in that backup.
    key: RecoveryKey,
}

impl Transfer {
    fn of(backup: &OpenedBackup, kept: &KeptKeys, tables: BTreeSet<Vec<u8>>) -> Result<Self> {
        let (key, cluster) = (RecoveryKey::random(), backup.about.cluster);
        let about = BackupDescription {
            written: Some(backup.about.written.unwrap_or_default()),
            recovery_key: Some(key.id()),
            ..backup.about
        };
        let ring = backup
            .keys
            .ring(about.ring)
            .context("the ring key is missing")?;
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
            tables,
            key,
        })
    }
}

fn set_aside(server: Server<'_>) -> Result<()> {
    let printed = server.program(&["metadata", "set-aside", "--data", &server.data()], &[])?;
    match printed.strip_prefix("moved") {
        Some(aside) => write_line(&format!(
            "{}: its old server is in {}, with keys and its audit trail, which no report has any more",
            server.machine.name,
            aside.trim()
        )),
        None => Ok(()),
    }
}

/// Makes the first metadata server. Returns whether anybody has access.
fn make_first(first: Server<'_>, transfer: Transfer, let_all_in: bool) -> Result<bool> {
    write_line(&format!(
        "{}: makes a metadata server from the backup",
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
        ]
        .map(str::to_owned)
        .to_vec();
        words.extend(plan::addresses(first.machine, Metadata));
        words.extend(let_all_in.then(|| "--let-all-in".to_owned()));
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
    for line in printed.lines().filter(|line| {
        let mut headings = restore_report::HEADINGS.iter().chain(&["keys"]);
        headings.any(|word| line.starts_with(word))
    }) {
        write_line(line)?;
    }
    Ok(!printed.contains(restore_report::NOBODY))
}

/// Starts the restored server, and makes its operator the one of the profile. The operator's earlier files get another
/// name: the old servers would need them.
fn start_first(first: Server<'_>, target: &Cluster, folder: &Path) -> Result<()> {
    first.service(&first.commands.start)?;
    let ending = format!(".before-restore-{}", now()?.0 / 1000);
    for file in [target.file().to_owned(), folder.join("operator.pem")] {
        let mut aside = file.clone().into_os_string();
        aside.push(&ending);
        if file.exists() {
            fs::rename(&file, aside).with_context(|| format!("renaming {}", file.display()))?;
        }
    }
    let fetch = plan::fetch_operator(first.commands, first.machine);
    write_line(&fetch.about)?;
    perform::do_step(&fetch.action, target, &mut None)
}

fn point(server: Server<'_>, metadata: &str) -> Result<()> {
    let role = ca::Role::from(server.role);
    let config = format!("{}/{role}.toml", server.data());
    server.program(&["metadata", "point", "--config", &config, metadata], &[])?;
    server.service(&server.commands.restart)?;
    write_line(&format!(
        "{}: the {role} server has restarted with the restored metadata",
        server.machine.name
    ))
}
