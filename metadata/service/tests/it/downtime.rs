//! Downtime of the whole cluster, which two operators add to cluster time.

use crate::fixture::{Machine, OverMemoryLog, World};
use crate::upkeep::{DELAY, gateway};
use messages::downtime::{DOWNTIME_RANGE_MS, MAX_REASON};
use std::time::Duration;
use strongroom_metadata::apply::{DOWNTIME_PROPOSAL_TTL_MS, MAX_TICK_MS, SESSION_TTL_MS};
use strongroom_metadata::command::{Command, DowntimeCommand, NamespaceCommand, Tick};
use strongroom_metadata::{Refusal, Reply};

const DAY: u64 = 24 * 3_600_000;
const OVER: Reply = Reply::Refused(Refusal::NoSuchDowntime);

fn propose(machine: &Machine, by: u64, length_ms: u64, reason: &str) -> Reply {
    machine.apply(Command::Downtime(DowntimeCommand::Propose {
        by,
        length_ms,
        reason: reason.to_owned(),
    }))
}

fn approve(machine: &Machine, by: u64, number: u64) -> Reply {
    machine.apply(Command::Downtime(DowntimeCommand::Approve { by, number }))
}

fn number(first: u64) -> Reply {
    Reply::Ids { first, count: 1 }
}

/// Adds downtime, as the first proposal ever.
fn add(machine: &Machine, length_ms: u64) {
    assert_eq!(propose(machine, 1, length_ms, "why"), number(1));
    let added = approve(machine, 2, 1);
    assert!(matches!(added, Reply::Time { .. }), "{added:?}");
}

/// Time moves on once another operator approves the proposal, and only once, however often each call is repeated.
#[test]
fn it_takes_two() {
    let machine = Machine::raised();
    let before = machine.tick(5000);
    for _ in 0..2 {
        assert_eq!(propose(&machine, 1, 3 * DAY, "moved"), number(1));
    }
    let own = Reply::Refused(Refusal::OwnDowntime);
    assert_eq!(approve(&machine, 1, 1), own);
    assert_eq!(approve(&machine, 2, 2), OVER, "nobody proposed it");
    assert_eq!(machine.tick(0), before);

    let now_ms = before + 3 * DAY;
    for _ in 0..2 {
        assert_eq!(approve(&machine, 2, 1), Reply::Time { now_ms });
    }
    assert_eq!(approve(&machine, 1, 1), own);
    assert_eq!(machine.tick(1000), now_ms + 1000);
    // The first proposal was added, so the same one again adds more.
    assert_eq!(propose(&machine, 1, 3 * DAY, "moved"), number(2));
    assert_eq!(approve(&machine, 2, 1), OVER);
    assert_eq!(machine.tick(0), now_ms + 1000);
}

/// Nobody can approve a proposal that was replaced or is a day old. A proposal needs a reason and a valid length.
#[test]
fn a_proposal_ends() {
    let machine = Machine::raised();
    assert_eq!(propose(&machine, 1, DAY, "one"), number(1));
    assert_eq!(propose(&machine, 2, DAY, "one"), number(2));
    assert_eq!(propose(&machine, 2, DAY, "another"), number(3));
    assert_eq!(propose(&machine, 2, 2 * DAY, "another"), number(4));
    for replaced in 1..4 {
        assert_eq!(approve(&machine, 3, replaced), OVER);
    }
    let (least, most) = (*DOWNTIME_RANGE_MS.start(), *DOWNTIME_RANGE_MS.end());
    let long = "x".repeat(MAX_REASON + 1);
    let bad = [(least - 1, "why"), (most + 1, "why"), (0, "why")];
    let unfit = ["", &*long, "moved\u{1b}[1A", "moved\nto add  3 d"];
    for (length_ms, reason) in bad.into_iter().chain(unfit.map(|reason| (DAY, reason))) {
        let refused = Reply::Refused(Refusal::BadDowntime);
        assert_eq!(propose(&machine, 1, length_ms, reason), refused);
    }

    let tick = |from_ms| {
        let elapsed_ms = MAX_TICK_MS;
        Command::Tick(Tick {
            from_ms,
            elapsed_ms,
        })
    };
    let ticks = (0..DOWNTIME_PROPOSAL_TTL_MS / MAX_TICK_MS).map(|at| tick(at * MAX_TICK_MS));
    machine.apply_all(ticks);
    assert_eq!(machine.tick(0), DOWNTIME_PROPOSAL_TTL_MS);
    assert_eq!(approve(&machine, 1, 4), OVER);
    assert_eq!(propose(&machine, 2, 2 * DAY, "another"), number(5));
}

/// Everything with a lifetime expires when more than that is added: a session, and writes in it.
#[test]
fn what_was_given_for_a_time_ends() {
    let mut world = World::new();
    let late = world.chunked("object", 1);
    add(&world.machine, SESSION_TTL_MS);
    let expired = Reply::Refused(Refusal::SessionExpired);
    assert_eq!(world.commit(&late), expired);
    let session = world.session;
    let renew = NamespaceCommand::RenewSession { session };
    assert_eq!(world.machine.namespace(renew), expired);
    world.new_session();
    let next = world.chunked("object", 1);
    assert!(matches!(world.commit(&next), Reply::Committed { .. }));
}

/// Blobs that died just before time was added stay on the disks for the whole reclaim delay, because somebody may still
/// read them.
#[tokio::test(start_paused = true)]
async fn what_is_read_stays() {
    let mut gateway = gateway().await;
    gateway.write("object", 1, &[]).await;
    gateway.delete(gateway.bucket.id, "object").await;
    add(&gateway.server.memory_log().0, 3 * DAY);
    let second = Duration::from_secs(1);
    tokio::time::sleep(DELAY - second).await;
    assert!(gateway.all_deletes().await.values().all(Vec::is_empty));
    tokio::time::sleep(5 * second).await;
    let told = gateway.all_deletes().await;
    assert_eq!(told.values().map(Vec::len).sum::<usize>(), 6);
}
