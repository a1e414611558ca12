//! Erasures around feature level 9, from which on they name object versions.

use crate::destruction::{ask_for, number};
use crate::fixture::{OverMemoryLog, at_old_level, key};
use crate::service::Gateway;
use messages::MetadataService;
use messages::destruction::DestructionTarget;
use messages::metadata::{LookupRange, MetadataError};
use messages::takedown::{ListEntry, ListSummary};
use strongroom_metadata::command::{
    ClusterCommand, Command, DeleteTarget, DestructionCommand, ListCommand,
};
use strongroom_metadata::feature_level::EXACT_ERASURES;
use strongroom_metadata::reply::TransferRefusal;
use strongroom_metadata::tables::{APPROVALS, DESTRUCTIONS, HEADS, LIST_ENTRIES};
use strongroom_metadata::{Refusal, Reply};
use types::id::VersionId;

const WAIT_SECONDS: u64 = 5;

impl Gateway {
    /// A cluster with the objects `record` and `other`. Returns the record's version.
    async fn with_record() -> (Self, VersionId) {
        let mut gateway = Self::new().await;
        let (other, _) = gateway.inline("other", 5).await;
        gateway.server.commit_object(other).await.unwrap();
        let (record, _) = gateway.inline("record", 5).await;
        let version = record.version;
        gateway.server.commit_object(record).await.unwrap();
        (gateway, version)
    }

    fn record(&self, versions: &[VersionId]) -> DestructionTarget {
        DestructionTarget::Record {
            bucket: self.bucket.id,
            name: self.bucket.name.clone(),
            key: key("record"),
            member: None,
            versions: versions.to_vec(),
        }
    }

    /// Both operators ask. Returns the reply to the second one.
    fn both_ask(&self, targets: &[DestructionTarget]) -> Reply {
        let machine = &self.server.memory_log().0;
        ask_for(machine, 1, "request 31", WAIT_SECONDS * 1000, targets);
        ask_for(machine, 2, "request 31", WAIT_SECONDS * 1000, targets)
    }

    /// The same in a log from before exact erasures.
    fn both_asked_earlier(&self, targets: &[DestructionTarget]) -> Reply {
        let machine = &self.server.memory_log().0;
        at_old_level(machine, EXACT_ERASURES - 1, || self.both_ask(targets))
    }

    /// Whether `record` and `other` exist, long after the waiting time.
    async fn left_after_waiting(&self) -> [bool; 2] {
        self.passes(6 * WAIT_SECONDS).await;
        let exists = async |name| match self.lookup(name, LookupRange::All).await {
            Err(MetadataError::NoSuchObject) => false,
            found => found.map(|_| true).unwrap(),
        };
        [exists("record").await, exists("other").await]
    }
}

/// Earlier builds would erase all that the key has had. So the request is refused, and waits for nobody.
/// After the upgrade the same request erases the record.
#[tokio::test(start_paused = true)]
async fn an_exact_erasure_waits_for_its_level() {
    let (gateway, version) = Gateway::with_record().await;
    let exact = [gateway.record(&[version])];
    let refused = Reply::Refused(Refusal::LevelTooLow);
    assert_eq!(gateway.both_asked_earlier(&exact), refused);
    assert_eq!(APPROVALS.scan(gateway.store(), &[]).count(), 0);
    assert_eq!(gateway.left_after_waiting().await, [true, true]);

    assert_eq!(gateway.both_ask(&exact), Reply::Done);
    assert_eq!(gateway.left_after_waiting().await, [false, true]);
}

/// An erasure by key that waits at the upgrade deletes none of its targets, and no key is replaced for it. Operators
/// cancel it, and approve the object version instead.
#[tokio::test(start_paused = true)]
async fn an_erasure_by_key_stops_at_the_upgrade() {
    let (gateway, version) = Gateway::with_record().await;
    let machine = &gateway.server.memory_log().0;
    let other = DestructionTarget::Object {
        bucket: gateway.bucket.id,
        name: gateway.bucket.name.clone(),
        key: key("other"),
    };
    let by_key = [other.clone(), gateway.record(&[])];
    assert_eq!(gateway.both_asked_earlier(&by_key), Reply::Done);
    assert_eq!(gateway.left_after_waiting().await, [true, true]);
    let first = number(machine);
    let row = DESTRUCTIONS.get(&machine.store, &first).unwrap().unwrap();
    assert_eq!((row.gone, row.begun), (0, None));

    let cancel = |number| ClusterCommand::Destruction(DestructionCommand::Cancel { number });
    assert_eq!(machine.cluster(cancel(first)), Reply::Done);
    let inexact = Reply::Refused(Refusal::Transfer(TransferRefusal::Inexact));
    assert_eq!(gateway.both_ask(&by_key), inexact);
    let exact = [other, gateway.record(&[version])];
    assert_eq!(gateway.both_ask(&exact), Reply::Done);
    assert_eq!(gateway.left_after_waiting().await, [false, false]);
}

