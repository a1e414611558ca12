//! Many objects in one request.

use crate::cluster::{FOREIGN_KEY, HIGH_KEY, OTHER_KEY, World};
use crate::wire::{Ask, Reply, ask};
use std::io::Read;
use std::net::SocketAddr;
use std::process::Command;
use tar::{Archive, Builder, EntryType, Header};

/// The name of an entry, its mark if it is missing, and its data.
pub(crate) type Entry = (String, Option<String>, Vec<u8>);

pub(crate) fn batch(lines: &str) -> Ask {
    ask("POST", "/bucket").query("batch", "").body(lines)
}

pub(crate) fn marking(lines: &str) -> Ask {
    batch(lines).header("x-strongroom-missing", "mark")
}

/// The entries of a complete answer.
pub(crate) fn entries(reply: &Reply) -> Vec<Entry> {
    assert_eq!(
        reply.status,
        200,
        "{}",
        String::from_utf8_lossy(&reply.body)
    );
    assert_eq!(reply.header("content-type"), Some("application/x-tar"));
    let (bytes, is_complete) = reply.unchunked();
    assert!(is_complete && bytes.ends_with(&[0; 1024]));
    let mut archive = Archive::new(bytes.as_slice());
    let read = archive.entries().expect("a tar").map(|entry| {
        let mut entry = entry.expect("an entry");
        let records = entry
            .pax_extensions()
            .expect("records")
            .into_iter()
            .flatten();
        let records = records.map(|record| record.expect("a record"));
        let marks: Vec<&str> = records
            .filter(|record| record.key_bytes().starts_with(b"STRONGROOM."))
            .map(|record| record.value().expect("text"))
            .collect();
        let mark = (!marks.is_empty()).then(|| marks.join(" "));
        let mut data = Vec::new();
        entry.read_to_end(&mut data).expect("data");
        let name = entry.path_bytes().into_owned();
        (String::from_utf8(name).expect("text"), mark, data)
    });
    read.collect()
}

pub(crate) fn data(length: usize) -> Vec<u8> {
    (0..length)
        .map(|at| u8::try_from(at * 7 % 251).expect("a byte"))
        .collect()
}

pub(crate) async fn put(at: SocketAddr, path: &str, body: impl Into<Vec<u8>>) -> Reply {
    let reply = ask("PUT", path).body(body).send(at).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    reply
}

/// A bucket with objects of several sizes, whose keys are their lengths.
async fn world() -> World {
    let world = World::new().await;
    let at = world.address;
    put(at, "/bucket", "").await;
    for length in SIZES {
        put(at, &format!("/bucket/{length}"), data(length)).await;
    }
    world
}

/// In the metadata, on disks, around a segment, and so long that it is streamed.
const SIZES: [usize; 6] = [0, 100, 10_240, 65_537, 1_000_000, 6_000_000];

/// The answer has the items in the order of the lines, with the bytes that a GET of each returns.
/// Method: whole objects, ranges and names, repeated in several orders, also from another bucket.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn items_come_in_order() {
    let world = world().await;
    let at = world.address;
    put(at, "/other", "").await;
    put(at, "/other/a%20b", "from the other").await;
    let (mut lines, mut expected) = (String::new(), Vec::new());
    for round in 0..40 {
        for length in SIZES {
            if length > 100_000 && round % 10 > 0 {
                continue;
            }
            let whole = data(length);
            lines.push_str(&format!("{{\"key\":\"{length}\"}}\n"));
            expected.push((length.to_string(), None, whole.clone()));
            let start = length * round / 40;
            let end = length.min(start + 5000);
            lines.push_str(&format!(
                "{{\"key\":\"{length}\",\"range\":[{start},{}],\"name\":\"é{round}\"}}\r\n",
                end - start
            ));
            expected.push((format!("é{round}"), None, whole[start..end].to_vec()));
        }
        lines.push_str("{\"bucket\":\"other\",\"key\":\"a b\"}\n\n");
        expected.push(("a b".into(), None, b"from the other".to_vec()));
    }
    let answered = entries(&batch(&lines).send(at).await);
    assert_eq!(answered.len(), expected.len());
    for (number, (answered, expected)) in answered.iter().zip(&expected).enumerate() {
        assert!(answered == expected, "{number}: {}", expected.0);
    }
}

