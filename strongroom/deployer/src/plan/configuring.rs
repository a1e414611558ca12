//! The steps that give a server the configuration and the certificate that the file asks for.
//!
//! ```text
//! may it stop? --> marker, keys --> certificate --> restart --> ready? --> no marker --> the next server
//! ```

use super::planner::Planner;
use crate::certificates;
use crate::description::{ClusterDescription, ConfigKey, Machine, ports};
use crate::inspection::{Inspection, ServerFiles};
use crate::refusal::Refusal;
use crate::remote::Server;
use crate::root_key;
use crate::state::ClusterState;
use crate::steps::{Action, Input, Step};
use messages::admin::ServerRole::{self, Gateway, Metadata, Storage};
use types::NodeId;

impl Planner<'_> {
    /// For a server that has joined, and has not started yet.
    pub(super) fn configure_new(&mut self, machine: &Machine, role: ServerRole) {
        let (server, mut keys) = (self.server(machine, role), self.shared_keys(role));
        keys.retain(|(_, value)| value.is_some());
        if !keys.is_empty() {
            let command = format!("{} && {}", server.edit_config(&keys), server.mark_applied());
            self.plan.steps.push(edit_step(server, &keys, command));
        }
    }

    /// For a server that the cluster has.
    pub(super) fn reconfigure(
        &mut self,
        (machine, role): (&Machine, ServerRole),
        node: NodeId,
        wanted: &ClusterDescription,
        state: &ClusterState,
    ) {
        let (server, name) = (self.server(machine, role), &machine.name);
        match state.inspections.get(&node) {
            None | Some(Inspection::Offline) => self.plan.is_partial = true,
            Some(Inspection::Elsewhere) => self.plan.refusals.push(Refusal::new(
                format!(
                    "{name}: {node} runs, but the servers' user finds no {}",
                    server.config_file()
                ),
                "Correct `data` or `user` in [commands], or move the server's folder there",
                Vec::new(),
            )),
            Some(Inspection::Unknown(why)) => {
                self.plan.is_uncertain = true;
                self.plan.notes.push(format!(
                    "{name}: {node} was not compared with the file, because {why}"
                ));
                // An operator without SSH needs these steps.
                let keys = self.shared_keys(role);
                if role == Gateway && !keys.is_empty() {
                    self.restart_with(server, node, &keys, None);
                }
            }
            Some(Inspection::Found(files)) => {
                self.refuse_other_keys(server, files);
                let keys = self.differing_keys(server, files);
                let reissue = reissue(server, files, wanted, state);
                if keys.is_empty() && reissue.is_none() && !files.config.is_unapplied {
                    return;
                }
                let is_copied = state.other_certificates.contains(name);
                if !is_copied
                    && keys
                        .iter()
                        .any(|(key, _)| ["s3_cert", "s3_key"].contains(key))
                {
                    self.copy_certificate(machine);
                }
                self.restart_with(server, node, &keys, reissue);
            }
        }
    }

    /// The keys that are the same for all servers of a role. Without its table, the file leaves them as they are.
    fn shared_keys(&self, role: ServerRole) -> Vec<ConfigKey> {
        match role {
            Metadata => {
                let place = self.metadata.backup_s3.as_deref();
                Vec::from_iter(place.map(|place| ("backup_s3", Some(place.into()))))
            }
            Storage => Vec::new(),
            Gateway => self.proxy_keys.clone(),
        }
    }

    fn differing_keys(&self, server: Server<'_>, files: &ServerFiles) -> Vec<ConfigKey> {
        let (machine, mut keys) = (server.machine, self.shared_keys(server.role));
        let listen = files.config.listen(server.role);
        if listen.is_some_and(|it| !machine.listens_as(&it)) {
            keys.extend(server.listen_keys(&files.config));
        }
        if server.role == Gateway && machine.s3_certificate.is_some() {
            keys.extend(s3_keys(server));
        }
        keys.retain(|key| !files.config.has(key));
        keys
    }

    /// Changes that shut out clients or outdate kept keys are left to the operator.
    fn refuse_other_keys(&mut self, server: Server<'_>, files: &ServerFiles) {
        let (name, commands) = (&server.machine.name, server.commands);
        let there = |command: String| format!("{name}: {command}");
        if files.lacks_root_key {
            let change = root_key::command(self.metadata, server);
            let all = [
                server.fill(&commands.stop),
                change,
                server.fill(&commands.start),
            ];
            self.plan.refusals.push(Refusal::new(
                format!("{name}: the metadata server lacks the file's root_key"),
                "Change the key, one server at a time",
                all.map(there).into(),
            ));
        }
        let [certificate, _] = s3_keys(server);
        if server.machine.s3_certificate.is_none() && files.config.has(&certificate) {
            let edit = server.edit_config(&[("s3_cert", None), ("s3_key", None)]);
            let key = format!("{}/s3.key", server.data());
            let all = [edit, commands.as_user(&["rm", &key])];
            self.plan.refusals.push(Refusal::new(
                format!("{name}: the gateway has a certificate for S3, and the file names none"),
                "Add s3_cert and s3_key to the file. Or, if all clients trust the cluster's ca.pem",
                all.map(there).into(),
            ));
        }
    }

    /// `reissue` replaces the certificate, and restarts the server.
    fn restart_with(
        &mut self,
        server: Server<'_>,
        node: NodeId,
        keys: &[ConfigKey],
        reissue: Option<Step>,
    ) {
        let Server { machine, role, .. } = server;
        self.may_stop(machine, node);
        let restart = server.fill(&server.commands.restart);
        let restart = reissue.unwrap_or_else(|| server.step("restarts", restart, Input::Nothing));
        let edit = edit_step(server, keys, server.edit_config(keys));
        self.plan.steps.extend([edit, restart]);
        let about = format!("{}: {node} is ready", machine.name);
        self.step(about, Action::AwaitReady(machine.at(ports(role).admin)));
        let done = server.step("has its change", server.mark_applied(), Input::Nothing);
        self.plan.steps.push(done);
    }
}

