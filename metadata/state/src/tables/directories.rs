//! Rows of directories. Their settings and rules are sealed, in [`SITE_SECRETS`](super::SITE_SECRETS).

use messages::directories::{Directory, MappingRule};
use messages::metadata::WallTime;
use messages::sign_in::DirectoryOffer;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::{Label, codec};

/// A directory. The row's key is its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryRow {
    pub mapping: Mapping,
    /// The operators who last approved a change that needed two.
    pub approved_by: [u64; 2],
    pub changed: WallTime,
    /// Sessions and logins count only in the epoch in which they began. It never has an earlier value again.
    pub epoch: u64,
    /// How often people were signed out. A session has the count from before its proof was verified.
    pub sign_outs: u64,
    /// When somebody was last signed out.
    pub last_sign_out: Option<WallTime>,
    /// Nobody's tokens from before this time count.
    pub tokens_after: Option<WallTime>,
}

/// What the log has to know of a [`Directory`] without opening it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mapping {
    pub offer: DirectoryOffer,
    /// Of all but its rules.
    pub settings: MappingDigest,
    pub rules: Vec<MappingDigest>,
    /// Its highest labels and those of its rules, each once.
    pub labels: Vec<Label>,
}

/// The last sign-out of a person. The row's key is the name of the directory, and [`SignOutRow::person`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOutRow {
    /// [`DirectoryRow::sign_outs`] afterwards.
    pub number: u64,
    pub at: WallTime,
    /// The cluster time from which no login is left that it ends.
    pub needed_until_ms: u64,
}

impl SignOutRow {
    /// What stands for a person in rows and sessions. An operator may type the name in another letter case.
    pub fn person(name: &str) -> String {
        name.to_lowercase()
    }
}

/// The label that the jobs of a person get while they ask for none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobLabelRow {
    pub label: Label,
    /// In cluster time.
    pub until_ms: u64,
}

impl JobLabelRow {
    /// For a person of a directory who asks for this role, at a gateway with this label.
    pub fn key(identity: &str, role: Option<&str>, gateway: Option<&Label>) -> String {
        let digest = MappingDigest::of(&(SignOutRow::person(identity), role, gateway));
        digest.0.map(|byte| format!("{byte:02x}")).concat()
    }
}

/// SHA-256 of an encoded part of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MappingDigest(#[serde(with = "serde_bytes")] pub [u8; 32]);

impl MappingDigest {
    fn of(part: &impl Serialize) -> Self {
        Self(Sha256::digest(codec::encode(part)).into())
    }

    pub fn of_rule(rule: &MappingRule) -> Self {
        Self::of(rule)
    }
}

impl Mapping {
    pub fn of(directory: &Directory) -> Self {
        let mut settings = directory.clone();
        let rules = std::mem::take(&mut settings.rules);
        let mut labels = Vec::new();
        let of_rules = rules.iter().map(|rule| &rule.label);
        for label in directory.highest_labels.iter().chain(of_rules) {
            if !labels.contains(label) {
                labels.push(label.clone());
            }
        }
        Self {
            offer: directory.offer(),
            settings: MappingDigest::of(&settings),
            rules: rules.iter().map(MappingDigest::of_rule).collect(),
            labels,
        }
    }

    /// Stands for the whole directory.
    pub fn digest(&self) -> MappingDigest {
        MappingDigest::of(&(self.settings, &self.rules))
    }

    /// Whether it gives nobody anything that `approved` does not give them.
    pub fn is_within(&self, approved: &Self) -> bool {
        self.settings == approved.settings
            && self.rules.iter().all(|rule| approved.rules.contains(rule))
    }
}