/// A missing item fails the request with the status of a GET. With marks, only its entry is empty.
/// Method: a table of items between two that exist.
#[tokio::test]
async fn missing_items_fail_or_are_marked() {
    let world = world().await;
    let at = world.address;
    put(at, "/bucket/shard", "no tar").await;
    put(at, "/bucket/cut", &shard(&[("a", &[1; 600])])[..1000]).await;
    for (item, status, code) in [
        (r#"{"key":"none"}"#, 404, "NoSuchKey"),
        (r#"{"bucket":"none","key":"100"}"#, 404, "NoSuchBucket"),
        (
            r#"{"key":"100","version":"00000000000000000000000000000001"}"#,
            404,
            "NoSuchVersion",
        ),
        (r#"{"key":"100","range":[100,1]}"#, 416, "InvalidRange"),
        (r#"{"key":"100","range":[101,0]}"#, 416, "InvalidRange"),
        (r#"{"key":"shard","member":"a"}"#, 404, "NoSuchMember"),
        (r#"{"key":"cut","member":"a"}"#, 400, "UnreadableMember"),
        (r#"{"key":"none","member":"a"}"#, 404, "NoSuchKey"),
    ] {
        let lines = format!("{{\"key\":\"100\"}}\n{item}\n{{\"key\":\"0\"}}");
        let failed = batch(&lines).send(at).await;
        assert_eq!(
            (failed.status, failed.code().as_str()),
            (status, code),
            "{item}"
        );
        let message = failed.all("Message").concat();
        assert!(message.contains("Line 2, key "), "{item}: {message}");
        assert_eq!(message.ends_with(", member a"), item.contains("member"));
        assert!(failed.all("BucketName").is_empty(), "{item}");
        for ask in [marking(&lines), batch(&lines).query("missing", "mark")] {
            let marked = entries(&ask.send(at).await);
            assert_eq!(marked[0], ("100".into(), None, data(100)), "{item}");
            assert_eq!(marked[1].1, Some(format!("{status} {code}")), "{item}");
            assert!(marked[1].2.is_empty());
            assert_eq!(marked[2], ("0".into(), None, Vec::new()), "{item}");
        }
    }
    let wrong = batch("{\"key\":\"0\"}")
        .query("missing", "skip")
        .send(at)
        .await;
    assert_eq!(
        (wrong.status, wrong.code().as_str()),
        (400, "InvalidArgument")
    );
}

/// An item that is found missing after the answer has begun breaks the connection, so that nobody takes the answer for
/// complete. So does an object whose disks are lost.
/// Method: a missing item behind the thousand that are looked up first; then objects without disks.
#[tokio::test]
async fn late_failures_break_the_connection() {
    let world = world().await;
    let at = world.address;
    let lines = format!(
        "{}{{\"key\":\"none\"}}\n",
        "{\"key\":\"100\"}\n".repeat(1500)
    );
    let reply = batch(&lines).send(at).await;
    assert_eq!(reply.status, 200);
    let (bytes, is_complete) = reply.unchunked();
    assert!(!is_complete && bytes.len() <= 1500 * 1024);
    assert_eq!(entries(&marking(&lines).send(at).await).len(), 1501);

    world.disks.lose_everything();
    let reply = batch("{\"key\":\"10240\"}").send(at).await;
    assert_eq!(reply.status, 503, "{}", reply.text());
    let lines = format!(
        "{}{{\"key\":\"10240\"}}\n",
        "{\"key\":\"100\"}\n".repeat(100)
    );
    let reply = batch(&lines).send(at).await;
    assert!(reply.status == 200 && !reply.unchunked().1);
}

/// To a caller, what it may not read does not exist, in every byte of the answer.
/// Method: items that a neighbour may not read, each beside one that does not exist, under several policies; then
/// buckets of another tenant and above the caller's label.
#[tokio::test]
async fn unreadable_items_do_not_exist() {
    let world = world().await;
    let at = world.address;
    put(at, "/bucket/open/a", "open").await;
    put(at, "/bucket/shut/a", "shut").await;
    for (key, bucket) in [(HIGH_KEY, "high"), (FOREIGN_KEY, "foreign")] {
        for path in [format!("/{bucket}"), format!("/{bucket}/a")] {
            let mut put = ask("PUT", path);
            put.access_key = key.into();
            assert_eq!(put.send(at).await.status, 200);
        }
    }
    let statement = |action: &str, condition: &str| {
        format!(
            r#"{{"Statement": [{{"Effect": "Allow", "Principal": {{"AWS": "000000000001"}}, "Action": "{action}",
                "Resource": "arn:aws:s3:::bucket/open/*" {condition}}}, {{"Effect": "Allow", "Principal":
                {{"AWS": "000000000001"}}, "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bucket"}}]}}"#
        )
    };
    let by_tag = r#", "Condition": {"StringEquals": {"s3:ExistingObjectTag/class": "open"}}"#;
    for (policy, is_open) in [
        (None, false),
        (Some(statement("s3:GetObject", "")), true),
        (Some(statement("s3:GetObjectVersion", "")), false),
        (Some(statement("s3:GetObject", by_tag)), false),
    ] {
        if let Some(policy) = &policy {
            let set = ask("PUT", "/bucket")
                .query("policy", "")
                .body(policy.as_str());
            assert_eq!(set.send(at).await.status, 204);
        }
        let send = async |item: &str, marks: bool| {
            let mut ask = if marks { marking(item) } else { batch(item) };
            ask.access_key = OTHER_KEY.into();
            ask.send(at).await
        };
        let open = send(r#"{"key":"open/a"}"#, false).await;
        assert_eq!(open.status == 200, is_open, "{policy:?}");
        for (hidden, absent) in [
            (
                r#"{"key":"shut/a","name":"n"}"#,
                r#"{"key":"shut/b","name":"n"}"#,
            ),
            (
                r#"{"key":"shut/a","name":"n","range":[9,1]}"#,
                r#"{"key":"shut/b","name":"n","range":[9,1]}"#,
            ),
            (
                r#"{"key":"shut/a","name":"n","member":"x"}"#,
                r#"{"key":"shut/b","name":"n","member":"x"}"#,
            ),
            (
                r#"{"key":"shut/a","name":"n","version":"null"}"#,
                r#"{"key":"shut/b","name":"n","version":"null"}"#,
            ),
            (
                r#"{"bucket":"high","key":"a","name":"n"}"#,
                r#"{"bucket":"none","key":"a","name":"n"}"#,
            ),
            (
                r#"{"bucket":"foreign","key":"a","name":"n"}"#,
                r#"{"bucket":"none","key":"a","name":"n"}"#,
            ),
        ] {
            let marked = (send(hidden, true).await, send(absent, true).await);
            assert_eq!(marked.0.status, 200);
            assert!(marked.0.body == marked.1.body, "{hidden}");
            let failed = (send(hidden, false).await, send(absent, false).await);
            let outcome = |reply: &Reply| (reply.status, reply.code());
            assert_eq!(outcome(&failed.0), outcome(&failed.1), "{hidden}");
            assert_eq!(failed.0.status, 404, "{hidden}");
        }
    }
}

/// Wrong and too long lists are refused before anything is read, and the message names the line or the limit.
#[tokio::test]
async fn wrong_lists_are_refused() {
    let world = world().await;
    let at = world.address;
    let line = "{\"key\":\"0\"}\n";
    for (lines, code, about) in [
        (String::new(), "InvalidRequest", "no lines"),
        (
            format!("{line}{{\"ky\":\"0\"}}"),
            "InvalidRequest",
            "Line 2",
        ),
        (line.repeat(100_001), "InvalidRequest", "100000 lines"),
        (" ".repeat((16 << 20) + 1), "EntityTooLarge", "16 MiB"),
    ] {
        let reply = batch(&lines).send(at).await;
        assert_eq!((reply.status, reply.code().as_str()), (400, code));
        let message = reply.all("Message").concat();
        assert!(message.contains(about), "{message}");
    }
    let unsigned = batch(line).unsigned(at);
    let reply = crate::wire::exchange(at, unsigned.as_bytes(), line.as_bytes()).await;
    assert_eq!(reply.status, 403);
}

fn shard(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = Builder::new(Vec::new());
    for (name, data) in members {
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Regular);
        header.set_size(data.len() as u64);
        header.set_mode(0o644);
        tar.append_data(&mut header, name, *data).expect("written");
    }
    tar.into_inner().expect("finished")
}

/// Members of a tar shard are found by name, also after the shard was replaced, and in each of its versions.
/// Method: a shard with short and long members, replaced by one in which they lie elsewhere, in a bucket with versions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_found_in_each_version() {
    let world = world().await;
    let at = world.address;
    let document = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let versioning = ask("PUT", "/bucket").query("versioning", "").body(document);
    assert_eq!(versioning.send(at).await.status, 200);
    let long = data(9_000_000);
    let first = shard(&[
        ("a.jpg", b"one"),
        ("long", &long),
        ("b.jpg", b""),
        ("a.jpg", b"two"),
    ]);
    let second = shard(&[("new", b"new"), ("./a.jpg", b"three")]);
    let lines = "{\"key\":\"shard\",\"member\":\"a.jpg\"}\n{\"key\":\"shard\",\"member\":\"b.jpg\"}\n\
                 {\"key\":\"shard\",\"member\":\"long\"}\n{\"key\":\"shard\",\"member\":\"new\"}\n";
    let old = put(at, "/bucket/shard", first).await;
    let old = old
        .header("x-amz-version-id")
        .expect("a version")
        .to_owned();
    let found = |data: &[u8]| (None, data.to_vec());
    let missing = || (Some("404 NoSuchMember".to_owned()), Vec::new());
    let before = [found(b"two"), found(b""), found(&long), missing()];
    let after = [found(b"three"), missing(), missing(), found(b"new")];
    let read = async |lines: &str| -> Vec<(Option<String>, Vec<u8>)> {
        let read = entries(&marking(lines).send(at).await).into_iter();
        read.map(|(_, mark, data)| (mark, data)).collect()
    };
    for _ in 0..2 {
        assert!(read(lines).await == before);
    }
    put(at, "/bucket/shard", second).await;
    for _ in 0..2 {
        assert!(read(lines).await == after);
    }
    let old = lines.replace("\"key\"", &format!("\"version\":\"{old}\",\"key\""));
    assert!(read(&old).await == before);
    assert_eq!(ask("DELETE", "/bucket/shard").send(at).await.status, 204);
    let deleted = read(lines).await;
    assert!(
        deleted
            .iter()
            .all(|(mark, _)| mark.as_deref() == Some("404 NoSuchKey"))
    );
    assert!(read(&old).await == before);
}

/// An item with an ETag is read only from an object that has it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn items_are_bound_to_their_etag() {
    let world = world().await;
    let at = world.address;
    let first = put(at, "/bucket/a", "first").await;
    let etag = first.header("etag").expect("an ETag");
    let line = format!("{{\"key\":\"a\",\"range\":[0,2],\"etag\":{etag}}}");
    assert_eq!(entries(&batch(&line).send(at).await)[0].2, b"fi");
    put(at, "/bucket/a", "second").await;
    let refused = batch(&line).send(at).await;
    assert_eq!(refused.status, 412);
    assert!(refused.text().contains("key a"), "{}", refused.text());
}

