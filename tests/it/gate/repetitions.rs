//! Every writing row of the table, as a client sends it whose responses are slow or lost.

use super::closing::Closing;
use super::events::Webhook;
use super::scene::Scene;
use super::site::Site;
use super::way::{Way, step};
use super::ways::{CHANGES, SETTINGS};
use futures::future::join_all;
use strongroom_wire::Reply;

const AT_ONCE: usize = 3;

/// The operations whose repetition may be refused because the first attempt has succeeded, with the code.
const DONE_BEFORE: [(&str, &str); 8] = [
    ("AbortMultipartUpload", "NoSuchUpload"),
    ("CreateBucket", "BucketAlreadyOwnedByYou"),
    ("DeleteBucket", "NoSuchBucket"),
    ("DeleteDatasetVersion", "NoSuchBucket"),
    ("PutDatasetVersion", "BucketAlreadyExists"),
    ("PutTransferPack", "TransferRefused"),
    // These two end the sender's own access.
    ("DeleteBucketPolicy", "AccessDenied"),
    ("PutBucketLabel", "NoSuchBucket"),
];

/// A request that is repeated, during its first attempt and afterwards, gets the first answer and leaves what one
/// attempt leaves. As on S3, each PUT or DELETE may add a version, and each CreateMultipartUpload begins an upload.
/// Method: two equal scenes. One gets each row once, the other three times at once and then again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_writes_get_the_first_answer() {
    let webhook = Webhook::start().await;
    let site = Site::start("gate-repetitions", webhook.address).await;
    let (once, often) = tokio::join!(
        Scene::open(&site, Closing::Open, "once"),
        Scene::open(&site, Closing::Open, "often"),
    );
    let mut failures = Vec::new();
    let rows = CHANGES.iter().chain(SETTINGS);
    for way in rows.filter(|way| way.parts().0 != "GET") {
        let first = answer(&once.send(once.sender(way), way, None).await);
        let send = || often.send(often.sender(way), way, None);
        let mut replies = join_all((0..AT_ONCE).map(|_| send())).await;
        replies.push(send().await);
        let answers = Vec::from_iter(replies.iter().map(answer));
        let is_right = |answer: &(u16, String)| {
            *answer == first || DONE_BEFORE.contains(&(way.operation, &answer.1))
        };
        if !answers.contains(&first) || !answers.iter().all(is_right) {
            failures.push(format!("{}: {first:?}, but {answers:?}", way.title()));
        }
        // A raised label hides the bucket from its witness.
        if way.operation != "PutBucketLabel" {
            let (wanted, found) = (visible(&site, &once).await, visible(&site, &often).await);
            assert_eq!(found, wanted, "after {}: {failures:#?}", way.title());
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

fn answer(reply: &Reply) -> (u16, String) {
    (reply.status, reply.code())
}

/// What readers see of a scene, without ids and times.
async fn visible(site: &Site, scene: &Scene) -> Vec<String> {
    let mut seen = Vec::new();
    let looks: [(_, Way); 7] = [
        (&site.witness, step("GET /{b}")),
        (&site.witness, step("GET /{b}-in")),
        (&site.witness, step("GET /{b}--v3")),
        (&site.witness, step("GET /{b}/shut/parts?uploadId={parts}")),
        (&site.witness, step("GET /{b}/shut/b?tagging")),
        (&scene.guest, step("GET /{b}-out")),
        (&scene.guest, step("GET /{b}-out/parts?uploadId={out}")),
    ];
    for (person, look) in looks {
        let reply = scene.send(person, &look, None).await;
        let elements = ["Code", "Key", "PartNumber", "ETag", "Size", "Value"];
        let texts = elements.map(|name| reply.all(name));
        seen.push(format!("{}: {texts:?}", look.request));
    }
    seen
}
