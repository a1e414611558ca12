//! What near reads need of a gateway: hints, and items with several ranges.

use crate::batch::{batch, data, entries, marking, put};
use crate::cluster::{ACCESS_KEY, HIGH_KEY, OTHER_KEY, World};
use crate::encryption::with_key;
use crate::label::by;
use crate::wire::ask;
use messages::MetadataService;
use messages::metadata::{Lookup, LookupPurpose, LookupRange};
use messages::near::{GATEWAY_HEADER, GatewayId, Hint, NearGateway};
use serde_json::json;
use types::Label;

const LARGE: usize = 11_000_000;

/// Makes gateways with these ids and clearances near all disks.
pub(crate) async fn set_near_gateways(world: &World, all: &[(u64, Option<Label>)]) {
    let table = world.service.group_table(0).await.unwrap().unwrap();
    let near = |(id, clearance): &(u64, Option<Label>)| NearGateway {
        id: GatewayId(*id),
        servers: vec![table.disks[0].node],
        clearance: clearance.clone(),
    };
    let nearness = world.client.nearness();
    nearness.set_gateways(all.iter().map(near).collect());
}

async fn filled(world: World) -> World {
    put(world.address, "/bucket", "").await;
    for length in [100, 900_000, LARGE] {
        put(world.address, &format!("/bucket/{length}"), data(length)).await;
    }
    set_near_gateways(&world, &[(1, None), (2, Some(Label::default()))]).await;
    world
}

async fn hint(world: &World, key: &str, line: serde_json::Value) -> Hint {
    let request = ask("POST", "/bucket")
        .query("near", "")
        .query("missing", "mark");
    let reply = by(key, request.body(line.to_string()))
        .send(world.address)
        .await;
    let [hint]: [Hint; 1] = serde_json::from_str(reply.text()).expect("one hint");
    hint
}

/// An item has its ranges one after the other, and the items around it stay whole.
/// Method: ranges that are inline, short, streamed, adjacent, and longer than the object.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_item_has_several_ranges() {
    let world = filled(World::new().await).await;
    let many = Vec::from_iter((0..256).map(|at| [at * 40_001, 777]));
    let cases: [(usize, &[[usize; 2]]); 5] = [
        (100, &[[0, 1], [1, 2], [99, 5]]),
        (
            LARGE,
            &[[3, 5_000_001], [5_100_000, 70_001], [6_000_000, 9_000_000]],
        ),
        (
            LARGE,
            &[[65_535, 2], [4_000_000, 4_500_000], [10_999_999, 1]],
        ),
        (LARGE, &many),
        (900_000, &[[5, 513]]),
    ];
    let lines =
        cases.map(|(key, ranges)| json!({"key": key.to_string(), "ranges": ranges}).to_string());
    let answered = entries(&batch(&lines.join("\n")).send(world.address).await);
    assert_eq!(answered.len(), cases.len());
    for ((length, ranges), (_, mark, bytes)) in cases.into_iter().zip(answered) {
        let whole = data(length);
        let pieces = ranges
            .iter()
            .map(|[first, count]| &whole[*first..length.min(first + count)]);
        assert!(
            mark.is_none() && bytes == Vec::from_iter(pieces).concat(),
            "{ranges:?}"
        );
    }
    let beyond = marking(r#"{"key":"100","ranges":[[0,1],[100,1]]}"#);
    let (_, mark, _) = &entries(&beyond.send(world.address).await)[0];
    assert_eq!(mark.as_deref(), Some("416 InvalidRange"));
}

/// Method: the object is replaced by the same bytes, so that it keeps its ETag.
#[tokio::test]
async fn a_pin_names_one_version() {
    let world = filled(World::new().await).await;
    let pin = hint(&world, ACCESS_KEY, json!({"key": "100"})).await.pin;
    let line = json!({"key": "100", "ranges": [[0, 2], [5, 2]], "pin": pin}).to_string();
    assert_eq!(batch(&line).send(world.address).await.status, 200);
    put(world.address, "/bucket/100", data(100)).await;
    assert_eq!(batch(&line).send(world.address).await.status, 412);
}

#[tokio::test]
async fn hints_name_cleared_gateways_for_large_objects() {
    let world = filled(World::new().await).await;
    let large = json!({"key": LARGE.to_string()});
    for (key, ids) in [
        (ACCESS_KEY, &[GatewayId(1), GatewayId(2)][..]),
        (HIGH_KEY, &[GatewayId(1)]),
    ] {
        let found = hint(&world, key, large.clone()).await;
        assert_eq!(
            (found.size, found.spans),
            (LARGE as u64, vec![(LARGE as u64, 0)])
        );
        assert_eq!(found.gateways, [ids]);
    }
    for length in [100, 900_000] {
        let found = hint(&world, ACCESS_KEY, json!({"key": length.to_string()})).await;
        assert_eq!(
            (found.size, found.spans, found.gateways),
            (length, vec![], vec![])
        );
    }
    let missing = hint(&world, ACCESS_KEY, json!({"key": "none"})).await;
    assert_eq!((missing.size, missing.pin.as_str()), (0, ""));
    assert_eq!(hint(&world, OTHER_KEY, large).await, missing);
}

#[tokio::test]
async fn an_object_with_a_customers_key_shows_nothing() {
    let world = filled(World::with(|config| config.behind_tls_proxy = true).await).await;
    let upload = with_key(ask("PUT", "/bucket/own").body(data(100)), 1, false);
    assert_eq!(upload.send(world.address).await.status, 200);
    let [own, none] = ["own", "none"].map(|key| hint(&world, ACCESS_KEY, json!({"key": key})));
    assert_eq!(own.await, none.await);
}

/// A crowd gets no hint for the bytes that it reads together. The same user under another label is no part of it.
#[tokio::test]
async fn a_crowd_reads_from_any_gateway() {
    let world = filled(World::new().await).await;
    let has_spans = async |key, first: u64| {
        let line = json!({"key": LARGE.to_string(), "range": [first, 1]});
        !hint(&world, key, line).await.spans.is_empty()
    };
    for reader in 1..=6 {
        assert_eq!(has_spans(HIGH_KEY, reader).await, reader <= 4);
    }
    assert!(has_spans(HIGH_KEY, 5_000_000).await && has_spans(ACCESS_KEY, 0).await);
}

/// At level 10, a metadata server of 0.5.0 might answer with keys, so none is asked for places.
#[tokio::test]
async fn places_come_without_keys() {
    let older = filled(World::older().await).await;
    let found = hint(&older, ACCESS_KEY, json!({"key": LARGE.to_string()})).await;
    assert_eq!((found.size, found.spans), (LARGE as u64, vec![]));
    let bucket = older
        .service
        .bucket("bucket".to_owned().try_into().unwrap());
    let lookup = Lookup {
        bucket: bucket.await.unwrap().id,
        key: LARGE.to_string().try_into().unwrap(),
        wanted: LookupRange::All,
        version: None,
        fence: None,
        with_fillers: false,
        purpose: LookupPurpose::Places,
    };
    let found = older.service.lookup(lookup).await.unwrap();
    assert_eq!(
        (found.extents.len(), found.places.len(), found.wanted.get()),
        (0, 1, 0)
    );
}

#[tokio::test]
async fn only_a_near_gateway_tells_its_id() {
    let world = World::new().await;
    for servers in [vec![], vec![types::NodeId::new(1)]] {
        world.client.nearness().set_servers(servers.clone());
        let reply = ask("OPTIONS", "/").send(world.address).await;
        assert_eq!(reply.header(GATEWAY_HEADER).is_some(), !servers.is_empty());
    }
}
