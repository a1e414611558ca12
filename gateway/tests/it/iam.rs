//! IAM's API, on the port of S3.

use crate::cluster::{ACCESS_KEY, FOREIGN_KEY, HIGH_KEY, OTHER_KEY, SECRET, World};
use crate::memory_log::MemoryLog;
use crate::wire::{Ask, Reply, ask};
use messages::accounts::AccountService;
use messages::policies::{PolicyChange, PolicyHolder};
use metadata::command::{ApprovalCommand, ClusterCommand};
use metadata::{Command, Proposal, ReplicatedLog};
use std::net::SocketAddr;
use strongroom_wire::encode;
use types::Label;

pub(crate) const ALL: &str = r#"{"Statement":{"Effect":"Allow","Action":"iam:*","Resource":"*"}}"#;
const READ: &str = r#"{"Statement":{"Effect":"Allow","Action":"s3:Get*","Resource":"*"}}"#;

/// A request to IAM with these parameters, after the action.
pub(crate) fn iam(key: &str, parameters: &[(&str, &str)]) -> Ask {
    let mut form = "Version=2010-05-08".to_owned();
    for (name, value) in parameters {
        form += &format!("&{name}={}", encode(value, ""));
    }
    let mut request = ask("POST", "/").body(form);
    request.access_key = key.to_owned();
    request.service = "iam".to_owned();
    request.header(
        "content-type",
        "application/x-www-form-urlencoded; charset=utf-8",
    )
}

pub(crate) async fn allow(world: &World, user: &str, document: &str) {
    let set = PolicyChange::SetPolicy {
        holder: PolicyHolder::User(user.to_owned()),
        name: "administrators".to_owned(),
        document: Some(document.to_owned()),
    };
    world.service.change_policies(set).await.expect("set");
}

async fn administered() -> World {
    let world = World::new().await;
    allow(&world, "tester", ALL).await;
    allow(&world, "foreigner", ALL).await;
    world
}

fn code(reply: &Reply) -> String {
    match reply.status {
        200 => String::new(),
        _ => reply.all("Code").concat(),
    }
}

