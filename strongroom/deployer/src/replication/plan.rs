//! The steps that make the machines run the replications of the file, and no others to the same sites.
//!
//! A change is stop, write, start. So a service never has half of a change, and a run that was interrupted leaves a
//! stopped service, which the next plan starts.

use super::machine::{Installation, Service, installed_sites, look_at_all, on_every_machine};
use super::{CA, CREDENTIALS, ENVIRONMENT, FILES, TARGET_CA};
use crate::access_keys;
use crate::description::ClusterDescription;
use crate::description::replication::{Replication, Trust};
use crate::plan::Plan;
use crate::refusal::Refusal;
use crate::remote::{Server, on_each};
use crate::steps::{Action, Input, Step, quoted};
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use messages::Sites;
use messages::admin::ServerRole;
use sha2::{Digest, Sha256};
use std::path::Path;

/// A file that the service must have.
pub(super) struct WantedFile {
    name: &'static str,
    /// Its SHA-256 in hex.
    digest: String,
    /// A command that prints it.
    print: String,
    input: Input,
}

/// Adds them to a plan, after the steps for the servers.
pub(crate) fn add_steps(
    plan: &mut Plan,
    wanted: &ClusterDescription,
    target: &Cluster,
) -> Result<()> {
    if target.file().exists() {
        refuse_unnamed(plan, wanted)?;
    }
    for replication in &wanted.replications {
        let (site, missing) = (&replication.site, replication.note_on_missing_files());
        if !target.file().exists() {
            plan.notes.push(format!(
                "replication to {site} needs the cluster first. Then add that site, save both keys, and apply the file again"
            ));
            continue;
        }
        if let Some(note) = missing {
            plan.notes.push(note);
            continue;
        }
        let mut files = Vec::new();
        if replication.server.is_some() {
            files = wanted_files(replication, &target.connection_file()?.ca)?;
            plan.notes.extend(note_on_approvals(site, target));
        }
        let services = on_every_machine(wanted, replication);
        add_steps_of(plan, &services, &look_at_all(&services), &files);
    }
    Ok(())
}

/// Refuses the services that machines have, and for which the file has no table. They would go on sending data.
fn refuse_unnamed(plan: &mut Plan, wanted: &ClusterDescription) -> Result<()> {
    let staying = wanted.machines.iter().filter(|it| !it.leaving);
    let machines = Vec::from_iter(staying.map(|machine| {
        Server {
            commands: &wanted.commands,
            machine,
            role: machine
                .roles
                .first()
                .copied()
                .unwrap_or(ServerRole::Gateway),
        }
    }));
    for (name, sites) in on_each(&machines, |it| Ok((&it.machine.name, installed_sites(it))))? {
        let Ok(mut sites) = sites else {
            plan.is_uncertain = true;
            let note = format!("{name} cannot be asked which replications it has");
            plan.notes.push(note);
            continue;
        };
        sites.retain(|site| wanted.replications.iter().all(|it| it.site != *site));
        plan.refusals.extend(sites.iter().map(|site| {
            Refusal::new(
                format!("{name} has a replication to {site}, and the file has no table for it"),
                format!("Add [replication.{site}], with only leaving = true if it is to stop"),
                Vec::new(),
            )
        }));
    }
    Ok(())
}

