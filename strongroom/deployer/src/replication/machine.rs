//! The service on a machine: its command lines, and what the machine has of it.

use super::{ENVIRONMENT, FILES};
use crate::description::replication::Replication;
use crate::description::{ClusterDescription, CommandTemplates, Machine, fill_named};
use crate::perform::run_there;
use crate::remote::{AT_ONCE, Server};
use crate::steps::quoted;
use anyhow::{Context, Result};
use std::collections::BTreeMap;

/// A service that cannot read its options or keys has ended by then.
const SETTLE_SECONDS: u32 = 2;

/// A replication on one machine, where it may or may not be installed.
#[derive(Clone, Copy)]
pub(crate) struct Service<'a> {
    pub(super) commands: &'a CommandTemplates,
    pub(super) machine: &'a Machine,
    pub(super) replication: &'a Replication,
}

/// What a machine has of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Installation {
    pub(super) is_running: bool,
    pub(super) has_folder: bool,
    /// The SHA-256 of each file in hex, by its name.
    pub(super) digests: BTreeMap<String, String>,
}

/// The services that the file wants, each on its machine.
pub(crate) fn wanted_services(wanted: &ClusterDescription) -> Vec<Service<'_>> {
    let all = wanted
        .replications
        .iter()
        .flat_map(|it| on_every_machine(wanted, it));
    all.filter(Service::is_wanted).collect()
}

pub(super) fn on_every_machine<'a>(
    wanted: &'a ClusterDescription,
    replication: &'a Replication,
) -> Vec<Service<'a>> {
    let commands = &wanted.commands;
    let service = |machine| Service {
        commands,
        machine,
        replication,
    };
    wanted.machines.iter().map(service).collect()
}

/// The sites for which the machine of this server has the options of a service.
pub(super) fn installed_sites(server: Server<'_>) -> Result<Vec<String>> {
    let Machine { host, name, .. } = server.machine;
    let Some((before, after)) = server.commands.data.split_once("{role}") else {
        return Ok(Vec::new());
    };
    let [before, after] = [
        format!("{before}replication@"),
        format!("{after}/{ENVIRONMENT}"),
    ]
    .map(|part| fill_named(&part, host, name, ""));
    let script = r#"for file in "$1"*"$2"; do test ! -e "$file" || printf '%s\n' "$file"; done"#;
    let printed = server.as_user(&["sh", "-c", script, "sh", &before, &after])?;
    let printed = String::from_utf8_lossy(&printed);
    let sites = printed
        .lines()
        .filter_map(|file| file.strip_prefix(&before)?.strip_suffix(&after));
    Ok(sites.map(str::to_owned).collect())
}

/// Asks several machines at once. `None`: that machine cannot be asked.
pub(super) fn look_at_all(services: &[Service<'_>]) -> Vec<Option<Installation>> {
    let look = |some: &[Service<'_>]| -> Vec<_> {
        std::thread::scope(|scope| {
            let threads: Vec<_> = some
                .iter()
                .map(|it| scope.spawn(move || it.look().ok()))
                .collect();
            let joined = threads.into_iter().map(|thread| thread.join());
            joined
                .map(|it| it.expect("a look does not panic"))
                .collect()
        })
    };
    services.chunks(AT_ONCE).flat_map(look).collect()
}

impl Service<'_> {
    pub(crate) fn name(&self) -> String {
        format!(
            "replication to {} on {}",
            self.replication.site, self.machine.name
        )
    }

    /// The shell and the command that restart it. `command` takes the place of the file's, and runs here.
    pub(crate) fn restart_command(&self, command: Option<&str>) -> (String, String) {
        match command {
            Some(command) => ("sh -c".to_owned(), self.fill(command)),
            None => (
                self.fill(&self.commands.shell),
                self.fill(&self.commands.restart),
            ),
        }
    }

    /// Returns whether it was running. One that is stopped stays so: somebody may have stopped it for a failover.
    pub(crate) fn restart_if_running(&self, command: Option<&str>) -> Result<bool> {
        if !self.look().context("asking whether it runs")?.is_running {
            return Ok(false);
        }
        let (shell, command) = self.restart_command(command);
        run_there(&shell, &command, &[])?;
        run_there(&self.fill(&self.commands.shell), &self.stays_running(), &[])?;
        Ok(true)
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.replication.server.as_ref() == Some(&self.machine.name)
    }

    pub(super) fn fill(&self, template: &str) -> String {
        fill_named(
            template,
            &self.machine.host,
            &self.machine.name,
            &self.replication.role(),
        )
    }

    /// A script as the servers' user, in which `$1` is the service's folder.
    pub(super) fn script(&self, script: &str) -> String {
        self.commands
            .as_user(&["sh", "-c", script, "sh", &self.fill(&self.commands.data)])
    }

    /// A command that succeeds if the service runs.
    pub(super) fn running(&self) -> String {
        format!("({}) >/dev/null", self.fill(&self.commands.running))
    }

    /// A command that fails, and says why, unless the service still runs shortly after its start.
    pub(super) fn stays_running(&self) -> String {
        let why = format!(
            "it does not run, or commands.running cannot tell; see: journalctl -u strongroom-{}",
            self.replication.role()
        );
        format!(
            "sleep {SETTLE_SECONDS}; {} || {{ echo {} >&2; false; }}",
            self.running(),
            quoted(&why)
        )
    }

    fn look(&self) -> Result<Installation> {
        let files = self.script(&format!(
            "test -d \"$1\" || exit 0; echo folder; cd \"$1\" || exit; for file in {}; do test ! -e $file || sha256sum $file || exit; done",
            FILES.join(" ")
        ));
        let command = format!("if {}; then echo running; fi; {files}", self.running());
        let printed = run_there(&self.fill(&self.commands.shell), &command, &[])?;
        let printed = String::from_utf8_lossy(&printed);
        let digests = printed.lines().filter_map(|line| line.split_once("  "));
        Ok(Installation {
            is_running: printed.lines().any(|line| line == "running"),
            has_folder: printed.lines().any(|line| line == "folder"),
            digests: digests
                .map(|(digest, file)| (file.to_owned(), digest.to_owned()))
                .collect(),
        })
    }
}
