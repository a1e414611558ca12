//! A table `[servers.NAME]`: a machine, with its roles, addresses, disks and rack.

use super::ROLES;
use crate::disk_folders;
use crate::toml_reader::{Lined, TomlReader};
use messages::admin::{ServerRole, is_rack_name};
use server::certificates::s3_certificate::CertificateFiles;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use toml::de::DeTable;
use types::HostAddress;
use types::host_address::is_host_name;
use types::profile::DiskClass;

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
    pub(crate) fn class_of(&self, folder: &String) -> DiskClass {
        match self.spinning.contains(folder) {
            true => DiskClass::Spinning,
            false => DiskClass::Flash,
        }
    }

    pub(crate) fn folders(&self, class: DiskClass) -> Vec<&str> {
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

pub(super) fn read(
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
