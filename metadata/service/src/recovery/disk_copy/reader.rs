//! Finds the newest copy on the disks for a restore, and makes a backup of it.
//!
//! Nothing on a disk is trusted. Anybody can seal keys for the recovery key, so an anchor must be signed under the
//! cluster's authority. A removed metadata server can still sign, so most disks must also have the anchor, or one whose
//! ring key it knows. A tip must open under the anchor's ring key, and vouches for all other files by their
//! names. If a newer state may be on disks that are missing, the result says so.

use super::format::{Anchor, Catalogue, Tip};
use messages::disk_copy::{CopyFileKind, CopyFileName, KeptName};
use messages::metadata::WallTime;
use messages::recovery::RecoveryKeyId;
use metadata_core::ClusterKeys;
use metadata_raft::{BackupBuilder, BackupError, BlockPurpose, BlockSealer, LogPosition};
use seal::RingKey;
use seal::recovery::RecoveryKey;
use std::collections::{BTreeMap, BTreeSet};
use types::{ClusterId, DiskId, codec};
use zeroize::Zeroizing;

/// How many files are read at once.
const AT_ONCE: usize = 8;

/// A data disk that a restore has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundDisk {
    pub disk: DiskId,
    /// Disks of one machine have the same text.
    pub machine: String,
    pub files: Vec<CopyFileName>,
}

/// Reads files of the disks that were found.
pub trait CopyFiles: Sync {
    /// The content of a file, unchecked. `None` if it cannot be read.
    fn read(&self, disk: DiskId, name: &CopyFileName) -> Option<Vec<u8>>;
}

/// What an operator has kept.
#[derive(Clone, Copy)]
pub enum OpeningKeys<'a> {
    RecoveryKey(&'a RecoveryKey),
    KeyFiles(&'a ClusterKeys),
}

/// Why there is no copy to restore.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CopyReadError {
    #[error("the disks have no copy of the metadata")]
    NoCopy,
    #[error(
        "the disks have no copy that the cluster's authority has signed; theirs is signed by {0}"
    )]
    OtherAuthority(String),

    #[error("the copy is sealed for recovery key {0}, and the given keys do not open it")]
    OtherKey(RecoveryKeyId),
    #[error("the end of the copy is on {}, and cannot be read from there", disks_text(.0))]
    NoTip(Vec<DiskId>),
    #[error("{count} files of the copy are on none of the disks that were found; missing are {}", disks_text(.missing))]
    Incomplete { count: usize, missing: Vec<DiskId> },
    #[error("the file {0} of the copy is damaged on every disk that has it")]
    Damaged(CopyFileName),
    #[error(transparent)]
    Backup(#[from] BackupError),
}

/// Why the copy that was found may not be the newest one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    #[error("half of the disks or more are missing: {}", disks_text(.0))]
    MostDisksMissing(Vec<DiskId>),
    #[error("its latest changes were written to {}, which are all missing", disks_text(.0))]
    TipDisksMissing(Vec<DiskId>),
    #[error("{} have a later copy, which cannot be checked without the missing disks", disks_text(.0))]
    LaterAnchor(Vec<DiskId>),
    #[error("it is only on {}, so it may be old or forged", disks_text(.0))]
    OnFewDisks(Vec<DiskId>),
    #[error("later changes are on {}, and cannot be read", disks_text(.0))]
    LaterTip(Vec<DiskId>),
}

fn disks_text(disks: &[DiskId]) -> String {
    let names: Vec<String> = disks.iter().map(ToString::to_string).collect();
    match names.is_empty() {
        true => "no disks".to_owned(),
        false => names.join(", "),
    }
}

/// The disks of one cluster.
pub struct CopySearch<'a> {
    cluster: ClusterId,
    disks: &'a [FoundDisk],
    files: &'a dyn CopyFiles,
    holders: BTreeMap<CopyFileName, Vec<DiskId>>,
}

/// An anchor whose signature is right.
struct SignedAnchor {
    name: CopyFileName,
    anchor: Anchor,
    authority: String,
}

/// A copy of which all files were found.
pub struct FoundCopy {
    pub keys: ClusterKeys,
    /// The settings of the leader that wrote it.
    pub settings: Option<Zeroizing<String>>,
    pub incarnation: u8,
    pub last: LogPosition,
    /// It has everything that was acknowledged until then. It has no later change, unless it was still catching up.
    pub complete_at: WallTime,
    /// The entry that a restore began from, if its deletions were never released.
    pub held_since: Option<u64>,
    /// The cluster's disks that were not found.
    pub missing: Vec<DiskId>,
    pub doubts: Vec<Doubt>,
    /// Disks with a later copy that is forged.
    pub forged_on: BTreeSet<DiskId>,
    ring: RingKey,
    tip: Tip,
    catalogue: Catalogue,
}

