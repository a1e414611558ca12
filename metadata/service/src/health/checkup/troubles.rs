//! Who is to blame for what servers complain about (`docs/design/repair.md`). No I/O.
//!
//! A complaint about a link has two ends. The server with the most such links is blamed for all of them, then the next one.
//! A link counts as cut only if its far end was known to run meanwhile: a server that is down is no trouble of a link, and
//! other findings name it. The same holds for a host name, which some name servers forget while its server is down.

use messages::trouble::{Complaint, Symptom, Trouble, Vitals};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::NodeId;

/// A report counts for this long.
const FRESH_FOR: Duration = Duration::from_secs(6);
/// A server may have restarted if nobody has heard of it for this long.
const GAP: Duration = Duration::from_secs(4);
/// A symptom counts after so many seconds. That is longer than [`GAP`], so no restart looks like a cut link.
const LASTING_SECONDS: u64 = 5;
/// Lost frames cannot be mistaken for a restart.
const LASTING_LOSS_SECONDS: u64 = 3;
/// A new leader has heard of every trouble after this long.
const INFORMED_AFTER: Duration = Duration::from_secs(15);
const CONCLUSION_LASTS: Duration = Duration::from_millis(500);
/// Of one report. A server has a link to every storage server at most.
const MAX_ENTRIES: usize = 2000;

/// A process with several roles reports once for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reporter {
    Metadata,
    Storage,
    Gateway,
}

#[derive(Debug, Default)]
pub(crate) struct ComplaintBoard {
    listens_since: Option<Instant>,
    reports: BTreeMap<(NodeId, Reporter), (Instant, Vec<Complaint>)>,
    /// When each server is known to have run.
    running: Spans,
    /// When only gateways have reached a storage server.
    second_hand: Spans,
    /// The last conclusion, and its time. With thousands of bad links it takes milliseconds.
    concluded: Option<(Instant, Arc<[Trouble]>)>,
}

/// For each server, the first and the last moment of its latest sightings without a gap.
#[derive(Debug, Default)]
struct Spans(BTreeMap<NodeId, (Instant, Instant)>);

/// The seconds of each link that has one symptom, by its two ends in order.
type Links = BTreeMap<(NodeId, NodeId), u64>;

impl ComplaintBoard {
    pub(super) fn hear(&mut self, node: NodeId, role: Reporter, mut vitals: Vitals, at: Instant) {
        self.listens_since.get_or_insert(at);
        for seen in vitals.reached.iter().take(MAX_ENTRIES).chain([&node]) {
            self.running.note(*seen, at);
        }
        vitals.complaints.append(&mut vitals.failed_lookups);
        vitals
            .complaints
            .retain(|it| it.peer.is_some() == it.symptom.is_about_peer());
        vitals.complaints.truncate(MAX_ENTRIES);
        vitals.complaints.shrink_to_fit();
        self.reports.insert((node, role), (at, vitals.complaints));
    }

    pub(super) fn hear_second_hand(&mut self, node: NodeId, at: Instant) {
        self.running.note(node, at);
        self.second_hand.note(node, at);
    }

    pub(crate) fn is_informed(&self, now: Instant) -> bool {
        self.listens_since
            .is_some_and(|since| now >= since + INFORMED_AFTER)
    }

    /// Whether this leader should have had a report of the server by now.
    pub(super) fn misses_storage_server(&self, node: NodeId, now: Instant) -> bool {
        let last = self
            .reports
            .get(&(node, Reporter::Storage))
            .map(|(at, _)| *at);
        last.or(self.listens_since)
            .is_some_and(|at| now >= at + FRESH_FOR)
    }

    /// The troubles of volumes and processes come first. Complaints about servers that are not `known` do not count.
    pub(super) fn troubles(
        &mut self,
        leader: Option<NodeId>,
        known: &BTreeSet<NodeId>,
        now: Instant,
    ) -> Arc<[Trouble]> {
        let recent = self
            .concluded
            .take()
            .filter(|(at, _)| now < *at + CONCLUSION_LASTS);
        let concluded = recent.unwrap_or_else(|| (now, self.conclude(leader, known, now).into()));
        Arc::clone(&self.concluded.insert(concluded).1)
    }

