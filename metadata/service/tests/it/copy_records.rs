//! Copies are recorded however they are made, and a search from their source finds the buckets that still have them.

use crate::fixture::{OverMemoryLog, bucket_name, key};
use crate::rotation::{SHORT, gateway};
use crate::service::Gateway;
use crate::uploads::rows;
use messages::MetadataService;
use messages::destruction::{DeletionPlan, DestructionTarget};
use messages::metadata::{Bucket, CommitPart, CopyPart, CopySource};
use strongroom_metadata::copies::{CopySearch, source_buckets};
use strongroom_metadata::deletion_plan::count_page;
use strongroom_metadata::tables::{COPIES, NAMESPACE_LEVEL};
use types::codec;
use types::id::VersionId;
use types::size::{ByteCount, ByteOffset, MIB};

impl Gateway {
    /// Goes on in a new bucket.
    async fn enter(&mut self, name: &str) -> Bucket {
        let create = self.create(name);
        self.bucket = self.server.create_bucket(create).await.unwrap();
        self.bucket.clone()
    }

    /// A small object, for which a gateway has read `from`.
    async fn put_copy(&mut self, name: &str, from: Option<&CopySource>) -> CopySource {
        let (mut put, _) = self.inline(name, 5).await;
        put.copied_from = from.cloned();
        let made = self.version_of(name, put.version);
        self.server.commit_object(put).await.unwrap();
        made
    }

    fn version_of(&self, name: &str, version: VersionId) -> CopySource {
        CopySource {
            bucket: self.bucket.id,
            key: key(name),
            version,
        }
    }

    /// The buckets with copies of a target. The search is encoded after each step, as between an operator's calls.
    fn holders(&self, target: &DestructionTarget) -> Vec<String> {
        let (mut search, mut names) = (CopySearch::new(target), Vec::new());
        while !search.is_done() {
            search.step(self.store(), target).unwrap();
            names.extend(search.found().iter().map(|found| found.name.to_string()));
            search = codec::decode(&codec::encode(&search)).unwrap();
        }
        names.sort();
        names.dedup();
        names
    }

    /// The column `COPIED` of a dry run.
    fn copied_versions(&self, target: &DestructionTarget) -> u64 {
        let mut plan = DeletionPlan::default();
        loop {
            count_page(self.store(), target, 0, &mut plan)
                .unwrap()
                .unwrap();
            if plan.next.is_none() {
                return plan.shared;
            }
        }
    }
}

fn whole(bucket: &Bucket) -> DestructionTarget {
    let (id, name) = (bucket.id, bucket.name.clone());
    DestructionTarget::Bucket { id, name }
}

fn object(bucket: &Bucket, name: &str) -> DestructionTarget {
    DestructionTarget::Object {
        bucket: bucket.id,
        name: bucket.name.clone(),
        key: key(name),
    }
}

/// The sources of copies are found without reading the other buckets, or all records.
#[tokio::test(start_paused = true)]
async fn sources_cost_two_rows_each() {
    let mut gateway = gateway(SHORT).await;
    let corpus = gateway.enter("corpus").await;
    let mut copy = gateway.put_copy("a", None).await;
    let original = copy.clone();
    let fork = gateway.enter("fork").await;
    for number in 0..10 {
        copy = gateway.put_copy(&number.to_string(), Some(&original)).await;
    }
    for number in 0..10 {
        gateway.enter(&format!("other-{number}")).await;
    }
    gateway.put_copy("a", Some(&copy)).await;
    let before = gateway.store().rows_read();
    let sources = source_buckets(gateway.store()).unwrap();
    assert_eq!(gateway.store().rows_read() - before, 4);
    assert_eq!(
        Vec::from_iter(sources.iter().map(|it| it.id)),
        [corpus.id, fork.id]
    );
}

