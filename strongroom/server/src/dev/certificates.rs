//! The certificates of the gateway, the storage server and the operators of `strongroom dev`.
//!
//! The cluster admits a server only with a key that it has recorded. So keys stay from start to start, and a new one is
//! reported as `strongroom certificate` does it.

use crate::certificates::operator_certificates::leave_for_report;
use crate::dev::settings::DEV_NODE;
use anyhow::{Context, Result};
use ca::{Authority, CertificateRequest, Identity, PeerCertificate, Role};
use host::files;
use host::listen_address::listen_address;
use host::server_folder::ServerFolder;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;
use types::{ClusterId, HostAddress, NodeId};
use zeroize::Zeroizing;

const OPERATOR_DAYS: u32 = 825;
/// A start replaces an operator's certificate that is valid for less.
const OPERATOR_MINIMUM: Duration = Duration::from_secs(365 * 24 * 3600);

/// Writes certificates into the data folder.
pub(super) struct Issuer<'a> {
    pub(super) authority: &'a Authority,
    pub(super) cluster: ClusterId,
    pub(super) home: &'a ServerFolder,
}

impl Issuer<'_> {
    /// Signs the certificate of the gateway or the storage server again, since its names may have changed. Returns its
    /// file.
    pub(super) fn server(&self, role: Role, names: &[String]) -> Result<PathBuf> {
        let file = self.home.folder().join(format!("{role}.pem"));
        let is_new = !file.exists();
        let sign = || -> Result<_> {
            let request = match is_new {
                true => CertificateRequest::generate()?,
                false => {
                    let pem = Zeroizing::new(fs::read_to_string(&file)?);
                    CertificateRequest::with_existing_key(&pem)?
                }
            };
            let holder = Identity::server(self.cluster, role, DEV_NODE);
            let signed = (self.authority).sign_request(&request.request, &holder, names)?;
            Ok((request.key_pem, signed))
        };
        let (key, signed) = sign().with_context(|| format!("making {}", file.display()))?;
        if is_new {
            leave_for_report(self.home, &signed)?;
        }
        files::write_pair(&file, &key, &signed)?;
        Ok(file)
    }

    /// Makes the certificate of an operator, unless there is one that lasts. Returns its file.
    pub(super) fn operator(&self, number: u64) -> Result<PathBuf> {
        let (mut file, mut holder) = (self.home.operator(), Identity::operator(self.cluster));
        if number > 1 {
            file.set_file_name(format!("operator-{number}.pem"));
            holder.node = Some(NodeId::new(number));
        }
        let held = CertificateDer::from_pem_file(&file).ok();
        let held = held.and_then(|held| PeerCertificate::parse(&held).ok());
        if held.is_none_or(|held| held.remaining < OPERATOR_MINIMUM) {
            let made = self.authority.client_files(&holder, OPERATOR_DAYS)?;
            files::make_folder(&self.home.folder().join("tls"))?;
            leave_for_report(self.home, &made.certificate_pem)?;
            files::write_pair(&file, &made.key_pem, &made.certificate_pem)?;
        }
        Ok(file)
    }
}

/// The names under which clients may reach a gateway at these addresses, and buckets below these domains.
pub(super) async fn gateway_names(
    addresses: [&Option<HostAddress>; 2],
    domains: &[String],
) -> Result<Vec<String>> {
    let mut names = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    for address in addresses.into_iter().flatten() {
        let ip = listen_address("the address", address).await?.ip();
        if !ip.is_unspecified() {
            names.extend([address.host(), ip.to_string()]);
        }
    }
    for domain in domains {
        names.extend([domain.clone(), format!("*.{domain}")]);
    }
    Ok(names.into_iter().collect())
}
