//! Whatever happens above a user's label changes no byte of what that user gets.

use crate::cluster::{ACCESS_KEY, FOREIGN_KEY, HIGH_KEY, OTHER_KEY, World};
use crate::iam::{ALL, allow, iam};
use crate::label::by;
use crate::near::set_near_gateways;
use crate::wire::{Ask, Reply, ask};
use ca::{Authority, Identity, Role};
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use serde_json::json;
use std::collections::BTreeSet;
use types::{ClusterId, Label, NodeId};

const BUCKETS: [&str; 2] = ["corpus", "plans"];
const OBJECTS: [&str; 3] = ["a", "b", "c/d"];
/// The users whose answers are compared. The first one also has the key above them.
const BELOW: [&str; 4] = [ACCESS_KEY, ACCESS_KEY, OTHER_KEY, FOREIGN_KEY];
/// Headers and elements that differ between any two runs.
const UNIQUE_HEADERS: [&str; 3] = ["date", "x-amz-request-id", "x-amz-id-2"];
const UNIQUE_ELEMENTS: [&str; 3] = ["RequestId", "HostId", "SecretAccessKey"];
/// Elements with random ids. They are compared by the order in which they first appear.
const ID_ELEMENTS: [&str; 5] = [
    "VersionId",
    "NextVersionIdMarker",
    "UploadId",
    "ID",
    "AccessKeyId",
];
const OPERATIONS: usize = 41;

/// One request of a trace.
#[derive(Clone, Debug)]
struct Step {
    /// `None`: the key above all others.
    key: Option<&'static str>,
    operation: usize,
    bucket: &'static str,
    object: &'static str,
    /// Chooses a length, and one of the ids that were seen.
    pick: usize,
}

fn step() -> impl Strategy<Value = Step> {
    use prop::sample::select;
    let key = prop::option::of(select(&BELOW[..]));
    let names = (select(&BUCKETS[..]), select(&OBJECTS[..]));
    (key, 0..OPERATIONS, names, 0..8_usize).prop_map(|(key, operation, (bucket, object), pick)| {
        Step {
            key,
            operation,
            bucket,
            object,
            pick,
        }
    })
}

/// What the users on one side have seen.
#[derive(Default)]
struct Observer {
    /// Random ids, in the order of their first appearance.
    ids: Vec<String>,
    /// Uploads that were begun: path and id.
    uploads: Vec<(String, String)>,
    /// Versions that were written: path and id.
    versions: Vec<(String, String)>,
    token: String,
}

