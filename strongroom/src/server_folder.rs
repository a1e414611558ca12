//! The folder of a server that `init` or `join` made.
//!
//! ```text
//! ca.pem             the cluster's authority, for everybody
//! server.pem         this server's key and certificate, for its owner alone
//! ROLE.toml          its configuration. It is written last: without it the folder is unfinished
//! server.metadata-servers.toml   of a storage server or a gateway: the metadata servers that it knew last
//! server.events/     of a gateway: events that wait for notification targets, encrypted
//! groups-N.table     of a storage server: which disk has what, for a restore of the metadata from an older backup
//! root.key, slot     of a metadata server: its keys. If the root key is kept outside, root.toml says where
//! refused-pins-*     the PINs that its HSM has refused
//! log/, sled/        its log and snapshots; its cache
//! audit/             its audit trail, if it was ever on
//! backups/           its backups of the metadata, unless its configuration names another folder
//! before-restore-*/  a metadata server that was here before a restore
//! begun              the server has had a log: if the log is missing, it was lost
//! operator.pem, profile.toml   of the first server: certificate and connection file of the first operator
//! certificates/      certificates of operators and monitors that were made here, until the cluster knows them
//! ```

use crate::files::{self, FileAccess};
use anyhow::{Context, Result, bail};
use metadata::server_secrets::{AuthorityKey, KeyFiles, ServerSecrets};
use std::fs;
use std::path::{Path, PathBuf};
use types::wire::admin::ServerRole;

/// The folder of one server.
pub(crate) struct ServerFolder(PathBuf);

impl ServerFolder {
    /// The server in this folder.
    pub(crate) fn at(folder: &Path) -> Result<Self> {
        let absolute = std::path::absolute(folder);
        absolute
            .map(Self)
            .with_context(|| format!("finding {}", folder.display()))
    }

    /// Makes the folder, which must not hold another server.
    pub(crate) fn make(folder: &Path) -> Result<Self> {
        let home = Self::at(folder)?;
        files::make_folder(&home.0)?;
        for role in [
            ServerRole::Metadata,
            ServerRole::Storage,
            ServerRole::Gateway,
        ] {
            if home.config(role).exists() {
                bail!(
                    "{} holds a server already: {}",
                    home.0.display(),
                    home.config(role).display()
                );
            }
        }
        Ok(home)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.0
    }

    pub(crate) fn ca(&self) -> PathBuf {
        self.0.join("ca.pem")
    }

    pub(crate) fn certificate(&self) -> PathBuf {
        self.0.join("server.pem")
    }

    pub(crate) fn operator(&self) -> PathBuf {
        self.0.join("operator.pem")
    }

    pub(crate) fn connection_file(&self) -> PathBuf {
        self.0.join("profile.toml")
    }

    /// A role's configuration.
    pub(crate) fn config(&self, role: ServerRole) -> PathBuf {
        self.0.join(match role {
            ServerRole::Metadata => "metadata.toml",
            ServerRole::Storage => "storage.toml",
            ServerRole::Gateway => "gateway.toml",
        })
    }

    pub(crate) fn keys(&self) -> KeyFiles {
        KeyFiles::new(self.0.join("root.key"), self.0.join("slot"))
    }

    /// The key of the cluster's authority, among the keys of this folder.
    pub(crate) fn authority_key<'a>(&self, secrets: &'a ServerSecrets) -> Result<&'a AuthorityKey> {
        secrets.authority.as_ref().with_context(|| {
            format!(
                "{} does not hold the authority's key; it was not made by `strongroom init` or `strongroom join`",
                self.keys().slot.display()
            )
        })
    }

    /// Who keeps the root key, if it is not in `root.key`.
    pub(crate) fn outside_root(&self) -> PathBuf {
        self.0.join("root.toml")
    }

    /// What takes the place of `root.key` or `root.toml` when the root key changes.
    pub(crate) fn next_root_key(&self) -> PathBuf {
        self.keys().next_root()
    }

    pub(crate) fn next_outside_root(&self) -> PathBuf {
        self.0.join("next.toml")
    }

    /// Where a server that starts takes shares of its root key.
    pub(crate) fn unseal_socket(&self) -> PathBuf {
        self.0.join("unseal.sock")
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.0.join("log")
    }

    pub(crate) fn audit(&self) -> PathBuf {
        self.0.join("audit")
    }

    pub(crate) fn row_store(&self) -> PathBuf {
        self.0.join("sled")
    }

    pub(crate) fn backups(&self) -> PathBuf {
        self.0.join("backups")
    }

    /// Certificates that were made here, and that the cluster does not know yet.
    pub(crate) fn certificates(&self) -> PathBuf {
        self.0.join("certificates")
    }

    pub(crate) fn begun_marker(&self) -> PathBuf {
        self.0.join("begun")
    }

    /// Moves a stopped metadata server into a new subfolder, and returns that. Its backups and the operator's own files
    /// stay. `None`: there is no server.
    pub(crate) fn set_aside(&self, subfolder: &str) -> Result<Option<PathBuf>> {
        // The configuration goes first: without it, nothing starts the rest.
        let parts = [
            self.config(ServerRole::Metadata),
            self.keys().slot,
            self.keys().root,
            self.outside_root(),
            self.next_root_key(),
            self.next_outside_root(),
            self.log(),
            self.row_store(),
            self.audit(),
            self.certificates(),
            self.begun_marker(),
            self.joining_key(),
            self.certificate(),
            self.ca(),
            self.operator(),
            self.connection_file(),
        ];
        let parts: Vec<_> = parts.iter().filter(|part| part.exists()).collect();
        if parts.is_empty() {
            return Ok(None);
        }
        if [ServerRole::Storage, ServerRole::Gateway].map(|role| self.config(role).exists())
            != [false; 2]
        {
            bail!(
                "{} holds another server than a metadata server",
                self.0.display()
            );
        }
        let Ok(_lock) = files::lock(&self.0) else {
            bail!(
                "{} is in use, or cannot be written: stop its metadata server",
                self.0.display()
            );
        };
        let aside = self.0.join(subfolder);
        fs::create_dir(&aside).with_context(|| format!("making {}", aside.display()))?;
        files::make_folder(&aside)?;
        for part in parts {
            let moved = fs::rename(part, aside.join(part.strip_prefix(&self.0)?));
            moved.with_context(|| format!("moving {}", part.display()))?;
        }
        for folder in [&aside, &self.0] {
            fs::File::open(folder)?.sync_all()?;
        }
        Ok(Some(aside))
    }

    /// The key of a server while it joins.
    pub(crate) fn joining_key(&self) -> PathBuf {
        self.0.join("joining.key")
    }

    /// Writes the certificate of the authority, and key and certificate of the server.
    pub(crate) fn write_certificates(&self, ca: &str, key: &str, own: &str) -> Result<()> {
        files::write(&self.ca(), ca.as_bytes(), FileAccess::Public)?;
        files::write_pair(&self.certificate(), key, own)
    }
}
