//! Which session a token gives, and what ends it.

use super::{
    ANALYSTS, Provider, STAFF, TENANT, add_role, approve, assume, chain, is_active, level, openid,
    refusal, remove, rule, seconds_ago, sign_out,
};
use crate::fixture::{Machine, MemoryLog, Outage, profile};
use messages::AccountService;
use messages::accounts::AccessKeySecret;
use messages::directories::Directory;
use messages::metadata::MetadataError;
use messages::roles::SessionOrigin;
use messages::sign_in::{Proof, SignIn, SignInRefusal};
use serde_json::json;
use std::sync::Arc;
use strongroom_metadata::{Keyring, MetadataServer, ServerConfig};
use types::Label;

/// A service with the roles `reader` and `writer`, and the directory `campus`.
async fn service() -> (Arc<MetadataServer>, Provider) {
    let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
    let log = MemoryLog(Machine::raised(), Outage::default());
    let server = MetadataServer::start(log, keys, ServerConfig::new(profile()));
    for role in ["reader", "writer"] {
        add_role(&*server, role).await;
    }
    let campus = Provider::new("campus");
    approve(&server, &campus.directory());
    (server, campus)
}

/// The first rule that fits the token and the request gives role and label. A request only chooses among a person's rules.
/// Method: a table of groups, units, and what is asked for. The first rule names a role that does not exist.
#[tokio::test]
async fn rules_give_role_and_label() {
    let (server, campus) = service().await;
    let mut directory = campus.directory();
    directory.rules.insert(0, rule(STAFF, 2));
    directory.rules[0].role = "missing".into();
    approve(&server, &directory);
    let (both, research) = (&[STAFF, ANALYSTS][..], "research");
    #[rustfmt::skip]
    let cases: [(&[&str], _, _, _, _); 11] = [
        (&[ANALYSTS], "sales", None, None, Some(("reader", 2))),
        (&[STAFF], "sales", None, None, Some(("reader", 0))),
        (&[], research, None, None, Some(("writer", 1))),
        (both, research, None, None, Some(("reader", 2))),
        (both, research, Some("writer"), None, Some(("writer", 1))),
        (both, research, None, Some("level 1"), Some(("writer", 1))),
        (both, research, Some("writer"), Some("level 2"), None),
        (both, research, None, Some("NO SUCH NAME"), None),
        (&[STAFF], "sales", None, Some("level 2"), None),
        (&[STAFF], "sales", Some("writer"), None, None),
        (&["guests", research], ANALYSTS, None, None, None),
    ];
    for (row, (groups, unit, role, label, expected)) in cases.into_iter().enumerate() {
        let request = SignIn {
            role: role.map(str::to_owned),
            label: label.map(str::to_owned),
            ..campus.request_with("ada", groups, json!({"unit": {"name": unit}}))
        };
        let given = server.sign_in(request).await.map(|signed_in| {
            let credential = signed_in.issued.session.credential;
            (credential.user.name, credential.key.label)
        });
        let expected = expected.map(|(role, at)| (role.to_owned(), level(at)));
        let no_rule = MetadataError::NoRuleFor("campus:ada".into());
        assert_eq!(given, expected.ok_or(no_rule), "row {row}");
    }
}

/// A job keeps its label or is refused, whichever groups its person joins or leaves. Asking for a label changes no other job.
#[tokio::test]
async fn no_renewal_changes_the_label_of_a_job() {
    let (server, campus) = service().await;
    for (person, groups, session, expected) in [
        ("ada", &[STAFF, ANALYSTS][..], "run", Some("level 2")),
        ("Ada", &[STAFF], "worker", None),
        ("ada", &[STAFF], "run,label=level_0", Some("level 0")),
        ("ada", &[STAFF], "label=level_2", None),
        ("ada", &[STAFF], "run", None),
        ("bob", &[STAFF], "run", Some("level 0")),
        ("bob", &[STAFF, ANALYSTS], "run", Some("level 0")),
        ("bob", &[STAFF, ANALYSTS], "label=LEVEL_2", Some("level 2")),
    ] {
        let request = SignIn {
            session: Some(session.to_owned()),
            seconds: Some(900),
            ..campus.request(person, groups)
        };
        let given = server.sign_in(request).await.ok().map(|it| it.label);
        assert_eq!(given.as_deref(), expected, "{person} {session}");
    }
}

