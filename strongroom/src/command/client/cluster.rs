//! Calls of an operator's commands to the metadata servers of the cluster.

use crate::connection_file::ConnectionFile;
use crate::files;
use crate::metadata_connection::connect_metadata;
use crate::role::credentials;
use anyhow::{Context, Result, ensure};
use ca::{CertificateRequest, Credentials, Identity, PeerCertificate, Role};
use client::{MetadataRouter, RemoteMetadata};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use types::NodeId;
use types::wire::EnrolmentService;

/// An operator's certificate is renewed when it is valid for less than this.
pub(in crate::command) const RENEW_BELOW: Duration = Duration::from_secs(30 * 24 * 3600);

/// The cluster of a command, and how the answer is printed.
#[derive(clap::Args)]
pub(crate) struct Cluster {
    /// The cluster's profile.toml, as `strongroom dev` writes it into its data folder
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "STRONGROOM_CLUSTER",
        default_value = "strongroom-data/profile.toml"
    )]
    pub(super) cluster: PathBuf,
    /// Print the answer as JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
}

impl Cluster {
    /// Connects to the metadata servers, and lets `ask` call them. Then it renews the operator's certificate if that is
    /// due, and updates the addresses in the profile.
    pub(in crate::command) fn ask<T>(
        &self,
        ask: impl AsyncFnOnce(&RemoteMetadata) -> Result<T>,
    ) -> Result<T> {
        crate::role::block_on(async {
            let (profile, credentials, servers) = connect(self).await?;
            let answer = ask(&servers).await?;
            keep_current(self, profile, &credentials, &servers).await;
            Ok(answer)
        })
    }
}

/// Connects to the metadata servers in the profile. Returns it, and the operator's certificate, too.
async fn connect(cluster: &Cluster) -> Result<(ConnectionFile, Credentials, RemoteMetadata)> {
    let profile = cluster.connection_file()?;
    let credentials = credentials(&profile.operator, &profile.operator, &profile.ca)?;
    let servers = connect_as(cluster, &profile, &credentials)?;
    Ok((profile, credentials, servers))
}

/// Connects to the metadata servers in the profile with this certificate.
pub(in crate::command) fn connect_as(
    cluster: &Cluster,
    profile: &ConnectionFile,
    credentials: &Credentials,
) -> Result<RemoteMetadata> {
    ensure!(
        !profile.metadata.is_empty(),
        "the profile names no metadata servers; this command needs a cluster that was made with `strongroom init`"
    );
    let cluster = Identity::from_certificate(&credentials.certificate())?.cluster;
    let mut addresses = BTreeMap::new();
    for (id, address) in &profile.metadata {
        let id: NodeId = id.parse().context("reading the profile")?;
        addresses.insert(id, address.clone());
    }
    let written_in = format!("[metadata] of {}", cluster.file().display());
    connect_metadata(credentials, cluster, &addresses, &written_in)
}

/// Renews the operator's certificate if that is due, and updates the profile. A failure is only printed: the command
/// itself has succeeded.
async fn keep_current(
    cluster: &Cluster,
    profile: ConnectionFile,
    credentials: &Credentials,
    servers: &RemoteMetadata,
) {
    if let Err(error) = renew_operator(&profile, credentials, servers).await {
        let operator = profile.operator.display();
        eprintln!("strongroom: {operator} expires soon and was not renewed: {error:#}");
    }
    if let Err(error) = update_profile(cluster, profile, &servers.0) {
        eprintln!("strongroom: the metadata servers in the profile were not updated: {error:#}");
    }
}

/// Renews the operator's certificate. Only commands can do it: no process of the operator runs all the time.
async fn renew_operator(
    profile: &ConnectionFile,
    credentials: &Credentials,
    servers: &RemoteMetadata,
) -> Result<()> {
    let own = PeerCertificate::parse(&credentials.certificate())?;
    // An auditor's access ends with the certificate.
    if own.remaining > RENEW_BELOW || own.identity.role == Role::Auditor {
        return Ok(());
    }
    let request = CertificateRequest::generate()?;
    let signed = servers.renew(request.request, Vec::new()).await?;
    files::write_pair(&profile.operator, &request.key_pem, &signed)
}

/// Writes the present metadata servers into the profile: the ones in it may be gone when the next command runs.
fn update_profile(
    cluster: &Cluster,
    profile: ConnectionFile,
    servers: &MetadataRouter,
) -> Result<()> {
    let listed = servers.member_addresses();
    let metadata: BTreeMap<_, _> = (listed.borrow().iter())
        .map(|(node, place)| (node.get().to_string(), place.clone()))
        .collect();
    if metadata.is_empty() || metadata == profile.metadata {
        return Ok(());
    }
    ConnectionFile {
        metadata,
        ..profile
    }
    .write(cluster.file())
}
