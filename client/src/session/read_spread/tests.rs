//! Which server gets which key.

use super::*;
use std::collections::BTreeMap;

const OFFER: ReadOffer = ReadOffer {
    busy: true,
    audited: true,
    reclaim_after_ms: 600_000,
};
const KEYS: usize = 3000;

fn ready(offer: Option<ReadOffer>) -> ReplicaReads {
    let mut reads = ReplicaReads::default();
    reads.note_probe_answered();
    reads.note_offer(offer);
    reads
}

/// The server of each key. Server 1 leads.
fn chosen(servers: &BTreeMap<u64, ReplicaReads>) -> Vec<u64> {
    let choose = |number| {
        let all = servers.iter().map(|(id, it)| (NodeId::new(*id), it));
        let hash = KeyHash::of_text(&format!("train/{number:08}.jpg"));
        hash.choose((NodeId::new(1), &servers[&1]), all).get()
    };
    (0..KEYS).map(choose).collect()
}

/// Servers get equal shares, and one that goes moves no key of the others.
#[test]
fn keys_are_spread_evenly_and_stay() {
    for ids in [&[1, 2, 3][..], &[1, 2, 3, 4, 5], &[1, 9, 17, 1 << 56]] {
        let mut servers = BTreeMap::from_iter(ids.iter().map(|id| (*id, ready(Some(OFFER)))));
        let before = chosen(&servers);
        for id in ids {
            let share = before.iter().filter(|it| *it == id).count();
            assert!(share * ids.len() * 100 <= KEYS * 112, "{id}: {share}");
        }
        servers.get_mut(&ids[1]).unwrap().rest(Instant::now());
        for (before, after) in before.into_iter().zip(chosen(&servers)) {
            assert_eq!(before == after, before != ids[1]);
        }
    }
}

/// No read goes to a server without an offer, to one that would not record it, or to one that promises data for
/// longer than the leader keeps it.
#[test]
fn only_servers_that_keep_the_leaders_promises_get_reads() {
    let offer = |audited, reclaim_after_ms| {
        Some(ReadOffer {
            busy: false,
            audited,
            reclaim_after_ms,
        })
    };
    for (offer, expected) in [
        (offer(true, 600_000), true),
        (offer(true, 1000), true),
        (offer(true, 600_001), false),
        (offer(false, 600_000), false),
        (None, false),
    ] {
        let servers = BTreeMap::from([(1, ready(Some(OFFER))), (2, ready(offer))]);
        assert_eq!(chosen(&servers).contains(&2), expected, "{offer:?}");
    }
}

/// A server that fails again and again rests longer and longer, and one that has long been well does not.
#[test]
fn pauses_grow_and_are_forgiven() {
    let (mut reads, mut now) = (ready(Some(OFFER)), Instant::now());
    for (well_for, pause) in [(0, 1), (0, 2), (0, 4), (0, 8), (0, 16), (0, 16), (60, 1)] {
        now += Duration::from_secs(well_for);
        assert!(reads.rest(now) && !reads.rest(now));
        now += Duration::from_secs(pause);
        assert!(!reads.needs_probe(now - Duration::from_millis(1)));
        assert!(reads.needs_probe(now));
        reads.note_probe_answered();
    }
}

/// A server is slow by its usual time beside the leader's, not by one lookup.
#[test]
fn slow_servers_are_told_from_busy_ones() {
    for (leader_ms, usual_ms, last_ms, expected) in
        [(1, 2, 90, false), (1, 50, 50, true), (30, 90, 90, false)]
    {
        let (mut leader, mut other) = (ready(Some(OFFER)), ready(Some(OFFER)));
        for _ in 0..30 {
            leader.note_lookup(Duration::from_millis(leader_ms));
            other.note_lookup(Duration::from_millis(usual_ms));
        }
        let pace = other.note_lookup(Duration::from_millis(last_ms));
        assert_eq!(leader.outpaces(pace), expected, "{pace:?}");
    }
}