/// A session names its person, has their claims, and lasts no longer than the directory allows. A token begins no login.
#[tokio::test]
async fn a_session_is_that_of_its_person() {
    let (server, campus) = service().await;
    for (seconds, lasts_ms) in [
        (None, 1_800_000),
        (Some(900), 900_000),
        (Some(7200), 1_800_000),
    ] {
        let request = SignIn {
            seconds,
            ..campus.request("Ada", &[ANALYSTS])
        };
        let signed_in = server.sign_in(request).await.unwrap();
        assert!(is_active(&*server, &signed_in.issued).await);
        assert_eq!((&*signed_in.label, &signed_in.renewal), ("level 2", &None));
        let session = signed_in.issued.session;
        assert_eq!(session.expires.0 - session.issued.0, lasts_ms);
        let names = [&session.role_session, &session.via, &session.directory];
        let expected = ["Ada", "campus:Ada", "campus"].map(Some);
        assert_eq!(names.map(|name| name.as_deref()), expected);
        let claims = session.claims.unwrap();
        assert_eq!(claims.of_key("campus.example.org:sub"), ["Ada"]);
        assert_eq!(claims.of_key("campus:sub"), ["ada"]);
    }
}

/// The metadata server verifies the proof itself.
/// Method: proofs that differ from a right one in one point.
#[tokio::test]
async fn wrong_proofs_are_refused() {
    use SignInRefusal::{ExpiredToken, InvalidToken, LoginEnded, NoSuchDirectory, WrongAudience};
    let (server, campus) = service().await;
    let with = |changes| campus.request_with("ada", &[ANALYSTS], changes);
    let by = |provider: Provider| provider.request("ada", &[ANALYSTS]);
    let of_proof = |proof| SignIn {
        proof,
        ..with(json!({}))
    };
    let session = server.sign_in(with(json!({}))).await.unwrap().issued;
    let password = Proof::Password {
        directory: "campus".into(),
        user: "ada".into(),
        password: AccessKeySecret::new("password".into()),
    };
    #[rustfmt::skip]
    let cases = [
        ("another audience", with(json!({"aud": "shop"})), WrongAudience),
        ("expired", with(json!({"iat": seconds_ago(900), "exp": seconds_ago(600)})), ExpiredToken),
        ("too old", with(json!({"iat": seconds_ago(7200)})), ExpiredToken),
        ("of unknown age", with(json!({"iat": null})), InvalidToken),
        ("another issuer", with(json!({"iss": "https://other.example.org"})), InvalidToken),
        ("another key", by(Provider::new("campus")), InvalidToken),
        ("another directory", by(Provider::new("other")), NoSuchDirectory),
        ("a password", of_proof(password), NoSuchDirectory),
        ("a session as a ticket", of_proof(Proof::Ticket(session.token)), LoginEnded),
    ];
    for (what, request, expected) in cases {
        assert_eq!(refusal(&*server, request).await, Some(expected), "{what}");
    }
}

/// A gateway cannot invent a label. Method: it repeats all that the session of an analyst says about its person.
#[tokio::test]
async fn claims_that_a_gateway_sends_give_no_label() {
    let (server, campus) = service().await;
    let signed_in = server.sign_in(campus.request("ada", &[ANALYSTS])).await;
    let real = signed_in.unwrap().issued.session;
    let mut claims = real.claims.unwrap();
    claims.values.insert("groups".into(), vec![ANALYSTS.into()]);
    let origin = SessionOrigin::WebIdentity {
        tenant: TENANT,
        identity: real.via.unwrap(),
        claims: Some(claims.clone()),
    };
    let first = assume(&*server, origin).await.unwrap();
    let chained = chain(&*server, &first).await.unwrap();
    for session in [first.session, chained.session] {
        assert_eq!(session.credential.key.label, Label::default());
        assert_eq!(session.claims.as_ref(), Some(&claims));
        assert_eq!(session.directory, None);
    }
}

