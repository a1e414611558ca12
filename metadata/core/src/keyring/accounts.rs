//! Seals the rows of users again after the ring key was replaced.

use super::{KeyError, Keyring};
use bytes::Bytes;
use metadata_state::queries::ring_seals::OldAccount;
use metadata_state::tables::SealedAccount;
use seal::access_key::{AccessKeyContext, PolicyContext};

/// What a role's texts are sealed for. No policy has such a name, because of the blank.
pub const TRUST: &str = "trust policy";
pub const DESCRIPTION: &str = "role description";

/// The name for which the description of a policy is sealed. No policy has it.
pub fn description_of(policy: &str) -> String {
    format!("{policy}/description")
}

impl Keyring {
    /// The same row, sealed under the ring key in use.
    ///
    /// # Errors
    /// When a value in it does not open.
    pub fn reseal_account(&self, old: &OldAccount) -> Result<SealedAccount, KeyError> {
        let holder = old.owner.as_str();
        let reseal = |name: &str, sealed: &Bytes| {
            if sealed.is_empty() {
                return Ok(Bytes::new());
            }
            let context = PolicyContext { holder, name };
            let text = self.open_policy(&context, sealed)?;
            Ok(self.seal_policy(&context, &text))
        };
        Ok(match old.row.clone() {
            SealedAccount::AccessKey { id, secret } => {
                let context = AccessKeyContext {
                    user: holder,
                    key: &id,
                    label_digest: old.label.digest(),
                };
                let secret = self.seal_secret(&context, &self.open_secret(&context, &secret)?);
                SealedAccount::AccessKey { id, secret }
            }
            SealedAccount::Policy {
                holder,
                name,
                document,
                description,
            } => SealedAccount::Policy {
                document: reseal(&name, &document)?,
                description: reseal(&description_of(&name), &description)?,
                holder,
                name,
            },
            SealedAccount::Role {
                name,
                trust,
                description,
            } => SealedAccount::Role {
                trust: trust.map(|trust| reseal(TRUST, &trust)).transpose()?,
                description: reseal(DESCRIPTION, &description)?,
                name,
            },
            SealedAccount::TokenKey { version, secret } => SealedAccount::TokenKey {
                secret: self.seal_token_key(version, &self.open_token_key(version, &secret)?),
                version,
            },
            SealedAccount::TrailKey { node, key } => SealedAccount::TrailKey {
                key: self.seal_trail_key(node, &self.open_trail_key(node, &key)?),
                node,
            },
            SealedAccount::SiteSecret { name, sealed } => SealedAccount::SiteSecret {
                sealed: self.seal_site_secret(&name, &self.open_site_secret(&name, &sealed)?),
                name,
            },
            SealedAccount::Target { at, sealed } => SealedAccount::Target {
                sealed: self.seal_encoded_target(at, &self.open_encoded_target(at, &sealed)?),
                at,
            },
        })
    }
}
