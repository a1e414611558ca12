//! The file that describes a cluster: its servers, with their roles, addresses, disks and racks.
//!
//! Reading it needs neither the cluster nor the network, and finds every mistake at once.

mod commands;
pub(crate) mod load_balancer;
mod machine;
pub(crate) mod metadata_setup;
pub(crate) mod replication;
mod warnings;

pub(crate) use commands::{CommandTemplates, fill, fill_named};
pub(crate) use machine::{Machine, ports};

use super::toml_reader::{Lined, Mistake, TomlReader};
use load_balancer::LoadBalancer;
use messages::admin::ServerRole;
use metadata_setup::MetadataSetup;
use replication::Replication;
use std::collections::BTreeMap;
use std::path::Path;
use toml::de::DeValue;
use types::Profile;
use types::cluster_settings::{Setting, SettingValue, SettingValues};
use warnings::warnings;

/// A key of a server's configuration, and the value that it must have. `None`: the server must not have the key.
pub(crate) type ConfigKey = (&'static str, Option<toml::Value>);

/// The roles in the order in which their servers are made and restarted.
pub(crate) const ROLES: [ServerRole; 3] = [
    ServerRole::Metadata,
    ServerRole::Storage,
    ServerRole::Gateway,
];

/// A cluster as its operator wants it.
#[derive(Debug)]
pub(crate) struct ClusterDescription {
    /// The profile of new buckets.
    pub(crate) profile: Profile,
    /// Only the settings that the file names.
    pub(super) settings: SettingValues,
    pub(super) metadata: MetadataSetup,
    pub(crate) machines: Vec<Machine>,
    pub(super) replications: Vec<Replication>,
    pub(super) load_balancer: Option<LoadBalancer>,
    pub(crate) commands: CommandTemplates,
    /// What is allowed, but probably not meant.
    pub(crate) warnings: Vec<String>,
}

impl ClusterDescription {
    /// Reads the text of a file in `folder`. Files that the text names are relative to it.
    pub(super) fn parse(text: &str, folder: &Path) -> Result<Self, Vec<Mistake>> {
        let (mut reader, root) = TomlReader::new(text);
        let root = root.get_ref();
        reader.only(
            root,
            &[
                "profile",
                "settings",
                "metadata",
                "commands",
                "servers",
                "replication",
                "load_balancer",
            ],
        );
        let settings = super::settings::read(&mut reader, root);
        let profile = match settings.get(Setting::PROFILE) {
            Some(SettingValue::Profile(profile)) => Some(profile),
            _ => "4+2".parse().ok(),
        };
        let setup = metadata_setup::read(&mut reader, root);
        let commands = commands::read(&mut reader, root);
        let mut machines = Vec::new();
        if let Some(servers) = reader.table(root, "servers") {
            for (name, value) in servers {
                let line = reader.line(name.span());
                let DeValue::Table(table) = value.get_ref() else {
                    let name = name.get_ref();
                    reader.mistake(
                        line,
                        format!("{name} must be a table, such as [servers.{name}]"),
                    );
                    continue;
                };
                let value = machine::read(&mut reader, line, name.get_ref(), table, folder);
                machines.push(Lined { line, value });
            }
        }
        machines.sort_by_key(|machine| machine.line);
        check_together(&mut reader, &machines);
        let machines: Vec<Machine> = machines.into_iter().map(|machine| machine.value).collect();
        let metadata = with_role(&machines, ServerRole::Metadata).count();
        if metadata > 0 && voters(&machines).count() == 0 {
            reader.mistake(
                1,
                "every metadata server has metadata_reader; at least one has to vote",
            );
        }
        let replications = replication::read(&mut reader, root, (&machines, &commands), folder);
        let load_balancer = load_balancer::read(&mut reader, root);
        let of_balancer = load_balancer.as_ref().map(|it| it.warnings(&machines));
        let mistakes = reader.into_mistakes();
        match profile {
            Some(profile) if mistakes.is_empty() => Ok(Self {
                warnings: [
                    warnings(profile, &settings, &machines),
                    of_balancer.unwrap_or_default(),
                ]
                .concat(),
                profile,
                settings,
                metadata: setup,
                commands,
                machines,
                replications,
                load_balancer,
            }),
            _ => Err(mistakes),
        }
    }

    /// What each gateway's configuration must say about proxies. Empty: the file leaves that as it is.
    pub(crate) fn proxy_keys(&self) -> Vec<ConfigKey> {
        let balancers = self.load_balancer.iter();
        balancers.flat_map(LoadBalancer::gateway_keys).collect()
    }

    /// The machines that stay, and have a role.
    pub(crate) fn with_role(&self, role: ServerRole) -> impl Iterator<Item = &Machine> {
        with_role(&self.machines, role)
    }

    /// The machines that stay, and have a metadata server with a vote.
    pub(super) fn voters(&self) -> impl Iterator<Item = &Machine> {
        voters(&self.machines)
    }
}

fn voters(machines: &[Machine]) -> impl Iterator<Item = &Machine> {
    with_role(machines, ServerRole::Metadata).filter(|machine| !machine.metadata_reader)
}

fn with_role(machines: &[Machine], role: ServerRole) -> impl Iterator<Item = &Machine> {
    let stay = machines.iter().filter(|machine| !machine.leaving);
    stay.filter(move |machine| machine.roles.contains(&role))
}

/// Checks that need all machines.
fn check_together(reader: &mut TomlReader<'_>, machines: &[Lined<Machine>]) {
    let mut hosts: BTreeMap<String, &str> = BTreeMap::new();
    for Lined { line, value } in machines {
        let host = value.host.to_ascii_lowercase();
        if let Some(other) = hosts.insert(host, &value.name) {
            let text = format!(
                "{} has the same host as {other}; give one of them both roles",
                value.name
            );
            reader.mistake(*line, text);
        }
    }
    let mut racks: BTreeMap<String, &str> = BTreeMap::new();
    for Lined { line, value } in machines {
        let Some(rack) = &value.rack else { continue };
        let first = *racks.entry(rack.trim().to_lowercase()).or_insert(rack);
        if first != rack {
            let text = format!(
                "the racks {first:?} and {rack:?} differ only in case or spaces, and would count as two; write one rack the same way everywhere"
            );
            reader.mistake(*line, text);
        }
    }
    for role in ROLES {
        let mut stay = machines.iter().filter(|machine| !machine.value.leaving);
        if !stay.any(|machine| machine.value.roles.contains(&role)) {
            let role = ca::Role::from(role);
            reader.mistake(1, format!("no server has the role {role}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WELL: &str = "
profile = \"2+1\"

[servers.one]
roles = [\"metadata\", \"storage\", \"gateway\"]
disks = [\"/srv/disk-0\", \"/srv/disk-1\", \"/srv/disk-2\"]
drain = [\"/srv/disk-2\"]
rack = \"a\"

[servers.two]
host = \"10.0.0.2\"
roles = [\"storage\"]
disks = [\"/srv/disk-0\"]
";

    /// Method: each letter is the rack of a machine with one disk.
    #[test]
    fn too_few_racks_are_named() {
        for (racks, is_named) in [("aabbcc", false), ("aaabbb", true), ("aaabbc", true)] {
            let mut text = "profile = \"4+2\"\n".to_owned();
            for (number, rack) in racks.chars().enumerate() {
                let roles = r#"roles = ["metadata", "storage", "gateway"]"#;
                text += &format!("[servers.n{number}]\n{roles}\n");
                text += &format!("disks = [\"/srv/a\"]\nrack = \"{rack}\"\n");
            }
            let read = ClusterDescription::parse(&text, Path::new(".")).unwrap();
            let found = read.warnings.iter().any(|it| it.contains("loss of a rack"));
            assert_eq!(found, is_named, "{racks}: {:?}", read.warnings);
        }
    }

    /// A file is read as editors save it: with a byte order mark, and with either end of line.
    #[test]
    fn files_are_read_as_people_save_them() {
        let read = |text: &str| ClusterDescription::parse(text, Path::new(".")).unwrap();
        let well = read(WELL);
        let [one, two] = &well.machines[..] else {
            panic!("{:?}", well.machines);
        };
        assert_eq!(one.host, "one");
        assert_eq!(
            two.recorded(ServerRole::Storage).to_string(),
            "10.0.0.2:9100"
        );
        assert_eq!(well.warnings.len(), 1, "{:?}", well.warnings);
        let saved = format!("\u{feff}{}", WELL.replace('\n', "\r\n"));
        let saved = host::text::decode_text(saved.as_bytes()).unwrap();
        assert_eq!(read(&saved).machines, well.machines);
    }

    /// Every mistake is found at once, with its line.
    #[test]
    fn all_mistakes_are_found_at_once() {
        let text = "profile = \"4x2\"
color = \"red\"
[commands]
restart = \"restart {node}\"
[servers.one]
roles = [\"metadata\", \"storage\", \"king\"]
drain = [\"/srv/disk-7\"]
[servers.two]
host = \"one\"
disks = [\"disk\", 5]
[servers.three]
host = \"10.0.0.300\"
roles = \"gateway\"
leaving = \"no\"
";
        for text in [text.to_owned(), text.replace('\n', "\r\n")] {
            let mistakes = ClusterDescription::parse(&text, Path::new(".")).unwrap_err();
            let lines: Vec<usize> = mistakes.iter().map(|mistake| mistake.line).collect();
            let expected = [1, 1, 2, 4, 5, 6, 7, 8, 8, 10, 10, 10, 12, 13, 14];
            assert_eq!(lines, expected, "{mistakes:#?}");
        }
    }

    /// A reader has to be a metadata server beside one that votes, and does not count as a second one.
    #[test]
    fn readers_are_no_voters() {
        let read = |text: &str| ClusterDescription::parse(text, Path::new("."));
        let reader = "[servers.three]\nroles = ['metadata']\nmetadata_reader = true\n";
        let with_reader = read(&format!("{WELL}{reader}")).unwrap();
        assert_eq!(with_reader.warnings, read(WELL).unwrap().warnings);
        for (text, expected) in [
            (format!("{WELL}metadata_reader = true\n"), "not the role"),
            (
                WELL.replace("rack = \"a\"", "metadata_reader = true"),
                "has to vote",
            ),
        ] {
            let mistakes = read(&text).unwrap_err();
            assert!(mistakes[0].text.contains(expected), "{mistakes:?}");
        }
    }

    #[test]
    fn racks_that_differ_only_in_case_are_a_mistake() {
        for (rack, mistakes) in [("a", 0), ("b", 0), ("A", 1), ("a ", 1)] {
            let text = format!("{WELL}rack = \"{rack}\"\n");
            let found = ClusterDescription::parse(&text, Path::new(".")).err();
            assert_eq!(found.unwrap_or_default().len(), mistakes, "{rack:?}");
        }
    }

    /// Servers listen on IPv6 if nothing else reaches them.
    #[test]
    fn the_host_decides_where_servers_listen() {
        for (lines, listen) in [
            ("host = '10.0.0.2'", Some("0.0.0.0")),
            ("host = 'fd00::2'", Some("::")),
            ("host = 'fd00::2'\nlisten = 'fd00::2'", Some("fd00::2")),
            ("host = 'fd00::2'\nlisten = '0.0.0.0'", None),
        ] {
            let text = WELL.replace("host = \"10.0.0.2\"", lines);
            let read = ClusterDescription::parse(&text, Path::new(".")).ok();
            let found = read.map(|it| it.machines[1].listen_ip().to_string());
            assert_eq!(found.as_deref(), listen, "{lines}");
        }
    }

    /// Broken syntax is a mistake like others, and does not hide them.
    #[test]
    fn broken_syntax_hides_nothing() {
        let text = "[servers.one]\nroles = [\"metadata\"]\nrack = \n\n[servers.two]\nroles = [\"storage\"]\n";
        let mistakes = ClusterDescription::parse(text, Path::new(".")).unwrap_err();
        let of_two = mistakes
            .iter()
            .any(|mistake| mistake.text.contains("two is a storage server"));
        let of_syntax = mistakes.iter().any(|mistake| mistake.line == 3);
        assert!(of_syntax && of_two, "{mistakes:#?}");
    }
}
