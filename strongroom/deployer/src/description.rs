//! The file that describes a cluster: its servers, with their roles, addresses, disks and racks.
//!
//! Reading it needs neither the cluster nor the network, and finds every mistake at once.

pub(crate) mod load_balancer;
pub(crate) mod metadata_setup;
pub(crate) mod replication;

use super::disk_folders;
use super::steps::quoted;
use super::toml_reader::{Lined, Mistake, TomlReader};
use load_balancer::LoadBalancer;
use messages::admin::{ServerRole, is_rack_name};
use metadata::fallback_profile::closest_profile;
use metadata::racks::Racks;
use metadata_setup::MetadataSetup;
use replication::Replication;
use server::certificates::s3_certificate::CertificateFiles;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use toml::de::{DeTable, DeValue};
use types::cluster_settings::{Setting, SettingValue, SettingValues};
use types::host_address::is_host_name;
use types::placement::Disk;
use types::profile::DiskClass;
use types::{DiskId, HostAddress, NodeId, Profile};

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

/// A machine, with one server for each of its roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Machine {
    pub(crate) name: String,
    /// The host name or IP address at which others reach it.
    pub(crate) host: String,
    /// The IP address to listen on.
    pub(crate) listen: IpAddr,
    pub(crate) roles: BTreeSet<ServerRole>,
    /// Whether its metadata server only answers reads.
    pub(crate) metadata_reader: bool,
    pub(crate) rack: Option<String>,
    /// The folders of both classes.
    pub(crate) disks: Vec<String>,
    /// Those of `disks` that are for spinning disks.
    pub(crate) spinning: Vec<String>,
    /// Those of `disks` that are emptied.
    pub(crate) drain: Vec<String>,
    /// Further names in its certificate.
    pub(crate) names: Vec<String>,
    pub(crate) s3_certificate: Option<CertificateFiles>,
    /// Whether it leaves the cluster.
    pub(crate) leaving: bool,
}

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
    pub(super) running: String,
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

/// The ports of a role: for other servers or S3 clients, for operators, and for load balancers.
pub(crate) struct Ports {
    pub(crate) listen: u16,
    pub(crate) admin: u16,
    pub(crate) health: u16,
}

pub(crate) fn ports(role: ServerRole) -> Ports {
    let (listen, admin, health) = match role {
        ServerRole::Metadata => (9011, 9012, 9013),
        ServerRole::Storage => (9100, 9101, 9102),
        ServerRole::Gateway => (9443, 9001, 9002),
    };
    Ports {
        listen,
        admin,
        health,
    }
}

impl Machine {
    /// The class that a new disk gets in a folder.
    pub(super) fn class_of(&self, folder: &String) -> DiskClass {
        match self.spinning.contains(folder) {
            true => DiskClass::Spinning,
            false => DiskClass::Flash,
        }
    }

    pub(super) fn folders(&self, class: DiskClass) -> Vec<&str> {
        let folders = self.disks.iter().filter(|it| self.class_of(it) == class);
        folders.map(String::as_str).collect()
    }

    /// An address at which others reach it.
    pub(crate) fn at(&self, port: u16) -> HostAddress {
        match self.host.parse::<IpAddr>() {
            Ok(ip) => SocketAddr::new(ip, port).into(),
            Err(_) => HostAddress::Name {
                name: self.host.to_ascii_lowercase(),
                port,
            },
        }
    }

    /// The address that the cluster records for one of its servers. A gateway has no address for other servers, so that
    /// is the one for operators.
    pub(crate) fn recorded(&self, role: ServerRole) -> HostAddress {
        let ports = ports(role);
        self.at(match role {
            ServerRole::Gateway => ports.admin,
            _ => ports.listen,
        })
    }
}

impl CommandTemplates {
    pub(crate) fn fill(template: &str, machine: &Machine, role: ServerRole) -> String {
        fill(template, &machine.host, &machine.name, role)
    }

    /// The keys of those that are the same for all roles of a machine.
    pub(super) fn without_role(&self) -> impl Iterator<Item = &'static str> {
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
    pub(super) fn data(&self, machine: &Machine, role: ServerRole) -> String {
        Self::fill(&self.data, machine, role)
    }

    /// A command line as the servers' user.
    pub(super) fn as_user(&self, words: &[&str]) -> String {
        let words: Vec<String> = words.iter().map(|word| quoted(word)).collect();
        format!("{} {}", self.user, words.join(" "))
            .trim()
            .to_owned()
    }

    /// The same for this program.
    pub(super) fn program(&self, words: &[&str]) -> String {
        self.as_user(&[&[&*self.program][..], words].concat())
    }
}

/// Fills in the host, the server's name and its role.
pub(crate) fn fill(template: &str, host: &str, server: &str, role: ServerRole) -> String {
    fill_named(template, host, server, &ca::Role::from(role).to_string())
}

