//! What a cluster can do with the disks that serve: whether uploads are accepted, and whether most data can be read.

use anyhow::{Result, ensure};
use messages::shard_store::{DiskReport, DiskState};
use std::collections::BTreeSet;
use types::placement::{Group, GroupTable};
use types::profile::DiskClass;
use types::size::MIB;
use types::{DiskId, Profile};

/// Why uploads are refused, for an operator. None if they are accepted. `table` is none while the metadata servers do
/// not answer.
pub fn upload_refusal(
    table: Option<&GroupTable>,
    profile: Profile,
    disks: &[DiskReport],
) -> Option<String> {
    let Some(table) = table else {
        return Some("the metadata servers do not answer".to_owned());
    };
    if table.groups.is_empty() {
        return Some(
            "there are no groups yet; create them with `strongroom group create`".to_owned(),
        );
    }
    let serving = serving(disks);
    let full =
        |disk: &&DiskReport| serving.contains(&disk.disk) && (disk.full || disk.free.get() < MIB);
    let full: BTreeSet<DiskId> = disks.iter().filter(full).map(|disk| disk.disk).collect();
    let taking: BTreeSet<DiskId> = serving.difference(&full).copied().collect();
    let suits = |group: &&Group| group.profile == profile || group.profile.is_fallback_for(profile);
    let groups = table.groups.iter().filter(suits);
    // The group that lacks the fewest disks, of the profile itself rather than of a fallback.
    let lacking = groups.map(|group| {
        let (needed, there) = (
            group.profile.min_write_quorum(),
            disks_in_group(group, &taking),
        );
        let other = group.profile != profile;
        (needed.saturating_sub(there), other, needed, there)
    });
    let (lacks, _, needed, there) = lacking.min()?;
    if lacks == 0 {
        return None;
    }
    let why = match full.len() {
        0 => "bring disks back".to_owned(),
        full => format!("{full} disks are full: bring disks back, add some, or delete objects"),
    };
    Some(format!(
        "large and some small uploads need {needed} serving disks in one group, and the best group has {there}; {why}"
    ))
}

/// Fails if most groups of each class of disks cannot be read.
pub fn ensure_readable(table: &GroupTable, disks: &[DiskReport]) -> Result<()> {
    let all = table.groups.len();
    ensure!(all > 0, "there are no groups yet");
    let disks_read = disks.iter().filter(|disk| disk.is_readable());
    let disks_read: BTreeSet<DiskId> = disks_read.map(|disk| disk.disk).collect();
    let readable =
        |group: &&Group| disks_in_group(group, &disks_read) >= group.profile.data_shards();
    let unreadable = all - table.groups.iter().filter(readable).count();
    let is_readable = |class: DiskClass| {
        let groups = || table.groups.iter().filter(|it| it.profile.class() == class);
        let all = groups().count();
        all > 0 && 2 * groups().filter(readable).count() >= all
    };
    ensure!(
        DiskClass::ALL.into_iter().any(is_readable),
        "{} of {} disks can be read, and {unreadable} of {all} groups cannot",
        disks_read.len(),
        disks.len()
    );
    Ok(())
}

fn serving(disks: &[DiskReport]) -> BTreeSet<DiskId> {
    let serving = disks.iter().filter(|disk| disk.state == DiskState::Serving);
    serving.map(|disk| disk.disk).collect()
}

fn disks_in_group(group: &Group, disks: &BTreeSet<DiskId>) -> usize {
    let members = group.members.iter();
    members
        .filter(|member| disks.contains(&member.disk))
        .count()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use types::placement::{Epoch, GroupMember, GroupState};
    use types::{ByteCount, GroupId};

    pub(crate) fn group(profile: Profile, disks: impl IntoIterator<Item = u64>) -> Group {
        let member = |disk| GroupMember {
            disk: DiskId::new(disk),
            joined: Epoch(1),
        };
        Group {
            id: GroupId::new(1),
            profile,
            epoch: Epoch(1),
            admission: GroupState::Open,
            members: disks.into_iter().map(member).collect(),
            moving: None,
        }
    }

    /// Six disks, of which `away` do not serve and `full` are full.
    pub(crate) fn disks(away: &[u64], full: &[u64]) -> Vec<DiskReport> {
        let report = |disk| {
            let state = match away.contains(&disk) {
                true => DiskState::Absent("gone".to_owned()),
                false => DiskState::Serving,
            };
            let mut report = DiskReport::unavailable(DiskId::new(disk), state);
            // A disk is full when the next step of a volume no longer fits.
            report.full = full.contains(&disk);
            report.free = ByteCount::new(if report.full { 50 * MIB } else { 1 << 30 });
            report
        };
        (1..=6).map(report).collect()
    }

    /// Uploads continue while some group has enough disks with space. Otherwise the reason is given. A gateway is ready
    /// while most groups can be read.
    #[test]
    fn refused_uploads_have_a_reason() {
        let profile: Profile = "4+2".parse().unwrap();
        let fallback = profile.with_shard_counts(2, 2).unwrap();
        let mut table = GroupTable::default();
        let refusal = |table: &GroupTable, away, full| {
            upload_refusal(Some(table), profile, &disks(away, full))
        };
        assert!(refusal(&table, &[], &[]).unwrap().contains("group create"));
        assert!(ensure_readable(&table, &disks(&[], &[])).is_err());

        table.groups = vec![group(profile, 1..=6)];
        assert_eq!(refusal(&table, &[1], &[]), None);
        let why = refusal(&table, &[1, 2], &[]).unwrap();
        assert!(
            why.contains("5 serving disks in one group, and the best group has 4"),
            "{why}"
        );
        assert!(why.ends_with("bring disks back"), "{why}");
        let why = refusal(&table, &[1], &[2, 3]).unwrap();
        assert!(
            why.contains("the best group has 3; 2 disks are full"),
            "{why}"
        );
        assert!(ensure_readable(&table, &disks(&[1, 2], &[3])).is_ok());
        assert!(ensure_readable(&table, &disks(&[1, 2, 3], &[])).is_err());

        for left in [[1, 2, 3, 4], [3, 4, 5, 6], [5, 6, 1, 2]] {
            table.groups.push(group(fallback, left));
        }
        assert_eq!(refusal(&table, &[1, 2], &[]), None);
        let why = refusal(&table, &[1, 2, 3, 4], &[]).unwrap();
        assert!(
            why.contains("3 serving disks in one group, and the best group has 2"),
            "{why}"
        );
    }
}