/// `found` has what each machine has of `services`. A service that moves is removed before it starts elsewhere.
pub(super) fn add_steps_of(
    plan: &mut Plan,
    services: &[Service<'_>],
    found: &[Option<Installation>],
    files: &[WantedFile],
) {
    let (chosen, others): (Vec<_>, Vec<_>) = services
        .iter()
        .zip(found)
        .partition(|(it, _)| it.is_wanted());
    let mut unasked = Vec::new();
    for (service, found) in others {
        match found {
            Some(found) if found.has_folder || found.is_running => {
                plan.steps.extend(service.removal())
            }
            Some(_) => {}
            None => unasked.push(service.machine.name.as_str()),
        }
    }
    if let Some(service) = services.first().filter(|_| !unasked.is_empty()) {
        plan.notes.push(format!(
            "it is not known whether replication to {} runs on these servers, since they cannot be asked: {}",
            service.replication.site,
            unasked.join(", ")
        ));
    }
    for (service, found) in chosen {
        if found.is_none() {
            plan.notes.push(format!(
                "{} cannot be asked what it has, so the plan has all steps for replication to {}",
                service.machine.name, service.replication.site
            ));
        }
        plan.steps
            .extend(service.installation(found.as_ref(), files));
    }
}

pub(super) fn wanted_files(
    replication: &Replication,
    cluster_ca: &Path,
) -> Result<Vec<WantedFile>> {
    let digest = |bytes: &[u8]| hex::encode(Sha256::digest(bytes));
    let sent = |name, bytes: &[u8], input| WantedFile {
        name,
        digest: digest(bytes),
        print: "cat".to_owned(),
        input,
    };
    let (key, target_key) = (
        replication.key.value.clone(),
        replication.target_key.value.clone(),
    );
    let credentials = access_keys::credentials(&key, &target_key)?;
    let mut files = vec![sent(
        CREDENTIALS,
        &credentials,
        Input::Keys { key, target_key },
    )];
    let ca = match &replication.ca {
        Trust::Cluster => Some(cluster_ca),
        Trust::System => None,
        Trust::File(file) => Some(file.value.as_path()),
    };
    let target_ca = replication.target_ca.as_ref().map(|it| it.value.as_path());
    for (name, path) in [(CA, ca), (TARGET_CA, target_ca)] {
        if let Some(path) = path {
            let text = host::files::read_text(path)?;
            files.push(sent(name, text.as_bytes(), Input::Text(path.to_owned())));
        }
    }
    // It comes last, since the unit does not start without it.
    let lines = replication.environment();
    let words: Vec<String> = lines.iter().map(|line| quoted(line)).collect();
    files.push(WantedFile {
        name: ENVIRONMENT,
        digest: digest(format!("{}\n", lines.join("\n")).as_bytes()),
        print: format!("printf \"%s\\n\" {}", words.join(" ")),
        input: Input::Nothing,
    });
    Ok(files)
}

/// What keeps a running service from sending anything.
fn note_on_approvals(site: &str, target: &Cluster) -> Option<String> {
    let report = target.ask(async |servers: &RemoteMetadata| {
        servers.sites().await.context("asking for the sites")
    });
    let report = match report {
        Ok(report) => report,
        Err(error) => {
            return Some(format!(
                "it is not known whether anything may leave for {site}: {error:#}"
            ));
        }
    };
    let mut scopes = report.approvals.iter().map(|approval| &approval.scope);
    let (why, command) = if report.sites.iter().all(|known| known.name != site) {
        (
            "this cluster does not know that site",
            format!("add {site} FILE --label HERE=THERE"),
        )
    } else if !scopes.any(|scope| scope.site == site && scope.version.is_none()) {
        (
            "no bucket is approved for it",
            format!("approve {site} BUCKET --replicate"),
        )
    } else {
        return None;
    };
    Some(format!(
        "replication to {site} sends nothing, since {why}. Two operators run: strongroom site {command}"
    ))
}

impl Service<'_> {
    fn installation(&self, found: Option<&Installation>, files: &[WantedFile]) -> Vec<Step> {
        let has = |file: &WantedFile| {
            found.is_some_and(|it| it.digests.get(file.name) == Some(&file.digest))
        };
        let changed: Vec<&WantedFile> = files.iter().filter(|file| !has(file)).collect();
        if changed.is_empty() && found.is_some_and(|it| it.is_running) {
            return Vec::new();
        }
        let mut steps = Vec::new();
        if found.is_none_or(|it| it.is_running) {
            steps.push(self.stop());
        }
        for WantedFile {
            name, print, input, ..
        } in changed
        {
            let script = format!(
                "umask 077 && mkdir -p \"$1\" && cd \"$1\" && {print} >{name}.new && sync {name}.new && mv {name}.new {name}"
            );
            steps.push(self.step(
                &format!("gets its file {name}"),
                self.script(&script),
                input.clone(),
            ));
        }
        steps.push(self.step("starts", self.fill(&self.commands.start), Input::Nothing));
        steps.push(self.step("must keep running", self.stays_running(), Input::Nothing));
        steps
    }

    /// Files that somebody else has put into the folder stay.
    fn removal(&self) -> [Step; 2] {
        let files = FILES.map(|name| format!("{name} {name}.new")).join(" ");
        let script =
            format!("test -d \"$1\" || exit 0; (cd \"$1\" && rm -f {files}) && rmdir \"$1\"");
        [
            self.stop(),
            self.step(
                "loses its keys and its folder",
                self.script(&script),
                Input::Nothing,
            ),
        ]
    }

    /// What counts is that it has stopped: some commands fail for a service that does not run.
    fn stop(&self) -> Step {
        let command = format!(
            "({}) || ! {}",
            self.fill(&self.commands.stop),
            self.running()
        );
        self.step("stops", command, Input::Nothing)
    }

    fn step(&self, what: &str, command: String, input: Input) -> Step {
        let machine = self.machine.name.clone();
        Step {
            about: format!("{machine}: replication to {} {what}", self.replication.site),
            action: Action::There {
                machine,
                shell: self.fill(&self.commands.shell),
                command,
                input,
            },
        }
    }
}
