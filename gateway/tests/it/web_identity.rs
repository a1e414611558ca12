//! Sessions for whoever has a token of an identity provider.

use crate::cluster::{ACCESS_KEY, World};
use crate::wire::ask;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode as sign};
use messages::accounts::AccountService;
use messages::policies::{PolicyChange, PolicyHolder};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::{SystemTime, UNIX_EPOCH};
use strongroom_wire::{Reply, encode, exchange};

pub(crate) const ISSUER: &str = "https://idp.example.org/realm";
pub(crate) const PROVIDER: &str = "arn:aws:iam::000000000001:oidc-provider/idp.example.org/realm";
const ALL: &str = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;
const TRUST: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow",
    "Principal":{"Federated":"arn:aws:iam::000000000001:oidc-provider/idp.example.org/realm"},
    "Action":"sts:AssumeRoleWithWebIdentity",
    "Condition":{"StringEquals":{"idp.example.org/realm:aud":"store"},
        "StringLike":{"idp.example.org/realm:sub":"team/*"}}}}"#;

/// A key of a provider.
pub(crate) struct Key(EncodingKey);

impl Key {
    pub(crate) fn new() -> Self {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256);
        let der = pair.expect("a key").serialize_der();
        Self(EncodingKey::from_ec_der(&der))
    }

    pub(crate) fn public(&self) -> Jwk {
        let mut key = Jwk::from_encoding_key(&self.0, Algorithm::ES256).expect("a public key");
        key.common.key_id = Some("one".to_owned());
        key
    }

    pub(crate) fn sign(&self, claims: &Value) -> String {
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some("one".to_owned());
        sign(&header, claims, &self.0).expect("signed")
    }
}

pub(crate) fn in_seconds(seconds: i64) -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    i64::try_from(now.expect("after 1970").as_secs()).expect("soon") + seconds
}

fn claims() -> Value {
    json!({"iss": ISSUER, "sub": "team/job", "aud": ["other", "store"], "exp": in_seconds(300)})
}

fn with(name: &str, value: impl Into<Value>) -> Value {
    let mut claims = claims();
    claims[name] = value.into();
    claims
}

