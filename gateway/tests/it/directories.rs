//! Sessions for the people of a directory, which gives them a label.

use crate::claims::{
    SUBJECT, WITH_TOKEN, add_role, assume, chain, claims_of, role_arn, send_unsigned, trusts,
    trusts_provider, unsigned, with_form, world_with_provider,
};
use crate::cluster::{ACCESS_KEY, HIGH_KEY, World};
use crate::label::by;
use crate::sts::Keys;
use crate::web_identity::{ISSUER, Key};
use crate::wire::{Reply, ask};
use jsonwebtoken::jwk::JwkSet;
use messages::directories::{
    Directory, DirectorySecrets, DirectorySource, KeySetPlace, MappingRule, OpenIdSettings,
    PublicDocument,
};
use metadata::Command;
use metadata::command::{ClusterCommand, DirectoryCommand};
use metadata::tables::{Mapping, SiteSecret};
use serde::Serialize;
use serde_json::json;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use types::{Label, codec};

const NAME: &str = "campus";
const PATIENCE: Duration = Duration::from_secs(30);
/// What a session reads of the buckets `low` and `high`.
const BOTH: [u16; 2] = [200, 200];
const ONLY_LOW: [u16; 2] = [200, 404];

/// `analysts` get the roles `reader` and `guarded` at the label of [`HIGH_KEY`]. `staff` get `reader` without a label.
fn directory(key: &Key) -> Directory {
    let keys = vec![key.public()];
    let keys = serde_json::to_string(&JwkSet { keys }).expect("encoded");
    let settings = OpenIdSettings {
        issuer: ISSUER.to_owned(),
        audiences: vec!["store".to_owned()],
        keys: KeySetPlace::Given(PublicDocument(keys)),
        authority: None,
        name_claim: "sub".to_owned(),
        groups_claim: "groups".to_owned(),
        token_seconds: 3600,
        login: None,
    };
    let high = Label {
        level: 1,
        compartments: [7].into(),
        ..Label::default()
    };
    let rule = |group: &str, role: &str, label: &Label| MappingRule {
        group: Some(group.to_owned()),
        claims: [].into(),
        role: role.to_owned(),
        label: label.clone(),
    };
    Directory {
        name: NAME.to_owned(),
        source: DirectorySource::OpenId(settings),
        session_seconds: 1800,
        login_seconds: 86_400,
        rules: vec![
            rule("analysts", "reader", &high),
            rule("analysts", "guarded", &high),
            rule("staff", "reader", &Label::default()),
        ],
        highest_labels: vec![high],
    }
}

/// Operators' calls need a registrar, so their commands are proposed here.
async fn propose(world: &World, command: DirectoryCommand) {
    let command = Command::Cluster(ClusterCommand::Directory(command));
    world.service.core.propose(command).await.expect("applied");
}

/// Two operators put the [`directory`] in force.
async fn approve(world: &World, key: &Key) {
    #[derive(Serialize)]
    struct Sealed<'d> {
        directory: &'d Directory,
        secrets: DirectorySecrets,
    }
    let (directory, secrets) = (&directory(key), DirectorySecrets::default());
    let plain = codec::encode(&Sealed { directory, secrets });
    let place = SiteSecret::directory(NAME);
    for by in [1, 2] {
        let set = DirectoryCommand::Set {
            by,
            mapping: Mapping::of(directory),
            sealed: world.service.keyring().seal_site_secret(&place, &plain),
            epoch: 7,
        };
        propose(world, set).await;
    }
}

/// Adds the buckets `low` and `high`, and three roles that may read them and create access keys. `reader` trusts the
/// provider, `guarded` only its `ann`, and `second` trusts `reader`.
async fn furnish(world: &World) {
    for (key, bucket) in [(ACCESS_KEY, "low"), (HIGH_KEY, "high")] {
        for path in [format!("/{bucket}"), format!("/{bucket}/key")] {
            let put = by(key, ask("PUT", path)).send(world.address).await;
            assert_eq!(put.status, 200);
        }
    }
    let actions = ["s3:GetObject", "iam:CreateAccessKey", "sts:AssumeRole"];
    let policy = json!({"Effect": "Allow", "Action": actions, "Resource": "*"});
    let mut only_ann = trusts_provider();
    only_ann["Condition"] = json!({"StringEquals": {SUBJECT: "ann"}});
    for (name, trust) in [
        ("reader", trusts_provider()),
        ("guarded", only_ann),
        ("second", trusts(&[&*role_arn("reader")])),
    ] {
        add_role(world, name, &trust, &policy).await;
    }
}

/// A cluster with the directory. Its gateway knows no keys of a provider.
async fn world() -> (World, Key) {
    let (world, key) = (World::new().await, Key::new());
    furnish(&world).await;
    approve(&world, &key).await;
    (world, key)
}

fn token_for(audience: &str, key: &Key, person: &str, group: &str) -> String {
    let mut claims = claims_of(person);
    claims["aud"] = audience.into();
    claims["groups"] = json!([group]);
    key.sign(&claims)
}

