//! A table `[servers.NAME]`: a machine, with its roles, addresses, disks and rack.

use super::ROLES;
use crate::disk_folders;
use crate::toml_reader::{Lined, TomlReader};
use messages::admin::{ServerRole, is_rack_name};
use server::certificates::s3_certificate::CertificateFiles;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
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
    /// The IP address to listen on. `None`: all of them.
    pub(crate) listen: Option<IpAddr>,
    /// The IP addresses of `host`. Empty for a name until [`Self::look_up_host`] has found them.
    host_ips: Vec<IpAddr>,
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
    /// Further names in its certificate, as certificates spell them.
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

impl Ports {
    /// The port in the address that the cluster records. A gateway has none for other servers.
    pub(crate) fn recorded(&self, role: ServerRole) -> u16 {
        match role {
            ServerRole::Gateway => self.admin,
            ServerRole::Metadata | ServerRole::Storage => self.listen,
        }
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
        self.at(ports(role).recorded(role))
    }

    /// A name that is not found gets the default of IPv4.
    pub(crate) fn look_up_host(&mut self) {
        if self.listen.is_none() && self.host_ips.is_empty() {
            let found = (self.host.as_str(), 0).to_socket_addrs();
            self.host_ips = found.into_iter().flatten().map(|it| it.ip()).collect();
        }
    }

    /// The IP address that its servers listen on. By default all of IPv4, unless others reach the host only by IPv6.
    pub(crate) fn listen_ip(&self) -> IpAddr {
        let has_only_ipv6 = !self.host_ips.is_empty() && self.host_ips.iter().all(IpAddr::is_ipv6);
        let all = if has_only_ipv6 {
            Ipv6Addr::UNSPECIFIED.into()
        } else {
            Ipv4Addr::UNSPECIFIED.into()
        };
        self.listen.unwrap_or(all)
    }

    /// Whether a server that listens there is as the file says. `::` takes in IPv4, so it is always a default.
    pub(crate) fn listens_as(&self, address: &HostAddress) -> bool {
        let HostAddress::Ip(address) = address else {
            return false;
        };
        address.ip() == self.listen_ip()
            || self.listen.is_none() && address.ip() == Ipv6Addr::UNSPECIFIED
    }

    /// Whether a server that listens there can start, and is reached at `host`, as far as the file tells.
    pub(crate) fn is_reached_on(&self, address: &HostAddress) -> bool {
        let is_host = match address {
            HostAddress::Ip(address) => self.host_ips.contains(&address.ip()),
            HostAddress::Name { .. } => true,
        };
        self.listens_as(address) || self.listen.is_none() && is_host
    }

    /// The names that `join` puts into the certificates of its servers.
    pub(crate) fn certificate_names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.names.iter().cloned());
        names.insert(self.at(0).host());
        let listen = self.listen.filter(|it| !it.is_unspecified());
        names.extend(listen.map(|it| it.to_string()));
        names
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
    let host_ip = host.value.parse::<IpAddr>().ok();
    let listen = read_listen(reader, table, host_ip);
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
        host_ips: Vec::from_iter(host_ip),
        roles,
        metadata_reader,
        rack: rack.map(|rack| rack.value),
        disks: values(disks),
        spinning,
        drain: values(drain),
        names: names
            .iter()
            .map(|it| as_in_certificates(&it.value))
            .collect(),
        s3_certificate,
        leaving: reader.flag(table, "leaving"),
    }
}

fn read_listen(
    reader: &mut TomlReader<'_>,
    table: &DeTable<'_>,
    host: Option<IpAddr>,
) -> Option<IpAddr> {
    let Lined { line, value } = reader.string(table, "listen")?;
    let listen = value.parse::<IpAddr>().ok();
    match (listen, host) {
        (None, _) => reader.mistake(line, "listen must be an IP address, without a port"),
        (Some(IpAddr::V4(_)), Some(IpAddr::V6(_))) => reader.mistake(
            line,
            "host is an IPv6 address, so nobody reaches this IPv4 one; remove listen",
        ),
        _ => {}
    }
    listen
}

fn as_in_certificates(name: &str) -> String {
    name.parse::<IpAddr>()
        .map_or_else(|_| name.to_ascii_lowercase(), |ip| ip.to_string())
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