/// Users, groups, keys and policies go through their whole life, with the answers and errors that clients expect.
/// Method: a series of requests; each with its status, the code of its error, or an element of its answer.
#[tokio::test]
async fn accounts_are_managed() {
    let world = administered().await;
    let at = world.address;
    let arn = "arn:aws:iam::000000000001:policy/readers";
    let (name, group) = (("UserName", "alice"), ("GroupName", "team"));
    let (inline, document) = (("PolicyName", "own"), ("PolicyDocument", READ));
    let described = ("Description", "Reads <all> data");
    let encoded = encode(READ, "");
    for (action, parameters, expected) in [
        (
            "CreateUser",
            vec![name, ("Path", "/")],
            Ok(("Arn", "arn:aws:iam::000000000001:user/alice")),
        ),
        ("CreateUser", vec![name], Err("EntityAlreadyExists")),
        (
            "CreateUser",
            vec![("UserName", "a b")],
            Err("ValidationError"),
        ),
        (
            "CreateUser",
            vec![("UserName", "x"), ("Tags.member.1.Key", "k")],
            Err("ValidationError"),
        ),
        ("GetUser", vec![name], Ok(("UserName", "alice"))),
        ("GetUser", vec![], Ok(("UserName", "tester"))),
        (
            "GetUser",
            vec![("UserName", "foreigner")],
            Err("NoSuchEntity"),
        ),
        (
            "ListUsers",
            vec![("MaxItems", "1")],
            Ok(("Marker", "alice")),
        ),
        (
            "ListUsers",
            vec![("Marker", "neighbour")],
            Ok(("UserName", "tester")),
        ),
        ("ListMFADevices", vec![name], Ok(("IsTruncated", "false"))),
        ("GetLoginProfile", vec![name], Err("NoSuchEntity")),
        (
            "GetAccessKeyLastUsed",
            vec![("AccessKeyId", OTHER_KEY)],
            Ok(("UserName", "neighbour")),
        ),
        (
            "GetAccessKeyLastUsed",
            vec![("AccessKeyId", HIGH_KEY)],
            Err("NoSuchEntity"),
        ),
        (
            "GetAccessKeyLastUsed",
            vec![("AccessKeyId", FOREIGN_KEY)],
            Err("NoSuchEntity"),
        ),
        ("CreateGroup", vec![group], Ok(("GroupName", "team"))),
        ("AddUserToGroup", vec![group, name], Ok(("", ""))),
        ("GetGroup", vec![group], Ok(("UserName", "alice"))),
        ("ListGroupsForUser", vec![name], Ok(("GroupName", "team"))),
        ("DeleteGroup", vec![group], Err("DeleteConflict")),
        (
            "PutUserPolicy",
            vec![name, inline, ("PolicyDocument", "{}")],
            Err("MalformedPolicyDocument"),
        ),
        ("PutUserPolicy", vec![name, inline, document], Ok(("", ""))),
        (
            "GetUserPolicy",
            vec![name, inline],
            Ok(("PolicyDocument", &*encoded)),
        ),
        ("ListUserPolicies", vec![name], Ok(("member", "own"))),
        (
            "CreatePolicy",
            vec![
                ("PolicyName", "readers"),
                document,
                ("Description", &*"x".repeat(1001)),
            ],
            Err("ValidationError"),
        ),
        (
            "CreatePolicy",
            vec![("PolicyName", "readers"), document, described],
            Ok(("Arn", arn)),
        ),
        (
            "CreatePolicy",
            vec![("PolicyName", "readers"), document],
            Err("EntityAlreadyExists"),
        ),
        (
            "AttachGroupPolicy",
            vec![group, ("PolicyArn", arn)],
            Ok(("", "")),
        ),
        (
            "ListAttachedGroupPolicies",
            vec![group],
            Ok(("PolicyArn", arn)),
        ),
        (
            "ListEntitiesForPolicy",
            vec![("PolicyArn", arn)],
            Ok(("GroupName", "team")),
        ),
        (
            "GetPolicy",
            vec![("PolicyArn", arn)],
            Ok(("AttachmentCount", "1")),
        ),
        (
            "CreatePolicyVersion",
            vec![("PolicyArn", arn), document, ("SetAsDefault", "true")],
            Ok(("VersionId", "v2")),
        ),
        (
            "GetPolicy",
            vec![("PolicyArn", arn)],
            Ok(("Description", "Reads &lt;all&gt; data")),
        ),
        (
            "GetPolicyVersion",
            vec![("PolicyArn", arn), ("VersionId", "v2")],
            Ok(("Document", &*encoded)),
        ),
        (
            "DeletePolicy",
            vec![("PolicyArn", arn)],
            Err("DeleteConflict"),
        ),
        (
            "DetachGroupPolicy",
            vec![group, ("PolicyArn", arn)],
            Ok(("", "")),
        ),
        ("DeletePolicy", vec![("PolicyArn", arn)], Ok(("", ""))),
        ("DeleteUser", vec![name], Err("DeleteConflict")),
        ("DeleteUserPolicy", vec![name, inline], Ok(("", ""))),
        ("DeleteUser", vec![name], Err("DeleteConflict")),
        ("RemoveUserFromGroup", vec![group, name], Ok(("", ""))),
        ("DeleteGroup", vec![group], Ok(("", ""))),
        ("DeleteUser", vec![name], Ok(("", ""))),
        ("DeleteUser", vec![name], Err("NoSuchEntity")),
        (
            "CreateInstanceProfile",
            vec![("InstanceProfileName", "profile")],
            Err("InvalidAction"),
        ),
    ] {
        let all: Vec<_> = [("Action", action)].into_iter().chain(parameters).collect();
        let reply = iam(ACCESS_KEY, &all).send(at).await;
        let text = String::from_utf8_lossy(&reply.body).into_owned();
        match expected {
            Err(error) => assert_eq!(code(&reply), error, "{all:?}: {text}"),
            Ok((element, value)) => {
                assert_eq!(reply.status, 200, "{all:?}: {text}");
                let found = element.is_empty() || reply.all(element).contains(&value.to_owned());
                assert!(found, "{all:?}: {text}");
            }
        }
    }
}

/// A new access key works, and has the tenant and the label of the key that asked for it. Keys at other labels are
/// hidden or cannot be changed.
#[tokio::test]
async fn new_keys_have_the_callers_label() {
    let world = administered().await;
    let at = world.address;
    let create = [("Action", "CreateAccessKey"), ("UserName", "neighbour")];
    let mut made = Vec::new();
    for (by, label) in [
        (ACCESS_KEY, Label::default()),
        (HIGH_KEY, high(&world).await),
    ] {
        let reply = iam(by, &create).send(at).await;
        assert_eq!(reply.status, 200);
        let (id, secret) = (
            reply.all("AccessKeyId").concat(),
            reply.all("SecretAccessKey").concat(),
        );
        let key = world
            .service
            .credential(id.clone())
            .await
            .expect("found")
            .expect("exists");
        assert_eq!((&key.key.label, &*key.key.user), (&label, "neighbour"));
        let mut list = ask("GET", "/");
        (list.access_key, list.secret) = (id.clone(), secret);
        assert_eq!(list.send(at).await.status, 200);
        made.push(id);
    }
    for (by, id, answer) in [
        (ACCESS_KEY, &made[1], "NoSuchEntity"),
        (HIGH_KEY, &made[0], "AccessDenied"),
        (HIGH_KEY, &made[1], ""),
        (ACCESS_KEY, &made[0], ""),
    ] {
        let delete = [
            ("Action", "DeleteAccessKey"),
            ("UserName", "neighbour"),
            ("AccessKeyId", id),
        ];
        assert_eq!(code(&iam(by, &delete).send(at).await), answer);
    }
}

