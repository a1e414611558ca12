//! Certificates and their keys in PEM files.

use crate::date::{date, now};
use anyhow::{Context, Result, bail};
use ca::{Credentials, PeerCertificate, Role};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::Path;

/// Reads a certificate, its key, and the authority that its holder trusts.
pub fn credentials(certificate: &Path, key: &Path, ca: &Path) -> Result<Credentials> {
    let read = |path: &Path| format!("reading {}", path.display());
    let authority = CertificateDer::from_pem_file(ca).with_context(|| read(ca))?;
    let chain = certificate_chain(certificate)?;
    let key = PrivateKeyDer::from_pem_file(key).with_context(|| read(key))?;
    Ok(Credentials::new(&authority, chain, key)?)
}

/// Fails if the certificate from this file is not valid by this machine's clock. Peers would only close the connection.
pub fn ensure_in_date(credentials: &Credentials, file: &Path) -> Result<()> {
    let (own, now) = (PeerCertificate::parse(&credentials.certificate())?, now()?);
    if own.valid {
        return Ok(());
    }
    let why = match own.expires <= now {
        true => format!("it expired on {}", date(own.expires)),
        false => "it was issued for a later date".to_owned(),
    };
    let remedy = match own.identity.role {
        Role::Metadata => "this server signs a new one",
        Role::Storage | Role::Gateway => {
            "run `strongroom deploy apply`, or see `strongroom certificate --reissue`"
        }
        Role::Operator if !own.is_fixed_term => {
            "run `strongroom deploy apply`, or make a new one with `strongroom certificate`"
        }
        _ => "make a new one with `strongroom certificate`",
    };
    bail!(
        "this machine's certificate {} is not valid at the time that its clock shows, {}: {why}. If the clock is right, {remedy}",
        file.display(),
        date(now)
    )
}

/// The certificates in a PEM file, at least one.
pub fn certificate_chain(file: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let chain: Vec<_> = CertificateDer::pem_file_iter(file)
        .and_then(Iterator::collect)
        .with_context(|| format!("reading {}", file.display()))?;
    if chain.is_empty() {
        bail!("{} holds no certificate", file.display());
    }
    Ok(chain)
}
