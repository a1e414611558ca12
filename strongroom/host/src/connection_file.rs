//! The connection file, `profile.toml`: how the commands of an operator reach the cluster.

use crate::files::{self, FileAccess};
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use types::HostAddress;

/// The addresses of a cluster, and the certificate of its operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConnectionFile {
    /// Admin addresses of servers of any role. One that answers is enough to find the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "one_or_more")]
    pub admin: Vec<HostAddress>,
    /// The certificate of the cluster's authority.
    pub ca: PathBuf,
    /// The operator's key and certificate in one PEM file.
    pub operator: PathBuf,
    /// Addresses of metadata servers, by id. Commands keep them up to date.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, HostAddress>,
}

impl ConnectionFile {
    pub fn write(&self, path: &Path) -> Result<()> {
        files::write(path, toml::to_string(self)?.as_bytes(), FileAccess::Public)
    }

    pub fn read(path: &Path) -> Result<Self> {
        let text = fs::read_to_string(path).with_context(|| {
            format!(
                "reading {}; name the connection file of your cluster with --cluster FILE",
                path.display()
            )
        })?;
        toml::from_str(&text).with_context(|| format!("in {}", path.display()))
    }
}

/// One address is a text, as in earlier versions; several are a list.
mod one_or_more {
    use serde::de::{Error, SeqAccess, Visitor};
    use serde::{Deserializer, Serialize, Serializer};
    use std::fmt;
    use types::HostAddress;

    pub(crate) fn serialize<S: Serializer>(all: &[HostAddress], to: S) -> Result<S::Ok, S::Error> {
        match all {
            [one] => one.serialize(to),
            all => all.serialize(to),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<HostAddress>, D::Error> {
        from.deserialize_any(Addresses)
    }

    struct Addresses;

    impl<'de> Visitor<'de> for Addresses {
        type Value = Vec<HostAddress>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an address, such as \"10.0.0.9:9001\", or a list of them")
        }

        fn visit_str<E: Error>(self, one: &str) -> Result<Self::Value, E> {
            let one = one
                .parse()
                .map_err(|error| E::custom(format!("{one:?}: {error}")));
            one.map(|one| vec![one])
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let mut all = Vec::new();
            while let Some(one) = list.next_element()? {
                all.push(one);
            }
            Ok(all)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection file has any number of admin addresses. What is not an address is refused.
    #[test]
    fn a_file_names_one_address_or_several() {
        let rest = "ca = \"ca.pem\"\noperator = \"operator.pem\"\n";
        for (line, count) in [
            ("", 0),
            ("admin = \"10.0.0.1:9001\"\n", 1),
            ("admin = [\"10.0.0.1:9001\", \"[::1]:9001\"]\n", 2),
            ("admin = \"gateway1.example.org:9001\"\n", 1),
        ] {
            let text = format!("{line}{rest}");
            let file: ConnectionFile = toml::from_str(&text).unwrap();
            assert_eq!(file.admin.len(), count, "{text}");
            assert_eq!(toml::to_string(&file).unwrap(), text);
        }
        for wrong in [
            "admin = \"here\"\n",
            "admin = [\"here\"]\n",
            "admin = 9001\n",
        ] {
            let refused = toml::from_str::<ConnectionFile>(&format!("{wrong}{rest}"));
            assert!(refused.is_err(), "{wrong}");
        }
    }
}
