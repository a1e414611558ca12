//! The identity of a certificate's holder.
//!
//! ```text
//! URI name   strongroom://CLUSTER/ROLE/NODE            servers read it in the certificates of their callers
//!            strongroom://CLUSTER/gateway/NODE/LABEL   of a gateway that gets keys up to a label only
//! DNS name   ROLE-NODE.CLUSTER.strongroom              callers compare it with the server that they meant
//! ```
//!
//! CLUSTER is 32 hex digits. NODE is a decimal number, and absent if the holder is no server. LABEL is the label as it
//! is shown, with hyphens for spaces.
//!
//! The DNS name is never resolved. TLS compares it, so that a caller notices if an address leads to another server.

use messages::admin::ServerRole;
use rustls::pki_types::{CertificateDer, ServerName};
use std::fmt;
use std::sync::Arc;
use types::{ClusterId, Label, NodeId};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

const SCHEME: &str = "strongroom://";
const DOMAIN: &str = "strongroom";
/// Limit of the compartments and nations in a gateway's label, because each handshake contains them.
pub const MAX_LABEL_IDS: usize = 100;

/// The role of a certificate's holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Role {
    /// A metadata server.
    Metadata,
    /// A storage server.
    Storage,
    /// An S3 gateway.
    Gateway,
    /// A person or program that runs the operator's commands.
    Operator,
    /// The holder of a token, who may ask to become a server. Its number is that of the token.
    Joiner,
    /// A program that reads the state of the cluster and changes nothing.
    Monitor,
    /// A person who reads and verifies the audit trails, and changes nothing.
    Auditor,
}

impl Role {
    const ALL: [Self; 7] = [
        Self::Metadata,
        Self::Storage,
        Self::Gateway,
        Self::Operator,
        Self::Joiner,
        Self::Monitor,
        Self::Auditor,
    ];

    /// The role's name in certificates.
    pub fn name(self) -> &'static str {
        match self {
            Self::Metadata => "metadata",
            Self::Storage => "storage",
            Self::Gateway => "gateway",
            Self::Operator => "operator",
            Self::Joiner => "joiner",
            Self::Monitor => "monitor",
            Self::Auditor => "auditor",
        }
    }
}

/// Whether a certificate may contain this name besides its identity. Names by which servers recognise each other are
/// reserved.
pub(crate) fn is_unreserved_name(name: &str) -> bool {
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    name != DOMAIN && !name.ends_with(&format!(".{DOMAIN}"))
}

impl From<ServerRole> for Role {
    fn from(role: ServerRole) -> Self {
        match role {
            ServerRole::Metadata => Self::Metadata,
            ServerRole::Storage => Self::Storage,
            ServerRole::Gateway => Self::Gateway,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The identity of a certificate's holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    pub cluster: ClusterId,
    pub role: Role,
    /// The server's id; `None` if the holder is no server.
    pub node: Option<NodeId>,
    /// The label up to which a gateway gets keys. `None`: it gets keys at every label, like all gateways before
    /// certificates had labels.
    pub label: Option<Arc<Label>>,
}

/// Why a certificate has no identity.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// It is not a certificate.
    #[error("the certificate cannot be read")]
    Unreadable,
    /// None of its names is an identity, or several are.
    #[error("the certificate names {0} identities; one is expected")]
    AmbiguousIdentity(usize),
}

impl Identity {
    pub fn server(cluster: ClusterId, role: Role, node: NodeId) -> Self {
        Self {
            cluster,
            role,
            node: Some(node),
            label: None,
        }
    }

    /// The holder's number; for a server its id. The first operator's certificate has none, and counts as 1.
    pub fn number(&self) -> u64 {
        self.node.map_or(1, NodeId::get)
    }

    /// The same server, which gets keys up to this label; `None`: at every label.
    #[must_use]
    pub fn with_label(self, label: Option<Label>) -> Self {
        let label = label.map(Arc::new);
        Self { label, ..self }
    }

    /// The identity of the first operator, without a number.
    pub fn operator(cluster: ClusterId) -> Self {
        Self {
            cluster,
            role: Role::Operator,
            node: None,
            label: None,
        }
    }

    /// Reads the identity in a certificate. TLS has already checked that it is genuine.
    ///
    /// # Errors
    /// When it cannot be read, or has not exactly one identity.
    pub fn from_certificate(certificate: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let parsed = X509Certificate::from_der(certificate);
        let (_, certificate) = parsed.map_err(|_| IdentityError::Unreadable)?;
        let names = certificate.subject_alternative_name();
        let names = names.map_err(|_| IdentityError::Unreadable)?;
        Self::from_names(names.map_or(&[][..], |names| &names.value.general_names))
    }