/// A chain of roles keeps the person and the label, but not for longer than the directory has given them.
#[tokio::test]
async fn a_chained_session_does_not_outlast_its_parent() {
    let (server, campus) = service().await;
    let signed_in = server.sign_in(campus.request("ada", &[ANALYSTS])).await;
    let first = signed_in.unwrap().issued;
    let second = chain(&*server, &first).await.unwrap();
    let third = chain(&*server, &second).await.unwrap();
    let first = first.session;
    for chained in [second.session, third.session] {
        assert_eq!(chained.expires, first.expires);
        assert_eq!(chained.credential.key.label, level(2));
        assert_eq!(chained.via, first.via);
        assert_eq!(chained.claims, first.claims);
        assert_eq!(chained.directory, first.directory);
    }
}

/// What operators end, ends at once, with every session that is chained to it. Nothing else does.
/// Method: two analysts, one of whom also has a session as staff, and her namesake in another directory.
#[tokio::test]
async fn operators_end_exactly_the_sessions_that_they_mean() {
    type Ending = fn(&MetadataServer, Directory);
    let cases: [(&str, Ending, [bool; 4]); 7] = [
        (
            "the same again",
            |server, campus| approve(server, &campus),
            [true; 4],
        ),
        (
            "a rule is withdrawn",
            |server, mut campus| {
                campus.rules.remove(0);
                approve(server, &campus);
            },
            [false, true, false, true],
        ),
        (
            "one is signed out",
            |server, _| sign_out(server, "campus", Some("ADA")),
            [false, false, true, true],
        ),
        (
            "all are signed out",
            |server, _| sign_out(server, "campus", None),
            [false, false, false, true],
        ),
        (
            "removed",
            |server, _| remove(server, "campus"),
            [false, false, false, true],
        ),
        (
            "removed and added again",
            |server, campus| {
                remove(server, "campus");
                approve(server, &campus);
            },
            [false, false, false, true],
        ),
        (
            "another issuer",
            |server, mut campus| {
                openid(&mut campus).issuer = "https://other.example.org".into();
                approve(server, &campus);
            },
            [false, false, false, true],
        ),
    ];
    for (what, end, stay) in cases {
        let (server, campus) = service().await;
        let partner = Provider::new("partner");
        approve(&server, &partner.directory());
        let mut sessions = Vec::new();
        for request in [
            campus.request("Ada", &[ANALYSTS]),
            campus.request("Ada", &[STAFF]),
            campus.request("bob", &[ANALYSTS]),
            partner.request("Ada", &[ANALYSTS]),
        ] {
            let first = server.sign_in(request).await.unwrap().issued;
            let chained = chain(&*server, &first).await.unwrap();
            sessions.push([first, chained]);
        }
        end(&server, campus.directory());
        for (at, (pair, stays)) in sessions.iter().zip(stay).enumerate() {
            for session in pair {
                assert_eq!(is_active(&*server, session).await, stays, "{what}: {at}");
                let next = chain(&*server, session).await;
                assert_eq!(next.is_ok(), stays, "{what}: {at}");
            }
        }
        server.shutdown().await;
    }
}

/// A token from before a sign-out still has the groups of that time, so it gives no new session. A later one does.
/// Method: tokens from before the sign-out, from just after it, which may be a wrong clock, and from now. A change of the
/// directory comes in between, and at last the directory is removed and added again.
#[tokio::test]
async fn tokens_from_before_a_sign_out_do_not_count() {
    let signed_out = Some(SignInRefusal::SignedOut);
    for (person, for_others) in [(Some("ada"), None), (None, signed_out)] {
        let (server, campus) = service().await;
        let issued = |name, ago| {
            let changes = json!({"iat": seconds_ago(ago)});
            campus.request_with(name, &[ANALYSTS], changes)
        };
        let (old, doubtful) = (issued("Ada", 900), issued("Ada", 570));
        assert_eq!(refusal(&*server, old.clone()).await, None);
        sign_out(&server, "campus", person);
        let mut directory = campus.directory();
        directory.rules.push(rule("guests", 0));
        approve(&server, &directory);

        assert_eq!(refusal(&*server, old).await, signed_out);
        assert_eq!(refusal(&*server, doubtful).await, signed_out);
        assert_eq!(refusal(&*server, issued("bob", 900)).await, for_others);
        let again = server.sign_in(issued("Ada", 0)).await.unwrap();
        assert!(is_active(&*server, &again.issued).await);

        remove(&server, "campus");
        approve(&server, &directory);
        assert_eq!(refusal(&*server, issued("Ada", 900)).await, signed_out);
        assert_eq!(refusal(&*server, issued("Ada", 0)).await, None);
        server.shutdown().await;
    }
}