/// A provider that serves its keys on a free port of this machine.
pub(crate) async fn serve(keys: JwkSet) -> SocketAddr {
    let document = serde_json::to_string(&keys).expect("encoded");
    let routes = axum::Router::new().route("/keys", axum::routing::get(async || document));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
    let listener = listener.expect("a free port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move { axum::serve(listener, routes).await });
    address
}

async fn iam(world: &World, parameters: &[(&str, &str)]) -> Reply {
    let mut request = ask("POST", "/").body(form("2010-05-08", parameters));
    request.service = "iam".to_owned();
    request.access_key = ACCESS_KEY.to_owned();
    request.send(world.address).await
}

pub(crate) fn form(version: &str, parameters: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| format!("&{name}={}", encode(value, ""));
    let pairs: String = parameters.iter().map(pair).collect();
    format!("Version={version}{pairs}")
}

/// A request without a signature.
async fn assume(world: &World, role: &str, token: &str) -> Reply {
    let arn = format!("arn:aws:iam::000000000001:role/{role}");
    let parameters = [
        ("Action", "AssumeRoleWithWebIdentity"),
        ("RoleArn", &*arn),
        ("RoleSessionName", "job"),
        ("WebIdentityToken", token),
    ];
    let request = ask("POST", "/")
        .header("content-type", "application/x-www-form-urlencoded")
        .body(form("2011-06-15", &parameters));
    let head = request.unsigned(world.address);
    exchange(world.address, head.as_bytes(), &request.body).await
}

/// Who has a token of a registered provider assumes the roles that trust it, at the default label. Every other token is
/// refused.
/// Method: a mock provider; tokens that differ from the right one in one point.
#[tokio::test]
async fn identities_of_a_provider_assume_roles() {
    let key = Key::new();
    let provider = serve(JwkSet {
        keys: vec![key.public()],
    })
    .await;
    let setting = format!("{ISSUER}=http://{provider}/keys").parse();
    let setting = setting.expect("a provider");
    let world = World::with(|config| config.identity_providers = vec![setting]).await;
    for path in ["/bucket", "/bucket/key"] {
        assert_eq!(ask("PUT", path).send(world.address).await.status, 200);
    }
    let administrator = PolicyChange::SetPolicy {
        holder: PolicyHolder::User("tester".to_owned()),
        name: "all".to_owned(),
        document: Some(ALL.to_owned()),
    };
    world
        .service
        .change_policies(administrator)
        .await
        .expect("set");
    tokio::time::sleep(std::time::Duration::from_millis(600)).await;

    let create = [
        ("Action", "CreateRole"),
        ("RoleName", "job"),
        ("AssumeRolePolicyDocument", TRUST),
    ];
    assert_eq!(iam(&world, &create).await.status, 200);
    let read = r#"{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}}"#;
    let allow = [
        ("Action", "PutRolePolicy"),
        ("RoleName", "job"),
        ("PolicyName", "read"),
        ("PolicyDocument", read),
    ];
    assert_eq!(iam(&world, &allow).await.status, 200);
    let right = key.sign(&claims());
    let refused = assume(&world, "job", &right).await;
    assert_eq!(refused.code(), "InvalidIdentityToken", "not registered yet");
    let register = [
        ("Action", "CreateOpenIDConnectProvider"),
        ("Url", ISSUER),
        ("ClientIDList.member.1", "store"),
        ("ClientIDList.member.2", "shop"),
    ];
    let reply = iam(&world, &register).await;
    assert_eq!(reply.all("OpenIDConnectProviderArn"), [PROVIDER]);

    let reply = assume(&world, "job", &right).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert_eq!(reply.all("SubjectFromWebIdentityToken"), ["team/job"]);
    let mut get = ask("GET", "/bucket/key");
    get.access_key = reply.all("AccessKeyId").concat();
    get.secret = reply.all("SecretAccessKey").concat();
    let get = get.header("x-amz-security-token", &reply.all("SessionToken").concat());
    assert_eq!(get.send(world.address).await.status, 200);

    let symmetric = {
        // The public key must not pass for a shared secret.
        let public = serde_json::to_vec(&key.public()).expect("encoded");
        let mut header = Header::new(Algorithm::HS256);
        header.kid = Some("one".to_owned());
        let secret = EncodingKey::from_secret(&public).expect("a secret");
        sign(&header, &claims(), &secret).expect("signed")
    };
    let (_, unsigned) = right.split_once('.').expect("three parts");
    let unsigned = format!("eyJhbGciOiJub25lIn0.{unsigned}");
    for (what, role, token, code) in [
        (
            "an authorized party",
            "job",
            key.sign(&with("azp", "store")),
            "",
        ),
        (
            "another subject",
            "job",
            key.sign(&with("sub", "other/job")),
            "AccessDenied",
        ),
        (
            "another client",
            "job",
            key.sign(&with("aud", "shop")),
            "AccessDenied",
        ),
        (
            "no known client",
            "job",
            key.sign(&with("aud", "x")),
            "InvalidIdentityToken",
        ),
        (
            "another party",
            "job",
            key.sign(&with("azp", "x")),
            "InvalidIdentityToken",
        ),
        ("another role", "other", right.clone(), "AccessDenied"),
        (
            "an old token",
            "job",
            key.sign(&with("exp", in_seconds(-300))),
            "ExpiredTokenException",
        ),
        (
            "a future token",
            "job",
            key.sign(&with("nbf", in_seconds(300))),
            "InvalidIdentityToken",
        ),
        (
            "another issuer",
            "job",
            key.sign(&with("iss", "https://idp.example.org/other")),
            "InvalidIdentityToken",
        ),
        (
            "another key",
            "job",
            Key::new().sign(&claims()),
            "InvalidIdentityToken",
        ),
        ("a shared secret", "job", symmetric, "InvalidIdentityToken"),
        ("no signature", "job", unsigned, "InvalidIdentityToken"),
        ("no token", "job", "x".to_owned(), "InvalidIdentityToken"),
    ] {
        let reply = assume(&world, role, &token).await;
        assert_eq!(reply.code(), code, "{what}: {}", reply.text());
    }
    // Further claims, and the roles that a token lists.
    let trust = r#"{"Statement":{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity",
        "Principal":{"Federated":"arn:aws:iam:::oidc-provider/idp.example.org/realm"},
        "Condition":{"Bool":{"sts:RoleAuthorizedByIdp":"true"},"StringEquals":{"idp.example.org/realm:oaud":"other",
        "idp.example.org/realm:email":"a@example.org","aws:FederatedProvider":"PROVIDER"}}}}"#;
    let trust = trust.replace("PROVIDER", PROVIDER);
    let update = [
        ("Action", "UpdateAssumeRolePolicy"),
        ("RoleName", "job"),
        ("PolicyDocument", &trust),
    ];
    assert_eq!(iam(&world, &update).await.status, 200);
    let job = "arn:aws:iam::000000000001:role/job";
    for (email, roles, code) in [
        ("a@example.org", json!([job]), ""),
        ("a@example.org", json!(format!("{job}2; {job}")), ""),
        ("b@example.org", json!([job]), "AccessDenied"),
        ("a@example.org", Value::Null, "AccessDenied"),
        (
            "a@example.org",
            json!([format!("{job}2")]),
            "InvalidIdentityToken",
        ),
    ] {
        let mut claims = with("email", email);
        claims["https://aws.amazon.com/roles"] = roles;
        let reply = assume(&world, "job", &key.sign(&claims)).await;
        assert_eq!(reply.code(), code, "{claims}: {}", reply.text());
    }
    let who = ask("POST", "/")
        .header("content-type", "application/x-www-form-urlencoded")
        .body(form("2011-06-15", &[("Action", "GetCallerIdentity")]));
    let head = who.unsigned(world.address);
    let refused = exchange(world.address, head.as_bytes(), &who.body).await;
    assert_eq!(refused.code(), "MissingAuthenticationToken");
}

