//! Does the steps of a plan, by the same commands as an operator does them by hand.

use super::access_keys;
use super::steps::{Action, Arrival, ClusterOrigin, Input, Issuer, NUMBER, Step};
use anyhow::{Context, Result, bail, ensure};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use cluster_commands::servers::may_stop::{self, InMaintenance};
use host::connection_file::ConnectionFile;
use host::files::{self, FileAccess};
use host::stdout::write_line;
use messages::AdminService;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::de::DeserializeOwned;
use setup_commands::servers::join::JoinReport;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use types::HostAddress;
use zeroize::Zeroizing;

/// How long a server may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Between two questions whether it has started.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Load balancers have noticed after this time that a gateway is ready.
const NOTICE_TIME: Duration = Duration::from_secs(3);

/// Does all steps. Stops at the first that fails; what was done is not in the next plan. `again` says
/// how to go on then.
pub(super) fn perform(steps: &[Step], target: &Cluster, again: &str) -> Result<()> {
    let mut joined = None;
    for (index, step) in steps.iter().enumerate() {
        write_line(&format!("{}/{} {}", index + 1, steps.len(), step.about))?;
        let done = do_step(&step.action, target, &mut joined);
        done.with_context(|| format!("{}; correct it, then {again}", step.about))?;
    }
    Ok(())
}

/// `joined` is the number of the last server that has joined.
pub(super) fn do_step(
    action: &Action,
    target: &Cluster,
    joined: &mut Option<String>,
) -> Result<()> {
    match action {
        Action::Here(arguments) => {
            let number = joined.as_deref().unwrap_or(NUMBER);
            let arguments = arguments.iter().map(|argument| match argument.as_str() {
                NUMBER => number,
                other => other,
            });
            run_here(&arguments.collect::<Vec<_>>(), target).map(drop)
        }
        Action::There {
            shell,
            command,
            input,
            ..
        } => {
            let Input::Token(role) = input else {
                return run_with_input(shell, command, input).map(drop);
            };
            let role = ca::Role::from(*role).to_string();
            let token = run_here(&["token", "create", "--role", &role], target)?;
            let printed = run_there(shell, command, &token)?;
            let report: JoinReport = read_report(&String::from_utf8_lossy(&printed))?;
            *joined = Some(report.node.get().to_string());
            Ok(())
        }
        Action::FetchOperator {
            shell,
            print,
            admin,
            origin,
            ..
        } => fetch_operator(shell, print, admin, *origin, target),
        Action::FirstRecoveryKey => recovery_commands::recovery::make_first_key(target),
        Action::MayStop { node, patience } => {
            may_stop::insist(target, &[*node], InMaintenance::Running, *patience)
        }
        Action::AwaitReady(admin) => await_ready(admin, target),
        Action::SetAddresses(moved) => set_addresses(moved, target),
        Action::SetAdmin(gateways) => {
            let profile = ConnectionFile {
                admin: gateways.clone(),
                ..target.connection_file()?
            };
            profile.write(target.file())
        }
    }
}

/// What a command has printed with `--json`. A login script may have printed lines before it.
pub(super) fn read_report<T: DeserializeOwned>(printed: &str) -> Result<T> {
    let line = printed.lines().rfind(|line| line.starts_with('{'));
    let line = line.context("the command on that machine has printed no report")?;
    serde_json::from_str(line).context("reading the report of the command on that machine")
}

/// Runs a command line on a machine, with an input for which the cluster is not needed.
pub(super) fn run_with_input(
    shell: &str,
    command: &str,
    input: &Input,
) -> Result<Zeroizing<Vec<u8>>> {
    let input = match input {
        Input::Nothing => Zeroizing::new(Vec::new()),
        Input::File(file) => {
            let read = fs::read(file);
            Zeroizing::new(read.with_context(|| format!("reading {}", file.display()))?)
        }
        Input::Text(file) => Zeroizing::new(files::read_text(file)?.into_bytes()),
        Input::Keys { key, target_key } => access_keys::credentials(key, target_key)?,
        Input::Reissued { issuer, old } => Zeroizing::new(reissue(issuer, old)?.into_bytes()),
        Input::Token(_) => bail!("only the cluster makes a token"),
    };
    run_there(shell, command, &input)
}

/// The certificate with new dates. Fails unless this machine's clock agrees with them.
pub(super) fn reissue(issuer: &Issuer, old: &str) -> Result<String> {
    let printed = run_there(&issuer.shell, &issuer.command, old.as_bytes())?;
    let new = CertificateDer::from_pem_slice(&printed).context("reading the new certificate")?;
    ensure!(
        ca::PeerCertificate::parse(&new)?.valid,
        "the clocks of {} and of this machine differ; set them first, as with: timedatectl set-ntp true",
        issuer.machine
    );
    Ok(ca::to_pem(&new))
}

/// Runs a command of this program, and returns what it prints.
fn run_here(arguments: &[&str], target: &Cluster) -> Result<Zeroizing<Vec<u8>>> {
    let program = std::env::current_exe().context("finding this program")?;
    let mut command = Command::new(program);
    command.args(arguments).arg("--cluster").arg(target.file());
    let command = command.stdin(Stdio::null()).stderr(Stdio::inherit());
    let output = command.output().context("running this program")?;
    let printed = Zeroizing::new(output.stdout);
    ensure!(
        output.status.success(),
        "strongroom {} failed: {}",
        arguments.join(" "),
        output.status
    );
    Ok(printed)
}

