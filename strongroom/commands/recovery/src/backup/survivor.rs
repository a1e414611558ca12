//! The folder of a metadata server that has survived the others. It is only read: its log is opened as a copy.

use super::kept_keys::ServerKeys;
use super::source::OpenedBackup;
use anyhow::{Context, Result};
use host::config_file::read_config;
use host::server_folder::{SET_ASIDE, ServerFolder};
use messages::admin::ServerRole;
use metadata::raft::{BackupBuilder, BlockSealer, LogPosition, is_row_file};
use server::role::shared_settings::SharedSettings;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use types::ClusterId;

pub struct Survivor {
    home: ServerFolder,
    keys: ServerKeys,
}

impl Survivor {
    /// The folder with a metadata server at this place, also if an interrupted restore has set it aside.
    pub fn find(at: &Path) -> Option<PathBuf> {
        let has_server =
            |folder: &PathBuf| ServerFolder::at(folder).is_ok_and(|it| it.log().is_dir());
        let entries = fs::read_dir(at).ok()?.flatten();
        let aside = entries.filter(|it| it.file_name().to_string_lossy().starts_with(SET_ASIDE));
        let aside = aside.map(|entry| entry.path()).filter(has_server).max();
        Some(at.to_owned()).filter(has_server).or(aside)
    }

    pub async fn open(folder: &Path) -> Result<Self> {
        let home = ServerFolder::at(folder)?;
        let keys = ServerKeys::in_folder(&home).await;
        let keys = keys.with_context(|| format!("opening the keys in {}", folder.display()))?;
        Ok(Self { home, keys })
    }

    pub fn folder(&self) -> &Path {
        self.home.folder()
    }

    pub fn ca(&self) -> PathBuf {
        self.home.ca()
    }

    pub fn cluster(&self) -> ClusterId {
        self.keys.owner.cluster
    }

    /// A restore replaces all metadata servers, so the id of each has the incarnation of its state.
    pub fn incarnation(&self) -> u8 {
        self.keys.owner.node.to_be_bytes()[0]
    }

    /// Makes a backup of its snapshot and log below `scratch`. Returns it with its last entry.
    pub async fn make_backup(&self, scratch: &Path) -> Result<(OpenedBackup, LogPosition)> {
        let made = async {
            let log = TempDir::with_prefix_in("survivor-log-", scratch)?;
            copy_log(&self.home.log(), log.path())?;
            let folder = TempDir::with_prefix_in("survivor-", scratch)?;
            let sealer = BlockSealer {
                provider: seal::provider::default(),
                cluster: self.cluster(),
            };
            let keys = self.keys.cluster.clone();
            let ring = keys.rings.last().context("it has no master key")?.clone();
            let mut backup = BackupBuilder::new(folder.path(), sealer, ring).await?;
            backup
                .add_server(log.path(), self.keys.storage.clone())
                .await?;
            let last = backup.last().context("its log is empty")?;
            let about = backup.finish(host::date::now()?)?;
            let config = read_config(Some(&self.home.config(ServerRole::Metadata)))?;
            let settings = SharedSettings::of_server(&config).text()?;
            let backup = OpenedBackup::temporary(folder, about, keys, Some(settings));
            anyhow::Ok((backup, last))
        };
        (made.await).with_context(|| format!("reading the server in {}", self.folder().display()))
    }
}

/// Files of rows never change, so a link to them is as good as a copy.
fn copy_log(from: &Path, to: &Path) -> Result<()> {
    for entry in fs::read_dir(from)? {
        let (from, name) = entry.map(|entry| (entry.path(), entry.file_name()))?;
        let to = to.join(&name);
        let is_linked = name.to_str().is_some_and(is_row_file) && fs::hard_link(&from, &to).is_ok();
        if !is_linked && from.is_file() {
            fs::copy(&from, &to).with_context(|| format!("copying {}", from.display()))?;
        }
    }
    Ok(())
}
