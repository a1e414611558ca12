//! The settings, tokens and keys of a provider that is a directory.

use super::stand_in::{DISCOVERY, StandIn, in_seconds, secret};
use super::{assert_unreachable, refusal};
use crate::openid::OpenIdProvider;
use messages::directories::{
    DirectorySecrets, KeySetPlace, LoginClient, OpenIdSettings, PublicDocument,
};
use messages::sign_in::SignInRefusal::{
    ExpiredToken, InvalidToken, NoSuchDirectory, WrongAudience,
};
use serde_json::json;

fn given(keys: impl ToString) -> KeySetPlace {
    KeySetPlace::Given(PublicDocument(keys.to_string()))
}

#[tokio::test]
async fn a_token_describes_its_person() {
    let idp = StandIn::start().await;
    let (directory, issued) = (idp.directory(|_, _| ()), in_seconds(-200));
    let token = idp.token(json!({"iat": issued, "aud": ["other", "store"], "azp": "jobs"}));
    let person = directory.verify(&format!("{token}\n")).await.unwrap();
    assert_eq!((&*person.name, &*person.stamp), ("ann", "1234"));
    assert_eq!(person.groups, ["secret", "staff"]);
    assert_eq!(person.audience.as_deref(), Some("jobs"));
    assert_eq!(person.issued, Some(issued));

    let directory = idp.directory(|settings, _| {
        settings.name_claim = "/kubernetes.io/pod/name".to_owned();
        settings.groups_claim = "/kubernetes.io/namespace".to_owned();
    });
    let claims = json!({"kubernetes.io": {"namespace": "training", "pod": {"name": "job"}}});
    let person = directory.verify(&idp.token(claims)).await.unwrap();
    assert_eq!(person.name, "job");
    assert_eq!(person.groups, ["training"]);
}

#[tokio::test]
async fn a_token_is_recent_for_us_and_names_one_person() {
    let idp = StandIn::start().await;
    let directory = idp.directory(|_, _| ());
    for (changes, expected) in [
        (json!({"iss": "https://idp.test"}), InvalidToken),
        (json!({"aud": "other"}), WrongAudience),
        (json!({"aud": []}), WrongAudience),
        (json!({"aud": "other", "azp": "store"}), WrongAudience),
        (json!({"azp": "other"}), WrongAudience),
        (json!({"iat": null}), InvalidToken),
        (json!({"iat": -1}), InvalidToken),
        (json!({"iat": in_seconds(120)}), InvalidToken),
        (json!({"iat": in_seconds(-301)}), ExpiredToken),
        (json!({"exp": in_seconds(-100)}), ExpiredToken),
        (json!({"sub": ""}), InvalidToken),
        (json!({"name": null}), InvalidToken),
        (json!({"name": ""}), InvalidToken),
        (json!({"name": "ann "}), InvalidToken),
        (json!({"name": "a\u{1b}n"}), InvalidToken),
        (json!({"name": ["ann"]}), InvalidToken),
        (json!({"name": 7}), InvalidToken),
        (json!({"name": "a".repeat(256)}), InvalidToken),
    ] {
        let answer = directory.verify(&idp.token(changes.clone())).await;
        assert_eq!(refusal(answer), expected, "{changes}");
    }
    let early = idp.token(json!({"iat": in_seconds(50)}));
    directory.verify(&early).await.unwrap();
    let overage = idp.token(json!({"groups": null, "_claim_names": {"groups": "src1"}}));
    assert_unreachable(directory.verify(&overage).await, "too many groups");
}

#[tokio::test]
async fn an_unverified_email_is_no_name_and_no_claim() {
    let idp = StandIn::start().await;
    let by_name = idp.directory(|_, _| ());
    let by_email = idp.directory(|settings, _| settings.name_claim = "/email".to_owned());
    for (mark, counts) in [
        (json!(true), true),
        (json!(null), true),
        (json!(false), false),
        (json!("false"), false),
    ] {
        let token = idp.token(json!({"email": "ann@example.org", "email_verified": mark}));
        assert_eq!(by_email.verify(&token).await.is_ok(), counts, "{mark}");
        let person = by_name.verify(&token).await.unwrap();
        assert_eq!(person.claim("email").is_empty(), !counts, "{mark}");
    }
}

#[tokio::test]
async fn discovery_names_the_same_issuer_and_only_https() {
    let idp = StandIn::start().await;
    let (directory, token) = (idp.directory(|_, _| ()), idp.token(json!({})));
    let plain = idp.issuer.replace("https", "http");
    for (changes, reason) in [
        (json!({"issuer": idp.address("/\n")}), "names the issuer"),
        (json!({"jwks_uri": plain}), "jwks_uri that is not https"),
        (json!({"token_endpoint": plain}), "not https"),
        (json!({"jwks_uri": null}), "names no jwks_uri"),
    ] {
        directory.probe().await.unwrap();
        idp.discover(changes);
        assert_unreachable(directory.probe().await, reason);
        assert_unreachable(idp.directory(|_, _| ()).verify(&token).await, reason);
        idp.discover(json!({}));
    }
    idp.reply("/keys", 200, json!({"keys": []}));
    assert_unreachable(directory.probe().await, "no public key");
}

