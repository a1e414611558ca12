//! Which disk is in which folder: each folder's stamp says it.
//!
//! - A disk that the group table has for this server, but no stamp shows, is lost. It is expected in one of the folders
//!   without a stamp, if possible one for its class, so that it is reported as absent.
//! - A folder whose stamp is not in the table is left alone: its disk was replaced, or is not admitted yet.
//! - A disk that is stamped for another server is ours if the table has it here: it was adopted.
//!
//! Here an empty folder becomes a disk only when an operator asks for it (`--admit-disks`), or at the first start of
//! `strongroom dev`.

use crate::disk_folders::configured::ConfiguredFolders;
use crate::disk_folders::folders::{DiskFolders, holds_shards};
use crate::disk_folders::mounts;
use anyhow::{Context, Result, anyhow, bail, ensure};
use disk::EngineChoice;
use host::files;
use messages::UpkeepService;
use messages::metadata::MetadataError;
use messages::upkeep::DiskCapacityReport;
use std::path::{Path, PathBuf};
use storage_node::DiskFolder;
use storage_node::stamp::{self, FolderContent, Stamp};
use types::placement::{Disk, GroupTable};
use types::{ClusterId, DiskId, NodeId};

/// The server whose folders these are.
#[derive(Clone, Copy)]
pub(crate) struct StorageIdentity {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
}

/// Each folder with the disk that is expected in it.
pub(crate) async fn assign_folders(
    configured: &ConfiguredFolders,
    owner: StorageIdentity,
    table: &GroupTable,
) -> (Vec<DiskFolder>, DiskFolders) {
    let shown = stamped_disks(configured.all(), owner, table).await;
    let mut lost = owner.missing_disks(table, &shown);
    let class_of = |disk| {
        table
            .disks
            .iter()
            .find(|it| it.id == disk)
            .map(|it| it.class)
    };
    let mut places = Vec::new();
    for (folder, stamped) in configured.all().iter().zip(shown) {
        let class = configured.class_of(folder);
        match stamped {
            Some(disk) if !owner.owns_disk(table, disk) => {
                let folder = folder.display();
                tracing::error!(%folder, %disk, "this disk is not in use: it was replaced, or not admitted yet (start once with --admit-disks)");
            }
            Some(disk) => {
                if let Some(admitted) = class_of(disk).filter(|admitted| *admitted != class) {
                    let folder = folder.display();
                    tracing::warn!(%folder, %disk, "this disk is configured as {class}, but was admitted as {admitted} and stays so: drain, remove and empty it to change that");
                }
                places.push((folder.clone(), Some(disk)));
            }
            None => {
                let at = lost.iter().position(|disk| class_of(*disk) == Some(class));
                places.push((folder.clone(), at.map(|at| lost.remove(at))));
            }
        }
    }
    let free = places.iter_mut().filter(|(_, disk)| disk.is_none());
    for ((_, expected), disk) in free.zip(lost) {
        *expected = Some(disk);
    }
    let (found, free): (Vec<_>, Vec<_>) =
        places.iter().cloned().partition(|(_, disk)| disk.is_some());
    let found = found
        .into_iter()
        .filter_map(|(folder, disk)| Some((folder, disk?)));
    let free = free.into_iter().map(|(folder, _)| folder);
    let found = DiskFolders::discovered(configured.clone(), found.collect(), free.collect());
    let place = |(folder, expected)| DiskFolder { folder, expected };
    (places.into_iter().map(place).collect(), found)
}

/// For each folder, the disk of this server that its stamp shows.
async fn stamped_disks(
    folders: &[PathBuf],
    owner: StorageIdentity,
    table: &GroupTable,
) -> Vec<Option<DiskId>> {
    let mut shown = Vec::new();
    for folder in folders {
        shown.push(match stamp::read(folder).await {
            Ok(FolderContent::Stamp(stamp)) if owner.owns_stamp(&stamp, table) => Some(stamp.disk),
            _ => None,
        });
    }
    shown
}

