//! A list of servers, as configuration files and flags write it.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::str::FromStr;
use types::{HostAddress, IdError, NodeId};

/// Servers and where they listen: `id = "address"` in a file, `ID=ADDRESS,…` elsewhere.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "toml::Table", into = "BTreeMap<String, HostAddress>")]
pub struct ServerAddresses(pub BTreeMap<NodeId, HostAddress>);

impl From<ServerAddresses> for BTreeMap<String, HostAddress> {
    fn from(servers: ServerAddresses) -> Self {
        let text = |(id, address): (NodeId, HostAddress)| (id.get().to_string(), address);
        servers.0.into_iter().map(text).collect()
    }
}

impl TryFrom<toml::Table> for ServerAddresses {
    type Error = String;

    fn try_from(table: toml::Table) -> Result<Self, String> {
        // `join` ends a file with this table, so an appended key lands in it.
        for key in table.keys() {
            key.parse::<NodeId>().map_err(|error| {
                format!("{error}; if {key} is a setting, move it above this table")
            })?;
        }
        let raw = BTreeMap::<String, HostAddress>::deserialize(table);
        Self::try_from(raw.map_err(|error| error.to_string())?)
    }
}

impl TryFrom<BTreeMap<String, HostAddress>> for ServerAddresses {
    type Error = String;

    fn try_from(raw: BTreeMap<String, HostAddress>) -> Result<Self, String> {
        let parse = |(id, address): (String, HostAddress)| {
            let id: Result<NodeId, IdError> = id.parse();
            id.map(|id| (id, address))
                .map_err(|error| error.to_string())
        };
        raw.into_iter()
            .map(parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl FromStr for ServerAddresses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |pair: &str| {
            let (id, address) = pair.split_once('=')?;
            Some((id.trim().parse().ok()?, address.trim().parse().ok()?))
        };
        let pairs = text.split(',').map(|pair| {
            parse(pair)
                .ok_or_else(|| format!("{pair:?} is not ID=ADDRESS, such as 4=10.0.0.4:9100"))
        });
        pairs.collect::<Result<_, _>>().map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A list of servers reads the same from a file and from a variable. What is not an address is refused.
    #[test]
    fn server_lists_are_read() {
        #[derive(Deserialize)]
        struct File {
            storage: ServerAddresses,
        }
        let file: File =
            toml::from_str("[storage]\n4 = \"10.0.0.4:9100\"\n5 = \"[::1]:9100\"\n6 = \"store6.example.org:9100\"\n").unwrap();
        let from_variable: ServerAddresses =
            "4=10.0.0.4:9100, 5=[::1]:9100, 6=store6.example.org:9100"
                .parse()
                .unwrap();
        assert_eq!(file.storage, from_variable);
        assert!(from_variable.0.into_keys().eq([4, 5, 6].map(NodeId::new)));
        for bad in [
            "",
            "4",
            "4=",
            "x=10.0.0.4:9100",
            "4=10.0.0.4",
            "4=10.0.0.4:9100,",
        ] {
            assert!(bad.parse::<ServerAddresses>().is_err(), "{bad}");
        }
        let appended = toml::from_str::<File>("[storage]\naudit = true\n").err();
        assert!(appended.unwrap().to_string().contains("move it above"));
        assert!(toml::from_str::<File>("[storage]\nfour = \"10.0.0.4:9100\"\n").is_err());
    }
}
