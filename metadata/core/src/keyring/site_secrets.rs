//! The site key, the keys of open transfers, and what other sites ask to erase. They are sealed like policies.

use super::{KeyError, Keyring};
use bytes::Bytes;
use metadata_state::tables::SiteSecret;
use seal::access_key::{self, AccountKey, PolicyContext};
use zeroize::Zeroizing;

impl Keyring {
    /// Seals a value under the ring key in use, for the row with this name.
    pub fn seal_site_secret(&self, name: &str, plain: &[u8]) -> Bytes {
        let sealer = AccountKey::derive(&self.current());
        access_key::seal_policy(&*self.provider, &sealer, &context(name), plain)
    }

    pub fn open_site_secret(
        &self,
        name: &str,
        sealed: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        let plain = self.open_with_account_key(sealed, |opener| {
            access_key::open_policy(&*self.provider, opener, &context(name), sealed)
        })?;
        Ok(Zeroizing::new(plain[..].to_vec()))
    }
}

fn context(name: &str) -> PolicyContext<'_> {
    PolicyContext {
        holder: SiteSecret::OWNER,
        name,
    }
}
