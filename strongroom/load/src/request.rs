//! Where requests go, and their signed heads.

use anyhow::{Context, Result};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use s3_endpoint::Signer;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

/// The value of `x-amz-content-sha256` without a hash.
pub(crate) const UNSIGNED: &str = "UNSIGNED-PAYLOAD";

/// One server, and who asks it.
#[derive(Clone)]
pub struct Endpoint {
    pub address: SocketAddr,
    /// As in a URL, with its port. Requests name it, and the server's certificate must be valid for it.
    pub authority: String,
    /// `None`: http.
    pub tls: Option<Arc<ClientConfig>>,
    pub signer: Signer,
}

/// The TLS settings for servers with certificates of the authorities in these files. Without files: of the system's.
pub fn trust(authorities: &[PathBuf]) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    if authorities.is_empty() {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    for file in authorities {
        let reading = || format!("reading the authorities in {}", file.display());
        for certificate in CertificateDer::pem_file_iter(file).with_context(reading)? {
            roots.add_parsable_certificates([certificate.with_context(reading)?]);
        }
    }
    let config = ca::provider::client_builder().with_root_certificates(roots);
    Ok(Arc::new(config.with_no_client_auth()))
}

impl Endpoint {
    pub(crate) fn server_name(&self) -> Result<ServerName<'static>> {
        let host = match self.authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => host,
            _ => &self.authority,
        };
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        name.with_context(|| format!("{host} is no name of a server"))
    }

    /// The head of a request. `headers` have names in lower case, and those with `x-amz-` are signed.
    pub(crate) fn head(
        &self,
        method: &str,
        (path, query): (&str, &[(&str, &str)]),
        headers: &[(&str, &str)],
        payload: &str,
    ) -> Result<String> {
        let (signed, unsigned): (Vec<_>, Vec<_>) = headers
            .iter()
            .partition(|(name, _)| name.starts_with("x-amz-"));
        let target = (self.authority.as_str(), path, query);
        let mut head = self.signer.head(method, target, &signed, payload)?;
        for (name, value) in unsigned {
            head.extend([name, ": ", value, "\r\n"]);
        }
        Ok(head + "\r\n")
    }
}
