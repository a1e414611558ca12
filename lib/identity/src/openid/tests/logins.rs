//! The device flow and its renewals.

use super::stand_in::{HANG, Key, StandIn, changed, in_seconds, secret};
use super::{assert_unreachable, pass, refusal};
use crate::DEADLINE;
use crate::openid::OpenIdProvider;
use crate::openid::oauth::MAX_ANONYMOUS;
use futures::future::join_all;
use messages::directories::LoginClient;
use messages::sign_in::SignInRefusal::{LoginEnded, Pending, TooFast, WrongAudience};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{sleep, timeout};

async fn start() -> (StandIn, OpenIdProvider) {
    let idp = StandIn::start().await;
    offer_code(&idp, json!({}));
    let directory = idp.directory(|settings, secrets| {
        let (id, scopes) = ("store".to_owned(), vec!["offline_access".to_owned()]);
        settings.login = Some(LoginClient { id, scopes });
        secrets.client_secret = secret("hush&=");
    });
    (idp, directory)
}

fn offer_code(idp: &StandIn, changes: Value) {
    let usual = json!({
        "device_code": "code", "user_code": "AB-12", "verification_uri": "https://idp.test/device", "expires_in": 600,
    });
    idp.reply("/device", 200, changed(usual, changes));
}

fn offer_tokens(idp: &StandIn, id_token: Option<String>, refresh_token: Option<&str>) {
    let tokens = json!({"access_token": "a", "id_token": id_token, "refresh_token": refresh_token});
    idp.reply("/token", 200, tokens);
}

fn last_form(idp: &StandIn, path: &str) -> String {
    idp.requests(path).pop().unwrap().body
}

