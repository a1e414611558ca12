//! Reads the table `[load_balancer]`.

use crate::description::{ConfigKey, Machine};
use crate::toml_reader::{Lined, TomlReader};
use gateway::{ProxyMode, ProxyNetwork};
use messages::admin::ServerRole;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use toml::de::DeTable;

const DEFAULT_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 443);

/// The load balancers before the gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoadBalancer {
    /// From where they connect to the gateways. Empty: the gateways trust no proxy.
    pub(crate) addresses: Vec<ProxyNetwork>,
    pub(crate) mode: ProxyMode,
    /// Where haproxy listens.
    pub(crate) listen: SocketAddr,
}

/// `None`: the file has no such table, and the gateways trust whom they have trusted.
pub(super) fn read<'a>(reader: &mut TomlReader<'a>, root: &DeTable<'a>) -> Option<LoadBalancer> {
    let table = reader.table(root, "load_balancer")?;
    reader.only(table, &["addresses", "proxy_mode", "listen"]);
    if !table.contains_key("addresses") {
        let line = reader.line(root.get("load_balancer")?.span());
        let text =
            "load_balancer has no addresses; list those from which it connects to the gateways";
        reader.mistake(line, text);
    }
    let mut balancer = LoadBalancer {
        addresses: Vec::new(),
        mode: ProxyMode::ProxyProtocol,
        listen: DEFAULT_LISTEN,
    };
    for Lined { line, value } in reader.strings(table, "addresses") {
        match value.parse::<ProxyNetwork>() {
            Ok(network) => balancer.addresses.push(network),
            Err(error) => reader.mistake(line, format!("addresses: {error}")),
        }
    }
    if let Some(Lined { line, value }) = reader.string(table, "proxy_mode") {
        match value.parse::<ProxyMode>() {
            Ok(mode) => balancer.mode = mode,
            Err(error) => reader.mistake(line, format!("proxy_mode: {error}")),
        }
    }
    if let Some(Lined { line, value }) = reader.string(table, "listen") {
        match value.parse::<SocketAddr>() {
            Ok(_) if balancer.mode == ProxyMode::Headers => reader.mistake(
                line,
                "listen is for the configuration of haproxy, which sends no headers; remove listen or proxy_mode",
            ),
            Ok(listen) if listen.port() != 0 => balancer.listen = listen,
            _ => reader.mistake(line, "listen must be an IP address and a port, such as 0.0.0.0:443"),
        }
    }
    Some(balancer)
}

impl LoadBalancer {
    pub(crate) fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|it| it.contains(address))
    }

    /// What a gateway's configuration must have.
    pub(crate) fn gateway_keys(&self) -> [ConfigKey; 2] {
        let addresses = Vec::from_iter(self.addresses.iter().map(ToString::to_string));
        let trusts = !addresses.is_empty();
        [
            ("trusted_proxies", trusts.then(|| addresses.into())),
            ("proxy_mode", trusts.then(|| self.mode.to_string().into())),
        ]
    }

    pub(super) fn warnings(&self, machines: &[Machine]) -> Vec<String> {
        let passes_tls = !self.addresses.is_empty() && self.mode == ProxyMode::ProxyProtocol;
        let mut warnings = Vec::new();
        for machine in machines.iter().filter(|machine| !machine.leaving) {
            let name = &machine.name;
            if machine
                .host
                .parse::<IpAddr>()
                .is_ok_and(|host| self.has_address(host))
            {
                warnings.push(format!(
                    "{name} has an address of the load balancer: gateways refuse its other S3 clients, such as replication, and \
                     believe any of its programs that names a client. Give the load balancer an address of its own"
                ));
            }
            let has_only_its_host = machine.names.is_empty() && machine.s3_certificate.is_none();
            if passes_tls && has_only_its_host && machine.roles.contains(&ServerRole::Gateway) {
                warnings.push(format!(
                    "clients of the load balancer see the certificate of {name}, which names only that server; give it names or s3_cert"
                ));
            }
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use crate::description::ClusterDescription;
    use std::path::Path;

    /// Each mistake in the table is named, and so is what would fail only for clients.
    #[test]
    fn the_table_is_checked() {
        let server = "[servers.one]\nhost = '10.0.0.1'\nroles = ['metadata', 'storage', 'gateway']\ndisks = ['/a']";
        for (table, expected) in [
            ("", "mistake: load_balancer has no addresses"),
            ("addresses = ['balancer']", "mistake: addresses"),
            ("addresses = []\nproxy_mode = 'both'", "mistake: proxy_mode"),
            ("addresses = []\nlisten = '443'", "mistake: listen must"),
            (
                "addresses = []\nproxy_mode = 'headers'\nlisten = '[::]:443'",
                "mistake: listen is",
            ),
            ("addresses = ['10.0.0.0/24']", "an address of its own"),
            ("addresses = ['10.0.1.1']", "names or s3_cert"),
        ] {
            let text = format!("{server}\n[load_balancer]\n{table}");
            let found = match ClusterDescription::parse(&text, Path::new(".")) {
                Ok(wanted) => wanted.warnings.concat(),
                Err(mistakes) => format!("mistake: {}", mistakes[0].text),
            };
            assert!(found.contains(expected), "{table}: {found}");
        }
    }
}
