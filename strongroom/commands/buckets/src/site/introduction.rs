//! The file with which a cluster introduces itself to another one.

use anyhow::Context;
use anyhow::{Result, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cli::client::cluster::Cluster;
use cli::client::label_names::names_at;
use client::RemoteMetadata;
use messages::Sites;
use messages::recovery::RecoveryPublicKey;
use messages::sites::{CaCertificate, Site, SiteIdentity};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::path::Path;
use types::label_catalogue::LabelEntry;
use types::{ClusterId, LabelCatalogue, codec};

/// It has no secret, but it has the names of all labels.
#[derive(Serialize, Deserialize)]
pub(super) struct Introduction {
    /// The cluster's id, in hex.
    site: String,
    /// The public half of its site key, and the certificate of its authority, in base64.
    key: String,
    authority: String,
    labels: Vec<LabelEntry>,
}

impl Introduction {
    pub(super) fn own(cluster: &Cluster) -> Result<Self> {
        let ca = cluster.connection_file()?.ca;
        let authority = CertificateDer::from_pem_file(&ca)
            .with_context(|| format!("reading {}", ca.display()))?;
        let (own, names) = cluster.ask(async |servers: &RemoteMetadata| {
            Ok((
                servers
                    .site_identity()
                    .await
                    .context("asking for the site key")?,
                names_at(servers).await?,
            ))
        })?;
        Ok(Self {
            site: own.cluster.to_string(),
            key: STANDARD.encode(&own.key.0),
            authority: STANDARD.encode(authority),
            labels: names.entries().cloned().collect(),
        })
    }

    pub(super) fn read(path: &Path) -> Result<Self> {
        serde_json::from_str(&host::files::read_text(path)?)
            .with_context(|| format!("{} is not from `strongroom site show`", path.display()))
    }

    /// The site without its labels.
    pub(super) fn site(&self, name: String, keep_ms: u64) -> Result<Site> {
        let damaged = || anyhow!("the introduction is damaged");
        let identity = SiteIdentity {
            cluster: ClusterId::parse(&self.site).ok_or_else(damaged)?,
            key: RecoveryPublicKey(STANDARD.decode(&self.key).map_err(|_| damaged())?),
        };
        Ok(Site {
            name,
            identity,
            authority: CaCertificate(STANDARD.decode(&self.authority).map_err(|_| damaged())?),
            labels: Vec::new(),
            keep_ms,
        })
    }

    pub(super) fn names(&self) -> Result<LabelCatalogue> {
        LabelCatalogue::new(self.labels.clone())
            .map_err(|bad| anyhow!("a label in the introduction is damaged: {bad}"))
    }

    /// What operators compare by telephone. It covers the labels, since their names decide the pairs.
    pub(super) fn fingerprint(&self) -> String {
        let digest = Sha256::digest(codec::encode(self));
        digest[..16]
            .chunks(2)
            .map(hex::encode)
            .collect::<Vec<_>>()
            .join("-")
    }
}
