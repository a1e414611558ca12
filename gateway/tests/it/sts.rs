//! Roles over IAM's API, and sessions over that of STS.

use crate::cluster::{ACCESS_KEY, FOREIGN_KEY, HIGH_KEY, OTHER_KEY, SECRET, World, keyring};
use crate::memory_log::MemoryLog;
use crate::wire::ask;
use messages::accounts::{AccessKeySecret, AccountService};
use messages::metadata::WallTime;
use messages::policies::{PolicyChange, PolicyHolder};
use serde::Serialize;
use std::time::Duration;
use strongroom_wire::{Ask, Form, Reply, encode, exchange, now, signed_chunks};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use types::{Label, codec};

const ROLE: &str = "arn:aws:iam::000000000001:role/reader";
const ALL: &str = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;

/// The credentials of a session, or those of an access key without a token.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    id: String,
    secret: String,
    token: Option<String>,
}

impl Keys {
    pub(crate) fn of_user(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            secret: SECRET.to_owned(),
            token: None,
        }
    }

    /// The credentials in an answer of STS.
    pub(crate) fn in_answer(reply: &Reply) -> Self {
        assert_eq!(reply.status, 200, "{}", reply.text());
        Self {
            id: reply.all("AccessKeyId").concat(),
            secret: reply.all("SecretAccessKey").concat(),
            token: Some(reply.all("SessionToken").concat()),
        }
    }

    /// The request, to be signed with these credentials.
    pub(crate) fn sign(&self, mut request: Ask) -> Ask {
        (request.access_key, request.secret) = (self.id.clone(), self.secret.clone());
        match &self.token {
            Some(token) => request.header("x-amz-security-token", token),
            None => request,
        }
    }

    pub(crate) async fn call(
        &self,
        world: &World,
        service: &str,
        parameters: &[(&str, &str)],
    ) -> Reply {
        let version = match service {
            "iam" => "2010-05-08",
            _ => "2011-06-15",
        };
        let mut form = format!("Version={version}");
        for (name, value) in parameters {
            form += &format!("&{name}={}", encode(value, ""));
        }
        let mut request = ask("POST", "/").body(form);
        request.service = service.to_owned();
        self.sign(request).send(world.address).await
    }

    pub(crate) async fn status(&self, world: &World, method: &'static str, path: &str) -> u16 {
        let request = self.sign(ask(method, path));
        request.send(world.address).await.status
    }

    async fn assume(&self, world: &World, more: &[(&str, &str)]) -> Reply {
        let mut parameters = vec![
            ("Action", "AssumeRole"),
            ("RoleArn", ROLE),
            ("RoleSessionName", "job"),
        ];
        parameters.extend(more);
        self.call(world, "sts", &parameters).await
    }
}

fn trust(principal: &str, condition: &str) -> String {
    format!(
        r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Principal":{principal},
        "Action":"sts:AssumeRole","Condition":{{{condition}}}}}}}"#
    )
}

async fn allow(world: &World, holder: PolicyHolder, document: &str) {
    let set = PolicyChange::SetPolicy {
        holder,
        name: "own".to_owned(),
        document: Some(document.to_owned()),
    };
    world.service.change_policies(set).await.expect("set");
}

