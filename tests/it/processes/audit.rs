//! The audit trail: who read what, proven.

mod on_disks;
mod readers;
mod switch;

use super::metadata::client_of;
use super::{SOON, content};
use crate::support::{self, make_bucket};
use aws_sdk_s3::Client;
use aws_sdk_s3::operation::RequestId;
use aws_smithy_http_client::Builder;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConnection, StreamOwned};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_tests::{Joined, Machines, wait_until};
use tokio::task::block_in_place;

pub(super) const AUDITED: Machines = Machines {
    apart: false,
    clocks: false,
    log_mib: None,
    keys: &["log_file_mib = 1"],
};
pub(super) const BUCKET: &str = "corpus";

pub(super) fn report(cluster: &Joined, further: &[&str]) -> Vec<Value> {
    let arguments = [&["audit", "report", "--json"], further].concat();
    let output = cluster.command(&arguments).unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The exit code of `audit verify`, and its whole output.
fn verify(cluster: &Joined) -> (Option<i32>, String) {
    let output = cluster.attempt(&["audit", "verify"]).unwrap();
    let all = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(all).unwrap())
}

fn has(rows: &[Value], fields: &[(&str, &str)]) -> bool {
    let is = |row: &Value| fields.iter().all(|(name, value)| row[name] == *value);
    rows.iter().any(is)
}

/// A gateway's refusals are recorded, with what is known of the sender: nothing but the key that it names if the
/// signature is wrong. The owner of a bucket that is hidden from a user can see who has looked for it.
/// Method: a wrong secret, a request without a signature, an object that a policy closes, and a bucket with a label above
/// the user's. Then the audit is turned off by command.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_requests_are_recorded() {
    let cluster = Joined::start_on("joined-audit-refused", AUDITED, 1, 1, 1).unwrap();
    let keys = cluster.credentials().unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    let url = format!("http://{}", cluster.gateway.address("s3").unwrap());
    let client_with = |key: &str, secret: &str| {
        support::client_at(url.clone(), Builder::new().build_http(), key, secret)
    };
    let made = block_in_place(|| cluster.credentials_of("steward", "level 2")).unwrap();
    let above = client_with(&made.access_key, &made.secret_key);
    make_bucket(&above, "plans").await;
    let policy = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*",
        "Action":"s3:GetObject","Resource":"arn:aws:s3:::corpus/closed"}]}"#;
    let set = client.put_bucket_policy().bucket(BUCKET).policy(policy);
    set.send().await.unwrap();

    let get = async |client: &Client, bucket, key| {
        let read = client.get_object().bucket(bucket).key(key).send().await;
        read.unwrap_err();
    };
    get(&client_with(&keys.access_key, "guessed"), BUCKET, "large").await;
    get(&client, BUCKET, "closed").await;
    get(&client, "plans", "x").await;
    get(&client, "missing", "x").await;
    support::put(&client, BUCKET, "shared", content(2 << 20))
        .await
        .unwrap();
    let again = client.put_object().bucket(BUCKET).key("shared");
    again.if_none_match("*").send().await.unwrap_err();
    let copy = |source| {
        client
            .copy_object()
            .bucket(BUCKET)
            .key("copy")
            .copy_source(source)
            .send()
    };
    copy("corpus/closed").await.unwrap_err();
    copy("plans/y").await.unwrap_err();
    copy("corpus/shared").await.unwrap();
    let mut unsigned = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
    let ask = format!("GET /{BUCKET}/unsigned HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    unsigned.write_all(ask.as_bytes()).unwrap();
    let mut answer = String::new();
    unsigned.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");

    block_in_place(|| {
        let refusals = [
            ("not known", "GetObject", BUCKET, "unsigned", "AccessDenied"),
            (
                "not known",
                "GetObject",
                BUCKET,
                "large",
                "SignatureDoesNotMatch",
            ),
            ("steward", "GetObject", BUCKET, "closed", "AccessDenied"),
            ("steward", "GetObject", "plans", "x", "NoSuchBucket"),
            (
                "steward",
                "PutObject",
                BUCKET,
                "shared",
                "PreconditionFailed",
            ),
        ];
        let recorded = || {
            let rows = report(&cluster, &[]);
            refusals.map(|(user, operation, bucket, object, result)| {
                let facts = [
                    ("user", user),
                    ("operation", operation),
                    ("bucket", bucket),
                    ("object", object),
                    ("result", result),
                    ("address", "127.0.0.1"),
                ];
                has(&rows, &facts)
            })
        };
        wait_until("they are reported", SOON, || recorded() == [true; 5]);
        let reads = report(&cluster, &["--reads"]);
        assert!(!has(&reads, &[("operation", "PutObject")]), "{reads:#?}");
        let source = |object: &str| {
            let mut copies = reads.iter().filter(|row| row["operation"] == "CopyObject");
            let row = copies.find(|row| row["object"] == object).expect(object);
            (row["result"].as_str().unwrap(), row["bytes"].as_u64())
        };
        assert_eq!(source("closed"), ("AccessDenied", None));
        assert_eq!(source("y"), ("NoSuchBucket", None));
        assert_eq!(source("shared"), ("done", Some(2 << 20)));
        let of_key = report(&cluster, &["--user", &keys.access_key]);
        let wrong = [("result", "SignatureDoesNotMatch"), ("user", "not known")];
        assert!(has(&of_key, &wrong), "{of_key:#?}");
        let of_missing = report(&cluster, &["--dataset", "missing"]);
        assert_eq!(of_missing, [] as [Value; 0], "it exists for nobody");
        switch::two_operators_turn_it_off(&cluster);
    });
}

