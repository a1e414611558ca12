//! A mirror keeps what its states have replaced for their time, however many states arrive.

use crate::destruction::ask_for;
use crate::fixture::{MemoryLog, Outage, OverMemoryLog, World, key, profile};
use crate::reclaim::pending_deletions;
use crate::uploads::{check, rows};
use bytes::Bytes;
use messages::MetadataService;
use messages::destruction::DestructionTarget;
use messages::metadata::{
    AUTOMATIC_VERSIONS, DatasetIdentity, ExportRecord, Lookup, LookupRange, MirrorStage, WallTime,
};
use messages::recovery::RecoveryPublicKey;
use messages::sites::{CaCertificate, LabelPair, Site, SiteIdentity};
use metadata_state::queries::past_states::{MAX_NAMED_STATES, kept_states, unneeded_versions};
use metadata_state::queries::transfers::{
    next_automatic_number, version_with_number, versions_of_bucket,
};
use std::sync::Arc;
use std::time::Duration;
use strongroom_metadata::command::{Command, IncomingTransfer, NamespaceCommand, TransferCommand};
use strongroom_metadata::object_lookup::locate;
use strongroom_metadata::reply::TransferRefusal;
use strongroom_metadata::tables::{
    DATASETS, INHERITED, KEPT_HEADS, MIRRORS, MirrorWorkRow, PAST_STATES, SITES,
};
use strongroom_metadata::{Keyring, MetadataServer, Refusal, Reply, ServerConfig, Store};
use types::Label;
use types::id::{BucketId, ClusterId, TransferId, VersionId};

const SENDER: ClusterId = ClusterId::new([0xc1; 16]);
const KEEP: Duration = Duration::from_secs(60);
/// States that lose their name.
const PAST: usize = 10;
/// With the state that the mirror shows.
const STATES: usize = PAST + MAX_NAMED_STATES + 1;
const SHARDS: usize = 6;

/// A mirror whose first state has `model` and `log`. The second state replaces `model`, and each further one `log`.
struct Mirror {
    server: Arc<MetadataServer>,
    bucket: BucketId,
    first: [VersionId; 2],
}

impl Mirror {
    fn new() -> Self {
        let mut world = World::new();
        let site = site();
        world.machine.write(|txn| SITES.put(txn, &site.name, &site));
        let first = world.receive_state(1, ["model", "log"]);
        world.receive_state(2, ["model"]);
        for number in 3..=STATES as u64 {
            world.receive_state(number, ["log"]);
        }
        let bucket = world.bucket;
        while !unneeded_versions(&world.machine.store, bucket)
            .unwrap()
            .is_empty()
        {
            world.transfer(TransferCommand::Prune { bucket });
        }
        world.clear_datasets();
        check(&world.machine.store);
        assert_eq!(rows(&world.machine.store, &PAST_STATES), PAST);
        let config = ServerConfig {
            reclaim_after: Duration::from_secs(1),
            ..ServerConfig::new(profile())
        };
        let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
        let log = MemoryLog(world.machine, Outage::default());
        Self {
            server: MetadataServer::start(log, keys, config),
            bucket,
            first,
        }
    }

    fn store(&self) -> &Store {
        &self.server.memory_log().0.store
    }

    /// The versions of `model` and `log` in a bucket or a data set version.
    fn shown_by(&self, bucket: BucketId) -> [VersionId; 2] {
        ["model", "log"].map(|name| {
            let lookup = Lookup {
                bucket,
                key: key(name),
                wanted: LookupRange::All,
                version: None,
                fence: None,
                with_fillers: false,
                purpose: Default::default(),
            };
            locate(self.store(), &lookup).unwrap().unwrap().version
        })
    }

