//! Which steps lead from a cluster as it is to the one that a file describes. Decides only; `perform` acts.
//!
//! ```text
//! no cluster yet       init, operator's files, then as below
//! a server is missing  token, join, disks, start; a metadata server becomes a member
//! a disk is missing    configuration, admit, restart, rebalance
//! another setting      settings set
//! `drain`              disk drain, disk remove once it is empty
//! `leaving`            as above for all its disks, then server rm
//! a disk of a revoked server is in a machine: disk adopt, restart
//! another certificate  copied to the gateway, which reads it by itself
//! ```
//!
//! What the file does not name is never touched: a lost line must not cost a server. Such servers are only reported.

use super::description::{ClusterDescription, CommandTemplates, Machine, ROLES, ports};
use super::remote::Server;
use super::state::{ClusterState, KnownDisk, KnownServer};
use super::steps::{Action, Input, NUMBER, Step, quoted};
use super::{classes, settings};
use metadata::feature_level;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use types::DiskId;
use types::profile::DiskClass;
use types::wire::admin::ServerRole;
use types::{HostAddress, NodeId};

/// The steps, and what an operator should know besides.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    pub(super) notes: Vec<String>,
    /// Whether a metadata server leaves, so that the ring key is replaced.
    pub(super) replaces_ring_key: bool,
}

/// The steps from `state` to `wanted`. `None`: there is no cluster yet.
pub(super) fn plan(wanted: &ClusterDescription, state: Option<&ClusterState>) -> Plan {
    let none = ClusterState::default();
    let mut planner = Planner {
        commands: &wanted.commands,
        adoptable: &state.unwrap_or(&none).adoptable,
        plan: Plan::default(),
    };
    let first = match state {
        Some(_) => None,
        None => wanted.voters().next(),
    };
    if let Some(first) = first {
        planner.make_cluster(first, wanted);
    }
    let state = state.unwrap_or(&none);
    // Disks are new, or stand elsewhere.
    let mut slots_move = false;
    for role in ROLES {
        for machine in wanted.with_role(role) {
            if role == ServerRole::Metadata && first == Some(machine) {
                continue;
            }
            slots_move |= match state.find(machine, role) {
                Some(known) => planner.complete(machine, known, state),
                None => {
                    planner.join(machine, role);
                    role == ServerRole::Storage && !state.adoptable.contains_key(&machine.name)
                }
            };
        }
    }
    planner.set_admin(wanted, state);
    let of_new_cluster = settings::empty_report(feature_level::KNOWN);
    let report = state.settings.as_ref().unwrap_or(&of_new_cluster);
    let (steps, notes) = settings::plan(&wanted.settings, report);
    planner.plan.steps.extend(steps);
    planner.plan.notes.extend(notes);
    let classes = classes::after(wanted, state);
    if classes.iter().any(|class| !state.has_groups(*class)) {
        planner.here("the data is laid out over all disks", &["group", "create"]);
    }
    planner.plan.notes.extend(classes::notes(wanted, state));
    if slots_move && classes.iter().any(|class| state.has_groups(*class)) {
        planner.here(
            "the disks get their share of the data",
            &["rebalance", "start"],
        );
    }
    for machine in &wanted.machines {
        if machine.leaving {
            planner.dismiss(machine, state);
        } else if let Some(server) = state.find(machine, ServerRole::Storage) {
            planner.drain(machine, server.node, state);
        }
    }
    planner.report_strangers(wanted, state);
    planner.plan
}

/// The steps that give a restored cluster these servers again.
pub(super) fn rejoin(
    wanted: &ClusterDescription,
    state: &ClusterState,
    servers: &[Server<'_>],
) -> Plan {
    let mut planner = Planner {
        commands: &wanted.commands,
        adoptable: &state.adoptable,
        plan: Plan::default(),
    };
    planner.set_admin(wanted, state);
    for role in ROLES {
        for Server { machine, .. } in servers.iter().filter(|server| server.role == role) {
            match state.find(machine, role) {
                Some(known) => drop(planner.complete(machine, known, state)),
                None => planner.join(machine, role),
            }
        }
    }
    planner.report_strangers(wanted, state);
    planner.plan
}

struct Planner<'a> {
    commands: &'a CommandTemplates,
    adoptable: &'a BTreeMap<String, Vec<DiskId>>,
    plan: Plan,
}

