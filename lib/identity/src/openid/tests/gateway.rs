//! The providers of a gateway, and what all providers share: keys and signatures.

use super::stand_in::{Key, StandIn, in_seconds};
use super::{assert_unreachable, pass, refusal};
use crate::openid::cached::{MAX_AGE, PAUSE};
use crate::openid::http::MAX_BYTES;
use crate::openid::{IdentityKeys, IdentityProvider, claimed_issuer};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{EncodingKey, Header};
use messages::sign_in::SignInRefusal::{ExpiredToken, InvalidToken, NoSuchDirectory};
use serde_json::json;
use std::fs;

fn provider(idp: &StandIn, authority: &str) -> IdentityProvider {
    let setting = format!("{}={}", idp.issuer, idp.address("/keys?key=hush"));
    let provider: IdentityProvider = setting.parse().unwrap();
    provider.with_authority(authority.as_bytes()).unwrap()
}

fn keys(idp: &StandIn) -> IdentityKeys {
    IdentityKeys::new(vec![provider(idp, &idp.authority)])
}

/// A gateway asks less of a token than a directory does: no `iat`, and any subject.
#[tokio::test]
async fn a_token_counts_with_white_space_around_it() {
    let idp = StandIn::start().await;
    let keys = keys(&idp);
    assert!(keys.knows(&idp.issuer) && !keys.knows("https://idp.test"));
    let subject = "\t".repeat(300);
    let token = idp.token(json!({"iat": null, "sub": subject, "aud": ["a", "b"]}));
    let token = format!(" {token}\r\n");
    assert_eq!(claimed_issuer(&token), Some(idp.issuer.clone()));
    let verified = keys.verify(&token).await.unwrap();
    assert_eq!(verified.clients(), ["a", "b"]);
    let person = verified.into_person("b".to_owned());
    assert_eq!((person.name, person.issued), (subject, None));

    let verified = keys.verify(&idp.token(json!({"azp": "c"}))).await;
    assert_eq!(verified.unwrap().clients(), ["c"]);
    assert_eq!(idp.requests("/keys").len(), 1);
}

#[tokio::test]
async fn wrong_tokens_are_refused() {
    let idp = StandIn::start().await;
    let keys = keys(&idp);
    for (changes, expected) in [
        (json!({"exp": in_seconds(-100)}), ExpiredToken),
        (json!({"nbf": in_seconds(100)}), InvalidToken),
        (json!({"exp": null}), InvalidToken),
        (json!({"aud": null}), InvalidToken),
        (json!({"sub": 1}), InvalidToken),
        (json!({"azp": ["store"]}), InvalidToken),
        (json!({"iss": [idp.issuer]}), InvalidToken),
        (json!({"iss": idp.address("/")}), NoSuchDirectory),
        (json!({"long": "x".repeat(20_000)}), InvalidToken),
    ] {
        let answer = keys.verify(&idp.token(changes.clone())).await;
        assert_eq!(refusal(answer), expected, "{changes}");
    }
    let claims = idp.claims(json!({}));
    let encoded = |text: String| URL_SAFE_NO_PAD.encode(text);
    let header = encoded(json!({"alg": "none", "kid": "one"}).to_string());
    let unsigned = format!("{header}.{}.", encoded(claims.to_string()));
    for token in [Key::new("one").sign(&claims), unsigned, String::new()] {
        assert_eq!(refusal(keys.verify(&token).await), InvalidToken, "{token}");
    }
}

/// Method: tokens with an HMAC whose secret is the public key, or a symmetric key that the provider has published.
#[tokio::test]
async fn published_keys_are_no_secrets() {
    let idp = StandIn::start().await;
    let public = idp.key.published()["keys"][0].clone();
    let coordinate = |name: &str| URL_SAFE_NO_PAD.decode(public[name].as_str().unwrap());
    let point = [vec![4], coordinate("x").unwrap(), coordinate("y").unwrap()].concat();
    let symmetric = json!({"kty": "oct", "kid": "two", "k": URL_SAFE_NO_PAD.encode(&point)});
    idp.reply("/keys", 200, json!({"keys": [public, symmetric]}));
    let (keys, secret) = (keys(&idp), EncodingKey::from_secret(&point).unwrap());
    for id in ["one", "two"] {
        let header = Header {
            kid: Some(id.to_owned()),
            ..Header::default()
        };
        let token = jsonwebtoken::encode(&header, &idp.claims(json!({})), &secret).unwrap();
        assert_eq!(refusal(keys.verify(&token).await), InvalidToken, "{id}");
    }
}

