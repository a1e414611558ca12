//! Which certificates of the cluster's authority are admitted.
//!
//! Every metadata server has the authority's private key. So does anybody who has the folder of a removed metadata
//! server, and could issue certificates with it. Therefore the metadata servers register the public keys that they have
//! admitted, and report them to every server. Certificates with other keys are refused.

use super::metadata::WallTime;
use serde::{Deserialize, Serialize};
use std::fmt;

/// SHA-256 of a public key, as it is encoded in certificates.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KeyDigest(#[serde(with = "serde_bytes")] pub [u8; 32]);

impl fmt::Display for KeyDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for KeyDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The role of a registered certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CertificateRole {
    /// An operator, who may do everything that operators do.
    Operator,
    /// A monitor, who may read the state of the cluster.
    Monitor,
    /// A storage server.
    Storage,
    Gateway,
    /// A server that joins with a token. The holder's number is that of the token.
    Joiner,
    /// A metadata server.
    Metadata,
    /// An auditor, who may read and verify the audit trails.
    Auditor,
}

impl CertificateRole {
    /// Whether its holders are people or their programs, which may have several certificates.
    pub fn is_person(self) -> bool {
        matches!(self, Self::Operator | Self::Monitor | Self::Auditor)
    }
}

/// A registered certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateInfo {
    pub role: CertificateRole,
    /// The number of its holder. For a server, its id.
    pub number: u64,
    /// Its public key.
    pub key: KeyDigest,
    /// When it was registered.
    pub noted: WallTime,
    /// When it expires.
    pub expires: WallTime,
    /// When it was withdrawn.
    pub withdrawn: Option<WallTime>,
}

/// The certificates that are admitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateAllowlist {
    /// Holders with registered certificates.
    pub holders: Vec<AllowedHolder>,
    /// For these roles, only the listed holders are admitted. For other roles, every genuine certificate is admitted,
    /// and is registered when it is first used.
    pub closed: Vec<CertificateRole>,
}

/// One holder, and the keys that are admitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowedHolder {
    pub role: CertificateRole,
    pub number: u64,
    /// The registered keys that were not withdrawn.
    pub keys: Vec<KeyDigest>,
    /// Whether other keys are admitted as well, and registered when they are first used.
    pub others: bool,
}
