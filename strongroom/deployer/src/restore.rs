//! `strongroom deploy restore`: brings the cluster of a file back, from its data disks, from a surviving metadata server,
//! or from a backup.
//!
//! ```text
//! check    no old metadata server runs; the kept keys open the state; the storage servers are of its cluster
//! restore  old metadata servers are set aside; the first machine gets the state, and makes a server from it
//! point    storage servers and gateways get that server into their configuration, and restart
//! rejoin   the other metadata servers join, and new servers take the place of those on reinstalled machines
//! ```
//!
//! Nothing changes before the checks have passed, and nothing is deleted. If the restored server already runs, the command
//! goes on at `point`. A dry run ends after the checks with a rehearsal, and also works while the cluster serves.

mod first_server;
mod outcome;
mod own_key;
mod scratch;

use super::data_disks::{self, DataDisks};
use super::description::ClusterDescription;
use super::remote::{Server, on_each, reach};
use super::{perform, plan, state, take_back, warn};
use anyhow::{Context, Result, bail, ensure};
use cli::attention_if;
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use first_server::{Transfer, make_first, set_aside, start_first};
use host::date::date;
use host::files;
use host::runtime::block_on;
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::ServerRole::{self, Gateway, Metadata, Storage};
use own_key::OwnKeys;
use recovery_commands::backup::kept_keys::{KeptKeys, KeptKeysArgs};
use recovery_commands::backup::key_folder::KeyFolder;
use recovery_commands::backup::newest_state::{CopyOptions, Remains};
use recovery_commands::backup::shard_check::ShardCheck;
use recovery_commands::backup::source::{BackupSource, OpenedBackup};
use recovery_commands::backup::survivor::Survivor;
use recovery_commands::rehearse::{self, Trial};
use scratch::Scratch;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage_node::kept_file;

const AGAIN: &str = "run the same command again";

#[derive(clap::Args)]
#[command(mut_arg("recovery_key", |flag| flag.help(
    "The file with the recovery key, or files with enough shares of it; `-` asks for them [default: the keys beside the \
     connection file]"
)))]
pub(super) struct Options {
    /// The file that describes the cluster, in TOML
    pub(super) file: PathBuf,
    /// A backup's folder or s3://BUCKET/PREFIX/NAME; the place of several backups, of which the newest is taken; or the
    /// folder of a surviving metadata server [default: the copy on the data disks]
    #[arg(long, value_name = "PLACE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    kept: KeptKeysArgs,
    #[command(flatten)]
    copy: CopyOptions,
    /// If the storage servers have not noted who has access, admit everybody who had access at the time of the backup,
    /// even if it was withdrawn since [default: admit nobody]
    #[arg(long)]
    let_all_in: bool,
    /// Change nothing: rehearse the restore, and show which objects could not be read; the cluster may be serving
    #[arg(long)]
    dry_run: bool,
    /// Minutes after which a cluster that does not serve counts as failed
    #[arg(long, value_name = "MINUTES", default_value_t = 10)]
    minutes: u64,
}

/// Where the state comes from.
enum Origin {
    Backup(BackupSource),
    /// The data disks, and the folder of a surviving server if there is one.
    Remains(Option<PathBuf>),
}

/// Which metadata servers run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Running {
    /// None, or too few to answer.
    NoQuorum,
    /// Those of the cluster. Only a dry run goes on then.
    Cluster,
    /// The one that an earlier run has restored from this state.
    Restored,
}

/// The servers of the file on the machines that can be reached.
struct Reached<'a> {
    servers: Vec<Server<'a>>,
    /// Those that still have their folder.
    installed: Vec<Server<'a>>,
}

fn of_role<'a>(servers: &[Server<'a>], role: ServerRole) -> Vec<Server<'a>> {
    let servers = servers.iter().copied();
    servers.filter(|server| server.role == role).collect()
}