impl Planner<'_> {
    fn step(&mut self, about: impl Into<String>, action: Action) {
        let about = about.into();
        self.plan.steps.push(Step { about, action });
    }

    /// `apply` says how long this may wait.
    fn may_stop(&mut self, machine: &Machine, node: NodeId) {
        let (about, patience) = (format!("{}: {node} may stop", machine.name), Duration::ZERO);
        self.step(about, Action::MayStop { node, patience });
    }

    fn here(&mut self, about: impl Into<String>, arguments: &[&str]) {
        let arguments = arguments.iter().map(|&argument| argument.to_owned());
        self.step(about, Action::Here(arguments.collect()));
    }

    fn there(
        &mut self,
        about: impl Into<String>,
        (machine, role): (&Machine, ServerRole),
        command: String,
        input: Input,
    ) {
        let action = Action::There {
            machine: machine.name.clone(),
            shell: CommandTemplates::fill(&self.commands.shell, machine, role),
            command,
            input,
        };
        self.step(about, action);
    }

    /// A template for a server, as a step of its own.
    fn service(&mut self, what: &str, template: &str, (machine, role): (&Machine, ServerRole)) {
        let command = CommandTemplates::fill(template, machine, role);
        let about = format!(
            "{}: the {} server {what}",
            machine.name,
            ca::Role::from(role)
        );
        self.there(about, (machine, role), command, Input::Nothing);
    }

    fn make_cluster(&mut self, first: &Machine, wanted: &ClusterDescription) {
        let role = ServerRole::Metadata;
        let data = self.commands.data(first, role);
        let addresses = addresses(first, role);
        let profile = wanted.profile.to_string();
        let mut words = vec!["init", "--data", &data, "--profile", &profile];
        words.extend(addresses.iter().map(String::as_str));
        let made = self
            .commands
            .as_user(&["test", "-e", &format!("{data}/metadata.toml")]);
        let command = format!("{made} || {}", self.commands.program(&words));
        let about = format!(
            "{}: makes the cluster, with its first metadata server",
            first.name
        );
        self.there(about, (first, role), command, Input::Nothing);
        let start = self.commands.start.clone();
        self.service("starts", &start, (first, role));
        self.plan.steps.push(fetch_operator(self.commands, first));
        self.set_rack(first, "1");
    }

    fn join(&mut self, machine: &Machine, role: ServerRole) {
        let data = self.commands.data(machine, role);
        let addresses = addresses(machine, role);
        let names = machine.names.join(",");
        let disks = DiskClass::ALL.map(|class| machine.folders(class).join(","));
        let [certificate, key] = ["s3.pem", "s3.key"].map(|file| format!("{data}/{file}"));
        let mut words = vec!["join", "--token", "-", "--data", &data];
        words.extend(addresses.iter().map(String::as_str));
        for (option, folders) in ["--disks", "--spinning-disks"].into_iter().zip(&disks) {
            if role == ServerRole::Storage && !folders.is_empty() {
                words.extend([option, folders]);
            }
        }
        if role == ServerRole::Metadata {
            words.push("--copy-settings");
        }
        if !names.is_empty() {
            words.extend(["--name", &names]);
        }
        let own_certificate = machine.s3_certificate.is_some() && role == ServerRole::Gateway;
        if own_certificate {
            words.extend(["--s3-cert", &certificate, "--s3-key", &key]);
        }
        let command = self.commands.program(&words);
        let about = format!(
            "{}: joins as a {} server",
            machine.name,
            ca::Role::from(role)
        );
        self.there(about, (machine, role), command, Input::Token(role));
        if own_certificate {
            self.copy_certificate(machine);
        }
        self.start(machine, role, NUMBER);
    }

    /// Says where a server stands, if the file does.
    fn set_rack(&mut self, machine: &Machine, number: &str) {
        if let Some(rack) = &machine.rack {
            let about = format!("{}: stands in rack {rack}", machine.name);
            self.here(about, &["server", "rack", number, rack]);
        }
    }

    /// What follows `join`.
    fn start(&mut self, machine: &Machine, role: ServerRole, number: &str) {
        if role != ServerRole::Gateway {
            self.set_rack(machine, number);
        }
        if role == ServerRole::Storage {
            self.adopt(machine, number);
            self.admit(machine);
        }
        let start = self.commands.start.clone();
        self.service("starts", &start, (machine, role));
        if role == ServerRole::Metadata {
            let mut words = vec!["metadata", "add", number];
            words.extend(machine.metadata_reader.then_some("--reader"));
            let what = if machine.metadata_reader {
                "reader"
            } else {
                "member"
            };
            let about = format!("{}: becomes a {what}, once it has caught up", machine.name);
            self.here(about, &words);
        }
    }

    /// Returns whether the machine has disks of revoked servers.
    fn adopt(&mut self, machine: &Machine, number: &str) -> bool {
        let adoptable = self.adoptable.get(&machine.name);
        for disk in adoptable.into_iter().flatten() {
            let about = format!("{}: takes over {disk}, with its data", machine.name);
            self.here(about, &["disk", "adopt", &disk.number(), number]);
        }
        adoptable.is_some()
    }

    fn admit(&mut self, machine: &Machine) {
        let role = ServerRole::Storage;
        let config = format!("{}/storage.toml", self.commands.data(machine, role));
        let command = self
            .commands
            .program(&["storage", "--config", &config, "--admit-disks"]);
        // A dead disk in one folder must not keep the others from serving.
        let command = match self.adoptable.contains_key(&machine.name) {
            true => format!("{command} || true"),
            false => command,
        };
        let about = format!("{}: its empty folders become disks", machine.name);
        self.there(about, (machine, role), command, Input::Nothing);
    }

    /// Finishes what was interrupted, and adds disks and certificates. Returns whether disks are new, or stand elsewhere.
    fn complete(&mut self, machine: &Machine, known: &KnownServer, state: &ClusterState) -> bool {
        let stands_elsewhere = known.role != ServerRole::Gateway
            && machine.rack.is_some()
            && machine.rack != known.rack;
        if stands_elsewhere {
            self.set_rack(machine, &known.node.number());
        }
        match known.role {
            ServerRole::Metadata => {
                if !state.members.contains(&known.node) {
                    self.start(machine, known.role, &known.node.number());
                } else if machine.metadata_reader != state.readers.contains(&known.node) {
                    let is = if machine.metadata_reader {
                        "is no reader"
                    } else {
                        "is a reader"
                    };
                    self.plan.notes.push(format!(
                        "{}: {} {is}, unlike in the file, and stays as it is. To change that, let it leave and join anew",
                        machine.name, known.node
                    ));
                }
                false
            }
            ServerRole::Gateway => {
                let silent = state.silent_gateways.contains(&machine.name);
                if silent || state.other_certificates.contains(&machine.name) {
                    self.copy_certificate(machine);
                }
                if silent {
                    self.start(machine, known.role, NUMBER);
                }
                false
            }
            ServerRole::Storage => self.add_disks(machine, known.node, state) || stands_elsewhere,
        }
    }

    fn add_disks(&mut self, machine: &Machine, node: NodeId, state: &ClusterState) -> bool {
        let role = ServerRole::Storage;
        let own: Vec<&KnownDisk> = state
            .disks
            .iter()
            .filter(|disk| disk.node == node)
            .collect();
        if own.is_empty() {
            self.start(machine, role, &node.number());
            return true;
        }
        if self.adopt(machine, &node.number()) {
            let restart = self.commands.restart.clone();
            self.service("restarts", &restart, (machine, role));
            return false;
        }
        if own.iter().any(|disk| disk.folder.is_none()) {
            let start = self.commands.start.clone();
            self.service("starts, since it does not answer", &start, (machine, role));
            self.plan.notes.push(format!(
                "{}: its disks can be compared with the file once it answers; then apply the file again",
                machine.name
            ));
            return false;
        }
        let is_known =
            |folder: &String| own.iter().any(|disk| disk.folder.as_ref() == Some(folder));
        let stay = machine
            .disks
            .iter()
            .filter(|disk| !machine.drain.contains(disk));
        let new: Vec<&str> = stay
            .filter(|disk| !is_known(disk))
            .map(String::as_str)
            .collect();
        if new.is_empty() {
            return false;
        }
        self.may_stop(machine, node);
        let config = format!("{}/storage.toml", self.commands.data(machine, role));
        let [flash, spinning] = DiskClass::ALL.map(|class| {
            let folders = machine.folders(class).into_iter();
            Vec::from_iter(folders.map(|folder| format!("\"{folder}\""))).join(", ")
        });
        // Earlier builds refuse a file with this key.
        let spinning = match spinning.is_empty() {
            true => spinning,
            false => format!("\\nspinning_disks = [{spinning}]"),
        };
        let line = r"^disks = \[.*\]$";
        let edit = format!(r"/^spinning_disks = \[.*\]$/d; s|{line}|disks = [{flash}]{spinning}|");
        let command = format!(
            "{} && {}",
            self.commands.as_user(&["grep", "-q", line, &config]),
            self.commands.as_user(&["sed", "-i", &edit, &config])
        );
        let about = format!("{}: {} in its configuration", machine.name, new.join(", "));
        self.there(about, (machine, role), command, Input::Nothing);
        self.admit(machine);
        let restart = self.commands.restart.clone();
        self.service("restarts", &restart, (machine, role));
        true
    }

    fn copy_certificate(&mut self, machine: &Machine) {
        let role = ServerRole::Gateway;
        let Some(files) = &machine.s3_certificate else {
            return;
        };
        let data = self.commands.data(machine, role);
        for (from, to) in [(&files.key, "s3.key"), (&files.certificate, "s3.pem")] {
            let (new, file) = (
                quoted(&format!("{data}/{to}.new")),
                quoted(&format!("{data}/{to}")),
            );
            let script = format!("umask 077 && cat >{new} && mv {new} {file}");
            let command = self.commands.as_user(&["sh", "-c", &script]);
            let about = format!("{}: gets {} for S3", machine.name, from.display());
            self.there(about, (machine, role), command, Input::File(from.clone()));
        }
    }

    /// Points the operator's commands at the gateways.
    fn set_admin(&mut self, wanted: &ClusterDescription, state: &ClusterState) {
        let gateways = wanted.with_role(ServerRole::Gateway);
        let gateways: Vec<HostAddress> = gateways
            .map(|machine| machine.recorded(ServerRole::Gateway))
            .collect();
        if gateways != state.admin {
            let about = "the operator's commands ask the gateways";
            self.step(about, Action::SetAdmin(gateways));
        }
    }

    fn drain(&mut self, machine: &Machine, node: NodeId, state: &ClusterState) {
        for disk in state.disks.iter().filter(|disk| disk.node == node) {
            let Some(folder) = &disk.folder else { continue };
            let (name, number) = (disk.disk, disk.disk.number());
            let wanted = machine.drain.contains(folder);
            match (wanted, disk.draining, disk.slots) {
                (true, false, _) => {
                    let about = format!("{}: {folder} moves its data to other disks", machine.name);
                    self.here(about, &["disk", "drain", &number]);
                }
                (true, true, 0) => {
                    let about = format!("{}: {folder} is empty and leaves the cluster", machine.name);
                    self.here(about, &["disk", "remove", &number]);
                }
                (true, true, slots) => self.plan.notes.push(format!(
                    "{}: {folder} ({name}) still has {slots} slots to move; apply the file again once it has none",
                    machine.name
                )),
                (false, true, _) => self.plan.notes.push(format!(
                    "{}: {folder} ({name}) is being drained, and the file does not say so. Add it to drain, or: strongroom \
                     disk drain {number} --cancel",
                    machine.name
                )),
                (false, false, _) => {}
            }
        }
    }

    /// Takes a machine's servers out of the cluster, as far as that is possible now.
    fn dismiss(&mut self, machine: &Machine, state: &ClusterState) {
        for role in ROLES.into_iter().rev() {
            let Some(server) = state.find(machine, role) else {
                continue;
            };
            let number = server.node.number();
            let disks = state.disks.iter().filter(|disk| disk.node == server.node);
            let mut slots = 0;
            for disk in disks {
                slots += disk.slots;
                if !disk.draining && disk.slots > 0 {
                    let about = format!(
                        "{}: {} moves its data to other disks",
                        machine.name, disk.disk
                    );
                    self.here(about, &["disk", "drain", &disk.disk.number()]);
                }
            }
            if slots > 0 {
                self.plan.notes.push(format!(
                    "{}: its disks have {slots} slots to move; apply the file again once they have none",
                    machine.name
                ));
                continue;
            }
            // A storage server has no slots by now.
            if role != ServerRole::Storage {
                self.may_stop(machine, server.node);
            }
            if state.members.contains(&server.node) {
                let about = format!("{}: is no metadata server any more", machine.name);
                self.here(about, &["metadata", "remove", &number]);
            }
            let about = format!(
                "{}: {} leaves the cluster for good",
                machine.name, server.node
            );
            self.here(about, &["server", "rm", &number]);
            self.plan.replaces_ring_key |= role == ServerRole::Metadata;
            let stop = self.commands.stop.clone();
            self.service("stops", &stop, (machine, role));
        }
    }

    fn report_strangers(&mut self, wanted: &ClusterDescription, state: &ClusterState) {
        let mut known = BTreeSet::new();
        for machine in &wanted.machines {
            let found = ROLES.iter().filter_map(|role| state.find(machine, *role));
            known.extend(found.map(|server| server.node));
        }
        for server in state
            .servers
            .iter()
            .filter(|server| !known.contains(&server.node))
        {
            let (node, role) = (server.node, ca::Role::from(server.role));
            let at = server.address.as_ref().map(|at| format!(" at {at}"));
            self.plan.notes.push(format!(
                "{node}, a {role} server{}, is not in the file, and stays as it is",
                at.unwrap_or_default()
            ));
        }
    }
}

