//! Samples for new labels of buckets.

use super::Samples;
use messages::approvals::ApprovalSubject;
use messages::labels::Relabel;
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{Command, CopyLabelCommand, RelabelBucket};
use strongroom_metadata::tables::*;
use types::BucketId;

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    let change = Relabel {
        bucket: BucketId::new(5),
        from: super::label(),
        to: types::Label::default(),
        reason: "declassified".to_owned(),
    };
    let relabel = RelabelBucket {
        by: 1,
        change,
        kek_version: 2,
    };
    let (source, revision, holder) = (BucketId::new(5), 72, BucketId::new(6));
    let raise = CopyLabelCommand::Raise {
        source,
        revision,
        holder,
        from: types::Label::default(),
        kek_version: 2,
    };
    let end = CopyLabelCommand::End {
        source,
        revision,
        open: vec![holder],
    };
    vec![
        ("relabel bucket", Command::Relabel(relabel)),
        ("raise the label of copies", Command::CopyLabel(raise)),
        ("end the search for copies", Command::CopyLabel(end)),
    ]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("label changed", Refusal::LabelChanged),
        ("too many labels", Refusal::TooManyLabels),
        ("bad reason", Refusal::BadReason),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    let label = super::label();
    let row = BucketRow {
        is_mirror: false,
        erasures: 0,
        bucket: super::bucket(),
        kek_version: 2,
        live_keks: vec![2],
        rotated_ms: 2001,
        born: 9,
        named: 0,
        earlier_labels: vec![EarlierLabel {
            last_kek: 1,
            digest: label.digest(),
        }],
    };
    g.check_row("bucket with another label", &BUCKETS, &row.bucket.id, &row);
    let bucket = row.bucket.id;
    let fenced = FencedUploadsRow {
        before: 72,
        next: bucket.bytes().into(),
    };
    g.check_row("fenced uploads", &FENCED_UPLOADS, &bucket, &fenced);
    let raise = RaiseRow {
        revision: 72,
        from: types::Label::default(),
        to: label.clone(),
        owner: Some("alice".to_owned()),
        open: vec![BucketId::new(6)],
    };
    g.check_row("raise", &RAISES, &bucket, &raise);
    g.check_row("lowering", &LOWERINGS, &bucket, &72);
    g.check_row("deleted object", &DELETED_OBJECTS, &(7, 1), &72);
    let row = ApprovalRow {
        subject: ApprovalSubject::Relabel { bucket, label },
        user_id: None,
        requested_by: 1,
        approved_by: None,
        reason: "declassified".to_owned(),
        used: false,
        expires_ms: 86_402_001,
    };
    g.check_row("approval of another label", &APPROVALS, &9, &row);
}
