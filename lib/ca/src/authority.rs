//! The authority: a key that signs certificates, and its own certificate, which all servers trust.

use crate::identity::{Identity, Role, is_unreserved_name};
use crate::peer_certificate::{FIXED_TERM, PeerCertificate};
use crate::tls::Credentials;
use crate::token::JoinToken;
use messages::admin::ServerRole;
use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, CertifiedIssuer, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SanType,
    SubjectPublicKeyInfo,
};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{
    CertificateDer, CertificateSigningRequestDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::{ClusterId, NodeId};
use x509_parser::prelude::{FromDer, X509Certificate};
use zeroize::Zeroizing;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// The attribute `description` of X.520.
const DESCRIPTION: [u64; 4] = [2, 5, 4, 13];
/// For certificates that are issued at every start, or by an operator.
const CERTIFICATE_LIFETIME: Duration = DAY.saturating_mul(825);
/// For certificates that servers renew automatically.
const RENEWED_CERTIFICATE_LIFETIME: Duration = DAY.saturating_mul(90);
/// Short, so that the holder goes on to an ordinary renewal, which the cluster decides and records.
const REISSUED_CERTIFICATE_LIFETIME: Duration = DAY.saturating_mul(7);

/// Why an authority cannot be loaded, or a certificate not be issued.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AuthorityError {
    /// A certificate cannot be made, or that of the authority not be used.
    #[error("making a certificate")]
    Certificate(#[from] rcgen::Error),
    /// The authority's certificate cannot be read.
    #[error("reading the authority's certificate")]
    Pem(#[from] rustls::pki_types::pem::Error),
    /// TLS refuses the certificate.
    #[error("using a certificate")]
    Tls(#[from] rustls::Error),
    /// With this name, the holder could be taken for another server.
    #[error(
        "the name {0:?} is reserved: servers of the cluster recognise each other by such names"
    )]
    Name(String),
    /// The key and the certificate do not belong together.
    #[error("the authority's key does not belong to its certificate")]
    Key,
    #[error("this is no certificate of a storage server, gateway or operator of this cluster")]
    NotReissued,
    #[error("this certificate was made with --days, and is not renewed; make a new one")]
    FixedTerm,
}

/// The authority of one cluster.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
}

/// A certificate and its key in PEM, for files.
pub struct CertificateAndKey {
    pub certificate_pem: String,
    pub key_pem: String,
}

impl Authority {
    /// Makes a new authority.
    ///
    /// # Errors
    /// When its key cannot be made.
    pub fn generate() -> Result<CertificateAndKey, AuthorityError> {
        let mut params = CertificateParams::default();
        params
            .distinguished_name
            .push(DnType::CommonName, "Strongroom cluster authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        // It cannot be replaced, and S3 clients check its dates. So they do not depend on this machine's clock. The end is
        // that of RFC 5280, 4.1.2.5, for "no well-defined expiration date".
        params.not_before = rcgen::date_time_ymd(2000, 1, 1);
        params.not_after =
            rcgen::date_time_ymd(9999, 12, 31) + time::Duration::seconds(24 * 3600 - 1);
        let made = CertifiedIssuer::self_signed(params, new_key()?)?;
        Ok(CertificateAndKey {
            certificate_pem: made.pem(),
            key_pem: made.key().serialize_pem(),
        })
    }

    /// Loads an authority from its files.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn load(files: &CertificateAndKey) -> Result<Self, AuthorityError> {
        let key = KeyPair::from_pem(&files.key_pem)?;
        let pem = &files.certificate_pem;
        Ok(Self {
            certificate: CertificateDer::from_pem_slice(pem.as_bytes())?,
            issuer: Issuer::from_ca_cert_pem(pem, key)?,
        })
    }

    /// Loads an authority whose key is not in a file of its own. [`Authority::key`] has returned the key.
    ///
    /// # Errors
    /// When the certificate or the key cannot be read, or they do not belong together.
    pub fn with_key(certificate_pem: &str, key: &[u8]) -> Result<Self, AuthorityError> {
        let key = KeyPair::try_from(key)?;
        let certificate = CertificateDer::from_pem_slice(certificate_pem.as_bytes())?;
        if public_key(&certificate).is_none_or(|public| public != key.subject_public_key_info()) {
            return Err(AuthorityError::Key);
        }
        Ok(Self {
            certificate,
            issuer: Issuer::from_ca_cert_pem(certificate_pem, key)?,
        })
    }