/// "Who has read this?" has an answer, with the user, its key, its address and the request; so have changes, refused
/// ones included, and what operators did.
/// Method: a few requests of one user, and the same facts as JSON, CSV and a table.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_says_who_did_what() {
    let cluster = Joined::start_on("joined-audit", AUDITED, 1, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    for (key, length) in [("small", 100), ("large", 300_000), ("=1+1,\"x", 10)] {
        let put = support::put(&client, BUCKET, key, content(length)).await;
        put.unwrap();
    }
    let read = client.get_object().bucket(BUCKET).key("large");
    let read = read.range("bytes=5-104").send().await.unwrap();
    let id = read.request_id().unwrap().to_owned();
    assert_eq!(read.body.collect().await.unwrap().into_bytes().len(), 100);
    let listed = client.list_objects_v2().bucket(BUCKET).prefix("sm");
    listed.send().await.unwrap();
    let missing = client.get_object().bucket(BUCKET).key("missing");
    missing.send().await.unwrap_err();
    let deleted = client.delete_object().bucket(BUCKET).key("small");
    deleted.send().await.unwrap();

    block_in_place(|| {
        let large = report(&cluster, &["--object", "corpus/large"]);
        let facts = [
            ("user", "steward"),
            ("operation", "GetObject"),
            ("address", "127.0.0.1"),
            ("result", "done"),
            ("request", id.as_str()),
        ];
        assert!(has(&large, &facts), "{large:#?}");
        let row = large.iter().find(|row| row["request"] == *id).unwrap();
        assert_eq!(
            (&row["first_byte"], &row["bytes"]),
            (&5.into(), &100.into())
        );
        assert!(row["access_key"].as_str().is_some_and(|key| key.len() > 10));

        let all = report(&cluster, &["--dataset", BUCKET, "--since", "1h"]);
        for facts in [
            [
                ("operation", "PutObject"),
                ("object", "small"),
                ("result", "done"),
            ],
            [
                ("operation", "DeleteObject"),
                ("object", "small"),
                ("result", "done"),
            ],
            [
                ("operation", "ListObjectsV2"),
                ("object", "sm"),
                ("result", "done"),
            ],
            [
                ("operation", "GetObject"),
                ("object", "missing"),
                ("result", "no such object"),
            ],
        ] {
            assert!(has(&all, &facts), "{facts:?} in {all:#?}");
        }
        assert_eq!(report(&cluster, &["--user", "nobody"]), [] as [Value; 0]);
        let keys = report(&cluster, &["--user", "operator 1"]);
        assert!(
            keys.iter()
                .any(|row| row["operation"] == "add_key" && row["caller"] == "operator 1"),
            "the operator has added a key: {keys:#?}"
        );

        let csv = cluster.command(&["audit", "report", "--csv"]).unwrap();
        let csv = String::from_utf8(csv.stdout).unwrap();
        assert!(csv.starts_with("time,user,access_key,address,operation,bucket,object,"));
        assert!(csv.contains(",\"'=1+1,\"\"x\","), "{csv}");
        let (code, text) = verify(&cluster);
        assert_eq!(code, Some(0), "{text}");
        assert!(text.contains("whole"), "{text}");
    });
    readers::a_request_is_one_row_for_each_object(&cluster, &client).await;
    readers::roles_hide_no_user(&cluster, &client).await;
    readers::owners_get_their_report(&cluster).await;
    block_in_place(|| readers::auditors_get_reports(&cluster));
}

