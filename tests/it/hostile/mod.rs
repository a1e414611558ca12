//! Malicious requests, which no S3 client sends. Each gets the right error, and the server continues normally: it
//! stores nothing, keeps no connection open, stays within its memory limit, and no thread panics.
//!
//! ```text
//! case.rs        a request as bytes, and its expected answer
//! documents.rs   XML documents
//! framing.rs     aws-chunks
//! signatures.rs  wrong, late, repeated and missing signatures
//! names.rs       keys, buckets and paths
//! requests.rs    ranges, parameters, headers
//! smuggling.rs   bodies whose end is ambiguous
//! stalls.rs      clients that stop sending or reading; a test of its own, because it takes a minute
//! ```

mod case;
mod documents;
mod framing;
mod names;
mod requests;
mod signatures;
mod smuggling;
mod stalls;

use crate::support;
use case::{Case, Target, Verdict};
use messages::disk_copy::TrailPartName;
use std::fs;
use std::time::Duration;
use strongroom_tests::process::Vitals;
use strongroom_tests::{Cluster, Shape, wait_until};

/// With fewer cases, a table would be missing.
const LEAST: usize = 150;
/// How much the memory of the server may grow. It is less than some of these requests announce.
const MEMORY: u64 = 192 << 20;

/// Measures the server once its audit has connected to the disks.
fn vitals_at_rest(cluster: &Cluster) -> Vitals {
    wait_until("a disk has the trail", Duration::from_secs(60), || {
        let files = (0..Shape::default().disks).map(|disk| fs::read_dir(cluster.disk(disk)));
        let mut names = files.flatten().flatten().flatten().map(|it| it.file_name());
        names.any(|name| name.to_string_lossy().parse::<TrailPartName>().is_ok())
    });
    Vitals::of(cluster.pid()).expect("it runs")
}

/// Malicious requests get the right error and have no effect.
/// Method: send each case on a new connection. Then check the listing, the server's memory, descriptors and log, and a
/// valid request.
#[tokio::test]
async fn hostile_requests_are_refused_and_leave_nothing() {
    let mut cluster = Cluster::start("hostile").expect("the cluster starts");
    let keys = cluster.credentials().expect("credentials");
    let target = Target {
        address: cluster.endpoints().s3,
        access_key: keys.access_key.clone(),
        secret: keys.secret_key.clone(),
    };
    let client = support::client(&cluster);
    support::make_bucket(&client, "bucket").await;
    let put = target
        .ask("PUT", "/bucket/here")
        .body(b"0123456789".to_vec());
    assert_eq!(put.send(target.address).await.status, 200);
    let upload = begin_upload(&target).await;
    let pid = cluster.pid();

    let cases: Vec<Case> = [
        documents::cases(&target, &upload),
        framing::cases(&target),
        signatures::cases(&target),
        names::cases(&target),
        requests::cases(&target, &upload),
        smuggling::cases(&target),
    ]
    .into_iter()
    .flatten()
    .collect();
    assert!(cases.len() >= LEAST, "{} cases", cases.len());
    let before = vitals_at_rest(&cluster);
    let mut wrong = Vec::new();
    for case in &cases {
        if let Verdict::Wrong(what) = case.run(&target).await {
            wrong.push(what);
        }
    }
    assert!(
        wrong.is_empty(),
        "{} of {} answered wrongly:\n{}",
        wrong.len(),
        cases.len(),
        wrong.join("\n")
    );
    eprintln!("{} hostile requests", cases.len());

    let listed = target.ask("GET", "/bucket").query("list-type", "2");
    let listed = listed.send(target.address).await;
    assert_eq!(listed.all("Key"), ["here"], "nothing was stored");
    let got = target.ask("GET", "/bucket/here").send(target.address).await;
    assert_eq!(got.body, b"0123456789");
    let buckets = target.ask("GET", "/").send(target.address).await;
    assert_eq!(buckets.all("Name"), ["bucket"]);
    wait_until("connections are freed", Duration::from_secs(90), || {
        Vitals::of(pid).is_ok_and(|now| now.descriptors <= before.descriptors + 8)
    });
    let after = Vitals::of(pid).expect("it runs");
    assert!(
        after.resident <= before.resident + MEMORY,
        "{} bytes resident before, {} after",
        before.resident,
        after.resident
    );
    let log = std::fs::read_to_string(cluster.log()).expect("it has a log");
    assert!(!log.contains("panicked"), "a thread panicked");
    cluster.stop().expect("it stops");
}

async fn begin_upload(target: &Target) -> String {
    let begin = target.ask("POST", "/bucket/multipart").query("uploads", "");
    let begun = begin.send(target.address).await;
    let id = begun.all("UploadId").pop();
    id.unwrap_or_else(|| panic!("an upload begins: {begun:?}"))
}
