//! The configuration of a haproxy that passes TLS through to the gateways of a file, with the PROXY protocol.

use super::description::{ClusterDescription, ports};
use anyhow::{Context, Result, ensure};
use gateway::ProxyMode;
use messages::admin::ServerRole;
use std::net::{IpAddr, SocketAddr};

const TEMPLATE: &str = include_str!("haproxy.cfg");

/// `source` is the address from which haproxy connects. `None`: its machine chooses.
pub(super) fn configuration(wanted: &ClusterDescription, source: Option<IpAddr>) -> Result<String> {
    let balancer = wanted.load_balancer.as_ref();
    let balancer = balancer.filter(|it| !it.addresses.is_empty()).context(
        "the file names no load balancer, so gateways would refuse haproxy; add the table [load_balancer] with its addresses",
    )?;
    ensure!(
        balancer.mode == ProxyMode::ProxyProtocol,
        "the file has proxy_mode = \"headers\", but this haproxy sends the PROXY protocol; remove proxy_mode"
    );
    let source = match source {
        Some(source) => {
            ensure!(
                balancer.has_address(source),
                "--source {source} is none of the addresses in [load_balancer]; add it there"
            );
            format!(" source {}", SocketAddr::new(source, 0))
        }
        None => String::new(),
    };
    let (listen, ports) = (balancer.listen, ports(ServerRole::Gateway));
    let both_families = listen.is_ipv6() && listen.ip().is_unspecified();
    let listen = format!("{listen}{}", if both_families { " v4v6" } else { "" });
    let mut text = TEMPLATE
        .trim_end()
        .replace("{listen}", &listen)
        .replace("{health}", &ports.health.to_string())
        .replace("{source}", &source);
    // A host has only characters that haproxy allows in a name. The name of a machine may have any.
    for machine in wanted.with_role(ServerRole::Gateway) {
        let (host, address) = (&machine.host, machine.at(ports.listen));
        text.push_str(&format!("\n    server {host} {address}"));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    const SERVERS: &str = "[servers.one]\nroles = ['gateway', 'metadata']\n\
        [servers.two]\nhost = 'fd00::2'\nroles = ['gateway', 'storage']\ndisks = ['/a']\n\
        [servers.old]\nroles = ['gateway']\nleaving = true\n";

    fn written(table: &str, source: &str) -> Result<String> {
        let wanted = ClusterDescription::parse(&format!("{SERVERS}{table}"), Path::new("."));
        configuration(&wanted.unwrap(), source.parse().ok())
    }

    /// `cargo xtask proxies` runs the configuration.
    #[test]
    fn every_gateway_that_stays_gets_connections() {
        let table = "[load_balancer]\naddresses = ['10.0.1.0/24']\nlisten = '[::]:8443'";
        let text = written(table, "10.0.1.7").unwrap();
        assert!(text.contains("bind [::]:8443 v4v6\n"), "{text}");
        assert!(text.contains("check port 9002 "), "{text}");
        assert!(!text.contains("    timeout client-fin"), "{text}");
        let end = "send-proxy-v2 source 10.0.1.7:0\n    server one one:9443\n    server fd00::2 [fd00::2]:9443";
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn no_configuration_is_written_that_gateways_would_refuse() {
        for (table, source) in [
            ("", ""),
            ("[load_balancer]\naddresses = []", ""),
            ("[load_balancer]\naddresses = ['10.0.1.1']", "10.0.1.2"),
            (
                "[load_balancer]\naddresses = ['10.0.1.1']\nproxy_mode = 'headers'",
                "",
            ),
        ] {
            assert!(written(table, source).is_err(), "{table}");
        }
    }
}
