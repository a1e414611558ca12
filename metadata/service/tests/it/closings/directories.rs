//! Directories, their sessions and their sign-outs.

use super::{gateway, open};
use crate::directories::{
    ANALYSTS, Provider, add_role, approve, is_active, refusal, remove, seconds_ago, sign_out,
};
use crate::service::Gateway;
use messages::AccountService;
use messages::sign_in::SignInRefusal;
use serde_json::json;
use strongroom_metadata::AccessList;
use strongroom_metadata::tables::{SITE_SECRETS, SiteSecret};
use types::codec;

/// A gateway with the role `reader`, and a directory for each name.
async fn with_directories<const N: usize>(names: [&'static str; N]) -> (Gateway, [Provider; N]) {
    let gateway = gateway().await;
    add_role(&*gateway.server, "reader").await;
    let providers = names.map(Provider::new);
    for provider in &providers {
        approve(&gateway.server, &provider.directory());
    }
    (gateway, providers)
}

/// A directory that was removed or has lost a rule does not come back, nor do its secrets. An unchanged one stays.
#[tokio::test(start_paused = true)]
async fn withdrawn_rules_stay_withdrawn() {
    let names = ["narrowed", "removed", "unchanged"];
    let (mut gateway, providers) = with_directories(names).await;
    let backup = gateway.back_up();
    let mut narrowed = providers[0].directory();
    narrowed.rules.remove(0);
    approve(&gateway.server, &narrowed);
    remove(&gateway.server, "removed");

    let access = gateway.restore(&backup).await;
    assert_eq!(access.removed_directories, ["narrowed", "removed"]);
    for (name, provider) in names.into_iter().zip(providers) {
        let stays = name == "unchanged";
        let refused = refusal(&*gateway.server, provider.request("ada", &[ANALYSTS])).await;
        let expected = (!stays).then_some(SignInRefusal::NoSuchDirectory);
        assert_eq!(refused, expected, "{name}");
        let is_sealed = SITE_SECRETS.contains(gateway.store(), &SiteSecret::directory(name));
        assert_eq!(is_sealed.unwrap(), stays, "{name}");
    }
}

/// A backup does not know who was signed out after it. So every session ends, and people sign in again.
#[tokio::test(start_paused = true)]
async fn sessions_of_directories_end() {
    let (mut gateway, [campus]) = with_directories(["campus"]).await;
    let request = || campus.request("ada", &[ANALYSTS]);
    let before = gateway.server.sign_in(request()).await.unwrap().issued;
    let backup = gateway.back_up();
    let after = gateway.server.sign_in(request()).await.unwrap().issued;
    assert!(gateway.restore(&backup).await.has_ended_logins);
    let again = gateway.server.sign_in(request()).await.unwrap().issued;
    for (session, expected) in [(before, false), (after, false), (again, true)] {
        assert_eq!(is_active(&*gateway.server, &session).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn without_directories_no_login_ends() {
    let (mut gateway, []) = with_directories([]).await;
    let backup = gateway.back_up();
    assert!(!gateway.restore(&backup).await.has_ended_logins);
}

/// A token from before a sign-out does not count again, whether the backup has the sign-out or not.
#[tokio::test(start_paused = true)]
async fn sign_outs_stay() {
    let names = ["before", "after", "all-after", "never"];
    let (mut gateway, providers) = with_directories(names).await;
    sign_out(&gateway.server, "before", Some("ada"));
    let backup = gateway.back_up();
    sign_out(&gateway.server, "after", Some("ada"));
    sign_out(&gateway.server, "all-after", None);

    let access = gateway.restore(&backup).await;
    assert_eq!(access.removed_directories, [""; 0]);
    for (name, provider) in names.into_iter().zip(providers) {
        let old = provider.request_with("ada", &[ANALYSTS], json!({"iat": seconds_ago(900)}));
        let expected = (name != "never").then_some(SignInRefusal::SignedOut);
        assert_eq!(refusal(&*gateway.server, old).await, expected, "{name}");
        let new = provider.request("ada", &[ANALYSTS]);
        assert_eq!(refusal(&*gateway.server, new).await, None, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_list_no_directory_comes_back() {
    let (mut gateway, _) = with_directories(["campus"]).await;
    let access = gateway.restore_with(&gateway.back_up(), &[]).await;
    assert_eq!(access.removed_directories, ["campus"]);
    assert_eq!(gateway.server.directory_offers().await, Ok(Vec::new()));
}

/// A stored list with directories is decoded without losing a field.
#[tokio::test(start_paused = true)]
async fn stored_lists_with_directories_stay_readable() {
    let (gateway, _) = with_directories(["campus", "partner"]).await;
    sign_out(&gateway.server, "campus", Some("ada"));
    let list = open(&gateway.sealed_list().await);
    let (folder, name) = (env!("CARGO_MANIFEST_DIR"), "access-list-with-directories");
    let stored = golden::written_once(folder, name, || list.encode());
    let decoded: AccessList = codec::decode(&stored).unwrap();
    assert_eq!(decoded.encode(), stored);
    assert!(String::from_utf8_lossy(&stored).contains("partner"));
}