/// A leader of an earlier build may have proposed the deletion just before the upgrade. The command is refused.
#[tokio::test(start_paused = true)]
async fn a_late_command_erases_nothing_by_key() {
    let (gateway, _) = Gateway::with_record().await;
    let machine = &gateway.server.memory_log().0;
    let by_key = [gateway.record(&[])];
    assert_eq!(gateway.both_asked_earlier(&by_key), Reply::Done);
    gateway.passes(2 * WAIT_SECONDS).await;
    let number = number(machine);
    assert_eq!(
        machine.apply(Command::DeleteTarget(DeleteTarget { number })),
        Reply::Refused(Refusal::Transfer(TransferRefusal::Inexact))
    );
    assert_eq!(gateway.left_after_waiting().await, [true, true]);
}

/// Only a request to another site needs a record's attributes. Without a site, damaged ones do not stop its erasure.
#[tokio::test(start_paused = true)]
async fn a_record_with_damaged_attributes_is_erased() {
    let (gateway, version) = Gateway::with_record().await;
    let object = (gateway.bucket.id, key("record"));
    let mut head = HEADS.get(gateway.store(), &object).unwrap().unwrap();
    let mut damaged = head.attributes.to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    head.attributes = damaged.into();
    let machine = &gateway.server.memory_log().0;
    machine.write(|txn| HEADS.put(txn, &object, &head));
    assert_eq!(gateway.both_ask(&[gateway.record(&[version])]), Reply::Done);
    assert_eq!(gateway.left_after_waiting().await, [false, true]);
}

/// Operators approve only the list that is stored, and nobody changes it afterwards. Its plain names go when it is done.
#[tokio::test(start_paused = true)]
async fn only_the_approved_list_is_erased() {
    let (gateway, version) = Gateway::with_record().await;
    let machine = &gateway.server.memory_log().0;
    let apply = |command| {
        machine.cluster(ClusterCommand::Destruction(DestructionCommand::List(
            command,
        )))
    };
    let entries = |versions| vec![ListEntry::Record(gateway.record(versions))];
    let (versions, others) = ([version], [VersionId::new([9; 16])]);
    let list = ListSummary::default().and(&entries(&versions));
    let send = |entries| {
        apply(ListCommand::Add {
            before: ListSummary::default(),
            entries,
        })
    };
    let ask = |by| {
        apply(ListCommand::Ask {
            by,
            reason: "order 7".to_owned(),
            after_ms: WAIT_SECONDS * 1000,
            list: list.clone(),
        })
    };
    assert_eq!(
        at_old_level(machine, EXACT_ERASURES, || send(entries(&versions))),
        Reply::Refused(Refusal::LevelTooLow)
    );
    assert_eq!(send(entries(&[])), Reply::Refused(Refusal::BadDestruction));
    assert_eq!(send(entries(&versions)), Reply::Done);
    assert!(matches!(ask(1), Reply::Ids { .. }));
    assert_eq!(send(entries(&others)), Reply::Done);
    assert_eq!(
        ask(2),
        Reply::Refused(Refusal::Transfer(TransferRefusal::OtherList))
    );
    assert_eq!(gateway.left_after_waiting().await, [true, true]);

    assert_eq!(send(entries(&versions)), Reply::Done);
    assert_eq!(ask(2), Reply::Done);
    assert_eq!(
        send(entries(&others)),
        Reply::Refused(Refusal::DestructionRuns)
    );
    assert_eq!(apply(ListCommand::Forget), Reply::Done);
    assert_eq!(gateway.left_after_waiting().await, [false, true]);
    gateway.passes(30).await;
    assert_eq!(LIST_ENTRIES.scan(gateway.store(), &[]).count(), 0);
}
