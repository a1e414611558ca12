//! Reports by the index, beside reports that read every record.

use disk::sim::SimDisk;
use messages::metadata::WallTime;
use messages::origin::RequestOrigin;
use messages::trail::{
    AuditFilter, AuditGap, AuditKind, AuditRecord, AuditRow, Handover, HandoverPart, TrailAnchor,
    TrailHead, TrailPiece, WantedRecords,
};
use seal::StorageKey;
use std::collections::BTreeMap;
use std::sync::Arc;
use strongroom_metadata::trail::AuditTrail;
use strongroom_metadata::trail::chain::TrailFrame;
use strongroom_metadata::{RecordSelection, TrailCheck, TrailReading};
use types::{ByteCount, LabelCatalogue, NodeId, codec};

const OWN: NodeId = NodeId::new(1);
const FORMER: NodeId = NodeId::new(2);
const USERS: [&str; 5] = ["ada", "trainer/job-1", "trainer/job-2", "", "eve"];
const BUCKETS: [&str; 4] = ["corpus", "corpus--v1", "corpus--v2", "other"];

/// The record at a time. Commands have their outcome seven records later, and the audit is off now and then.
fn record(time: u64) -> AuditRecord {
    let pick = |count: u64, period: u64| usize::try_from(time / period % count).unwrap();
    let common = AuditRecord {
        time: WallTime(time),
        caller: "operator 1".into(),
        ..AuditRecord::default()
    };
    let named = AuditRecord {
        call: "lookup".into(),
        origin: RequestOrigin {
            user: USERS[pick(5, 23)].into(),
            key: format!("KEY{}", pick(7, 31)),
            via: ["", "", "bob"][pick(3, 41)].into(),
            ..RequestOrigin::default()
        },
        bucket: BUCKETS[pick(4, 17)].into(),
        object: format!("{}/{}", time % 3, time % 29),
        ..common.clone()
    };
    let switch = |call: &str| AuditRecord {
        call: call.into(),
        subject: "setting of the cluster".into(),
        ..common.clone()
    };
    match (time % 100, time % 10) {
        (0, _) => switch(AuditRecord::AUDIT_ON),
        (94, _) => switch(AuditRecord::AUDIT_OFF),
        (55, _) => AuditRecord {
            covers_all: true,
            object: "1/".into(),
            ..named
        },
        (_, 1) => AuditRecord {
            kind: AuditKind::Command,
            command: Some(time),
            ..named
        },
        (_, 8) => AuditRecord {
            kind: AuditKind::Outcome,
            command: Some(time - 7),
            refused: format!("outcome {time}"),
            ..common
        },
        _ => named,
    }
}

/// A trail in files of three records, which has taken another one over at the second attempt. Returns it with the
/// anchors of both, and its end after each record.
async fn trail() -> (AuditTrail, [TrailAnchor; 2], Vec<TrailHead>) {
    let disk = Arc::new(SimDisk::new(1));
    let open = async || {
        let (provider, key) = (seal::provider::default(), StorageKey::new([3; 32]));
        let trail = AuditTrail::open(disk.clone(), provider, key, ByteCount::new(16 << 10));
        trail.await.unwrap()
    };
    let (mut former, mut frames) = (TrailHead::default(), Vec::new());
    for time in 1000..1150 {
        let (plain, after) = TrailFrame::encode(former, [codec::encode(&record(time))].iter());
        frames.push(TrailPiece::Frame(plain));
        former = after;
    }
    let pieces = frames[..60].chunks(7).chain(frames.chunks(4));
    let parts = pieces.map(|pieces| HandoverPart::Pieces(pieces.to_vec()));
    let handed = parts
        .chain([HandoverPart::End(former)])
        .map(|part| AuditRecord {
            time: WallTime(1160),
            handover: Some(Handover {
                server: FORMER,
                part,
            }),
            ..AuditRecord::default()
        });
    let (trail, mut heads) = (open().await, Vec::new());
    for record in (900..1160)
        .map(record)
        .chain(handed)
        .chain((1160..1250).map(record))
    {
        trail.append(vec![codec::encode(&record)]).await.unwrap();
        heads.push(trail.head());
    }
    trail.close().await;
    let anchors = [(OWN, heads[100]), (FORMER, former)].map(|(node, head)| TrailAnchor {
        node,
        head,
        noted: WallTime(0),
        lost: None,
        begins: TrailHead::default(),
        is_stored: false,
    });
    (open().await, anchors, heads)
}

