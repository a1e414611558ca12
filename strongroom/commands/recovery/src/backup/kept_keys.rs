//! What an operator has kept to open backups: a recovery key, or copies of a metadata server's key files.

use anyhow::{Context, Result};
use host::server_folder::ServerFolder;
use metadata::ClusterKeys;
use metadata::server_secrets::{SecretsOwner, ServerSecrets};
use root_key::Patience;
use seal::StorageKey;
use seal::recovery::RecoveryKey;
use setup_commands::keys::recovery_key;
use std::path::{Path, PathBuf};
use types::ClusterId;

/// The options that name what was kept. A command that needs one of them requires the group `kept`.
#[derive(clap::Args)]
#[group(id = "kept", multiple = false)]
pub struct KeptKeysArgs {
    /// The file with the recovery key, or files with enough shares of it; `-` asks for them, or reads standard input
    #[arg(long, value_name = "FILE", num_args = 1..)]
    recovery_key: Vec<PathBuf>,
    /// Instead: a folder with copies of ca.pem, root.key, slot and metadata.toml of a metadata server
    #[arg(long, value_name = "DIR")]
    keys: Option<PathBuf>,
}

/// What was kept, once it is read.
pub enum KeptKeys {
    RecoveryKey(RecoveryKey),
    KeyFiles {
        folder: ServerFolder,
        cluster: ClusterId,
        keys: ClusterKeys,
    },
}

impl KeptKeysArgs {
    /// Reads what the options name. `None` if they name nothing.
    pub async fn read(&self) -> Result<Option<KeptKeys>> {
        match &self.keys {
            Some(folder) => KeptKeys::in_folder(folder).await.map(Some),
            None if self.recovery_key.is_empty() => Ok(None),
            None => {
                recovery_key::read(&self.recovery_key).map(|key| Some(KeptKeys::RecoveryKey(key)))
            }
        }
    }

    /// The same for a command that requires one of the options.
    pub async fn read_required(&self) -> Result<KeptKeys> {
        let kept = self.read().await?;
        kept.context("name what you have kept: --recovery-key or --keys")
    }
}

impl KeptKeys {
    /// Opens the key files in a folder.
    pub(crate) async fn in_folder(folder: &Path) -> Result<Self> {
        let folder = ServerFolder::at(folder)?;
        let ServerKeys { owner, cluster, .. } = ServerKeys::in_folder(&folder).await?;
        Ok(Self::KeyFiles {
            folder,
            cluster: owner.cluster,
            keys: cluster,
        })
    }
}

/// What the key files of a metadata server hold.
pub(crate) struct ServerKeys {
    pub(crate) owner: SecretsOwner,
    /// Opens its log and its snapshot.
    pub(crate) storage: StorageKey,
    pub(crate) cluster: ClusterKeys,
}

impl ServerKeys {
    pub(crate) async fn in_folder(folder: &ServerFolder) -> Result<Self> {
        let files = root_key::open(folder, Patience::Command).await?;
        let owner = ServerSecrets::owner(&files.secrets)?;
        let provider = seal::provider::default();
        let secrets = ServerSecrets::open(&files, &*provider, owner.cluster, owner.node)?;
        let ca = std::fs::read_to_string(folder.ca());
        let cluster = ClusterKeys {
            ca: ca.with_context(|| format!("reading {}", folder.ca().display()))?,
            authority: root_key::authority_key(folder, &secrets)?.clone(),
            rings: secrets.rings,
            recovery_key: None,
        };
        Ok(Self {
            owner,
            storage: secrets.storage,
            cluster,
        })
    }
}
