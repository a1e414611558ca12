//! The steps that give servers the names of their machines in the file.

use super::description::{ClusterDescription, ROLES};
use super::plan::Plan;
use super::state::ClusterState;
use super::steps::{Action, Input, NUMBER, Step};
use types::server_names::{SERVER_NAME_RULE, ServerNames, is_server_name};

/// Adds them to a plan: first for the servers that exist, then for each new one as soon as it has joined. `state` is
/// `None` if there is no cluster yet.
pub(super) fn add_steps(
    plan: &mut Plan,
    wanted: &ClusterDescription,
    state: Option<&ClusterState>,
    names: &ServerNames,
) {
    let mut steps = Vec::new();
    for machine in &wanted.machines {
        let name = machine.name.as_str();
        if !is_usable(name) {
            plan.notes.push(format!(
                "the servers of {name:?} get no name: {SERVER_NAME_RULE}, nor is it {NUMBER}"
            ));
        }
        let servers = ROLES.iter().filter_map(|role| state?.find(machine, *role));
        let unnamed = servers.filter(|server| names.name(server.node) != Some(name));
        steps.extend(unnamed.filter_map(|server| naming(&server.node.number(), name)));
    }
    for step in std::mem::take(&mut plan.steps) {
        let named = match &step.action {
            Action::There {
                machine,
                input: Input::Token(_),
                ..
            } => naming(NUMBER, machine),
            Action::FetchOperator { machine, .. } => naming("1", machine),
            _ => None,
        };
        steps.push(step);
        steps.extend(named);
    }
    plan.steps = steps;
}

fn is_usable(name: &str) -> bool {
    is_server_name(name) && name != NUMBER
}

fn naming(number: &str, name: &str) -> Option<Step> {
    is_usable(name).then(|| Step {
        about: format!("{name}: its server gets this name"),
        action: Action::Here(["server", "name", number, name].map(str::to_owned).into()),
    })
}

#[cfg(test)]
mod tests {
    use super::super::plan;
    use super::super::state::KnownServer;
    use super::*;
    use messages::admin::ServerRole;
    use std::path::Path;
    use types::NodeId;
    use types::server_names::NamedServer;

    /// The commands that name servers.
    fn planned(state: Option<&ClusterState>, names: &ServerNames) -> Vec<String> {
        let text = "[servers.one]\nroles = [\"metadata\", \"gateway\"]\n[servers.\"it's two\"]\nhost = \"two\"\n\
                    roles = [\"storage\"]\ndisks = [\"/srv/a\"]\n";
        let wanted = ClusterDescription::parse(text, Path::new(".")).unwrap();
        let mut plan = plan::plan(&wanted, state);
        add_steps(&mut plan, &wanted, state, names);
        let steps = plan.steps.iter().map(Step::to_string);
        let named =
            steps.filter_map(|step| Some(step.split_once("strongroom server name ")?.1.to_owned()));
        named.collect()
    }

    /// New servers are named, and so are existing servers that have no name.
    #[test]
    fn every_server_gets_its_name_once() {
        let mut names = ServerNames::default();
        let joining = [r"NUMBER 'it'\''s two'", "NUMBER one"];
        assert_eq!(planned(None, &names), ["1 one", joining[0], joining[1]]);

        let (node, role) = (NodeId::new(7), ServerRole::Metadata);
        let mut state = ClusterState::default();
        state.servers.push(KnownServer {
            node,
            role,
            address: Some("one:9011".to_owned()),
            rack: None,
        });
        assert_eq!(
            planned(Some(&state), &names),
            ["7 one", joining[0], joining[1]]
        );
        names.0.push(NamedServer {
            node,
            name: "one".to_owned(),
            role: Some(role),
            removed: false,
        });
        assert_eq!(planned(Some(&state), &names), joining);
    }
}