pub(super) fn run(wanted: &ClusterDescription, options: &Options, target: &Cluster) -> Result<()> {
    ensure!(
        !target.json,
        "this command reports its steps as text, and has no --json"
    );
    let origin = match options.backup.as_deref().map(|at| (at, Survivor::find(at))) {
        Some((at, None)) => Origin::Backup(block_on(BackupSource::find(at))?),
        other => Origin::Remains(other.and_then(|(_, survivor)| survivor)),
    };
    let (servers, unreached) = reach(wanted);
    for machine in &unreached {
        eprintln!("note: {machine} cannot be reached, and is left out");
    }
    let installed = on_each(&servers, |it| Ok(it.is_installed()?.then_some(it)))?;
    let installed = installed.into_iter().flatten().collect();
    let reached = Reached { servers, installed };
    let disks = DataDisks::find(&of_role(&reached.servers, Storage))?;
    let (disks, has_access) = match running(wanted, &origin, options, target)? {
        Running::Restored => (disks.of_cluster(target.cluster_id()?), true),
        running => restore_first(&origin, &reached, disks, running, options, target)?,
    };
    if options.dry_run {
        return write_line("nothing was changed");
    }

    let known = target.connection_file()?.metadata.into_iter();
    let known: Vec<String> = known
        .map(|(id, address)| format!("{id}={address}"))
        .collect();
    for role in [Storage, Gateway] {
        on_each(&of_role(&reached.installed, role), |server| {
            point(server, &known.join(","))
        })?;
    }
    rejoin(wanted, &reached, target)?;
    ensure!(
        has_access,
        "the metadata is restored, but nobody has access: admit servers and keys as shown above, then {AGAIN}"
    );
    ensure!(
        unreached.is_empty(),
        "the metadata is restored, without {}: once they can be reached, {AGAIN}",
        unreached.join(", ")
    );
    let found = disks.0.iter().map(|found| found.stamp.disk).collect();
    let timeout = Duration::from_secs(60 * options.minutes);
    let is_readable = outcome::await_and_report(target, &found, timeout)?;
    warn(&super::recovery_warnings(target, false)?);
    attention_if(
        !is_readable,
        "the cluster is restored, but some objects cannot be read",
    )
}

