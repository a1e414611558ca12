//! Renews the certificate of a server before it expires.
//!
//! ```text
//! every hour: does it expire soon? --> new key --> new certificate --> written to the file --> presented to new connections
//! every five seconds while it is not valid by this machine's clock
//! ```
//!
//! A wrong clock must not replace a good certificate. A new certificate must be valid by this machine's clock, and the
//! server that signs it does so only after others have confirmed its clock (`Registrar::confirm_wall`). A metadata
//! server with an expired certificate signs a new one for itself, so that a cluster can start after months. If only its
//! clock was wrong, that certificate is replaced once the clock is right.
//!
//! The file must hold both key and certificate. It is written durably before the new certificate is presented, so that
//! a restart presents what other servers have already seen. A failure is logged, and tried again ten minutes later:
//! there are weeks left.

use crate::certificates::s3_certificate::record_expiry;
use anyhow::{Context, Result, ensure};
use ca::{CertificateRequest, Credentials, PeerCertificate};
use futures::future::BoxFuture;
use host::files;
use host::pem_files::ensure_in_date;
use jobs::{Failure, Job, Jobs, Outcome, Schedule, Turn};
use messages::EnrolmentService;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use zeroize::Zeroizing;

/// Between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// After a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// Between two checks while it is not valid.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Within this time the other servers know that a new certificate counts.
const PROPAGATION_DELAY: Duration = Duration::from_secs(5);
const DAY: Duration = Duration::from_secs(24 * 3600);
/// The default of `renew_before_days`.
pub(crate) const DEFAULT_RENEW_BEFORE_DAYS: u32 = 30;

/// Signs a request for a certificate with these names.
pub(crate) type Signer =
    Box<dyn Fn(Vec<u8>, Vec<String>) -> BoxFuture<'static, Result<String>> + Send + Sync>;

/// The certificate to renew.
pub(crate) struct RenewableCertificate {
    pub(crate) file: PathBuf,
    /// Whether the key is in a file of its own. Then the operator renews the certificate.
    pub(crate) has_separate_key: bool,
    pub(crate) credentials: Credentials,
    /// Whether the new certificate has the same key, since peers may not know another one in time.
    pub(crate) keeps_key: bool,
    /// It is renewed when it is valid for less than this.
    pub(crate) days: u32,
}

/// Has the metadata servers sign.
pub(crate) fn metadata_signer<T: EnrolmentService>(servers: Arc<T>) -> Signer {
    Box::new(move |request, names| {
        let servers = Arc::clone(&servers);
        Box::pin(async move { Ok(servers.renew(request, names).await?) })
    })
}

/// Starts to renew the certificate when it is due.
pub(crate) fn start_renewal(certificate: RenewableCertificate, signer: Signer, jobs: &Jobs) {
    let job = Renewal {
        certificate,
        signer,
        checked: None,
    };
    jobs.start_alone(
        "renewal of the certificate",
        Schedule::every(CLOCK_CHECK_INTERVAL),
        job,
    );
}

struct Renewal {
    certificate: RenewableCertificate,
    signer: Signer,
    checked: Option<Instant>,
}

impl Job<()> for Renewal {
    async fn step(&mut self, _: &Arc<()>, turn: &Turn) -> Result<Outcome, Failure> {
        let (certificate, interval) = (
            &self.certificate,
            if turn.is_retry() {
                RETRY_INTERVAL
            } else {
                CHECK_INTERVAL
            },
        );
        // Somebody may set the clock at any time.
        if let Err(error) = ensure_in_date(&certificate.credentials, &certificate.file) {
            tracing::error!("{error}");
            // The next step tries again, even if the clock is right by then.
            self.checked = None;
        } else if self.checked.is_some_and(|at| at.elapsed() < interval) {
            return Ok(Outcome::NotDue);
        } else {
            self.checked = Some(Instant::now());
        }
        let is_renewed = certificate
            .renew_if_due(&self.signer)
            .await
            .inspect_err(|error| {
                let error = format!("{error:#}");
                tracing::warn!(error, "the certificate expires soon and was not renewed");
            })?;
        if is_renewed {
            let file = certificate.file.display();
            tracing::info!(%file, "the certificate was renewed; new connections see it");
        }
        Ok(Outcome::Idle)
    }
}

impl RenewableCertificate {
    /// Renews the certificate if it is due. Returns whether it did.
    async fn renew_if_due(&self, signer: &Signer) -> Result<bool> {
        let own = self.credentials.certificate();
        let holding = PeerCertificate::parse(&own)?;
        record_expiry("own", ca::validity_seconds(&own)?);
        if holding.remaining > DAY * self.days || self.has_separate_key {
            return Ok(false);
        }
        let request = match self.keeps_key {
            true => CertificateRequest::with_existing_key(&Zeroizing::new(fs::read_to_string(
                &self.file,
            )?))?,
            false => CertificateRequest::generate()?,
        };

        let signed = signer(request.request.clone(), holding.names).await?;
        let key = request.key_pem.as_str();
        let chain: Vec<_> = CertificateDer::pem_slice_iter(signed.as_bytes())
            .collect::<Result<_, _>>()
            .context("reading the new certificate")?;
        let own = chain.first().context("the answer has no certificate")?;
        let (new, validity) = (PeerCertificate::parse(own)?, ca::validity_seconds(own)?);
        ensure!(
            new.valid,
            "the new certificate is not valid now: the clocks of this machine and of the signer differ"
        );
        files::write_pair(&self.file, key, &signed)?;
        if holding.valid {
            tokio::time::sleep(PROPAGATION_DELAY).await;
        }
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes())?;
        self.credentials.renew(chain, key)?;
        record_expiry("own", validity);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::{Authority, Identity, Role};
    use types::{ClusterId, NodeId};

    /// A certificate that expires soon is renewed in its file, with the same names and identity. Others are left alone,
    /// and so is one whose key is in another file.
    #[tokio::test(start_paused = true)]
    async fn a_certificate_is_renewed_in_time() {
        let folder = tempfile::tempdir().unwrap();
        let authority = Arc::new(Authority::load(&Authority::generate().unwrap()).unwrap());
        let identity = Identity::server(ClusterId::new([1; 16]), Role::Storage, NodeId::new(4));
        let names = ["10.0.0.4".to_owned()];
        let credentials = authority.credentials(&identity, &names).unwrap();
        let mut certificate = RenewableCertificate {
            file: folder.path().join("server.pem"),
            has_separate_key: false,
            credentials,
            keeps_key: false,
            days: 30,
        };
        let renewed = identity.clone();
        let signer: Signer = Box::new(move |request, names| {
            let signed = authority.sign_request(&request, &renewed, &names);
            Box::pin(async move { Ok(signed?) })
        });
        let before = certificate.credentials.certificate();
        assert!(!certificate.renew_if_due(&signer).await.unwrap());
        (certificate.days, certificate.has_separate_key) = (10_000, true);
        assert!(!certificate.renew_if_due(&signer).await.unwrap());
        assert!(!certificate.file.exists());
        certificate.has_separate_key = false;
        assert!(certificate.renew_if_due(&signer).await.unwrap());
        let after = certificate.credentials.certificate();
        assert_ne!(before, after);
        assert_eq!(
            CertificateDer::from_pem_file(&certificate.file).unwrap(),
            after
        );
        assert_eq!(PeerCertificate::parse(&after).unwrap().names, names);
        assert_eq!(Identity::from_certificate(&after).unwrap(), identity);
    }
}