    /// The authority's key. Keep it secret.
    pub fn key(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.issuer.key().serialize_der())
    }

    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Issues a certificate with which a server calls others and is called. `names` are its IP addresses and host names
    /// for clients that do not know its identity.
    ///
    /// # Errors
    /// When a name is invalid or reserved.
    pub fn credentials(
        &self,
        identity: &Identity,
        names: &[String],
    ) -> Result<Credentials, AuthorityError> {
        let (certificate, key) = self.sign(identity, names)?;
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let chain = vec![certificate.der().clone(), self.certificate.clone()];
        Ok(Credentials::new(&self.certificate, chain, key)?)
    }

    /// Issues a certificate for `days` to a holder that only calls others.
    ///
    /// # Errors
    /// When it cannot be made.
    pub fn client_files(
        &self,
        identity: &Identity,
        days: u32,
    ) -> Result<CertificateAndKey, AuthorityError> {
        self.files_with_new_key(&client_params(identity, days)?)
    }

    /// Like [`Authority::client_files`], for a holder whose access ends after these days.
    ///
    /// # Errors
    /// When it cannot be made.
    pub fn fixed_term_files(
        &self,
        identity: &Identity,
        days: u32,
    ) -> Result<CertificateAndKey, AuthorityError> {
        let mut params = client_params(identity, days)?;
        let description = DnType::from_oid(&DESCRIPTION);
        params.distinguished_name.push(description, FIXED_TERM);
        self.files_with_new_key(&params)
    }

    fn files_with_new_key(
        &self,
        params: &CertificateParams,
    ) -> Result<CertificateAndKey, AuthorityError> {
        let key = new_key()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok(CertificateAndKey {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
        })
    }

    /// Like [`Authority::credentials`], for a server that keeps its certificate in files.
    ///
    /// # Errors
    /// When a name is invalid or reserved.
    pub fn server_files(
        &self,
        identity: &Identity,
        names: &[String],
    ) -> Result<CertificateAndKey, AuthorityError> {
        let (certificate, key) = self.sign(identity, names)?;
        Ok(CertificateAndKey {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
        })
    }

    /// Issues a certificate for a key that the holder has made. The request proves that the holder has the key. Its
    /// other contents are ignored.
    ///
    /// # Errors
    /// When the request cannot be read, or a name is invalid or reserved.
    pub fn sign_request(
        &self,
        request: &[u8],
        identity: &Identity,
        names: &[String],
    ) -> Result<String, AuthorityError> {
        let request = CertificateSigningRequestDer::from(request);
        let parsed = CertificateSigningRequestParams::from_der(&request)?;
        let params = certificate_params(
            identity,
            names,
            extended_key_usages(identity.role),
            RENEWED_CERTIFICATE_LIFETIME,
        )?;
        Ok(params.signed_by(&parsed.public_key, &self.issuer)?.pem())
    }

    /// Issues a certificate again with today's dates, and with `new_names` unless there are none. It keeps its key, by which
    /// the cluster admits or refuses it.
    ///
    /// # Errors
    /// When another authority has issued it, its holder's access ends with it, or of another metadata
    /// server than the `signer`.
    pub fn reissue(
        &self,
        old_pem: &[u8],
        signer: NodeId,
        new_names: &[String],
    ) -> Result<String, AuthorityError> {
        let read = || {
            let old = CertificateDer::from_pem_slice(old_pem).ok()?;
            let holder = PeerCertificate::parse(&old).ok()?;
            let last_moment = UnixTime::since_unix_epoch(Duration::from_millis(holder.expires.0));
            let is_renewed = matches!(
                holder.identity.role,
                Role::Storage | Role::Gateway | Role::Operator
            ) || (holder.identity.role, holder.identity.node)
                == (Role::Metadata, Some(signer));
            (is_renewed && self.was_valid(&old, last_moment)).then_some((holder, public_key(&old)?))
        };
        let (
            PeerCertificate {
                identity,
                names,
                is_fixed_term,
                ..
            },
            key,
        ) = read().ok_or(AuthorityError::NotReissued)?;
        if is_fixed_term {
            return Err(AuthorityError::FixedTerm);
        }
        let usages = extended_key_usages(identity.role);
        let names = if new_names.is_empty() {
            &names
        } else {
            new_names
        };
        let params = certificate_params(&identity, names, usages, REISSUED_CERTIFICATE_LIFETIME)?;
        Ok(params
            .signed_by(&SubjectPublicKeyInfo::from_der(&key)?, &self.issuer)?
            .pem())
    }

    /// Whether the authority has issued this certificate, and it is valid now for calling servers.
    pub fn has_issued(&self, certificate: &CertificateDer<'_>) -> bool {
        self.was_valid(certificate, UnixTime::now())
    }

    fn was_valid(&self, certificate: &CertificateDer<'_>, at: UnixTime) -> bool {
        let mut roots = RootCertStore::empty();
        let verifier = roots.add(self.certificate.clone()).ok().and_then(|()| {
            let builder = crate::provider::client_verifier(Arc::new(roots));
            builder.build().ok()
        });
        verifier.is_some_and(|verifier| {
            let verified = verifier.verify_client_cert(certificate, &[], at);
            verified.is_ok()
        })
    }

    /// Issues a token with which one server can join. `servers` are the addresses of metadata servers.
    ///
    /// # Errors
    /// When its certificate cannot be made.
    pub fn token(
        &self,
        cluster: ClusterId,
        number: u64,
        role: ServerRole,
        valid: Duration,
        servers: BTreeMap<u64, String>,
    ) -> Result<JoinToken, AuthorityError> {
        let holder = Identity::server(cluster, Role::Joiner, NodeId::new(number));
        let key = new_key()?;
        let certificate = certificate_params(&holder, &[], &SERVER_AND_CLIENT_AUTH[1..], valid)?
            .signed_by(&key, &self.issuer)?;
        Ok(JoinToken::new(
            &self.certificate,
            certificate.der(),
            key.serialize_der(),
            role,
            servers,
        ))
    }

    fn sign(
        &self,
        identity: &Identity,
        names: &[String],
    ) -> Result<(rcgen::Certificate, KeyPair), AuthorityError> {
        let key = new_key()?;
        let params = certificate_params(
            identity,
            names,
            &SERVER_AND_CLIENT_AUTH,
            CERTIFICATE_LIFETIME,
        )?;
        Ok((params.signed_by(&key, &self.issuer)?, key))
    }
}

