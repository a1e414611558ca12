//! Which policies can be stored, and what becomes of those that are stored already.

use crate::cluster::{ACCESS_KEY, OTHER_KEY, World};
use crate::iam::{ALL, allow, iam};
use crate::wire::ask;
use messages::accounts::AccountService;
use messages::metadata::BucketSetting;
use messages::policies::{PolicyChange, PolicyHolder};
use strongroom_gateway::{FindingKind, PolicyCheck, has_own_policy};
use strongroom_wire::encode;
use types::TenantId;

const OF_USER: &str = r#""Action":"s3:GetObject","Resource":"*""#;
const OF_BUCKET: &str =
    r#""Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*""#;
const OF_TRUST: &str = r#""Principal":"*","Action":"sts:AssumeRole""#;

/// Denies if a request has the key.
fn deny_with(elements: &str, key: &str) -> String {
    format!(
        r#"{{"Statement":{{"Effect":"Deny",{elements},"Condition":{{"Null":{{"{key}":"false"}}}}}}}}"#
    )
}

/// Of several who change the policy that they have read, one succeeds.
#[tokio::test]
async fn a_condition_protects_the_change_of_a_colleague() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let policy = |method| ask(method, "/bucket").query("policy", "");
    let put = async |header: &str, tag: &str, number: usize| {
        let text = deny_with(OF_BUCKET, "aws:SourceVpc") + &" ".repeat(number);
        policy("PUT")
            .header(header, tag)
            .body(text)
            .send(at)
            .await
            .status
    };
    let tag = async || {
        policy("GET")
            .send(at)
            .await
            .header("etag")
            .unwrap()
            .to_owned()
    };
    assert_eq!(put("if-match", "*", 0).await, 412);
    assert_eq!(put("if-none-match", "*", 0).await, 204);
    assert_eq!(put("if-none-match", "*", 1).await, 412);
    let first = tag().await;
    let mut raced = futures::future::join_all((1..5).map(|it| put("if-match", &first, it))).await;
    raced.sort_unstable();
    assert_eq!(raced, [204, 412, 412, 412]);
    for (tag, status) in [(first, 412), (tag().await, 204)] {
        assert_eq!(
            policy("DELETE")
                .header("if-match", &tag)
                .send(at)
                .await
                .status,
            status
        );
    }
    assert_eq!(policy("GET").send(at).await.status, 404);
}

/// Every kind of new policy is refused with the place of a key that AWS does not know.
/// Method: each way to store a policy, with a misspelt key and with one that only AWS has values for.
#[tokio::test]
async fn new_policies_need_known_keys() {
    let world = World::new().await;
    allow(&world, "tester", ALL).await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let group = [("Action", "CreateGroup"), ("GroupName", "team")];
    assert_eq!(iam(ACCESS_KEY, &group).send(at).await.status, 200);
    for (key, is_known) in [("aws:SourceVpcs", false), ("aws:SourceVpc", true)] {
        let (of_user, trust) = (deny_with(OF_USER, key), deny_with(OF_TRUST, key));
        let inline = |action, holder| {
            iam(
                ACCESS_KEY,
                &[
                    ("Action", action),
                    holder,
                    ("PolicyName", "p"),
                    ("PolicyDocument", &of_user),
                ],
            )
        };
        let role = ("RoleName", "job");
        let mut requests = vec![
            ask("PUT", "/bucket")
                .query("policy", "")
                .body(deny_with(OF_BUCKET, key)),
            iam(
                ACCESS_KEY,
                &[
                    ("Action", "CreateRole"),
                    role,
                    ("AssumeRolePolicyDocument", &trust),
                ],
            ),
            iam(
                ACCESS_KEY,
                &[
                    ("Action", "UpdateAssumeRolePolicy"),
                    role,
                    ("PolicyDocument", &trust),
                ],
            ),
            inline("PutUserPolicy", ("UserName", "neighbour")),
            inline("PutGroupPolicy", ("GroupName", "team")),
            inline("PutRolePolicy", role),
            inline("CreatePolicy", ("Path", "/")),
        ];
        if !is_known {
            let form = "Version=2011-06-15&Action=AssumeRole&RoleArn=x&RoleSessionName=job&Policy=";
            let mut session = ask("POST", "/").body(format!("{form}{}", encode(&of_user, "")));
            session.service = "sts".to_owned();
            requests.push(session);
        }
        for request in requests {
            let reply = request.send(at).await;
            let names_place = reply
                .text()
                .contains("statement 1, Condition, operator 1, key 1: AWS has no");
            assert_eq!(
                (reply.status < 300, names_place),
                (is_known, !is_known),
                "{}",
                reply.text()
            );
        }
    }
}

