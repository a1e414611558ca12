//! Where a server can be reached: an IP address or a host name, and a port.
//!
//! A name is kept as it was written. Whoever connects looks it up each time, so that a server is found again after its IP
//! address has changed.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// Longest host name (RFC 1035).
const MAX_NAME: usize = 253;
/// Longest part of a host name between two dots.
const MAX_PART: usize = 63;

/// An address such as `10.0.0.1:9011`, `[fd00::1]:9011` or `storage1.example.org:9011`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostAddress {
    /// An IP address and a port.
    Ip(SocketAddr),
    /// A host name and a port.
    Name {
        /// The name, in lower case.
        name: String,
        port: u16,
    },
}

/// Why a text is not an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HostAddressError {
    /// There is no port at its end.
    #[error("it needs a port, as in storage1.example.org:9100 or 10.0.0.4:9100")]
    NoPort,
    /// What stands before the port is no host.
    #[error("it is neither an IP address nor a host name, followed by a port")]
    NoHost,
}

impl HostAddress {
    pub fn port(&self) -> u16 {
        match self {
            Self::Ip(address) => address.port(),
            Self::Name { port, .. } => *port,
        }
    }

    /// The host without the port, as certificates name it.
    pub fn host(&self) -> String {
        match self {
            Self::Ip(address) => address.ip().to_string(),
            Self::Name { name, .. } => name.trim_end_matches('.').to_owned(),
        }
    }

    /// Whether it stands for every address of a machine, as `0.0.0.0` does. Nobody can connect to that.
    pub fn is_unspecified(&self) -> bool {
        matches!(self, Self::Ip(address) if address.ip().is_unspecified())
    }
}

/// Whether a text is a host name. Names that end like an IPv4 address are none: `10.0.0.400` is a mistake.
pub fn is_host_name(text: &str) -> bool {
    let text = text.strip_suffix('.').unwrap_or(text);
    let is_part = |part: &str| {
        let inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        (1..=MAX_PART).contains(&part.len())
            && part.bytes().all(inner)
            && !part.starts_with('-')
            && !part.ends_with('-')
    };
    let last = text.rsplit('.').next().unwrap_or_default();
    text.len() <= MAX_NAME
        && text.split('.').all(is_part)
        && !last.bytes().all(|byte| byte.is_ascii_digit())
}

impl FromStr for HostAddress {
    type Err = HostAddressError;

    fn from_str(text: &str) -> Result<Self, HostAddressError> {
        if let Ok(address) = text.parse() {
            return Ok(Self::Ip(address));
        }
        if text.parse::<IpAddr>().is_ok() {
            return Err(HostAddressError::NoPort);
        }
        let (name, port) = text.rsplit_once(':').ok_or(HostAddressError::NoPort)?;
        let digits = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
        let port = port.parse().ok().filter(|_| digits);
        let port = port.ok_or(HostAddressError::NoPort)?;
        match is_host_name(name) {
            true => Ok(Self::Name {
                name: name.to_ascii_lowercase(),
                port,
            }),
            false => Err(HostAddressError::NoHost),
        }
    }
}

impl fmt::Display for HostAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(address) => address.fmt(f),
            Self::Name { name, port } => write!(f, "{name}:{port}"),
        }
    }
}

impl From<SocketAddr> for HostAddress {
    fn from(address: SocketAddr) -> Self {
        Self::Ip(address)
    }
}

impl Serialize for HostAddress {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for HostAddress {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let address = text.parse();
        address.map_err(|error| serde::de::Error::custom(format_args!("{text:?}: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whatever was an address before still is, and reads the same. A mistake in an IP address is not taken for a name.
    #[test]
    fn names_and_ip_addresses_are_read() {
        for (text, host, port) in [
            ("10.0.0.4:9100", "10.0.0.4", 9100),
            ("[::1]:0", "::1", 0),
            ("localhost:1", "localhost", 1),
            ("Storage-1.Example.org:9100", "storage-1.example.org", 9100),
            ("storage_1:65535", "storage_1", 65535),
            ("4node.example:9100", "4node.example", 9100),
            (
                "metadata-0.strongroom.svc.:9011",
                "metadata-0.strongroom.svc",
                9011,
            ),
        ] {
            let address: HostAddress = text.parse().unwrap();
            assert_eq!((address.host().as_str(), address.port()), (host, port));
            assert_eq!(address.to_string(), text.to_ascii_lowercase());
            assert_eq!(address.to_string().parse(), Ok(address));
        }
        for (text, error) in [
            ("", HostAddressError::NoPort),
            ("here", HostAddressError::NoPort),
            ("10.0.0.4", HostAddressError::NoPort),
            ("::1", HostAddressError::NoPort),
            ("here:", HostAddressError::NoPort),
            ("here:+1", HostAddressError::NoPort),
            ("here:65536", HostAddressError::NoPort),
            (":9100", HostAddressError::NoHost),
            ("10.0.0.400:9100", HostAddressError::NoHost),
            ("a..b:9100", HostAddressError::NoHost),
            ("-a:9100", HostAddressError::NoHost),
            ("a b:9100", HostAddressError::NoHost),
            ("https://a:9100", HostAddressError::NoHost),
        ] {
            assert_eq!(text.parse::<HostAddress>(), Err(error), "{text}");
        }
    }
}
