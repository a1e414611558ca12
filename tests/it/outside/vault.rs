//! The client of Vault.

use super::{SOON, proxy_variables, run, set_all, stopped_server, text};
use crate::mock::{Mock, response};
use serde_json::{Value, json};
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use strongroom_tests::wait_until;

const RENEW: &str = "POST /v1/auth/token/renew-self";

/// A Vault whose ciphertext is the plaintext. It fails the first renewal, and never renews the token `batch`.
pub(crate) fn vault() -> Mock {
    let has_failed = AtomicBool::new(false);
    Mock::start(move |request| {
        let sent: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let is_renewable = request.headers["x-vault-token"] != "batch";
        let (status, answer) = match request.line.as_str() {
            "POST /v1/transit/encrypt/root" => {
                (200, json!({"data": {"ciphertext": sent["plaintext"]}}))
            }
            "POST /v1/transit/decrypt/root" => {
                (200, json!({"data": {"plaintext": sent["ciphertext"]}}))
            }
            "GET /v1/auth/token/lookup-self" => (
                200,
                json!({"data": {"ttl": 600, "renewable": is_renewable}}),
            ),
            RENEW if !has_failed.swap(true, Ordering::Relaxed) => {
                (503, json!({"errors": ["sealed"]}))
            }
            RENEW if is_renewable => (200, json!({"auth": {"lease_duration": 3, "num_uses": 0}})),
            _ => (400, json!({"errors": ["refused"]})),
        };
        response(status, "", &answer.to_string())
    })
}

/// The token and the root key go to the configured address alone, from a command and from a server. A running server
/// renews the token that is in its file, also after a failure, and warns of one that it cannot renew.
#[test]
fn vault_is_asked_directly_and_its_token_is_renewed() {
    let (mut cluster, home) = stopped_server("outside-vault");
    let (vault, bystander) = (vault(), Mock::answering(502));
    let variables = proxy_variables(&bystander);
    let token = text(cluster.folder("token"));
    fs::write(&token, "first\n").unwrap();
    let move_to = |vault: &Mock| {
        let place = ["--data", &home, "--address", &vault.url, "--token", &token];
        run(
            &[&["root-key", "vault", "--key=root"][..], &place].concat(),
            &variables,
        )
    };
    let refused = move_to(&Mock::redirecting(&bystander)).unwrap_err();
    assert_eq!(bystander.lines(), [""; 0]);
    assert!(refused.contains("redirects are not followed"), "{refused}");
    move_to(&vault).unwrap();

    set_all(&mut cluster.metadata[0].1, &variables);
    cluster.metadata[0].1.start().unwrap();
    let renewals = |token: &str| {
        let mut requests = vault.requests();
        requests.retain(|one| one.line == RENEW && one.headers["x-vault-token"] == token);
        requests.len()
    };
    wait_until("it is renewed again and again", SOON, || {
        renewals("first") >= 3
    });
    assert_eq!(cluster.log_lines("was not renewed").unwrap(), 1);
    fs::write(&token, "batch\n").unwrap();
    wait_until("the log warns", SOON, || {
        cluster
            .log_lines("is not renewable, and expires in 600 s")
            .unwrap()
            > 0
    });
    fs::write(&token, "second\n").unwrap();
    wait_until("the next token is renewed", SOON, || renewals("second") > 0);
    assert_eq!(bystander.lines(), [""; 0]);
}