fn client_params(identity: &Identity, days: u32) -> Result<CertificateParams, AuthorityError> {
    let usages = extended_key_usages(identity.role);
    certificate_params(identity, &[], usages, DAY * days)
}

/// The content of a holder's certificate.
fn certificate_params(
    identity: &Identity,
    names: &[String],
    usages: &[ExtendedKeyUsagePurpose],
    valid: Duration,
) -> Result<CertificateParams, AuthorityError> {
    if let Some(name) = names.iter().find(|name| !is_unreserved_name(name)) {
        return Err(AuthorityError::Name(name.clone()));
    }
    let mut params = CertificateParams::new(names)?;
    let uri = Ia5String::try_from(identity.uri())?;
    let dns = Ia5String::try_from(identity.dns_name())?;
    params
        .subject_alt_names
        .extend([SanType::URI(uri), SanType::DnsName(dns)]);
    let role = identity.role.name();
    let name = match identity.node {
        Some(node) => format!("Strongroom {role} {}", node.get()),
        None => format!("Strongroom {role}"),
    };
    params.distinguished_name.push(DnType::CommonName, name);
    params
        .distinguished_name
        .push(DnType::OrganizationalUnitName, role);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = usages.to_vec();
    params.use_authority_key_identifier_extension = true;
    (params.not_before, params.not_after) = validity_period(valid);
    Ok(params)
}

/// The public key of a certificate, as the certificate encodes it.
fn public_key(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    Some(parsed.public_key().raw.to_vec())
}

/// The SHA-256 of a certificate, in hexadecimal.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    use sha2::Digest;
    hex::encode(sha2::Sha256::digest(certificate))
}

/// Encodes a certificate in PEM.
pub fn to_pem(certificate: &CertificateDer<'_>) -> String {
    pem::encode(&pem::Pem::new("CERTIFICATE", certificate.as_ref()))
}

/// The public key of a request, as certificates encode it.
///
/// # Errors
/// When the request cannot be read, or does not prove that its author has the key.
pub fn requested_key(request: &[u8]) -> Result<Vec<u8>, AuthorityError> {
    let request = CertificateSigningRequestDer::from(request);
    let parsed = CertificateSigningRequestParams::from_der(&request)?;
    Ok(parsed.public_key.subject_public_key_info())
}

/// A key and the request for its certificate, which the holder makes.
pub struct CertificateRequest {
    pub key_pem: Zeroizing<String>,
    /// The request for the authority.
    pub request: Vec<u8>,
}

impl CertificateRequest {
    /// Makes a new key and its request.
    ///
    /// # Errors
    /// When the key cannot be made.
    pub fn generate() -> Result<Self, AuthorityError> {
        let key = new_key()?;
        Self::for_key(&key)
    }

    /// Makes a request for the key of an earlier one, which the authority may have answered already.
    ///
    /// # Errors
    /// When the key cannot be read.
    pub fn with_existing_key(key_pem: &str) -> Result<Self, AuthorityError> {
        Self::for_key(&KeyPair::from_pem(key_pem)?)
    }

    fn for_key(key: &KeyPair) -> Result<Self, AuthorityError> {
        let request = CertificateParams::default().serialize_request(key)?;
        Ok(Self {
            key_pem: Zeroizing::new(key.serialize_pem()),
            request: request.der().to_vec(),
        })
    }
}

