//! Which profile fits the existing servers, and which one takes over while a server is away.
//!
//! A *failure domain* is a rack, or a server whose rack has no name; if there is only one, its servers or disks are. A
//! profile k + m fits when no domain has more than m disks of a group, because then any domain may be lost. Uploads need
//! one shard more than reads (`Profile::min_write_quorum`). So without some domains everything can be read and nothing
//! written:
//!
//! ```text
//! 4+2 on 3 servers   any group has 2 disks on each   one is away: 4 disks are left, and uploads need 5
//! 2+2 on 2 of them   for the same blobs              the third is away: 4 disks, as durable as before
//! ```
//!
//! For each such domain there are groups of a *fallback* profile that do not use it. Gateways use them only while the
//! domain is away (`client/src/nodes/placement.rs`).

use crate::placement::disk_weights::DiskWeights;
use crate::placement::group_planner;
use crate::placement::group_planner::{NewGroups, SLOTS_PER_DISK, can_hold_group};
use crate::placement::racks::{Rack, Racks};
use crate::placement::spread::Together;
use std::collections::BTreeMap;
use types::id::{DiskId, GroupId, NodeId};
use types::placement::{Disk, Group, GroupMember};
use types::profile::Profile;

/// How many groups have to take uploads while a domain is away, for a profile with so many groups. Fewer may all be
/// closed for moves or full, and gateways would not come across them.
pub(super) fn min_bearing(groups: usize) -> usize {
    (groups / 16).max(8)
}

/// The disks of a class, by failure domain, each in the order of their ids.
struct FailureDomains<'d>(Vec<Vec<&'d Disk>>);

impl<'d> FailureDomains<'d> {
    fn of(disks: impl Iterator<Item = &'d Disk>, racks: &Racks) -> Self {
        let mut by_rack: BTreeMap<Rack<'_>, Vec<&Disk>> = BTreeMap::new();
        for disk in disks {
            by_rack.entry(racks.of(disk.node)).or_default().push(disk);
        }
        let mut domains: Vec<Vec<&Disk>> = by_rack.into_values().collect();
        if let [only] = &domains[..] {
            let mut by_server: BTreeMap<NodeId, Vec<&Disk>> = BTreeMap::new();
            for disk in only {
                by_server.entry(disk.node).or_default().push(disk);
            }
            domains = match by_server.len() {
                1 => only.iter().map(|disk| vec![*disk]).collect(),
                _ => by_server.into_values().collect(),
            };
        }
        for disks in &mut domains {
            disks.sort_by_key(|disk| disk.id);
        }
        Self(domains)
    }

    /// All domains except one.
    fn without(&self, lost: usize, racks: &Racks) -> Self {
        let others = self.0.iter().enumerate().filter(|(at, _)| *at != lost);
        Self::of(others.flat_map(|(_, disks)| disks.iter().copied()), racks)
    }

    fn sizes(&self) -> Vec<usize> {
        self.0.iter().map(Vec::len).collect()
    }

    /// How many disks of a group are in a domain.
    fn shared(&self, domain: usize, members: &[GroupMember]) -> usize {
        let own = &self.0[domain];
        let has = |disk: DiskId| own.binary_search_by_key(&disk, |own| own.id).is_ok();
        members.iter().filter(|member| has(member.disk)).count()
    }

    fn all(&self) -> Vec<Disk> {
        self.0
            .iter()
            .flatten()
            .map(|disk| (*disk).clone())
            .collect()
    }
}

/// The profiles that may replace one. Those that tolerate as many losses come first, then those that tolerate fewer;
/// among equals, those that take less space come first. None takes more than twice the size of the data.
fn candidate_codes(profile: Profile) -> impl Iterator<Item = (usize, usize)> {
    let parities = (1..=profile.parity_shards()).rev();
    parities.flat_map(move |parity| {
        let data = (parity..=profile.data_shards()).rev();
        data.map(move |data| (data, parity))
    })
}

/// The profile itself if it fits these disks, otherwise the closest one that does. `None` if none fits. It goes by
/// servers: two racks would otherwise cost twice the space.
pub fn closest_profile(disks: &[Disk], profile: Profile) -> Option<Profile> {
    let of_class = disks.iter().filter(|disk| disk.class == profile.class());
    fitting_domains(
        &FailureDomains::of(of_class, &Racks::default()).sizes(),
        profile,
    )
}

/// The same for a single server with this many disks.
pub fn closest_profile_for_server(disks: usize, profile: Profile) -> Option<Profile> {
    fitting_domains(&vec![1; disks], profile)
}

