//! Whose a login is, and what it may do. Neither changes under a running job: its ranks would lose their data, or write
//! what they hold to a lower label. This module does no I/O.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;
use types::label_catalogue::fold;
use types::spelling::composed;

/// Enough to tell a person's own logins apart. A fingerprint is no secret, and proves nothing.
const FINGERPRINT_BYTES: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Holder {
    /// The address of S3.
    pub(super) store: String,
    /// As `DIRECTORY:NAME`.
    pub(super) person: String,
    pub(super) role: String,
    pub(super) label: String,
}

/// What the person has typed for the holder's name and label. Both have several spellings, which only the store knows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Spellings {
    pub(super) user: Option<String>,
    pub(super) label: Option<String>,
}

/// Whether a name is the holder's `own`, or the spelling that was `typed` for it.
pub(super) fn is_spelling(name: &str, own: &str, typed: Option<&str>) -> bool {
    let is_same = |known: &str| fold(&composed(known)) == fold(&composed(name));
    is_same(own) || typed.is_some_and(is_same)
}

impl Holder {
    pub(super) fn directory_and_name(&self) -> (&str, &str) {
        self.person.split_once(':').unwrap_or_default()
    }

    /// Stands for all fields in a profile. Names would need quotes that not all SDKs read alike.
    pub(super) fn fingerprint(&self) -> String {
        let fields = [&self.store, &self.person, &self.role, &self.label];
        let digest = Sha256::digest(fields.map(String::as_str).join("\0"));
        hex::encode(&digest[..FINGERPRINT_BYTES])
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} at {}, with the role {} and the label {}",
            self.person, self.store, self.role, self.label
        )
    }
}