/// The user `tester`, who may do everything in IAM, with `/bucket/key` and `/bucket/other`, and the role `reader`, which
/// `neighbour` may assume, and which may read the bucket.
async fn world() -> World {
    let world = World::new().await;
    for path in ["/bucket", "/bucket/key", "/bucket/other"] {
        let put = ask("PUT", path).send(world.address).await;
        assert_eq!(put.status, 200);
    }
    allow(&world, PolicyHolder::User("tester".to_owned()), ALL).await;
    tokio::time::sleep(Duration::from_millis(600)).await;
    let neighbour = trust(r#"{"AWS":"arn:aws:iam::000000000001:user/neighbour"}"#, "");
    let read = r#"{"Statement":{"Effect":"Allow","Action":["s3:GetObject","s3:ListBucket"],
        "Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]}}"#;
    let name = ("RoleName", "reader");
    for parameters in [
        vec![
            ("Action", "CreateRole"),
            name,
            ("AssumeRolePolicyDocument", &*neighbour),
        ],
        vec![
            ("Action", "PutRolePolicy"),
            name,
            ("PolicyName", "read"),
            ("PolicyDocument", read),
        ],
    ] {
        let reply = Keys::of_user(ACCESS_KEY)
            .call(&world, "iam", &parameters)
            .await;
        assert_eq!(reply.status, 200, "{}", reply.text());
    }
    world
}

/// Roles go through their whole life, with the answers and errors that clients expect.
/// Method: a series of requests; each with the code of its error, or an element of its answer.
#[tokio::test]
async fn roles_are_managed() {
    let world = world().await;
    let tester = Keys::of_user(ACCESS_KEY);
    let name = ("RoleName", "reader");
    let everybody = trust(r#"{"AWS":"*"}"#, "");
    let encoded = encode(&everybody, "");
    let policy = "arn:aws:iam::000000000001:policy/all";
    let document = ("PolicyDocument", ALL);
    for (action, parameters, expected) in [
        ("GetRole", vec![name], Ok(("Arn", ROLE))),
        ("GetRole", vec![name], Ok(("MaxSessionDuration", "3600"))),
        ("ListRoles", vec![], Ok(("RoleName", "reader"))),
        (
            "CreateRole",
            vec![name, ("AssumeRolePolicyDocument", &*everybody)],
            Err("EntityAlreadyExists"),
        ),
        (
            "CreateRole",
            vec![("RoleName", "other"), ("AssumeRolePolicyDocument", ALL)],
            Err("MalformedPolicyDocument"),
        ),
        (
            "UpdateAssumeRolePolicy",
            vec![name, ("PolicyDocument", &*everybody)],
            Ok(("", "")),
        ),
        (
            "GetRole",
            vec![name],
            Ok(("AssumeRolePolicyDocument", &*encoded)),
        ),
        (
            "UpdateRole",
            vec![
                name,
                ("Description", "reads"),
                ("MaxSessionDuration", "7200"),
            ],
            Ok(("", "")),
        ),
        ("GetRole", vec![name], Ok(("Description", "reads"))),
        (
            "UpdateRole",
            vec![name, ("MaxSessionDuration", "60")],
            Err("ValidationError"),
        ),
        ("ListRolePolicies", vec![name], Ok(("member", "read"))),
        (
            "GetRolePolicy",
            vec![name, ("PolicyName", "read")],
            Ok(("RoleName", "reader")),
        ),
        (
            "CreatePolicy",
            vec![("PolicyName", "all"), document],
            Ok(("Arn", policy)),
        ),
        (
            "AttachRolePolicy",
            vec![name, ("PolicyArn", policy)],
            Ok(("", "")),
        ),
        (
            "ListAttachedRolePolicies",
            vec![name],
            Ok(("PolicyArn", policy)),
        ),
        (
            "ListEntitiesForPolicy",
            vec![("PolicyArn", policy)],
            Ok(("RoleName", "reader")),
        ),
        ("DeleteRole", vec![name], Err("DeleteConflict")),
        (
            "DetachRolePolicy",
            vec![name, ("PolicyArn", policy)],
            Ok(("", "")),
        ),
        (
            "DeleteRolePolicy",
            vec![name, ("PolicyName", "read")],
            Ok(("", "")),
        ),
        ("ListRoleTags", vec![name], Ok(("IsTruncated", "false"))),
        (
            "ListInstanceProfilesForRole",
            vec![name],
            Ok(("IsTruncated", "false")),
        ),
        ("DeleteRole", vec![name], Ok(("", ""))),
        ("DeleteRole", vec![name], Err("NoSuchEntity")),
    ] {
        let all: Vec<_> = [("Action", action)].into_iter().chain(parameters).collect();
        let reply = tester.call(&world, "iam", &all).await;
        match expected {
            Err(error) => assert_eq!(reply.code(), error, "{all:?}"),
            Ok((element, value)) => {
                assert_eq!(reply.status, 200, "{all:?}: {}", reply.text());
                let found = element.is_empty() || reply.all(element).contains(&value.to_owned());
                assert!(found, "{all:?}: {}", reply.text());
            }
        }
    }
    // Only who may manage roles may make them, and only in the own tenant.
    let create = [
        ("Action", "CreateRole"),
        ("RoleName", "mine"),
        ("AssumeRolePolicyDocument", &*everybody),
    ];
    let refused = Keys::of_user(OTHER_KEY).call(&world, "iam", &create).await;
    assert_eq!(refused.code(), "AccessDenied");
}

/// A session may do what its role may, at the label of the key that asked for it.
#[tokio::test]
async fn a_role_lends_its_permissions() {
    let world = world().await;
    let neighbour = Keys::of_user(OTHER_KEY);
    assert_eq!(neighbour.status(&world, "GET", "/bucket/key").await, 403);
    let reply = neighbour.assume(&world, &[]).await;
    let session = Keys::in_answer(&reply);
    assert!(session.id.starts_with("ASIA") && reply.all("Expiration").len() == 1);
    let arn = "arn:aws:sts::000000000001:assumed-role/reader/job";
    assert_eq!(reply.all("Arn"), [arn]);
    for (method, path, status) in [
        ("GET", "/bucket/key", 200),
        ("GET", "/bucket", 200),
        ("PUT", "/bucket/key", 403),
        ("DELETE", "/bucket/key", 403),
        // A role needs a policy for these, unlike a user.
        ("PUT", "/another", 403),
        ("GET", "/", 403),
    ] {
        assert_eq!(
            session.status(&world, method, path).await,
            status,
            "{method} {path}"
        );
    }
    let who = [("Action", "GetCallerIdentity")];
    let reply = session.call(&world, "sts", &who).await;
    assert_eq!(reply.all("Arn"), [arn]);
    assert_eq!(reply.all("Account"), ["000000000001"]);
    let reply = neighbour.call(&world, "sts", &who).await;
    let user = "arn:aws:iam::000000000001:user/neighbour";
    assert_eq!(reply.all("Arn"), [user]);
    let reply = session.call(&world, "iam", &[("Action", "GetUser")]).await;
    assert_eq!(reply.code(), "ValidationError");

    // What a session of a role creates belongs to the role, and to each of its sessions.
    allow(&world, PolicyHolder::Role("reader".to_owned()), ALL).await;
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert_eq!(session.status(&world, "PUT", "/owned").await, 200);
    let reply = session.sign(ask("GET", "/")).send(world.address).await;
    assert_eq!(
        (reply.all("Name"), reply.all("DisplayName")),
        (vec!["owned".to_owned()], vec!["reader".to_owned()])
    );
    let delete = [("Action", "DeleteRole"), ("RoleName", "reader")];
    for policy in ["own", "read"] {
        let remove = PolicyChange::SetPolicy {
            holder: PolicyHolder::Role("reader".to_owned()),
            name: policy.to_owned(),
            document: None,
        };
        world
            .service
            .change_policies(remove)
            .await
            .expect("removed");
    }
    let refused = Keys::of_user(ACCESS_KEY).call(&world, "iam", &delete).await;
    assert_eq!(refused.code(), "DeleteConflict");
}

/// A session gets the label of the key that asks for it, never another one.
#[tokio::test]
async fn sessions_have_the_callers_label() {
    let world = world().await;
    for (key, label) in [
        (ACCESS_KEY, Label::default()),
        (HIGH_KEY, high(&world).await),
    ] {
        let reply = Keys::of_user(key)
            .call(&world, "sts", &[("Action", "GetSessionToken")])
            .await;
        let made = Keys::in_answer(&reply);
        let token = AccessKeySecret::new(made.token.expect("a token"));
        let found = world.service.session(made.id, token).await.expect("found");
        let messages::roles::FoundSession::Active(found) = found else {
            panic!("not active: {found:?}");
        };
        assert_eq!(found.credential.key.label, label);
    }
}

async fn high(world: &World) -> Label {
    let found = world.service.credential(HIGH_KEY.to_owned()).await;
    found.expect("found").expect("exists").key.label
}

/// A role is assumed only by whom its trust policy names, under its conditions. A policy that names the account leaves
/// the decision to the caller's own policies.
/// Method: a table of trust policies with who asks, and what for.
#[tokio::test]
async fn only_trusted_callers_assume_a_role() {
    let world = world().await;
    let account = r#"{"AWS":"arn:aws:iam::000000000001:root"}"#;
    let neighbour = r#"{"AWS":"arn:aws:iam::000000000001:user/neighbour"}"#;
    let external = r#""StringEquals":{"sts:ExternalId":"42"}"#;
    let session = r#""StringLike":{"sts:RoleSessionName":"batch-*"}"#;
    for (principal, condition, key, more, expected) in [
        (neighbour, "", OTHER_KEY, vec![], ""),
        (neighbour, "", ACCESS_KEY, vec![], "AccessDenied"),
        (account, "", OTHER_KEY, vec![], "AccessDenied"),
        (account, "", ACCESS_KEY, vec![], ""),
        (r#""*""#, "", FOREIGN_KEY, vec![], "AccessDenied"),
        (neighbour, external, OTHER_KEY, vec![], "AccessDenied"),
        (
            neighbour,
            external,
            OTHER_KEY,
            vec![("ExternalId", "4")],
            "AccessDenied",
        ),
        (
            neighbour,
            external,
            OTHER_KEY,
            vec![("ExternalId", "42")],
            "",
        ),
        (neighbour, session, OTHER_KEY, vec![], "AccessDenied"),
        (
            neighbour,
            "",
            OTHER_KEY,
            vec![("DurationSeconds", "899")],
            "ValidationError",
        ),
        (
            neighbour,
            "",
            OTHER_KEY,
            vec![("DurationSeconds", "3601")],
            "ValidationError",
        ),
        (
            neighbour,
            "",
            OTHER_KEY,
            vec![("Policy", "{}")],
            "MalformedPolicyDocument",
        ),
        (
            neighbour,
            "",
            OTHER_KEY,
            vec![("SerialNumber", "1")],
            "ValidationError",
        ),
    ] {
        let change = PolicyChange::ChangeRole {
            name: "reader".to_owned(),
            trust: Some(trust(principal, condition)),
            description: None,
            max_seconds: None,
        };
        world.service.change_policies(change).await.expect("set");
        let reply = Keys::of_user(key).assume(&world, &more).await;
        assert_eq!(
            reply.code(),
            expected,
            "{principal} {condition} {key} {more:?}"
        );
    }
    let missing = [
        ("Action", "AssumeRole"),
        ("RoleArn", "arn:aws:iam::000000000001:role/nobody"),
        ("RoleSessionName", "job"),
    ];
    let reply = Keys::of_user(ACCESS_KEY)
        .call(&world, "sts", &missing)
        .await;
    assert_eq!(reply.code(), "AccessDenied");
}

/// The policy of a session takes permissions away, and never adds any.
#[tokio::test]
async fn a_session_policy_only_limits() {
    let world = world().await;
    let neighbour = Keys::of_user(OTHER_KEY);
    let other = r#"{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/other"}}"#;
    for (policy, key, other, put) in [(ALL, 200, 200, 403), (other, 403, 200, 403)] {
        let reply = neighbour.assume(&world, &[("Policy", policy)]).await;
        let session = Keys::in_answer(&reply);
        assert_eq!(reply.all("PackedPolicySize").len(), 1);
        assert_eq!(session.status(&world, "GET", "/bucket/key").await, key);
        assert_eq!(session.status(&world, "GET", "/bucket/other").await, other);
        assert_eq!(session.status(&world, "PUT", "/bucket/key").await, put);
    }
    // Owners are limited, too.
    allow(&world, PolicyHolder::Role("reader".to_owned()), ALL).await;
    let owner = Keys::in_answer(&neighbour.assume(&world, &[]).await);
    assert_eq!(owner.status(&world, "PUT", "/owned").await, 200);
    let limited = neighbour.assume(&world, &[("Policy", other)]).await;
    let limited = Keys::in_answer(&limited);
    assert_eq!(limited.status(&world, "GET", "/owned").await, 403);
    assert_eq!(limited.status(&world, "PUT", "/another").await, 403);
    let list = [("Action", "ListUsers")];
    assert_eq!(owner.call(&world, "iam", &list).await.code(), "");
    let refused = limited.call(&world, "iam", &list).await;
    assert_eq!(refused.code(), "AccessDenied");
}

/// Sessions sign like other keys: in headers, in URLs, in forms and for each chunk.
#[tokio::test]
async fn sessions_sign_every_kind_of_request() {
    let world = world().await;
    let at = world.address;
    let reply = Keys::of_user(ACCESS_KEY)
        .call(&world, "sts", &[("Action", "GetSessionToken")])
        .await;
    let session = Keys::in_answer(&reply);
    let token = session.token.clone().expect("a token");
    assert_eq!(session.status(&world, "GET", "/bucket/key").await, 200);

    let mut url = ask("GET", "/bucket/key");
    (url.access_key, url.secret) = (session.id.clone(), session.secret.clone());
    let with = url
        .clone()
        .query("X-Amz-Security-Token", &token)
        .presigned(at);
    assert_eq!(exchange(at, with.as_bytes(), b"").await.status, 200);
    let without = exchange(at, url.presigned(at).as_bytes(), b"").await;
    assert_eq!(without.code(), "InvalidAccessKeyId");

    let form = Form::new("bucket", &session.id, &session.secret, "file").with("key", "form");
    let with = form.clone().with("x-amz-security-token", &token);
    assert_eq!(with.signed().send(at).await.status, 204);
    let without = form.signed().send(at).await;
    assert_eq!(without.code(), "InvalidAccessKeyId");

    let put = ask("PUT", "/bucket/chunks")
        .header("x-amz-decoded-content-length", "6")
        .payload("STREAMING-AWS4-HMAC-SHA256-PAYLOAD");
    let (put, date) = (session.sign(put), now());
    let (_, seed) = put.head(at, &date);
    let body = signed_chunks(&put.signer(&date), &seed, &[b"abcdef"]).body;
    let put = put.header("content-length", &body.len().to_string());
    let (head, _) = put.head(at, &date);
    let reply = exchange(at, head.as_bytes(), &body).await;
    assert_eq!(reply.status, 200, "{}", reply.text());

    let again = session.call(&world, "sts", &[("Action", "GetSessionToken")]);
    assert_eq!(again.await.code(), "AccessDenied");
}

/// What a token says. The field names are those of the metadata service.
#[derive(Serialize)]
struct Sealed {
    secret: AccessKeySecret,
    holder: String,
    holder_id: String,
    label: Label,
    source_key: String,
    issued: WallTime,
    expires: WallTime,
}

/// The same session of `tester` as if it had been issued two hours earlier, under the ring key.
async fn two_hours_old(world: &World, session: &Keys) -> Keys {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    let now_ms = metadata::raft::time::wall_now().0;
    let opened = Sealed {
        secret: AccessKeySecret::new(session.secret.clone()),
        holder: "tester".to_owned(),
        holder_id: world.user_id("tester").await,
        label: Label::default(),
        source_key: ACCESS_KEY.to_owned(),
        issued: WallTime(now_ms - 7_200_000),
        expires: WallTime(now_ms - 3_600_000),
    };
    let sealed = keyring().seal_session(&session.id, &codec::encode(&opened));
    Keys {
        token: Some(URL_SAFE_NO_PAD.encode(sealed)),
        ..session.clone()
    }
}

/// A session works only with its own secret and token, and only until its time.
/// Method: each kind of wrong credentials, for S3 and for STS, before and after the right ones.
#[tokio::test]
async fn wrong_sessions_are_refused() {
    let world = world().await;
    let ask_for = [("Action", "GetSessionToken"), ("DurationSeconds", "3600")];
    let mut made = Vec::new();
    for key in [ACCESS_KEY, ACCESS_KEY, OTHER_KEY] {
        let reply = Keys::of_user(key).call(&world, "sts", &ask_for).await;
        made.push(Keys::in_answer(&reply));
    }
    let [session, unused, other] = &made[..] else {
        panic!("three");
    };
    let with = |token: Option<&str>| Keys {
        token: token.map(str::to_owned),
        ..session.clone()
    };
    let token = session.token.as_deref().expect("a token");
    let middle = token.len() / 2;
    let digit = if &token[middle..=middle] == "A" {
        "B"
    } else {
        "A"
    };
    let changed = format!("{}{digit}{}", &token[..middle], &token[middle + 1..]);
    let wrong_secret = Keys {
        secret: SECRET.to_owned(),
        ..session.clone()
    };
    let long_lived = Keys {
        token: Some(token.to_owned()),
        ..Keys::of_user(ACCESS_KEY)
    };
    let cases = [
        (with(None), "InvalidAccessKeyId", "InvalidClientTokenId"),
        (with(Some(&changed)), "InvalidToken", "InvalidClientTokenId"),
        (
            with(other.token.as_deref()),
            "InvalidToken",
            "InvalidClientTokenId",
        ),
        (with(Some("x")), "InvalidToken", "InvalidClientTokenId"),
        (long_lived, "InvalidToken", "InvalidClientTokenId"),
        (
            wrong_secret,
            "SignatureDoesNotMatch",
            "SignatureDoesNotMatch",
        ),
        (
            two_hours_old(&world, unused).await,
            "ExpiredToken",
            "ExpiredToken",
        ),
    ];
    for used in [false, true] {
        for (keys, of_s3, of_sts) in &cases {
            let get = keys.sign(ask("GET", "/bucket/key"));
            assert_eq!(get.send(world.address).await.code(), *of_s3, "{used}");
            let who = [("Action", "GetCallerIdentity")];
            assert_eq!(
                keys.call(&world, "sts", &who).await.code(),
                *of_sts,
                "{used}"
            );
        }
        assert_eq!(session.status(&world, "GET", "/bucket/key").await, 200);
    }
}

/// Within a second, a session ends with its role, and with the access key that asked for it.
#[tokio::test]
async fn sessions_end_early() {
    let world = world().await;
    let neighbour = Keys::of_user(OTHER_KEY);
    let session = Keys::in_answer(&neighbour.assume(&world, &[]).await);
    let reply = neighbour
        .call(&world, "sts", &[("Action", "GetSessionToken")])
        .await;
    let user = Keys::in_answer(&reply);
    let code = async |keys: &Keys| {
        let get = keys.sign(ask("GET", "/bucket/key"));
        get.send(world.address).await.code()
    };
    assert_eq!(code(&session).await, "");
    assert_eq!(code(&user).await, "AccessDenied");
    let holder = PolicyHolder::Role("reader".to_owned());
    let name = "read".to_owned();
    let remove = PolicyChange::SetPolicy {
        holder,
        name,
        document: None,
    };
    let name = "reader".to_owned();
    for change in [remove, PolicyChange::RemoveRole { name }] {
        world
            .service
            .change_policies(change)
            .await
            .expect("removed");
    }
    let removed = world.service.remove_key(OTHER_KEY.to_owned()).await;
    removed.expect("removed");
    tokio::time::sleep(Duration::from_millis(600)).await;
    for keys in [&session, &user] {
        assert_eq!(code(keys).await, "InvalidAccessKeyId");
    }
}

/// A download outlives the time of its session, and still ends when the access key is removed that had asked for it.
/// Method: two downloads that stall, of which one loses its key; the clock of the metadata service jumps by two hours.
#[tokio::test]
async fn a_transfer_of_an_expired_session_ends_with_its_key() {
    const LENGTH: usize = 16 << 20;
    let world =
        World::with(|config| config.limits.key_recheck_interval = Duration::from_millis(50)).await;
    let at = world.address;
    let mut downloads = Vec::new();
    for (key, bucket) in [(OTHER_KEY, "/theirs"), (ACCESS_KEY, "/mine")] {
        let (user, path) = (Keys::of_user(key), format!("{bucket}/key"));
        assert_eq!(user.status(&world, "PUT", bucket).await, 200);
        let put = ask("PUT", &*path)
            .payload("UNSIGNED-PAYLOAD")
            .body(vec![7; LENGTH]);
        assert_eq!(user.sign(put).send(at).await.status, 200);
        let ask_for = [("Action", "GetSessionToken"), ("DurationSeconds", "3600")];
        let session = Keys::in_answer(&user.call(&world, "sts", &ask_for).await);
        let (head, _) = session.sign(ask("GET", path)).head(at, &now());
        let mut download = TcpStream::connect(at).await.expect("listens");
        download.write_all(head.as_bytes()).await.expect("sent");
        download
            .read_exact(&mut [0; 1000])
            .await
            .expect("it begins");
        downloads.push((session, download));
    }
    let log: &MemoryLog = world.service.core.log_as().expect("in memory");
    log.set_clock_ahead(7_200_000);
    let answers = async |session: &Keys, code: &str| {
        let wait = async {
            while session
                .sign(ask("GET", "/missing/key"))
                .send(at)
                .await
                .code()
                != code
            {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), wait)
            .await
            .expect(code);
    };
    for (session, _) in &downloads {
        answers(session, "ExpiredToken").await;
    }
    world
        .service
        .remove_key(OTHER_KEY.into())
        .await
        .expect("removed");
    answers(&downloads[0].0, "InvalidAccessKeyId").await;

    // The gateway resets the connection, which the socket notes while nobody reads from it.
    let cut = downloads[0].1.ready(tokio::io::Interest::ERROR);
    tokio::time::timeout(Duration::from_secs(30), cut)
        .await
        .expect("it is cut")
        .expect("a socket");
    let mut rest = Vec::new();
    downloads[1]
        .1
        .read_to_end(&mut rest)
        .await
        .expect("it goes on");
    assert!(rest.len() >= LENGTH - 1000);
}
