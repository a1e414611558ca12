//! Trails that are made by hand.

use super::*;
use crate::coverage::{AUDIT_OFF, AUDIT_ON, FIRST_START, RESTART, SWITCHED};
use GapCause::{Damaged, Expired, NoLabels, NotHandedOver, Off, Restored};

/// A frame for each record.
#[derive(Clone, Default)]
struct Trail {
    pieces: Vec<TrailPiece>,
    heads: Vec<TrailHead>,
}

impl Trail {
    /// Starts with the audit on at the time 10, and reads at these times.
    fn reading(times: &[u64]) -> Self {
        let begun = Self::default().call(10, AUDIT_ON, FIRST_START);
        let read = |trail: Self, time: &u64| trail.call(*time, "lookup", "");
        times.iter().fold(begun, read)
    }

    fn head(&self) -> TrailHead {
        self.heads.last().copied().unwrap_or_default()
    }

    fn with(mut self, record: &AuditRecord) -> Self {
        let (plain, head) = TrailFrame::encode(self.head(), [codec::encode(record)].iter());
        self.pieces.push(TrailPiece::Frame(plain));
        self.heads.push(head);
        self
    }

    fn call(self, time: u64, call: &str, subject: &str) -> Self {
        self.with(&AuditRecord {
            time: WallTime(time),
            call: call.into(),
            subject: subject.into(),
            ..AuditRecord::default()
        })
    }

    fn keeps(self, time: u64, server: u64, part: HandoverPart) -> Self {
        let server = NodeId::new(server);
        self.with(&AuditRecord {
            time: WallTime(time),
            handover: Some(Handover { server, part }),
            ..AuditRecord::default()
        })
    }

    fn inherits(self, time: u64, server: u64, other: &Self) -> Self {
        self.keeps(time, server, HandoverPart::Pieces(other.pieces.clone()))
            .keeps(time, server, HandoverPart::End(other.head()))
    }
}

fn anchor(server: u64, head: TrailHead) -> TrailAnchor {
    TrailAnchor {
        node: NodeId::new(server),
        head,
        noted: WallTime(0),
        lost: None,
        begins: TrailHead::default(),
        is_stored: false,
    }
}

type Gap = (u64, u64, Option<u64>, GapCause);

/// The times of all reads, the gaps, and the servers whose trails are broken. All servers joined at the time 5. The
/// first one is the only member.
fn read(servers: &[u64], own: &Trail, anchors: &[TrailAnchor]) -> (Vec<u64>, Vec<Gap>, Vec<u64>) {
    let info = |node: &u64| ServerInfo {
        node: NodeId::new(*node),
        role: Some(ServerRole::Metadata),
        address: None,
        admitted: WallTime(5),
        removed: false,
        removed_at: None,
        held: false,
        label: None,
        rack: None,
    };
    let servers: Vec<ServerInfo> = servers.iter().map(info).collect();
    let member = servers[0].node;
    let mut reading = TrailReading::new(&[member], &servers, anchors, &BTreeMap::new());
    let page = TrailPage {
        on: !own.pieces.is_empty(),
        head: own.head(),
        ..TrailPage::default()
    };
    reading.begin(member, &page);
    let mut reads = Vec::new();
    let mut take = |_, it: AuditRecord| reads.extend((it.call == "lookup").then_some(it.time.0));
    for piece in &own.pieces {
        reading.read(member, piece, &mut take).unwrap();
        // As between two pages of a report.
        reading = codec::decode(&codec::encode(&reading)).unwrap();
    }
    reading.end(member);
    reading.finish();
    let gaps = reading.take_gaps().into_iter();
    let gaps = gaps.map(|it| {
        (
            it.server.get(),
            it.from.0,
            it.until.map(|at| at.0),
            it.cause,
        )
    });
    let checks = reading.into_checks().into_iter();
    let broken = checks.filter_map(|check| check.broken.map(|_| check.server.get()));
    (reads, gaps.collect(), broken.collect())
}

