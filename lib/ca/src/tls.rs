//! Mutual TLS between holders of certificates of one authority.

use crate::identity::{Identity, Role};
use crate::trust::{AdmissionPolicy, TrustList};
use arc_swap::ArcSwap;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{
    ClientHello, NoServerSessionStorage, ResolvesServerCert, VerifierBuilderError,
};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    ServerConfig, SignatureScheme,
};
use std::fmt;
use std::sync::{Arc, OnceLock};

/// The protocol between servers: HTTP/2.
pub const ALPN_HTTP2: &[u8] = b"h2";

/// TLS that requires a certificate of the caller.
#[derive(Clone, Debug)]
pub struct MutualTls {
    /// For accepting connections.
    pub config: ServerConfig,
    /// Which callers are admitted. Check it for as long as a connection is open.
    pub admission: AdmissionPolicy,
}

/// A holder's certificate and key, and the only authority that it trusts.
///
/// Clones and configurations made from them share the certificate. After it was renewed, new connections use the new
/// one, and open connections continue.
#[derive(Clone, Debug)]
pub struct Credentials {
    trust: TrustList,
    proof: ConnectionProof,
    authority: CertificateDer<'static>,
    roots: Arc<RootCertStore>,
    current: CurrentCertificate,
}

/// What a holder presents besides its certificate.
#[derive(Clone, Default)]
struct ConnectionProof(Arc<OnceLock<ProofFn>>);

/// Returns the proof for a connection that is bound to these bytes, if there is one.
type ProofFn = Box<dyn Fn(&[u8; 32]) -> Option<String> + Send + Sync>;

impl fmt::Debug for ConnectionProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proof(..)")
    }
}

/// The certificate that is presented to the other end.
#[derive(Clone, Debug)]
struct CurrentCertificate(Arc<ArcSwap<CertifiedKey>>);

impl ResolvesServerCert for CurrentCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.load_full())
    }
}

impl ResolvesClientCert for CurrentCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.load_full())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Joins a chain and the key of its first certificate.
fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, Error> {
    if chain.is_empty() {
        return Err(Error::NoCertificatesPresented);
    }
    CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())
}

impl Credentials {
    /// Makes credentials. `chain` begins with the holder's certificate.
    ///
    /// # Errors
    /// When the authority's certificate is invalid, or the key does not belong to the holder's.
    pub fn new(
        authority: &CertificateDer<'static>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone())?;
        Ok(Self {
            trust: TrustList::default(),
            proof: ConnectionProof::default(),
            authority: authority.clone(),
            roots: Arc::new(roots),
            current: CurrentCertificate(Arc::new(ArcSwap::from_pointee(certified_key(
                chain, key,
            )?))),
        })
    }

    /// From now on, new connections present this certificate.
    ///
    /// # Errors
    /// When the key does not belong to the certificate. Then nothing changes.
    pub fn renew(
        &self,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<(), Error> {
        self.current.0.store(Arc::new(certified_key(chain, key)?));
        Ok(())
    }

    /// The same certificate with trust in another authority. Servers of that authority do not admit it because of this.
    ///
    /// # Errors
    /// When the authority's certificate is invalid.
    pub fn with_authority(&self, authority: &CertificateDer<'static>) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone())?;
        Ok(Self {
            authority: authority.clone(),
            roots: Arc::new(roots),
            ..self.clone()
        })
    }

    /// The certificate of the authority that the holder trusts. TLS in this program ignores its dates.
    pub fn authority(&self) -> &CertificateDer<'static> {
        &self.authority
    }

