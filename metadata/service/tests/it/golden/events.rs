//! Samples for the log of events, the content of disks, and names of servers.

use super::Samples;
use messages::events::{Event, EventKind, LoggedEvent};
use messages::metadata::WallTime;
use messages::redundancy::DiskContent;
use strongroom_metadata::command::ClusterCommand;
use strongroom_metadata::tables::{
    DISK_CONTENTS, Descending, DiskContentRow, EVENTS, SERVER_NAMES, WATCHED_STATES,
};
use types::{ByteCount, DiskId, NodeId};

const NODE: NodeId = NodeId::new(2);
const DISK: DiskId = DiskId::new(4);
const HELD: DiskContentRow = DiskContentRow {
    content: DiskContent {
        shards: 250,
        bytes: ByteCount::new(1 << 28),
    },
    slots: 96,
};

pub(super) fn commands() -> [(&'static str, ClusterCommand); 3] {
    let name = Some("node1".to_owned());
    let kinds = [EventKind::Failure, EventKind::Recovery, EventKind::Action];
    let events = kinds.map(|kind| Event::new(kind, "a text")).into();
    let states = vec![("disk4".into(), Some("away".into())), ("data".into(), None)];
    let contents = vec![(DISK, Some(HELD)), (DiskId::new(5), None)];
    [
        (
            "name server",
            ClusterCommand::NameServer { node: NODE, name },
        ),
        (
            "record events",
            ClusterCommand::RecordEvents { events, states },
        ),
        (
            "note disk contents",
            ClusterCommand::NoteDiskContents { contents },
        ),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    let logged = LoggedEvent {
        number: 7,
        time: WallTime(784_111_777_500),
        times: 2,
        event: Event::change(1, "drain disk", "disk4, drain true"),
    };
    g.check_row("event", &EVENTS, &Descending(7), &logged);
    g.check_row("server name", &SERVER_NAMES, &NODE, &"node1".to_owned());
    g.check_row(
        "watched state",
        &WATCHED_STATES,
        &"disk4".to_owned(),
        &"away".to_owned(),
    );
    g.check_row("disk content", &DISK_CONTENTS, &DISK, &HELD);
}
