//! Signs lists, receipts and checkpoints with the certificate of this server.

use super::Core;
use ca::{Credentials, Identity};
use messages::metadata::{ListLine, ListSignature, MetadataError};
use types::ClusterId;

impl Core {
    /// From now on, this server signs lists with this certificate.
    pub fn sign_with(&self, credentials: Credentials) {
        // There is one certificate for the life of a server.
        let _already_set = self.credentials.set(credentials);
    }

    /// `None` in tests without a network.
    pub fn credentials(&self) -> Option<&Credentials> {
        self.credentials.get()
    }

    /// The signature of this server for a text.
    pub fn sign(&self, text: &str) -> Result<ListLine, MetadataError> {
        let cannot = |why: String| MetadataError::Unavailable(format!("signing: {why}"));
        let credentials = self.credentials.get();
        let credentials =
            credentials.ok_or_else(|| cannot("this server has no certificate".to_owned()))?;
        let signed = credentials.sign(text.as_bytes());
        let signed = signed.map_err(|error| cannot(error.to_string()))?;
        Ok(ListLine::Signature(ListSignature {
            certificate: hex::encode(&signed.certificate),
            signature: hex::encode(&signed.signature),
        }))
    }

    pub fn cluster_id(&self) -> Result<ClusterId, MetadataError> {
        let own = self
            .credentials
            .get()
            .and_then(|own| Identity::from_certificate(&own.certificate()).ok());
        own.map(|own| own.cluster)
            .ok_or_else(|| MetadataError::Unavailable("this server has no certificate".to_owned()))
    }
}
