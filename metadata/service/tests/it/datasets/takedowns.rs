//! What a takedown says about data set versions, and how many rows it reads beside many versions, copies and buckets.

use super::{DatasetTrial, dataset_step};
use crate::destruction::{ask_for, number};
use crate::fixture::{OverMemoryLog, World, key};
use crate::service::Gateway;
use crate::versions::{NAMES, committed};
use messages::MetadataService;
use messages::destruction::{DeletionPlan, DestructionTarget};
use messages::metadata::{
    CopySource, DatasetDescription, DatasetIdentity, Declaration, DropDataset, Input, NameDataset,
    Relation,
};
use messages::records::RecordState;
use messages::resolution::{
    Fate, ListLine, ListableBucket, NamedBucket, Names, Purpose, ResolveStep, Resolved,
    ResolvedName,
};
use metadata_state::queries::deletion_plan::count_page;
use metadata_state::queries::erasure::equals::{Wanted, candidates};
use metadata_state::queries::erasure::key_timeline::{KeyTimeline, NumberedDatasets};
use metadata_state::queries::erasure::record_versions::{add_datasets, record_versions};
use metadata_state::queries::lineage::Holders;
use proptest::prelude::*;
use strongroom_metadata::Reply;
use strongroom_metadata::command::{Command, NamespaceCommand};
use strongroom_metadata::tables::{BUCKETS, DATASETS, DESTRUCTIONS, ERASURE_OUTCOMES};
use types::Label;
use types::id::VersionId;

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// A content is said to be in exactly the data set versions that show it: by name, as runs of numbers, and in a plan.
    /// Method: compare with a copy of each version, after each of many random steps.
    #[test]
    fn a_content_is_in_the_versions_that_show_it(steps in prop::collection::vec(dataset_step(), 1..60)) {
        let mut trial = DatasetTrial::new();
        for step in &steps {
            trial.take(step);
            NAMES.into_iter().for_each(|name| check_key(&trial, name));
        }
    }
}

fn check_key(trial: &DatasetTrial, name: &str) {
    let world = &trial.trial.world;
    let (store, object) = (&world.machine.store, (world.bucket, key(name)));
    let showing = |version: Option<VersionId>| {
        let all = trial.datasets.iter().filter(|(.., shown)| {
            let shown = shown.get(name);
            shown.is_some_and(|it| version.is_none_or(|version| version == it.0))
        });
        Vec::from_iter(all.map(|(id, ..)| DATASETS.get(store, id).unwrap().unwrap().name))
    };
    let planned = |version: Option<VersionId>| {
        let record = DestructionTarget::Record {
            bucket: object.0,
            name: BUCKETS.get(store, &object.0).unwrap().unwrap().bucket.name,
            key: key(name),
            member: None,
            versions: Vec::from_iter(version),
        };
        let mut plan = DeletionPlan::default();
        count_page(store, &record, 0, &mut plan).unwrap().unwrap();
        plan.datasets
    };
    assert_eq!(planned(None), showing(None));

    let mut contents = record_versions(store, &object, &[]).unwrap();
    add_datasets(store, &object, &mut contents).unwrap();
    let numbered = NumberedDatasets::read(store, object.0).unwrap();
    let timeline = KeyTimeline::read(store, &object).unwrap();
    for it in contents {
        let expected = showing(Some(it.version));
        assert_eq!(planned(Some(it.version)), expected);
        if let RecordState::Stored { datasets, .. } = it.state {
            assert_eq!(datasets, expected);
        }
        let runs = timeline.runs(&numbered, it.version);
        assert!(runs.windows(2).all(|it| it[0].1 + 1 < it[1].0), "{runs:?}");
        let numbers = runs.into_iter().flat_map(|(first, last)| first..=last);
        let expected = expected.iter().map(|it| it.version_number().unwrap());
        assert_eq!(Vec::from_iter(numbers), Vec::from_iter(expected));
    }
}

/// A bucket with records.
struct Corpus {
    gateway: Gateway,
    records: Vec<(String, VersionId)>,
}