fn fitting_domains(domains: &[usize], profile: Profile) -> Option<Profile> {
    if can_hold_group(domains, profile.data_shards(), profile.parity_shards()) {
        return Some(profile);
    }
    let (data, parity) =
        candidate_codes(profile).find(|(data, parity)| can_hold_group(domains, *data, *parity))?;
    let few = |count: usize| u8::try_from(count).expect("no more than a profile's");
    Profile::new(few(data), few(parity), profile.class()).ok()
}

/// How far groups of a fallback profile can spread, whichever domain they avoid.
pub(super) fn reachable_spread<'d>(
    disks: impl Iterator<Item = &'d Disk>,
    fallback: Profile,
    racks: &Racks,
) -> Option<Together> {
    let domains = FailureDomains::of(disks.filter(|disk| disk.class == fallback.class()), racks);
    let without = |lost| Together::least(&domains.without(lost, racks).all(), fallback, racks);
    (0..domains.0.len()).map(without).reduce(Together::at_least)
}

/// The groups of a fallback profile that help in no outage of a rack or a server, or only where newer ones are enough.
pub(super) fn surplus_groups(
    disks: &[Disk],
    groups: &BTreeMap<GroupId, Group>,
    fallback: Profile,
    racks: &Racks,
) -> Vec<GroupId> {
    // More than `plan_fallback` makes or asks for, so that neither undoes the other.
    let enough = (disks.len() * SLOTS_PER_DISK.div_ceil(fallback.total_shards()))
        .max(min_bearing(groups.len()));
    let mut domains = FailureDomains::of(disks.iter(), racks);
    for server in FailureDomains::of(disks.iter(), &Racks::default()).0 {
        if !domains.0.contains(&server) {
            domains.0.push(server);
        }
    }
    let (mut kept, mut surplus) = (vec![0; domains.0.len()], Vec::new());
    for group in groups.values().rev().filter(|it| it.profile == fallback) {
        let helps = |lost: &usize| {
            kept[*lost] < enough
                && domains.shared(*lost, &group.members) <= fallback.max_disks_away()
        };
        match (0..kept.len()).find(helps) {
            Some(lost) => kept[lost] += 1,
            None => surplus.push(group.id),
        }
    }
    surplus
}

