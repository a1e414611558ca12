//! The archive of audit records: locked Parquet files in a bucket of the cluster.

use super::audit::{AUDITED, BUCKET, report};
use super::metadata::client_of;
use super::{SOON, content};
use crate::support::{self, make_bucket};
use aws_sdk_s3::Client;
use aws_sdk_s3::operation::RequestId;
use aws_smithy_http_client::Builder;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use strongroom_tests::{Joined, wait_until};
use tokio::task::block_in_place;

const ARCHIVE: &str = "audit";

/// The rows of all files, without their times.
async fn archived(auditor: &Client) -> Vec<Value> {
    let Ok(listed) = auditor.list_objects_v2().bucket(ARCHIVE).send().await else {
        return Vec::new();
    };
    let mut rows = Vec::new();
    for object in listed.contents() {
        let file = auditor
            .get_object()
            .bucket(ARCHIVE)
            .key(object.key().unwrap());
        let file = file.send().await.unwrap().body.collect().await.unwrap();
        let file = SerializedFileReader::new(file.into_bytes()).unwrap();
        for row in file.get_row_iter(None).unwrap() {
            let fields = row.unwrap().into_columns().into_iter();
            let fields = fields.filter_map(|(name, field)| match field {
                Field::Str(text) => Some((name, text.into())),
                Field::Long(number) => Some((name, number.into())),
                Field::Null => Some((name, Value::Null)),
                Field::TimestampMillis(_) => None,
                other => panic!("{name} is {other:?}"),
            });
            rows.push(fields.collect::<Map<_, _>>().into());
        }
    }
    rows
}

/// Waits until the rows of the archive are complete.
async fn archived_once(auditor: &Client, is_complete: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let began = Instant::now();
    loop {
        let rows = archived(auditor).await;
        if is_complete(&rows) {
            return rows;
        }
        assert!(began.elapsed() < SOON, "incomplete: {rows:#?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Reads an object, and waits until the archive has that request.
async fn read_until_archived(client: &Client, auditor: &Client) -> Vec<Value> {
    let read = client.get_object().bucket(BUCKET).key("é").send().await;
    let id = read.unwrap().request_id().unwrap().to_owned();
    archived_once(auditor, |rows| rows.iter().any(|row| row["request"] == *id)).await
}

/// Kills a metadata server and starts it again.
fn restart(cluster: &mut Joined, at: usize) {
    let (_, server) = &mut cluster.metadata[at];
    server.kill().unwrap();
    server.start().unwrap();
}

/// Turns the archive on for all metadata servers. Its user has no key yet. Servers after the first `hurried` ones write
/// a file only every hour.
fn turn_on(cluster: &mut Joined, hurried: usize) {
    let gateway = cluster.gateway.address("s3-tls").unwrap();
    let lines = format!(
        "audit_archive = \"https://{gateway}/{ARCHIVE}\"\naudit_archive_user = \"auditor\""
    );
    cluster.command(&["user", "add", "auditor"]).unwrap();
    for at in 0..cluster.metadata.len() {
        let name = format!("metadata-{at}");
        cluster.configure(&name, "metadata", &lines).unwrap();
        if at < hurried {
            cluster.metadata[at].1.set("STRONGROOM_TEST_ARCHIVE", "1");
        }
        restart(cluster, at);
    }
}

/// Makes a key for the archive's user, and a client with it.
fn new_auditor(cluster: &Joined) -> Client {
    let key = cluster.credentials_of("auditor", "level 2").unwrap();
    let url = format!("http://{}", cluster.gateway.address("s3").unwrap());
    let connector = Builder::new().build_http();
    support::client_at(url, connector, &key.access_key, &key.secret_key)
}

/// The archive has what a report has, each record once: also those from before it existed, from while it could not be
/// written, and from before a kill. Nobody removes its files, and nobody below its label sees them.
/// Method: another user has a lower bucket with its name; turn it on before its user has a key;
/// kill the metadata server between two reads; compare with the report.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_has_every_record_once() {
    let mut cluster = Joined::start_on("joined-audit-archive", AUDITED, 1, 1, 1).unwrap();
    block_in_place(|| cluster.serve_tls()).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    make_bucket(&client, ARCHIVE).await;
    support::put(&client, BUCKET, "é", content(100))
        .await
        .unwrap();
    let auditor = block_in_place(|| {
        turn_on(&mut cluster, 1);
        wait_until("the failure is shown", SOON, || {
            let failing = cluster.metadata_metric(0, "strongroom_audit_export_failing");
            failing.is_ok_and(|failing| failing == 1.0)
        });
        // The line is written after the metric is set.
        let warnings = || cluster.log_lines("has no active access key").unwrap();
        wait_until("the failure is logged", SOON, || warnings() > 0);
        assert_eq!(warnings(), 1);
        new_auditor(&cluster)
    });
    read_until_archived(&client, &auditor).await;
    block_in_place(|| restart(&mut cluster, 0));
    let mut rows = read_until_archived(&client, &auditor).await;

    let mut numbers = BTreeSet::new();
    for row in &mut rows {
        let number = row.as_object_mut().unwrap().remove("record").unwrap();
        assert!(numbers.insert(number.as_u64()), "{number} is there twice");
    }
    // A report has no row for the data keys of a request.
    let is_compared = |row: &Value| row["bucket"] == BUCKET && row["call"] != "issue_blobs";
    rows.retain(is_compared);
    let mut reported = block_in_place(|| report(&cluster, &["--dataset", BUCKET]));
    reported.retain(is_compared);
    for row in &mut reported {
        row.as_object_mut().unwrap().remove("time");
    }
    let texts = |rows: &[Value]| rows.iter().map(Value::to_string).collect::<BTreeSet<_>>();
    assert!(reported.len() >= 4, "{reported:#?}");
    assert_eq!(texts(&rows), texts(&reported));

    let versions = auditor.list_object_versions().bucket(ARCHIVE).send().await;
    let file = versions.unwrap().versions.unwrap().remove(0);
    let removal = auditor.delete_object().bucket(ARCHIVE).set_key(file.key);
    let removal = removal
        .set_version_id(file.version_id)
        .bypass_governance_retention(true);
    let refused = support::refusal(removal.send().await.unwrap_err());
    assert!(refused.is(403, "AccessDenied"), "{refused:?}");
    let hidden = client.list_objects_v2().bucket(ARCHIVE).send().await;
    assert_eq!(hidden.unwrap().contents(), [], "it is the lower bucket");
}

/// Followers archive their records, too. A server that is removed does so before it leaves.
/// Method: each of three servers has recorded its own starts; the archive must get those of all.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_archive_their_records() {
    let mut cluster = Joined::start_on("joined-audit-followers", AUDITED, 3, 1, 1).unwrap();
    let auditor = block_in_place(|| {
        cluster.serve_tls().unwrap();
        turn_on(&mut cluster, 2);
        wait_until("a server leads", SOON, || cluster.leader().is_ok());
        let auditor = new_auditor(&cluster);
        let last = cluster.metadata[2].0.to_string();
        cluster.command(&["metadata", "remove", &last]).unwrap();
        cluster.metadata[2].1.kill().unwrap();
        auditor
    });
    let servers: BTreeSet<u64> = cluster.metadata.iter().map(|(id, _)| *id).collect();
    archived_once(&auditor, |rows| {
        let starts = rows.iter().filter(|row| row["operation"] == "audit_on");
        let started = starts.filter_map(|row| row["server"].as_u64());
        started.collect::<BTreeSet<_>>() == servers
    })
    .await;
}