/// The same for a service that has no role in the cluster.
pub(super) fn fill_named(template: &str, host: &str, server: &str, role: &str) -> String {
    template
        .replace("{host}", host)
        .replace("{server}", server)
        .replace("{role}", role)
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
        let commands = read_commands(&mut reader, root);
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
                let value = read_machine(&mut reader, line, name.get_ref(), table, folder);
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

    /// The lines about proxies that each gateway's configuration must have. `None`: the file leaves them as they are.
    pub(crate) fn proxy_lines(&self) -> Option<Vec<String>> {
        self.load_balancer.as_ref().map(LoadBalancer::gateway_lines)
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

fn read_commands<'a>(reader: &mut TomlReader<'a>, root: &DeTable<'a>) -> CommandTemplates {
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

fn read_machine(
    reader: &mut TomlReader<'_>,
    line: usize,
    name: &str,
    table: &DeTable<'_>,
    folder: &Path,
) -> Machine {
    let keys = [
        "host",
        "listen",
        "roles",
        "metadata_reader",
        "rack",
        "disks",
        "spinning_disks",
        "drain",
        "names",
        "s3_cert",
        "s3_key",
        "leaving",
    ];
    reader.only(table, &keys);
    let host = reader.string(table, "host");
    let host = host.unwrap_or_else(|| Lined {
        line,
        value: name.to_owned(),
    });
    if host.value.parse::<IpAddr>().is_err() && !is_host_name(&host.value) {
        let text = format!("{:?} is neither a host name nor an IP address", host.value);
        reader.mistake(host.line, text);
    }
    let listen = reader.string(table, "listen");
    let listen = match listen.map(|text| (text.line, text.value.parse())) {
        None => Ipv4Addr::UNSPECIFIED.into(),
        Some((_, Ok(listen))) => listen,
        Some((line, Err(_))) => {
            reader.mistake(line, "listen must be an IP address, without a port");
            Ipv4Addr::UNSPECIFIED.into()
        }
    };
    let roles = read_roles(reader, line, name, table);
    let metadata_reader = reader.flag(table, "metadata_reader");
    if metadata_reader && !roles.contains(&ServerRole::Metadata) {
        let text = format!("{name} has metadata_reader, but not the role metadata");
        reader.mistake(line, text);
    }
    let mut disks = disk_folders::read(reader, table, "disks");
    let flash = disks.len();
    disks.extend(disk_folders::read(reader, table, "spinning_disks"));
    let spinning = disks[flash..].iter().map(|it| it.value.clone()).collect();
    let drain = disk_folders::read(reader, table, "drain");
    check_storage_role(reader, line, name, &roles, &disks);
    disk_folders::check(reader, name, &disks, &drain);
    let names = reader.strings(table, "names");
    for wrong in names.iter().filter(|name| {
        name.value.parse::<IpAddr>().is_err()
            && !is_host_name(name.value.strip_prefix("*.").unwrap_or(&name.value))
    }) {
        let text = format!("{:?} is neither a host name nor an IP address", wrong.value);
        reader.mistake(wrong.line, text);
    }
    let rack = reader.string(table, "rack");
    if let Some(wrong) = rack.as_ref().filter(|rack| !is_rack_name(&rack.value)) {
        reader.mistake(wrong.line, "a rack has a name of 1 to 64 bytes");
    }
    let s3_certificate = read_s3_certificate(reader, table, &roles, folder);
    let values = |all: Vec<Lined<String>>| all.into_iter().map(|one| one.value).collect();
    Machine {
        name: name.to_owned(),
        host: host.value,
        listen,
        roles,
        metadata_reader,
        rack: rack.map(|rack| rack.value),
        disks: values(disks),
        spinning,
        drain: values(drain),
        names: values(names),
        s3_certificate,
        leaving: reader.flag(table, "leaving"),
    }
}

fn read_roles(
    reader: &mut TomlReader<'_>,
    line: usize,
    name: &str,
    table: &DeTable<'_>,
) -> BTreeSet<ServerRole> {
    let mut roles = BTreeSet::new();
    for role in reader.strings(table, "roles") {
        let known = ROLES.into_iter().find(|known| {
            let known = ca::Role::from(*known).to_string();
            known == role.value
        });
        match known {
            Some(known) if roles.insert(known) => {}
            Some(_) => reader.mistake(
                role.line,
                format!("{name} has the role {} twice", role.value),
            ),
            None => {
                let text = format!("{:?} is none of metadata, storage and gateway", role.value);
                reader.mistake(role.line, text);
            }
        }
    }
    if !table.contains_key("roles") {
        reader.mistake(
            line,
            format!("{name} has no roles; give it some of metadata, storage, gateway"),
        );
    }
    roles
}

fn check_storage_role(
    reader: &mut TomlReader<'_>,
    line: usize,
    name: &str,
    roles: &BTreeSet<ServerRole>,
    disks: &[Lined<String>],
) {
    match (roles.contains(&ServerRole::Storage), disks.first()) {
        (true, None) => {
            reader.mistake(line, format!("{name} is a storage server and has no disks"))
        }
        (false, Some(disk)) => reader.mistake(
            disk.line,
            format!("{name} has disks, but not the role storage"),
        ),
        _ => {}
    }
}

fn read_s3_certificate(
    reader: &mut TomlReader<'_>,
    table: &DeTable<'_>,
    roles: &BTreeSet<ServerRole>,
    folder: &Path,
) -> Option<CertificateFiles> {
    let (certificate, key) = match (
        reader.string(table, "s3_cert"),
        reader.string(table, "s3_key"),
    ) {
        (None, None) => return None,
        (Some(certificate), Some(key)) => (certificate, key),
        (Some(one), None) | (None, Some(one)) => {
            reader.mistake(
                one.line,
                "s3_cert and s3_key belong together; one is missing",
            );
            return None;
        }
    };
    if !roles.contains(&ServerRole::Gateway) {
        reader.mistake(certificate.line, "only a gateway has a certificate for S3");
    }
    let files = CertificateFiles {
        certificate: folder.join(&certificate.value),
        key: folder.join(&key.value),
    };
    if let Err(error) = files.check() {
        reader.mistake(certificate.line, format!("s3_cert: {error:#}"));
    }
    Some(files)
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

fn warnings(profile: Profile, settings: &SettingValues, machines: &[Machine]) -> Vec<String> {
    let mut warnings = Vec::new();
    let metadata = voters(machines).count();
    match metadata {
        1 => warnings.push(
            "there is one metadata server: while it is offline, nothing is served. Three servers tolerate one failure".to_owned(),
        ),
        3 | 5 => {}
        count => warnings.push(format!(
            "there are {count} metadata servers. Three tolerate one failure, five tolerate two, and other numbers are no better"
        )),
    }
    for class in DiskClass::ALL {
        let staying = |machine: &Machine| {
            let folders = machine.folders(class).into_iter();
            folders
                .filter(|it| machine.drain.iter().all(|drained| drained != it))
                .count()
        };
        let disks: usize = with_role(machines, ServerRole::Storage).map(staying).sum();
        let profile = match (class, settings.get(Setting::SPINNING_PROFILE)) {
            (DiskClass::Spinning, Some(SettingValue::Profile(own))) => own,
            _ => profile,
        };
        let storage = with_role(machines, ServerRole::Storage);
        let sizes = Vec::from_iter(storage.map(|machine| (machine, staying(machine))));
        warnings.extend(rack_warning(&sizes, profile.on(class)));
        let shards = profile.total_shards();
        if (1..shards).contains(&disks) {
            warnings.push(format!(
                "the profile {profile} takes {shards} disks, and there are {disks} {class} ones: the closest one that fits is used"
            ));
        }
    }
    let mut racks: BTreeMap<&str, usize> = BTreeMap::new();
    for machine in voters(machines) {
        if let Some(rack) = &machine.rack {
            *racks.entry(rack).or_default() += 1;
        }
    }
    for (rack, count) in racks
        .iter()
        .filter(|(_, count)| metadata > 1 && 2 * **count >= metadata)
    {
        warnings.push(format!(
            "{count} of {metadata} metadata servers are in rack {rack}: without it, nothing is served"
        ));
    }
    warnings
}

/// If the file names racks, and they are too few to tolerate the loss of one. `machines` has their numbers of disks.
fn rack_warning(machines: &[(&Machine, usize)], profile: Profile) -> Option<String> {
    let (mut disks, mut racks, class) = (Vec::new(), Vec::new(), profile.class());
    for (node, (machine, count)) in (0..).map(NodeId::new).zip(machines) {
        racks.extend(machine.rack.clone().map(|rack| (node, rack)));
        for _ in 0..*count {
            let id = DiskId::new(disks.len() as u64);
            disks.push(Disk { id, node, class });
        }
    }
    let (racks, profile) = (Racks::from_iter(racks), closest_profile(&disks, profile)?);
    let (shards, parity) = (profile.total_shards(), profile.parity_shards());
    let sizes = racks.sizes(disks.iter());
    let fitting: usize = sizes.iter().map(|size| parity.min(*size)).sum();
    (racks.are_named() && sizes.len() > 1 && fitting < shards).then(|| {
        format!(
            "data on {class} disks does not tolerate the loss of a rack: {profile} takes {shards} disks, with at most {parity} in a rack"
        )
    })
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
