//! Object locks, retentions and legal holds.

use super::{gateway, reasons};
use crate::fixture::{OverMemoryLog, key};
use crate::service::Gateway;
use messages::MetadataService;
use messages::metadata::{
    BucketLock, DeleteObject, LegalHold, LockChange, LookupRange, MetadataError, ObjectVersion,
    Retention, RetentionMode, SetBucketLock, Versioning, WallTime, WriteCondition,
};
use strongroom_metadata::ClosedBecause;
use strongroom_metadata::apply::MAX_LOCK_CHANGES;
use strongroom_metadata::command::{self, NamespaceCommand};
use strongroom_metadata::tables::LOCK_CHANGES;
use strongroom_metadata::{Command, Reply};
use types::id::VersionId;

impl Gateway {
    pub(super) async fn lock_bucket(&mut self) {
        self.set_versioning(Versioning::Enabled).await.unwrap();
        let set = SetBucketLock {
            request: self.request(),
            bucket: self.bucket.id,
            lock: BucketLock::default(),
        };
        self.server.set_bucket_lock(set).await.unwrap();
    }

    pub(super) async fn hold(&mut self, name: &str, is_on: bool) {
        let hold = if is_on { LegalHold::On } else { LegalHold::Off };
        self.change_locks(name, [LockChange::LegalHold(hold)]).await;
    }

    /// Applies the changes as one batch. A retention lasts a day.
    async fn change_locks(&mut self, name: &str, changes: impl IntoIterator<Item = LockChange>) {
        let version = self.lookup(name, LookupRange::All).await.unwrap().version;
        let commands = changes.into_iter().map(|change| {
            Command::Namespace(NamespaceCommand::SetObjectLock(command::SetObjectLock {
                request: self.request(),
                bucket: self.bucket.id,
                key: key(name),
                version,
                change,
                until_ms: 86_400_000,
                bypass: false,
            }))
        });
        let commands: Vec<_> = commands.collect();
        let replies = self.server.memory_log().0.apply_all(commands);
        assert!(replies.iter().all(|reply| *reply == Reply::Done));
    }

    /// Tries to delete the version that the backup has.
    async fn is_locked(&mut self, name: &str) -> bool {
        let delete = DeleteObject {
            request: self.request(),
            bucket: self.bucket.id,
            key: key(name),
            condition: WriteCondition::default(),
        };
        let (version, marker) = (Some(ObjectVersion::Null), VersionId::new([9; 16]));
        match self.server.delete_version(delete, version, marker).await {
            Ok(_) => false,
            Err(MetadataError::VersionLocked) => true,
            Err(error) => panic!("{error}"),
        }
    }
}

/// A bucket gets its later object lock, and versions their retentions and legal holds, without being closed. A hold that
/// was set and released since does not come back. All this holds for a second restore of the backup, too.
#[tokio::test(start_paused = true)]
async fn later_locks_hold() {
    let mut gateway = gateway().await;
    gateway.write_object("c").await;
    let backup = gateway.back_up();
    gateway.lock_bucket().await;
    gateway.hold("a", true).await;
    let retention = Some(Retention {
        mode: RetentionMode::Compliance,
        until: WallTime(5000),
    });
    let retain = LockChange::Retention(retention);
    gateway.change_locks("b", [retain]).await;
    gateway.hold("c", true).await;
    gateway.hold("c", false).await;
    for _ in 0..2 {
        gateway.restore(&backup).await;
        let bucket = gateway.present_bucket().await;
        assert!(bucket.lock.is_some() && !bucket.owner_only);
        let found = gateway.lookup("b", LookupRange::All).await.unwrap();
        assert_eq!(found.lock.retention, retention);
        for (name, locked) in [("a", true), ("b", true), ("c", false)] {
            assert_eq!(gateway.is_locked(name).await, locked, "{name}");
        }
    }
}

/// If a lock is older than the changes that are kept, its bucket is closed, and loses no version until it is released.
#[tokio::test(start_paused = true)]
async fn a_forgotten_lock_protects_the_whole_bucket() {
    let mut gateway = gateway().await;
    gateway.lock_bucket().await;
    let backup = gateway.back_up();
    gateway.hold("a", true).await;
    let later = (0..MAX_LOCK_CHANGES).map(|_| LockChange::LegalHold(LegalHold::On));
    gateway.change_locks("b", later).await;
    let kept = LOCK_CHANGES.scan(gateway.store(), &[]).count();
    assert_eq!(kept as u64, MAX_LOCK_CHANGES);
    let access = gateway.restore(&backup).await;
    let bucket = gateway.bucket.clone();
    assert_eq!(reasons(&access, &bucket), [ClosedBecause::LocksLost]);
    assert!(gateway.is_locked("a").await);
    gateway.server.release_bucket(bucket.id).await.unwrap();
    assert!(!gateway.is_locked("a").await);
    assert!(gateway.is_locked("b").await);
}