impl Observer {
    fn request(&self, step: &Step) -> Ask {
        let Step { bucket, pick, .. } = *step;
        let key = step.key.unwrap_or(HIGH_KEY);
        let (of_bucket, of_object) = (format!("/{bucket}"), format!("/{bucket}/{}", step.object));
        let on_bucket = |method, name, value| ask(method, &of_bucket).query(name, value);
        let on_object = |method, name, value| ask(method, &of_object).query(name, value);
        let on_known =
            |method, name, known: &[(String, String)]| match known.iter().rev().nth(pick % 2) {
                Some((path, id)) => ask(method, path).query(name, id),
                None => ask(method, &of_object).query(name, "null"),
            };
        let on_upload = |method| on_known(method, "uploadId", &self.uploads);
        // Inline, and on disks.
        let body = vec![b'x'; [10, 5000][pick % 2] + pick];
        let source = format!("/{}/a", BUCKETS[pick % 2]);
        let input = format!("{}--v1", BUCKETS[pick % 2]);
        let request = match step.operation {
            0..=2 => ask("PUT", &of_bucket),
            3 => ask("DELETE", &of_bucket),
            4 => ask("HEAD", &of_bucket),
            5 if pick % 2 == 0 => ask("GET", "/").query("max-buckets", "1"),
            5 => ask("GET", "/"),
            6..=9 => ask("PUT", &of_object).body(body),
            10 => ask("GET", &of_object),
            11 => ask("DELETE", &of_object),
            12 => ask("PUT", &of_object).header("x-amz-copy-source", &source),
            13 if pick % 2 == 0 => on_bucket("GET", "digests", ""),
            13 => on_bucket("GET", "max-keys", "1"),
            14 => on_bucket("GET", "max-keys", "1").query("list-type", "2"),
            15 => on_bucket("GET", "continuation-token", &self.token).query("list-type", "2"),
            16 => on_bucket("PUT", "versioning", "").body(VERSIONED),
            17 => on_bucket("GET", "versions", "").query("max-keys", "2"),
            18 => on_known("GET", "versionId", &self.versions),
            19 => on_known("DELETE", "versionId", &self.versions),
            20 => on_object("POST", "uploads", ""),
            21 => on_upload("PUT").query("partNumber", "1").body(body),
            22 => on_upload("GET"),
            23 => on_bucket("GET", "uploads", ""),
            24 => on_object("PUT", "tagging", "").body(TAGS),
            25 => on_object("GET", "tagging", ""),
            26 => on_bucket("PUT", "policy", "").body(OPEN.replace("BUCKET", bucket)),
            27 => on_bucket("GET", "policy", ""),
            28 => on_bucket("GET", "acl", ""),
            29 => on_bucket("PUT", "dataset", "v1"),
            30 => on_bucket("GET", "dataset", ""),
            31 => {
                on_bucket("GET", "dataset", "v1").query(["manifest", "description"][pick % 2], "")
            }
            32 => ask("GET", format!("/{bucket}--v1/{}", step.object)),
            33 => on_bucket("POST", "batch", "")
                .header("x-strongroom-missing", "mark")
                .body(r#"{"bucket":"plans","key":"a"}"#),
            34 => ask("PUT", format!("/{bucket}/large")).body(vec![b'x'; 1 << 20]),
            35 => on_bucket("POST", "near", "")
                .header("x-strongroom-missing", "mark")
                .body(r#"{"bucket":"plans","key":"large"}"#),
            36 => on_bucket("PUT", "dataset", "v2").body(json!({ "from": [input] }).to_string()),
            37 => on_bucket("GET", "dataset", ["", "v1", "v2"][pick % 3]).query("lineage", ""),
            38 => on_bucket("GET", "dataset", "v2").query("description", ""),
            39 => iam(key, &[("Action", "CreateAccessKey")]),
            _ => iam(
                key,
                &[
                    ("Action", "GetAccessKeyLastUsed"),
                    ("AccessKeyId", HIGH_KEY),
                ],
            ),
        };
        by(key, request)
    }

    /// Notes the ids in an answer, and returns its text without what differs between any two runs.
    fn see(&mut self, request: &Ask, reply: &Reply) -> String {
        let headers = reply.headers.iter();
        let headers = headers.filter(|(name, _)| !UNIQUE_HEADERS.contains(&name.as_str()));
        let mut text = format!("{} {:?}\n", reply.status, headers.collect::<Vec<_>>());
        match reply.header("transfer-encoding") {
            Some(_) => text += &String::from_utf8_lossy(&reply.unchunked().0),
            None => text += reply.text(),
        }
        for unique in UNIQUE_ELEMENTS.iter().flat_map(|name| reply.all(name)) {
            text = text.replace(&unique, "UNIQUE");
        }
        if let Some((signed, _)) = reply.text().split_once(",\"signed\":") {
            // The time and the length of a signature vary.
            text = signed.to_owned();
        }
        let ids = ID_ELEMENTS.iter().flat_map(|name| reply.all(name));
        let fields = ["identity", "pin", "digest", "salt"].map(|it| format!(r#""{it}":""#));
        let identities = fields.iter().flat_map(|it| text.split(it.as_str()).skip(1));
        let identities = identities.filter_map(|rest| rest.split('"').next());
        let headers = ["x-amz-version-id", "x-strongroom-dataset-identity"];
        let others = identities.chain(headers.into_iter().filter_map(|name| reply.header(name)));
        for id in ids.chain(others.map(str::to_owned)) {
            if id.len() >= 16 && !self.ids.contains(&id) {
                self.ids.push(id);
            }
        }
        if let ("PUT", Some(id)) = (request.method, reply.header("x-amz-version-id")) {
            self.versions.push((request.path.clone(), id.to_owned()));
        }
        if request.method == "POST" {
            let begun = reply.all("UploadId").into_iter();
            self.uploads
                .extend(begun.map(|id| (request.path.clone(), id)));
        }
        if let Some(token) = reply.all("NextContinuationToken").pop() {
            self.token = token;
        }
        let numbered = self.ids.iter().enumerate();
        numbered.fold(text, |text, (number, id)| {
            text.replace(id, &format!("ID-{number}"))
        })
    }
}

const VERSIONED: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const TAGS: &str = "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>";
const OPEN: &str = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:*",
    "Resource": ["arn:aws:s3:::BUCKET", "arn:aws:s3:::BUCKET/*"]}}"#;

/// A cluster in which every operation of a trace can succeed.
async fn open_world() -> World {
    let world = World::with(|config| config.sharing.public_buckets = true).await;
    let authority = Authority::load(&Authority::generate().expect("made")).expect("loaded");
    let server = Identity::server(ClusterId::new([1; 16]), Role::Metadata, NodeId::new(1));
    let credentials = authority.credentials(&server, &[]).expect("issued");
    world.service.core.sign_with(credentials);
    allow(&world, "tester", ALL).await;
    // So many that no reader is a crowd, which would depend on the time.
    let gateways = (1..100).map(|id| (id, (id % 2 == 0).then(Label::default)));
    set_near_gateways(&world, &Vec::from_iter(gateways)).await;
    world
}

/// Runs a trace on a new cluster. Returns the operation, status and text of each answer to the users below.
async fn answers(world: World, trace: &[Step]) -> Vec<(usize, u16, String)> {
    let (mut above, mut below) = (Observer::default(), Observer::default());
    for user in ["tester", "neighbour", "foreigner"] {
        below.ids.push(world.user_id(user).await);
    }
    let mut answers = Vec::new();
    for step in trace {
        let observer = if step.key.is_some() {
            &mut below
        } else {
            &mut above
        };
        let request = observer.request(step);
        let reply = request.send(world.address).await;
        let text = observer.see(&request, &reply);
        if step.key.is_some() {
            answers.push((step.operation, reply.status, text));
        }
    }
    answers
}

/// Two runs that differ only in what a key with a higher label does give the users below it the same answers.
/// Method: random traces over the same few names, with and without the requests of that key. The clock stands still.
/// Request ids and signatures are left out; random ids are numbered as they appear.
#[test]
fn nothing_above_a_label_shows_below_it() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.expect("a runtime");
    let run = |trace: &[Step]| runtime.block_on(async { answers(open_world().await, trace).await });
    let seed = std::env::var("STRONGROOM_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let mut runner = TestRunner::new(ProptestConfig {
        cases: 10,
        rng_seed: RngSeed::Fixed(seed),
        failure_persistence: None,
        max_shrink_iters: 200,
        ..ProptestConfig::default()
    });
    let succeeded = std::cell::RefCell::new(BTreeSet::new());
    let outcome = runner.run(&prop::collection::vec(step(), 1..800), |mut trace| {
        let with = run(&trace);
        trace.retain(|step| step.key.is_some());
        let without = run(&trace);
        for (with, without) in with.iter().zip(&without) {
            prop_assert_eq!(with, without);
            if with.1 < 300 {
                succeeded.borrow_mut().insert(with.0);
            }
        }
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
    // The last operation asks for the key above, which does not exist below.
    assert_eq!(succeeded.into_inner(), (0..OPERATIONS - 1).collect());
}

/// The comparison finds a difference: the answers keep what a listing shows.
/// Method: two runs that store other keys, and get the same answers until they list them.
#[tokio::test]
async fn a_difference_is_found() {
    let trace = |first, second| {
        [(0, "a"), (6, first), (6, second), (14, "a")].map(|(operation, object)| Step {
            key: Some(ACCESS_KEY),
            operation,
            bucket: BUCKETS[0],
            object,
            pick: 0,
        })
    };
    let one = answers(World::new().await, &trace("a", "b")).await;
    let other = answers(World::new().await, &trace("b", "c/d")).await;
    assert_eq!(one[..3], other[..3]);
    assert_ne!(one[3], other[3]);
}
