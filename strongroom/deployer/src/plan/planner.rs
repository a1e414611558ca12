//! Collects the steps of a plan.

use crate::description::metadata_setup::MetadataSetup;
use crate::description::{CommandTemplates, ConfigKey, Machine};
use crate::refusal::Refusal;
use crate::remote::Server;
use crate::steps::{Action, Input, Step};
use messages::admin::ServerRole;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{DiskId, NodeId};

/// The steps, and what an operator should know besides.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) steps: Vec<Step>,
    pub(crate) notes: Vec<String>,
    /// The differences that no step ends. With any of them, no step is done.
    pub(crate) refusals: Vec<Refusal>,
    /// Whether some servers can be compared with the file only after these steps.
    pub(crate) is_partial: bool,
    /// Whether a machine could not be asked. A note names it.
    pub(crate) is_uncertain: bool,
    pub(crate) shared_devices: Vec<String>,
    /// Whether a metadata server leaves, so that the ring key is replaced.
    pub(crate) replaces_ring_key: bool,
}

pub(super) struct Planner<'a> {
    pub(super) commands: &'a CommandTemplates,
    pub(super) metadata: &'a MetadataSetup,
    pub(super) adoptable: &'a BTreeMap<String, Vec<DiskId>>,
    /// What the configuration of a gateway must say about proxies. Empty: the file leaves that as it is.
    pub(super) proxy_keys: Vec<ConfigKey>,
    pub(super) plan: Plan,
}

impl<'a> Planner<'a> {
    pub(super) fn server<'m>(&self, machine: &'m Machine, role: ServerRole) -> Server<'m>
    where
        'a: 'm,
    {
        Server {
            commands: self.commands,
            machine,
            role,
        }
    }

    pub(super) fn step(&mut self, about: impl Into<String>, action: Action) {
        let about = about.into();
        self.plan.steps.push(Step { about, action });
    }

    /// `apply` says how long this may wait.
    pub(super) fn may_stop(&mut self, machine: &Machine, node: NodeId) {
        let (about, patience) = (format!("{}: {node} may stop", machine.name), Duration::ZERO);
        self.step(about, Action::MayStop { node, patience });
    }

    pub(super) fn here(&mut self, about: impl Into<String>, arguments: &[&str]) {
        let arguments = arguments.iter().map(|&argument| argument.to_owned());
        self.step(about, Action::Here(arguments.collect()));
    }

    pub(super) fn there(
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
    pub(super) fn service(
        &mut self,
        what: &str,
        template: &str,
        (machine, role): (&Machine, ServerRole),
    ) {
        let server = self.server(machine, role);
        self.plan
            .steps
            .push(server.step(what, server.fill(template), Input::Nothing));
    }
}
