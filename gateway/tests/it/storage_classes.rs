//! Storage classes and the class of a bucket: what clients see, and on which disks the bytes are.

use crate::cluster::World;
use crate::datasets::made;
use crate::multipart::Lab;
use crate::wire::{Ask, Reply, ask};
use messages::MetadataService;
use messages::metadata::{Bucket, Lookup, LookupRange};
use types::manifest::BlobLocation;
use types::placement::Disk;
use types::profile::DiskClass::{self, Flash, Spinning};
use types::{BlobId, Profile};

const HEADER: &str = "x-amz-storage-class";
/// Long enough to be shared by a copy.
const LARGE: usize = 1 << 20;
const RULES: &str = "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status><Transition><Date>2020-01-01</Date>\
                     <StorageClass>GLACIER_IR</StorageClass></Transition></Rule></LifecycleConfiguration>";

fn put(path: &str, class: &str) -> Ask {
    with_class(ask("PUT", format!("/{path}")), class).body(vec![7; LARGE])
}

fn copy(from: &str, to: &str, class: &str) -> Ask {
    with_class(ask("PUT", format!("/{to}")), class).header("x-amz-copy-source", from)
}

fn with_class(ask: Ask, class: &str) -> Ask {
    match class {
        "" => ask,
        class => ask.header(HEADER, class),
    }
}

impl Lab {
    async fn with_spinning_disks() -> Self {
        let lab = Self::new().await;
        let service = &lab.world.service;
        let (node, class) = (
            service.fleet.admit_node().await.expect("admitted"),
            Spinning,
        );
        for _ in 0..3 {
            let id = service.fleet.reserve_disk_id().await.expect("an id");
            service
                .fleet
                .admit_disk(Disk { id, node, class })
                .await
                .expect("admitted");
        }
        let profile = Profile::new(2, 1, class).expect("a profile");
        service.fleet.create_groups(profile).await.expect("groups");
        lab
    }

    async fn ok(&self, ask: Ask) -> Reply {
        let reply = ask.send(self.at).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply
    }

    async fn bucket(&self, name: &str) -> Bucket {
        let name = name.to_owned().try_into().expect("a name");
        self.world.service.bucket(name).await.expect("a bucket")
    }

    /// The blobs of an object, and their disks.
    async fn blobs(&self, path: &str) -> Vec<(BlobId, DiskClass)> {
        let (bucket, key) = path.split_once('/').expect("a key");
        let lookup = Lookup {
            bucket: self.bucket(bucket).await.id,
            key: key.to_owned().try_into().expect("a key"),
            wanted: LookupRange::All,
            version: None,
            fence: None,
            with_fillers: false,
            purpose: Default::default(),
        };
        let extents = self
            .world
            .service
            .lookup(lookup)
            .await
            .expect("found")
            .extents;
        let blobs = extents.into_iter().filter_map(|extent| match extent.place {
            BlobLocation::Runs { profile, .. } => Some((extent.blob, profile.class())),
            _ => None,
        });
        blobs.collect()
    }

    /// Checks the class in every answer that has it, and the disks.
    async fn assert_class(&self, path: &str, class: &str, disks: &[DiskClass]) {
        let (bucket, key) = path.split_once('/').expect("a key");
        for method in ["GET", "HEAD"] {
            let reply = self.ok(ask(method, format!("/{path}"))).await;
            let header = Some(class).filter(|class| *class != "STANDARD");
            assert_eq!(reply.header(HEADER), header, "{method} {path}");
            assert!(reply.body.iter().all(|byte| *byte == 7));
        }
        let list = ask("GET", format!("/{bucket}")).query("prefix", key);
        let attributes = ask("GET", format!("/{path}")).query("attributes", "");
        for ask in [
            list.clone(),
            list.clone().query("list-type", "2"),
            list.query("versions", ""),
            attributes.header("x-amz-object-attributes", "StorageClass"),
        ] {
            assert_eq!(self.ok(ask).await.all("StorageClass"), [class], "{path}");
        }
        let blobs = self.blobs(path).await.into_iter();
        assert_eq!(
            Vec::from_iter(blobs.map(|(_, disks)| disks)),
            disks,
            "{path}"
        );
    }
}

/// `STANDARD` means the disks of the bucket, and every other class its own, in buckets of both classes.
#[tokio::test]
async fn the_class_of_an_object_chooses_its_disks() {
    let lab = Lab::with_spinning_disks().await;
    let bucket = lab.bucket("bucket").await.id;
    for own in [Flash, Spinning] {
        let set = lab
            .world
            .service
            .recoder
            .set_bucket_class(bucket, own, false)
            .await;
        assert_eq!(set.expect("set").class(), own);
        for (asked, shown, disks) in [
            ("", "STANDARD", own),
            ("STANDARD", "STANDARD", own),
            ("EXPRESS_ONEZONE", "EXPRESS_ONEZONE", Flash),
            ("STANDARD_IA", "STANDARD_IA", Spinning),
            ("ONEZONE_IA", "ONEZONE_IA", Spinning),
            ("GLACIER_IR", "GLACIER_IR", Spinning),
        ] {
            lab.ok(put("bucket/object", asked)).await;
            lab.assert_class("bucket/object", shown, &[disks]).await;
        }
    }
    lab.ok(put("bucket/tiny", "GLACIER_IR").body([7])).await;
    lab.assert_class("bucket/tiny", "GLACIER_IR", &[]).await;
}

