//! The table `[commands]`: how commands are run on machines.

use super::Machine;
use crate::steps::quoted;
use crate::toml_reader::{Lined, TomlReader};
use messages::admin::ServerRole;
use toml::de::DeTable;

/// How commands are run on machines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommandTemplates {
    /// Runs its last argument on a machine.
    pub(crate) shell: String,
    /// Goes before commands that must run as the servers' user.
    pub(crate) user: String,
    pub(crate) program: String,
    /// The folder of a server.
    pub(crate) data: String,
    pub(crate) start: String,
    pub(crate) restart: String,
    pub(crate) stop: String,
    /// Succeeds while a replication runs. For servers, the cluster knows that.
    pub(crate) running: String,
}

impl Default for CommandTemplates {
    /// As the packages install it.
    fn default() -> Self {
        Self {
            shell: "ssh {host}".to_owned(),
            user: "sudo -u strongroom".to_owned(),
            program: "strongroom".to_owned(),
            data: "/var/lib/strongroom/{role}".to_owned(),
            start: "sudo systemctl enable --now strongroom-{role}".to_owned(),
            restart: "sudo systemctl restart strongroom-{role}".to_owned(),
            stop: "sudo systemctl disable --now strongroom-{role}".to_owned(),
            running: "systemctl is-active --quiet strongroom-{role}".to_owned(),
        }
    }
}

impl CommandTemplates {
    pub(crate) fn fill(template: &str, machine: &Machine, role: ServerRole) -> String {
        fill(template, &machine.host, &machine.name, role)
    }

    /// The keys of those that are the same for all roles of a machine.
    pub(crate) fn without_role(&self) -> impl Iterator<Item = &'static str> {
        let templates = [
            ("data", &self.data),
            ("start", &self.start),
            ("restart", &self.restart),
            ("stop", &self.stop),
            ("running", &self.running),
        ];
        let without = templates
            .into_iter()
            .filter(|(_, it)| !it.contains("{role}"));
        without.map(|(key, _)| key)
    }

    /// The folder of a server.
    pub(crate) fn data(&self, machine: &Machine, role: ServerRole) -> String {
        Self::fill(&self.data, machine, role)
    }

    /// A command line as the servers' user.
    pub(crate) fn as_user(&self, words: &[&str]) -> String {
        let words: Vec<String> = words.iter().map(|word| quoted(word)).collect();
        format!("{} {}", self.user, words.join(" "))
            .trim()
            .to_owned()
    }

    /// The same for this program.
    pub(crate) fn program(&self, words: &[&str]) -> String {
        self.as_user(&[&[&*self.program][..], words].concat())
    }
}

/// Fills in the host, the server's name and its role.
pub(crate) fn fill(template: &str, host: &str, server: &str, role: ServerRole) -> String {
    fill_named(template, host, server, &ca::Role::from(role).to_string())
}

/// The same for a service that has no role in the cluster.
pub(crate) fn fill_named(template: &str, host: &str, server: &str, role: &str) -> String {
    template
        .replace("{host}", host)
        .replace("{server}", server)
        .replace("{role}", role)
}

pub(super) fn read<'a>(reader: &mut TomlReader<'a>, root: &DeTable<'a>) -> CommandTemplates {
    let mut commands = CommandTemplates::default();
    let Some(table) = reader.table(root, "commands") else {
        return commands;
    };
    let keys = [
        ("shell", &mut commands.shell),
        ("user", &mut commands.user),
        ("program", &mut commands.program),
        ("data", &mut commands.data),
        ("start", &mut commands.start),
        ("restart", &mut commands.restart),
        ("stop", &mut commands.stop),
        ("running", &mut commands.running),
    ];
    reader.only(table, &keys.each_ref().map(|(key, _)| *key));
    for (key, command) in keys {
        let Some(Lined { line, value }) = reader.string(table, key) else {
            continue;
        };
        let rest = ["{host}", "{server}", "{role}"]
            .iter()
            .fold(value.clone(), |rest, known| rest.replace(known, ""));
        if let Some(start) = rest.find('{').filter(|start| rest[*start..].contains('}')) {
            let end = rest[start..]
                .find('}')
                .map_or(rest.len(), |end| start + end + 1);
            let unknown = &rest[start..end];
            // A shell's own braces, such as ${HOME}, stay.
            if !rest[..start].ends_with('$') {
                reader.mistake(
                    line,
                    format!("{key}: {unknown} is none of {{host}}, {{server}} and {{role}}"),
                );
            }
        }
        *command = value;
    }
    commands
}
