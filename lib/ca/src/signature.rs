//! Signatures of servers under texts that are verified later, without any connection.
//!
//! ```text
//! server     text, its certificate's key -> signature
//! verifier   text, signature, certificate, the authority's certificate -> who signed
//! ```
//!
//! Certificates end after months. So a verifier asks whether the certificate was valid when the text says that it was
//! signed.

use crate::identity::{Identity, IdentityError};
use crate::tls::Credentials;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{Error, RootCertStore, SignatureScheme};
use std::sync::Arc;
use x509_parser::prelude::{FromDer, X509Certificate};

/// What the authority's certificates are signed with.
const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP256_SHA256;
/// What is signed begins with this. TLS and certificates sign nothing of that form.
const PREFIX: &[u8] = b"Strongroom text\n";

/// A signature, and the certificate of its signer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextSignature {
    pub certificate: CertificateDer<'static>,
    /// The signature, in ASN.1.
    pub signature: Vec<u8>,
}

/// Why a signature does not count.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SignatureError {
    /// The authority has not issued the certificate, or it was not valid at that time.
    #[error("the signer's certificate is not one of this authority, or was not valid at that time")]
    Certificate(#[source] Error),
    /// The certificate names no holder.
    #[error("the signer's certificate names no server")]
    Identity(#[from] IdentityError),
    /// The text is another one than was signed.
    #[error("the signature does not belong to the text")]
    Mismatch,
}

impl Credentials {
    /// Signs a text.
    ///
    /// # Errors
    /// When the key is of another kind than the authority's certificates have.
    pub fn sign(&self, text: &[u8]) -> Result<TextSignature, Error> {
        let held = self.current();
        let signer = held.key.choose_scheme(&[SCHEME]);
        let signer =
            signer.ok_or_else(|| Error::General("the key cannot sign texts".to_owned()))?;
        Ok(TextSignature {
            signature: signer.sign(&[PREFIX, text].concat())?,
            certificate: held.end_entity_cert()?.clone().into_owned(),
        })
    }
}

impl TextSignature {
    /// Reads a signature as signed texts have it.
    ///
    /// # Errors
    /// When either part is not in hex.
    pub fn from_hex(certificate: &str, signature: &str) -> Result<Self, SignatureError> {
        let decode = |text| hex::decode(text).map_err(|_| SignatureError::Mismatch);
        Ok(Self {
            certificate: decode(certificate)?.into(),
            signature: decode(signature)?,
        })
    }

    /// Verifies that the text was signed at that time, in seconds since 1970, by a holder of a certificate of this
    /// authority. Returns who it was.
    ///
    /// # Errors
    /// When it was not.
    pub fn verify(
        &self,
        authority: &CertificateDer<'_>,
        text: &[u8],
        signed_at: u64,
    ) -> Result<Identity, SignatureError> {
        let at = UnixTime::since_unix_epoch(std::time::Duration::from_secs(signed_at));
        let mut roots = RootCertStore::empty();
        let added = roots.add(authority.clone().into_owned());
        added.map_err(SignatureError::Certificate)?;
        let verifier = crate::provider::client_verifier(Arc::new(roots)).build();
        let verifier = verifier
            .map_err(|error| SignatureError::Certificate(Error::General(error.to_string())))?;
        verifier
            .verify_client_cert(&self.certificate, &[], at)
            .map_err(SignatureError::Certificate)?;
        let signer = Identity::from_certificate(&self.certificate)?;
        match self.is_of(&[PREFIX, text].concat()) {
            true => Ok(signer),
            false => Err(SignatureError::Mismatch),
        }
    }

    fn is_of(&self, message: &[u8]) -> bool {
        let Ok((_, certificate)) = X509Certificate::from_der(&self.certificate) else {
            return false;
        };
        let key = &certificate.public_key().subject_public_key.data;
        let known = aws_lc_rs::default_provider().signature_verification_algorithms;
        let mut algorithms = known
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == SCHEME)
            .flat_map(|(_, algorithms)| *algorithms);
        algorithms.any(|algorithm| {
            let verified = algorithm.verify_signature(key, message, &self.signature);
            verified.is_ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Authority, Role};
    use types::{ClusterId, NodeId};

    /// A signature counts for the text, the authority and the time of the certificate, and for nothing else.
    /// Method: one signature, verified with each of these changed.
    #[test]
    fn a_signature_belongs_to_one_text() {
        let new = || Authority::load(&Authority::generate().unwrap()).unwrap();
        let (authority, other) = (new(), new());
        let server = Identity::server(ClusterId::new([7; 16]), Role::Metadata, NodeId::new(3));
        let credentials = authority.credentials(&server, &[]).unwrap();
        let signature = credentials.sign(b"text").unwrap();
        let now = UnixTime::now().as_secs();
        let own = authority.certificate();
        let verified = signature.verify(own, b"text", now);
        assert_eq!(verified.unwrap(), server);
        assert!(signature.verify(own, b"texts", now).is_err());
        assert!(signature.verify(other.certificate(), b"text", now).is_err());
        for long in [3 * 24 * 3600, 1000 * 24 * 3600] {
            assert!(signature.verify(own, b"text", now - long).is_err());
        }
        assert!(
            signature
                .verify(own, b"text", now + 1000 * 24 * 3600)
                .is_err()
        );
        let mut damaged = signature;
        *damaged.signature.last_mut().unwrap() ^= 1;
        assert!(damaged.verify(own, b"text", now).is_err());
    }
}