async fn until(condition: impl Fn() -> bool) {
    let poll = async {
        while !condition() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(DEADLINE, poll).await.unwrap();
}

#[tokio::test]
async fn a_person_logs_in_and_each_renewal_has_new_groups() {
    let (idp, directory) = start().await;
    let begun = directory.begin_login().await.unwrap();
    assert_eq!((&*begun.user_code, begun.interval_seconds), ("AB-12", 5));
    let client = "client_id=store&client_secret=hush%26%3D";
    let expected = format!("{client}&scope=openid%20offline_access");
    assert_eq!(last_form(&idp, "/device"), expected);

    offer_tokens(&idp, Some(idp.token(json!({}))), Some("first"));
    let code = begun.device_code.expose();
    let login = directory.finish_login(code).await.unwrap();
    assert!(last_form(&idp, "/token").ends_with("device_code&device_code=code"));
    assert_eq!(login.person.groups, ["secret", "staff"]);
    assert_eq!(login.refresh_token.as_deref(), Some("first"));

    // With a key that the provider has only just published.
    let key = Key::new("two");
    idp.reply("/keys", 200, key.published());
    let id_token = key.sign(&idp.claims(json!({"groups": ["staff"]})));
    for (sent, kept) in [(None, "first"), (Some("second"), "second")] {
        offer_tokens(&idp, Some(id_token.clone()), sent);
        let login = directory.renew("first").await.unwrap();
        assert_eq!(login.person.groups, ["staff"]);
        assert_eq!(login.refresh_token.as_deref(), Some(kept));
    }
    let expected = format!("{client}&grant_type=refresh_token&refresh_token=first");
    assert_eq!(last_form(&idp, "/token"), expected);
    assert!(idp.requests("/userinfo").is_empty());
}

#[tokio::test]
async fn the_secret_goes_into_a_header_unless_the_provider_takes_it_in_the_form() {
    let (idp, directory) = start().await;
    idp.discover(json!({"token_endpoint_auth_methods_supported": null}));
    directory.begin_login().await.unwrap();
    assert!(!last_form(&idp, "/device").contains("hush"));
    // store:hush%26%3D
    let header = idp.authorization("/device");
    assert_eq!(header.unwrap(), "Basic c3RvcmU6aHVzaCUyNiUzRA==");
}

/// Method: no ID token, a thin one, and the one from the login again.
#[tokio::test]
async fn userinfo_gives_what_no_recent_id_token_has() {
    let (idp, directory) = start().await;
    let thin = idp.token(json!({"groups": null}));
    let old = idp.token(json!({"iat": in_seconds(-1000), "unit": "research"}));
    let userinfo = json!({"sub": "1234", "name": "ann", "groups": ["staff"]});
    for id_token in [None, Some(thin), Some(old)] {
        offer_tokens(&idp, id_token.clone(), None);
        idp.reply("/userinfo", 200, &userinfo);
        let person = directory.renew("hush").await.unwrap().person;
        assert_eq!((&*person.name, &*person.stamp), ("ann", "1234"));
        assert_eq!(person.groups, ["staff"]);
        assert_eq!(person.claim("aud"), ["store"]);
        assert!(person.claim("unit").is_empty());
        assert_eq!(idp.authorization("/userinfo").unwrap(), "Bearer a");

        idp.reply("/userinfo", 401, "");
        assert_unreachable(directory.renew("hush").await, "401");
        if id_token.is_some() {
            let other = changed(userinfo.clone(), json!({"sub": "5678"}));
            idp.reply("/userinfo", 200, other);
            assert_unreachable(directory.renew("hush").await, "another subject");
        }
    }
    idp.discover(json!({"userinfo_endpoint": null}));
    directory.probe().await.unwrap();
    assert_unreachable(directory.renew("hush").await, "no recent ID token");
}

#[tokio::test]
async fn a_login_needs_an_id_token_for_our_client() {
    let (idp, directory) = start().await;
    idp.reply("/userinfo", 200, idp.claims(json!({})));
    offer_tokens(&idp, None, None);
    assert_unreachable(directory.finish_login("code").await, "no ID token");
    offer_tokens(&idp, Some(idp.token(json!({"aud": "jobs"}))), None);
    assert_eq!(refusal(directory.finish_login("code").await), WrongAudience);
    assert_unreachable(directory.renew("hush").await, "another audience");
    let forged = Key::new("one").sign(&idp.claims(json!({})));
    offer_tokens(&idp, Some(forged), None);
    assert_unreachable(directory.renew("hush").await, "signature");
}

#[tokio::test]
async fn only_a_clear_answer_ends_a_login() {
    let (idp, directory) = start().await;
    let error = |code: &str| json!({"error": code, "error_description": "hush"}).to_string();
    for (status, body, expected) in [
        (400, error("authorization_pending"), Pending),
        (401, error("authorization_pending"), Pending),
        (429, error("slow_down"), TooFast),
        (400, error("access_denied"), LoginEnded),
        (400, error("expired_token"), LoginEnded),
        (400, error("invalid_grant"), LoginEnded),
        (400, error("invalid_request"), LoginEnded),
        (400, String::new(), LoginEnded),
    ] {
        idp.reply("/token", status, &body);
        let answer = directory.finish_login("code").await;
        assert_eq!(refusal(answer), expected, "{body}");
        match (expected, directory.renew("hush").await) {
            (LoginEnded, answer) => assert_eq!(refusal(answer), LoginEnded, "{body}"),
            (_, answer) => assert_unreachable(answer, "too many"),
        }
    }
    idp.reply("/device", 403, error("unauthorized_client"));
    for (status, body, reason) in [
        (401, error("invalid_client"), "check the client's id"),
        (400, String::new(), "check the client's id"),
        (500, error("invalid_grant"), "500"),
        (429, error("access_denied"), "429"),
        (400, "<html>hush</html>".to_owned(), "400"),
        (400, error("\u{1b}[2J"), "400"),
        (200, "hush".to_owned(), "no JSON object"),
        (307, String::new(), "307"),
    ] {
        idp.reply("/token", status, body);
        assert_unreachable(directory.finish_login("code").await, reason);
        assert_unreachable(directory.renew("hush").await, reason);
    }
    assert!(idp.requests("/moved").is_empty());
}

#[tokio::test]
async fn a_refresh_token_is_not_spent_while_keys_cannot_be_read() {
    let (idp, directory) = start().await;
    idp.reply("/keys", 503, "");
    assert_unreachable(directory.renew("hush").await, "503");
    assert!(idp.requests("/token").is_empty());
}

#[tokio::test]
async fn texts_for_the_terminal_have_no_control_characters() {
    let (idp, directory) = start().await;
    let address = "https://idp.test/\u{1b}[2J\u{202e}";
    let changes = json!({"verification_uri_complete": address, "interval": 0, "expires_in": "900"});
    offer_code(&idp, changes);
    let begun = directory.begin_login().await.unwrap();
    let address = begun.complete_address.unwrap();
    assert!(address.bytes().all(|it| it.is_ascii_graphic()), "{address}");
    assert_eq!((begun.interval_seconds, begun.expires_in_seconds), (1, 900));
    for (field, value) in [
        ("user_code", "AB\u{1b}[2J"),
        ("user_code", "AB\u{9b}2J"),
        ("verification_uri", "http://idp.test/"),
        ("device_code", ""),
    ] {
        offer_code(&idp, json!({field: value}));
        assert_unreachable(directory.begin_login().await, field);
    }
}

#[tokio::test]
async fn a_probe_finds_what_would_fail_a_login() {
    let (idp, directory) = start().await;
    directory.probe().await.unwrap();
    idp.reply("/device", 401, json!({"error": "invalid_client"}));
    assert_unreachable(directory.probe().await, "invalid_client");
    for endpoint in ["device_authorization_endpoint", "token_endpoint"] {
        idp.discover(json!({endpoint: null}));
        assert_unreachable(directory.probe().await, endpoint);
    }
}

/// Method: the provider answers none of a flood of new logins and polls, but everything else.
#[tokio::test]
async fn a_flood_of_logins_holds_up_no_renewal_and_ends_in_time() {
    let (idp, directory) = start().await;
    directory.probe().await.unwrap();
    idp.reply("/device", HANG, "");
    idp.reply("/token", HANG, "");
    let beginnings = join_all((0..100).map(|_| directory.begin_login()));
    let polls = join_all((0..100).map(|_| directory.finish_login("code")));
    let under_way = || {
        [
            idp.requests("/device").len() - 1,
            idp.requests("/token").len(),
        ]
    };
    let others = async {
        until(|| under_way() == [MAX_ANONYMOUS; 2]).await;
        offer_tokens(&idp, Some(idp.token(json!({}))), None);
        directory.renew("hush").await.unwrap();
        directory.verify(&idp.token(json!({}))).await.unwrap();
        assert_eq!(under_way(), [MAX_ANONYMOUS, MAX_ANONYMOUS + 1]);
        pass(Duration::from_secs(1)).await;
        // Those that wait for a permit give up first.
        sleep(Duration::from_millis(1)).await;
        pass(DEADLINE).await;
    };
    let (beginnings, polls, ()) = tokio::join!(beginnings, polls, others);
    let late = |error: String| error.contains("does not answer within");
    let errors = beginnings.into_iter().map(Result::unwrap_err);
    let errors = errors.chain(polls.into_iter().map(Result::unwrap_err));
    let late = errors.filter(|error| late(error.to_string())).count();
    assert_eq!(late, 2 * MAX_ANONYMOUS);
}

/// Servers call these from tasks that move between threads.
#[tokio::test]
async fn futures_are_send() {
    fn check(_: impl Send) {}
    let (_idp, directory) = start().await;
    check(directory.verify(""));
    check(directory.probe());
    check(directory.begin_login());
    check(directory.finish_login(""));
    check(directory.renew(""));
    check(crate::openid::IdentityKeys::new(Vec::new()).verify(""));
}

#[tokio::test]
async fn rules_without_groups_need_none() {
    let (idp, mut directory) = start().await;
    directory.needed.clear();
    let token = idp.token(json!({"groups": null, "_claim_names": {"groups": "src1"}}));
    idp.reply(
        "/token",
        200,
        json!({"access_token": "a", "id_token": token, "refresh_token_expires_in": 600}),
    );
    idp.reply("/userinfo", 401, "");
    assert_eq!(
        directory
            .finish_login("code")
            .await
            .unwrap()
            .refresh_seconds,
        Some(600)
    );
    idp.reply("/userinfo", 503, "");
    assert_unreachable(directory.finish_login("code").await, "503");
}
