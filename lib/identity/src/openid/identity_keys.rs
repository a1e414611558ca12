//! The identity providers that an operator has named to a gateway. Their tokens give no label.
//!
//! Only the operator says where their keys are: in a file, or at an address. What users register names a provider, and
//! never leads to a request of the gateway.

use super::cached::PAUSE;
use super::http;
use super::keys::{Bearer, KeySource, Keys};
use super::token::{self, VerifiedToken, claimed_issuer};
use crate::error::{IdentityError, SettingsError};
use messages::sign_in::SignInRefusal;
use reqwest::Url;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;

/// An identity provider that the operator trusts, as `ISSUER=PLACE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityProvider {
    /// The `iss` of its tokens, such as `https://idp.example.org`.
    issuer: String,
    keys: KeyPlace,
    authority: Option<Vec<u8>>,
    token_file: Option<PathBuf>,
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
        Ok(Self {
            issuer: issuer.to_owned(),
            keys,
            authority: None,
            token_file: None,
        })
    }
}

impl IdentityProvider {
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// Where its keys are fetched. `None`: they are in a file, so an authority and a token have no effect.
    pub fn keys_address(&self) -> Option<&str> {
        match &self.keys {
            KeyPlace::File(_) => None,
            KeyPlace::Address(address) => Some(address.as_str()),
        }
    }

    /// Checks the address of the keys with these certificates, instead of those of the host.
    ///
    /// # Errors
    /// When they are not certificates in PEM.
    pub fn with_authority(mut self, pem: &[u8]) -> Result<Self, SettingsError> {
        http::client(Some(pem))?;
        self.authority = Some(pem.to_vec());
        Ok(self)
    }

    /// Sends the bearer token in this file to the address of the keys. The file is read for each request.
    #[must_use]
    pub fn with_token_file(mut self, file: PathBuf) -> Self {
        self.token_file = Some(file);
        self
    }
}

/// The keys of all trusted providers, each with its issuer.
pub struct IdentityKeys(Vec<(String, Keys)>);

impl IdentityKeys {
    pub fn new(providers: Vec<IdentityProvider>) -> Self {
        let keys_of = |provider: IdentityProvider| {
            let source = match provider.keys {
                KeyPlace::File(path) => KeySource::File(path),
                KeyPlace::Address(address) => KeySource::Address {
                    address,
                    authority: provider.authority,
                    bearer: provider.token_file.map(Bearer::File),
                },
            };
            let keys = Keys::new(&provider.issuer, source);
            (provider.issuer, keys)
        };
        Self(providers.into_iter().map(keys_of).collect())
    }

    pub fn knows(&self, issuer: &str) -> bool {
        self.keys_of(issuer).is_some()
    }

    /// Verifies a token's signature, by the key of its issuer, and its time. The caller compares its clients.
    ///
    /// # Errors
    /// [`SignInRefusal::NoSuchDirectory`] if the operator has not named its issuer.
    pub async fn verify(&self, token: &str) -> Result<VerifiedToken, IdentityError> {
        let issuer = claimed_issuer(token).ok_or(SignInRefusal::InvalidToken)?;
        let keys = (self.keys_of(&issuer)).ok_or(SignInRefusal::NoSuchDirectory)?;
        token::verify(token, &issuer, keys, PAUSE).await
    }

    fn keys_of(&self, issuer: &str) -> Option<&Keys> {
        let found = self.0.iter().find(|(known, _)| known == issuer);
        found.map(|(_, keys)| keys)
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