    /// Lets the leader work until only so many replaced objects are left, and disks are told to delete all others.
    async fn until_kept(&self, objects: usize) {
        let left = || {
            (
                rows(self.store(), &KEPT_HEADS),
                pending_deletions(self.store()).len(),
            )
        };
        let wanted = (objects, (STATES - 1 - objects) * SHARDS);
        for _ in 0..600 {
            if left() == wanted {
                break;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(left(), wanted);
    }
}

impl World {
    fn transfer(&self, command: TransferCommand) {
        let reply = self.machine.apply(Command::Transfer(Box::new(command)));
        assert_eq!(reply, Reply::Done);
    }

    /// Receives a state that writes one chunk to each of these keys. Returns the new versions.
    fn receive_state<const N: usize>(&mut self, number: u64, names: [&str; N]) -> [VersionId; N] {
        let (bucket, transfer) = (self.bucket, incoming(self.bucket, number));
        self.transfer(TransferCommand::Open(transfer.clone()));
        let mirror = MIRRORS.get(&self.machine.store, &bucket).unwrap().unwrap();
        let MirrorWorkRow { turn, stage, .. } = mirror.work.unwrap();
        let versions = names.map(|name| {
            let commit = self.chunked(name, 1);
            let version = commit.version;
            let reply = self.machine.namespace(NamespaceCommand::Received {
                turn,
                modified: date(number),
                command: Box::new(NamespaceCommand::Commit(commit)),
            });
            assert!(matches!(reply, Reply::Committed { .. }), "{reply:?}");
            version
        });
        self.transfer(TransferCommand::Note {
            bucket,
            turn,
            from: stage,
            to: MirrorStage::Complete,
        });
        self.transfer(TransferCommand::Publish {
            transfer,
            created: date(number),
            kek_version: 1,
            description: None,
            inputs: Vec::new(),
        });
        versions
    }
}

fn date(state: u64) -> WallTime {
    WallTime(1000 * state)
}

fn site() -> Site {
    Site {
        name: "north".to_owned(),
        identity: SiteIdentity {
            cluster: SENDER,
            key: RecoveryPublicKey(vec![4; 97]),
        },
        authority: CaCertificate(vec![0x30, 0x82]),
        labels: vec![LabelPair {
            here: Label::default(),
            there: Label::default(),
        }],
        keep_ms: KEEP.as_secs() * 1000,
    }
}

fn incoming(bucket: BucketId, number: u64) -> IncomingTransfer {
    let id = |number: u64| u128::from(number).to_be_bytes();
    IncomingTransfer {
        bucket,
        from: SENDER,
        record: ExportRecord {
            bucket: BucketId::new(5),
            number,
            id: TransferId::new(id(number)),
            site: "south".to_owned(),
            version: AUTOMATIC_VERSIONS + u32::try_from(number).unwrap(),
            identity: DatasetIdentity(id(number)),
            since: None,
            operators: None,
            exported: date(number),
            confirmed: None,
            is_continuous: true,
            is_outdated: false,
        },
        prefix: None,
        base: (number > 1).then(|| DatasetIdentity(id(number - 1))),
        label: Label::default(),
        expected_label: Label::default(),
        is_locked: false,
        is_automatic: true,
        key: Bytes::from_static(b"sealed"),
        sender: None,
        may_go_back: false,
    }
}

/// The first state has lost its name, and nothing of it is deleted. A recall names it again, and then it outlasts the
/// states around it.
#[tokio::test(start_paused = true)]
async fn the_first_of_many_states_can_be_recalled() {
    let mirror = Mirror::new();
    tokio::time::sleep(KEEP / 2).await;
    let mut named = DATASETS.scan(mirror.store(), &[]);
    assert!(named.all(|row| row.unwrap().1.created > date(PAST as u64)));
    drop(named);
    assert_eq!(pending_deletions(mirror.store()).len(), 0);

    let recalled = mirror.server.recall_state(mirror.bucket, date(1)).await;
    let recalled = recalled.unwrap();
    assert_eq!(recalled.created, date(1));
    assert_eq!(mirror.shown_by(recalled.id), mirror.first);
    mirror.until_kept(2).await;
    assert_eq!(mirror.shown_by(recalled.id), mirror.first);
}

/// After their time, past states cannot be recalled, and disks delete every replaced object. What the mirror shows stays.
#[tokio::test(start_paused = true)]
async fn past_states_end_and_free_their_shards() {
    let mirror = Mirror::new();
    let shown = mirror.shown_by(mirror.bucket);
    mirror.until_kept(0).await;
    assert_eq!(rows(mirror.store(), &PAST_STATES), 0);
    let recalled = mirror.server.recall_state(mirror.bucket, date(1)).await;
    assert_eq!(recalled.unwrap_err(), TransferRefusal::NoSuchState.into());
    assert_eq!(mirror.shown_by(mirror.bucket), shown);
}

/// The objects of a recalled state belong to a later version, which stays. A destruction of the state takes them all the
/// same, and ends the past states around it.
#[tokio::test(start_paused = true)]
async fn a_destroyed_state_leaves_nothing_with_its_heir() {
    let mirror = Mirror::new();
    let recalled = mirror.server.recall_state(mirror.bucket, date(1)).await;
    let recalled = recalled.unwrap();
    let targets = [DestructionTarget::Dataset {
        id: recalled.id,
        name: recalled.name,
    }];
    let machine = &mirror.server.memory_log().0;
    ask_for(machine, 1, "ended", 0, &targets);
    assert_eq!(ask_for(machine, 2, "ended", 0, &targets), Reply::Done);
    mirror.until_kept(STATES - 1 - PAST).await;
    assert_eq!(rows(mirror.store(), &INHERITED), 0);
    let again = mirror.server.recall_state(mirror.bucket, date(1)).await;
    assert_eq!(again.unwrap_err(), TransferRefusal::NoSuchState.into());
}

/// From 900 versions on, clients recall no state. An erasure still does.
#[test]
fn an_erasure_may_take_the_room_of_transfers() {
    let mut world = World::new();
    let (site, bucket) = (site(), world.bucket);
    world.machine.write(|txn| SITES.put(txn, &site.name, &site));
    // One state loses its name.
    let pruned_at = MAX_NAMED_STATES as u64 + 2;
    for number in 1..=901 {
        world.receive_state(number, ["log"]);
        if number == pruned_at {
            world.transfer(TransferCommand::Prune { bucket });
            world.clear_datasets();
        }
    }
    let store = &world.machine.store;
    assert_eq!(versions_of_bucket(store, bucket).unwrap().len(), 900);
    let past = kept_states(store, bucket, 0..u64::MAX).unwrap().next();
    let (revision, _) = past.unwrap().unwrap();
    let recall = |for_erasure| {
        let command = TransferCommand::Recall {
            bucket,
            revision,
            for_erasure,
        };
        world.machine.apply(Command::Transfer(Box::new(command)))
    };
    assert_eq!(recall(false), Reply::Refused(Refusal::TooManyDatasets));
    assert!(matches!(recall(true), Reply::Dataset(_)));
}

/// To find one version, to number a state and to remove a version, the other versions are not read.
#[test]
fn one_version_among_many_costs_few_rows() {
    let mut world = World::new();
    let bucket = world.bucket;
    // The next number follows the newest automatic one, and skips those that are taken.
    let automatic = [8, 9, 7].map(|it| AUTOMATIC_VERSIONS + it);
    for number in (1..=200).chain(automatic) {
        assert!(matches!(world.name_dataset(number), Reply::Dataset(_)));
    }
    let store = &world.machine.store;
    let before = store.rows_read();
    let next = next_automatic_number(store, bucket).unwrap();
    assert_eq!(next, AUTOMATIC_VERSIONS + 10);
    assert!(version_with_number(store, bucket, 201).unwrap().is_none());
    let (id, row) = version_with_number(store, bucket, 5).unwrap().unwrap();
    assert_eq!(row.name.version_number(), Some(5));
    assert_eq!(world.drop_dataset(id), Reply::Done);
    let rows = world.machine.store.rows_read() - before;
    assert!(rows < 100, "{rows}");
}