/// Makes the first metadata server, or only rehearses it in a dry run. Returns the disks of the cluster, and whether
/// anybody has access.
fn restore_first<'a>(
    origin: &Origin,
    reached: &Reached<'a>,
    disks: DataDisks<'a>,
    running: Running,
    options: &Options,
    target: &Cluster,
) -> Result<(DataDisks<'a>, bool)> {
    let (metadata, storage) = (
        of_role(&reached.servers, Metadata),
        of_role(&reached.servers, Storage),
    );
    let first = metadata
        .iter()
        .find(|server| !server.machine.leaving && !server.machine.metadata_reader)
        .context("no machine for a metadata server with a vote can be reached")?;
    ensure!(!storage.is_empty(), "no storage server can be reached");
    if let Origin::Backup(source) = origin {
        source.ensure_unambiguous()?;
    }
    let named = block_on(options.kept.read())?;
    let survivor = match origin {
        Origin::Remains(Some(folder)) => Some(block_on(Survivor::open(folder))?),
        _ => None,
    };
    let cluster = match (origin, &survivor) {
        (Origin::Backup(source), _) => source.about().cluster,
        (_, Some(survivor)) => survivor.cluster(),
        _ => disks
            .cluster()
            .context("no folder of the file has a data disk")?,
    };
    let disks = disks.of_cluster(cluster);
    let installed = of_role(&reached.installed, Storage);
    let tables = [table_files(&installed)?, disks.group_tables()].concat();
    let tables = options.copy.group_tables(tables, cluster);
    let folder = operator_folder(target)?;
    let scratch = Scratch::below(&folder)?;
    let own_keys = || OwnKeys::read(&KeyFolder::of(target)?);
    let authority = match origin {
        Origin::Backup(_) => None,
        Origin::Remains(_) => {
            let ca = rehearse::connection_ca(target)?;
            (options.copy).authority(ca, named.as_ref(), survivor.as_ref())?
        }
    };
    let kept = match (named, origin) {
        (Some(named), _) => named,
        (None, Origin::Backup(source)) => own_keys()?.for_backup(source),
        (None, Origin::Remains(_)) => own_keys()?.for_copy(
            cluster,
            &disks,
            authority.as_deref(),
            options.copy.incarnation,
        ),
    };
    let (backup, is_last) = match origin {
        Origin::Backup(source) => {
            if disks.with_copies().iter().any(|it| !it.files.is_empty()) {
                eprintln!(
                    "note: the data disks have a copy of the metadata, which may be newer. To restore that, leave out --backup"
                );
            }
            (
                open_backup(source, &kept, &installed, scratch.path())?,
                false,
            )
        }
        Origin::Remains(_) => {
            let remains = Remains {
                cluster,
                disks: &disks,
                tables: &tables,
                survivor: survivor.as_ref(),
                kept: &kept,
                authority,
                options: &options.copy,
            };
            let state = block_on(remains.newest_state(scratch.path()))?;
            write_line(&format!("state    {}", state.text))?;
            ensure_same_authority(&installed, &state.backup.keys.ca)?;
            (state.backup, state.is_last)
        }
    };
    if survivor.is_none() && running != Running::Cluster {
        for server in of_role(&reached.installed, Metadata) {
            eprintln!(
                "note: {} still has a metadata server in {}. To take its state if that is newer, name a copy of that \
                 folder with --backup",
                server.machine.name,
                server.data()
            );
        }
    }
    write_line(&format!("first    {}", first.machine.name))?;
    if options.dry_run {
        let (trial, store) = block_on(Trial::run(&backup, tables, scratch.path()))?;
        write_line(&trial.text(9))?;
        let check = if running == Running::Cluster {
            rehearse::check_shards(&store, cluster, target)?
        } else {
            ShardCheck::of(&store, data_disks::inventories(&disks, &storage)?)?
        };
        write_line(&check.text("shards   "))?;
        trial.ensure_intact()?;
        attention_if(
            !check.is_clean(),
            "nothing was changed; some objects could not be read after this restore",
        )?;
        return Ok((disks, true));
    }
    let transfer = Transfer::of(&backup, &kept, &tables)?;
    on_each(&metadata, set_aside)?;

    let has_access = make_first(*first, transfer, options.let_all_in, is_last)?;
    start_first(*first, target, &folder)?;
    let held = target.ask(async |servers: &RemoteMetadata| Ok(servers.held().await?))?;
    ensure!(
        held.is_some_and(|held| held.entry == backup.about.entry),
        "{} has restored another state than the one that it was sent: stop its metadata server, install this \
         build, and {AGAIN}",
        first.machine.name
    );
    Ok((disks, has_access))
}

