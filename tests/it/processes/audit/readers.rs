//! Who gets which report: parts of `the_audit_says_who_did_what`, on its cluster.

use super::{BUCKET, has, report};
use crate::accounts::Key;
use crate::roles::{call, with_session};
use crate::support;
use aws_sdk_s3::Client;
use aws_sdk_s3::operation::RequestId;
use aws_sdk_s3::types::{Delete, ObjectIdentifier};
use aws_smithy_http_client::Builder;
use serde_json::Value;
use std::fs;
use std::process::{Command, Output};
use strongroom_tests::{Credentials, Joined, place};
use tokio::task::block_in_place;

/// The operation, object and access of each row.
fn summary(rows: &[Value]) -> Vec<String> {
    let text = |row: &Value| {
        let fields = ["operation", "object", "access"].map(|name| row[name].as_str().unwrap());
        fields.join(" ")
    };
    let mut rows: Vec<String> = rows.iter().map(text).collect();
    rows.sort();
    rows
}

/// A copy is a read of its source and a change of its target, and each object of a request has one row.
pub(super) async fn a_request_is_one_row_for_each_object(cluster: &Joined, client: &Client) {
    let copy = client.copy_object().bucket(BUCKET).key("copy");
    let copied = copy.copy_source("corpus/large").send().await.unwrap();
    let object = ObjectIdentifier::builder().key("copy").build().unwrap();
    let objects = Delete::builder().objects(object).build().unwrap();
    let deleted = client.delete_objects().bucket(BUCKET).delete(objects);
    let deleted = deleted.send().await.unwrap();
    block_in_place(|| {
        let of = |request: Option<&str>, further: &[&str]| {
            let mut rows = report(cluster, further);
            rows.retain(|row| row["request"] == *request.unwrap());
            summary(&rows)
        };
        let (source, target) = ("CopyObject large read", "CopyObject copy change");
        assert_eq!(of(copied.request_id(), &[]), [target, source]);
        assert_eq!(of(copied.request_id(), &["--reads"]), [source]);
        assert_eq!(of(deleted.request_id(), &[]), ["DeleteObjects copy change"]);
        assert_eq!(report(cluster, &["--until", "1h"]), [] as [Value; 0]);
    });
}

/// `--user` finds what a user has read through a role.
pub(super) async fn roles_hide_no_user(cluster: &Joined, client: &Client) {
    let file = cluster.folder("iam.json");
    let policy = r#"{"Statement":{"Effect":"Allow","Action":"iam:*","Resource":"*"}}"#;
    fs::write(&file, policy).unwrap();
    let made = block_in_place(|| {
        cluster.command(&["user", "add", "ada"]).unwrap();
        let set = [
            "user",
            "policy",
            "set",
            "ada",
            "all",
            file.to_str().unwrap(),
        ];
        cluster.command(&set).unwrap();
        cluster.credentials_of("ada", "level 0").unwrap()
    });
    let (id, secret) = (made.access_key, made.secret_key);
    let (key, at) = (Key { id, secret }, cluster.gateway.address("s3").unwrap());
    let identity = call(at, &key, "sts", &[("Action", "GetCallerIdentity")]).await;
    let account = identity.all("Account").concat();
    let trust = format!(
        r#"{{"Statement":{{"Effect":"Allow","Action":"sts:AssumeRole",
        "Principal":{{"AWS":"arn:aws:iam::{account}:user/ada"}}}}}}"#
    );
    let read = r#"{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}}"#;
    let role = ("RoleName", "trainer");
    let create = [
        ("Action", "CreateRole"),
        role,
        ("AssumeRolePolicyDocument", &trust),
    ];
    let allow = [
        ("Action", "PutRolePolicy"),
        role,
        ("PolicyName", "read"),
        ("PolicyDocument", read),
    ];
    for parameters in [&create[..], &allow] {
        let answer = call(at, &key, "iam", parameters).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
    }
    let arn = format!("arn:aws:iam::{account}:role/trainer");
    let assume = [
        ("Action", "AssumeRole"),
        ("RoleArn", &arn),
        ("RoleSessionName", "job"),
    ];
    let session = with_session(client, &call(at, &key, "sts", &assume).await);
    let read = session.get_object().bucket(BUCKET).key("large").send();
    read.await.unwrap();
    let rows = block_in_place(|| report(cluster, &["--user", "ada", "--reads"]));
    assert_eq!(summary(&rows), ["GetObject large read"]);
    assert!(
        has(&rows, &[("user", "trainer/job"), ("via", "ada")]),
        "{rows:#?}"
    );
}