/// The times in which a server's audit was off are gaps, and so is everything before a restore.
#[test]
fn times_without_records_are_named() {
    let new = Trail::default;
    let paused = Trail::reading(&[11]).call(20, AUDIT_OFF, RESTART);
    let paused = paused
        .call(25, AUDIT_OFF, RESTART)
        .keeps(26, 9, HandoverPart::Lost);
    let older = new().call(10, AUDIT_ON, "").call(11, "lookup", "");
    for (trail, expected) in [
        (Trail::reading(&[11]), &[][..]),
        (new(), &[(1, 5, None, Off)]),
        (new().call(10, AUDIT_ON, RESTART), &[(1, 5, Some(10), Off)]),
        (
            paused.call(30, AUDIT_ON, RESTART),
            &[(1, 20, Some(30), Off)],
        ),
        (
            older.call(30, AUDIT_ON, RESTART),
            &[(1, 5, Some(10), Off), (1, 10, Some(30), NoLabels)],
        ),
    ] {
        assert_eq!(read(&[1], &trail, &[]).1, expected);
    }
    let restored = id::compose(1, 0, 7).unwrap();
    let (_, gaps, _) = read(&[restored, 1], &Trail::reading(&[]), &[]);
    assert_eq!(
        gaps,
        [
            (1, 5, None, NotHandedOver),
            (restored, 0, Some(5), Restored)
        ]
    );
}

/// A trail that was handed over is read once, also if the handover began again or its heir has left as well.
#[test]
fn handed_over_trails_are_read_once() {
    let third = Trail::reading(&[31, 32, 33]);
    let begun = HandoverPart::Pieces(third.pieces[..2].to_vec());
    let second = Trail::reading(&[21]).keeps(40, 3, begun.clone());
    let second = second.inherits(41, 3, &third);
    let own = Trail::reading(&[11])
        .keeps(39, 3, begun)
        .inherits(50, 2, &second);
    let anchors = [anchor(2, second.heads[1]), anchor(3, third.head())];
    let expected = (vec![11, 31, 21, 32, 33], vec![], vec![]);
    assert_eq!(read(&[1, 2, 3], &own, &anchors), expected);
}

/// What a former member has not handed over is a gap. What it has changed before is a break.
#[test]
fn what_is_not_handed_over_is_named() {
    let (own, other) = (|| Trail::reading(&[]), Trail::reading(&[21, 22]));
    let anchors = [anchor(2, other.head())];
    let lost = |trail: Trail| trail.keeps(50, 2, HandoverPart::Lost);
    let half = HandoverPart::Pieces(other.pieces[..2].to_vec());
    let mut shortened = other.clone();
    shortened.pieces.remove(1);
    for (trail, gap, is_broken) in [
        (own(), (2, 5, None, NotHandedOver), false),
        (lost(own()), (2, 5, Some(50), NotHandedOver), false),
        (
            lost(own().keeps(40, 2, half)),
            (2, 21, Some(50), NotHandedOver),
            false,
        ),
        // It was added again after the handover.
        (
            own().inherits(40, 2, &Trail::reading(&[21])),
            (2, 21, None, NotHandedOver),
            false,
        ),
        (
            own().inherits(40, 2, &shortened),
            (2, 10, Some(22), Damaged),
            true,
        ),
        (
            own().inherits(40, 2, &Trail::reading(&[21, 23])),
            (2, 21, Some(23), Damaged),
            true,
        ),
    ] {
        let (_, gaps, broken) = read(&[1, 2], &trail, &anchors);
        assert_eq!((gaps, broken == [2]), (vec![gap], is_broken));
    }
}

/// Records that were removed by their age are a gap and no break, also those of a former member.
#[test]
fn expired_records_are_named() {
    let other = Trail::reading(&[21, 22]);
    let (early, late) = other.pieces.split_at(2);
    let mut own = Trail::reading(&[])
        .keeps(40, 2, HandoverPart::Pieces(early.to_vec()))
        .call(41, "lookup", "")
        .keeps(42, 2, HandoverPart::Pieces(late.to_vec()))
        .keeps(42, 2, HandoverPart::End(other.head()));
    own.pieces.drain(..2);
    let trimmed = TrailAnchor {
        begins: own.heads[1],
        ..anchor(1, own.head())
    };
    let gaps = vec![(1, 5, Some(41), Expired), (2, 5, Some(22), Expired)];
    assert_eq!(
        read(&[1, 2], &own, &[trimmed]),
        (vec![41, 22], gaps, vec![])
    );
}

