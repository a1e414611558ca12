//! The operator's own certificate for S3: read at the start, and again whenever its files change.
//!
//! | the files hold | at the start | later |
//! | --- | --- | --- |
//! | a valid pair of certificate and key | used | used for new connections |
//! | a pair that is expired or not valid yet | used, and logged | used only if the old one is not valid either |
//! | anything else | refused | logged once; the old one stays in use |
//!
//! Every second the files are checked for changes of size, time and inode, so that a renewal by any tool is noticed.
//! During a renewal the two files may not match for a moment. That is logged, and they are read again at the next
//! change. A certificate that expires soon, or while it is in use, is logged, too: otherwise only the clients would
//! notice.

use anyhow::{Context, Result, bail};
use host::background_task::BackgroundTask;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ServerConfig;
use rustls::sign::CertifiedKey;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

/// Between two checks of the files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A certificate that expires within this time is logged. Those of public authorities are valid for at least 47 days,
/// and renewed with a third of that left.
const EXPIRY_WARNING_SECONDS: i64 = 10 * 24 * 3600;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The chain in PEM, the server's certificate first.
    pub certificate: PathBuf,
    /// Its private key in PEM.
    pub key: PathBuf,
}

/// Inode, size and time of both files, which show a change. None if a file is missing.
type FileStamps = [Option<(u64, u64, i64, i64)>; 2];

/// The first and the last second in which a certificate is valid, since 1970.
type Validity = (i64, i64);

/// Whether a certificate is valid now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ValidityState {
    NotYet,
    Valid,
    EndsSoon,
    Ended,
}

impl ValidityState {
    fn at(now: i64, (from, until): Validity) -> Self {
        match () {
            () if now < from => Self::NotYet,
            () if now > until => Self::Ended,
            () if now > until - EXPIRY_WARNING_SECONDS => Self::EndsSoon,
            () => Self::Valid,
        }
    }

    fn now(validity: Validity) -> Self {
        Self::at(OffsetDateTime::now_utc().unix_timestamp(), validity)
    }

    /// Whether clients accept it at this time.
    fn is_valid(self) -> bool {
        matches!(self, Self::Valid | Self::EndsSoon)
    }
}

/// Records the end of a certificate in the metrics.
pub(crate) fn record_expiry(which: &'static str, (_, until): Validity) {
    metrics::gauge!("strongroom_certificate_expires_timestamp_seconds", "certificate" => which)
        .set(until as f64);
}

impl CertificateFiles {
    /// Reads the files into a TLS configuration without client certificates.
    fn load(&self) -> Result<(ServerConfig, Validity)> {
        let builder = ca::provider::server_builder().with_no_client_auth();
        let chain = self.chain()?;
        let key = PrivateKeyDer::from_pem_file(&self.key).map_err(anyhow::Error::from);
        let key = key.with_context(|| {
            let path = self.key.display();
            format!("reading {path}; it must hold the private key in PEM, not encrypted")
        })?;
        let pair =
            CertifiedKey::from_der(chain.clone(), key.clone_key(), builder.crypto_provider());
        // With the provider of this build, `keys_match` never answers that it does not know.
        let pair = pair.and_then(|pair| pair.keys_match());
        pair.with_context(|| {
            let (key, certificate) = (self.key.display(), self.certificate.display());
            format!("{key} does not go with the first certificate in {certificate}")
        })?;
        let own = chain.first().context("the chain is not empty")?;
        let validity = ca::validity_seconds(own)?;
        Ok((builder.with_single_cert(chain, key)?, validity))
    }

    /// Checks that the files hold a usable pair.
    pub fn check(&self) -> Result<()> {
        self.load().map(drop)
    }

    /// The certificates, the server's own first.
    pub fn chain(&self) -> Result<Vec<CertificateDer<'static>>> {
        let path = self.certificate.display();
        let attempt = || -> Result<Vec<CertificateDer<'static>>, rustls::pki_types::pem::Error> {
            CertificateDer::pem_file_iter(&self.certificate)?.collect()
        };
        let chain = attempt().map_err(anyhow::Error::from);
        let chain =
            chain.with_context(|| format!("reading {path}; it must hold a chain in PEM"))?;
        if chain.is_empty() {
            bail!(
                "{path} holds no certificate; it must hold a chain in PEM, the server's certificate first"
            );
        }
        Ok(chain)
    }

    fn file_stamps(&self) -> FileStamps {
        let stamp = |path: &Path| {
            let found = fs::metadata(path).ok()?;
            Some((found.ino(), found.size(), found.mtime(), found.mtime_nsec()))
        };
        [stamp(&self.certificate), stamp(&self.key)]
    }
}

/// Loads the certificate, and again whenever its files change.
///
/// # Errors
/// When the files hold no usable pair now.
pub(crate) fn watch(
    files: CertificateFiles,
) -> Result<(BackgroundTask, watch::Receiver<Arc<ServerConfig>>)> {
    let seen = files.file_stamps();
    let (first, validity) = files.load().context("loading the S3 certificate")?;
    let (sender, receiver) = watch::channel(Arc::new(first));
    let task = BackgroundTask::spawn(
        "certificate for S3",
        reload_on_change(files, seen, validity, sender),
    );
    Ok((task, receiver))
}

