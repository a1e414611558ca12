//! Destroying what was deleted: what `apply` allows.

use crate::fixture::Machine;
use bytes::Bytes;
use messages::destruction::{DestructionTarget, ErasedBy, MAX_REASON, MAX_WAIT_MS};
use seal::{Kek, RingKey, wrap};
use strongroom_metadata::command::{ClusterCommand, DestructionCommand, RingCommand};
use strongroom_metadata::tables::{DESTRUCTIONS, KEKS, KekRow, RING_KEY};
use strongroom_metadata::{Refusal, Reply};
use types::id::{BucketId, NodeId};

const HOUR_MS: u64 = 3_600_000;
const BUCKET: BucketId = BucketId::new(5);

fn apply(machine: &Machine, command: DestructionCommand) -> Reply {
    machine.cluster(ClusterCommand::Destruction(command))
}

fn ask(machine: &Machine, by: u64, reason: &str, after_ms: u64) -> Reply {
    ask_for(machine, by, reason, after_ms, &[])
}

pub(crate) fn ask_for(
    machine: &Machine,
    by: u64,
    reason: &str,
    after_ms: u64,
    targets: &[DestructionTarget],
) -> Reply {
    let ask = DestructionCommand::Ask {
        by,
        reason: reason.to_owned(),
        after_ms,
        targets: targets.to_vec(),
    };
    apply(machine, ask)
}

/// A bucket's key under a version of the ring key.
pub(crate) fn kek_under(ring: u32) -> KekRow {
    let (ring, kek) = (RingKey::random(ring), Kek::random(1));
    let wrapped = wrap::wrap_kek(&*seal::provider::default(), &ring, &kek, BUCKET);
    KekRow { wrapped }
}

pub(crate) fn number(machine: &Machine) -> u64 {
    let rows = DESTRUCTIONS.entries(&machine.store, &[]);
    rows.last().unwrap().unwrap().0
}

/// It takes two operators, then the waiting time, in which it can be cancelled. There is one at a time.
#[test]
fn two_operators_and_time_begin_it() {
    let machine = Machine::raised();
    let refused = Reply::Refused;
    let long = "a".repeat(MAX_REASON + 1);
    for (reason, after_ms) in [
        ("", 0),
        ("a\nb", 0),
        (&*long, 0),
        ("ended", MAX_WAIT_MS + 1),
    ] {
        let bad = refused(Refusal::BadDestruction);
        assert_eq!(ask(&machine, 1, reason, after_ms), bad, "{reason}");
    }
    for (by, after_ms) in [(1, HOUR_MS), (1, HOUR_MS), (2, 0)] {
        let waits = ask(&machine, by, "ended", after_ms);
        assert!(matches!(waits, Reply::Ids { count: 1, .. }), "{waits:?}");
    }
    assert_eq!(ask(&machine, 2, "by order", HOUR_MS), Reply::Done);
    let first = number(&machine);
    let row = DESTRUCTIONS.get(&machine.store, &first).unwrap().unwrap();
    assert_eq!(row.operators, [1, 2]);
    assert_eq!(
        ask(&machine, 3, "another", 0),
        refused(Refusal::DestructionRuns)
    );

    let none = || refused(Refusal::NoSuchDestruction);
    let begin = |number| DestructionCommand::Begin { number };
    assert_eq!(apply(&machine, begin(first)), none(), "too early");
    let cancel = |number| DestructionCommand::Cancel { number };
    assert_eq!(apply(&machine, cancel(first)), Reply::Done);
    assert_eq!(apply(&machine, cancel(first)), none());

    for by in [3, 4] {
        ask(&machine, by, "ended", HOUR_MS);
    }
    let second = number(&machine);
    while machine.tick(60_000) < 2 * HOUR_MS {}
    for _ in 0..2 {
        assert_eq!(apply(&machine, begin(second)), Reply::Done);
    }
    assert_eq!(apply(&machine, cancel(second)), none(), "too late");
    assert!(RING_KEY.get(&machine.store, &()).unwrap().unwrap().is_due());
}

/// The old ring key is erased only once there is a new one, and nothing is left under the old one.
#[test]
fn nothing_that_is_needed_is_erased() {
    let machine = Machine::raised();
    for by in [1, 2] {
        ask(&machine, by, "ended", 0);
    }
    let number = number(&machine);
    apply(&machine, DestructionCommand::Begin { number });
    let erase = || apply(&machine, DestructionCommand::Erase { number });
    let still = Reply::Refused(Refusal::StillSealed);
    assert_eq!(erase(), still, "there is no new key");
    let ring = |command| machine.cluster(ClusterCommand::Ring(command));
    ring(RingCommand::Reserve);
    let (version, removed) = (2, 1);
    ring(RingCommand::Use { version, removed });
    let put = |row| machine.write(|txn| KEKS.put(txn, &(BUCKET, 1), &row));
    put(kek_under(1));
    assert_eq!(erase(), still, "a bucket's key is under the old one");
    let damaged = Bytes::from_static(b"?");
    put(KekRow { wrapped: damaged });
    assert_eq!(erase(), still, "who knows");
    put(kek_under(2));
    assert_eq!(erase(), Reply::Done);
    let row = RING_KEY.get(&machine.store, &()).unwrap().unwrap();
    assert_eq!((row.used, row.oldest), (2, 2));

    let by = ErasedBy {
        node: NodeId::new(1),
        new_root: true,
    };
    for step in [
        DestructionCommand::Erased { number, by },
        DestructionCommand::Erased { number, by },
        DestructionCommand::End {
            number,
            uncleared: Vec::new(),
        },
    ] {
        assert_eq!(apply(&machine, step), Reply::Done);
    }
    let row = DESTRUCTIONS.get(&machine.store, &number).unwrap().unwrap();
    assert_eq!(
        (row.below, row.erased, row.ended.is_some()),
        (2, vec![by], true)
    );
    assert!(matches!(ask(&machine, 1, "next", 0), Reply::Ids { .. }));
}