impl Corpus {
    /// The numbers of its data set versions descend, so they are not in the order of the revisions.
    async fn new(records: usize, versions: u32) -> Self {
        let (mut gateway, mut all) = (Gateway::new().await, Vec::new());
        for number in 0..records {
            let name = format!("{number:03}");
            let (commit, _) = gateway.inline(&name, 5).await;
            all.push((name, commit.version));
            gateway.server.commit_object(commit).await.unwrap();
        }
        gateway.passes(5).await;
        for number in (1..=versions).rev() {
            let name = NamespaceCommand::NameDataset(NameDataset {
                request: gateway.request(),
                bucket: gateway.bucket.id,
                number,
                prefix: None,
            });
            let reply = (gateway.server.memory_log().0).apply(Command::Namespace(name));
            assert!(matches!(reply, Reply::Dataset(_)), "{reply:?}");
        }
        Self {
            gateway,
            records: all,
        }
    }

    /// The names of a preview of all records, and the rows that it reads.
    async fn preview(&self) -> (Vec<ResolvedName>, u64) {
        let Gateway { server, bucket, .. } = &self.gateway;
        let take = async |step| {
            let listable = vec![ListableBucket { bucket: bucket.id }];
            let page = server.preview_takedown(bucket.id, Label::default(), listable, step);
            page.await.unwrap()
        };
        let lines = self.records.iter().map(|(name, _)| ListLine {
            number: 1,
            names: Names::Key {
                bucket: NamedBucket {
                    name: bucket.name.clone(),
                    id: None,
                    label: None,
                },
                key: key(name),
                member: None,
                versions: Vec::new(),
            },
        });
        let purpose = Purpose::Select {
            after_ms: 0,
            with_related: false,
        };
        let before = self.gateway.store().rows_read();
        let (search, first) = (take(ResolveStep::Begin(purpose)).await.search, 0);
        take(ResolveStep::Add {
            search,
            first,
            lines: lines.collect(),
        })
        .await;
        let page = take(ResolveStep::Read { search, first }).await;
        assert_eq!(page.outcome.unwrap().refusal, None);
        let names = page.items.into_iter().filter_map(|it| match it {
            Resolved::Name(name) => Some(name),
            _ => None,
        });
        (names.collect(), self.gateway.store().rows_read() - before)
    }

    /// Erases the first records. Returns how many object versions went, and the rows read until all were sealed.
    async fn erase(&self, records: usize) -> (u64, u64) {
        let (gateway, store) = (&self.gateway, self.gateway.store());
        let targets = self.records[..records].iter();
        let targets = Vec::from_iter(targets.map(|(name, version)| DestructionTarget::Record {
            bucket: gateway.bucket.id,
            name: gateway.bucket.name.clone(),
            key: key(name),
            member: None,
            versions: vec![*version],
        }));
        let (machine, before) = (&gateway.server.memory_log().0, store.rows_read());
        ask_for(machine, 1, "order", 0, &targets);
        assert_eq!(ask_for(machine, 2, "order", 0, &targets), Reply::Done);
        for _ in 0..60 {
            gateway.passes(1).await;
            let row = DESTRUCTIONS.get(store, &number(machine)).unwrap().unwrap();
            if row.begun.is_some() {
                let outcomes = ERASURE_OUTCOMES.scan(store, &[]);
                let erased = outcomes.map(|it| it.unwrap().1.erased).sum();
                return (erased, store.rows_read() - before);
            }
        }
        panic!("the erasure has not ended");
    }
}

/// A preview reads the rows of a data set version once, and an erasure reads none, however many records they have.
#[tokio::test(start_paused = true)]
async fn more_versions_add_no_rows_for_each_record() {
    let (few, many) = (Corpus::new(40, 2).await, Corpus::new(40, 102).await);
    let ((_, with_few), (names, with_many)) = (few.preview().await, many.preview().await);
    assert_eq!(names.len(), 40);
    for name in names {
        assert_eq!(name.stored.unwrap().datasets, [(1, 102)]);
    }
    assert!(with_many <= with_few + 3 * 100, "{with_few}, {with_many}");

    let ((_, with_few), (erased, with_many)) = (few.erase(40).await, many.erase(40).await);
    assert_eq!(erased, 40);
    // Other jobs read the versions meanwhile.
    assert!(with_many <= with_few + 20 * 100, "{with_few}, {with_many}");
}

