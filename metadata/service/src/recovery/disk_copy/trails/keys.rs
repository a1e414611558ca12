//! The keys of the trails on the disks: one for each ring key, derived from it.
//!
//! A backup has only the ring keys of its time, so it opens no trail from after the next one. A destruction erases ring
//! keys, and the trails must outlive it. So each key has a row before its first use, which is sealed again like a policy.

use super::DiskTrails;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use metadata_state::command::{Command, TransferCommand};
use metadata_state::feature_level;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{RING_KEY, SITE_SECRETS, SiteSecret};
use seal::StorageKey;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// Gives each ring key's trail key its row.
pub(super) struct TrailKeys;

impl Job<DiskTrails> for TrailKeys {
    async fn step(&mut self, trails: &Arc<DiskTrails>, _: &Turn) -> Result<Outcome, Failure> {
        trails.keep_keys().await?;
        Ok(Outcome::Idle)
    }
}

impl DiskTrails {
    /// The key for records that were written before this call, with the version of its ring key. Whatever a server has
    /// recorded, it has applied the rows of that time, so this needs no quorum.
    pub(super) fn key_in_use(&self) -> io::Result<(u32, StorageKey)> {
        let read = |rows: &Store| match version_in_use(rows)? {
            Some(version) => Ok(Some(version).zip(SITE_SECRETS.get(rows, &row_name(version))?)),
            None => Ok::<_, StoreError>(None),
        };
        let found = read(&self.node.applied_rows()).map_err(io::Error::other)?;
        let waits = || {
            io::Error::new(
                io::ErrorKind::WouldBlock,
                "the master key is being replaced",
            )
        };
        let (version, sealed) = found.ok_or_else(waits)?;
        Ok((version, self.open_key(version, &sealed)?))
    }

    /// All keys, by the version of their ring key.
    pub(super) async fn keys(&self) -> io::Result<BTreeMap<u32, StorageKey>> {
        let rows = self.core.read(|rows| {
            let rows = SITE_SECRETS.entries(rows, SiteSecret::TRAIL_KEYS.as_bytes());
            rows.collect::<Result<Vec<_>, _>>()
        });
        let mut keys = BTreeMap::new();
        for (name, sealed) in rows.await.map_err(io::Error::other)? {
            let version = name[SiteSecret::TRAIL_KEYS.len()..].parse();
            let version = version.map_err(io::Error::other)?;
            keys.insert(version, self.open_key(version, &sealed)?);
        }
        Ok(keys)
    }

    /// Also for earlier ring keys: a restore may have brought some whose rows it lacks.
    async fn keep_keys(&self) -> Result<(), Failure> {
        let (core, rows) = (&self.core, self.node.applied_rows());
        let used = version_in_use(&rows)?.filter(|used| *used == core.keyring.used_version());
        let mut lacking = Vec::new();
        for ring in self.config.secrets.rings() {
            let name = row_name(ring.version());
            if Some(ring.version()) <= used && !SITE_SECRETS.contains(&*rows, &name)? {
                lacking.push((name, StorageKey::for_backups(&ring, self.config.cluster)));
            }
        }
        drop(rows);
        for (name, key) in lacking {
            let now = Some(
                core.keyring
                    .seal_site_secret(&name, key.for_trail().expose()),
            );
            let set = TransferCommand::SetSecret {
                name,
                was: None,
                now,
            };
            core.propose(Command::Transfer(set.into())).await?;
        }
        Ok(())
    }

    fn open_key(&self, version: u32, sealed: &[u8]) -> io::Result<StorageKey> {
        let key = (self.core.keyring).open_site_secret(&row_name(version), sealed);
        let key = key.map_err(|error| io::Error::other(format!("a key of the audit: {error}")))?;
        let key = key[..].try_into();
        let key = key.map_err(|_| io::Error::other(MetadataError::RowDamaged))?;
        Ok(StorageKey::new(key))
    }
}

/// `None` below the feature level, and while the ring key is being replaced: somebody who was shut out knows it.
fn version_in_use(rows: &Store) -> Result<Option<u32>, StoreError> {
    let ring = RING_KEY.get(rows, &())?.unwrap_or_default();
    let has_level = feature_level::of_cluster(rows)? >= feature_level::TRAILS_ON_DISKS;
    Ok((has_level && !ring.is_due()).then_some(ring.used))
}

fn row_name(version: u32) -> String {
    format!("{}{version}", SiteSecret::TRAIL_KEYS)
}
