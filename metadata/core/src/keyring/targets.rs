//! What a destruction has deleted, sealed for its receipt. The rows on a server's disk must not show these names.

use super::{KeyError, Keyring};
use bytes::Bytes;
use messages::copies::CopyHolder;
use messages::destruction::DestructionTarget;
use metadata_state::tables::DestructionRow;
use seal::access_key::{self, AccountKey, PolicyContext};
use serde::{Deserialize, Serialize};
use types::codec;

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
}

/// The object versions that had the bytes of a record after its erasure.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EqualVersions {
    pub count: u64,
    pub first: Vec<messages::records::RemainingVersion>,
}

impl Keyring {
    /// Seals a target under the ring key in use, for the number of its destruction and its place there.
    pub fn seal_target(&self, at: (u64, u32), target: &DestroyedTarget) -> Bytes {
        let sealer = AccountKey::derive(&self.current());
        let plain = codec::encode(target);
        with_context(at, |context| {
            access_key::seal_policy(&*self.provider, &sealer, context, &plain)
        })
    }

    pub(crate) fn open_target(
        &self,
        at: (u64, u32),
        sealed: &[u8],
    ) -> Result<DestroyedTarget, KeyError> {
        let plain = self.open_with_account_key(sealed, |opener| {
            with_context(at, |context| {
                access_key::open_policy(&*self.provider, opener, context, sealed)
            })
        })?;
        codec::decode(&plain).map_err(|_| KeyError::Refused)
    }
}

fn with_context<T>((number, index): (u64, u32), with: impl FnOnce(&PolicyContext<'_>) -> T) -> T {
    with(&PolicyContext {
        holder: DestructionRow::OWNER,
        name: &format!("{number}/{index}"),
    })
}