/// Reads the trail by a query, or else all of it.
async fn read(
    trail: &AuditTrail,
    mut reading: TrailReading,
    wanted: Option<WantedRecords>,
    filter: &AuditFilter,
) -> (Vec<AuditRow>, Vec<AuditGap>, Vec<TrailCheck>) {
    let (mut found, mut from) = (RecordSelection::default(), None);
    loop {
        let query = (wanted.clone()).map(|wanted| reading.query(OWN, wanted, found.awaited()));
        let page = match query {
            Some(query) => trail.search(OWN, from, query).await.unwrap(),
            None => trail.read(from).await.unwrap(),
        };
        if from.is_none() {
            reading.begin(OWN, &page);
        }
        let mut take = |server, record| found.add(server, record, |it| filter.wants(it));
        for piece in &page.pieces {
            reading.read(OWN, piece, &mut take).unwrap();
        }
        from = page.next;
        if from.is_none() {
            reading.end(OWN);
            reading.finish();
            let rows = found.into_rows(&LabelCatalogue::default());
            return (rows, reading.take_gaps(), reading.into_checks());
        }
    }
}

/// What `audit verify` shows of each trail.
fn shown(checks: &[TrailCheck]) -> Vec<impl PartialEq + std::fmt::Debug + use<>> {
    let facts = |it: &TrailCheck| {
        (
            it.records,
            it.first,
            it.last,
            it.heir,
            it.is_complete,
            it.broken.clone(),
        )
    };
    checks.iter().map(facts).collect()
}

/// A report by the index has the rows, outcomes and gaps of one that reads everything, also of a former member.
#[tokio::test]
async fn the_index_changes_no_report() {
    let (trail, anchors, _) = trail().await;
    let begin = || TrailReading::new(&[OWN], &[], &anchors, &BTreeMap::new());
    let filter = |bucket: &str, object: &str, user: &str| AuditFilter {
        buckets: Vec::from_iter((!bucket.is_empty()).then(|| bucket.into())),
        object: (!object.is_empty()).then(|| object.into()),
        user: (!user.is_empty()).then(|| user.into()),
        ..AuditFilter::default()
    };
    let users = [
        "ada",
        "trainer",
        "trainer/job-2",
        "bob",
        "KEY3",
        "operator 1",
    ];
    let mut filters = users.map(|user| filter("", "", user)).to_vec();
    filters.extend(BUCKETS.map(|bucket| filter(bucket, "", "")));
    filters.extend([filter("corpus--v1", "1/1", ""), filter("corpus", "", "eve")]);
    for time in [911, 955, 1021, 1061, 1141, 1151, 1241] {
        let AuditRecord { bucket, object, .. } = record(time);
        filters.push(filter(&bucket, &object, ""));
        filters.push(AuditFilter {
            since: WallTime(time),
            until: Some(WallTime(time + 1)),
            ..AuditFilter::default()
        });
    }
    for filter in filters {
        let (rows, gaps, checks) = read(&trail, begin(), None, &filter).await;
        assert!(!rows.is_empty() && gaps.len() > 4, "{filter:?}");
        assert!(
            checks
                .iter()
                .all(|it| it.broken.is_none() && it.is_complete)
        );
        let (label, wanted) = (None, filter.clone());
        let wanted = WantedRecords::Matching {
            filter: wanted,
            label,
        };
        let indexed = read(&trail, begin(), Some(wanted), &filter).await;
        assert_eq!((indexed.0, indexed.1), (rows, gaps), "{filter:?}");
        assert_eq!(shown(&indexed.2), shown(&checks), "{filter:?}");
        assert!(indexed.2[0].skipped > 30, "{filter:?}");
    }
}

/// An incremental verification reads what follows its checkpoint, and has the result of a full one. It notices another
/// hash at the checkpoint, and a server that skips what was not verified.
#[tokio::test]
async fn verified_records_are_not_read_again() {
    let (trail, anchors, heads) = trail().await;
    let all = AuditFilter::default();
    let begin = |signed| TrailReading::new(&[OWN], &[], &anchors, &[(OWN, signed)].into());
    let (_, gaps, full) = read(&trail, begin(heads[0]), Some(WantedRecords::After(0)), &all).await;
    assert!(full.iter().all(|it| it.skipped == 0 && it.broken.is_none()));
    for signed in [heads[200], heads[201], heads[280], heads[350]] {
        let after = || Some(WantedRecords::After(signed.records));
        let (_, found, checks) = read(&trail, begin(signed), after(), &all).await;
        assert_eq!((&found, shown(&checks)), (&gaps, shown(&full)));
        let skipped = checks[0].skipped;
        assert!(
            (signed.records - 12..signed.records).contains(&skipped),
            "{skipped}"
        );

        let other = TrailHead {
            hash: [7; 32],
            ..signed
        };
        let (_, _, checks) = read(&trail, begin(other), after(), &all).await;
        assert_eq!(checks[0].broken.as_ref().unwrap().record, signed.records);
    }

    let mut reading = begin(heads[200]);
    let mut query = reading.query(OWN, WantedRecords::After(201), BTreeMap::new());
    query.wanted = WantedRecords::After(300);
    for piece in trail.search(OWN, None, query).await.unwrap().pieces {
        reading.read(OWN, &piece, &mut |_, _| ()).unwrap();
    }
    let broken = reading.into_checks().remove(0).broken.unwrap();
    assert_eq!(
        (broken.record, &*broken.what),
        (202, "the server withholds it")
    );
}