    /// Finds the only identity among a certificate's names.
    pub(crate) fn from_names(names: &[GeneralName<'_>]) -> Result<Self, IdentityError> {
        let found: Vec<Self> = names
            .iter()
            .filter_map(|name| match name {
                GeneralName::URI(uri) => Self::parse(uri),
                _ => None,
            })
            .collect();
        let [one] = <[Self; 1]>::try_from(found)
            .map_err(|found| IdentityError::AmbiguousIdentity(found.len()))?;
        Ok(one)
    }

    /// The identity with this URI name. Each identity has only one spelling.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix(SCHEME)?.split('/');
        let cluster = ClusterId::parse(parts.next()?)?;
        let role = parts.next()?;
        let role = Role::ALL.into_iter().find(|known| known.name() == role)?;
        let number: Option<u64> = parts.next().and_then(|number| number.parse().ok());
        let label = parts.next().map(|label| label.replace('-', " ").parse());
        let identity = Self {
            cluster,
            role,
            node: number.map(NodeId::new),
            label: label.transpose().ok()?.map(Arc::new),
        };
        (identity.has_valid_label() && identity.uri() == text).then_some(identity)
    }

    /// Only a gateway may have a label, and its length is limited.
    fn has_valid_label(&self) -> bool {
        self.label.as_ref().is_none_or(|label| {
            let ids = label.compartments.len() + label.releasability.len();
            self.role == Role::Gateway && self.node.is_some() && ids <= MAX_LABEL_IDS
        })
    }

    /// The URI name.
    pub fn uri(&self) -> String {
        let Self { cluster, role, .. } = self;
        let mut uri = format!("{SCHEME}{cluster}/{role}");
        if let Some(node) = self.node {
            uri += &format!("/{}", node.get());
        }
        if let Some(label) = &self.label {
            uri += &format!("/{}", label.to_string().replace(' ', "-"));
        }
        uri
    }

    /// The DNS name that callers check.
    ///
    /// # Panics
    /// Never: role, number and cluster are made of letters and digits.
    pub fn server_name(&self) -> ServerName<'static> {
        ServerName::try_from(self.dns_name()).expect("letters, digits, hyphens and dots")
    }

    pub(crate) fn dns_name(&self) -> String {
        let Self { cluster, role, .. } = self;
        match self.node {
            Some(node) => format!("{role}-{}.{cluster}.{DOMAIN}", node.get()),
            None => format!("{role}.{cluster}.{DOMAIN}"),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.uri())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Identities are read as they were written, and no other text is read as one.
    #[test]
    fn names_are_read_strictly() {
        let cluster = ClusterId::new([0xab; 16]);
        let second = Identity::server(cluster, Role::Metadata, NodeId::new(2));
        let operator = Identity::operator(cluster);
        for identity in [&second, &operator] {
            assert_eq!(Identity::parse(&identity.uri()).as_ref(), Some(identity));
        }
        assert_eq!(
            second.uri(),
            format!("strongroom://{}/metadata/2", "ab".repeat(16))
        );
        let good = second.uri();
        for bad in [
            "",
            "strongroom://",
            &good.replace("strongroom", "http"),
            &good.replace("metadata", "root"),
            &good.replace("/2", "/02"),
            &good.replace("/2", "/+2"),
            &good.replace("/2", "/"),
            &format!("{good}/3"),
            &good.replace("abab", "ABAB"),
        ] {
            assert_eq!(Identity::parse(bad), None, "{bad}");
        }
    }

    /// The label of a gateway is read in one spelling only. Other roles have none, and its length is limited.
    #[test]
    fn labels_are_read_strictly() {
        let cluster = ClusterId::new([0xab; 16]);
        let gateway = Identity::server(cluster, Role::Gateway, NodeId::new(7));
        let of = |compartments: std::ops::Range<u32>| Label {
            level: 2,
            compartments: compartments.collect(),
            releasability: [7].into(),
        };
        let secret = gateway.clone().with_label(Some(of(3..5)));
        let good = secret.uri();
        let label = "level-2-compartments-3,4-released-to-7";
        assert_eq!(good, format!("{}/{label}", gateway.uri()));
        assert_eq!(Identity::parse(&good).as_ref(), Some(&secret));
        assert_eq!(
            secret.dns_name(),
            gateway.dns_name(),
            "callers need not know it"
        );
        for bad in [
            good.replace("gateway", "storage"),
            good.replace("3,4", "4,3"),
            good.replace("3,4", "3,3,4"),
            good.replace("3,4", "3,+4"),
            good.replace("level-2", "level-02"),
            good.replace("level-2", "level 2"),
            good.replace(label, ""),
            good.replace("/7/", "/"),
            format!("{good}/"),
        ] {
            assert_eq!(Identity::parse(&bad), None, "{bad}");
        }
        let most = u32::try_from(MAX_LABEL_IDS).unwrap();
        for (ids, read) in [(most - 1, true), (most, false)] {
            let long = gateway.clone().with_label(Some(of(0..ids)));
            assert_eq!(Identity::parse(&long.uri()).is_some(), read, "{ids}");
        }
    }
}
