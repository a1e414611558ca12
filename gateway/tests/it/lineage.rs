//! The inputs of data set versions, and who learns what about their relatives.

use crate::cluster::{ACCESS_KEY, HIGH_KEY, OTHER_KEY, World};
use crate::label::by;
use crate::verdicts::{by_neighbour, done, set_user_policy, statement};
use crate::wire::{Ask, ask};
use serde_json::{Value, json};

fn tag(bucket: &str, version: &str, from: &[&str]) -> Ask {
    let body = json!({ "from": from, "card": format!("card of {bucket}") });
    let request = ask("PUT", format!("/{bucket}")).query("dataset", version);
    request.body(body.to_string())
}

async fn answer(world: &World, request: Ask) -> Value {
    serde_json::from_str(done(world, request).await.text()).expect("JSON")
}

/// Makes a bucket with an object, and its first version. Returns the identity.
async fn derive(world: &World, key: &str, bucket: &str, from: &[&str]) -> String {
    done(world, by(key, ask("PUT", format!("/{bucket}")))).await;
    done(
        world,
        by(key, ask("PUT", format!("/{bucket}/a/1")).body("text")),
    )
    .await;
    let made = answer(world, by(key, tag(bucket, "v1", from))).await;
    made["identity"].as_str().expect("it has one").to_owned()
}

async fn about(world: &World, key: &str, bucket: &str, version: &str, what: &'static str) -> Value {
    let request = ask("GET", format!("/{bucket}")).query("dataset", version);
    answer(world, by(key, request.query(what, ""))).await
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array()
        .expect("a list")
        .iter()
        .map(|it| it[field].clone())
        .collect()
}

/// A version above the reader's label is never named. One that a policy hides looks like a removed one, and so its own
/// inputs stay hidden, while its descendants do not.
#[tokio::test]
async fn hidden_and_removed_versions_look_alike() {
    let world = World::new().await;
    let resources = ["raw", "model"];
    set_user_policy(
        &world,
        "neighbour",
        &[statement("Allow", &["s3:ListBucket"], &resources)],
    )
    .await;
    derive(&world, ACCESS_KEY, "raw", &[]).await;
    let clean = derive(&world, ACCESS_KEY, "clean", &["raw--v1"]).await;
    derive(&world, ACCESS_KEY, "model", &["clean--v1"]).await;
    derive(&world, HIGH_KEY, "secret", &["raw--v1"]).await;
    let both = async |key| {
        let model = about(&world, key, "model", "v1", "lineage").await;
        let raw = about(&world, key, "raw", "v1", "lineage").await;
        (model["ancestors"].clone(), raw["descendants"].clone())
    };

    let (ancestors, descendants) = both(ACCESS_KEY).await;
    assert_eq!(column(&ancestors, "name"), json!(["clean--v1", "raw--v1"]));
    assert_eq!(
        column(&ancestors, "card"),
        json!(["card of clean", "card of raw"])
    );
    assert_eq!(column(&ancestors, "bytes"), json!([4, 4]));
    assert_eq!(
        column(&descendants, "name"),
        json!(["clean--v1", "model--v1"])
    );
    assert!(both(HIGH_KEY).await.1.to_string().contains("secret--v1"));

    let hidden = both(OTHER_KEY).await;
    assert_eq!(column(&hidden.0, "identity"), json!([clean]));
    assert_eq!(column(&hidden.0, "name"), json!([null]));
    assert_eq!(column(&hidden.1, "name"), json!(["model--v1"]));
    done(&world, ask("DELETE", "/clean").query("dataset", "v1")).await;
    assert_eq!(both(ACCESS_KEY).await, hidden);
}

#[tokio::test]
async fn a_stated_input_must_be_a_readable_version() {
    let world = World::new().await;
    derive(&world, ACCESS_KEY, "raw", &[]).await;
    derive(&world, HIGH_KEY, "secret", &[]).await;
    derive(&world, OTHER_KEY, "own", &[]).await;
    for (input, status) in [
        ("raw--v1", 403),
        ("secret--v1", 404),
        ("raw--v2", 404),
        ("own", 400),
    ] {
        let reply = by_neighbour(tag("own", "v2", &[input]))
            .send(world.address)
            .await;
        assert_eq!(reply.status, status, "{input}: {}", reply.text());
        assert!(reply.text().contains(input), "{}", reply.text());
    }
    let versions = answer(
        &world,
        by_neighbour(ask("GET", "/own").query("dataset", "")),
    )
    .await;
    assert_eq!(column(&versions["versions"], "name"), json!(["own--v1"]));
}