fn url(cluster: &Joined) -> String {
    format!("http://{}", cluster.gateway.address("s3").unwrap())
}

/// Asks for the reads of an object, without a connection file.
pub(super) fn report_with_key(cluster: &Joined, key: &Credentials, object: &str) -> Output {
    let mut command = Command::new(place::program().unwrap());
    command.args(["audit", "report", "--object", object, "--reads", "--json"]);
    command.current_dir(cluster.folder("")).env_clear();
    command.env("AWS_ENDPOINT_URL", url(cluster));
    command.env("AWS_ACCESS_KEY_ID", &key.access_key);
    command.env("AWS_SECRET_ACCESS_KEY", &key.secret_key);
    command.output().unwrap()
}

/// The owner of a bucket gets its report with an access key, without readers above that key. Nobody else gets it.
pub(super) async fn owners_get_their_report(cluster: &Joined) {
    let keys = [
        ("steward", "level 0"),
        ("steward", "level 2"),
        ("ada", "level 2"),
    ];
    let [low, high, other] =
        block_in_place(|| keys.map(|(user, label)| cluster.credentials_of(user, label).unwrap()));
    let connector = Builder::new().build_http();
    let above = support::client_at(url(cluster), connector, &high.access_key, &high.secret_key);
    let read = above.get_object().bucket(BUCKET).key("large").send();
    read.await.unwrap();
    let ask = |key| block_in_place(|| report_with_key(cluster, key, "corpus/large"));
    let rows = |key| -> Vec<Value> {
        let output = ask(key);
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    };
    let mut all = block_in_place(|| report(cluster, &["--object", "corpus/large", "--reads"]));
    assert_eq!(rows(&high), all);
    assert!(has(&all, &[("access_key", &high.access_key)]));
    all.retain(|row| row["access_key"] != *high.access_key);
    assert_eq!(rows(&low), all);
    let refused = ask(&other);
    assert!(
        !refused.status.success() && refused.stdout.is_empty(),
        "{refused:?}"
    );
}

/// An auditor gets reports, and is in them, until an operator revokes the certificate.
pub(super) fn auditors_get_reports(cluster: &Joined) {
    let names = ["metadata-0", "auditor.pem", "auditor.toml"];
    let [data, out, theirs] = names.map(|name| cluster.folder(name).display().to_string());
    let make = [
        "certificate",
        "--role",
        "auditor",
        "--node",
        "4",
        "--days",
        "7",
    ];
    cluster
        .offline(&[&make[..], &["--data", &data, "--out", &out]].concat())
        .unwrap();
    let profile = fs::read_to_string(format!("{data}/profile.toml")).unwrap();
    let lines = profile.lines().map(|line| match line {
        own if own.starts_with("operator") => format!("operator = {out:?}"),
        other => other.to_owned(),
    });
    fs::write(&theirs, lines.collect::<Vec<_>>().join("\n")).unwrap();
    let certificate = fs::read(&out).unwrap();
    let verified = cluster.offline(&["audit", "verify", "--cluster", &theirs]);
    assert_eq!(verified.unwrap().stderr, b"");
    let own = [
        "audit",
        "report",
        "--user",
        "auditor 4",
        "--cluster",
        &theirs,
    ];
    let own = String::from_utf8(cluster.offline(&own).unwrap().stdout).unwrap();
    assert!(own.contains("auditor 4"), "{own}");
    assert_eq!(fs::read(&out).unwrap(), certificate, "it is not renewed");
    cluster
        .offline(&["user", "add", "mole", "--cluster", &theirs])
        .unwrap_err();

    cluster
        .command(&["operator", "rm", "4", "--auditor"])
        .unwrap();
    let listed = String::from_utf8(cluster.command(&["operator", "ls"]).unwrap().stdout).unwrap();
    let is_withdrawn = |line: &str| line.starts_with("auditor") && line.contains("withdrawn");
    assert!(listed.lines().any(is_withdrawn), "{listed}");
}
