//! The last part of some runs: the metadata servers are lost and restored from a backup.

use crate::aged::Named;
use crate::content::Content;
use crate::load::KEYS;
use crate::plant::Plant;
use crate::run::{RECLAIMED, Run, WINDOW};
use crate::world::CLUSTER;
use metadata::ArchivedGroupTable;
use std::collections::BTreeMap;
use std::time::Duration;

/// Number of operations after the backup.
const BEHIND_BACKUP: u64 = 4;
/// How long deletions are held after the restore. Disks are compared with the metadata at the same interval.
const HELD: Duration = Duration::from_secs(60);
const OFTEN: Duration = Duration::from_secs(20);

impl Run {
    /// Restores the metadata servers from a backup. Everything in the backup must be readable, also if it was recoded
    /// or deleted since. Data that the backup does not know must stay until deletions are released.
    pub(crate) async fn restore(&mut self) -> Result<(), String> {
        self.heal().await?;
        let Some(backup) = self.world.fleet.backup().await else {
            return Ok(());
        };
        let reader = self.worker(5, WINDOW);
        let mut held = Vec::new();
        for key in 0..KEYS {
            let read = reader.get(key).await;
            held.push(read.map_err(|error| format!("key {key} cannot be read: {error:?}"))?);
        }
        let versions = match self.kind.keeps_versions() {
            true => reader.read_versions().await?,
            false => Vec::new(),
        };
        self.world.fleet.look().await;
        let watch = self.world.wires.watch.clone();
        let kept = watch.kept_blobs();
        let recodes = self.dice.below(2) == 0 || self.world.plant == Some(Plant::ForgottenBackups);
        let mut noted = Vec::new();
        if recodes {
            self.finish_recoding().await?;
            tokio::time::sleep(RECLAIMED).await;
            self.heal().await?;
            noted.push(self.noted_table().await);
            self.world.faults.note("backup restored after a recoding");
        } else {
            // The backup does not know the objects that are written now.
            reader.clone().work(self.dice.split(), BEHIND_BACKUP).await;
            if watch.is_backup_held() {
                tokio::time::sleep(RECLAIMED).await;
            }
        }
        reader.client.shutdown().await;
        self.world.fleet.look().await;
        if !watch.is_backup_held() && !watch.kept_blobs().is_superset(&kept) {
            // Disks have deleted data that the backup needs, so it is too old.
            return Ok(());
        }
        self.world.faults.note("restored backup");
        self.world.fleet.restore(backup, noted).await;
        if self.world.plant == Some(Plant::ReleasedAtOnce) {
            self.world.fleet.release_deletions().await?;
        }
        self.world.restart(OFTEN).await;
        tokio::time::sleep(HELD).await;
        self.holds(&held, &versions).await?;
        self.world.fleet.release_deletions().await?;
        watch.released();
        self.clean().await?;
        self.holds(&held, &versions).await
    }

    /// The group table, as a storage server notes it.
    async fn noted_table(&self) -> ArchivedGroupTable {
        ArchivedGroupTable {
            cluster: CLUSTER,
            table: self.table().await,
            addresses: BTreeMap::new(),
            access: None,
        }
    }

    /// Checks that every key and every version has the content from the backup.
    async fn holds(&self, held: &[Option<Content>], versions: &[Named]) -> Result<(), String> {
        let reader = self.worker(6, WINDOW);
        for (key, held) in (0..).zip(held) {
            let read = reader.read(key).await;
            let read = read.map_err(|error| format!("key {key} of a backup: {error:?}"))?;
            if read != *held {
                return Err(format!("key {key} is {read:?}, and in the backup {held:?}"));
            }
        }
        reader.holds_versions(versions).await?;
        reader.client.shutdown().await;
        Ok(())
    }
}
