//! Seals and opens the tokens of sessions and the tickets of logins: under a token key, or under the ring key in use while
//! there is none.

use crate::accounts::Accounts;
use crate::accounts::users::cluster;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jobs::{Failure, Job, Outcome, Turn};
use messages::accounts::AccessKeySecret;
use messages::metadata::MetadataError;
use metadata_core::keyring::KeyError;
use metadata_state::command::ClusterCommand;
use metadata_state::queries::token_keys::{due_version, newest_key, valid_key};
use seal::access_key::ring_key_version;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use types::codec;
use types::secret::OutsideKey;

/// Makes a token key, if the ring key in use has none yet.
#[derive(Default)]
pub(crate) struct TokenKeys;

impl Job<Accounts> for TokenKeys {
    async fn step(&mut self, accounts: &Arc<Accounts>, _: &Turn) -> Result<Outcome, Failure> {
        let due = accounts.core.read(due_version).await?;
        let Some(version) = due.filter(|version| *version == accounts.core.keyring.used_version())
        else {
            return Ok(Outcome::Idle);
        };
        let key = OutsideKey::new(*seal::key::random_data_key().expose());
        let secret = accounts.core.keyring.seal_token_key(version, &key);
        let add = ClusterCommand::AddTokenKey { version, secret };
        accounts.core.propose(cluster(add)).await?;
        Ok(Outcome::Idle)
    }
}

/// What a token says.
pub(in crate::accounts) trait TokenContent:
    Serialize + DeserializeOwned + Sync
{
    /// The longest token with such content.
    const MAX_BYTES: usize;
}

impl Accounts {
    /// A token that opens only for this id: that of a session's access key, or one that no key can have.
    pub(in crate::accounts) async fn seal_token<T: TokenContent>(
        &self,
        id: &str,
        session: &T,
    ) -> Result<AccessKeySecret, MetadataError> {
        let newest = self.core.read(newest_key).await?;
        let session = codec::encode(session);
        let sealed = match newest {
            Some((version, row)) => {
                let sealed = self.core.keyring.seal_token((version, &row), id, &session);
                sealed.map_err(unusable)?
            }
            None => self.core.keyring.seal_session(id, &session),
        };
        let token = AccessKeySecret::new(URL_SAFE_NO_PAD.encode(sealed));
        match token.expose().len() <= T::MAX_BYTES {
            true => Ok(token),
            false => Err(MetadataError::Malformed(format!(
                "the claims, the label and the policy of the session do not fit into a token of {} KiB",
                T::MAX_BYTES >> 10
            ))),
        }
    }

    /// What a token says. `None`: it is not of this access key, or its key no longer counts.
    pub(in crate::accounts) async fn open_token<T: TokenContent>(
        &self,
        id: &str,
        token: &AccessKeySecret,
    ) -> Result<Option<T>, MetadataError> {
        let token = Some(token.expose()).filter(|token| token.len() <= T::MAX_BYTES);
        let Some(sealed) = token.and_then(|token| URL_SAFE_NO_PAD.decode(token).ok()) else {
            return Ok(None);
        };
        if let Ok(opened) = self.core.keyring.open_session(id, &sealed) {
            return Ok(codec::decode(&opened).ok());
        }
        let Ok(version) = ring_key_version(&sealed) else {
            return Ok(None);
        };
        let Some(row) = self
            .core
            .read(move |store| valid_key(store, version))
            .await?
        else {
            return Ok(None);
        };
        match self.core.keyring.open_token((version, &row), id, &sealed) {
            Ok(opened) => Ok(codec::decode(&opened).ok()),
            Err(KeyError::Refused) => Ok(None),
            Err(error) => Err(unusable(error)),
        }
    }
}

/// A server that lacks a ring key gets it within seconds, and other servers have it.
fn unusable(error: KeyError) -> MetadataError {
    MetadataError::Unavailable(format!("the key for session tokens is not usable: {error}"))
}
