//! The folder of a server that `init` or `join` made.
//!
//! ```text
//! ca.pem             the cluster's authority, for everybody
//! server.pem         this server's key and certificate, for its owner alone
//! ROLE.toml          its configuration. It is written last: without it the folder is unfinished
//! server.metadata-servers.toml   of a storage server or a gateway: the metadata servers that it knew last
//! server.events/     of a gateway: events that wait for notification targets, encrypted
//! server.panic       the work whose panic has ended the process, until the next start
//! groups-N.table     of a storage server: which disk has what, for a restore of the metadata from an older backup
//! root.key, slot     of a metadata server: its keys. If the root key is kept outside, root.toml says where
//! refused-pins-*     the PINs that its HSM has refused
//! log/, sled/        its log and snapshots; its cache
//! audit/             its audit trail, if it was ever on
//! backups/           its backups of the metadata, unless its configuration names another folder
//! before-restore-*/  a metadata server that was here before a restore
//! moved-members      where the metadata servers are, for the first start after most of them have moved
//! begun              the server has had a log: if the log is missing, it was lost
//! removed            the number of a metadata server that the cluster has removed: it erases its keys, rows and log
//! operator.pem, profile.toml   of the first server: certificate and connection file of the first operator
//! certificates/      certificates of operators and monitors that were made here, until the cluster knows them
//! ```
//!
//! The folder of `strongroom dev` counts as that of its first metadata server. It has the authority's certificate, the
//! root key and the profile at the top, the operator's certificate in `tls/`, and the other files in `metadata-0/`.

use crate::files::{self, FileAccess, FolderLock};
use anyhow::{Context, Result, bail, ensure};
use messages::admin::ServerRole;
use std::fs;
use std::path::{Path, PathBuf};

pub const MOVED_MEMBERS: &str = "moved-members";
/// How the name of a folder begins that holds a server from before a restore.
pub const SET_ASIDE: &str = "before-restore-";

#[derive(Clone)]
pub struct ServerFolder {
    top: PathBuf,
    /// The same as `top`, except in the folder of `strongroom dev`.
    own: PathBuf,
}

impl ServerFolder {
    /// The server in this folder.
    pub fn at(folder: &Path) -> Result<Self> {
        let absolute = std::path::absolute(folder);
        let top = absolute.with_context(|| format!("finding {}", folder.display()))?;
        let first = top.join("metadata-0");
        let is_dev = first.is_dir() && top.join("cluster.toml").is_file();
        let own = if is_dev { first } else { top.clone() };
        Ok(Self { top, own })
    }

    pub fn is_dev(&self) -> bool {
        self.top != self.own
    }

    /// Reserves the files of the server for this process.
    pub fn lock(&self) -> Result<FolderLock> {
        files::lock(&self.own)
    }

    /// Makes the folder, which must not hold another server.
    pub fn make(folder: &Path) -> Result<Self> {
        let home = Self::at(folder)?;
        files::make_folder(&home.top)?;
        for role in [
            ServerRole::Metadata,
            ServerRole::Storage,
            ServerRole::Gateway,
        ] {
            if home.config(role).exists() {
                bail!(
                    "{} holds a server already: {}",
                    home.top.display(),
                    home.config(role).display()
                );
            }
        }
        Ok(home)
    }

    pub fn folder(&self) -> &Path {
        &self.top
    }

    pub fn ca(&self) -> PathBuf {
        self.top.join("ca.pem")
    }

    pub fn certificate(&self) -> PathBuf {
        self.own.join("server.pem")
    }

    pub fn operator(&self) -> PathBuf {
        match self.is_dev() {
            true => self.top.join("tls/operator.pem"),
            false => self.top.join("operator.pem"),
        }
    }

    pub fn connection_file(&self) -> PathBuf {
        self.top.join("profile.toml")
    }

    /// A role's configuration.
    pub fn config(&self, role: ServerRole) -> PathBuf {
        self.own.join(match role {
            ServerRole::Metadata => "metadata.toml",
            ServerRole::Storage => "storage.toml",
            ServerRole::Gateway => "gateway.toml",
        })
    }

    pub fn root_key(&self) -> PathBuf {
        self.top.join("root.key")
    }

    /// The keys that the root key opens.
    pub fn secrets(&self) -> PathBuf {
        self.own.join("slot")
    }

    /// Who keeps the root key, if it is not in `root.key`.
    pub fn outside_root(&self) -> PathBuf {
        self.top.join("root.toml")
    }

    /// What takes the place of `root.key` or `root.toml` when the root key changes.
    pub fn next_root_key(&self) -> PathBuf {
        self.top.join("next.key")
    }

    pub fn next_outside_root(&self) -> PathBuf {
        self.top.join("next.toml")
    }

    /// Where a server that starts takes shares of its root key.
    pub fn unseal_socket(&self) -> PathBuf {
        self.top.join("unseal.sock")
    }

    pub fn log(&self) -> PathBuf {
        self.own.join("log")
    }

    pub fn audit(&self) -> PathBuf {
        self.own.join("audit")
    }

    pub fn row_store(&self) -> PathBuf {
        self.own.join("sled")
    }

    pub fn backups(&self) -> PathBuf {
        self.own.join("backups")
    }

    /// Certificates that were made here, and that the cluster does not know yet.
    pub fn certificates(&self) -> PathBuf {
        self.own.join("certificates")
    }

    pub fn moved_members(&self) -> PathBuf {
        self.own.join(MOVED_MEMBERS)
    }

    pub fn begun_marker(&self) -> PathBuf {
        self.own.join("begun")
    }

    pub fn removed_marker(&self) -> PathBuf {
        self.own.join("removed")
    }

    /// Moves a stopped metadata server into a new subfolder, and returns that. Its backups and the operator's own files
    /// stay. `None`: there is no server.
    pub fn set_aside(&self, subfolder: &str) -> Result<Option<PathBuf>> {
        ensure!(
            !self.is_dev(),
            "{} is the folder of `strongroom dev`; restore into another folder",
            self.top.display()
        );
        // The configuration goes first: without it, nothing starts the rest.
        let parts = [
            self.config(ServerRole::Metadata),
            self.secrets(),
            self.root_key(),
            self.outside_root(),
            self.next_root_key(),
            self.next_outside_root(),
            self.log(),
            self.row_store(),
            self.audit(),
            self.certificates(),
            self.begun_marker(),
            self.removed_marker(),
            self.moved_members(),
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
                self.top.display()
            );
        }
        let Ok(_lock) = files::lock(&self.top) else {
            bail!(
                "{} is in use, or cannot be written: stop its metadata server",
                self.top.display()
            );
        };
        let aside = self.top.join(subfolder);
        fs::create_dir(&aside).with_context(|| format!("making {}", aside.display()))?;
        files::make_folder(&aside)?;
        for part in parts {
            let moved = fs::rename(part, aside.join(part.strip_prefix(&self.top)?));
            moved.with_context(|| format!("moving {}", part.display()))?;
        }
        for folder in [&aside, &self.top] {
            fs::File::open(folder)?.sync_all()?;
        }
        Ok(Some(aside))
    }

    /// The key of a server while it joins.
    pub fn joining_key(&self) -> PathBuf {
        self.top.join("joining.key")
    }

    /// Writes the certificate of the authority, and key and certificate of the server.
    pub fn write_certificates(&self, ca: &str, key: &str, own: &str) -> Result<()> {
        files::write(&self.ca(), ca.as_bytes(), FileAccess::Public)?;
        files::write_pair(&self.certificate(), key, own)
    }
}
