//! The public keys of identity providers (OpenID Connect).
//!
//! Only the operator says where they are: in a file, or at an address. What users register names a provider, and never
//! leads to a request of this gateway. Keys are read when a token needs them, and again after a while or when a token
//! names another key.

use crate::direct_client;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use reqwest::Url;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The longest set of keys. Those of large providers have some thousand bytes.
const MAX_BYTES: usize = 256 << 10;
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long keys are used before they are read again.
const MAX_AGE: Duration = Duration::from_secs(600);
/// How often keys are read at most, whatever tokens name.
const MIN_AGE: Duration = Duration::from_secs(10);
/// How long keys are used if newer ones cannot be read.
const MAX_STALE_AGE: Duration = Duration::from_secs(24 * 3600);

/// An identity provider that the operator trusts, as `ISSUER=PLACE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityProvider {
    /// The `iss` of its tokens, such as `https://idp.example.org`.
    issuer: String,
    keys: KeyPlace,
}

/// Where a provider's keys are, as a JSON Web Key Set.
#[derive(Clone, Debug, PartialEq, Eq)]
enum KeyPlace {
    File(PathBuf),
    Address(Url),
}

/// Why a setting names no identity provider.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityProviderError {
    /// It has another form.
    #[error("this must be ISSUER=FILE or ISSUER=ADDRESS, and ISSUER must begin with https://")]
    Form,
    /// Somebody between could replace the keys.
    #[error("the address of the keys must begin with https://")]
    Plaintext,
}

impl FromStr for IdentityProvider {
    type Err = IdentityProviderError;

    fn from_str(text: &str) -> Result<Self, IdentityProviderError> {
        let (issuer, place) = text.split_once('=').ok_or(IdentityProviderError::Form)?;
        if !issuer.starts_with("https://") || place.is_empty() {
            return Err(IdentityProviderError::Form);
        }
        let keys = match Url::parse(place) {
            Ok(address) if address.has_host() => {
                let host = address.host_str().unwrap_or_default();
                let is_here = host.parse().is_ok_and(|host: IpAddr| host.is_loopback());
                match address.scheme() {
                    "https" => KeyPlace::Address(address),
                    "http" if is_here => KeyPlace::Address(address),
                    _ => return Err(IdentityProviderError::Plaintext),
                }
            }
            _ => KeyPlace::File(place.into()),
        };
        let issuer = issuer.to_owned();
        Ok(Self { issuer, keys })
    }
}

/// The keys of all trusted providers.
pub(crate) struct IdentityKeys(Vec<Source>);

struct Source {
    provider: IdentityProvider,
    /// Locked while the keys are read, so that only one request does it.
    known: Mutex<Option<ReadKeys>>,
}

#[derive(Clone)]
struct ReadKeys {
    /// When they were last asked for, and when they were last read.
    tried: Instant,
    read: Instant,
    keys: Arc<JwkSet>,
}

/// Why there is no key for a token.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    #[error("the operator has named no keys for this provider")]
    UnknownProvider,
    #[error("the provider has no such key")]
    UnknownKey,
    #[error("the provider's keys could not be read")]
    Unreadable,
}

impl IdentityKeys {
    pub(crate) fn new(providers: Vec<IdentityProvider>) -> Self {
        let source = |provider| Source {
            provider,
            known: Mutex::default(),
        };
        Self(providers.into_iter().map(source).collect())
    }

    /// The key of an issuer with this id. Without an id, the issuer must have exactly one key.
    pub(crate) async fn key(&self, issuer: &str, id: Option<&str>) -> Result<Jwk, KeyError> {
        let mut sources = self.0.iter();
        let source = sources.find(|source| source.provider.issuer == issuer);
        let source = source.ok_or(KeyError::UnknownProvider)?;
        source.key(id).await
    }
}

impl Source {
    async fn key(&self, id: Option<&str>) -> Result<Jwk, KeyError> {
        let mut known = self.known.lock().await;
        if let Some(known) = &*known
            && known.read.elapsed() < MAX_AGE
            && let Some(key) = find(&known.keys, id)
        {
            return Ok(key);
        }
        let may_read = known
            .as_ref()
            .is_none_or(|known| known.tried.elapsed() >= MIN_AGE);
        if may_read {
            let tried = Instant::now();
            match self.read().await {
                Some(keys) => {
                    let (read, keys) = (tried, Arc::new(keys));
                    *known = Some(ReadKeys { tried, read, keys });
                }
                None => {
                    let issuer = &self.provider.issuer;
                    tracing::warn!(issuer, "the keys of an identity provider cannot be read");
                    if let Some(known) = &mut *known {
                        known.tried = tried;
                    }
                }
            }
        }
        let known = known.as_ref();
        let known = known.filter(|known| known.read.elapsed() < MAX_STALE_AGE);
        let known = known.ok_or(KeyError::Unreadable)?;
        find(&known.keys, id).ok_or(KeyError::UnknownKey)
    }

    async fn read(&self) -> Option<JwkSet> {
        let read = async {
            match &self.provider.keys {
                KeyPlace::File(path) => {
                    let file = tokio::fs::File::open(path).await.ok()?;
                    let mut bytes = Vec::new();
                    let mut file = file.take(MAX_BYTES as u64 + 1);
                    file.read_to_end(&mut bytes).await.ok()?;
                    Some(bytes)
                }
                KeyPlace::Address(address) => fetch(address.clone()).await,
            }
        };
        let bytes = tokio::time::timeout(TIMEOUT, read).await.ok()??;
        let is_short = bytes.len() <= MAX_BYTES;
        is_short.then(|| serde_json::from_slice(&bytes).ok())?
    }
}

/// Reads the keys at the configured address. Neither a redirect nor the environment names another one.
async fn fetch(address: Url) -> Option<Vec<u8>> {
    let client = direct_client().timeout(TIMEOUT).build().ok()?;
    let mut answer = client.get(address).send().await.ok()?;
    if !answer.status().is_success() {
        return None;
    }
    let mut bytes = Vec::new();
    while let Some(piece) = answer.chunk().await.ok()? {
        bytes.extend_from_slice(&piece);
        if bytes.len() > MAX_BYTES {
            return None;
        }
    }
    Some(bytes)
}

fn find(keys: &JwkSet, id: Option<&str>) -> Option<Jwk> {
    match (id, &keys.keys[..]) {
        (Some(id), _) => keys.find(id).cloned(),
        (None, [only]) => Some(only.clone()),
        (None, _) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keys come from a file, or over a connection that nobody can change.
    #[test]
    fn settings_name_issuer_and_place() {
        for (text, is_right) in [
            ("https://idp.example.org=/etc/keys.json", true),
            ("https://idp.example.org=keys.json", true),
            (
                "https://idp.example.org=https://idp.example.org/keys?a=b",
                true,
            ),
            ("https://idp.example.org=http://127.0.0.1:8080/keys", true),
            ("https://idp.example.org=http://idp.example.org/keys", false),
            ("http://idp.example.org=/etc/keys.json", false),
            ("https://idp.example.org=", false),
            ("https://idp.example.org", false),
        ] {
            assert_eq!(text.parse::<IdentityProvider>().is_ok(), is_right, "{text}");
        }
    }
}
