//! Samples for the ends of audit trails.

use super::Samples;
use bytes::Bytes;
use messages::metadata::WallTime;
use messages::trail::TrailHead;
use strongroom_metadata::command::ClusterCommand;
use strongroom_metadata::tables::*;
use types::NodeId;

fn head(records: u64) -> TrailHead {
    TrailHead {
        records,
        hash: [0xAB; 32],
    }
}

pub(super) fn commands() -> Vec<(&'static str, ClusterCommand)> {
    let anchor = ClusterCommand::AnchorTrail {
        node: NodeId::new(2),
        head: head(17),
    };
    let trim = ClusterCommand::TrimTrail {
        node: NodeId::new(2),
        begins: head(40),
    };
    let (node, key) = (NodeId::new(2), Bytes::from_static(b"sealed"));
    let was = SealedAccount::TrailKey {
        node,
        key: key.clone(),
    };
    let now = was.clone();
    vec![
        ("anchor trail", anchor),
        ("trim trail", trim),
        ("keep trail key", ClusterCommand::KeepTrailKey { node, key }),
        (
            "reseal trail key",
            ClusterCommand::ResealAccount { was, now },
        ),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    let row = TrailAnchorRow {
        head: head(17),
        noted: WallTime(1_800_000_000_000),
        lost: None,
        begins: TrailHead::default(),
        key: Bytes::new(),
    };
    g.check_row("trail anchor", &TRAIL_ANCHORS, &NodeId::new(2), &row);
    let cut = TrailAnchorRow {
        lost: Some(head(40)),
        ..row.clone()
    };
    g.check_row("cut trail anchor", &TRAIL_ANCHORS, &NodeId::new(3), &cut);
    let trimmed = TrailAnchorRow {
        begins: head(5),
        ..row.clone()
    };
    let key = Bytes::from_static(b"sealed");
    let moved = TrailAnchorRow { key, ..row };
    g.check_row(
        "moved trail anchor",
        &TRAIL_ANCHORS,
        &NodeId::new(5),
        &moved,
    );
    let server = NodeId::new(4);
    g.check_row("trimmed trail anchor", &TRAIL_ANCHORS, &server, &trimmed);
    g.check_row("trail day", &TRAIL_DAYS, &(server, 31), &head(5));
}
