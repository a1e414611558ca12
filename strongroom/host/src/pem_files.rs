//! Certificates and their keys in PEM files.

use anyhow::{Context, Result, bail};
use ca::Credentials;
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