    /// The holder's present certificate.
    ///
    /// # Panics
    /// Never: credentials always have a certificate.
    pub fn certificate(&self) -> CertificateDer<'static> {
        let held = self.current.0.load();
        let own = held.cert.first();
        own.expect("a chain begins with its holder").clone()
    }

    /// The present certificate with its key.
    pub(crate) fn current(&self) -> Arc<CertifiedKey> {
        self.current.0.load_full()
    }

    /// From now on, connections also carry this proof. The first call sets it; later calls change nothing.
    pub fn set_connection_proof(
        &self,
        show: impl Fn(&[u8; 32]) -> Option<String> + Send + Sync + 'static,
    ) {
        // A server that is started again in the same process has the same proof.
        let _already_set = self.proof.0.set(Box::new(show));
    }

    /// The proof for a connection that is bound to these bytes.
    pub fn proof(&self, binding: &[u8; 32]) -> Option<String> {
        self.proof.0.get().and_then(|show| show(binding))
    }

    /// Which certificates are accepted by servers that use these credentials.
    pub fn trust(&self) -> &TrustList {
        &self.trust
    }

    /// TLS for callers without a certificate, such as S3 clients, which sign their requests.
    ///
    /// # Errors
    /// When TLS refuses the configuration.
    pub fn server_without_client_auth(&self) -> Result<ServerConfig, Error> {
        let builder = crate::provider::server_builder().with_no_client_auth();
        Ok(builder.with_cert_resolver(Arc::new(self.current.clone())))
    }

    /// TLS that admits only callers of the same authority and cluster with one of these roles. Sessions are never
    /// resumed, so every connection is verified.
    ///
    /// # Errors
    /// When the holder's certificate has no identity, or TLS refuses the authority's certificate.
    pub fn mutual_tls_server(&self, roles: &'static [Role]) -> Result<MutualTls, Error> {
        let own = Identity::from_certificate(&self.certificate());
        let own = own.map_err(|error| Error::General(error.to_string()))?;
        let verifier = crate::provider::client_verifier(Arc::clone(&self.roots)).build();
        let genuine =
            verifier.map_err(|error: VerifierBuilderError| Error::General(error.to_string()))?;
        let admission = AdmissionPolicy::new(own.cluster, roles, self.trust.clone());
        let verifier = AdmissionVerifier {
            genuine,
            admission: admission.clone(),
        };
        let mut config = crate::provider::server_builder()
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(Arc::new(self.current.clone()));
        // The certificate of a resumed session would not be verified again.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(MutualTls { config, admission })
    }

    /// TLS for calls to servers of the authority. Every connection is verified.
    ///
    /// # Errors
    /// When TLS refuses the configuration.
    pub fn client(&self) -> Result<ClientConfig, Error> {
        let mut config = crate::provider::client_builder()
            .with_root_certificates(Arc::clone(&self.roots))
            .with_client_cert_resolver(Arc::new(self.current.clone()));
        config.resumption = Resumption::disabled();
        Ok(config)
    }
}

/// Accepts genuine certificates whose holders are admitted.
#[derive(Debug)]
struct AdmissionVerifier {
    genuine: Arc<dyn ClientCertVerifier>,
    admission: AdmissionPolicy,
}

impl ClientCertVerifier for AdmissionVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.genuine.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self
            .genuine
            .verify_client_cert(certificate, intermediates, now)?;
        if self.admission.admits_connection(certificate) {
            Ok(verified)
        } else {
            Err(CertificateError::ApplicationVerificationFailure.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.genuine
            .verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.genuine
            .verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.genuine.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Authority, CertificateRequest, PeerCertificate};
    use rustls::pki_types::pem::PemObject;
    use types::{ClusterId, NodeId};

    /// All clones of credentials use a renewed certificate, which has the names of the old one. A key that does not
    /// belong to the new certificate changes nothing.
    #[test]
    fn a_renewed_certificate_is_shared() {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let cluster = ClusterId::new([4; 16]);
        let identity = Identity::server(cluster, Role::Storage, NodeId::new(4));
        let names = ["localhost".to_owned(), "10.0.0.4".to_owned()];
        let held = authority.credentials(&identity, &names).unwrap();
        let (shared, first) = (held.clone(), held.certificate());
        let before = PeerCertificate::parse(&first).unwrap();
        assert_eq!(before.names, names);

        let request = CertificateRequest::generate().unwrap();
        let signed = authority.sign_request(&request.request, &identity, &before.names);
        let next = CertificateDer::from_pem_slice(signed.unwrap().as_bytes()).unwrap();
        let other = CertificateRequest::generate().unwrap();
        let key = |pem: &str| PrivateKeyDer::from_pem_slice(pem.as_bytes()).unwrap();
        assert!(held.renew(vec![next.clone()], key(&other.key_pem)).is_err());
        assert_eq!(held.certificate(), first);
        held.renew(vec![next.clone()], key(&request.key_pem))
            .unwrap();
        assert_eq!(shared.certificate(), next);
        let after = PeerCertificate::parse(&next).unwrap();
        assert_eq!(after.names, names);
        assert!(after.remaining < before.remaining, "{:?}", after.remaining);
        assert_eq!(Identity::from_certificate(&next).unwrap(), identity);
    }

    /// No certificate is issued with a name by which servers recognise each other.
    #[test]
    fn reserved_names_are_refused() {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let cluster = ClusterId::new([4; 16]);
        let identity = Identity::server(cluster, Role::Storage, NodeId::new(4));
        let theirs = Identity::server(cluster, Role::Metadata, NodeId::new(1));
        let name = theirs.server_name().to_str().into_owned();
        for name in [
            name.clone(),
            name.to_ascii_uppercase(),
            format!("{name}."),
            "strongroom".into(),
        ] {
            let request = CertificateRequest::generate().unwrap();
            assert!(
                authority
                    .sign_request(&request.request, &identity, std::slice::from_ref(&name))
                    .is_err(),
                "{name}"
            );
            assert!(authority.credentials(&identity, &[name]).is_err());
        }
        let request = CertificateRequest::generate().unwrap();
        let fine = ["strongroom.example.org".to_owned()];
        authority
            .sign_request(&request.request, &identity, &fine)
            .unwrap();
    }
}
