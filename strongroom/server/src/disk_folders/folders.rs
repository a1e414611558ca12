//! Which folder holds which disk, in a process that serves them.
//!
//! An empty folder cannot say which disk it held. So `strongroom dev` keeps the answer in `disks.toml`; a storage
//! server finds it out at each start ([`discovery`](super::discovery)). An empty folder never becomes a disk again
//! under the old id: its disk is absent until an operator replaces it by a new one in the same place.

use crate::disk_folders::configured::ConfiguredFolders;
use crate::disk_folders::mounts;
use anyhow::{Context, Result, bail};
use host::files::{self, FileAccess};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use storage_node::DiskFolder;
use storage_node::stamp;
use storage_node::volume::VolumeId;
use types::DiskId;
use types::placement::GroupTable;
use types::profile::DiskClass;

const FILE_NAME: &str = "disks.toml";

/// The folders of `strongroom dev`: `disk-0`, `disk-1` …
pub(crate) fn disk_paths(data: &Path, count: u16) -> Vec<PathBuf> {
    (0..count)
        .map(|index| data.join(format!("disk-{index}")))
        .collect()
}

/// The disk that belongs into each folder.
pub(crate) struct DiskFolders {
    disks: Mutex<Vec<(PathBuf, DiskId)>>,
    /// Folders without a disk.
    unassigned: Vec<PathBuf>,
    pub(crate) configured: ConfiguredFolders,
    /// The folder of `disks.toml`; none in a storage server.
    data: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DiskFoldersFile {
    /// Ids of the disks in `disk-0`, `disk-1` …
    disks: Vec<u64>,
}

impl DiskFolders {
    /// Reads `disks.toml`. `table` has only the disks of this server. Clusters of earlier builds have none: their disks were admitted in order.
    pub(crate) fn load(data: &Path, folders: &[PathBuf], table: &GroupTable) -> Result<Self> {
        let path = data.join(FILE_NAME);
        let ids: Vec<DiskId> = if path.exists() {
            let text = fs::read_to_string(&path)?;
            let raw: DiskFoldersFile =
                toml::from_str(&text).with_context(|| format!("in {FILE_NAME}"))?;
            raw.disks.into_iter().map(DiskId::new).collect()
        } else {
            table.disks.iter().map(|disk| disk.id).collect()
        };
        if ids.len() != folders.len() {
            bail!(
                "{FILE_NAME} names {} disks, and there are {} folders",
                ids.len(),
                folders.len()
            );
        }
        let ids = finish_replacements(ids, table);
        let of_folders = Self {
            disks: Mutex::new(folders.iter().cloned().zip(ids).collect()),
            unassigned: Vec::new(),
            configured: ConfiguredFolders::flash(folders.to_vec()),
            data: Some(data.to_owned()),
        };
        of_folders.save()?;
        Ok(of_folders)
    }

    /// As found at this start.
    pub(crate) fn discovered(
        configured: ConfiguredFolders,
        disks: Vec<(PathBuf, DiskId)>,
        free: Vec<PathBuf>,
    ) -> Self {
        Self {
            disks: Mutex::new(disks),
            unassigned: free,
            configured,
            data: None,
        }
    }

    /// As a storage server is configured with them. The folder of a disk that was removed is left alone.
    pub(crate) fn expected(&self, table: &GroupTable) -> Vec<DiskFolder> {
        let folder = |(folder, disk): &(PathBuf, DiskId)| DiskFolder {
            folder: folder.clone(),
            expected: Some(*disk),
        };
        let is_in_use =
            |(_, id): &&(PathBuf, DiskId)| table.disks.iter().any(|disk| disk.id == *id);
        self.lock().iter().filter(is_in_use).map(folder).collect()
    }

    pub(crate) fn folder_of(&self, disk: DiskId) -> Option<PathBuf> {
        let folders = self.lock();
        let found = folders.iter().find(|(_, there)| *there == disk);
        found.map(|(folder, _)| folder.clone())
    }

    /// The disk that belongs into a folder.
    pub(crate) fn disk_in(&self, folder: &Path) -> Option<DiskId> {
        let folders = self.lock();
        let found = folders.iter().find(|(at, _)| at == folder);
        found.map(|(_, disk)| *disk)
    }

    /// An empty folder for a disk that replaces one of another server.
    pub(crate) fn free_folder(&self, class: DiskClass) -> Option<PathBuf> {
        let suits = |folder: &&PathBuf| {
            self.disk_in(folder).is_none() && self.configured.class_of(folder) == class
        };
        let mut free = self.unassigned.iter().filter(suits);
        // A folder that never held a disk, and is missing, may be mistyped.
        free.find(|folder| folder.is_dir() && ensure_empty(folder).is_ok())
            .cloned()
    }

    /// Records a new disk in a folder: that of the lost one, or one without a disk.
    pub(crate) fn replace(&self, folder: &Path, new: DiskId) -> Result<()> {
        let mut disks = self.lock();
        match disks.iter_mut().find(|(at, _)| at == folder) {
            Some((_, disk)) => *disk = new,
            None => disks.push((folder.to_owned(), new)),
        }
        drop(disks);
        self.save()
    }

