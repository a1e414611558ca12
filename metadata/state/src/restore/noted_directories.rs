//! What the [access list](super::access_list) says about directories.
//!
//! A backup does not know who was signed out after it. So a restore ends all sessions and logins of directories.

use crate::apply::forget_directory;
use crate::feature_level;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{DIRECTORIES, DirectoryRow, LAST_SIGN_OUTS, MappingDigest};
use messages::metadata::WallTime;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The directories at one moment, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct NotedDirectories(BTreeMap<String, NotedDirectory>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct NotedDirectory {
    /// `None`: it was removed.
    digest: Option<MappingDigest>,
    last_sign_out: Option<WallTime>,
}

impl NotedDirectories {
    pub(super) fn read(rows: &impl Rows) -> Result<Self, StoreError> {
        let note = |(name, row): (String, DirectoryRow)| {
            let noted = NotedDirectory {
                digest: Some(row.mapping.digest()),
                last_sign_out: row.last_sign_out,
            };
            (name, noted)
        };
        let mut noted: BTreeMap<_, _> = all(rows)?.into_iter().map(note).collect();
        for row in LAST_SIGN_OUTS.entries(rows, &[]) {
            let (name, at) = row?;
            noted.entry(name).or_insert(NotedDirectory {
                digest: None,
                last_sign_out: Some(at),
            });
        }
        Ok(Self(noted))
    }

    /// Keeps only those directories of a backup that were still the same, and returns the names of the others.
    pub(super) fn apply_to(&self, txn: &mut Txn<'_>) -> Result<Vec<String>, StoreError> {
        let mut removed = Vec::new();
        for (name, mut row) in all(txn)? {
            let noted = self.0.get(&name);
            match noted.filter(|noted| noted.digest == Some(row.mapping.digest())) {
                None => {
                    forget_directory(txn, &name)?;
                    removed.push(name);
                }
                Some(noted) if noted.last_sign_out != row.last_sign_out => {
                    row.last_sign_out = row.last_sign_out.max(noted.last_sign_out);
                    row.tokens_after = row.last_sign_out;
                    DIRECTORIES.put(txn, &name, &row);
                }
                Some(_) => {}
            }
        }
        // A backup below level 9 must get no row of a later table.
        let has_table = feature_level::of_cluster(txn)? >= feature_level::DIRECTORIES;
        for (name, noted) in self.0.iter().filter(|_| has_table) {
            let last = LAST_SIGN_OUTS.get(txn, name)?.max(noted.last_sign_out);
            if let Some(at) = last
                && !DIRECTORIES.contains(txn, name)?
            {
                LAST_SIGN_OUTS.put(txn, name, &at);
            }
        }
        Ok(removed)
    }
}

/// Gives each directory an epoch that it has had neither before the backup nor after it. Returns whether there are any.
pub(super) fn end_logins(txn: &mut Txn<'_>, wall: WallTime) -> Result<bool, StoreError> {
    let directories = all(txn)?;
    let has_directories = !directories.is_empty();
    for (name, row) in directories {
        // Other epochs are random, and two restores of one backup have different times.
        let epoch = row.epoch.wrapping_add(wall.0.max(1));
        DIRECTORIES.put(txn, &name, &DirectoryRow { epoch, ..row });
    }
    Ok(has_directories)
}

fn all(rows: &impl Rows) -> Result<Vec<(String, DirectoryRow)>, StoreError> {
    DIRECTORIES.entries(rows, &[]).collect()
}