fn token(key: &Key, person: &str, group: &str) -> String {
    token_for("store", key, person, group)
}

async fn assume_any_role(world: &World, token: &str) -> Reply {
    unsigned(world, &[WITH_TOKEN, ("WebIdentityToken", token)]).await
}

async fn reads(world: &World, keys: &Keys) -> [u16; 2] {
    [
        keys.status(world, "GET", "/low/key").await,
        keys.status(world, "GET", "/high/key").await,
    ]
}

/// A member of a group reads what its label covers, also in a chain of roles, until an operator signs the person out.
#[tokio::test]
async fn a_group_opens_a_labelled_bucket() {
    let (world, key) = world().await;
    let analyst = assume(&world, "reader", &token(&key, "ann", "analysts")).await;
    assert_eq!(analyst.all("SubjectFromWebIdentityToken"), ["ann"]);
    let analyst = Keys::in_answer(&analyst);
    let chained = chain(&world, &analyst).await;
    let staff = Keys::in_answer(&assume(&world, "reader", &token(&key, "bob", "staff")).await);
    for (keys, expected) in [(&analyst, BOTH), (&chained, BOTH), (&staff, ONLY_LOW)] {
        assert_eq!(reads(&world, keys).await, expected);
    }

    let sign_out = DirectoryCommand::SignOut {
        by: 1,
        name: NAME.to_owned(),
        person: "ann".to_owned(),
    };
    propose(&world, sign_out).await;
    for keys in [&analyst, &chained] {
        let ended = async {
            while reads(&world, keys).await.contains(&200) {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(PATIENCE, ended).await.expect("the session ends");
    }
    assert_eq!(reads(&world, &staff).await, ONLY_LOW);
}

/// Without `RoleArn` the rules choose the role, as MinIO's clients expect. The session is named after the person.
#[tokio::test]
async fn rules_choose_the_role() {
    let (world, key) = world().await;
    let reply = assume_any_role(&world, &token(&key, "ann", "analysts")).await;
    let arn = "arn:aws:sts::000000000001:assumed-role/reader/ann";
    assert_eq!(reply.all("Arn"), [arn], "{}", reply.text());
    assert_eq!(reads(&world, &Keys::in_answer(&reply)).await, BOTH);
}

/// A session needs a right token, a rule, and the trust of its role. A refusal has no part of the session.
/// Method: requests that differ from a right one in one point.
#[tokio::test]
async fn sessions_are_refused() {
    let (world, key) = world().await;
    let (ann, bob) = (
        token(&key, "ann", "analysts"),
        token(&key, "bob", "analysts"),
    );
    let mut listing = claims_of("ann");
    listing["groups"] = json!(["analysts"]);
    listing["https://aws.amazon.com/roles"] = json!([role_arn("guarded")]);
    let (listing, foreign) = (key.sign(&listing), "arn:aws:iam::000000000002:role/reader");
    let (reader, guarded) = (role_arn("reader"), role_arn("guarded"));
    let (denied, invalid) = ("AccessDenied", "InvalidIdentityToken");
    #[rustfmt::skip]
    let cases = [
        ("trusted", &*guarded, ann.clone(), ""),
        ("not trusted", &*guarded, bob, denied),
        ("no rule for the role", &*guarded, token(&key, "ann", "staff"), denied),
        ("no rule at all", &*reader, token(&key, "ann", "guests"), denied),
        ("another account", foreign, ann, denied),
        ("a listed role", &*guarded, listing.clone(), ""),
        ("a role that is not listed", &*reader, listing, invalid),
        ("another audience", &*reader, token_for("shop", &key, "ann", "analysts"), invalid),
        ("another key", &*reader, token(&Key::new(), "ann", "analysts"), invalid),
    ];
    for (what, arn, token, code) in cases {
        let parameters = [WITH_TOKEN, ("RoleArn", arn), ("WebIdentityToken", &*token)];
        let reply = unsigned(&world, &parameters).await;
        assert_eq!(reply.code(), code, "{what}: {}", reply.text());
        let has_secret = !reply.all("SecretAccessKey").is_empty();
        assert_eq!(has_secret, code.is_empty(), "{what}");
        if what.starts_with("no rule") {
            assert_eq!(reply.header("x-strongroom-reason"), Some("NoRuleFits"));
        }
    }
}

/// An access key would keep the label after its maker has left the group. A session without a label may create one.
#[tokio::test]
async fn a_label_from_a_directory_gets_into_no_access_key() {
    let (world, key) = world().await;
    let create = [("Action", "CreateAccessKey"), ("UserName", "neighbour")];
    for (group, code) in [("analysts", "AccessDenied"), ("staff", "")] {
        let direct = Keys::in_answer(&assume_any_role(&world, &token(&key, group, group)).await);
        let chained = chain(&world, &direct).await;
        for keys in [direct, chained] {
            let reply = keys.call(&world, "iam", &create).await;
            assert_eq!(reply.code(), code, "{group}: {}", reply.text());
        }
    }
}

/// A provider that a tenant has registered gives no label. Beside a directory with the same issuer, it goes on working
/// for other audiences alone. So it lets nobody in whom the directory refuses.
#[tokio::test]
async fn an_issuer_may_be_a_directory_and_a_provider() {
    let key = Key::new();
    let world = world_with_provider(&key).await;
    furnish(&world).await;
    let reads_with = async |token: &str| {
        let keys = Keys::in_answer(&assume(&world, "reader", token).await);
        reads(&world, &keys).await
    };
    let (analyst, guest) = (token(&key, "ann", "analysts"), token(&key, "bob", "guests"));
    assert_eq!(reads_with(&analyst).await, ONLY_LOW);

    approve(&world, &key).await;
    assert_eq!(reads_with(&analyst).await, BOTH);
    let refused = assume(&world, "reader", &guest).await;
    assert_eq!(refused.code(), "AccessDenied");
    let for_shop = token_for("shop", &key, "ann", "analysts");
    assert_eq!(reads_with(&for_shop).await, ONLY_LOW);
    assert_eq!(assume_any_role(&world, &guest).await.code(), "AccessDenied");
}

/// The secret of a session with a label never crosses the network in plain text.
#[tokio::test]
async fn a_token_gives_no_session_over_http() {
    let (world, key) = world().await;
    let token = token(&key, "ann", "analysts");
    let forwarded = ask("POST", "/").header("x-forwarded-for", "192.0.2.7");
    let request = with_form(forwarded, &[WITH_TOKEN, ("WebIdentityToken", &token)]);
    assert_eq!(send_unsigned(&world, request).await.code(), "AccessDenied");
    assert_eq!(assume_any_role(&world, &token).await.status, 200);
}

/// Wrong proofs hold their address back for a moment. Right proofs that no rule fits do not.
#[tokio::test]
async fn failed_proofs_are_throttled() {
    let (world, key) = world().await;
    let guest = token(&key, "bob", "guests");
    for _ in 0..50 {
        assert_eq!(assume_any_role(&world, &guest).await.code(), "AccessDenied");
    }
    // Sends a token until it gets another answer. Returns that answer, and how many came before it.
    let first_other = async |token: &str, code: &str| {
        let mut before = 0;
        loop {
            let reply = assume_any_role(&world, token).await;
            if reply.code() != code {
                break (reply, before);
            }
            before += 1;
            sleep(Duration::from_millis(1)).await;
        }
    };
    let wrong = token(&Key::new(), "ann", "analysts");
    let throttled = timeout(PATIENCE, first_other(&wrong, "InvalidIdentityToken")).await;
    let (reply, failures) = throttled.expect("it is throttled");
    assert_eq!((reply.status, &*reply.code()), (503, "Throttling"));
    assert!(failures >= 20, "{failures}");

    let right = token(&key, "ann", "analysts");
    let admitted = timeout(PATIENCE, first_other(&right, "Throttling")).await;
    let (reply, _) = admitted.expect("it is admitted again");
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// The policy spells both people in capitals, by the directory's name.
#[tokio::test]
async fn only_its_author_lifts_a_denial_in_a_shared_role() {
    let (world, key) = (World::new().await, Key::new());
    let may_create = json!({"Effect": "Allow", "Action": "s3:CreateBucket", "Resource": "*"});
    add_role(&world, "reader", &trusts_provider(), &may_create).await;
    approve(&world, &key).await;
    let session = async |person| {
        Keys::in_answer(&assume_any_role(&world, &token(&key, person, "staff")).await)
    };
    let (ann, bob) = (session("ann").await, session("bob").await);
    let carl = session("carl").await;
    let denial = json!({"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::team",
        "Condition": {"StringEquals": {"campus:sub": ["ANN", "Bob"]}}});
    let policy = json!({"Version": "2012-10-17", "Statement": denial}).to_string();
    let grant = json!({"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam:::user/tester"}, "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::team"});
    let shared = json!({"Version": "2012-10-17", "Statement": [denial, grant]}).to_string();
    let of_policy = |method| ask(method, "/team").query("policy", "");
    for (row, (who, request, status)) in [
        (&bob, ask("PUT", "/team"), 200),
        (&ann, of_policy("PUT").body(policy.clone()), 204),
        // Ann stays the author.
        (
            &carl,
            of_policy("PUT").header("if-match", "*").body(shared),
            204,
        ),
        (&ann, ask("GET", "/team"), 403),
        (&bob, of_policy("PUT").body(policy.clone()), 403),
        (
            &ann,
            of_policy("PUT").body(policy.replace("s3:*", "s3:ListBucket")),
            204,
        ),
        (&bob, of_policy("DELETE"), 403),
        (&bob, ask("DELETE", "/team"), 403),
        (&ann, of_policy("DELETE"), 204),
        (&bob, ask("GET", "/team"), 200),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(
            who.sign(request).send(world.address).await.status,
            status,
            "row {row}"
        );
    }
}
