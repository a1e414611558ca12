//! The public keys of one provider, as a JSON Web Key Set.

use super::cached::Cached;
use super::discovery::Discovery;
use super::http::{self, MAX_BYTES};
use crate::error::IdentityError;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{AlgorithmFamily, DecodingKey};
use messages::accounts::AccessKeySecret;
use reqwest::Url;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;

pub(super) struct Keys {
    source: KeySource,
    cached: Cached<JwkSet>,
}

pub(super) enum KeySource {
    Given(JwkSet),
    File(PathBuf),
    Address {
        address: Url,
        /// Certificates in PEM. `None`: those of the host.
        authority: Option<Vec<u8>>,
        bearer: Option<Bearer>,
    },
    Discovered(Arc<Discovery>),
}

/// The token that a provider wants for its keys.
pub(super) enum Bearer {
    Given(AccessKeySecret),
    /// Read for each request, since Kubernetes replaces it.
    File(PathBuf),
}

impl Keys {
    pub(super) fn new(issuer: &str, source: KeySource) -> Self {
        let cached = Cached::new("keys", issuer);
        Self { source, cached }
    }

    /// The key with this id. Without an id, the provider must have exactly one key. If it is not known, the keys are read
    /// again, unless that was tried within `pause`.
    pub(super) async fn find(
        &self,
        id: Option<&str>,
        pause: Duration,
    ) -> Result<Option<DecodingKey>, IdentityError> {
        let fits = |keys: &JwkSet| find(keys, id).is_some();
        let keys = self.cached.get(fits, pause, self.source.read()).await?;
        Ok(find(&keys, id).and_then(public_key))
    }

    /// Reads the keys, unless they are known.
    pub(super) async fn load(&self, pause: Duration) -> Result<(), IdentityError> {
        let keys = self.cached.get(|_| true, pause, self.source.read()).await;
        keys.map(drop)
    }

    /// Reads the keys now. One of them has to be of use.
    pub(super) async fn probe(&self) -> Result<(), IdentityError> {
        let keys = self.cached.refresh(self.source.read()).await?;
        match has_public_key(&keys) {
            true => Ok(()),
            false => Err(IdentityError::Unreachable(
                "the provider has no public key for RSA, ECDSA or EdDSA".to_owned(),
            )),
        }
    }
}

impl KeySource {
    async fn read(&self) -> Result<JwkSet, IdentityError> {
        let response = match self {
            Self::Given(keys) => return Ok(keys.clone()),
            Self::File(path) => return parse(&path.to_string_lossy(), &read_file(path).await?),
            Self::Address {
                address,
                authority,
                bearer,
            } => {
                let client = http::client(authority.as_deref());
                let client = client.map_err(|error| IdentityError::Unreachable(error.0))?;
                let token = match bearer {
                    Some(Bearer::Given(token)) => Some(token.expose().to_owned()),
                    Some(Bearer::File(path)) => Some(read_token(path).await?),
                    None => None,
                };
                http::get_document(&client, address, token.as_deref()).await?
            }
            Self::Discovered(discovery) => discovery.get_keys().await?,
        };
        parse(&response.source, &response.body)
    }
}

pub(super) fn parse(source: &str, bytes: &[u8]) -> Result<JwkSet, IdentityError> {
    // The parser's own text would quote the document, which may be a secret in the wrong place.
    serde_json::from_slice(bytes).map_err(|error| {
        let (line, column) = (error.line(), error.column());
        IdentityError::Unreachable(format!(
            "{source} is no JSON Web Key Set (line {line}, column {column})"
        ))
    })
}

pub(super) fn has_public_key(keys: &JwkSet) -> bool {
    keys.keys.iter().any(|key| public_key(key).is_some())
}

/// Whether a text can follow `Bearer` in a header.
pub(super) fn is_bearer_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn find<'k>(keys: &'k JwkSet, id: Option<&str>) -> Option<&'k Jwk> {
    match (id, &keys.keys[..]) {
        (Some(id), _) => keys.find(id),
        (None, [only]) => Some(only),
        (None, _) => None,
    }
}

/// What is published must never serve as the secret of a symmetric signature.
fn public_key(key: &Jwk) -> Option<DecodingKey> {
    let key = DecodingKey::from_jwk(key).ok()?;
    (key.family() != AlgorithmFamily::Hmac).then_some(key)
}

async fn read_token(path: &Path) -> Result<String, IdentityError> {
    let bytes = read_file(path).await?;
    match str::from_utf8(&bytes).map(str::trim) {
        Ok(token) if is_bearer_token(token) => Ok(token.to_owned()),
        _ => Err(IdentityError::Unreachable(format!(
            "{} must contain a bearer token and nothing else",
            path.display()
        ))),
    }
}

async fn read_file(path: &Path) -> Result<Vec<u8>, IdentityError> {
    let name = path.to_string_lossy();
    let failed = |error: std::io::Error| IdentityError::unreachable(&name, &error);
    let file = tokio::fs::File::open(path).await.map_err(failed)?;
    let (mut file, mut bytes) = (file.take(MAX_BYTES as u64 + 1), Vec::new());
    file.read_to_end(&mut bytes).await.map_err(failed)?;
    match bytes.len() <= MAX_BYTES {
        true => Ok(bytes),
        false => Err(http::too_long(&name)),
    }
}
