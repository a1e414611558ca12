//! Six disks in three machines, with copies that are made by hand: the true one, old ones and forged ones.

use super::*;
use crate::recovery::disk_copy::format::AnchorTerms;
use ca::{Authority, Identity, Role};
use messages::disk_copy::CopyEpoch;
use metadata_core::server_secrets::AuthorityKey;
use metadata_raft::LogEntries;
use types::NodeId;

const CLUSTER: ClusterId = ClusterId::new([7; 16]);
const ALL: [u64; 6] = [1, 2, 3, 4, 5, 6];
/// One in each machine.
const TIP_DISKS: [u64; 3] = [1, 3, 5];

struct Site {
    authority: Authority,
    recovery: RecoveryKey,
    files: BTreeMap<u64, BTreeMap<CopyFileName, Vec<u8>>>,
}

impl CopyFiles for Site {
    fn read(&self, disk: DiskId, name: &CopyFileName) -> Option<Vec<u8>> {
        self.files[&disk.get()].get(name).cloned()
    }
}

fn new_authority() -> Authority {
    Authority::load(&Authority::generate().unwrap()).unwrap()
}

fn ring(version: u8) -> RingKey {
    RingKey::new(version.into(), [version; 32])
}

fn ids(disks: &[u64]) -> Vec<DiskId> {
    disks.iter().copied().map(DiskId::new).collect()
}

impl Site {
    /// With a copy up to entry 100, under ring keys 1 and 2. A removed server knows ring key 1.
    fn new() -> Self {
        let mut site = Self {
            authority: new_authority(),
            recovery: RecoveryKey::random(),
            files: ALL.map(|disk| (disk, BTreeMap::new())).into(),
        };
        site.add_anchor(10, None, &[ring(1), ring(2)], &ALL);
        site.add_tip(10, 100, &ring(2), &TIP_DISKS);
        site
    }

    fn add(
        &mut self,
        entry: u64,
        serial: u64,
        kind: CopyFileKind,
        file: Vec<u8>,
        disks: &[u64],
    ) -> CopyFileName {
        let name = CopyFileName::of(epoch(entry), serial, kind, &file);
        for disk in disks {
            self.files.get_mut(disk).unwrap().insert(name, file.clone());
        }
        name
    }

    fn add_anchor(
        &mut self,
        entry: u64,
        other: Option<&Authority>,
        rings: &[RingKey],
        disks: &[u64],
    ) {
        let authority = other.unwrap_or(&self.authority);
        let keys = ClusterKeys {
            rings: rings.to_vec(),
            authority: AuthorityKey::new(authority.key()),
            ca: ca::to_pem(authority.certificate()),
            recovery_key: None,
        };
        let anchor = Anchor {
            cluster: CLUSTER,
            epoch: epoch(entry),
            serial: 0,
            written: metadata_raft::time::wall_now(),
            terms: AnchorTerms {
                ring: rings.last().unwrap().version(),
                oldest_ring: 1,
                recovery_key: self.recovery.id(),
                disks: ids(&ALL),
                tip_disks: ids(&TIP_DISKS),
            },
            keys: keys.seal(self.recovery.public(), CLUSTER).unwrap().into(),
            ca: keys.ca,
            settings: seal::wrap::wrap_settings(
                &*seal::provider::default(),
                rings.last().unwrap(),
                CLUSTER,
                b"",
            ),
        };
        let leader = Identity::server(CLUSTER, Role::Metadata, NodeId::new(1));
        let file = anchor
            .sign(&authority.credentials(&leader, &[]).unwrap())
            .unwrap();
        self.add(entry, 0, CopyFileKind::Anchor, file, disks);
    }

    fn add_tip(&mut self, entry: u64, index: u64, ring: &RingKey, disks: &[u64]) -> CopyFileName {
        let sealer = CopySearch::new(CLUSTER, &[], self).sealer();
        let (term, leader) = (1, 1);
        let last = LogPosition {
            term,
            leader,
            index,
        };
        let catalogue = Catalogue {
            last,
            oldest_ring: 1,
            files: Vec::new(),
            parts: Vec::new(),
        };
        let file = sealer.seal(ring, BlockPurpose::Catalogue, &codec::encode(&catalogue));
        let tip = Tip {
            epoch: epoch(entry),
            serial: index,
            complete_at: Some(WallTime(index)),
            held_since: None,
            catalogue: self.add(entry, index, CopyFileKind::Block, file, disks),
            pieces: Vec::new(),
            entries: LogEntries::default(),
            last,
        };
        let file = sealer.seal(ring, BlockPurpose::Tip, &codec::encode(&tip));
        self.add(entry, index, CopyFileKind::Tip, file, disks)
    }

    fn newest_without(&self, lost: &[u64]) -> Result<FoundCopy, CopyReadError> {
        let there = self.files.iter().filter(|(disk, _)| !lost.contains(disk));
        let found = there.map(|(disk, files)| FoundDisk {
            disk: DiskId::new(*disk),
            machine: disk.div_ceil(2).to_string(),
            files: files.keys().copied().collect(),
        });
        let found: Vec<FoundDisk> = found.collect();
        let authority = ca::fingerprint(self.authority.certificate());
        let keys = OpeningKeys::RecoveryKey(&self.recovery);
        CopySearch::new(CLUSTER, &found, self).newest(&authority, keys, None)
    }

    /// The last entry of a copy about which there is no doubt.
    fn sure_entry_without(&self, lost: &[u64]) -> u64 {
        let copy = self.newest_without(lost).unwrap();
        assert_eq!(copy.doubts, [], "without {lost:?}");
        copy.last.index
    }
}

fn epoch(entry: u64) -> CopyEpoch {
    let incarnation = 0;
    CopyEpoch { incarnation, entry }
}