/// The step that brings the operator's files from the first metadata server.
pub(super) fn fetch_operator(commands: &CommandTemplates, first: &Machine) -> Step {
    let role = ServerRole::Metadata;
    Step {
        about: "the first operator's certificate and profile come here".to_owned(),
        action: Action::FetchOperator {
            machine: first.name.clone(),
            shell: CommandTemplates::fill(&commands.shell, first, role),
            print: format!(
                "{}/",
                commands.as_user(&["cat", &commands.data(first, role)])
            ),
            admin: first.at(ports(role).admin),
        },
    }
}

/// The options of `init` and `join` for the addresses of a server.
pub(super) fn addresses(machine: &Machine, role: ServerRole) -> Vec<String> {
    let ports = ports(role);
    let listen = |port| SocketAddr::new(machine.listen, port).to_string();
    let option = match role {
        ServerRole::Gateway => "--s3-tls",
        _ => "--listen",
    };
    let options = [
        (option, listen(ports.listen)),
        ("--advertise", machine.recorded(role).to_string()),
        ("--admin", listen(ports.admin)),
        ("--health", listen(ports.health)),
    ];
    let words = options.into_iter();
    words
        .flat_map(|(option, address)| [option.to_owned(), address])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;
    use types::DiskId;

    fn wanted(more: &str) -> ClusterDescription {
        let text = format!(
            "[servers.one]\nroles = [\"metadata\", \"gateway\"]\n[servers.two]\nroles = [\"storage\"]\n\
             disks = [\"/srv/a\", \"/srv/b\"]\n{more}"
        );
        ClusterDescription::parse(&text, Path::new(".")).unwrap()
    }

    fn disk(disk: u64, folder: &str, slots: u64, draining: bool) -> KnownDisk {
        KnownDisk {
            disk: DiskId::new(disk),
            node: NodeId::new(2),
            folder: Some(folder.to_owned()),
            slots,
            draining,
        }
    }

    /// The cluster that `wanted("")` describes.
    fn present() -> ClusterState {
        let server = |node, role, address: &str| KnownServer {
            node: NodeId::new(node),
            role,
            address: Some(address.to_owned()),
            rack: None,
        };
        ClusterState {
            servers: vec![
                server(1, ServerRole::Metadata, "one:9011"),
                server(2, ServerRole::Storage, "two:9100"),
                server(3, ServerRole::Gateway, "one:9001"),
            ],
            members: BTreeSet::from([NodeId::new(1)]),
            disks: vec![disk(1, "/srv/a", 100, false), disk(2, "/srv/b", 100, false)],
            admin: vec!["one:9001".parse().unwrap()],
            ..ClusterState::default()
        }
    }

    fn commands(plan: &Plan) -> Vec<String> {
        let steps = plan.steps.iter().map(|step| match &step.action {
            Action::Here(words) => words.join(" "),
            Action::There {
                machine, command, ..
            } => format!("{machine}: {command}"),
            other => format!("{other:?}").split(' ').next().unwrap().to_owned(),
        });
        steps.collect()
    }

    /// A new cluster is made in the order that works by hand. Once it is there, nothing is left to do.
    #[test]
    fn a_new_cluster_is_made_in_order() {
        let made = commands(&plan(&wanted(""), None));
        let beginnings = [
            "one: sudo -u strongroom test -e /var/lib/strongroom/metadata/metadata.toml || sudo -u strongroom strongroom init",
            "one: sudo systemctl enable --now strongroom-metadata",
            "FetchOperator",
            "two: sudo -u strongroom strongroom join --token - --data /var/lib/strongroom/storage --listen 0.0.0.0:9100 \
             --advertise two:9100 --admin 0.0.0.0:9101 --health 0.0.0.0:9102 --disks /srv/a,/srv/b",
            "two: sudo -u strongroom strongroom storage",
            "two: sudo systemctl enable --now strongroom-storage",
            "one: sudo -u strongroom strongroom join",
            "one: sudo systemctl enable --now strongroom-gateway",
            "SetAdmin",
            "group create",
        ];
        assert_eq!(made.len(), beginnings.len(), "{made:#?}");
        for (command, beginning) in made.iter().zip(beginnings) {
            assert!(command.starts_with(beginning), "{command}");
        }
        let done = plan(&wanted(""), Some(&present()));
        assert!(done.steps.is_empty() && done.notes.is_empty(), "{done:?}");
    }

    /// Only the difference is done: a new disk, a drained one, a server that leaves, one that was interrupted.
    #[test]
    fn only_the_difference_is_done() {
        let with_disk = wanted("").machines[1].clone();
        let change = |change: &dyn Fn(&mut Machine)| {
            let mut all = wanted("");
            change(&mut all.machines[1]);
            all
        };
        let new_disk = change(&|two| two.disks.push("/srv/c".to_owned()));
        let steps = commands(&plan(&new_disk, Some(&present())));
        assert_eq!((steps.len(), &*steps[0]), (5, "MayStop"), "{steps:#?}");
        assert!(
            steps[1].contains(r#"disks = ["/srv/a", "/srv/b", "/srv/c"]"#),
            "{steps:#?}"
        );
        assert_eq!(steps[4], "rebalance start");

        let drained = change(&|two| two.drain = vec![with_disk.disks[1].clone()]);
        let mut state = present();
        assert_eq!(commands(&plan(&drained, Some(&state))), ["disk drain 2"]);
        state.disks[1] = disk(2, "/srv/b", 7, true);
        let waits = plan(&drained, Some(&state));
        assert!(
            waits.steps.is_empty() && waits.notes.len() == 1,
            "{waits:?}"
        );
        state.disks[1] = disk(2, "/srv/b", 0, true);
        assert_eq!(commands(&plan(&drained, Some(&state))), ["disk remove 2"]);

        let moved = change(&|two| two.rack = Some("b".to_owned()));
        let steps = commands(&plan(&moved, Some(&present())));
        assert_eq!(steps, ["server rack 2 b", "rebalance start"]);

        let leaving =
            wanted("[servers.old]\nroles = [\"storage\"]\ndisks = [\"/srv/a\"]\nleaving = true\n");
        let mut state = present();
        state.servers.push(KnownServer {
            node: NodeId::new(9),
            role: ServerRole::Storage,
            address: Some("old:9100".to_owned()),
            rack: None,
        });
        let old = |slots, draining| KnownDisk {
            node: NodeId::new(9),
            ..disk(9, "/srv/a", slots, draining)
        };
        state.disks.push(old(5, false));
        assert_eq!(commands(&plan(&leaving, Some(&state))), ["disk drain 9"]);
        state.disks[2] = old(0, true);
        let steps = commands(&plan(&leaving, Some(&state)));
        assert_eq!(
            steps,
            [
                "server rm 9",
                "old: sudo systemctl disable --now strongroom-storage"
            ]
        );
    }

    /// The first spinning disks get groups, once. A disk stays in the class with which it was admitted.
    #[test]
    fn spinning_disks_are_admitted_and_laid_out() {
        let mixed = wanted("spinning_disks = ['/srv/s{0..1}']\n");
        let joined = commands(&plan(&mixed, None)).concat();
        assert!(joined.contains("--disks /srv/a,/srv/b --spinning-disks /srv/s0,/srv/s1"));
        let mut state = present();
        let steps = commands(&plan(&mixed, Some(&state)));
        let edit = r#""/srv/b"]\nspinning_disks = ["/srv/s0", "/srv/s1"]"#;
        assert!(steps[1].contains(edit), "{steps:#?}");
        assert_eq!(steps[4..], ["group create", "rebalance start"]);

        state
            .disks
            .extend([disk(3, "/srv/s0", 9, false), disk(4, "/srv/s1", 9, false)]);
        let as_flash = plan(&mixed, Some(&state));
        assert!(as_flash.steps.is_empty(), "{as_flash:?}");
        assert!(as_flash.notes[0].contains("/srv/s0 (disk3) was admitted as flash"));
        state.spinning = [3, 4].map(DiskId::new).into();
        let done = plan(&mixed, Some(&state));
        assert!(done.steps.is_empty() && done.notes.is_empty(), "{done:?}");
    }

    /// A reader is added as one, never makes the cluster, and leaves like other members.
    #[test]
    fn readers_come_and_go() {
        let reader = "[servers.a]\nroles = ['metadata']\nmetadata_reader = true\n";
        let mut reader_first = wanted(reader);
        reader_first.machines.rotate_right(1);
        let made = commands(&plan(&reader_first, None));
        assert!(made[0].starts_with("one: ") && made[0].contains(" init "));
        assert_eq!(made[5], "metadata add NUMBER --reader");

        let (mut state, node) = (present(), NodeId::new(9));
        state.servers.push(KnownServer {
            node,
            role: ServerRole::Metadata,
            address: Some("a:9011".to_owned()),
            rack: None,
        });
        state.members.insert(node);
        let votes = plan(&wanted(reader), Some(&state));
        assert!(votes.steps.is_empty() && votes.notes[0].contains("is no reader"));
        state.readers.insert(node);
        let done = plan(&wanted(reader), Some(&state));
        assert!(done.steps.is_empty() && done.notes.is_empty(), "{done:?}");
        let leaving = wanted(&format!("{reader}leaving = true\n"));
        let steps = commands(&plan(&leaving, Some(&state)));
        assert_eq!(steps[..3], ["MayStop", "metadata remove 9", "server rm 9"]);
    }

    /// A server that the file does not name stays, and is reported.
    #[test]
    fn a_lost_line_costs_no_server() {
        let mut state = present();
        state.servers.push(KnownServer {
            node: NodeId::new(9),
            role: ServerRole::Storage,
            address: Some("old:9100".to_owned()),
            rack: None,
        });
        let plan = plan(&wanted(""), Some(&state));
        assert!(plan.steps.is_empty(), "{plan:?}");
        assert_eq!(
            plan.notes,
            ["server9, a storage server at old:9100, is not in the file, and stays as it is"]
        );
    }
}