fn edit_step(server: Server<'_>, keys: &[ConfigKey], command: String) -> Step {
    let names = Vec::from_iter(keys.iter().map(|(key, _)| *key)).join(", ");
    let what = if keys.is_empty() {
        "is noted as waiting for its restart".to_owned()
    } else {
        format!("gets {names} in its configuration")
    };
    server.step(&what, command, Input::Nothing)
}

/// Where `deploy` puts the certificate for S3.
fn s3_keys(server: Server<'_>) -> [ConfigKey; 2] {
    [("s3_cert", "s3.pem"), ("s3_key", "s3.key")]
        .map(|(key, file)| (key, Some(format!("{}/{file}", server.data()).into())))
}

/// `None` if the certificate has the names of the file, and no others.
fn reissue(
    server: Server<'_>,
    files: &ServerFiles,
    wanted: &ClusterDescription,
    state: &ClusterState,
) -> Option<Step> {
    let (machine, names) = (server.machine, server.machine.certificate_names());
    // Clients do not use the address that a server listens on, unless it is the host.
    let listen = machine.listen_ip().to_string();
    let is_needed = |name: &&String| {
        **name != listen || **name == machine.at(0).host() || machine.names.contains(name)
    };
    let list = |names: Vec<&String>| Vec::from_iter(names.into_iter().cloned()).join(", ");
    let gained = list(names.difference(&files.names).filter(is_needed).collect());
    let lost = list(files.names.difference(&names).collect());
    let change = match (gained.is_empty(), lost.is_empty()) {
        (true, true) => return None,
        (false, true) => format!("with {gained}"),
        (true, false) => format!("without {lost}"),
        (false, false) => format!("with {gained} and without {lost}"),
    };
    let issuer = issuer(server, wanted, state);
    let (command, input) =
        certificates::replacement(server, issuer, &files.certificate, &Vec::from_iter(names));
    let what = format!("gets a certificate {change}, and restarts");
    Some(server.step(&what, command, input))
}

/// A metadata server signs its own certificate. Others get theirs from a member whose machine has answered.
fn issuer<'a>(
    server: Server<'a>,
    wanted: &'a ClusterDescription,
    state: &ClusterState,
) -> Server<'a> {
    if server.role == Metadata {
        return server;
    }
    let rank = |machine: &&Machine| {
        let node = state.find(machine, Metadata).map(|it| it.node);
        let found = node.and_then(|node| state.inspections.get(&node));
        (!matches!(found, Some(Inspection::Found(_))), node.is_none())
    };
    let machine = wanted.voters().min_by_key(rank);
    Server {
        machine: machine.expect("a file has a metadata server that votes"),
        role: Metadata,
        ..server
    }
}