/// Parts go where their upload belongs, also copied ones. A copy shares bytes only with a source on the same disks.
#[tokio::test]
async fn parts_and_copies_go_to_the_disks_of_their_class() {
    let lab = Lab::with_spinning_disks().await;
    lab.ok(put("bucket/source", "")).await;
    let id = lab.begin("parts", &[(HEADER, "STANDARD_IA")]).await;
    let first = lab.put("parts", &id, 1, &vec![7; 5 * LARGE]).await;
    let second = lab
        .part("parts", &id, 2)
        .header("x-amz-copy-source", "bucket/source");
    let second = lab.ok(second).await.all("ETag").remove(0);
    for list in [
        ask("GET", "/bucket").query("uploads", ""),
        ask("GET", "/bucket/parts").query("uploadId", &id),
    ] {
        assert_eq!(lab.ok(list).await.all("StorageClass"), ["STANDARD_IA"]);
    }
    lab.ok(lab.complete("parts", &id, &[(1, &first), (2, &second)]))
        .await;
    lab.assert_class("bucket/parts", "STANDARD_IA", &[Spinning; 2])
        .await;

    lab.ok(copy("bucket/parts", "bucket/shared", "GLACIER_IR"))
        .await;
    lab.assert_class("bucket/shared", "GLACIER_IR", &[Spinning; 2])
        .await;
    assert_eq!(
        lab.blobs("bucket/shared").await,
        lab.blobs("bucket/parts").await
    );
    lab.ok(copy("bucket/parts", "bucket/back", "")).await;
    lab.assert_class("bucket/back", "STANDARD", &[Flash]).await;
    lab.ok(copy("bucket/source", "bucket/source", "ONEZONE_IA"))
        .await;
    lab.assert_class("bucket/source", "ONEZONE_IA", &[Spinning])
        .await;
}

/// A fork shares its data with its version, also in a bucket of another class.
#[tokio::test]
async fn a_fork_stays_on_the_disks_of_its_version() {
    let lab = Lab::with_spinning_disks().await;
    let bucket = lab.bucket("bucket").await.id;
    let set = lab
        .world
        .service
        .recoder
        .set_bucket_class(bucket, Spinning, false);
    set.await.expect("set");
    lab.ok(put("bucket/a", "")).await;
    assert_eq!(
        made(lab.at, ask("PUT", "/bucket").query("dataset", "v1"))
            .await
            .status,
        200
    );
    lab.ok(ask("PUT", "/fork")).await;
    lab.ok(ask("POST", "/bucket")
        .query("dataset", "v1")
        .query("fork", "fork"))
        .await;
    lab.assert_class("fork/a", "STANDARD_IA", &[Spinning]).await;
    assert_eq!(lab.blobs("fork/a").await, lab.blobs("bucket/a").await);
}

/// A transition changes the class at once, and nothing else that a client sees. Its data moves later.
#[tokio::test]
async fn a_transition_shows_in_every_answer() {
    let lab = Lab::with_spinning_disks().await;
    lab.ok(put("bucket/a", "")).await;
    let head = async || {
        let reply = lab.ok(ask("HEAD", "/bucket/a")).await;
        ["etag", "last-modified"].map(|name| reply.header(name).map(str::to_owned))
    };
    let before = head().await;
    lab.ok(ask("PUT", "/bucket").query("lifecycle", "").body(RULES))
        .await;
    let now = metadata::raft::time::wall_now();
    lab.world
        .service
        .reclaimer
        .carry_out_lifecycles(now)
        .await
        .expect("carried out");
    lab.assert_class("bucket/a", "GLACIER_IR", &[Flash]).await;
    assert_eq!(head().await, before);
}

/// A class without disks is refused by name wherever it can be asked for.
#[tokio::test]
async fn a_class_without_disks_is_refused() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    assert_eq!(put("bucket/a", "STANDARD").send(at).await.status, 200);
    for ask in [
        put("bucket/b", "STANDARD_IA").body("x"),
        copy("bucket/a", "bucket/b", "STANDARD_IA"),
        with_class(ask("POST", "/bucket/b").query("uploads", ""), "STANDARD_IA"),
        ask("PUT", "/bucket").query("lifecycle", "").body(RULES),
    ] {
        let reply = ask.send(at).await;
        assert_eq!(reply.code(), "InvalidStorageClass");
        let text = reply.text();
        assert!(text.contains("needs spinning disks"), "{text}");
    }
}
