//! A bucket gets another label: who may decide it, and what becomes of its objects.

use crate::fixture::{OverMemoryLog, bucket_name, key};
use crate::rotation::{SHORT, gateway};
use crate::service::Gateway;
use crate::uploads::{check, rows};
use crate::usage::check_usage;
use messages::MetadataService;
use messages::labels::{Relabel, Relabelled};
use messages::metadata::{
    CompleteUpload, ListUploads, MetadataError, NameDataset, SelectedPart, WriteCondition,
};
use strongroom_metadata::apply::{APPROVAL_MS, MAX_EARLIER_LABELS};
use strongroom_metadata::command::{Command, DowntimeCommand};
use strongroom_metadata::tables::{FENCED_UPLOADS, NAMESPACE_LEVEL, PARTS, UPLOADS};
use types::Label;

fn level(level: u16) -> Label {
    Label {
        level,
        ..Label::default()
    }
}

impl Gateway {
    async fn relabel(&self, by: u64, from: Label, to: Label) -> Result<Relabelled, MetadataError> {
        let change = Relabel {
            bucket: self.bucket.id,
            from,
            to,
            reason: "a test".to_owned(),
        };
        self.server.keys.relabel(by, change).await
    }

    /// Two operators lower the bucket to level 0.
    pub(crate) async fn lower_from(&self, from: Label) {
        self.relabel(1, from.clone(), level(0)).await.unwrap();
        assert_eq!(self.relabel(2, from, level(0)).await, Ok(Relabelled::Done));
    }

    /// The label that clients see.
    async fn label(&self) -> Label {
        let buckets = self.server.buckets().await.unwrap();
        let own = buckets.iter().find(|bucket| bucket.id == self.bucket.id);
        own.unwrap().label.clone()
    }
}

/// What is stored can be read as before, at once and after everything was sealed again. What was begun at the old label
/// is refused. The names of the bucket and of its data set versions are free at the old label.
/// Method: objects of every kind, and a bucket whose wraps last for 20 seconds.
#[tokio::test(start_paused = true)]
async fn objects_outlive_a_new_label() {
    let mut gateway = gateway(SHORT).await;
    let (small, _) = gateway.inline("small", 100).await;
    gateway.server.commit_object(small).await.unwrap();
    let (large, _) = gateway.chunked("large", 5_000_000).await;
    gateway.server.commit_object(large).await.unwrap();
    gateway.multipart("parts", 3).await;
    gateway.passes(10).await;
    let name = NameDataset {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        number: 1,
        prefix: None,
    };
    let version = gateway.server.name_dataset(name).await.unwrap();
    let (late, _) = gateway.inline("late", 10).await;

    let names = ["small", "large", "parts"];
    let before = gateway.told(&names).await;
    let done = gateway.relabel(1, level(0), level(2)).await;
    assert_eq!(done, Ok(Relabelled::Done));
    assert_eq!(gateway.label().await, level(2));
    assert_eq!(
        gateway.server.commit_object(late).await,
        Err(MetadataError::WrapInvalid)
    );
    assert_eq!(gateway.told(&names).await, before);
    let same_name = gateway.create("planted-bucket");
    gateway.server.create_bucket(same_name).await.unwrap();
    let named = gateway.server.buckets_named(bucket_name("planted-bucket"));
    assert_eq!(named.await.unwrap().len(), 2);
    let of_version = gateway.server.buckets_named(version.name).await.unwrap();
    assert_eq!(of_version.len(), 1);
    assert_eq!(of_version[0].label, level(2));

    let mut waited = 0;
    while gateway.versions() != [2] {
        assert_eq!(gateway.told(&names).await, before);
        gateway.passes(1).await;
        waited += 1;
        assert!(waited < 200, "{:?}", gateway.versions());
    }
    assert_eq!(gateway.told(&names).await, before);
    let back = gateway.relabel(1, level(2), level(0)).await;
    assert!(
        matches!(back, Err(MetadataError::BucketExists { .. })),
        "its name is taken there: {back:?}"
    );
    gateway
        .server
        .tags(gateway.bucket.id, key("small"))
        .await
        .unwrap();
    gateway.server.shutdown().await;
}

/// An upload that began at level 3 is neither seen nor completed at level 0, and the leader aborts it. Uploads that
/// begin afterwards stay.
/// Method: more uploads than one command aborts, with a later one among them.
#[tokio::test(start_paused = true)]
async fn uploads_end_with_their_label() {
    let mut gateway = gateway(SHORT).await;
    gateway.relabel(1, level(0), level(3)).await.unwrap();
    for number in 0..300 {
        gateway.begin_upload(&format!("{number}")).await;
    }
    let upload = gateway.begin_upload("plan").await;
    gateway.upload_part("plan", upload, 1).await;
    let born = gateway.parts("plan", upload).await.unwrap().parts[0].born;
    gateway.lower_from(level(3)).await;
    let later = gateway.begin_upload("2").await;

    let complete = CompleteUpload {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        key: key("plan"),
        upload,
        parts: vec![SelectedPart { number: 1, born }],
        attributes: Default::default(),
        condition: WriteCondition::default(),
    };
    let completed = gateway.server.complete_upload(complete).await;
    assert_eq!(completed, Err(MetadataError::NoSuchUpload));
    let parts = gateway.parts("plan", upload).await;
    assert_eq!(parts, Err(MetadataError::NoSuchUpload));
    let listed = gateway.server.list_uploads(ListUploads {
        bucket: gateway.bucket.id,
        prefix: String::new(),
        delimiter: None,
        after: None,
        after_upload: None,
        after_position: None,
        limit: 1000,
    });
    assert_eq!(listed.await.unwrap().entries.len(), 1);
    assert_eq!(rows(gateway.store(), &UPLOADS), 302, "none is aborted yet");

    gateway.passes(5).await;
    let store = gateway.store();
    let left = [
        rows(store, &UPLOADS),
        rows(store, &PARTS),
        rows(store, &FENCED_UPLOADS),
    ];
    assert_eq!(left, [1, 0, 0]);
    check(store);
    check_usage(store);
    gateway.upload_part("2", later, 1).await;
    let completed = gateway.complete("2", later, WriteCondition::default());
    assert_eq!(completed.await, Ok(()));
    gateway.server.shutdown().await;
}

