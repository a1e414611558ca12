//! Named keys, sealed for their rows like the secrets of access keys.

use super::{KeyError, Keyring};
use bytes::Bytes;
use seal::access_key::{self, AccessKeyContext, AccountKey};
use types::id::TenantId;
use types::label::Label;
use types::secret::OutsideKey;

/// Stands where secrets of access keys have the id of their user, which is 64 hex digits.
const OWNER: &str = "named key";

/// The named key to which a sealed value belongs.
#[derive(Clone, Copy)]
pub struct NamedKeyContext<'a> {
    pub name: &'a str,
    pub tenant: TenantId,
    pub label: &'a Label,
}

impl NamedKeyContext<'_> {
    /// Calls `with` with the context for `seal::access_key`.
    fn apply<T>(self, with: impl FnOnce(&AccessKeyContext<'_>) -> T) -> T {
        // A name has no slash.
        let key = format!("{}/{}", self.tenant.get(), self.name);
        with(&AccessKeyContext {
            user: OWNER,
            key: &key,
            label_digest: self.label.digest(),
        })
    }
}

impl Keyring {
    /// Seals a named key under the ring key in use.
    pub fn seal_named_key(&self, context: NamedKeyContext<'_>, key: &OutsideKey) -> Bytes {
        let sealer = AccountKey::derive(&self.current());
        context.apply(|context| {
            access_key::seal_secret(&*self.provider, &sealer, context, key.expose())
        })
    }

    /// Opens a named key, without keeping it.
    ///
    /// # Errors
    /// When it belongs to another name, tenant or label, or this server does not have its ring key.
    pub fn open_named_key(
        &self,
        context: NamedKeyContext<'_>,
        sealed: &[u8],
    ) -> Result<OutsideKey, KeyError> {
        let key = self.open_with_account_key(sealed, |opener| {
            context
                .apply(|context| access_key::open_secret(&*self.provider, opener, context, sealed))
        })?;
        let key = <[u8; 32]>::try_from(&key[..]).map_err(|_| KeyError::Refused)?;
        Ok(OutsideKey::new(key))
    }

    /// Whether a named key is sealed under the ring key in use.
    pub fn is_current(&self, sealed: &[u8]) -> bool {
        access_key::ring_key_version(sealed) == Ok(self.rings().used().version())
    }
}