#[tokio::test]
async fn new_keys_are_learnt_and_withdrawn_ones_forgotten() {
    let idp = StandIn::start().await;
    let (keys, next) = (keys(&idp), Key::new("two"));
    let (old, new) = (idp.token(json!({})), next.sign(&idp.claims(json!({}))));
    keys.verify(&old).await.unwrap();
    idp.reply("/keys", 200, next.published());
    assert_eq!(refusal(keys.verify(&new).await), InvalidToken);
    assert_eq!(idp.requests("/keys").len(), 1, "within the pause");
    pass(PAUSE).await;
    keys.verify(&new).await.unwrap();
    assert_eq!(refusal(keys.verify(&old).await), InvalidToken);

    idp.reply("/keys", 503, "");
    pass(MAX_AGE).await;
    keys.verify(&new).await.unwrap();
    assert_unreachable(keys.verify(&old).await, "503");
    idp.reply("/keys", 200, json!({"keys": []}));
    pass(PAUSE).await;
    assert_eq!(refusal(keys.verify(&new).await), InvalidToken);
}

#[tokio::test]
async fn a_failed_fetch_gives_its_cause_and_is_not_repeated_at_once() {
    let idp = StandIn::start().await;
    let token = idp.token(json!({}));
    let stranger = provider(&idp, &StandIn::start().await.authority);
    let answer = IdentityKeys::new(vec![stranger]).verify(&token).await;
    assert_unreachable(answer, "invalid peer certificate");

    idp.reply("/moved", 200, idp.key.published());
    for (status, body, cause) in [
        (403, "hush".to_owned(), "403 Forbidden; it got no bearer"),
        (302, String::new(), "redirects are not followed"),
        (200, " ".repeat(MAX_BYTES + 1), "more than 256 KiB"),
        (200, r#"{"keys": "hush"}"#.to_owned(), "no JSON Web Key Set"),
    ] {
        idp.reply("/keys", status, body);
        let (keys, before) = (keys(&idp), idp.requests("/keys").len());
        assert_unreachable(keys.verify(&token).await, cause);
        assert_unreachable(keys.verify(&token).await, cause);
        assert_eq!(idp.requests("/keys").len(), before + 1, "{cause}");
    }
}

#[tokio::test]
async fn the_token_file_is_read_for_each_fetch() {
    let (idp, folder) = (StandIn::start().await, tempfile::tempdir().unwrap());
    let (file, token) = (folder.path().join("token"), idp.token(json!({})));
    let provider = provider(&idp, &idp.authority).with_token_file(file.clone());
    let keys = IdentityKeys::new(vec![provider]);
    assert_unreachable(keys.verify(&token).await, "token: No such file");
    fs::write(&file, "hush\nhush").unwrap();
    pass(PAUSE).await;
    assert_unreachable(keys.verify(&token).await, "must contain a bearer token");
    for bearer in ["first", "second"] {
        fs::write(&file, format!("{bearer}\n")).unwrap();
        pass(MAX_AGE).await;
        keys.verify(&token).await.unwrap();
        assert_eq!(idp.authorization("/keys"), Some(format!("Bearer {bearer}")));
    }
}

#[tokio::test]
async fn keys_come_from_a_file() {
    let (idp, folder) = (StandIn::start().await, tempfile::tempdir().unwrap());
    let file = folder.path().join("keys.json");
    fs::write(&file, idp.key.published().to_string()).unwrap();
    let provider = format!("{}={}", idp.issuer, file.display());
    let provider: IdentityProvider = provider.parse().unwrap();
    assert!(provider.clone().with_authority(b"no PEM").is_err());
    let keys = IdentityKeys::new(vec![provider]);
    keys.verify(&idp.token(json!({}))).await.unwrap();
}
