//! Gives a metadata server what the table `[metadata]` names, before its first start.
//!
//! Each step can be repeated. A member is never changed, because a new root key needs a stopped server and outdates
//! the key files that an operator keeps. A member that differs from the file gets a note.

use super::description::ClusterDescription;
use super::description::metadata_setup::MetadataSetup;
use super::remote::Server;
use super::state::ClusterState;
use super::steps::{Input, Step, quoted};
use messages::admin::ServerRole;

/// One key of the table, for one server.
struct Requirement {
    key: &'static str,
    about: String,
    /// A script that succeeds if the server meets it.
    test: String,
    command: String,
}

pub(super) fn steps(setup: &MetadataSetup, server: Server<'_>) -> Vec<Step> {
    let steps = requirements(setup, server).into_iter().map(|it| {
        let test = server.commands.as_user(&["sh", "-c", &it.test]);
        let command = format!("{test} || {}", it.command);
        server.step(&it.about, command, Input::Nothing)
    });
    steps.collect()
}

/// Asks the machines of the members.
pub(super) fn notes(wanted: &ClusterDescription, state: &ClusterState) -> Vec<String> {
    let (commands, role) = (&wanted.commands, ServerRole::Metadata);
    let members = wanted.with_role(role).filter(|machine| {
        let known = state.find(machine, role);
        known.is_some_and(|known| state.members.contains(&known.node))
    });
    let mut notes = Vec::new();
    for machine in members {
        let server = Server {
            commands,
            machine,
            role,
        };
        let name = &machine.name;
        for Requirement {
            key, test, command, ..
        } in requirements(&wanted.metadata, server)
        {
            match server.as_user(&["sh", "-c", &format!("{test} || echo differs")]) {
                Ok(printed) if printed.is_empty() => {}
                Ok(_) => notes.push(format!(
                    "{name}: the metadata server lacks the file's {key}. Stop the server, run this there, and start it: {command}"
                )),
                Err(_) => notes.push(format!(
                    "{name} cannot be asked whether its metadata server has the file's {key}"
                )),
            }
        }
    }
    notes
}

fn requirements(setup: &MetadataSetup, server: Server<'_>) -> Vec<Requirement> {
    let mut all = Vec::new();
    if let Some(keeper) = setup.root_key.first() {
        let data = server.data();
        let mut words = vec!["root-key", "--data", &data];
        words.extend(setup.root_key.iter().map(String::as_str));
        // A comment in the file says which arguments have made it.
        let (line, file) = (
            quoted(&format!("# {:?}", setup.root_key)),
            quoted(&format!("{data}/root.toml")),
        );
        let note =
            server
                .commands
                .as_user(&["sh", "-c", &format!("printf '%s\\n' {line} >>{file}")]);
        all.push(Requirement {
            key: "root_key",
            about: format!("gets a root key that is kept outside ({keeper})"),
            test: format!("grep -qsxF {line} {file}"),
            command: format!("({} && {note})", server.commands.program(&words)),
        });
    }
    if let Some(place) = &setup.backup_s3 {
        let file = quoted(&server.config_file());
        let line = quoted(&format!("backup_s3 = \"{place}\""));
        // Keys must come before the tables.
        let script = format!(
            "cp -p {file} {file}.new && {{ echo {line}; grep -v '^ *backup_s3 *=' {file}; }} >{file}.new && \
             sync {file}.new && mv {file}.new {file}"
        );
        all.push(Requirement {
            key: "backup_s3",
            about: format!("will copy its backups to {place}"),
            test: format!("grep -qxF {line} {file}"),
            command: server.commands.as_user(&["sh", "-c", &script]),
        });
    }
    all
}