impl<'a> CopySearch<'a> {
    pub fn new(cluster: ClusterId, disks: &'a [FoundDisk], files: &'a dyn CopyFiles) -> Self {
        let listing = disks.iter().map(|it| (it.disk, it.files.clone())).collect();
        Self {
            cluster,
            disks,
            files,
            holders: super::disks::holders(&listing),
        }
    }

    /// The incarnations that have left a copy, by the names of the files.
    pub fn incarnations(&self) -> BTreeSet<u8> {
        let anchors = self.newest_first(CopyFileKind::Anchor);
        anchors.map(|name| name.epoch.incarnation).collect()
    }

    /// The fingerprint of the authority that the newest anchor on most disks names. Nothing vouches for it.
    pub fn claimed_authority(&self) -> Option<String> {
        let mut anchors = self.signed_anchors(None).into_iter();
        Some(
            anchors
                .find(|it| self.is_on_most_disks(|disk| disk.files.contains(&it.name)))?
                .authority,
        )
    }

    /// The newest copy of an authority, or the newest one of an incarnation.
    ///
    /// # Errors
    /// When there is none, the keys do not open it, or files of it are missing.
    pub fn newest(
        &self,
        authority: &str,
        keys: OpeningKeys<'_>,
        incarnation: Option<u8>,
    ) -> Result<FoundCopy, CopyReadError> {
        let mut anchors = self.signed_anchors(incarnation);
        let other = anchors.first().map(|it| it.authority.clone());
        anchors.retain(|it| it.authority == authority);
        if anchors.is_empty() {
            return Err(other.map_or(CopyReadError::NoCopy, CopyReadError::OtherAuthority));
        }
        let (mut agreed, mut doubted) = (None, None);
        for (at, it) in anchors.iter().enumerate() {
            match self.open_keys(&it.anchor, keys) {
                Err(error) if self.is_on_most_disks(|disk| disk.files.contains(&it.name)) => {
                    return Err(error);
                }
                Err(error) => doubted = doubted.or(Some(Err(error))),
                Ok(opened) if self.newest_tip(&it.anchor, &opened).is_none() => {
                    let tip_disks = it.anchor.terms.tip_disks.clone();
                    doubted = doubted.or(Some(Err(CopyReadError::NoTip(tip_disks))));
                }
                Ok(opened) if self.is_agreed(it, &opened, &anchors) => {
                    agreed = Some((at, opened));
                    break;
                }
                Ok(opened) => doubted = doubted.or(Some(Ok((at, opened)))),
            }
        }
        let is_agreed = agreed.is_some();
        let (at, opened) = agreed.map(Ok).or(doubted).expect("there is an anchor")?;
        anchors.truncate(at + 1);
        let chosen = anchors.pop().expect("it was just found");
        let mut copy = self.copy_of(&chosen.anchor, opened)?;
        if !is_agreed {
            copy.doubts
                .push(Doubt::OnFewDisks(self.holders[&chosen.name].clone()));
        }
        let voters = chosen.anchor.terms.disks.len();
        for later in &anchors {
            let holders = self.holders[&later.name].clone();
            match 2 * (holders.len() + copy.missing.len()) > voters {
                true => copy.doubts.push(Doubt::LaterAnchor(holders)),
                false => copy.forged_on.extend(holders),
            }
        }
        Ok(copy)
    }

    /// Reads every file of a copy once, for a [`CopyFiles`] that keeps them. The log comes first, because a running
    /// cluster replaces its files soonest.
    ///
    /// # Errors
    /// When a file cannot be read from any disk.
    pub fn fetch(&self, copy: &FoundCopy) -> Result<(), CopyReadError> {
        let pieces = copy.tip.pieces.iter().map(|it| it.name);
        let names: Vec<CopyFileName> = pieces.chain(copy.catalogue.blocks()).collect();
        for some in names.chunks(AT_ONCE) {
            read_each(some, |name| {
                self.read(name).ok_or(CopyReadError::Damaged(*name))
            })?;
        }
        Ok(())
    }