    fn conclude(
        &mut self,
        leader: Option<NodeId>,
        known: &BTreeSet<NodeId>,
        now: Instant,
    ) -> Vec<Trouble> {
        self.running.forget_old(now);
        self.second_hand.forget_old(now);
        let mut servers = BTreeMap::<(NodeId, Symptom), Trouble>::new();
        let mut links = BTreeMap::<Symptom, Links>::new();
        let starved: BTreeSet<NodeId> = self
            .complaints(now)
            .filter(|(_, _, it)| it.symptom == Symptom::Starved)
            .map(|(node, ..)| node)
            .collect();
        let unresolved = self.links_with(Symptom::LookupFails, now);
        for (node, at, complaint) in self.complaints(now) {
            let Complaint {
                symptom,
                peer,
                seconds,
            } = complaint;
            // What a starved process measures, or fails to answer, says nothing about its links. Nor does a failed lookup.
            let is_explained = peer.is_some_and(|peer| {
                let lacks_address =
                    symptom == Symptom::Unreachable && unresolved.contains(&(node, peer));
                peer == node || starved.contains(&node) || starved.contains(&peer) || lacks_address
            });
            if is_explained
                || peer.is_some_and(|peer| !known.contains(&peer))
                || !self.has_lasted(complaint, at)
            {
                continue;
            }
            let (server, other) = match (symptom, peer) {
                (_, None) | (Symptom::LookupFails, _) => (node, peer),
                (Symptom::Unresponsive, Some(peer)) => (peer, Some(node)),
                (_, Some(peer)) => {
                    note_link(links.entry(symptom).or_default(), node, peer, seconds);
                    continue;
                }
            };
            let new = Trouble::new(server, symptom, seconds);
            let trouble = servers.entry((server, symptom)).or_insert(new);
            trouble.seconds = trouble.seconds.max(seconds);
            // A process with several roles reports its lookups once for each.
            if let Some(other) = other
                && !trouble.peers.contains(&other)
            {
                trouble.peers.push(other);
            }
        }
        for (node, (first, last)) in &self.second_hand.0 {
            let seconds = (*last - *first).as_secs();
            if let Some(leader) = leader
                .filter(|_| seconds >= LASTING_SECONDS && self.misses_storage_server(*node, now))
            {
                note_link(
                    links.entry(Symptom::Unreachable).or_default(),
                    *node,
                    leader,
                    seconds + FRESH_FOR.as_secs(),
                );
            }
        }
        let links = links
            .into_iter()
            .flat_map(|(symptom, links)| blame(symptom, links));
        servers.into_values().chain(links).collect()
    }

    /// A gateway leaves its clients to the others if it is to blame for something that slows them. If most gateways are,
    /// they are all that clients have, and the cause probably lies elsewhere.
    pub(super) fn reason_to_step_aside(
        &self,
        gateway: NodeId,
        troubles: &[Trouble],
        now: Instant,
    ) -> Option<Trouble> {
        let has_role = |node: NodeId, role| {
            self.reports
                .get(&(node, role))
                .is_some_and(|(at, _)| now < *at + FRESH_FOR)
        };
        let is_storage = |peer: &&NodeId| has_role(**peer, Reporter::Storage);
        let cut = LazyCell::new(|| self.links_with(Symptom::Unreachable, now));
        let slows_clients = |trouble: &&Trouble| match trouble.symptom {
            Symptom::Starved => true,
            Symptom::LargeFramesLost | Symptom::PacketsLost => trouble.peers.len() > 1,
            // Calls reach the leader through any other metadata server.
            Symptom::Unreachable => trouble.peers.iter().filter(is_storage).count() > 1,
            // With their last good addresses, the gateway still reaches its peers.
            Symptom::LookupFails => {
                let is_cut = |peer: &&NodeId| cut.contains(&(trouble.server, **peer));
                let storage = trouble.peers.iter().filter(is_storage);
                storage.filter(is_cut).count() > 1
            }
            Symptom::VolumeHangs | Symptom::VolumeSlow | Symptom::Unresponsive => false,
        };
        let blamed = troubles
            .iter()
            .filter(slows_clients)
            .filter(|it| has_role(it.server, Reporter::Gateway));
        let blamed: BTreeMap<NodeId, &Trouble> = blamed.map(|it| (it.server, it)).collect();
        let gateways = self
            .reports
            .keys()
            .filter(|(node, role)| *role == Reporter::Gateway && has_role(*node, *role));
        let (own, gateways) = (*blamed.get(&gateway)?, gateways.count());
        // A slow gateway is better than none. One whose requests fail is not.
        let is_useless = gateways == 1
            && matches!(
                own.symptom,
                Symptom::LargeFramesLost | Symptom::Unreachable | Symptom::LookupFails
            );
        (2 * blamed.len() <= gateways || is_useless).then(|| own.clone())
    }