/// Below its feature level no row is written that earlier builds would not write.
#[tokio::test(start_paused = true)]
async fn earlier_levels_fence_no_upload() {
    let mut gateway = gateway(SHORT).await;
    let machine = &gateway.server.memory_log().0;
    machine.write(|txn| NAMESPACE_LEVEL.put(txn, &(), &7));
    gateway.begin_upload("plan").await;
    gateway.relabel(1, level(0), level(3)).await.unwrap();
    assert_eq!(rows(gateway.store(), &FENCED_UPLOADS), 0);
    gateway.server.shutdown().await;
}

/// One operator restricts who may read a bucket. To let others read it takes two, who want the same within a day.
/// Method: a table of new labels for a bucket at level 2 with compartment 3.
#[tokio::test(start_paused = true)]
async fn letting_others_read_takes_two_operators() {
    let of = |level, compartments: &[u32], nations: &[u32]| Label {
        level,
        compartments: compartments.iter().copied().collect(),
        releasability: nations.iter().copied().collect(),
    };
    let from = of(2, &[3], &[]);
    for (to, alone) in [
        (of(3, &[3], &[]), true),
        (of(2, &[3, 4], &[]), true),
        (of(2, &[3], &[276]), true),
        (of(1, &[3], &[]), false),
        (of(2, &[], &[]), false),
        (of(3, &[4], &[]), false),
    ] {
        let gateway = gateway(SHORT).await;
        let raised = gateway.relabel(1, level(0), from.clone()).await;
        assert_eq!(raised, Ok(Relabelled::Done));
        let relabel = |by| gateway.relabel(by, from.clone(), to.clone());
        if !alone {
            for _ in 0..2 {
                let asked = relabel(1).await;
                assert!(matches!(asked, Ok(Relabelled::Waiting { .. })), "{to}");
            }
            let other = gateway.relabel(2, from.clone(), level(0)).await;
            assert!(
                matches!(other, Ok(Relabelled::Waiting { .. })),
                "it is another label"
            );
            assert_eq!(gateway.label().await, from);
            assert_eq!(relabel(2).await, Ok(Relabelled::Done), "{to}");
        } else {
            assert_eq!(relabel(1).await, Ok(Relabelled::Done), "{to}");
        }
        assert_eq!(gateway.label().await, to);
        assert_eq!(relabel(3).await, Ok(Relabelled::Done), "it has the label");
        gateway.server.shutdown().await;
    }
}

/// An approval lasts for a day. Without a reason, or in place of another label than the bucket has, nothing is asked for.
#[tokio::test(start_paused = true)]
async fn requests_end_and_are_checked() {
    let gateway = gateway(SHORT).await;
    gateway.relabel(1, level(0), level(2)).await.unwrap();
    let down = |by| gateway.relabel(by, level(2), level(1));
    assert!(matches!(down(1).await, Ok(Relabelled::Waiting { .. })));
    let machine = &gateway.server.memory_log().0;
    let propose = DowntimeCommand::Propose {
        by: 1,
        length_ms: APPROVAL_MS,
        reason: "a test".to_owned(),
    };
    machine.apply(Command::Downtime(propose));
    machine.apply(Command::Downtime(DowntimeCommand::Approve {
        by: 2,
        number: 1,
    }));
    assert!(
        matches!(down(2).await, Ok(Relabelled::Waiting { .. })),
        "a day has passed"
    );
    for (reason, from) in [("", 2), ("two\nlines", 2), ("a test", 0)] {
        let change = Relabel {
            bucket: gateway.bucket.id,
            from: level(from),
            to: level(1),
            reason: reason.to_owned(),
        };
        let refused = gateway.server.keys.relabel(1, change).await;
        assert!(
            matches!(refused, Err(MetadataError::Malformed(_))),
            "{reason:?} {from}: {refused:?}"
        );
    }
    assert_eq!(gateway.label().await, level(2));
    gateway.server.shutdown().await;
}

/// A bucket's row stays short, however often the bucket gets another label.
#[tokio::test(start_paused = true)]
async fn labels_are_limited() {
    let gateway = gateway(SHORT).await;
    for at in 0..u16::try_from(MAX_EARLIER_LABELS).unwrap() {
        let done = gateway.relabel(1, level(at), level(at + 1)).await;
        assert_eq!(done, Ok(Relabelled::Done));
    }
    let more = gateway.relabel(1, level(100), level(101)).await;
    assert!(matches!(more, Err(MetadataError::Malformed(_))), "{more:?}");
    gateway.server.shutdown().await;
}
