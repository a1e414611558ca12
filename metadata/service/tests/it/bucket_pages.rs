//! Pages of an owner's buckets, and the list of all buckets.

use crate::fixture::{OverMemoryLog, World};
use crate::service::Gateway;
use messages::metadata::{Bucket, CreateBucket, DeleteBucket, ListBuckets};
use messages::{MetadataService, UsageService};
use metadata_state::queries::buckets::all_buckets;
use strongroom_metadata::store::{ReplacementPart, StoreError};
use strongroom_metadata::tables::BUCKETS;
use types::{BucketId, Label, TenantId};

fn level(level: u16) -> Label {
    Label {
        level,
        ..Label::default()
    }
}

fn query(prefix: &str, after: Option<&str>, limit: u32) -> ListBuckets {
    ListBuckets {
        tenant: TenantId::new(1),
        owner: "steward".to_owned(),
        label: level(1),
        prefix: prefix.to_owned(),
        after: after.map(str::to_owned),
        limit,
    }
}

async fn create(
    gateway: &mut Gateway,
    name: &str,
    (tenant, owner, at): (u64, &str, u16),
) -> Bucket {
    let request = CreateBucket {
        tenant: TenantId::new(tenant),
        owner: owner.to_owned(),
        label: level(at),
        ..gateway.create(name)
    };
    gateway.server.create_bucket(request).await.unwrap()
}

/// Compares pages, and each tenant's count, with the list of all buckets.
async fn check_pages(gateway: &Gateway) {
    let mut own = gateway.server.buckets().await.unwrap();
    let mut tenants = Vec::from_iter(own.iter().map(|it| it.tenant));
    tenants.sort();
    let usages = gateway.server.tenant_usages(None).await.unwrap();
    let counted = usages
        .iter()
        .flat_map(|it| (0..it.buckets).map(|_| it.tenant));
    assert_eq!(Vec::from_iter(counted), tenants);
    own.retain(|it| it.tenant.get() == 1 && it.owner == "steward" && it.label.level <= 1);
    for prefix in ["", "b", "bb-1", "x"] {
        for after in [None, Some(""), Some("aa-1"), Some("bb-1"), Some("bb-10")] {
            let mut rest = own.clone();
            rest.retain(|it| {
                it.name.as_str().starts_with(prefix) && Some(it.name.as_str()) > after
            });
            for limit in [0, 1, 2, 1000] {
                let names = rest.chunk_by(|one, other| one.name == other.name);
                let expected: Vec<_> = names.take(limit as usize).flatten().cloned().collect();
                let page = gateway.server.list_buckets(query(prefix, after, limit));
                assert_eq!(page.await, Ok(expected), "{prefix} {after:?} {limit}");
            }
        }
    }
}

/// A page has the owner's buckets that the label covers. No other bucket takes a place on it, whatever changes.
/// Method: compare pages with the list of all buckets, after each kind of change.
#[tokio::test(start_paused = true)]
async fn pages_follow_the_rows() {
    let mut gateway = Gateway::new().await;
    let first = create(&mut gateway, "bb-1", (1, "steward", 0)).await;
    check_pages(&gateway).await;
    for (name, whose) in [
        ("aa-1", (1, "steward", 2)),
        ("aa-2", (1, "stewardess", 0)),
        ("aa-3", (1, "steward", 1)),
        ("bb-0", (2, "steward", 0)),
        ("bb-1", (1, "steward", 1)),
        ("bb-1", (1, "steward", 2)),
        ("bb-11", (1, "steward", 0)),
        ("bb-2", (1, "other", 0)),
    ] {
        create(&mut gateway, name, whose).await;
    }
    check_pages(&gateway).await;
    let earlier = gateway.store().rows().map(Result::unwrap).collect();

    // One batch gives the name of a bucket to another one with a lower id, and raises a label.
    let (id, raised) = (first.id, gateway.bucket.id);
    gateway.server.memory_log().0.write(|txn| {
        let mut row = BUCKETS.get(txn, &id).unwrap().unwrap();
        BUCKETS.delete(txn, &id);
        row.bucket.id = BucketId::new(0);
        BUCKETS.put(txn, &row.bucket.id, &row);
        let mut row = BUCKETS.get(txn, &raised).unwrap().unwrap();
        row.bucket.label = level(2);
        BUCKETS.put(txn, &raised, &row);
    });
    check_pages(&gateway).await;

    let (store, snapshot) = (gateway.store(), ReplacementPart::Rows(earlier));
    let mark = store.mark().unwrap();
    store
        .replace([Ok::<_, StoreError>(snapshot)], &mark)
        .unwrap();
    check_pages(&gateway).await;

    let request = gateway.request();
    let delete = DeleteBucket {
        request,
        bucket: id,
    };
    gateway.server.delete_bucket(delete).await.unwrap();
    check_pages(&gateway).await;
}

/// Only the first page after a start reads all buckets.
/// Method: more buckets than one step of the index reads. Count the rows of a later page.
#[tokio::test(start_paused = true)]
async fn a_page_does_not_read_other_buckets() {
    let gateway = Gateway::new().await;
    gateway.server.memory_log().0.write(|txn| {
        let mut row = BUCKETS.get(txn, &gateway.bucket.id).unwrap().unwrap();
        for number in 1000..2200 {
            row.bucket.id = BucketId::new(number);
            row.bucket.name = format!("bb-{number}").try_into().unwrap();
            BUCKETS.put(txn, &row.bucket.id, &row);
        }
    });
    let all = gateway.server.list_buckets(query("bb", None, 2000));
    assert_eq!(all.await.unwrap().len(), 1200);
    let before = gateway.store().rows_read();
    let page = gateway.server.list_buckets(query("", Some("bb-1500"), 3));
    assert_eq!(page.await.unwrap().len(), 3);
    let read = gateway.store().rows_read() - before;
    assert!(read < 10, "{read} rows were read");
}

/// The list of all buckets reads no data set version.
#[test]
fn versions_cost_the_list_of_buckets_nothing() {
    let mut world = World::new();
    for number in 1..=50 {
        world.name_dataset(number);
    }
    let rows = crate::listing::Counted::new(&world.machine);
    assert_eq!(all_buckets(&rows).unwrap().len(), 1);
    assert_eq!(rows.take(), 1);
}