/// Objects and parts are found, copied by value or by reference, and each only from its own source.
#[tokio::test(start_paused = true)]
async fn every_kind_of_copy_is_found() {
    let mut gateway = gateway(SHORT).await;
    let corpus = gateway.enter("corpus").await;
    let small = gateway.put_copy("small", None).await;
    gateway.put_copy("alone", None).await;
    let (large, _) = gateway.chunked("large", 2 * MIB).await;
    let large_source = gateway.version_of("large", large.version);
    gateway.server.commit_object(large).await.unwrap();

    gateway.enter("by-value").await;
    gateway.put_copy("a", Some(&small)).await;
    gateway.enter("part-by-value").await;
    let upload = gateway.begin_upload("a").await;
    let (put, _) = gateway.inline("a", 5).await;
    let part = CommitPart {
        request: put.request,
        bucket: put.bucket,
        key: put.key,
        upload,
        number: 1,
        etag: String::new(),
        checksums: Vec::new(),
        blob: put.blob,
        wrap: put.wrap,
        wrap_expires_ms: put.wrap_expires_ms,
        length: put.length,
        place: put.place,
        copied_from: Some(small),
    };
    gateway.server.commit_part(part).await.unwrap();
    let shares = gateway.enter("shares").await;
    let copy = gateway.copy(large_source.clone(), shares.id, "a");
    gateway.server.copy_object(copy).await.unwrap();
    gateway.enter("shares-part").await;
    let upload = gateway.begin_upload("a").await;
    let part = CopyPart {
        request: gateway.request(),
        source: large_source,
        first: ByteOffset::ZERO,
        length: ByteCount::new(MIB),
        bucket: gateway.bucket.id,
        key: key("a"),
        upload,
        number: 1,
        etag: String::new(),
        checksums: Vec::new(),
    };
    gateway.server.copy_part(part).await.unwrap();

    let all = ["by-value", "part-by-value", "shares", "shares-part"];
    for (target, holders, copied) in [
        (whole(&corpus), &all[..], 2),
        (object(&corpus, "small"), &all[..2], 1),
        (object(&corpus, "large"), &all[2..], 1),
        (object(&corpus, "alone"), &[], 0),
    ] {
        assert_eq!(gateway.holders(&target), holders, "{target}");
        assert_eq!(gateway.copied_versions(&target), copied, "{target}");
    }
    gateway.abort_it("a", upload).await.unwrap();
    assert_eq!(gateway.holders(&whole(&corpus)), all[..3]);
    gateway.server.shutdown().await;
}

/// A copy of a copy is found after the copy between them is gone, and after the source was overwritten. The records go
/// with the last copy.
#[tokio::test(start_paused = true)]
async fn copies_of_copies_are_found() {
    let mut gateway = gateway(SHORT).await;
    let corpus = gateway.enter("corpus").await;
    let source = gateway.put_copy("a", None).await;
    let fork = gateway.enter("fork").await;
    let first = gateway.put_copy("a", Some(&source)).await;
    let third = gateway.enter("third").await;
    gateway.put_copy("b", Some(&first)).await;
    let target = object(&corpus, "a");
    assert_eq!(gateway.holders(&target), ["fork", "third"]);

    gateway.delete(fork.id, "a").await;
    gateway.passes(60).await;
    assert_eq!(gateway.copied_versions(&target), 1);
    gateway.bucket = corpus;
    gateway.put_copy("a", None).await;
    assert_eq!(gateway.holders(&target), ["third"]);
    gateway.delete(third.id, "b").await;
    assert_eq!(gateway.holders(&target), [""; 0]);
    gateway.passes(60).await;
    assert_eq!(rows(gateway.store(), &COPIES), 0);
    gateway.server.shutdown().await;
}

/// The copies of a data set version are those of the objects that it shows, and a copy that only a data set version keeps
/// counts.
/// Method: more objects than one step reads; the last one is copied.
#[tokio::test(start_paused = true)]
async fn data_set_versions_have_and_keep_copies() {
    let mut gateway = gateway(SHORT).await;
    let corpus = gateway.enter("corpus").await;
    for number in 0..510 {
        gateway.put_copy(&format!("{number}"), None).await;
    }
    let shown = gateway.put_copy("last", None).await;
    let id = gateway.name_version(1).await;
    let later = gateway.put_copy("last", None).await;
    let fork = gateway.enter("fork").await;
    gateway.put_copy("last", Some(&shown)).await;
    gateway.name_version(1).await;
    gateway.delete(fork.id, "last").await;
    gateway.enter("later").await;
    gateway.put_copy("last", Some(&later)).await;

    let name = bucket_name("corpus--v1");
    let target = DestructionTarget::Dataset { id, name };
    assert_eq!(gateway.holders(&target), ["fork"]);
    assert_eq!(gateway.copied_versions(&target), 1);
    assert_eq!(gateway.holders(&whole(&corpus)), ["fork", "later"]);
    gateway.server.shutdown().await;
}

/// Below its feature level no row is written that earlier builds would not write.
#[tokio::test(start_paused = true)]
async fn earlier_levels_record_no_copy() {
    let mut gateway = gateway(SHORT).await;
    let machine = &gateway.server.memory_log().0;
    machine.write(|txn| NAMESPACE_LEVEL.put(txn, &(), &7));
    let source = gateway.put_copy("a", None).await;
    gateway.put_copy("b", Some(&source)).await;
    assert_eq!(rows(gateway.store(), &COPIES), 0);
    gateway.server.shutdown().await;
}
