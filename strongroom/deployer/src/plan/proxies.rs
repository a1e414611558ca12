//! The steps that make gateways trust the load balancers of the file.

use super::planner::Planner;
use crate::description::Machine;
use crate::proxy_lines::ProxyLines;
use crate::state::ClusterState;
use crate::steps::{Action, Input};
use messages::admin::ServerRole;
use types::NodeId;

const ROLE: ServerRole = ServerRole::Gateway;

impl Planner<'_> {
    /// For a gateway that has joined, and has not started yet.
    pub(super) fn set_proxies(&mut self, machine: &Machine) {
        let Some(wanted) = self.proxy_lines.clone().filter(|it| !it.is_empty()) else {
            return;
        };
        let commands = self.commands;
        let lines = ProxyLines { commands, machine };
        let command = format!("{} && {}", lines.replace(&wanted), lines.mark_applied());
        self.edit_proxies(machine, command);
    }

    /// For a gateway that the cluster has. The next one restarts only when this one serves again.
    pub(super) fn change_proxies(&mut self, machine: &Machine, node: NodeId, state: &ClusterState) {
        let (name, commands) = (&machine.name, self.commands);
        let Some(wanted) = self.proxy_lines.clone() else {
            return;
        };
        if state.unknown_proxies.contains(name) {
            self.plan.notes.push(format!(
                "{name} cannot be asked which proxies its gateway trusts, so the plan has the steps that set them"
            ));
        } else if !state.other_proxies.contains(name) {
            return;
        }
        let lines = ProxyLines { commands, machine };
        self.may_stop(machine, node);
        self.edit_proxies(machine, lines.replace(&wanted));
        self.service("restarts", &commands.restart, (machine, ROLE));
        let about = format!("{name}: the gateway server is ready");
        self.step(about, Action::AwaitReady(machine.recorded(ROLE)));
        let about = format!("{name}: the change is noted as done");
        self.there(about, (machine, ROLE), lines.mark_applied(), Input::Nothing);
    }

    fn edit_proxies(&mut self, machine: &Machine, command: String) {
        let about = format!("{}: trusted_proxies in its configuration", machine.name);
        self.there(about, (machine, ROLE), command, Input::Nothing);
    }
}