    fn save(&self) -> Result<()> {
        let Some(data) = &self.data else {
            return Ok(());
        };
        let disks = self.lock().iter().map(|(_, disk)| disk.get()).collect();
        let text = toml::to_string(&DiskFoldersFile { disks })?;
        files::write(&data.join(FILE_NAME), text.as_bytes(), FileAccess::Public)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(PathBuf, DiskId)>> {
        self.disks.lock()
    }
}

/// Finishes replacements that were interrupted: they are in the group table, but not in the file. So a disk without a
/// folder gets the folder of one that the table no longer has.
fn finish_replacements(mut ids: Vec<DiskId>, table: &GroupTable) -> Vec<DiskId> {
    let known: BTreeSet<DiskId> = table.disks.iter().map(|disk| disk.id).collect();
    let placed: BTreeSet<DiskId> = ids.iter().copied().collect();
    let mut unplaced = known.difference(&placed);
    for id in ids.iter_mut().filter(|id| !known.contains(id)) {
        if let Some(new) = unplaced.next() {
            *id = *new;
        }
    }
    ids
}

/// Refuses a folder that holds files, or whose file system is not mounted. Makes a missing folder.
pub(crate) fn ensure_empty(folder: &Path) -> Result<()> {
    files::make_folder(folder)?;
    mounts::ensure_mounted(folder)?;
    let shown = folder.display();
    for entry in fs::read_dir(folder).with_context(|| format!("reading {shown}"))? {
        let name = entry
            .with_context(|| format!("reading {shown}"))?
            .file_name();
        if !stamp::is_ignored_name(&name) {
            let name = name.display();
            bail!(
                "{shown} is not empty, it holds {name}: put an empty disk there, or empty this one"
            );
        }
    }
    Ok(())
}

/// Whether a folder has a volume.
pub(crate) fn holds_shards(folder: &Path) -> Result<bool> {
    for entry in fs::read_dir(folder)? {
        if VolumeId::of_file(&entry?.file_name().to_string_lossy()).is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::NodeId;
    use types::placement::Disk;

    fn table(ids: &[u64]) -> GroupTable {
        let disk = |id: &u64| Disk {
            id: DiskId::new(*id),
            node: NodeId::new(1),
            class: DiskClass::Flash,
        };
        GroupTable {
            version: 1,
            disks: ids.iter().map(disk).collect(),
            groups: Vec::new(),
        }
    }

    fn ids(folders: &DiskFolders) -> Vec<u64> {
        folders.lock().iter().map(|(_, id)| id.get()).collect()
    }

    /// Folders keep their disks over a restart, even if a replacement was interrupted.
    #[test]
    fn folders_keep_their_disks() {
        let scratch = tempfile::tempdir().unwrap();
        let data = scratch.path();
        let places = disk_paths(data, 3);
        let first = DiskFolders::load(data, &places, &table(&[1, 2, 3])).unwrap();
        assert_eq!(ids(&first), [1, 2, 3]);
        first.replace(&places[1], DiskId::new(4)).unwrap();
        let second = DiskFolders::load(data, &places, &table(&[1, 3, 4])).unwrap();
        assert_eq!(ids(&second), [1, 4, 3]);
        assert_eq!(second.folder_of(DiskId::new(4)), Some(places[1].clone()));
        let interrupted = DiskFolders::load(data, &places, &table(&[3, 4, 5])).unwrap();
        assert_eq!(ids(&interrupted), [5, 4, 3]);
        let in_use = interrupted.expected(&table(&[3, 5]));
        assert!(
            in_use
                .iter()
                .map(|one| &one.folder)
                .eq([&places[0], &places[2]])
        );
        assert!(DiskFolders::load(data, &disk_paths(data, 4), &table(&[3, 4, 5])).is_err());
    }

    #[test]
    fn a_missing_folder_is_not_free() {
        let scratch = tempfile::tempdir().unwrap();
        let free = disk_paths(scratch.path(), 2);
        fs::create_dir(&free[1]).unwrap();
        let configured = ConfiguredFolders::flash(free.clone());
        let folders = DiskFolders::discovered(configured, Vec::new(), free.clone());
        assert_eq!(folders.free_folder(DiskClass::Flash).as_ref(), free.get(1));
        assert!(!free[0].exists());
    }

    /// Only an empty folder takes a new disk. A new file system counts as empty.
    #[test]
    fn only_an_empty_folder_is_used() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("disk-0");
        ensure_empty(&folder).unwrap();
        fs::create_dir(folder.join("lost+found")).unwrap();
        ensure_empty(&folder).unwrap();
        fs::write(folder.join("mail"), "private").unwrap();
        let refused = ensure_empty(&folder).unwrap_err().to_string();
        assert!(refused.contains("mail"), "{refused}");
    }
}