async fn reload_on_change(
    files: CertificateFiles,
    mut seen: FileStamps,
    mut validity: Validity,
    sender: watch::Sender<Arc<ServerConfig>>,
) {
    let mut logged = ValidityState::Valid;
    // Set while the files hold a certificate that is not valid yet, and so not in use.
    let mut kept_back: Option<Validity> = None;
    let mut interval = tokio::time::interval(CHECK_INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = interval.tick() => {}
            () = sender.closed() => return,
        }
        // Blocking, but only for two short files.
        let now = files.file_stamps();
        let now_valid = kept_back.is_some_and(|new| ValidityState::now(new).is_valid());
        if now == seen && !now_valid {
            record_expiry("s3", validity);
            let age = ValidityState::now(validity);
            if age != logged {
                logged = age;
                log_validity(age, validity, &files.certificate);
            }
            continue;
        }
        (seen, kept_back) = (now, None);
        let file = files.certificate.display();
        match files.load() {
            Ok((_, new))
                if ValidityState::now(validity).is_valid()
                    && !ValidityState::now(new).is_valid() =>
            {
                kept_back = Some(new);
                log_validity(ValidityState::now(new), new, &files.certificate);
                tracing::error!(%file, "the old S3 certificate is still valid and stays in use");
            }
            Ok((config, new)) => {
                sender.send_replace(Arc::new(config));
                (validity, logged) = (new, ValidityState::Valid);
                tracing::info!(%file, "the S3 certificate was changed; new connections use it");
            }
            Err(error) => {
                let error = format!("{error:#}");
                tracing::error!(
                    error,
                    "the new S3 certificate cannot be used; the old one stays in use until the files change again"
                );
            }
        }
    }
}

fn log_validity(age: ValidityState, (from, until): Validity, file: &Path) {
    let (file, from, until) = (file.display(), date(from), date(until));
    match age {
        ValidityState::Valid => {}
        ValidityState::EndsSoon => {
            tracing::warn!(%file, until, "the S3 certificate expires soon; replace it");
        }
        ValidityState::Ended => {
            tracing::error!(%file, until, "the S3 certificate has expired, and clients refuse it; replace it");
        }
        ValidityState::NotYet => {
            tracing::error!(%file, from, "the S3 certificate is not valid yet, and clients refuse it; check the clock");
        }
    }
}

fn date(seconds: i64) -> String {
    let at = OffsetDateTime::from_unix_timestamp(seconds);
    at.map_or_else(|_| seconds.to_string(), |at| at.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair() -> (String, String) {
        pair_until(4000)
    }

    fn pair_until(year: i32) -> (String, String) {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    fn files(folder: &Path) -> CertificateFiles {
        CertificateFiles {
            certificate: folder.join("cert.pem"),
            key: folder.join("key.pem"),
        }
    }

    fn write(files: &CertificateFiles, certificate: &str, key: &str) {
        fs::write(&files.certificate, certificate).unwrap();
        fs::write(&files.key, key).unwrap();
    }

    /// A pair is used only if both files are complete and match. Otherwise the error names the file.
    /// Method: a table of files.
    #[test]
    fn only_a_whole_pair_is_used() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path());
        let missing = format!("{:#}", files.load().unwrap_err());
        assert!(missing.contains("cert.pem"), "{missing}");
        let ((certificate, key), (other, _)) = (pair(), pair());
        write(&files, &certificate, &key);
        files.load().unwrap();
        write(&files, &format!("{certificate}{other}"), &key);
        files.load().unwrap();
        let half = &certificate[..certificate.len() / 2];
        for (certificate, key, expected) in [
            (
                other.as_str(),
                key.as_str(),
                "does not go with the first certificate",
            ),
            ("", &key, "holds no certificate"),
            (half, &key, "cert.pem"),
            (&key, &key, "holds no certificate"),
            (&certificate, "", "must hold the private key"),
            (&certificate, &certificate, "must hold the private key"),
        ] {
            write(&files, certificate, key);
            let error = format!("{:#}", files.load().unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }

    /// New files are used without a restart. Broken ones change nothing.
    /// Method: paused time; change the files and wait for the next check.
    #[tokio::test(start_paused = true)]
    async fn changes_are_followed() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path());
        let ((first, first_key), (second, second_key)) = (pair(), pair());
        write(&files, &first, &first_key);
        let (_watched, mut served) = watch(files.clone()).unwrap();
        let before = served.borrow_and_update().clone();
        for (certificate, key) in [(&second, &first_key), (&String::new(), &second_key)] {
            write(&files, certificate, key);
            tokio::time::sleep(CHECK_INTERVAL * 3).await;
            assert!(Arc::ptr_eq(&before, &served.borrow_and_update()));
        }
        write(&files, &second, &second_key);
        let changed = tokio::time::timeout(CHECK_INTERVAL * 3, served.changed());
        changed.await.expect("noticed").expect("watched");
        assert!(!Arc::ptr_eq(&before, &served.borrow_and_update()));
    }

    /// An expired certificate does not replace a valid one, but it replaces another expired one.
    #[tokio::test(start_paused = true)]
    async fn no_valid_certificate_gives_way_to_an_expired_one() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path());
        for (first, replaced) in [(4000, false), (2001, true)] {
            let (certificate, key) = pair_until(first);
            write(&files, &certificate, &key);
            let (_watched, mut served) = watch(files.clone()).unwrap();
            served.borrow_and_update();
            let (certificate, key) = pair_until(2002);
            write(&files, &certificate, &key);
            tokio::time::sleep(CHECK_INTERVAL * 3).await;
            assert_eq!(served.has_changed().unwrap(), replaced, "until {first}");
        }
    }

    /// Operators are warned while there is time to replace a certificate.
    #[test]
    fn the_end_of_a_certificate_is_foreseen() {
        let validity = (1000, 1000 + 2 * EXPIRY_WARNING_SECONDS);
        for (now, age) in [
            (999, ValidityState::NotYet),
            (1000, ValidityState::Valid),
            (1001 + EXPIRY_WARNING_SECONDS, ValidityState::EndsSoon),
            (1001 + 2 * EXPIRY_WARNING_SECONDS, ValidityState::Ended),
        ] {
            assert_eq!(ValidityState::at(now, validity), age, "{now}");
        }
    }
}