/// Runs a command line on a machine: the last argument of `shell`. Its errors are shown as they come.
pub(crate) fn run_there(
    shell: &str,
    command: &str,
    mut input: &[u8],
) -> Result<Zeroizing<Vec<u8>>> {
    stream_there(shell, command, &mut input)
}

/// The same with an input of any length. The command reads all of it before it prints much.
pub(super) fn stream_there(
    shell: &str,
    command: &str,
    input: &mut dyn Read,
) -> Result<Zeroizing<Vec<u8>>> {
    let mut words = shell.split_whitespace();
    let program = words.next().context("commands.shell is empty")?;
    let mut process = Command::new(program)
        .args(words)
        .arg(command)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .with_context(|| format!("running {program}"))?;
    let mut stdin = process.stdin.take().context("it has no standard input")?;
    let sent = io::copy(input, &mut stdin);
    drop(stdin);
    let output = process.wait_with_output()?;
    ensure!(
        output.status.success(),
        "{shell} {command:?} failed: {}",
        output.status
    );
    match sent {
        // A command that reads nothing may have closed its input.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("sending its input")
        }
        _ => Ok(Zeroizing::new(output.stdout)),
    }
}

fn fetch_operator(
    shell: &str,
    print: &str,
    admin: &HostAddress,
    origin: ClusterOrigin,
    target: &Cluster,
) -> Result<()> {
    if origin == ClusterOrigin::Restored {
        // Without a profile, the next plan would make a new cluster.
        copy_operator_files(shell, print, admin, target)?;
        return await_first_server(target);
    }
    // With a profile, the next plan would not start the server again.
    let trial = unconfirmed(target);
    copy_operator_files(shell, print, admin, &trial)?;
    confirm(&trial, target)
}

/// The cluster by a connection file that no later command takes for the operator's own.
pub(super) fn unconfirmed(target: &Cluster) -> Cluster {
    target.by_file(target.file().with_added_extension("unconfirmed"))
}

/// Makes the connection file of `trial` that of `target`, once the first metadata server answers.
pub(super) fn confirm(trial: &Cluster, target: &Cluster) -> Result<()> {
    await_first_server(trial)?;
    let renamed = fs::rename(trial.file(), target.file());
    renamed.with_context(|| format!("writing {}", target.file().display()))
}

/// Writes the connection file of `target`, and the files that it names.
pub(super) fn copy_operator_files(
    shell: &str,
    print: &str,
    admin: &HostAddress,
    target: &Cluster,
) -> Result<()> {
    let profile = std::path::absolute(target.file())?;
    let folder = profile.parent().unwrap_or(Path::new("/"));
    files::make_folder(folder)?;
    let fetch = |name: &str, access| -> Result<PathBuf> {
        let text = run_there(shell, &format!("{print}{name}"), &[])?;
        let file = folder.join(name);
        files::write(&file, &text, access)?;
        Ok(file)
    };
    let theirs = run_there(shell, &format!("{print}profile.toml"), &[])?;
    let theirs: ConnectionFile =
        toml::from_slice(&theirs).context("reading the server's profile.toml")?;
    let found = ConnectionFile {
        ca: fetch("ca.pem", FileAccess::Public)?,
        operator: fetch("operator.pem", FileAccess::Private)?,
        admin: vec![admin.clone()],
        metadata: theirs.metadata,
    };
    found.write(&profile)
}

/// The profile changes last, because it tells the next plan that the move is complete.
fn set_addresses(moved: &[Arrival], target: &Cluster) -> Result<()> {
    let mut profile = target.connection_file()?;
    for arrival @ Arrival {
        node,
        address,
        admin,
        ..
    } in moved
    {
        until_started(|| {
            arrival
                .answers(target)
                .then_some(())
                .with_context(|| format!("{node} does not answer at {admin}; on its machine, see: journalctl -u 'strongroom-*'"))
        })?;
        let member = profile.metadata.entry(node.get().to_string());
        member.and_modify(|known| known.clone_from(address));
    }
    let trial = unconfirmed(target);
    // Other servers would name the old addresses.
    let admin = match profile.metadata.is_empty() {
        true => profile.admin.clone(),
        false => Vec::new(),
    };
    ConnectionFile {
        admin,
        ..profile.clone()
    }
    .write(trial.file())?;
    let own = target.caller()?.0;
    let recorded = until_started(|| {
        trial.ask_as(&own, async |servers: &RemoteMetadata| {
            for Arrival { node, address, .. } in moved {
                servers.set_address(*node, address.clone()).await?;
            }
            Ok(())
        })
    });
    fs::remove_file(trial.file())?;
    recorded?;
    profile.write(target.file())
}

fn await_ready(admin: &HostAddress, target: &Cluster) -> Result<()> {
    let server = target.server_at(admin.clone())?;
    until_started(|| server.text("/readyz")).context(
        "it is not ready after its restart; on its machine, see: journalctl -u 'strongroom-*'",
    )?;
    std::thread::sleep(NOTICE_TIME);
    Ok(())
}

fn await_first_server(target: &Cluster) -> Result<()> {
    let ask = || target.ask(async |servers: &RemoteMetadata| Ok(servers.members().await?));
    until_started(ask).context(
        "the first metadata server does not answer. Check `host` and `listen` in the file, and on its machine: \
         journalctl -u strongroom-metadata",
    )
}

fn until_started<T>(ask: impl Fn() -> Result<T>) -> Result<()> {
    let began = Instant::now();
    while let Err(error) = ask() {
        if began.elapsed() > START_TIMEOUT {
            return Err(error);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