fn open_backup(
    source: &BackupSource,
    kept: &KeptKeys,
    storage: &[Server<'_>],
    scratch: &Path,
) -> Result<OpenedBackup> {
    let keys = block_on(source.keys(kept))?;
    ensure_same_authority(storage, &keys.ca)?;
    let written = source.written().map(|at| format!(", written {}", date(at)));
    write_line(&format!(
        "backup   {}{}",
        source.address(),
        written.unwrap_or_default()
    ))?;
    block_on(source.open(keys, scratch))
}

/// Joins the other metadata servers, and new servers for those that are lost.
fn rejoin(wanted: &ClusterDescription, reached: &Reached<'_>, target: &Cluster) -> Result<()> {
    let mut state = state::read(target, wanted)?.context("the operator's profile is gone")?;
    // A machine that could not be reached before still has its old server.
    let mut old = of_role(&reached.installed, Metadata);
    old.retain(|server| state.find(server.machine, Metadata).is_none());
    on_each(&old, set_aside)?;
    let moves = super::moves::of_other_servers(wanted, &mut state, target)?;
    let shut_out = take_back::shut_out_lost_servers(wanted, &mut state, target.cluster_id()?)?;
    let mut joining = reached.servers.clone();
    joining.retain(|server| {
        let is_same = |it: &Server<'_>| (it.machine, it.role) == (server.machine, server.role);
        let is_new = !reached.installed.iter().any(is_same);
        let adopts = server.role == Storage && state.adoptable.contains_key(&server.machine.name);
        !server.machine.leaving && (server.role == Metadata || is_new || adopts)
    });
    let mut plan = plan::rejoin(wanted, &state, &joining);
    plan.steps.splice(..0, moves.into_iter().chain(shut_out));
    super::names::add_steps(&mut plan, wanted, Some(&state), &target.server_names()?);
    perform::perform(&plan.steps, target, AGAIN)?;
    warn(&plan.notes);
    if !wanted.metadata.root_key.is_empty() {
        eprintln!(
            "note: restored metadata servers keep their root key in root.key. `strongroom deploy plan` shows how to move it outside"
        );
    }
    Ok(())
}

/// Fails if a metadata server runs that a restore would have to replace.
fn running(
    wanted: &ClusterDescription,
    origin: &Origin,
    options: &Options,
    target: &Cluster,
) -> Result<Running> {
    let servers = wanted.with_role(Metadata).map(|machine| Server {
        commands: &wanted.commands,
        machine,
        role: Metadata,
    });
    let running = servers.filter(Server::listens);
    let running: Vec<&str> = running.map(|it| it.machine.name.as_str()).collect();
    if running.is_empty() {
        return Ok(Running::NoQuorum);
    }
    let held = target.ask(async |servers: &RemoteMetadata| Ok(servers.held().await?));
    if options.dry_run {
        return Ok(held.map_or(Running::NoQuorum, |_| Running::Cluster));
    }
    match (held.ok().flatten(), origin) {
        (Some(held), Origin::Backup(source)) if !source.may_mean(held.entry) => {}
        (Some(held), _) => {
            write_line(&format!(
                "a restored metadata server runs, with the state of entry {}: the restore goes on from there. To \
                 restore another state, stop all metadata servers first",
                held.entry
            ))?;
            return Ok(Running::Restored);
        }
        (None, _) => {}
    }
    bail!(
        "a metadata server runs on {}. A restore gives up everything that was written after the backup; if you want \
         that, stop all metadata servers, then {AGAIN}",
        running.join(", ")
    )
}

fn ensure_same_authority(storage: &[Server<'_>], ca: &str) -> Result<()> {
    let check = |server: Server<'_>| {
        let theirs = server.as_user(&["cat", &format!("{}/ca.pem", server.data())])?;
        ensure!(
            (String::from_utf8_lossy(&theirs).split_whitespace()).eq(ca.split_whitespace()),
            "it is of another cluster than the backup"
        );
        Ok(())
    };
    on_each(storage, check).map(drop)
}

/// The group tables in the folders of the storage servers.
fn table_files(storage: &[Server<'_>]) -> Result<Vec<Vec<u8>>> {
    let in_folders = on_each(storage, |server| {
        let data = server.data();
        let names = server.as_user(&["ls", &data])?;
        let names = String::from_utf8_lossy(&names);
        let names = names.lines().filter(|it| kept_file::is_group_table(it));
        let read = |name| {
            Ok(server
                .as_user(&["cat", &format!("{data}/{name}")])?
                .to_vec())
        };
        names.map(read).collect::<Result<Vec<_>>>()
    })?;
    Ok(in_folders.concat())
}

/// The folder of the operator's profile.
fn operator_folder(target: &Cluster) -> Result<PathBuf> {
    let folder = KeyFolder::of(target)?.path().to_owned();
    files::make_folder(&folder)?;
    Ok(folder)
}

fn point(server: Server<'_>, metadata: &str) -> Result<()> {
    let role = ca::Role::from(server.role);
    let config = server.config_file();
    server.program(&["metadata", "point", "--config", &config, metadata], &[])?;
    server.service(&server.commands.restart)?;
    write_line(&format!(
        "{}: the {role} server has restarted with the restored metadata",
        server.machine.name
    ))
}