/// A takedown names what was made from the versions with its record, also from a removed one, and no version is missed in a
/// long chain. Afterwards the ancestors count the erasure.
#[tokio::test(start_paused = true)]
async fn a_takedown_names_derived_versions() {
    const CHAIN: u32 = 300;
    let mut corpus = Corpus::new(2, 2).await;
    let (bucket, label) = (corpus.gateway.bucket.id, Label::default);
    let versions = corpus.gateway.server.datasets(bucket).await.unwrap();
    let (removed, kept) = (&versions[0], &versions[1]);
    let (mut inputs, mut last) = (vec![removed.shown_identity()], bucket);
    for number in 3..3 + CHAIN {
        // No record has this prefix.
        let name = NameDataset {
            request: corpus.gateway.request(),
            bucket,
            number,
            prefix: Some(key("model/")),
        };
        if number == 2 + CHAIN {
            inputs.push(kept.shown_identity());
        }
        let input = |identity| Input {
            identity,
            digest: None,
            how: Declaration::Run,
        };
        let description = DatasetDescription {
            inputs: inputs.into_iter().map(input).collect(),
            ..DatasetDescription::default()
        };
        let identity = DatasetIdentity(u128::from(number).to_be_bytes());
        let made = corpus
            .gateway
            .server
            .name_described_dataset(name, identity, description);
        (inputs, last) = (vec![identity], made.await.unwrap().id);
    }
    let removal = DropDataset {
        request: corpus.gateway.request(),
        bucket: removed.id,
    };
    corpus.gateway.server.drop_dataset(removal).await.unwrap();
    let derived = async || {
        let names = corpus.preview().await.0.into_iter();
        names
            .filter(|it| it.fate == Fate::Derived && it.bucket.is_some())
            .count()
    };
    assert_eq!(derived().await, CHAIN as usize);

    assert_eq!(corpus.erase(1).await.0, 1);
    let store = corpus.gateway.store();
    let mut erased = Holders::default();
    let destruction = number(&corpus.gateway.server.memory_log().0);
    erased.add_erased(store, bucket, Some(destruction)).unwrap();
    let expected = [removed, kept].map(|it| it.shown_identity());
    assert_eq!(erased.identities(), expected.into());

    let ancestors = corpus
        .gateway
        .server
        .relatives(last, label(), Relation::Ancestors);
    let ancestors = ancestors.await.unwrap().versions;
    assert_eq!(ancestors.len(), CHAIN as usize);
    let erasures = ancestors.iter().filter(|it| it.erasures > 0);
    assert_eq!(
        Vec::from_iter(erasures.map(|it| (it.version.id, it.erasures))),
        [(kept.id, 1)]
    );
}

/// The erasure of a copy does not look at the other copies in the queue.
#[tokio::test(start_paused = true)]
async fn each_copy_costs_an_erasure_the_same() {
    let mut rows_of_copy = Vec::new();
    for copies in [20, 200] {
        let mut corpus = Corpus::new(1, 0).await;
        let (gateway, (name, version)) = (&mut corpus.gateway, &corpus.records[0]);
        for number in 0..copies {
            let (mut commit, _) = gateway.inline(&format!("copy/{number}"), 5).await;
            commit.copied_from = Some(CopySource {
                bucket: gateway.bucket.id,
                key: key(name),
                version: *version,
            });
            gateway.server.commit_object(commit).await.unwrap();
        }
        let (erased, rows) = corpus.erase(1).await;
        assert_eq!(erased, copies + 1);
        rows_of_copy.push(rows / copies);
    }
    assert!(rows_of_copy[1] <= rows_of_copy[0], "{rows_of_copy:?}");
}

/// The search for equal objects takes many small buckets in one read, and misses none where a read ends.
#[test]
fn small_buckets_share_a_read() {
    let (mut world, mut expected) = (World::new(), Vec::new());
    for number in 0..1000 {
        world.bucket = world.make_bucket(&format!("small-{number}"));
        let commit = world.inline("object", 5);
        committed(&world.commit(&commit));
        expected.push(commit.version);
    }
    let wanted = Wanted {
        summed: [None].into(),
        ..Wanted::default()
    };
    let (mut found, mut reads, mut next) = (Vec::new(), 0, Some(Default::default()));
    while let Some(position) = next {
        let some;
        (some, next) = candidates(&world.machine.store, &wanted, position).unwrap();
        found.extend(some.into_iter().map(|it| it.head.version));
        reads += 1;
    }
    assert_eq!((found, reads), (expected, 2));
}
