//! Makes the folders of the metadata servers of `strongroom dev`, as `init` and `join` make those of other clusters.
//!
//! A folder is complete once it has `server.pem`. A folder of an earlier build lacks it, and is completed in the same
//! way: its secrets file gets the authority's key, and its server a certificate that stays.

use crate::dev::settings::ClusterSettings;
use anyhow::{Context, Result, ensure};
use ca::{Authority, CertificateAndKey, Identity, Role};
use disk::EngineChoice;
use host::files::{self, FileAccess};
use host::server_folder::ServerFolder;
use metadata::raft;
use metadata::server_secrets::{
    AuthorityKey, LogHistory, SecretsError, SecretsOwner, ServerSecrets,
};
use root_key::Patience;
use std::fs;
use std::path::{Path, PathBuf};
use types::NodeId;
use zeroize::Zeroizing;

/// Exists once the servers have run. From then on a missing log was lost.
pub(super) fn begun_marker(data: &Path) -> PathBuf {
    data.join("metadata.begun")
}

/// Returns the complete folder of each server. Keys are made before any log. So once there is a log, no secrets file may be
/// missing.
pub(super) async fn prepare(
    data: &Path,
    settings: &ClusterSettings,
) -> Result<Vec<(NodeId, ServerFolder)>> {
    let has_begun = begun_marker(data).exists();
    let (mut homes, mut history) = (Vec::new(), LogHistory::Empty);
    for index in 0..u64::from(settings.metadata) {
        let folder = data.join(format!("metadata-{index}"));
        files::make_folder(&folder)?;
        let home = ServerFolder::at(if index == 0 { data } else { &folder })?;
        files::make_folder(&home.log())?;
        let log = disk::open(&home.log(), EngineChoice::Threads);
        let has_log = raft::log_exists(&*log.context("opening the log's folder")?).await?;
        ensure!(
            has_log || !has_begun,
            "the log in {} is gone: a metadata server that has lost its log must not vote again; restore the log",
            folder.display()
        );
        if has_log {
            history = LogHistory::Exists;
            let path = home.secrets();
            ensure!(path.exists(), SecretsError::SecretsMissing { path });
        }
        homes.push((NodeId::new(index + 1), home));
    }
    if homes.iter().any(|(_, home)| !home.certificate().exists()) {
        complete(data, settings, &homes, history).await?;
    }
    Ok(homes)
}

async fn complete(
    data: &Path,
    settings: &ClusterSettings,
    homes: &[(NodeId, ServerFolder)],
    history: LogHistory,
) -> Result<()> {
    let written = load_or_make_authority(data)?;
    let authority = Authority::load(&written).context("reading the authority's files")?;
    let (provider, cluster) = (&*seal::provider::default(), settings.cluster);
    let mut first: Option<ServerSecrets> = None;
    for (node, home) in homes {
        let node = *node;
        if first.is_some() {
            inherit_root_key(data, home)?;
        }
        let keys = root_key::open(home, Patience::Server).await?;
        let secrets = match &first {
            None => ServerSecrets::open_or_create(&keys, provider, cluster, node, history),
            Some(first) => {
                ServerSecrets::open_or_join(&keys, provider, cluster, node, history, &first.rings)
            }
        };
        let mut secrets = secrets.with_context(|| format!("opening {}", keys.secrets.display()))?;
        if !home.certificate().exists() {
            secrets.authority = Some(AuthorityKey::new(authority.key()));
            secrets.reseal(&keys, provider, SecretsOwner { cluster, node })?;
            let holder = Identity::server(cluster, Role::Metadata, node);
            let own = authority.server_files(&holder, &[])?;
            home.write_certificates(&written.certificate_pem, &own.key_pem, &own.certificate_pem)?;
        }
        first.get_or_insert(secrets);
    }
    Ok(())
}

/// The three servers of an earlier build shared `DIR/root.key`. Each needs its own file, since a destruction replaces it.
fn inherit_root_key(data: &Path, home: &ServerFolder) -> Result<()> {
    let keys = root_key::key_files(home);
    if home.certificate().exists() || !keys.secrets.exists() || keys.root.exists() {
        return Ok(());
    }
    let shared = fs::read(data.join("root.key")).map(Zeroizing::new);
    let shared = shared.context("reading root.key")?;
    files::write(&keys.root, &shared, FileAccess::Private)
}

fn load_or_make_authority(data: &Path) -> Result<CertificateAndKey> {
    let (certificate, key) = (data.join("ca.pem"), data.join("tls/ca-key.pem"));
    // The certificate is written last: without it, the key was never used.
    if !certificate.exists() {
        let made = Authority::generate()?;
        files::make_folder(&data.join("tls"))?;
        files::write(&key, made.key_pem.as_bytes(), FileAccess::Private)?;
        let public = made.certificate_pem.as_bytes();
        files::write(&certificate, public, FileAccess::Public)?;
    }
    let text = |path: &Path| {
        fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))
    };
    Ok(CertificateAndKey {
        certificate_pem: text(&certificate)?,
        key_pem: text(&key)?,
    })
}