/// The copy tolerates what the data does at 4+2: any two disks.
#[test]
fn any_two_disks_may_be_lost() {
    let site = Site::new();
    for one in ALL {
        for other in ALL {
            assert_eq!(site.sure_entry_without(&[one, other]), 100);
        }
    }
}

/// An older state is never taken in silence: not without the disks of the tips, and not beside a damaged tip.
#[test]
fn a_state_that_may_be_old_is_doubted() {
    let mut site = Site::new();
    site.add_tip(10, 90, &ring(2), &[2]);
    let copy = site.newest_without(&TIP_DISKS).unwrap();
    let missing = ids(&TIP_DISKS);
    let doubts = [
        Doubt::MostDisksMissing(missing.clone()),
        Doubt::TipDisksMissing(missing),
    ];
    assert_eq!((copy.last.index, &copy.doubts[..]), (90, &doubts[..]));

    let newest = site.add_tip(10, 110, &ring(2), &TIP_DISKS);
    for disk in [1, 3] {
        site.files.get_mut(&disk).unwrap().get_mut(&newest).unwrap()[50] ^= 1;
    }
    assert_eq!(site.sure_entry_without(&[]), 110);
    let copy = site.newest_without(&[5]).unwrap();
    assert_eq!(
        (copy.last.index, copy.doubts),
        (100, vec![Doubt::LaterTip(ids(&[1, 3]))])
    );
}

/// Whoever knows only the public half of the recovery key cannot make a copy, even on all disks.
#[test]
fn a_copy_of_another_authority_is_not_taken() {
    let mut site = Site::new();
    site.add_anchor(99, Some(&new_authority()), &[ring(9)], &ALL);
    site.add_tip(99, 999, &ring(9), &ALL);
    assert_eq!(site.sure_entry_without(&[]), 100);
    for files in site.files.values_mut() {
        files.retain(|name, _| name.epoch.entry == 99);
    }
    let refused = site.newest_without(&[]).err().unwrap();
    assert!(
        matches!(refused, CopyReadError::OtherAuthority(_)),
        "{refused}"
    );
}

/// A removed server has the authority's key, an old ring key and the disks of its machine. That is not enough.
#[test]
fn the_copy_of_a_removed_server_is_not_taken() {
    let mut site = Site::new();
    let invented = RingKey::new(2, [9; 32]);
    site.add_anchor(99, None, &[ring(1), invented.clone()], &[1, 2]);
    site.add_tip(99, 999, &invented, &[1, 2]);
    site.add_tip(99, 998, &ring(1), &[1, 2]);
    let copy = site.newest_without(&[]).unwrap();
    assert_eq!((copy.last.index, copy.doubts), (100, Vec::new()));
    assert_eq!(Vec::from_iter(copy.forged_on), ids(&[1, 2]));
    // With two disks missing, it might have been on most disks.
    let copy = site.newest_without(&[5, 6]).unwrap();
    assert_eq!(
        (copy.last.index, copy.doubts),
        (100, vec![Doubt::LaterAnchor(ids(&[1, 2]))])
    );
}

/// Old files do not count as new under a later name, and a machine with old disks does not set the cluster back.
#[test]
fn replayed_files_are_not_taken() {
    let mut site = Site::new();
    let old = site.files.clone();
    site.add_anchor(20, None, &[ring(1), ring(2)], &ALL);
    site.add_tip(20, 200, &ring(2), &TIP_DISKS);
    for (name, file) in &old[&1] {
        site.add(99, name.serial, name.kind, file.clone(), &ALL);
    }
    site.files
        .extend(old.into_iter().filter(|(disk, _)| *disk <= 2));
    assert_eq!(site.sure_entry_without(&[]), 200);
}

/// A leader that was lost while it wrote an anchor with a new ring key has left a copy that counts.
#[test]
fn an_anchor_on_few_disks_counts_if_it_knows_the_ring_key() {
    let mut site = Site::new();
    site.add_tip(20, 200, &ring(3), &TIP_DISKS);
    assert_eq!(site.sure_entry_without(&[]), 100);
    site.add_anchor(20, None, &[ring(1), ring(2), ring(3)], &[4]);
    assert_eq!(site.sure_entry_without(&[]), 200);
}

/// Another recovery key is told which one opens the copy.
#[test]
fn another_recovery_key_is_refused() {
    let mut site = Site::new();
    let right = std::mem::replace(&mut site.recovery, RecoveryKey::random()).id();
    let refused = site.newest_without(&[]).err().unwrap();
    assert!(
        matches!(refused, CopyReadError::OtherKey(id) if id == right),
        "{refused}"
    );
}

/// A machine was away while the anchor was replaced, and two other disks are lost. The copy still counts.
#[test]
fn disks_with_an_earlier_anchor_agree() {
    let mut site = Site::new();
    site.files
        .iter_mut()
        .filter(|(disk, _)| **disk > 2)
        .for_each(|(_, files)| files.clear());
    site.add_anchor(20, None, &[ring(1), ring(2), ring(3)], &[3, 4, 5, 6]);
    site.add_tip(20, 200, &ring(3), &[3, 5]);
    assert_eq!(site.sure_entry_without(&[3, 4]), 200);
}

/// A machine was away while the copy was turned off. What it has kept is not taken in silence.
#[test]
fn a_copy_in_one_machine_is_doubted() {
    let mut site = Site::new();
    site.files
        .iter_mut()
        .filter(|(disk, _)| **disk > 2)
        .for_each(|(_, files)| files.clear());
    assert_eq!(
        site.newest_without(&[]).unwrap().doubts,
        [Doubt::OnFewDisks(ids(&[1, 2]))]
    );
}
