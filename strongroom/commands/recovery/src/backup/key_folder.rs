//! The recovery keys in an operator's folder, which is the folder of the connection file.
//!
//! Each key has a file of its own, `recovery-ID.key`. A new key never takes the place of an earlier one: that one opens
//! earlier backups, and for a moment still the copy on the disks.

use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use host::server_folder::ServerFolder;
use messages::recovery::RecoveryKeyId;
use seal::recovery::RecoveryKey;
use setup_commands::keys::recovery_key;
use std::fs;
use std::path::{Path, PathBuf};

pub struct KeyFolder(PathBuf);

impl KeyFolder {
    pub fn of(cluster: &Cluster) -> Result<Self> {
        let file = std::path::absolute(cluster.file())?;
        Ok(Self(file.parent().unwrap_or(&file).to_owned()))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    pub fn file(&self, key: RecoveryKeyId) -> PathBuf {
        self.0.join(format!("recovery-{key}.key"))
    }

    /// Fails for the connection file that `init` or `dev` has left in the folder of its servers.
    pub(crate) fn ensure_apart_from_servers(&self) -> Result<()> {
        ensure!(
            !ServerFolder::at(&self.0)?.secrets().exists(),
            "the connection file is in {}, the folder of a server, where a recovery key would be lost with that server. \
             Name another place: strongroom recovery new-key --out FILE",
            self.0.display()
        );
        Ok(())
    }

    /// The keys in all files `recovery*.key`. One that is damaged must not keep the others from a restore.
    pub fn keys(&self) -> Result<Vec<RecoveryKey>> {
        let reading = || format!("reading {}", self.0.display());
        let mut keys = Vec::new();
        for entry in fs::read_dir(&self.0).with_context(reading)? {
            let entry = entry.with_context(reading)?;
            let (name, file) = (entry.file_name(), entry.path());
            if name.to_string_lossy().starts_with("recovery")
                && file.extension().is_some_and(|it| it == "key")
            {
                match recovery_key::read(&[file]) {
                    Ok(key) => keys.push(key),
                    Err(error) => eprintln!("note: a recovery key is left out: {error:#}"),
                }
            }
        }
        keys.sort_by_key(RecoveryKey::id);
        Ok(keys)
    }
}
