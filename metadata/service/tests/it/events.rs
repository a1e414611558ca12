//! The rows of the log of events and of names, and the count of what is lost with a disk.

use crate::fixture::{Machine, World};
use crate::upkeep::gateway;
use messages::UpkeepService;
use messages::events::{Event, EventKind, KEPT_EVENTS, MAX_LISTED_EVENTS};
use messages::redundancy::{DiskContent, Redundancy};
use messages::upkeep::DiskCapacityReport;
use strongroom_metadata::apply::MAX_NOTED;
use strongroom_metadata::command::ClusterCommand;
use strongroom_metadata::tables::{EVENTS, SERVER_NAMES};
use strongroom_metadata::{Refusal, Reply};
use types::{ByteCount, NodeId};

fn record(machine: &Machine, texts: impl IntoIterator<Item = u64>) -> Reply {
    let event = |text: u64| Event::new(EventKind::Action, &text.to_string());
    let (events, states) = (texts.into_iter().map(event).collect(), Vec::new());
    machine.cluster(ClusterCommand::RecordEvents { events, states })
}

/// The log keeps the newest events, and counts one that repeats the last.
#[test]
fn the_log_is_bounded() {
    let (machine, step) = (Machine::raised(), MAX_NOTED as u64);
    assert_eq!(
        record(&machine, 0..=step),
        Reply::Refused(Refusal::TooLarge)
    );
    for first in (0..=KEPT_EVENTS).step_by(MAX_NOTED) {
        assert_eq!(record(&machine, first..first + step), Reply::Done);
    }
    let all = KEPT_EVENTS + step;
    record(&machine, [all - 1, all - 1]);
    let rows = EVENTS.scan(&machine.store, &[]).map(|row| row.unwrap().1);
    let rows: Vec<_> = rows.map(|row| (row.number, row.times)).collect();
    assert_eq!(rows.len() as u64, KEPT_EVENTS);
    assert_eq!((rows[0], rows[rows.len() - 1]), ((all, 3), (step + 1, 1)));
}

/// Servers of an earlier build could not apply these commands.
#[test]
fn events_and_names_wait_for_their_level() {
    let older = World::of_level(7).machine;
    let (node, name) = (NodeId::new(1), Some("node1".to_owned()));
    for refused in [
        record(&older, [1]),
        older.cluster(ClusterCommand::NameServer { node, name }),
        older.cluster(ClusterCommand::MakeReader { node }),
        older.cluster(ClusterCommand::NoteDiskContents {
            contents: Vec::new(),
        }),
    ] {
        assert_eq!(refused, Reply::Refused(Refusal::LevelTooLow));
    }
}

#[test]
fn only_known_servers_get_names_and_only_valid_ones() {
    let machine = Machine::raised();
    let Reply::Node(known) = machine.cluster(ClusterCommand::AdmitNode) else {
        panic!("no id");
    };
    for (node, name, expected, stored) in [
        (known, Some("node1"), Reply::Done, Some("node1")),
        (
            known,
            Some("a\nb"),
            Reply::Refused(Refusal::BadServerName),
            Some("node1"),
        ),
        (
            NodeId::new(99),
            Some("node1"),
            Reply::Refused(Refusal::NoSuchServer),
            None,
        ),
        (known, None, Reply::Done, None),
    ] {
        let name = name.map(str::to_owned);
        assert_eq!(
            machine.cluster(ClusterCommand::NameServer { node, name }),
            expected
        );
        assert_eq!(
            SERVER_NAMES.get(&machine.store, &node).unwrap().as_deref(),
            stored
        );
    }
}

#[tokio::test(start_paused = true)]
async fn events_are_read_in_pages() {
    let server = gateway().await.server;
    for text in ["a", "b", "c"] {
        server.core.record_event(EventKind::Failure, text).await;
    }
    for (before, most, expected) in [
        (None, 2, "cb"),
        (Some(2), 9, "a"),
        (Some(1), 9, ""),
        (Some(0), 9, ""),
    ] {
        let page = server.core.events(before, most).await.unwrap();
        let texts: String = page.into_iter().map(|logged| logged.event.text).collect();
        assert_eq!(texts, expected, "{before:?}");
    }
    server
        .core
        .events(None, MAX_LISTED_EVENTS + 1)
        .await
        .unwrap_err();
}

/// A disk that is away counts with what it last reported, until other disks have its slots.
#[tokio::test(start_paused = true)]
async fn a_lost_disk_counts_until_its_slots_have_moved() {
    let gateway = gateway().await;
    let (server, disk) = (&gateway.server, gateway.table().await.disks[0].id);
    gateway.add_disk().await;
    gateway.pass().await;
    let (shards, bytes) = (250, ByteCount::new(1 << 28));
    let content = Some(DiskContent { shards, bytes });
    let report = DiskCapacityReport {
        open_seconds: None,
        disk,
        capacity: None,
        failing_seconds: None,
        content,
        full: false,
    };
    server.note_disks(vec![report]).await.unwrap();
    let health = server.health(vec![disk]).await.unwrap();
    assert_eq!(health.content_of(&[disk]), content);
    assert_eq!(health.redundancy(&[disk]), Redundancy::Reduced(None));

    gateway.drain(disk, true).await.unwrap();
    gateway.settle().await;
    let health = server.health(vec![disk]).await.unwrap();
    assert_eq!(health.content_of(&[disk]), Some(DiskContent::default()));
    assert_eq!(health.redundancy(&[disk]), Redundancy::Full);
}