/// A call that was under way when the audit was turned off does not end the gap.
#[test]
fn a_gap_lasts_until_the_audit_is_turned_on() {
    let trail = Trail::reading(&[])
        .call(20, AUDIT_OFF, SWITCHED)
        .call(21, "lookup", "")
        .call(50, AUDIT_ON, SWITCHED);
    assert_eq!(read(&[1], &trail, &[]).1, [(1, 20, Some(50), Off)]);
}

/// What a former member has moved to the store is read once, beside what it had handed over. The times before and after
/// its files are gaps, and a file that is missing between others is a break.
#[test]
fn moved_files_of_former_members_are_read() {
    let (own, former) = (NodeId::new(1), NodeId::new(2));
    let other = Trail::reading(&[21, 22, 23, 24]);
    let stored = TrailAnchor {
        is_stored: true,
        ..anchor(2, other.head())
    };
    let handed = |count| HandoverPart::Pieces(other.pieces[..count].to_vec());
    let end = (23, None, NotHandedOver);
    for (heir, files, reads, gaps) in [
        (
            Trail::default(),
            &[0, 1, 2, 3][..],
            &[21, 22, 23][..],
            &[end][..],
        ),
        (
            Trail::default().keeps(40, 2, handed(3)),
            &[0, 1, 2, 3],
            &[21, 22, 23],
            &[end],
        ),
        (
            Trail::default(),
            &[2, 3],
            &[22, 23],
            &[(0, Some(22), NotHandedOver), end],
        ),
        (
            Trail::default(),
            &[0, 1, 3],
            &[21, 23],
            &[(21, Some(23), Damaged), end],
        ),
        (
            Trail::default().inherits(40, 2, &other),
            &[0, 1],
            &[21, 22, 23, 24],
            &[],
        ),
    ] {
        let mut reading = TrailReading::new(&[own], &[], &[stored], &BTreeMap::new());
        let mut found = Vec::new();
        let mut take =
            |_, it: AuditRecord| found.extend((it.call == "lookup").then_some(it.time.0));
        for piece in &heir.pieces {
            reading.read(own, piece, &mut take).unwrap();
        }
        for server in reading.stored_trails() {
            for file in files {
                reading
                    .read(server, &other.pieces[*file], &mut take)
                    .unwrap();
            }
            reading.end(server);
        }
        reading.finish();
        let named = reading
            .take_gaps()
            .into_iter()
            .filter(|gap| gap.server == former);
        let named: Vec<_> = named
            .map(|it| (it.from.0, it.until.map(|at| at.0), it.cause))
            .collect();
        assert_eq!((&found[..], &named[..]), (reads, gaps));
    }
}

/// A server that has handed over only its end is whole if its stored files are. It is not if their beginning or all of
/// them are lost, even if the trail of the leader that knows its end was trimmed.
#[test]
fn a_stored_trail_is_whole_only_with_all_its_files() {
    let (own, former) = (NodeId::new(1), NodeId::new(2));
    let frame = |before, record: AuditRecord| {
        let (plain, after) = TrailFrame::encode(before, [codec::encode(&record)].iter());
        (TrailPiece::Frame(plain), after)
    };
    let (first, middle) = frame(TrailHead::default(), AuditRecord::default());
    let (second, end) = frame(middle, AuditRecord::default());
    let (server, part) = (former, HandoverPart::End(end));
    let handover = AuditRecord {
        handover: Some(Handover { server, part }),
        ..AuditRecord::default()
    };
    let (departure, head) = frame(middle, handover);
    let anchor = |node, head, begins| TrailAnchor {
        node,
        head,
        noted: WallTime(0),
        lost: None,
        begins,
        is_stored: true,
    };
    let anchors = [
        anchor(own, head, middle),
        anchor(former, end, TrailHead::default()),
    ];
    for (files, is_whole) in [
        (&[&first, &second][..], true),
        (&[&second], false),
        (&[], false),
    ] {
        let mut reading = TrailReading::new(&[own], &[], &anchors, &BTreeMap::new());
        reading.read(own, &departure, &mut |_, _| ()).unwrap();
        assert_eq!(reading.stored_trails(), [former]);
        for file in files {
            reading.read(former, file, &mut |_, _| ()).unwrap();
        }
        reading.finish();
        let check = reading.into_checks().pop().unwrap();
        assert_eq!(check.is_complete && check.broken.is_none(), is_whole);
    }
}