    /// Adds the snapshot and the log of a copy to a backup.
    ///
    /// # Errors
    /// When a file cannot be read from any disk, or the backup cannot be written.
    pub async fn assemble(
        &self,
        copy: &FoundCopy,
        backup: &mut BackupBuilder,
    ) -> Result<(), CopyReadError> {
        let rings = &copy.keys.rings;
        for file in &copy.catalogue.files {
            for some in file.blocks.chunks(AT_ONCE) {
                for block in self.open_all(some, rings, BlockPurpose::Rows)? {
                    backup.add_block(&block).await?;
                }
            }
            backup.end_file().await?;
        }
        let pieces: Vec<CopyFileName> = copy.tip.pieces.iter().map(|it| it.name).collect();
        for some in pieces.chunks(AT_ONCE) {
            let opened = self.open_all(some, rings, BlockPurpose::Tip)?;
            for (name, plain) in some.iter().zip(opened) {
                let tip: Tip = codec::decode(&plain).or(Err(CopyReadError::Damaged(*name)))?;
                backup.add_entries(&tip.entries)?;
            }
        }
        Ok(backup.add_entries(&copy.tip.entries)?)
    }

    pub fn sealer(&self) -> BlockSealer {
        BlockSealer {
            provider: seal::provider::default(),
            cluster: self.cluster,
        }
    }

    fn copy_of(&self, anchor: &Anchor, keys: ClusterKeys) -> Result<FoundCopy, CopyReadError> {
        let terms = &anchor.terms;
        let is_missing = |disk: &DiskId| self.disks.iter().all(|found| found.disk != *disk);
        let missing: Vec<DiskId> = terms.disks.iter().copied().filter(is_missing).collect();
        let tip = self.newest_tip(anchor, &keys);
        let (tip, unread) = tip.ok_or_else(|| CopyReadError::NoTip(terms.tip_disks.clone()))?;
        let whole = |names: &mut dyn Iterator<Item = CopyFileName>| match names
            .filter(|it| !self.holders.contains_key(it))
            .count()
        {
            0 => Ok(()),
            count => Err(CopyReadError::Incomplete {
                count,
                missing: missing.clone(),
            }),
        };
        whole(&mut tip.pieces.iter().map(|it| it.name).chain([tip.catalogue]))?;
        let catalogue = self.open(&tip.catalogue, &keys.rings, BlockPurpose::Catalogue)?;
        let parts = Catalogue::parts_of(&catalogue);
        whole(&mut parts.iter().copied())?;
        let parts = parts
            .iter()
            .map(|it| self.open(it, &keys.rings, BlockPurpose::Catalogue));
        let catalogue = Catalogue::join(&catalogue, &parts.collect::<Result<Vec<_>, _>>()?);
        let catalogue = catalogue.ok_or(CopyReadError::Damaged(tip.catalogue))?;
        whole(&mut catalogue.blocks())?;
        let doubts = [
            (2 * missing.len() >= terms.disks.len())
                .then(|| Doubt::MostDisksMissing(missing.clone())),
            (terms.tip_disks.iter().all(is_missing))
                .then(|| Doubt::TipDisksMissing(terms.tip_disks.clone())),
            unread.map(Doubt::LaterTip),
        ];
        let ring = keys
            .ring(terms.ring)
            .expect("it has opened the tip")
            .clone();
        Ok(FoundCopy {
            settings: self.settings(anchor, &keys),
            incarnation: anchor.epoch.incarnation,
            last: tip.last,
            complete_at: tip.complete_at.unwrap_or(anchor.written),
            held_since: tip.held_since,
            missing,
            doubts: doubts.into_iter().flatten().collect(),
            forged_on: BTreeSet::new(),
            keys,
            ring,
            tip,
            catalogue,
        })
    }

    /// The newest tip under an anchor's ring key that was complete. And the disks of a later file that cannot be read,
    /// where the anchor says that tips are.
    fn newest_tip(
        &self,
        anchor: &Anchor,
        keys: &ClusterKeys,
    ) -> Option<(Tip, Option<Vec<DiskId>>)> {
        let (ring, mut unread) = (std::slice::from_ref(keys.ring(anchor.terms.ring)?), None);
        let tips = self.newest_first(CopyFileKind::Tip);
        for name in tips.filter(|name| name.epoch.incarnation == anchor.epoch.incarnation) {
            let Some(file) = self.read(name) else {
                let holders = &self.holders[name];
                if holders.iter().any(|it| anchor.terms.tip_disks.contains(it)) {
                    unread.get_or_insert_with(|| holders.clone());
                }
                continue;
            };
            let tip = self.sealer().open(ring, BlockPurpose::Tip, &file);
            let tip = tip.and_then(|plain| codec::decode::<Tip>(&plain).ok());
            let tip = tip.filter(|tip| (tip.epoch, tip.serial) == (name.epoch, name.serial));
            if let Some(tip) = tip.filter(|tip| tip.complete_at.is_some()) {
                return Some((tip, unread));
            }
        }
        None
    }