/// Makes a new disk of every empty folder. Other folders stay as they are.
///
/// This is refused while a disk is lost: an empty folder may be the one of that disk, for which there is `disk
/// replace`.
pub(crate) async fn admit_empty_folders(
    configured: &ConfiguredFolders,
    owner: StorageIdentity,
    upkeep: &dyn UpkeepService,
) -> Result<Vec<DiskId>> {
    let folders = configured.all();
    let table = upkeep.table(0).await?.unwrap_or_default();
    let mut shown = stamped_disks(folders, owner, &table).await;
    let mut unused = Vec::new();
    for (folder, shown) in folders.iter().zip(&mut shown) {
        let in_use = stamp_in_use(folder).await;
        match in_use.filter(|stamp| owner.owns_stamp(stamp, &table)) {
            Some(stamp) => *shown = Some(stamp.disk),
            None => unused.push(folder),
        }
    }
    if let Some(lost) = owner.missing_disks(&table, &shown).first() {
        bail!(
            "no folder holds {lost}, which this server had; bring it back, or start the server and replace the disk: \
             strongroom disk replace {}",
            lost.number()
        );
    }
    let mut admitted = Vec::new();
    for folder in unused {
        let context = || format!("admitting {}", folder.display());
        let disk = read_or_stamp(folder, owner, &table, upkeep)
            .await
            .with_context(context)?;
        if owner.owns_disk(&table, disk) {
            continue;
        }
        let is_gone = || {
            anyhow!(
                "{} holds {disk}, which is not in the cluster. If that disk was removed or replaced, take the folder \
                 out of `disks`",
                folder.display()
            )
        };
        if holds_shards(folder).with_context(context)? {
            // Shards are never older than their groups. A new cluster must not begin over the data of the old one.
            ensure!(
                !table.groups.is_empty(),
                "{}: it holds shards, and the metadata knows of none: metadata-0 is missing or was replaced; bring it \
                 back",
                context()
            );
            return Err(is_gone());
        }
        let new = Disk {
            id: disk,
            node: owner.node,
            class: configured.class_of(folder),
        };
        match upkeep.admit_disk(new).await {
            Err(MetadataError::Malformed(_)) => return Err(is_gone()),
            admitted => admitted.with_context(context)?,
        }
        let note = describe_new_disk(folder, disk)
            .await
            .with_context(context)?;
        if let Err(error) = upkeep.note_disks(vec![note]).await {
            tracing::debug!(%error, "the size of the disk is reported once it serves");
        }
        admitted.push(disk);
    }
    Ok(admitted)
}

/// The stamp of a folder that a running server has locked. Disks are added beside it, and it restarts afterwards.
async fn stamp_in_use(folder: &Path) -> Option<Stamp> {
    let refused = stamp::read(folder).await.err()?;
    let is_locked = refused.kind() == std::io::ErrorKind::ResourceBusy;
    let bytes = is_locked.then(|| std::fs::read(folder.join("stamp")))?;
    Stamp::decode(&bytes.ok()?).ok()
}

/// The id of the disk in a folder. An empty folder is stamped with a new one.
async fn read_or_stamp(
    folder: &Path,
    owner: StorageIdentity,
    table: &GroupTable,
    upkeep: &dyn UpkeepService,
) -> Result<DiskId> {
    let StorageIdentity { cluster, node } = owner;
    // Only `strongroom dev` gets here with a missing folder.
    files::make_folder(folder)?;
    match stamp::read(folder).await? {
        FolderContent::Stamp(stamp) if owner.owns_stamp(&stamp, table) => Ok(stamp.disk),
        FolderContent::Stamp(found) if found.cluster != cluster => {
            bail!("it is {} of cluster {}", found.disk, found.cluster)
        }
        FolderContent::Stamp(Stamp {
            node: other, disk, ..
        }) => {
            bail!(
                "it is {disk} of {other}. If that server was revoked, this one can adopt the disk: \
                 strongroom disk adopt {disk} {node}"
            )
        }
        FolderContent::Foreign => bail!("it holds files that are not Strongroom's"),
        FolderContent::Damaged(error) => Err(error.into()),
        FolderContent::Empty => {
            mounts::ensure_mounted(folder)?;
            let disk = upkeep.reserve_disk_id().await?;
            let stamp = Stamp {
                cluster,
                node,
                disk,
            };
            stamp::format(folder, &stamp).await?;
            Ok(disk)
        }
    }
}

/// The size of a new disk, which groups are laid out by before it serves.
async fn describe_new_disk(folder: &Path, disk: DiskId) -> Result<DiskCapacityReport> {
    let free = disk::open(folder, EngineChoice::Threads)?.free_space();
    Ok(DiskCapacityReport {
        open_seconds: None,
        disk,
        capacity: Some(free.await?),
        failing_seconds: None,
        content: None,
        full: false,
    })
}

