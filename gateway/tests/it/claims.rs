//! A session carries the claims of its token into every decision. Clients send the token in several ways.

use crate::cluster::{ACCESS_KEY, OTHER_KEY, World};
use crate::iam::{ALL, allow, iam};
use crate::sts::Keys;
use crate::web_identity::{ISSUER, Key, PROVIDER, form, in_seconds, serve};
use crate::wire::{Ask, Reply, ask, exchange};
use jsonwebtoken::jwk::JwkSet;
use messages::accounts::AccountService;
use messages::policies::{PolicyChange, PolicyHolder};
use serde_json::{Value, json};
use types::TenantId;

/// The condition key of the claim `sub`.
pub(crate) const SUBJECT: &str = "idp.example.org/realm:sub";
pub(crate) const WITH_TOKEN: (&str, &str) = ("Action", "AssumeRoleWithWebIdentity");

/// A cluster whose gateway knows the provider's key. Tenant 1 has registered it for the clients `store` and `shop`.
pub(crate) async fn world_with_provider(key: &Key) -> World {
    let keys = vec![key.public()];
    let address = serve(JwkSet { keys }).await;
    let setting = format!("{ISSUER}=http://{address}/keys").parse();
    let setting = setting.expect("a provider");
    let world = World::with(|config| config.identity_providers = vec![setting]).await;
    allow(&world, "tester", ALL).await;
    let register = [
        ("Action", "CreateOpenIDConnectProvider"),
        ("Url", ISSUER),
        ("ClientIDList.member.1", "store"),
        ("ClientIDList.member.2", "shop"),
    ];
    let reply = iam(ACCESS_KEY, &register).send(world.address).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    world
}