/// A syslog server that can be away.
struct Siem {
    port: u16,
    /// Its certificate, in PEM.
    certificate: String,
    messages: Arc<Mutex<Vec<String>>>,
    away: Arc<AtomicBool>,
}

impl Siem {
    fn start() -> Self {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let config = ca::provider::server_builder().with_no_client_auth();
        let config = config.with_single_cert(vec![made.cert.der().clone()], key.into());
        let config = Arc::new(config.unwrap());
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let siem = Self {
            port: socket.local_addr().unwrap().port(),
            certificate: made.cert.pem(),
            messages: Arc::default(),
            away: Arc::default(),
        };
        let (messages, away) = (Arc::clone(&siem.messages), Arc::clone(&siem.away));
        std::thread::spawn(move || {
            for stream in socket.incoming() {
                let stream = stream.unwrap();
                let wait = Some(Duration::from_millis(50));
                stream.set_read_timeout(wait).unwrap();
                let tls = ServerConnection::new(Arc::clone(&config)).unwrap();
                let mut stream = StreamOwned::new(tls, stream);
                let (mut sent, mut piece) = (Vec::new(), vec![0; 1 << 16]);
                while !away.load(Ordering::Relaxed) {
                    match stream.read(&mut piece) {
                        Ok(0) => break,
                        Ok(length) => sent.extend_from_slice(&piece[..length]),
                        Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                        Err(_) => break,
                    }
                    while let Some(message) = take_message(&mut sent) {
                        messages.lock().unwrap().push(message);
                    }
                }
            }
        });
        siem
    }

    /// What the messages say. The number of each record is in `record`.
    fn rows(&self) -> Vec<Value> {
        let messages = self.messages.lock().unwrap();
        let of_message = |message: &String| {
            let (head, text) = message.split_once("\"] ").unwrap();
            assert!(head.starts_with("<110>1 20") || head.starts_with("<108>1 20"));
            serde_json::from_str(text).unwrap()
        };
        messages.iter().map(of_message).collect()
    }
}

/// Takes a message, which follows its length, from the beginning of what was sent.
fn take_message(sent: &mut Vec<u8>) -> Option<String> {
    let space = sent.iter().position(|byte| *byte == b' ')?;
    let length: usize = std::str::from_utf8(&sent[..space])
        .unwrap()
        .parse()
        .unwrap();
    let end = space + 1 + length;
    if sent.len() < end {
        return None;
    }
    let message = sent.drain(..end).skip(space + 1).collect();
    Some(String::from_utf8(message).unwrap())
}

