//! Keys that seal the tokens of sessions. They are stored like the secrets of access keys.

use super::{KeyError, Keyring};
use bytes::Bytes;
use metadata_state::tables::TokenKeyRow;
use seal::RingKey;
use seal::access_key::{self, AccountKey, PolicyContext};
use types::secret::OutsideKey;
use zeroize::Zeroizing;

impl Keyring {
    /// Seals a token key under the ring key in use.
    pub fn seal_token_key(&self, version: u32, key: &OutsideKey) -> Bytes {
        let (sealer, name) = (AccountKey::derive(&self.current()), version.to_string());
        access_key::seal_policy(&*self.provider, &sealer, &context(&name), key.expose())
    }

    pub(super) fn open_token_key(
        &self,
        version: u32,
        sealed: &[u8],
    ) -> Result<OutsideKey, KeyError> {
        let name = version.to_string();
        let key = self.open_with_account_key(sealed, |opener| {
            access_key::open_policy(&*self.provider, opener, &context(&name), sealed)
        })?;
        let key = <[u8; 32]>::try_from(&key[..]).map_err(|_| KeyError::Refused)?;
        Ok(OutsideKey::new(key))
    }

    /// Seals what a session token says under a token key. `id` is that of the session's access key.
    pub fn seal_token(
        &self,
        (version, row): (u32, &TokenKeyRow),
        id: &str,
        session: &[u8],
    ) -> Result<Bytes, KeyError> {
        let key = self.token_sealer(version, row)?;
        Ok(access_key::seal_session(&*self.provider, &key, id, session))
    }

    /// Opens a session token under a token key.
    pub fn open_token(
        &self,
        (version, row): (u32, &TokenKeyRow),
        id: &str,
        sealed: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        let key = self.token_sealer(version, row)?;
        access_key::open_session(&*self.provider, &key, id, sealed).map_err(|_| KeyError::Refused)
    }

    /// A token has the same form under a token key as under a ring key.
    fn token_sealer(&self, version: u32, row: &TokenKeyRow) -> Result<AccountKey, KeyError> {
        let key = self.open_token_key(version, &row.secret)?;
        let key = RingKey::new(version, *key.expose()).with_item_keys();
        Ok(AccountKey::derive(&key))
    }
}

fn context(name: &str) -> PolicyContext<'_> {
    PolicyContext {
        holder: TokenKeyRow::OWNER,
        name,
    }
}