/// Records count at any depth below the prefix, and only there. What they name never stops the naming.
#[tokio::test]
async fn a_version_takes_up_the_records_of_its_runs() {
    let world = World::new().await;
    let raw = derive(&world, ACCESS_KEY, "raw", &[]).await;
    let secret = derive(&world, HIGH_KEY, "secret", &[]).await;
    let unknown = "00".repeat(16);
    done(&world, ask("PUT", "/models")).await;
    for (key, record) in [
        ("run/step-1/.srinputs", json!({ "inputs": [raw, secret] })),
        (
            "run/a/b/.srinputs",
            json!({ "inputs": [unknown], "unversioned": true }),
        ),
        (
            "run/deleted/.srinputs",
            json!({ "inputs": ["11".repeat(16)] }),
        ),
        ("other/.srinputs", json!("no record")),
    ] {
        done(
            &world,
            ask("PUT", format!("/models/{key}")).body(record.to_string()),
        )
        .await;
    }
    done(&world, ask("DELETE", "/models/run/deleted/.srinputs")).await;
    done(&world, tag("models", "v1", &[]).query("prefix", "run/")).await;
    done(&world, tag("models", "v2", &[]).query("prefix", "other/")).await;

    let digest = about(&world, ACCESS_KEY, "raw", "v1", "description").await["digest"].clone();
    let mut expected = [
        json!({ "identity": raw, "how": "run", "digest": digest }),
        json!({ "identity": secret, "how": "run" }),
        json!({ "identity": unknown, "how": "run" }),
    ];
    expected.sort_by_key(|it| it["identity"].to_string());
    let run = about(&world, ACCESS_KEY, "models", "v1", "description").await;
    assert_eq!(run["inputs"], json!(expected));
    let facts = |it: &Value| json!([it["declared_by"], it["unversioned"], it["incomplete"]]);
    assert_eq!(facts(&run), json!(["tester", true, false]));
    let other = about(&world, ACCESS_KEY, "models", "v2", "description").await;
    assert_eq!(
        (&other["inputs"], facts(&other)),
        (&json!([]), json!(["tester", false, true]))
    );
}

/// Only the versions that can have its copies name a fork's original, whatever else they state.
#[tokio::test]
async fn later_versions_of_a_fork_name_its_original() {
    let world = World::new().await;
    derive(&world, ACCESS_KEY, "raw", &[]).await;
    derive(&world, ACCESS_KEY, "more", &[]).await;
    done(&world, ask("PUT", "/fork")).await;
    done(
        &world,
        ask("POST", "/raw")
            .query("dataset", "v1")
            .query("fork", "fork"),
    )
    .await;
    done(&world, tag("fork", "v1", &[])).await;
    done(&world, tag("fork", "v2", &["more--v1"])).await;
    done(&world, tag("fork", "v3", &[]).query("prefix", "a/")).await;
    done(&world, tag("fork", "v4", &[]).query("prefix", "b/")).await;
    done(&world, ask("DELETE", "/raw").query("dataset", "v1")).await;
    let lineage = about(&world, ACCESS_KEY, "raw", "", "lineage").await;
    let mut names: Vec<String> =
        serde_json::from_value(column(&lineage["descendants"], "name")).expect("names");
    names.sort();
    assert_eq!(names, ["fork--v1", "fork--v2", "fork--v3"]);
}

/// An expired state of replication is remembered only for what was made from it. A higher version must not show by that.
/// Method: a run at the lower label names the state after its removal, with and without a higher version of it.
#[tokio::test]
async fn a_higher_version_keeps_no_state_for_lower_readers() {
    let mut seen = Vec::new();
    for has_higher in [false, true] {
        let world = World::new().await;
        done(&world, ask("PUT", "/raw")).await;
        let state = answer(&world, tag("raw", "v4000000001", &[])).await;
        if has_higher {
            derive(&world, HIGH_KEY, "secret", &["raw--v4000000001"]).await;
        }
        done(
            &world,
            ask("DELETE", "/raw").query("dataset", "v4000000001"),
        )
        .await;
        let record = json!({ "inputs": [state["identity"]] }).to_string();
        done(&world, ask("PUT", "/model")).await;
        done(&world, ask("PUT", "/model/.srinputs").body(record)).await;
        done(&world, tag("model", "v1", &[])).await;
        let below = about(&world, ACCESS_KEY, "raw", "", "lineage").await;
        seen.push(column(&below["descendants"], "name"));
        let above = about(&world, HIGH_KEY, "raw", "", "lineage").await;
        assert_eq!(above.to_string().contains("secret--v1"), has_higher);
    }
    assert_eq!(seen[0], seen[1]);
}

/// Inputs are refused below their feature level. Versions from then can be inputs afterwards.
#[tokio::test]
async fn versions_from_before_the_level_have_descendants() {
    let world = World::older().await;
    derive(&world, ACCESS_KEY, "raw", &[]).await;
    let refused = tag("raw", "v2", &["raw--v1"]).send(world.address).await;
    assert_eq!(refused.status, 501);
    world.service.core.raise_level().await.expect("raised");
    // The gateway remembers a lower level for a moment.
    for _ in 0..200 {
        if tag("raw", "v2", &["raw--v1"])
            .send(world.address)
            .await
            .status
            == 200
        {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    let lineage = about(&world, ACCESS_KEY, "raw", "v2", "lineage").await;
    assert_eq!(column(&lineage["ancestors"], "name"), json!(["raw--v1"]));
}