/// A user may be allowed to manage itself by an ARN without the account. IAM's requests have the global keys.
#[tokio::test]
async fn iam_decides_by_short_arns_and_global_keys() {
    let world = World::new().await;
    let own = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:GetUser",
        "Resource":"arn:aws:iam:::user/${aws:username}","Condition":{"Bool":{"aws:ViaAWSService":"false"},
        "StringEquals":{"aws:RequestedRegion":"us-east-1"},"IpAddress":{"aws:SourceIp":"127.0.0.0/8"}}}}"#;
    allow(&world, "neighbour", own).await;
    for (user, status) in [("neighbour", 200), ("tester", 403)] {
        let get = iam(OTHER_KEY, &[("Action", "GetUser"), ("UserName", user)]);
        assert_eq!(get.send(world.address).await.status, status, "{user}");
    }
}

/// A bucket's policy can be in UTF-16, and can name a data set version.
#[tokio::test]
async fn bucket_policies_are_read_from_utf16() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let text = deny_with(OF_BUCKET, "aws:SourceVpc").replace("bucket/", "bucket--v1/ä");
    let bytes: Vec<u8> = format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let put = ask("PUT", "/bucket")
        .query("policy", "")
        .body(bytes)
        .send(at)
        .await;
    assert_eq!(put.status, 204, "{}", put.text());
    let shown = ask("GET", "/bucket").query("policy", "").send(at).await;
    assert_eq!(shown.text(), text);
}

/// Stored policies with unknown keys stay in force, and the check finds them wherever they are.
/// Method: store them past the gateway, as an earlier build did.
#[tokio::test]
async fn stored_policies_stay_and_are_listed() {
    let world = World::new().await;
    let accounts = &*world.service;
    ask("PUT", "/bucket").send(world.address).await;
    ask("PUT", "/bucket/key").send(world.address).await;
    let (key, tenant) = ("aws:Misspelt", TenantId::new(1));
    let bucket = world.client.buckets().await.expect("listed").remove(0);
    let always = deny_with(OF_BUCKET, key).replace("false", "true");
    let set =
        world
            .client
            .set_bucket_setting(&bucket, BucketSetting::Policy, Some(always), None, None);
    set.await.expect("stored");
    assert_eq!(
        ask("GET", "/bucket/key").send(world.address).await.status,
        403
    );
    let name = || "team".to_owned();
    let mut changes = vec![
        PolicyChange::AddGroup {
            name: name(),
            tenant,
        },
        PolicyChange::AddRole {
            name: name(),
            tenant,
            trust: deny_with(OF_TRUST, key),
            description: String::new(),
            max_seconds: 3600,
        },
    ];
    let user = PolicyHolder::User("neighbour".to_owned());
    let holders = [
        user.clone(),
        PolicyHolder::Group(name()),
        PolicyHolder::Role(name()),
        PolicyHolder::Tenant(tenant),
    ];
    changes.extend(holders.map(|holder| PolicyChange::SetPolicy {
        holder,
        name: "p".to_owned(),
        document: Some(deny_with(OF_USER, key)),
    }));
    changes.push(PolicyChange::Attach {
        holder: user,
        policy: "p".to_owned(),
        attached: true,
    });
    for change in changes {
        accounts.change_policies(change).await.expect("stored");
    }

    let mut check = PolicyCheck::default();
    check.add_accounts(accounts).await.expect("listed");
    let bucket = world.client.buckets().await.expect("listed").remove(0);
    assert!(has_own_policy(&bucket));
    let document = world.client.bucket_setting(&bucket, BucketSetting::Policy);
    check.add_bucket(&bucket, document.await);
    assert_eq!((check.checked, check.unchecked.len()), (6, 0));
    let with = |kind| {
        let found = check
            .findings
            .iter()
            .filter(|found| found.finding.kind == kind);
        found.map(|found| found.policy.as_str()).collect::<Vec<_>>()
    };
    let never = [
        "role team, trust policy",
        "user neighbour, policy p",
        "group team, policy p",
        "role team, policy p",
        "account 000000000001, policy p",
    ];
    assert_eq!(with(FindingKind::NeverApplies), never);
    let of_bucket = format!("bucket bucket (id {})", bucket.id.get());
    assert_eq!(
        with(FindingKind::UnknownKey),
        [&never[..], &[&of_bucket]].concat()
    );
}