    fn open_keys(
        &self,
        anchor: &Anchor,
        keys: OpeningKeys<'_>,
    ) -> Result<ClusterKeys, CopyReadError> {
        let opened = match keys {
            OpeningKeys::RecoveryKey(key) => {
                ClusterKeys::open(key, self.cluster, &anchor.keys).ok()
            }
            OpeningKeys::KeyFiles(keys) => Some(keys.clone()),
        };
        let opened = opened.filter(|keys| keys.ring(anchor.terms.ring).is_some());
        opened.ok_or(CopyReadError::OtherKey(anchor.terms.recovery_key))
    }

    /// The newest first.
    fn signed_anchors(&self, incarnation: Option<u8>) -> Vec<SignedAnchor> {
        let is_asked =
            |name: &&CopyFileName| incarnation.is_none_or(|it| it == name.epoch.incarnation);
        let names = self.newest_first(CopyFileKind::Anchor).filter(is_asked);
        let signed = names.filter_map(|name| {
            let (anchor, authority) = Anchor::verify(name, &self.read(name)?)?;
            (anchor.cluster == self.cluster).then_some(SignedAnchor {
                name: *name,
                anchor,
                authority,
            })
        });
        signed.collect()
    }

    /// Whether most disks have this anchor, or a newest one whose ring key is among its keys. Such disks were away while
    /// it was written. `all` has the newest first.
    fn is_agreed(
        &self,
        candidate: &SignedAnchor,
        keys: &ClusterKeys,
        all: &[SignedAnchor],
    ) -> bool {
        self.is_on_most_disks(|disk| {
            let newest = all.iter().find(|it| disk.files.contains(&it.name));
            disk.files.contains(&candidate.name)
                || newest.is_some_and(|it| self.settings(&it.anchor, keys).is_some())
        })
    }

    /// Whether most disks agree, in at least half of the machines.
    fn is_on_most_disks(&self, agrees: impl Fn(&FoundDisk) -> bool) -> bool {
        let votes: Vec<&FoundDisk> = self.disks.iter().filter(|it| agrees(it)).collect();
        let machines = BTreeSet::from_iter(self.disks.iter().map(|it| &it.machine));
        let agreeing = BTreeSet::from_iter(votes.iter().map(|it| &it.machine));
        2 * votes.len() > self.disks.len() && 2 * agreeing.len() >= machines.len()
    }

    /// `None` unless the keys have the anchor's ring key.
    fn settings(&self, anchor: &Anchor, keys: &ClusterKeys) -> Option<Zeroizing<String>> {
        let (provider, ring) = (seal::provider::default(), keys.ring(anchor.terms.ring)?);
        let text = seal::wrap::unwrap_settings(&*provider, ring, &anchor.settings, self.cluster);
        Some(Zeroizing::new(str::from_utf8(&text.ok()?).ok()?.to_owned()))
    }

    fn newest_first(&self, kind: CopyFileKind) -> impl Iterator<Item = &CopyFileName> {
        self.holders.keys().rev().filter(move |it| it.kind == kind)
    }

    fn read(&self, name: &CopyFileName) -> Option<Vec<u8>> {
        let mut holders = self.holders.get(name)?.iter();
        holders.find_map(|disk| self.files.read(*disk, name).filter(|file| name.names(file)))
    }

    fn open(
        &self,
        name: &CopyFileName,
        rings: &[RingKey],
        purpose: BlockPurpose,
    ) -> Result<Vec<u8>, CopyReadError> {
        let opened = (self.read(name)).and_then(|file| self.sealer().open(rings, purpose, &file));
        opened.ok_or(CopyReadError::Damaged(*name))
    }

    fn open_all(
        &self,
        names: &[CopyFileName],
        rings: &[RingKey],
        purpose: BlockPurpose,
    ) -> Result<Vec<Vec<u8>>, CopyReadError> {
        read_each(names, |name| self.open(name, rings, purpose))
    }
}

/// Reads all these files at once.
fn read_each(
    names: &[CopyFileName],
    read: impl Fn(&CopyFileName) -> Result<Vec<u8>, CopyReadError> + Sync,
) -> Result<Vec<Vec<u8>>, CopyReadError> {
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(names.iter().map(|name| scope.spawn(|| read(name))));
        let files = threads.into_iter().map(|thread| thread.join());
        files
            .map(|it| it.expect("reading does not panic"))
            .collect()
    })
}

impl FoundCopy {
    /// The ring key that was in use.
    pub fn ring(&self) -> &RingKey {
        &self.ring
    }
}

#[cfg(test)]
mod tests;