impl StorageIdentity {
    /// Whether a disk was stamped for this server, or adopted by it.
    fn owns_stamp(&self, stamp: &Stamp, table: &GroupTable) -> bool {
        let is_ours = stamp.node == self.node || self.owns_disk(table, stamp.disk);
        stamp.cluster == self.cluster && is_ours
    }

    /// Whether a disk was admitted in this server.
    fn owns_disk(&self, table: &GroupTable, disk: DiskId) -> bool {
        let mut disks = table.disks.iter();
        disks.any(|known| known.id == disk && known.node == self.node)
    }

    /// The disks that were admitted in this server and are in no folder.
    fn missing_disks(&self, table: &GroupTable, shown: &[Option<DiskId>]) -> Vec<DiskId> {
        let disks = table.disks.iter();
        let ours = disks
            .filter(|disk| disk.node == self.node)
            .map(|disk| disk.id);
        ours.filter(|disk| !shown.contains(&Some(*disk))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::profile::DiskClass;

    const OWNER: StorageIdentity = StorageIdentity {
        cluster: ClusterId::new([7; 16]),
        node: NodeId::new(4),
    };

    fn table(disks: &[(u64, u64)]) -> GroupTable {
        let disk = |(id, node): &(u64, u64)| Disk {
            id: DiskId::new(*id),
            node: NodeId::new(*node),
            class: DiskClass::Flash,
        };
        GroupTable {
            version: 1,
            disks: disks.iter().map(disk).collect(),
            groups: Vec::new(),
        }
    }

    /// A disk is expected where its stamp is, a lost one in a folder without a stamp, and one that the table does not
    /// have here nowhere.
    #[tokio::test]
    async fn disks_are_expected_where_they_may_be() {
        let scratch = tempfile::tempdir().unwrap();
        let folders: Vec<PathBuf> = (0..5)
            .map(|n| scratch.path().join(format!("{n}")))
            .collect();
        for (folder, disk) in folders.iter().zip([11, 0, 12, 13]) {
            std::fs::create_dir(folder).unwrap();
            if disk > 0 {
                let StorageIdentity { cluster, node } = OWNER;
                let disk = DiskId::new(disk);
                let stamp = Stamp {
                    cluster,
                    node,
                    disk,
                };
                stamp::format(folder, &stamp).await.unwrap();
            }
        }
        // 12 was replaced by 15, which is lost like 14; 16 is another server's.
        let table = table(&[(11, 4), (13, 4), (14, 4), (15, 4), (16, 5)]);
        let flash = ConfiguredFolders::flash(folders.clone());
        let (places, found) = assign_folders(&flash, OWNER, &table).await;
        let at = |n: usize| folders[n].clone();
        let expected = [(at(0), 11), (at(1), 14), (at(3), 13), (at(4), 15)];
        let places = places
            .into_iter()
            .map(|place| (place.folder, place.expected));
        let expected = expected.map(|(folder, disk)| (folder, Some(DiskId::new(disk))));
        assert!(places.eq(expected));
        assert_eq!(found.folder_of(DiskId::new(14)), Some(at(1)));
        assert_eq!(found.folder_of(DiskId::new(12)), None);

        let mixed = ConfiguredFolders::new(folders[..4].to_vec(), vec![at(4)]).unwrap();
        let mut table = table;
        table.disks[2].class = DiskClass::Spinning;
        let (_, found) = assign_folders(&mixed, OWNER, &table).await;
        let lost = [14, 15].map(|disk| found.folder_of(DiskId::new(disk)));
        assert_eq!(lost, [Some(at(4)), Some(at(1))], "by their classes");
    }

    /// Another server's disk is ours once the table has it here, and not before.
    #[tokio::test]
    async fn an_adopted_disk_is_expected() {
        let scratch = tempfile::tempdir().unwrap();
        let folders = ConfiguredFolders::flash(vec![scratch.path().to_owned()]);
        let disk = DiskId::new(11);
        let stamp = Stamp {
            cluster: OWNER.cluster,
            node: NodeId::new(5),
            disk,
        };
        stamp::format(scratch.path(), &stamp).await.unwrap();
        for (node, expected) in [(5, None), (4, Some(disk))] {
            let (places, _) = assign_folders(&folders, OWNER, &table(&[(11, node)])).await;
            assert_eq!(places[0].expected, expected);
        }
    }
}