/// A syslog server gets every record, also those from while it was away or its connection broke.
/// Method: requests before, during and after the absence of a server here; compare the numbers of the records.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_siem_gets_every_record() {
    let mut cluster = Joined::start_on("joined-audit-syslog", AUDITED, 1, 1, 1).unwrap();
    let siem = Siem::start();
    let client = client_of(&cluster, &cluster.gateway);
    block_in_place(|| {
        let ca = cluster.folder("metadata-0").join("siem.pem");
        fs::write(&ca, &siem.certificate).unwrap();
        for line in [
            format!("audit_syslog = \"localhost:{}\"", siem.port),
            format!("audit_syslog_ca = {ca:?}"),
        ] {
            cluster.configure("metadata-0", "metadata", &line).unwrap();
        }
        let (_, server) = &mut cluster.metadata[0];
        server.kill().unwrap();
        server.start().unwrap();
    });
    make_bucket(&client, BUCKET).await;
    for (key, away) in [("é before", false), ("during", true), ("after", false)] {
        siem.away.store(away, Ordering::Relaxed);
        for _ in 0..20 {
            support::put(&client, BUCKET, key, content(100))
                .await
                .unwrap();
        }
        let has_come = || {
            let facts = [("object", key), ("user", "steward"), ("result", "begun")];
            has(&siem.rows(), &facts)
        };
        if !away {
            block_in_place(|| wait_until("records have come", SOON, has_come));
        }
    }
    let rows = siem.rows();
    let numbers: BTreeSet<u64> = rows
        .iter()
        .map(|row| row["record"].as_u64().unwrap())
        .collect();
    let (first, last) = (*numbers.first().unwrap(), *numbers.last().unwrap());
    assert_eq!(numbers.len() as u64, last - first + 1, "{numbers:?}");
    assert!(has(&rows, &[("object", "during"), ("result", "begun")]));
    assert!(
        has(&rows, &[("operation", "commit_object"), ("result", "done")]),
        "{rows:#?}"
    );
}

