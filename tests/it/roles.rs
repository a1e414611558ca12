//! Roles, from the operator's command to the AWS SDK with temporary credentials.

use crate::accounts::{Key, json, make_key};
use crate::scheme::{Reach, over_both};
use crate::support;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::Credentials;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use strongroom_tests::Content;
use strongroom_wire::{Ask, Reply, encode};

over_both!(a_role_opens_what_its_user_may_not);

/// A request to IAM or STS.
pub(crate) async fn call(
    at: SocketAddr,
    key: &Key,
    service: &str,
    parameters: &[(&str, &str)],
) -> Reply {
    let pair = |(name, value): &(&str, &str)| format!("{name}={}", encode(value, ""));
    let form: Vec<String> = parameters.iter().map(pair).collect();
    let mut request = Ask::new("POST", "/", &key.id, &key.secret).body(form.join("&"));
    request.service = service.to_owned();
    request.send(at).await
}

/// The client, but with the credentials in an answer of STS.
pub(crate) fn with_session(client: &Client, answer: &Reply) -> Client {
    let text = |name: &str| answer.all(name).concat();
    let credentials = Credentials::new(
        text("AccessKeyId"),
        text("SecretAccessKey"),
        Some(text("SessionToken")),
        None,
        "tests",
    );
    let config = client.config().to_builder();
    Client::from_conf(config.credentials_provider(credentials).build())
}

/// A user who may not read a bucket assumes a role that may. The session reads and writes nothing else, and ends with the
/// role.
async fn a_role_opens_what_its_user_may_not(reach: Reach) {
    let cluster = support::cluster();
    let at = cluster.endpoints().s3;
    let (root, bucket) = reach.with_bucket().await;
    let content = Content::new(5, 100_000);
    support::put(&root, &bucket, "key", content).await.unwrap();
    let suffix = format!("{:?}", reach.scheme).to_lowercase();
    let (administrator, user) = (format!("keeper-{suffix}"), format!("borrower-{suffix}"));
    let keys = [&administrator, &user].map(|name| {
        json(cluster, &["user", "add", name, "--json"]);
        make_key(cluster, name)
    });
    let name = format!("strongroom-policy-{suffix}-{}.json", std::process::id());
    let file = std::env::temp_dir().join(name);
    let document = r#"{"Statement":[{"Effect":"Allow","Action":"iam:*","Resource":"*"},
        {"Effect":"Deny","Action":"*","Resource":"*","Condition":{"StringEquals":{"aws:SourceVpc":"a"}}}]}"#;
    // As Windows PowerShell saves it.
    let units: Vec<u16> = format!("\u{feff}{document}").encode_utf16().collect();
    let saved: Vec<u8> = units.into_iter().flat_map(u16::to_le_bytes).collect();
    std::fs::write(&file, saved).unwrap();
    let path = file.to_str().unwrap();
    let set = cluster.run(&["user", "policy", "set", &administrator, "all", path]);
    std::fs::remove_file(&file).unwrap();
    assert!(set.unwrap().status.success());
    let check = cluster.run(&["policy", "check"]).unwrap();
    let listed = String::from_utf8(check.stdout).unwrap();
    let own = format!("user {administrator}, policy all");
    let line = listed.lines().find(|line| line.starts_with(&own));
    let is_found = line.is_some_and(|line| line.contains("never applies"));
    assert!(is_found && check.status.code() == Some(3), "{listed}");

    let who = [("Action", "GetCallerIdentity")];
    let account = call(at, &keys[1], "sts", &who)
        .await
        .all("Account")
        .concat();
    let role = ("RoleName", &*format!("reader-{suffix}"));
    let trust = format!(
        r#"{{"Statement":{{"Effect":"Allow","Action":"sts:AssumeRole",
        "Principal":{{"AWS":"arn:aws:iam::{account}:user/{user}"}}}}}}"#
    );
    let read = format!(
        r#"{{"Statement":{{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::{bucket}/*"}}}}"#
    );
    let policy = ("PolicyName", "read");
    let create = [
        ("Action", "CreateRole"),
        role,
        ("AssumeRolePolicyDocument", &*trust),
    ];
    let began = Instant::now();
    // The administrator's new policy counts within a second.
    loop {
        let sent = began.elapsed();
        if call(at, &keys[0], "iam", &create).await.status == 200 {
            break;
        }
        assert!(sent < Duration::from_secs(5));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let allow = [
        ("Action", "PutRolePolicy"),
        role,
        policy,
        ("PolicyDocument", &read),
    ];
    assert_eq!(call(at, &keys[0], "iam", &allow).await.status, 200);

    let arn = format!("arn:aws:iam::{account}:role/{}", role.1);
    let assume = [
        ("Action", "AssumeRole"),
        ("RoleArn", &*arn),
        ("RoleSessionName", "job"),
    ];
    let refused = call(at, &keys[0], "sts", &assume).await;
    assert_eq!(refused.code(), "AccessDenied");
    let answer = call(at, &keys[1], "sts", &assume).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    let session = with_session(&root, &answer);
    support::check(&session, &bucket, "key", content)
        .await
        .unwrap();
    let refused = support::put(&session, &bucket, "key", Content::new(6, 10)).await;
    assert!(refused.unwrap_err().is(403, "AccessDenied"));

    for (action, parameters) in [("DeleteRolePolicy", vec![policy]), ("DeleteRole", vec![])] {
        let parameters: Vec<_> = [("Action", action), role]
            .into_iter()
            .chain(parameters)
            .collect();
        assert_eq!(call(at, &keys[0], "iam", &parameters).await.status, 200);
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    let refused = support::get(&session, &bucket, "key").await.map(drop);
    assert!(refused.unwrap_err().is(403, "InvalidAccessKeyId"));
}