/// Manifests and receipts are signed with P-256, whatever the library's default is.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Only servers accept connections.
fn extended_key_usages(role: Role) -> &'static [ExtendedKeyUsagePurpose] {
    match role {
        Role::Operator | Role::Monitor | Role::Auditor | Role::Joiner => {
            &SERVER_AND_CLIENT_AUTH[1..]
        }
        Role::Metadata | Role::Storage | Role::Gateway => &SERVER_AND_CLIENT_AUTH,
    }
}

/// Servers also call others.
static SERVER_AND_CLIENT_AUTH: [ExtendedKeyUsagePurpose; 2] = [
    ExtendedKeyUsagePurpose::ServerAuth,
    ExtendedKeyUsagePurpose::ClientAuth,
];

/// Begins yesterday, so that servers whose clocks are behind accept the certificate.
fn validity_period(valid: Duration) -> (time::OffsetDateTime, time::OffsetDateTime) {
    let now = time::OffsetDateTime::now_utc();
    (now - time::Duration::DAY, now + valid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::IdentityError;

    /// A certificate from the past or the future gets new dates and nothing else. Forged ones, and auditors, get none.
    #[test]
    fn a_reissued_certificate_differs_only_in_its_dates() {
        let [ours, other] =
            [(); 2].map(|()| Authority::load(&Authority::generate().unwrap()).unwrap());
        let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        for (issuer, role, days, is_reissued) in [
            (&ours, Role::Storage, -120, true),
            (&ours, Role::Gateway, 70, true),
            (&ours, Role::Operator, -120, true),
            (&other, Role::Storage, -120, false),
            (&ours, Role::Auditor, -120, false),
            (&ours, Role::Joiner, -120, false),
            (&ours, Role::Metadata, -120, false),
        ] {
            let identity = Identity::server(ClusterId::new([7; 16]), role, NodeId::new(3));
            let mut params = certificate_params(
                &identity,
                &["s3.test".to_owned()],
                extended_key_usages(role),
                DAY,
            )
            .unwrap();
            params.not_before += time::Duration::days(days);
            params.not_after += time::Duration::days(days);
            let old = params
                .signed_by(&KeyPair::generate().unwrap(), &issuer.issuer)
                .unwrap()
                .pem();
            let new = ours.reissue(old.as_bytes(), NodeId::new(1), &[]);
            assert_eq!(new.is_ok(), is_reissued, "{role} {days}");
            let Ok(new) = new else { continue };
            assert!(ours.has_issued(&der(&new)) && !ours.has_issued(&der(&old)));
            let [old, new] = [old, new].map(|pem| PeerCertificate::parse(&der(&pem)).unwrap());
            assert_eq!(
                (old.identity, old.key, old.names),
                (new.identity, new.key, new.names)
            );
        }
    }

    #[test]
    fn a_fixed_term_is_not_extended() {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let operator = Identity::operator(ClusterId::new([7; 16]));
        let reissue = |made: CertificateAndKey| {
            authority.reissue(made.certificate_pem.as_bytes(), NodeId::new(1), &[])
        };
        reissue(authority.client_files(&operator, 1).unwrap()).unwrap();
        let refused = reissue(authority.fixed_term_files(&operator, 1).unwrap());
        assert!(matches!(refused, Err(AuthorityError::FixedTerm)));
    }

    /// From 2000 to the end of 9999.
    #[test]
    fn the_dates_of_the_authority_ignore_the_clock() {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let dates = crate::validity_seconds(authority.certificate()).unwrap();
        assert_eq!(dates, (946_684_800, 253_402_300_799));
    }

    /// A certificate contains the identity of its holder. That of the authority contains none.
    #[test]
    fn certificates_name_their_holders() {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let cluster = ClusterId::new([7; 16]);
        let server = Identity::server(cluster, Role::Metadata, NodeId::new(3));
        let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let credentials = authority.credentials(&server, &names).unwrap();
        assert_eq!(
            Identity::from_certificate(&credentials.certificate()).unwrap(),
            server
        );
        let operator = authority
            .client_files(&Identity::operator(cluster), 90)
            .unwrap();
        let der = CertificateDer::from_pem_slice(operator.certificate_pem.as_bytes()).unwrap();
        assert_eq!(
            Identity::from_certificate(&der).unwrap(),
            Identity::operator(cluster)
        );
        assert!(matches!(
            Identity::from_certificate(authority.certificate()),
            Err(IdentityError::AmbiguousIdentity(0))
        ));
        let nothing = CertificateDer::from(vec![1, 2, 3]);
        assert!(Identity::from_certificate(&nothing).is_err());
    }
}