    /// Each with its server, and the time of its report.
    fn complaints(&self, now: Instant) -> impl Iterator<Item = (NodeId, Instant, Complaint)> {
        let fresh = self
            .reports
            .iter()
            .filter(move |(_, (at, _))| now < *at + FRESH_FOR);
        fresh.flat_map(|((node, _), (at, all))| all.iter().map(|it| (*node, *at, *it)))
    }

    /// Who complains of this symptom, and about whom.
    fn links_with(&self, symptom: Symptom, now: Instant) -> BTreeSet<(NodeId, NodeId)> {
        let all = self
            .complaints(now)
            .filter(|(.., it)| it.symptom == symptom);
        all.filter_map(|(node, _, it)| Some((node, it.peer?)))
            .collect()
    }

    fn has_lasted(&self, complaint: Complaint, reported: Instant) -> bool {
        match (complaint.symptom, complaint.peer) {
            (Symptom::LargeFramesLost | Symptom::PacketsLost, _) => {
                complaint.seconds >= LASTING_LOSS_SECONDS
            }
            (Symptom::Unreachable | Symptom::LookupFails, Some(peer)) => {
                self.running.0.get(&peer).is_some_and(|(first, last)| {
                    let before_report =
                        |at: Instant| reported.saturating_duration_since(at).as_secs();
                    complaint
                        .seconds
                        .min(before_report(*first))
                        .saturating_sub(before_report(*last))
                        >= LASTING_SECONDS
                })
            }
            _ => complaint.seconds >= LASTING_SECONDS,
        }
    }
}

impl Spans {
    fn note(&mut self, node: NodeId, at: Instant) {
        let span = self.0.entry(node).or_insert((at, at));
        *span = match at >= span.1 + GAP {
            true => (at, at),
            false => (span.0, span.1.max(at)),
        };
    }

    fn forget_old(&mut self, now: Instant) {
        self.0.retain(|_, (_, last)| now < *last + FRESH_FOR);
    }
}

fn note_link(links: &mut Links, one: NodeId, other: NodeId, seconds: u64) {
    let known = links.entry((one.min(other), one.max(other))).or_default();
    *known = seconds.max(*known);
}

/// Few servers that account for all these links.
fn blame(symptom: Symptom, mut links: Links) -> Vec<Trouble> {
    let mut troubles = Vec::new();
    loop {
        let mut counts = BTreeMap::<NodeId, usize>::new();
        for end in links.keys().flat_map(|(one, other)| [*one, *other]) {
            *counts.entry(end).or_default() += 1;
        }
        let Some((server, _)) = counts.into_iter().rev().max_by_key(|(_, count)| *count) else {
            return troubles;
        };
        let mut trouble = Trouble::new(server, symptom, 0);
        for ((one, other), seconds) in
            links.extract_if(.., |(one, other), _| [*one, *other].contains(&server))
        {
            trouble.peers.push(if one == server { other } else { one });
            trouble.seconds = trouble.seconds.max(seconds);
        }
        troubles.push(trouble);
    }
}

#[cfg(test)]
mod tests;