/// Reads objects until it is stopped. Returns the ids of all requests that were answered.
async fn read_on(client: Client, stop: Arc<AtomicBool>, count: Arc<AtomicU64>) -> BTreeSet<String> {
    let mut answered = BTreeSet::new();
    while !stop.load(Ordering::Relaxed) {
        let read = client.get_object().bucket(BUCKET).key("small").send().await;
        match read {
            Ok(read) => {
                answered.insert(read.request_id().unwrap().to_owned());
                count.fetch_add(1, Ordering::Relaxed);
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    answered
}

/// `kill -9` at any moment leaves trails that are whole, and no answered read lacks its record, also after its server
/// was removed. A lost server can be removed, and reports name it.
/// Method: reads all the time while each of three metadata servers is killed in turn, and the leader is removed; compare
/// the ids of the requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kills_lose_no_record_of_an_answered_read() {
    let mut cluster = Joined::start_on("joined-audit-kill", AUDITED, 3, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    let put = support::put(&client, BUCKET, "small", content(100)).await;
    put.unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let count = Arc::new(AtomicU64::new(0));
    let readers: Vec<_> = (0..4)
        .map(|_| {
            let reads = read_on(client.clone(), Arc::clone(&stop), Arc::clone(&count));
            tokio::spawn(reads)
        })
        .collect();
    block_in_place(|| {
        for (round, pause) in [200, 237, 274, 311, 348, 385].into_iter().enumerate() {
            let (_, server) = &mut cluster.metadata[round % 3];
            server.kill().unwrap();
            std::thread::sleep(Duration::from_millis(pause));
            server.start().unwrap();
            let before = count.load(Ordering::Relaxed);
            wait_until("reads go on", SOON, || {
                count.load(Ordering::Relaxed) > before + 10
            });
        }
        wait_until("all servers answer", SOON, || verify(&cluster).0 == Some(0));
        let new = cluster.join_metadata().unwrap().to_string();
        cluster.command(&["metadata", "add", &new]).unwrap();
        let (leader, mut server) = cluster.metadata.remove(cluster.leader().unwrap());
        let leader = leader.to_string();
        cluster.command(&["metadata", "remove", &leader]).unwrap();
        server.kill().unwrap();
    });
    stop.store(true, Ordering::Relaxed);
    let mut answered = BTreeSet::new();
    for reader in readers {
        answered.append(&mut reader.await.unwrap());
    }
    assert!(answered.len() > 50, "{} reads", answered.len());
    block_in_place(|| {
        let (code, text) = verify(&cluster);
        assert_eq!(code, Some(0), "{text}");
        assert!(
            text.matches("whole").count() == 4 && !text.contains("not covered"),
            "{text}"
        );
        let rows = report(&cluster, &["--object", "corpus/small"]);
        let recorded: BTreeSet<&str> = rows
            .iter()
            .filter_map(|row| row["request"].as_str())
            .collect();
        let missing: Vec<_> = answered
            .iter()
            .filter(|id| !recorded.contains(id.as_str()))
            .collect();
        assert_eq!(missing, [] as [&String; 0], "of {}", answered.len());

        let owner = cluster.credentials().unwrap();
        let follower = (cluster.leader().unwrap() + 1) % 3;
        let (lost, mut server) = cluster.metadata.remove(follower);
        server.kill().unwrap();
        let gap = format!("not covered: server {lost}, from ");
        let (code, text) = verify(&cluster);
        assert!(
            code == Some(1) && text.contains(&gap) && text.contains("does not answer"),
            "{text}"
        );
        let owners = readers::report_with_key(&cluster, &owner, "corpus/small");
        let errors = String::from_utf8_lossy(&owners.stderr);
        assert!(
            owners.status.code() == Some(1) && errors.contains(&gap),
            "{errors}"
        );
        cluster
            .command(&["metadata", "remove", &lost.to_string()])
            .unwrap();
        let (code, text) = verify(&cluster);
        assert!(
            code == Some(0) && text.contains("MISSING") && text.contains(&gap),
            "{text}"
        );
        let named = |further: &[&str]| {
            let arguments = [&["audit", "report", "--csv"], further].concat();
            let output = cluster.command(&arguments).unwrap();
            String::from_utf8(output.stderr).unwrap().contains(&gap)
        };
        assert!(named(&["--object", "corpus/small"]) && !named(&["--since", "0m"]));
    });
}

/// Whoever owns all metadata servers can put log and trail back to an earlier day together. A checkpoint that was kept
/// elsewhere shows it, and cannot be changed.
/// Method: copy the only server's folder, take a checkpoint after more requests, and start the server from the copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kept_checkpoint_finds_a_rewritten_trail() {
    let mut cluster = Joined::start_on("joined-audit-checkpoint", AUDITED, 1, 1, 1).unwrap();
    let [home, copy, kept] = ["metadata-0", "copy", "kept.json"].map(|name| cluster.folder(name));
    block_in_place(|| {
        cluster.metadata[0].1.stop().unwrap();
        let copied = Command::new("cp").arg("-a").args([&home, &copy]).status();
        assert!(copied.unwrap().success());
        cluster.metadata[0].1.start().unwrap();
        // The gateway may learn of the new term during the call, and then does not know its outcome.
        wait_until("the user is added", SOON, || {
            cluster.attempt(&["user", "add", "intruder"]).unwrap();
            let users = cluster.attempt(&["user", "ls"]).unwrap();
            String::from_utf8_lossy(&users.stdout).contains("intruder")
        });
        let checkpoint = cluster.command(&["audit", "verify", "--json"]).unwrap();
        let checkpoint = String::from_utf8(checkpoint.stdout).unwrap();
        let verify_by = |cluster: &Joined, text: &str| {
            fs::write(&kept, text).unwrap();
            let arguments = ["audit", "verify", "--earlier", kept.to_str().unwrap()];
            String::from_utf8(cluster.attempt(&arguments).unwrap().stderr).unwrap()
        };
        let saved = format!("\u{feff}{}", checkpoint.replace('\n', "\r\n"));
        assert_eq!(verify_by(&cluster, &saved), "");
        let forged = checkpoint.replace(r#"audit_records\":"#, r#"audit_records\":1"#);
        let refused = verify_by(&cluster, &forged);
        assert!(refused.contains("does not belong to the text"), "{refused}");

        cluster.metadata[0].1.stop().unwrap();
        fs::remove_dir_all(&home).unwrap();
        fs::rename(&copy, &home).unwrap();
        cluster.metadata[0].1.start().unwrap();
        assert_eq!(
            verify(&cluster).0,
            Some(0),
            "the cluster agrees with itself"
        );
        let found = verify_by(&cluster, &checkpoint);
        assert!(
            found.contains("is not intact: server 1, record "),
            "{found}"
        );
    });
}

/// Whoever owns a server's disk and the data disks cannot change its trail, remove a part of it, or cut it off unnoticed.
/// An incremental verification does not read the first file again.
/// Method: the disks get the first file's records twice, as pieces and as the finished file. Remove the pieces, change
/// all replicas of the file, and put them back. Then stop the server, and remove its last file.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tampering_with_the_trail_is_found() {
    let mut cluster = Joined::start_on("joined-audit-tamper", AUDITED, 1, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    block_in_place(|| {
        let folder = cluster.folder("metadata-0").join("audit");
        let files = || -> Vec<PathBuf> {
            let entries = fs::read_dir(&folder).unwrap();
            let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
            files.retain(|path| path.to_string_lossy().contains("/trail-"));
            files.sort();
            files
        };
        on_disks::await_copy(&cluster);
        // The next run begins another file. The stop has noted the end of this one in the log.
        for _ in 0..2 {
            cluster.metadata[0].1.stop().unwrap();
            cluster.metadata[0].1.start().unwrap();
            assert_eq!(verify(&cluster).0, Some(0));
        }
        wait_until("the finished files have left", SOON, || files().len() == 1);
        let mut first = on_disks::parts(&cluster, 0..2);
        first.retain(|(name, _)| name.file == "server-1/trail-00000001");
        let whole = fs::read(&first[0].1).unwrap();
        let write = |bytes: &[u8]| first.iter().for_each(|it| fs::write(&it.1, bytes).unwrap());
        let kept = cluster.folder("kept.json");
        let verified = cluster.command(&["audit", "verify", "--json"]).unwrap();
        fs::write(&kept, verified.stdout).unwrap();
        let said = |arguments: &[&str]| {
            let output = cluster.command(&[&["audit"], arguments].concat()).unwrap();
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
        };
        // A report reads the segment with the anchor in any case.
        wait_until("a report skips the first file", SOON, || {
            said(&["report", "--user", "nobody"]).contains("The servers' index says that")
        });
        let text = said(&["report", "--user", "nobody", "--full"]);
        assert!(text.contains("checked: all "), "{text}");

        let text = said(&[
            "verify",
            "--incremental",
            "--earlier",
            kept.to_str().unwrap(),
        ]);
        assert!(
            text.contains("were verified earlier") && !text.contains("; 0 were"),
            "{text}"
        );
        let mut changed = whole.clone();
        changed[4096 + 100] ^= 1;
        // The pieces of an earlier run stay for a minute, and are a second copy of its records.
        let mut pieces = on_disks::parts(&cluster, 0..2);
        pieces.retain(|(name, _)| name.file.starts_with("server-1/tail-00000001-"));
        for (_, path) in pieces {
            // The server may have removed it just now.
            drop(fs::remove_file(path));
        }
        write(&changed);
        let (code, text) = verify(&cluster);
        assert_eq!(code, Some(1), "{text}");
        assert!(
            text.contains("NOT WHOLE") && text.contains("record 1: records are missing"),
            "{text}"
        );
        write(&whole);
        assert_eq!(verify(&cluster).0, Some(0));

        cluster.metadata[0].1.stop().unwrap();
        fs::remove_file(files().last().unwrap()).unwrap();
        cluster.metadata[0].1.start().unwrap();
        let (code, text) = verify(&cluster);
        assert_eq!(code, Some(1), "{text}");
    });
}