/// Plans fallback groups for `profile` beside the existing groups, so that uploads go on whichever domain is lost: first
/// those that do not use one domain, then those that do not use the next, and so on. `None` if the existing groups are
/// enough, or if no fallback is possible.
pub fn plan_fallback<'g>(
    disks: &[Disk],
    groups: impl IntoIterator<Item = &'g Group>,
    profile: Profile,
    racks: &Racks,
) -> Option<NewGroups> {
    let of_class = disks.iter().filter(|disk| disk.class == profile.class());
    let domains = FailureDomains::of(of_class, racks);
    let serves =
        |group: &&Group| group.profile == profile || group.profile.is_fallback_for(profile);
    let groups: Vec<&Group> = groups.into_iter().filter(serves).collect();
    let own = groups.iter().filter(|group| group.profile == profile);
    let enough = match own.count() {
        0 => return None,
        own => min_bearing(own),
    };
    let stops = |lost: &usize| {
        let bearing = groups.iter().filter(|group| {
            domains.shared(*lost, &group.members) <= group.profile.max_disks_away()
        });
        bearing.take(enough).count() < enough
    };
    let lost: Vec<FailureDomains<'_>> = (0..domains.0.len())
        .filter(stops)
        .map(|lost| domains.without(lost, racks))
        .collect();

    let mut best: Option<(usize, Profile)> = None;
    for (data, parity) in candidate_codes(profile) {
        let fallback = profile.with_shard_counts(data, parity);
        let Some(fallback) = fallback.filter(|fallback| fallback.is_fallback_for(profile)) else {
            continue;
        };
        let helps = lost
            .iter()
            .filter(|left| can_hold_group(&left.sizes(), data, parity));
        let helps = helps.count();
        if helps > best.map_or(0, |(most, _)| most) {
            best = Some((helps, fallback));
        }
    }
    let (helps, fallback) = best?;
    let groups = lost.iter().flat_map(|left| {
        let planned =
            group_planner::plan_groups(&left.all(), fallback, &DiskWeights::default(), racks)
                .unwrap_or_default();
        // All of them together are as many groups as any other profile has.
        let enough = planned.len().div_ceil(helps);
        let apart = |members: &Vec<GroupMember>| {
            let mut domains = 0..left.0.len();
            domains.all(|domain| left.shared(domain, members) <= fallback.parity_shards())
        };
        planned
            .into_iter()
            .filter(apart)
            .take(enough)
            .collect::<Vec<_>>()
    });
    let (profile, groups) = (fallback, groups.collect());
    Some(NewGroups { profile, groups }).filter(|new| !new.groups.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::profile::DiskClass;

    /// This many disks on each server.
    fn disks(servers: &[u64]) -> Vec<Disk> {
        let on = |(node, count): (u64, &u64)| {
            let disk = move |number| Disk {
                id: DiskId::new(node * 100 + number),
                node: NodeId::new(node),
                class: DiskClass::Flash,
            };
            (1..=*count).map(disk)
        };
        (1..).zip(servers).flat_map(on).collect()
    }

    fn laid_out(disks: &[Disk], profile: Profile) -> Vec<Group> {
        let racks = Racks::default();
        let planned =
            group_planner::plan_groups(disks, profile, &DiskWeights::default(), &racks).unwrap();
        let groups = (1..).map(GroupId::new).zip(planned);
        let group = |(id, members)| group_planner::group(id, profile, members);
        groups.map(group).collect()
    }

    #[test]
    fn a_profile_fits_the_servers() {
        // disks of each server, wanted profile, chosen profile
        let cases: [(&[u64], &str, Option<&str>); 13] = [
            (&[1, 1, 1, 1, 1, 1], "4+2", Some("4+2")),
            (&[2, 2, 2], "4+2", Some("4+2")),
            (&[6], "4+2", Some("4+2")),
            (&[3, 3], "4+2", Some("2+2")),
            (&[1, 1, 1, 1], "4+2", Some("2+2")),
            (&[1, 1, 1], "4+2", Some("2+1")),
            (&[4, 1, 1], "4+2", Some("2+2")),
            (&[2, 2, 2, 2], "8+3", Some("5+3")),
            (&[4], "4+2", Some("2+2")),
            (&[1, 1], "4+2", Some("1+1")),
            (&[1, 1, 1], "1+2", Some("1+2")),
            (&[1], "4+2", None),
            (&[], "4+2", None),
        ];
        for (servers, wanted, expected) in cases {
            let chosen = closest_profile(&disks(servers), wanted.parse().unwrap());
            let chosen = chosen.map(|profile| profile.to_string());
            assert_eq!(chosen.as_deref(), expected, "{wanted} on {servers:?}");
        }
    }

    /// Whichever server is lost, some group accepts chunks, if enough disks are left at all. If possible, its chunks
    /// survive the loss of one more server.
    #[test]
    fn chunks_are_taken_without_any_server() {
        // disks of each server, profile, fallback
        let cases: [(&[u64], &str, Option<&str>); 13] = [
            (&[2, 2, 2], "4+2", Some("2+2")),
            (&[4, 4, 4], "4+2", Some("2+2")),
            (&[3, 2, 2], "4+2", Some("2+2")),
            (&[1, 1, 1], "2+1", Some("1+1")),
            (&[1, 1, 1, 1], "3+1", Some("2+1")),
            (&[1, 1, 1, 1, 1], "4+1", Some("2+1")),
            (&[2, 2], "2+2", Some("1+1")),
            (&[3, 3, 3], "6+3", Some("3+3")),
            (&[3], "2+1", Some("1+1")),
            (&[1, 1, 1, 1, 1, 1], "4+2", None),
            (&[6], "4+2", None),
            (&[1, 1, 1], "1+2", None),
            (&[1, 1], "1+1", None),
        ];
        for (servers, profile, expected) in cases {
            let told = format!("{profile} on {servers:?}");
            let (disks, profile) = (disks(servers), profile.parse().unwrap());
            let mut groups = laid_out(&disks, profile);
            let racks = Racks::default();
            let found = plan_fallback(&disks, &groups, profile, &racks);
            let named = found.as_ref().map(|found| found.profile.to_string());
            assert_eq!(named.as_deref(), expected, "{told}");
            let Some(found) = found else { continue };
            assert!(found.profile.is_fallback_for(profile), "{told}");
            assert!(found.groups.len() <= 2 * groups.len(), "{told}");
            let others = found.groups.into_iter();
            groups.extend(
                others.map(|members| group_planner::group(GroupId::new(1), found.profile, members)),
            );

            let domains = FailureDomains::of(disks.iter(), &racks);
            for lost in 0..domains.0.len() {
                let left = domains.without(lost, &racks);
                let takes = |group: &&Group| {
                    domains.shared(lost, &group.members) <= group.profile.max_disks_away()
                };
                let mut taking = groups.iter().filter(takes).peekable();
                assert!(taking.peek().is_some(), "{told}: without {lost}");
                let bears = |group: &Group| {
                    let away = domains.shared(lost, &group.members);
                    let next = (0..left.0.len()).map(|next| left.shared(next, &group.members));
                    next.max() <= Some(group.profile.parity_shards() - away)
                };
                assert!(taking.any(bears), "{told}: without {lost}, and another");
            }
            assert_eq!(
                plan_fallback(&disks, &groups, profile, &racks),
                None,
                "{told}"
            );
        }
    }
}
