//! Join tokens. A token is a text with everything that one server needs to join the cluster.
//!
//! ```text
//! strongroom-join-1.  ‖ base64url of { authority, certificate, key, role, servers }, as `types::codec` encodes them
//! ```
//!
//! It contains a certificate that is valid as long as the token, and its key. So a joining server proves its identity
//! like all others, no port accepts connections without a certificate, and both ends check the other's authority before
//! anything is sent.
//!
//! The metadata servers ensure that a token is used only once. The text is a secret: its first user joins the cluster.

use crate::identity::{Identity, Role};
use crate::tls::Credentials;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use messages::admin::ServerRole;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use types::codec;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

const PREFIX: &str = "strongroom-join-1.";

pub struct JoinToken(TokenContents);

#[derive(Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
struct TokenContents {
    #[serde(with = "serde_bytes")]
    authority: Vec<u8>,
    #[serde(with = "serde_bytes")]
    certificate: Vec<u8>,
    #[serde(with = "serde_bytes")]
    key: Vec<u8>,
    #[zeroize(skip)]
    role: ServerRole,
    #[zeroize(skip)]
    servers: BTreeMap<u64, String>,
}

/// Why a text is not a token.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// It does not begin like a token.
    #[error("it does not begin with {PREFIX}")]
    Foreign,
    /// A part is missing or was changed.
    #[error("it is incomplete or was changed")]
    Damaged,
}

impl JoinToken {
    pub(crate) fn new(
        authority: &CertificateDer<'_>,
        certificate: &CertificateDer<'_>,
        key: Vec<u8>,
        role: ServerRole,
        servers: BTreeMap<u64, String>,
    ) -> Self {
        Self(TokenContents {
            authority: authority.to_vec(),
            certificate: certificate.to_vec(),
            key,
            role,
            servers,
        })
    }

    /// The token as a text.
    pub fn text(&self) -> Zeroizing<String> {
        let bytes = Zeroizing::new(codec::encode(&self.0));
        let mut text = Zeroizing::new(PREFIX.to_owned());
        BASE64_URL_SAFE_NO_PAD.encode_string(&bytes[..], &mut text);
        text
    }

    /// Reads a token. White space around the text is ignored.
    ///
    /// # Errors
    /// When the text is not a token.
    pub fn parse(text: &str) -> Result<Self, TokenError> {
        let encoded = text.trim().strip_prefix(PREFIX);
        let encoded = encoded.ok_or(TokenError::Foreign)?;
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(encoded);
        let bytes = Zeroizing::new(bytes.map_err(|_| TokenError::Damaged)?);
        let parts: TokenContents = codec::decode(&bytes).map_err(|_| TokenError::Damaged)?;
        let token = Self(parts);
        let complete = token.holder().is_some() && token.credentials().is_ok();
        complete.then_some(token).ok_or(TokenError::Damaged)
    }

    /// The identity of the token's holder.
    pub fn holder(&self) -> Option<Identity> {
        let certificate = CertificateDer::from(&self.0.certificate[..]);
        let holder = Identity::from_certificate(&certificate).ok()?;
        (holder.role == Role::Joiner).then_some(holder)
    }

    /// The credentials with which the holder calls the metadata servers.
    ///
    /// # Errors
    /// When the token's certificate and key do not belong together.
    pub fn credentials(&self) -> Result<Credentials, rustls::Error> {
        let certificate = CertificateDer::from(self.0.certificate.clone());
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.0.key.clone()));
        Credentials::new(&self.authority(), vec![certificate], key)
    }

    /// The certificate of the cluster's authority.
    pub fn authority(&self) -> CertificateDer<'static> {
        CertificateDer::from(self.0.authority.clone())
    }

    /// The role of the new server. The metadata servers have recorded it as well, and their record decides.
    pub fn role(&self) -> ServerRole {
        self.0.role
    }

    /// The addresses of metadata servers, by id.
    pub fn servers(&self) -> &BTreeMap<u64, String> {
        &self.0.servers
    }
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Authority;
    use std::time::Duration;
    use types::ClusterId;

    /// A token is read as it was made, and not if its text was cut.
    #[test]
    fn a_text_is_a_token_or_none() {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let cluster = ClusterId::new([3; 16]);
        let servers = BTreeMap::from([(1, "10.0.0.1:9011".to_owned())]);
        let hour = Duration::from_secs(3600);
        let text = authority.token(cluster, 7, ServerRole::Storage, hour, servers.clone());
        let text = text.unwrap().text();
        let token = JoinToken::parse(&format!(" {}\n", *text)).unwrap();
        let holder = token.holder().unwrap();
        assert_eq!((holder.cluster, holder.role), (cluster, Role::Joiner));
        assert_eq!(holder.node.unwrap().get(), 7);
        assert_eq!(token.authority(), *authority.certificate());
        assert_eq!(
            (token.role(), token.servers()),
            (ServerRole::Storage, &servers)
        );
        assert_eq!(format!("{token:?}"), "Token(..)");
        for cut in 0..text.len() {
            assert!(JoinToken::parse(&text[..cut]).is_err(), "{cut}");
        }
        assert!(matches!(
            JoinToken::parse("a-b.c"),
            Err(TokenError::Foreign)
        ));
    }

    /// Tokens of earlier builds are still read.
    /// Method: a golden file with a token, which was written once because each token has random keys.
    #[test]
    fn texts_stay_the_same() {
        let servers = BTreeMap::from([(1, "10.0.0.1:9011".to_owned())]);
        let make = || {
            let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
            let (cluster, minute) = (ClusterId::new([3; 16]), Duration::from_secs(60));
            let token = authority.token(cluster, 7, ServerRole::Gateway, minute, servers.clone());
            token.unwrap().text().as_bytes().to_vec()
        };
        let file = golden::written_once(env!("CARGO_MANIFEST_DIR"), "join-token.txt", make);
        let text = String::from_utf8(file).unwrap();
        let token = JoinToken::parse(&text).unwrap();
        assert_eq!(*token.text(), text);
        assert_eq!(
            (token.role(), token.servers()),
            (ServerRole::Gateway, &servers)
        );
        assert_eq!(token.holder().unwrap().node.unwrap().get(), 7);
    }
}
