//! What was closed after a backup stays closed when that is restored.
//!
//! Method: a backup is a copy of the rows. The restore gets the sealed list that storage servers would keep, and a
//! server is started on its rows.

mod buckets;
mod cluster;
mod directories;
mod erasures;
mod locks;

use crate::backup_hold::{begin, complete};
use crate::fixture::{Machine, MemoryLog, Outage, key, profile};
use crate::service::Gateway;
use bytes::Bytes;
use messages::metadata::{Bucket, SetTags, Tags, WallTime};
use messages::{MetadataService, UpkeepService};
use metadata_state::restore::restored_rows::{RecoveryNotes, restore_rows};
use seal::RingKey;
use strongroom_metadata::raft::RingSealer;
use strongroom_metadata::tables::BACKUP_HOLD;
use strongroom_metadata::txn::Row;
use strongroom_metadata::{
    AccessList, ClosedBecause, Keyring, MetadataServer, RestoredAccess, ServerConfig,
};
use types::id::NodeId;

fn ring() -> RingKey {
    RingKey::new(1, [7; 32])
}

/// A gateway whose bucket has the objects `a` and `b`.
async fn gateway() -> Gateway {
    let config = ServerConfig::new(profile());
    let mut gateway = Gateway::over_ring(Machine::raised(), config, ring()).await;
    // The leader turns usage on.
    gateway.passes(10).await;
    for name in ["a", "b"] {
        gateway.write_object(name).await;
    }
    gateway
}

fn open(sealed: &[u8]) -> AccessList {
    AccessList::open(&*seal::provider::default(), &[ring()], sealed).unwrap()
}

/// Why a restore has closed a bucket.
fn reasons(access: &RestoredAccess, bucket: &Bucket) -> Vec<ClosedBecause> {
    let reports = access.buckets.iter().filter(|one| one.id == bucket.id);
    reports.flat_map(|one| one.closed.clone()).collect()
}

/// A backup still has the rows of the hold before it, whose shards left the disks when it was complete.
#[tokio::test(start_paused = true)]
async fn a_restore_takes_over_no_hold() {
    let mut gateway = gateway().await;
    for command in [begin("monday"), complete("monday"), begin("tuesday")] {
        gateway.server.recovery.change_hold(command).await.unwrap();
    }
    let backup = gateway.back_up();
    gateway.restore(&backup).await;
    let hold = BACKUP_HOLD.get(gateway.store(), &()).unwrap().unwrap();
    assert_eq!(hold.backups().count(), 0);
}

impl Gateway {
    fn back_up(&self) -> Vec<Row> {
        self.store().rows().map(Result::unwrap).collect()
    }

    async fn sealed_list(&self) -> Bytes {
        self.passes(2).await;
        self.server.access(None).await.unwrap().unwrap().sealed
    }

    /// Loses the server, and goes on with one that is restored with its last list.
    async fn restore(&mut self, backup: &[Row]) -> RestoredAccess {
        let list = open(&self.sealed_list().await);
        self.restore_with(backup, &[list]).await
    }

    async fn restore_with(&mut self, backup: &[Row], lists: &[AccessList]) -> RestoredAccess {
        self.server.shutdown().await;
        let (machine, provider, rings) = (Machine::new(), seal::provider::default(), [ring()]);
        let notes = RecoveryNotes {
            noted: &[],
            access: lists,
            access_as_backed_up: false,
            recovery_key: None,
            sealer: &RingSealer {
                provider: &*provider,
                rings: &rings,
            },
        };
        let mut restored = None;
        machine.write(|txn| {
            for (key, value) in backup {
                txn.put(key.clone(), value.clone());
            }
            restored = Some(restore_rows(txn, WallTime(1000), "a:1".into(), 9, &notes));
        });
        let (log, keys) = (
            MemoryLog(machine, Outage::default()),
            Keyring::new(provider, rings.to_vec()),
        );
        self.server = MetadataServer::start(log, keys, ServerConfig::new(profile()));
        self.session = self.server.open_session(NodeId::new(1)).await.unwrap().id;
        restored.unwrap().unwrap().access
    }

    /// The bucket as gateways get it.
    async fn present_bucket(&self) -> Bucket {
        let mut buckets = self.server.buckets().await.unwrap().into_iter();
        buckets.find(|one| one.id == self.bucket.id).unwrap()
    }

    async fn write_object(&mut self, name: &str) {
        let (put, _) = self.inline(name, 5).await;
        self.server.commit_object(put).await.unwrap();
    }

    async fn restrict_by_tag(&mut self, name: &str) {
        let set = SetTags {
            request: self.request(),
            bucket: self.bucket.id,
            key: key(name),
            tags: Tags(vec![("restricted".into(), "yes".into())]),
        };
        self.server.set_tags(set).await.unwrap();
    }
}