/// Method: as with Kubernetes, the discovery document names keys at another origin.
#[tokio::test]
async fn the_token_for_keys_goes_only_where_operators_have_said() {
    let (idp, other) = (StandIn::start().await, StandIn::start().await);
    let with_keys = |keys: KeySetPlace| {
        idp.directory(|settings, secrets| {
            settings.keys = keys;
            settings.authority = Some(PublicDocument(idp.authority.clone() + &other.authority));
            secrets.keys_token = secret("hush\n");
        })
    };
    let bearer = Some("Bearer hush".to_owned());
    with_keys(KeySetPlace::Discovered).probe().await.unwrap();
    assert_eq!(idp.authorization(DISCOVERY), bearer);
    assert_eq!(idp.authorization("/keys"), bearer);

    idp.discover(json!({"jwks_uri": other.address("/keys")}));
    other.reply("/keys", 403, "");
    let answer = with_keys(KeySetPlace::Discovered).probe().await;
    assert_unreachable(answer, "name the address of the keys");
    assert_eq!(other.authorization("/keys"), None);

    other.reply("/keys", 200, idp.key.published());
    let directory = with_keys(KeySetPlace::Address(other.address("/keys")));
    directory.probe().await.unwrap();
    directory.verify(&idp.token(json!({}))).await.unwrap();
    assert_eq!(other.authorization("/keys"), bearer);
    assert_eq!(idp.requests(DISCOVERY).len(), 2, "it needs no discovery");
}

#[tokio::test]
async fn with_given_keys_and_no_logins_nothing_is_sent() {
    let idp = StandIn::start().await;
    let directory = idp.directory(|settings, _| {
        (settings.keys, settings.authority) = (given(idp.key.published()), None);
    });
    directory.probe().await.unwrap();
    directory.verify(&idp.token(json!({}))).await.unwrap();
    assert_eq!(refusal(directory.begin_login().await), NoSuchDirectory);
    assert_eq!(refusal(directory.finish_login("a").await), NoSuchDirectory);
    assert_eq!(refusal(directory.renew("a").await), NoSuchDirectory);
    assert!(idp.requests(DISCOVERY).is_empty() && idp.requests("/keys").is_empty());
}

#[tokio::test]
async fn settings_that_cannot_work_or_have_no_effect_are_refused() {
    type Change<'c> = &'c dyn Fn(&mut OpenIdSettings, &mut DirectorySecrets);
    let idp = StandIn::start().await;
    let (public, mut private) = (idp.key.published(), idp.key.published());
    private["keys"][0]["d"] = "AQAB".into();
    let address = |text: &str| KeySetPlace::Address(text.to_owned());
    let pem = |text: &str| Some(PublicDocument(text.to_owned()));
    let login = |id: &str, scope: &str| {
        let (id, scopes) = (id.to_owned(), vec![scope.to_owned()]);
        Some(LoginClient { id, scopes })
    };
    let keyed = |settings: &mut OpenIdSettings, keys: &dyn ToString| {
        (settings.keys, settings.authority) = (given(keys.to_string()), None);
    };
    let damaged = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let cases: [(Change<'_>, &str); 16] = [
        (&|it, _| it.audiences.clear(), "audiences"),
        (&|it, _| it.audiences.push(String::new()), "audiences"),
        (&|it, _| it.name_claim.clear(), "claims"),
        (&|_, it| it.bind_password = secret("a"), "LDAP"),
        (&|_, it| it.client_secret = secret("a"), "no effect"),
        (&|_, it| it.keys_token = secret("a b"), "one word"),
        (&|it, _| it.login = login("", "openid"), "needs an id"),
        (&|it, _| it.login = login("store", "a b"), "scope"),
        (&|it, _| it.keys = address("http://127.0.0.1/"), "https"),
        (&|it, _| it.keys = address("https://a:b@c.test"), "password"),
        (&|it, _| it.authority = pem("text"), "PEM"),
        (&|it, _| it.authority = pem(damaged), "certificates in PEM"),
        (&|it, _| it.keys = given(&public), "no effect"),
        (&|it, _| keyed(it, &"{}"), "no JSON Web Key Set"),
        (&|it, _| keyed(it, &json!({"keys": []})), "no public key"),
        (&|it, _| keyed(it, &private), "private"),
    ];
    for (change, expected) in cases {
        let (mut settings, mut secrets) = idp.settings();
        change(&mut settings, &mut secrets);
        let problem = OpenIdProvider::new(&settings, &secrets).err();
        let problem = problem.expect(expected).0;
        assert!(problem.contains(expected), "{problem}");
    }
}
