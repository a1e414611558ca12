//! What a destruction has deleted, sealed for its receipt. The rows on a server's disk must not show these names.

use super::{KeyError, Keyring};
use bytes::Bytes;
use messages::copies::CopyHolder;
use messages::destruction::DestructionTarget;
use messages::takedown::SumFinding;
use metadata_state::tables::DestructionRow;
use seal::access_key::{self, AccountKey, PolicyContext};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use types::{BucketId, codec};

/// What is sealed. Rows stay for ever, so fields are only added.
#[derive(Serialize, Deserialize)]
pub struct DestroyedTarget {
    pub target: DestructionTarget,
    /// Buckets that have copies of it.
    pub copies: Vec<CopyHolder>,
    /// Whether these are all that are recorded.
    pub is_complete: bool,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub equal: EqualVersions,
    /// Buckets from which a copy of it may have left for another site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sent: Vec<BucketId>,
    /// As in [`TargetFinding`](messages::records::TargetFinding), like the next one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<messages::resolution::ResolvedName>,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub has_more_names: bool,
    /// Whether an object of its length could not be compared with it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_uncompared: bool,
}

impl From<DestructionTarget> for DestroyedTarget {
    fn from(target: DestructionTarget) -> Self {
        Self {
            target,
            copies: Vec::new(),
            is_complete: false,
            equal: EqualVersions::default(),
            sent: Vec::new(),
            names: Vec::new(),
            has_more_names: false,
            is_uncompared: false,
        }
    }
}

/// All that a destruction names. A list is sealed in parts of this form.
#[derive(Default, Serialize, Deserialize)]
pub struct NamedTargets {
    /// In the order of their places.
    pub targets: Vec<DestroyedTarget>,
    pub sums: Vec<SumFinding>,
    /// Object versions that could not be compared with the sums.
    pub not_checked: u64,
}

/// The object versions that had the bytes of a record after its erasure.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EqualVersions {
    pub count: u64,
    /// Those in the bucket of the record come first.
    pub first: Vec<messages::records::RemainingVersion>,
}

impl Keyring {
    /// Seals a target under the ring key in use, for the number of its destruction and its place there.
    pub fn seal_target(&self, at: (u64, u32), target: &impl Serialize) -> Bytes {
        self.seal_encoded_target(at, &codec::encode(target))
    }

    pub(super) fn seal_encoded_target(&self, at: (u64, u32), plain: &[u8]) -> Bytes {
        let sealer = AccountKey::derive(&self.current());
        with_context(at, |context| {
            access_key::seal_policy(&*self.provider, &sealer, context, plain)
        })
    }

    pub(crate) fn open_target<T: DeserializeOwned>(
        &self,
        at: (u64, u32),
        sealed: &[u8],
    ) -> Result<T, KeyError> {
        codec::decode(&self.open_encoded_target(at, sealed)?).map_err(|_| KeyError::Refused)
    }

    pub(super) fn open_encoded_target(
        &self,
        at: (u64, u32),
        sealed: &[u8],
    ) -> Result<zeroize::Zeroizing<Vec<u8>>, KeyError> {
        self.open_with_account_key(sealed, |opener| {
            with_context(at, |context| {
                access_key::open_policy(&*self.provider, opener, context, sealed)
            })
        })
    }
}

fn with_context<T>((number, index): (u64, u32), with: impl FnOnce(&PolicyContext<'_>) -> T) -> T {
    with(&PolicyContext {
        holder: DestructionRow::OWNER,
        name: &format!("{number}/{index}"),
    })
}
