//! The content of a peer's certificate.

use crate::identity::{Identity, IdentityError, is_unreserved_name};
use messages::certificates::KeyDigest;
use messages::metadata::WallTime;
use rustls::pki_types::CertificateDer;
use sha2::{Digest, Sha256};
use std::net::IpAddr;
use std::time::Duration;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::time::ASN1Time;

/// In the subject of a certificate that is never renewed.
pub(crate) const FIXED_TERM: &str = "fixed term";

/// A certificate that a peer has presented.
#[derive(Clone, Debug)]
pub struct PeerCertificate {
    /// The holder's identity.
    pub identity: Identity,
    /// Digest of the holder's public key.
    pub key: KeyDigest,
    /// Names and IP addresses besides the identity.
    pub names: Vec<String>,
    /// When it expires.
    pub expires: WallTime,
    /// Whether it is valid now, by the clock of this machine.
    pub valid: bool,
    /// How long it is still valid; zero if it is not valid now.
    pub remaining: Duration,
    /// Whether its holder's access ends with it. It is then neither renewed nor reissued.
    pub is_fixed_term: bool,
}

impl PeerCertificate {
    /// Reads a certificate. TLS has already checked that it is genuine.
    ///
    /// # Errors
    /// When it cannot be read, or has no identity.
    pub fn parse(certificate: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let parsed = X509Certificate::from_der(certificate);
        let (_, parsed) = parsed.map_err(|_| IdentityError::Unreadable)?;
        let validity = parsed.validity();
        let left = validity.time_to_expiration();
        let names = parsed.subject_alternative_name();
        let names = names.map_err(|_| IdentityError::Unreadable)?;
        let names = names.map_or(&[][..], |names| &names.value.general_names);
        let name = |name: &GeneralName<'_>| match name {
            GeneralName::DNSName(name) => is_unreserved_name(name).then(|| (*name).to_owned()),
            GeneralName::IPAddress(bytes) => ip_address(bytes).map(|address| address.to_string()),
            _ => None,
        };
        let mut subject = parsed.subject().iter_attributes();
        Ok(Self {
            identity: Identity::from_names(names)?,
            key: KeyDigest(Sha256::digest(parsed.public_key().raw).into()),
            names: names.iter().filter_map(name).collect(),
            expires: to_wall_time(&validity.not_after),
            valid: validity.is_valid(),
            remaining: left.map_or(Duration::ZERO, time::Duration::unsigned_abs),
            is_fixed_term: subject.any(|part| part.as_str().is_ok_and(|text| text == FIXED_TERM)),
        })
    }

    /// Whether it has a fixed term, and that is over by the clock of this machine.
    pub(crate) fn has_ended(&self) -> bool {
        self.is_fixed_term && to_wall_time(&ASN1Time::now()) > self.expires
    }

    /// The holder's number.
    pub fn number(&self) -> u64 {
        self.identity.number()
    }
}

/// When a certificate becomes valid and when it expires, in seconds since 1970. It may come from any authority, such as
/// that of a website.
///
/// # Errors
/// When it cannot be read.
pub fn validity_seconds(certificate: &CertificateDer<'_>) -> Result<(i64, i64), IdentityError> {
    let parsed = X509Certificate::from_der(certificate);
    let (_, parsed) = parsed.map_err(|_| IdentityError::Unreadable)?;
    let validity = parsed.validity();
    Ok((
        validity.not_before.timestamp(),
        validity.not_after.timestamp(),
    ))
}

/// A time before 1970 counts as 1970.
fn to_wall_time(time: &ASN1Time) -> WallTime {
    WallTime(u64::try_from(time.timestamp()).unwrap_or(0) * 1000)
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}
