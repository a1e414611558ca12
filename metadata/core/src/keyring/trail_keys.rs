//! Keys of audit trails whose files have moved to a store. They are sealed like policies.

use super::{KeyError, Keyring};
use bytes::Bytes;
use metadata_state::tables::TrailAnchorRow;
use seal::StorageKey;
use seal::access_key::{self, AccountKey, PolicyContext};
use types::NodeId;

impl Keyring {
    /// Seals the key of a server's trail under the ring key in use.
    pub fn seal_trail_key(&self, server: NodeId, key: &StorageKey) -> Bytes {
        let (sealer, name) = (
            AccountKey::derive(&self.current()),
            server.get().to_string(),
        );
        access_key::seal_policy(&*self.provider, &sealer, &context(&name), key.expose())
    }

    pub fn open_trail_key(&self, server: NodeId, sealed: &[u8]) -> Result<StorageKey, KeyError> {
        let name = server.get().to_string();
        let key = self.open_with_account_key(sealed, |opener| {
            access_key::open_policy(&*self.provider, opener, &context(&name), sealed)
        })?;
        let key = key[..].try_into().map_err(|_| KeyError::Refused)?;
        Ok(StorageKey::new(key))
    }
}

fn context(name: &str) -> PolicyContext<'_> {
    PolicyContext {
        holder: TrailAnchorRow::OWNER,
        name,
    }
}