/// An item with an identity is read only from that data set version, also while the gateway recalls an earlier one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn items_are_bound_to_their_data_set_version() {
    let world = world().await;
    let at = world.address;
    let mut identities = Vec::new();
    for _ in 0..2 {
        let version = async |method| ask(method, "/bucket").query("dataset", "v1").send(at).await;
        assert_eq!(version("PUT").await.status, 200);
        let listed = ask("GET", "/bucket--v1").send(at).await;
        let identity = listed.header("x-strongroom-dataset-identity");
        identities.insert(0, identity.expect("an identity").to_owned());
        for (age, identity) in identities.iter().enumerate() {
            for (bucket, fits) in [("bucket--v1", age == 0), ("bucket", false)] {
                let line =
                    format!(r#"{{"bucket":"{bucket}","key":"100","identity":"{identity}"}}"#);
                let (_, mark, _) = entries(&marking(&line).send(at).await).remove(0);
                assert_eq!(
                    mark.as_deref(),
                    (!fits).then_some("404 NoSuchBucket"),
                    "{line}"
                );
            }
        }
        assert!(version("DELETE").await.status < 300);
    }
}

/// The table that the Python package writes gives the members of its shard. Any other table is an error that names the
/// shard. Method: the golden table, which is whole, cut, damaged, or beside another shard.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_found_by_a_stored_table() {
    const SHARD: &[u8] = include_bytes!("../../../python/tests/golden/index/0.tar");
    const TABLE: &[u8] = include_bytes!("../../../python/tests/golden/index/_0.tar.srindex");
    let world = world().await;
    let at = world.address;
    let line = |key: &str, member: &str| format!("{{\"key\":\"{key}\",\"member\":\"{member}\"}}");
    put(at, "/bucket/whole", SHARD).await;
    put(at, "/bucket/_whole.srindex", TABLE).await;
    for (member, mark, data) in [
        ("patient-a.txt", None, "one"),
        ("./patient-b.lnk", None, "one"),
        ("patient-a.cls", None, ""),
        ("README", None, "text"),
        ("dangling", Some("400 UnreadableMember"), ""),
        ("absent", Some("404 NoSuchMember"), ""),
    ] {
        let found = entries(&marking(&line("whole", member)).send(at).await).remove(0);
        assert_eq!((found.1.as_deref(), &found.2[..]), (mark, data.as_bytes()));
    }
    let mut damaged = TABLE.to_vec();
    damaged[2000] ^= 1;
    let other = shard(&[("README", b"other")]);
    for (key, shard, table) in [
        ("whole", &other[..], TABLE),
        ("cut", SHARD, &TABLE[..TABLE.len() - 1]),
        ("empty", SHARD, &[]),
        ("damaged", SHARD, &damaged),
    ] {
        put(at, &format!("/bucket/{key}"), shard).await;
        put(at, &format!("/bucket/_{key}.srindex"), table).await;
        let refused = batch(&line(key, "README")).send(at).await;
        assert_eq!(refused.status, 409, "{key}");
        assert!(refused.text().contains(&format!("key {key}")), "{key}");
        let path = format!("/bucket/_{key}.srindex");
        assert_eq!(ask("DELETE", &path).send(at).await.status, 204);
        assert_eq!(batch(&line(key, "README")).send(at).await.status, 200);
    }
}

/// GNU tar and Python's `tarfile` read an answer, marks included.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn common_programs_read_the_answer() {
    let world = world().await;
    let name = format!("{}/ü.bin", "long".repeat(40));
    let lines = format!(
        "{{\"key\":\"10240\",\"name\":\"{name}\"}}\n{{\"key\":\"none\"}}\n{{\"key\":\"100\"}}\n"
    );
    let reply = marking(&lines).send(world.address).await;
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("answer.tar");
    std::fs::write(&path, reply.unchunked().0).expect("written");
    let run = |program: &str, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).arg(&path).output();
        let output = output.expect("it is installed");
        assert!(output.status.success(), "{program}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let listed = run("tar", &["--quoting-style=literal", "-tf"]);
    assert_eq!(listed, format!("{name}\nnone\n100\n"));
    let script = "import sys, tarfile\n\
                  for m in tarfile.open(sys.argv[1]): print(m.name, m.size, m.pax_headers.get('STRONGROOM.error'))";
    let read = run("python3", &["-X", "utf8", "-c", script]);
    assert_eq!(
        read,
        format!("{name} 10240 None\nnone 0 NoSuchKey\n100 100 None\n")
    );
}
