//! Marks of erased records.

use super::{gateway, reasons};
use crate::destruction::ask_for;
use crate::fixture::{OverMemoryLog, key};
use crate::service::Gateway;
use messages::MetadataService;
use messages::destruction::DestructionTarget;
use messages::metadata::{DeleteBucket, MetadataError};
use strongroom_metadata::ClosedBecause;
use strongroom_metadata::tables::{HEADS, MARKS};

impl Gateway {
    async fn erase_object(&self, name: &str) {
        let head = HEADS.get(self.store(), &(self.bucket.id, key(name)));
        let record = [DestructionTarget::Record {
            bucket: self.bucket.id,
            name: self.bucket.name.clone(),
            key: key(name),
            member: None,
            versions: vec![head.unwrap().unwrap().version],
        }];
        for operator in [1, 2] {
            ask_for(&self.server.memory_log().0, operator, "asked", 0, &record);
        }
        self.passes(30).await;
    }

    async fn refuses_as_erased(&mut self, name: &str) -> bool {
        let (put, _) = self.inline(name, 5).await;
        let stored = self.server.commit_object(put).await;
        matches!(stored, Err(MetadataError::RecordErased(_)))
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_backup_has_the_mark_and_an_earlier_one_is_closed() {
    let mut gateway = gateway().await;
    let (before, bucket) = (gateway.back_up(), gateway.bucket.clone());
    gateway.erase_object("a").await;
    let after = gateway.back_up();
    assert_eq!(gateway.restore(&after).await.buckets, []);
    assert!(gateway.refuses_as_erased("a").await);
    assert!(!gateway.refuses_as_erased("b").await);
    let access = gateway.restore(&before).await;
    assert_eq!(reasons(&access, &bucket), [ClosedBecause::ErasureLost]);
}

#[tokio::test(start_paused = true)]
async fn marks_go_with_their_bucket() {
    let mut gateway = gateway().await;
    gateway.erase_object("a").await;
    assert_eq!(MARKS.scan(gateway.store(), &[]).count(), 1);
    let bucket = gateway.bucket.id;
    gateway.delete(bucket, "b").await;
    let request = gateway.request();
    let deleted = gateway
        .server
        .delete_bucket(DeleteBucket { request, bucket });
    deleted.await.unwrap();
    gateway.passes(60).await;
    assert_eq!(MARKS.scan(gateway.store(), &[]).count(), 0);
}