fn document(statements: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

/// Adds a role to tenant 1, with the statements of its trust policy and of its own policy.
pub(crate) async fn add_role(world: &World, name: &str, trust: &Value, policy: &Value) {
    let add = PolicyChange::AddRole {
        name: name.to_owned(),
        tenant: TenantId::new(1),
        trust: document(trust),
        description: String::new(),
        max_seconds: 3600,
    };
    let set = PolicyChange::SetPolicy {
        holder: PolicyHolder::Role(name.to_owned()),
        name: "own".to_owned(),
        document: Some(document(policy)),
    };
    for change in [add, set] {
        world.service.change_policies(change).await.expect("done");
    }
}

/// The statement of a trust policy that admits everybody whom the provider knows.
pub(crate) fn trusts_provider() -> Value {
    json!({"Effect": "Allow", "Principal": {"Federated": PROVIDER}, "Action": "sts:AssumeRoleWithWebIdentity"})
}

pub(crate) fn trusts(principals: &[&str]) -> Value {
    json!({"Effect": "Allow", "Principal": {"AWS": principals}, "Action": "sts:AssumeRole"})
}

pub(crate) fn role_arn(name: &str) -> String {
    format!("arn:aws:iam::000000000001:role/{name}")
}

pub(crate) fn claims_of(person: &str) -> Value {
    json!({"iss": ISSUER, "sub": person, "aud": "store", "iat": in_seconds(0), "exp": in_seconds(300)})
}

pub(crate) async fn send_unsigned(world: &World, request: Ask) -> Reply {
    let head = request.unsigned(world.address);
    exchange(world.address, head.as_bytes(), &request.body).await
}

pub(crate) fn with_form(request: Ask, parameters: &[(&str, &str)]) -> Ask {
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    request.body(form("2011-06-15", parameters))
}

/// A request to STS without a signature.
pub(crate) async fn unsigned(world: &World, parameters: &[(&str, &str)]) -> Reply {
    send_unsigned(world, with_form(ask("POST", "/"), parameters)).await
}

/// Assumes a role of tenant 1 with a token.
pub(crate) async fn assume(world: &World, role: &str, token: &str) -> Reply {
    let arn = role_arn(role);
    let parameters = [
        WITH_TOKEN,
        ("RoleArn", &*arn),
        ("RoleSessionName", "job"),
        ("WebIdentityToken", token),
    ];
    unsigned(world, &parameters).await
}

/// The session of the role `second` that these keys get.
pub(crate) async fn chain(world: &World, keys: &Keys) -> Keys {
    let arn = role_arn("second");
    let parameters = [
        ("Action", "AssumeRole"),
        ("RoleArn", &*arn),
        ("RoleSessionName", "next"),
    ];
    Keys::in_answer(&keys.call(world, "sts", &parameters).await)
}

/// Policies of roles and of buckets can deny a person, and give each a home folder, in S3 and in IAM. A chain of roles
/// does not shed the person. A user who assumes the same role has no claims.
/// Method: three people and a user. The role's policy denies `mallory`, and the bucket's policy denies `bob` one folder.
#[tokio::test]
async fn policies_see_the_claims_of_a_session() {
    let key = Key::new();
    let world = world_with_provider(&key).await;
    let at = world.address;
    let folders = ["ann", "bob", "shared", "guarded", "federated"];
    assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
    for folder in folders {
        let put = ask("PUT", format!("/bucket/{folder}/key"));
        assert_eq!(put.send(at).await.status, 200);
    }
    let objects = |folder: &str| format!("arn:aws:s3:::bucket/{folder}/*");
    let guard = json!({"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": objects("guarded"),
        "Condition": {"StringEquals": {SUBJECT: "bob"}}});
    let put = ask("PUT", "/bucket").query("policy", "");
    let set = put.body(document(&guard)).send(at).await;
    assert_eq!(set.status, 204, "{}", set.text());
    let policy = json!([
        {"Effect": "Allow", "Action": "s3:GetObject", "Resource": objects("${idp.example.org/realm:sub}")},
        {"Effect": "Allow", "Action": "s3:GetObject", "Resource": [objects("shared"), objects("guarded")]},
        {"Effect": "Allow", "Action": "s3:GetObject", "Resource": objects("federated"),
            "Condition": {"StringEquals": {"aws:FederatedProvider": PROVIDER}}},
        {"Effect": "Allow", "Action": ["iam:ListUsers", "sts:AssumeRole"], "Resource": "*"},
        {"Effect": "Deny", "Action": ["s3:*", "iam:*"], "Resource": "*",
            "Condition": {"StringEquals": {SUBJECT: "mallory"}}},
    ]);
    add_role(&world, "first", &trusts_provider(), &policy).await;
    let (first, neighbour) = (
        role_arn("first"),
        "arn:aws:iam::000000000001:user/neighbour",
    );
    add_role(&world, "second", &trusts(&[&*first, neighbour]), &policy).await;

    let allowed = async |keys: &Keys| {
        let mut allowed: Vec<&str> = Vec::new();
        for folder in folders {
            let path = format!("/bucket/{folder}/key");
            let status = keys.status(&world, "GET", &path).await;
            assert!([200, 403].contains(&status), "{folder}: {status}");
            allowed.extend((status == 200).then_some(folder));
        }
        let listed = keys.call(&world, "iam", &[("Action", "ListUsers")]).await;
        allowed.extend((listed.status == 200).then_some("IAM"));
        allowed.join(" ")
    };
    for (person, expected) in [
        ("ann", "ann shared guarded federated IAM"),
        ("bob", "bob shared federated IAM"),
        ("mallory", ""),
    ] {
        let reply = assume(&world, "first", &key.sign(&claims_of(person))).await;
        let direct = Keys::in_answer(&reply);
        assert_eq!(allowed(&direct).await, expected, "{person}");
        let chained = chain(&world, &direct).await;
        assert_eq!(allowed(&chained).await, expected, "{person}, chained");
    }
    let of_user = chain(&world, &Keys::of_user(OTHER_KEY)).await;
    assert_eq!(allowed(&of_user).await, "shared guarded IAM");
}

/// The parameters of STS may be in the query, as obstore and minio-py send them. A token may end as its file does.
#[tokio::test]
async fn clients_send_tokens_in_their_own_ways() {
    let key = Key::new();
    let world = world_with_provider(&key).await;
    let policy = json!({"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"});
    add_role(&world, "first", &trusts_provider(), &policy).await;
    let (arn, token) = (role_arn("first"), key.sign(&claims_of("ann")));
    let in_query = || {
        let request = ask("POST", "/").query(WITH_TOKEN.0, WITH_TOKEN.1);
        let request = request.query("RoleArn", &arn);
        request.query("RoleSessionName", "job")
    };
    let of_token = [("WebIdentityToken", &*token)];
    let all_in_query = in_query().query("WebIdentityToken", &token);
    let twice = with_form(all_in_query.clone(), &of_token);
    for (what, request, code) in [
        ("query", all_in_query.query("Version", "2011-06-15"), ""),
        ("query and body", with_form(in_query(), &of_token), ""),
        ("a parameter in both", twice, "ValidationError"),
    ] {
        let reply = send_unsigned(&world, request).await;
        assert_eq!(reply.code(), code, "{what}: {}", reply.text());
        assert_eq!(reply.all("SessionToken").is_empty(), !code.is_empty());
    }
    for ending in ["\n", "\r\n"] {
        let reply = assume(&world, "first", &format!("{token}{ending}")).await;
        assert_eq!(reply.all("SubjectFromWebIdentityToken"), ["ann"]);
    }

    let mut signed = ask("POST", "/").query("Action", "GetCallerIdentity");
    signed.service = "sts".to_owned();
    let reply = signed.send(world.address).await;
    assert_eq!(reply.all("Arn"), ["arn:aws:iam::000000000001:user/tester"]);
}