async fn high(world: &World) -> Label {
    let found = world.service.credential(HIGH_KEY.to_owned()).await;
    found.expect("found").expect("exists").key.label
}

async fn refusal(at: SocketAddr, request: Ask) -> String {
    code(&request.send(at).await)
}

/// Only a user whose policies allow an action may do it, in its own tenant, with a valid signature.
#[tokio::test]
async fn others_are_refused() {
    let world = administered().await;
    let at = world.address;
    let get = [("Action", "GetUser"), ("UserName", "neighbour")];
    assert_eq!(refusal(at, iam(ACCESS_KEY, &get)).await, "");
    assert_eq!(refusal(at, iam(OTHER_KEY, &get)).await, "AccessDenied");
    assert_eq!(refusal(at, iam(FOREIGN_KEY, &get)).await, "NoSuchEntity");
    assert_eq!(
        refusal(at, iam("AKNOBODY", &get)).await,
        "InvalidClientTokenId"
    );
    let mut wrong = iam(ACCESS_KEY, &get);
    wrong.secret = format!("{SECRET}x");
    assert_eq!(refusal(at, wrong).await, "SignatureDoesNotMatch");
    let long = iam(
        ACCESS_KEY,
        &[("Action", "GetUser"), ("UserName", &"x".repeat(80_000))],
    );
    assert_eq!(refusal(at, long).await, "ValidationError");
    let old = iam(ACCESS_KEY, &get);
    let (head, _) = old.head(at, "20200101T000000Z");
    let reply = crate::wire::exchange(at, head.as_bytes(), &old.body).await;
    assert_eq!(code(&reply), "SignatureDoesNotMatch");

    let limited = r#"{"Version":"2012-10-17","Statement":[
        {"Effect":"Allow","Action":"iam:*AccessKey*","Resource":"arn:aws:iam::*:user/${aws:username}",
        "Condition":{"IpAddress":{"aws:SourceIp":"127.0.0.1"},"Bool":{"aws:SecureTransport":"false"}}},
        {"Effect":"Deny","Action":"iam:DeleteAccessKey","Resource":"*"}]}"#;
    allow(&world, "neighbour", limited).await;
    tokio::time::sleep(std::time::Duration::from_millis(600)).await;
    for (action, user, answer) in [
        ("ListAccessKeys", "neighbour", ""),
        ("ListAccessKeys", "tester", "AccessDenied"),
        ("GetUser", "neighbour", "AccessDenied"),
        ("DeleteAccessKey", "neighbour", "AccessDenied"),
    ] {
        let mut parameters = vec![("Action", action), ("UserName", user)];
        if action == "DeleteAccessKey" {
            parameters.push(("AccessKeyId", OTHER_KEY));
        }
        assert_eq!(
            refusal(at, iam(OTHER_KEY, &parameters)).await,
            answer,
            "{action} {user}"
        );
    }
}

/// If two operators approve keys, a key still gets another one for its own user. It gets none for another user, not even
/// for one who has such a key.
#[tokio::test]
async fn only_own_keys_need_no_approval() {
    let world = administered().await;
    let at = world.address;
    let create = |user| {
        iam(
            HIGH_KEY,
            &[("Action", "CreateAccessKey"), ("UserName", user)],
        )
    };
    assert_eq!(create("neighbour").send(at).await.status, 200);
    let log: &MemoryLog = world.service.core.log_as().expect("in memory");
    let proposal = Proposal {
        wall: Default::default(),
        command: Command::Cluster(ClusterCommand::Approval(ApprovalCommand::RequireTwo)),
    };
    assert_eq!(
        log.propose(proposal).await.ok(),
        Some(metadata::Reply::Done)
    );
    assert_eq!(code(&create("neighbour").send(at).await), "AccessDenied");
    let own = create("tester").send(at).await;
    let made = world
        .service
        .credential(own.all("AccessKeyId").concat())
        .await;
    let made = made.expect("read").expect("a key");
    assert_eq!(made.secret.expose(), own.all("SecretAccessKey").concat());
    assert_eq!(
        (&*made.key.user, made.key.label),
        ("tester", high(&world).await)
    );
}
