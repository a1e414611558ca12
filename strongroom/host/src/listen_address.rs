//! The addresses that a process listens on. A host name is looked up once, at the start.

use anyhow::{Context, Result};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use types::HostAddress;

/// The IP address of the configuration key `key`. A name that has several gives one that other machines reach, if there
/// is one, and IPv4 before IPv6.
pub async fn listen_address(key: &str, address: &HostAddress) -> Result<SocketAddr> {
    let (name, port) = match address {
        HostAddress::Ip(address) => return Ok(*address),
        HostAddress::Name { name, port } => (name, port),
    };
    let found = tokio::net::lookup_host((name.as_str(), *port)).await;
    let found = found.with_context(|| {
        format!("{key} is {address}, but the host name {name} cannot be looked up")
    })?;
    let found = first(key, address, found.collect())?;
    if found.ip().is_loopback() && name != "localhost" {
        tracing::warn!(
            "{key} is {address}, which is {found} on this machine: others cannot connect to it. Listen on 0.0.0.0:{port}, \
             or correct /etc/hosts"
        );
    }
    Ok(found)
}

/// The same for a key that may be unset.
pub async fn optional_listen_address(
    key: &str,
    address: Option<&HostAddress>,
) -> Result<Option<SocketAddr>> {
    match address {
        Some(address) => listen_address(key, address).await.map(Some),
        None => Ok(None),
    }
}

/// An address to connect to: the loopback one if the server listens on every interface.
pub fn connectable(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(v4) if v4.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, v4.port()).into(),
        SocketAddr::V6(v6) if v6.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, v6.port()).into(),
        other => other,
    }
}

fn first(key: &str, address: &HostAddress, mut found: Vec<SocketAddr>) -> Result<SocketAddr> {
    found.sort_by_key(|found| (found.ip().is_loopback(), found.is_ipv6()));
    let first = found.into_iter().next();
    first.with_context(|| format!("{key} is {address}, but this name has no IP address"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of a name's addresses, one that others reach is taken.
    #[test]
    fn others_reach_the_address() {
        let name: HostAddress = "a:1".parse().unwrap();
        let all = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect();
        for (found, taken) in [
            (&["127.0.1.1:1", "10.0.0.4:1"][..], "10.0.0.4:1"),
            (&["[::1]:1", "127.0.0.1:1"], "127.0.0.1:1"),
            (&["127.0.0.1:1", "[fd00::1]:1"], "[fd00::1]:1"),
        ] {
            let first = first("listen", &name, all(found)).unwrap();
            assert_eq!(first.to_string(), taken);
        }
        let refused = first("listen", &name, Vec::new()).unwrap_err().to_string();
        assert_eq!(refused, "listen is a:1, but this name has no IP address");
    }
}
