//! Reports certificates of operators and monitors that were made in this metadata server's folder. The cluster may
//! admit only those that it knows.
//!
//! ```text
//! operator.pem, certificates/*.pem --every second--> the leader --recorded--> certificates/*.pem is removed
//! ```
//!
//! The server reports with its own certificate. So certificates that are made in the folder of a removed server are
//! worth nothing.

use anyhow::Result;
use ca::{Credentials, PeerCertificate};
use client::RemoteMetadata;
use host::files::{self, FileAccess};
use host::metadata_connection::{MEMBERS, connect_metadata};
use host::server_folder::ServerFolder;
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::EnrolmentService;
use messages::certificates::KeyDigest;
use messages::metadata::MetadataError;
use metadata::{Replica, raft};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use types::NodeId;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Leaves a new certificate where the server that owns the folder finds and reports it.
pub fn leave_for_report(home: &ServerFolder, certificate_pem: &str) -> Result<()> {
    let certificate = certificate_pem.as_bytes();
    let holder = PeerCertificate::parse(&CertificateDer::from_pem_slice(certificate)?)?;
    let (role, number) = (holder.identity.role, holder.number());
    let name = format!("{role}-{number}-{}.pem", holder.key);
    files::make_folder(&home.certificates())?;
    let file = home.certificates().join(name);
    files::write(&file, certificate, FileAccess::Public)
}

/// Starts to report.
///
/// # Errors
/// When the folder for new certificates cannot be made.
pub(crate) fn start_reporting(
    home: &ServerFolder,
    credentials: &Credentials,
    replica: &Replica,
) -> Result<()> {
    // This process makes the folder, so that it may remove files there, whoever makes a certificate.
    files::make_folder(&home.certificates())?;
    let made = MadeCertificates {
        operator: home.operator(),
        folder: home.certificates(),
        credentials: credentials.clone(),
        done: BTreeSet::new(),
        servers: None,
    };
    let (schedule, node) = (
        Schedule::every(CHECK_INTERVAL).pause_first(),
        replica.registrar().node(),
    );
    replica
        .server()
        .jobs()
        .start("reports of certificates", schedule, node, made);
    Ok(())
}

struct MadeCertificates {
    operator: PathBuf,
    folder: PathBuf,
    credentials: Credentials,
    /// Certificates that the cluster has recorded or refused.
    done: BTreeSet<KeyDigest>,
    /// The connection, and the version of the membership that it was made for.
    servers: Option<(RemoteMetadata, u64)>,
}

impl Job<raft::RaftNode> for MadeCertificates {
    async fn step(&mut self, node: &Arc<raft::RaftNode>, turn: &Turn) -> Result<Outcome, Failure> {
        // Members may have moved to other addresses.
        let (membership, _) = node.membership();
        let known = self.servers.take().filter(|(_, of)| *of == membership);
        let Some(servers) = known
            .map(|(servers, _)| servers)
            .or_else(|| self.connect(node))
        else {
            return Ok(Outcome::Idle);
        };
        self.report_new(&servers, turn).await;
        self.servers = Some((servers, membership));
        Ok(Outcome::Idle)
    }
}

impl MadeCertificates {
    /// Connects to the metadata servers, once this one is a member.
    fn connect(&self, node: &raft::RaftNode) -> Option<RemoteMetadata> {
        let own = PeerCertificate::parse(&self.credentials.certificate()).ok()?;
        let (_, members) = node.membership();
        let mut servers = BTreeMap::new();
        for (id, address) in members {
            servers.insert(NodeId::new(id), address.parse().ok()?);
        }
        if servers.is_empty() {
            return None;
        }
        let cluster = own.identity.cluster;
        connect_metadata(&self.credentials, cluster, &servers, MEMBERS).ok()
    }

    async fn report_new(&mut self, servers: &RemoteMetadata, turn: &Turn) {
        let mut files = finished_files(&self.folder);
        files.push(self.operator.clone());
        for file in files {
            let Ok(certificate) = CertificateDer::from_pem_file(&file) else {
                continue;
            };
            let Ok(holder) = PeerCertificate::parse(&certificate) else {
                continue;
            };
            if self.done.contains(&holder.key) {
                continue;
            }
            match servers.note(certificate.to_vec(), true).await {
                Ok(()) => {}
                Err(error @ MetadataError::Malformed(_)) => {
                    let file = file.display();
                    tracing::warn!(%file, %error, "the cluster refuses this certificate; it grants no access");
                }
                Err(error) => {
                    turn.fail(error);
                    continue;
                }
            }
            self.done.insert(holder.key);
            if file != self.operator
                && let Err(error) = fs::remove_file(&file)
            {
                tracing::debug!(%error, "a certificate is reported again at the next start");
            }
        }
    }
}

/// A certificate that is still being written has a temporary name. If it were reported and removed, its maker would fail.
fn finished_files(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    files
        .map(|file| file.path())
        .filter(|file| file.extension().is_some_and(|it| it == "pem"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A certificate is left alone until it has its final name.
    /// Method: a folder of that name makes the last step of a write fail, so its temporary file stays.
    #[test]
    fn a_certificate_that_is_being_written_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let [finished, begun] = ["a.pem", "b.pem"].map(|name| folder.path().join(name));
        files::write(&finished, b"a", FileAccess::Public).unwrap();
        fs::create_dir(&begun).unwrap();
        files::write(&begun, b"b", FileAccess::Public).unwrap_err();
        fs::remove_dir(&begun).unwrap();
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
        assert_eq!(finished_files(folder.path()), [finished]);
    }
}
