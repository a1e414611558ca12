//! The steps that make a cluster, and that add a server to it.

use super::planner::Planner;
use crate::description::{ClusterDescription, CommandTemplates, Machine, ports};
use crate::root_key;
use crate::steps::{Action, ClusterOrigin, Input, NUMBER, Step, quoted};
use messages::admin::ServerRole;
use std::net::SocketAddr;
use types::profile::DiskClass;

impl Planner<'_> {
    pub(super) fn make_cluster(&mut self, first: &Machine, wanted: &ClusterDescription) {
        let role = ServerRole::Metadata;
        let data = self.commands.data(first, role);
        let addresses = addresses(first, role);
        let profile = wanted.profile.to_string();
        let mut words = vec!["init", "--data", &data, "--profile", &profile];
        words.extend(addresses.iter().map(String::as_str));
        words.push("--recovery-key-later");
        let made = self
            .commands
            .as_user(&["test", "-e", &format!("{data}/metadata.toml")]);
        let command = format!("{made} || {}", self.commands.program(&words));
        let about = format!(
            "{}: makes the cluster, with its first metadata server",
            first.name
        );
        self.there(about, (first, role), command, Input::Nothing);
        self.prepare_metadata(first);
        let start = self.commands.start.clone();
        self.service("starts", &start, (first, role));
        self.plan
            .steps
            .push(fetch_operator(self.commands, first, ClusterOrigin::New));
        self.set_rack(first, "1");
    }

    pub(super) fn join(&mut self, machine: &Machine, role: ServerRole) {
        let data = self.commands.data(machine, role);
        let addresses = addresses(machine, role);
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
        let own_certificate = machine.s3_certificate.is_some() && role == ServerRole::Gateway;
        if own_certificate {
            words.extend(["--s3-cert", &certificate, "--s3-key", &key]);
        }
        words.push("--json");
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
        if role == ServerRole::Gateway {
            self.configure_new(machine, role);
        }
        self.start(machine, role, NUMBER);
    }

    /// Says where a server stands, if the file does.
    pub(super) fn set_rack(&mut self, machine: &Machine, number: &str) {
        if let Some(rack) = &machine.rack {
            let about = format!("{}: stands in rack {rack}", machine.name);
            self.here(about, &["server", "rack", number, rack]);
        }
    }

    /// What follows `join`.
    pub(super) fn start(&mut self, machine: &Machine, role: ServerRole, number: &str) {
        if role != ServerRole::Gateway {
            self.set_rack(machine, number);
        }
        if role == ServerRole::Storage {
            self.adopt(machine, number);
            self.admit(machine);
        }
        if role == ServerRole::Metadata {
            self.prepare_metadata(machine);
        }
        let start = self.commands.start.clone();
        self.service("starts", &start, (machine, role));
        if role == ServerRole::Metadata {
            self.add_member(machine, number);
        }
    }

    pub(super) fn add_member(&mut self, machine: &Machine, number: &str) {
        let mut words = vec!["metadata", "add", number];
        if machine.metadata_reader {
            words.push("--reader");
        }
        let what = if machine.metadata_reader {
            "reader"
        } else {
            "member"
        };
        let about = format!("{}: becomes a {what}, once it has caught up", machine.name);
        self.here(about, &words);
    }

    fn prepare_metadata(&mut self, machine: &Machine) {
        let server = self.server(machine, ServerRole::Metadata);
        self.plan
            .steps
            .extend(root_key::step(self.metadata, server));
        self.configure_new(machine, server.role);
    }

    /// Returns whether the machine has disks of revoked servers.
    pub(super) fn adopt(&mut self, machine: &Machine, number: &str) -> bool {
        let adoptable = self.adoptable.get(&machine.name);
        for disk in adoptable.into_iter().flatten() {
            let about = format!("{}: takes over {disk}, with its data", machine.name);
            self.here(about, &["disk", "adopt", &disk.number(), number]);
        }
        adoptable.is_some()
    }

    pub(super) fn admit(&mut self, machine: &Machine) {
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

    pub(super) fn copy_certificate(&mut self, machine: &Machine) {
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
}

/// The step that brings the operator's files from the first metadata server.
pub(crate) fn fetch_operator(
    commands: &CommandTemplates,
    first: &Machine,
    origin: ClusterOrigin,
) -> Step {
    let role = ServerRole::Metadata;
    Step {
        about: format!(
            "the first operator's files are copied here; {} still has the secret operator.pem",
            first.name
        ),
        action: Action::FetchOperator {
            machine: first.name.clone(),
            shell: CommandTemplates::fill(&commands.shell, first, role),
            print: format!(
                "{}/",
                commands.as_user(&["cat", &commands.data(first, role)])
            ),
            admin: first.at(ports(role).admin),
            origin,
        },
    }
}

/// The options of `init` and `join` for the addresses and names of a server.
pub(crate) fn addresses(machine: &Machine, role: ServerRole) -> Vec<String> {
    let ports = ports(role);
    let listen = |port| SocketAddr::new(machine.listen_ip(), port).to_string();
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
    let names = (!machine.names.is_empty()).then(|| ("--name", machine.names.join(",")));
    let words = options.into_iter().chain(names);
    words
        .flat_map(|(option, address)| [option.to_owned(), address])
        .collect()
}