/// Providers are registered, changed and removed, with the answers that clients expect.
#[tokio::test]
async fn providers_are_managed() {
    let world = World::new().await;
    let administrator = PolicyChange::SetPolicy {
        holder: PolicyHolder::User("tester".to_owned()),
        name: "all".to_owned(),
        document: Some(ALL.to_owned()),
    };
    world
        .service
        .change_policies(administrator)
        .await
        .expect("set");
    let arn = ("OpenIDConnectProviderArn", PROVIDER);
    for (action, parameters, expected) in [
        (
            "CreateOpenIDConnectProvider",
            vec![("Url", "http://a.example.org")],
            Err("ValidationError"),
        ),
        (
            "CreateOpenIDConnectProvider",
            vec![("Url", "https://a.example.org?a=b")],
            Err("ValidationError"),
        ),
        (
            "CreateOpenIDConnectProvider",
            vec![("Url", ISSUER), ("ThumbprintList.member.1", "x")],
            Err("ValidationError"),
        ),
        (
            "CreateOpenIDConnectProvider",
            vec![("Url", ISSUER)],
            Ok(PROVIDER),
        ),
        (
            "CreateOpenIDConnectProvider",
            vec![("Url", ISSUER)],
            Err("EntityAlreadyExists"),
        ),
        (
            "AddClientIDToOpenIDConnectProvider",
            vec![arn, ("ClientID", "store")],
            Ok(""),
        ),
        (
            "GetOpenIDConnectProvider",
            vec![arn],
            Ok("<member>store</member>"),
        ),
        (
            "RemoveClientIDFromOpenIDConnectProvider",
            vec![arn, ("ClientID", "store")],
            Ok(""),
        ),
        (
            "GetOpenIDConnectProvider",
            vec![arn],
            Ok("<ClientIDList></ClientIDList>"),
        ),
        ("ListOpenIDConnectProviders", vec![], Ok(PROVIDER)),
        ("DeleteOpenIDConnectProvider", vec![arn], Ok("")),
        ("DeleteOpenIDConnectProvider", vec![arn], Ok("")),
        ("GetOpenIDConnectProvider", vec![arn], Err("NoSuchEntity")),
    ] {
        let all: Vec<_> = [("Action", action)].into_iter().chain(parameters).collect();
        let reply = iam(&world, &all).await;
        match expected {
            Err(code) => assert_eq!(reply.code(), code, "{all:?}"),
            Ok(part) => assert!(
                reply.status == 200 && reply.text().contains(part),
                "{all:?}: {}",
                reply.text()
            ),
        }
    }
}
