//! Operators' calls about directories, and what gateways get of them.

use super::audit::{audited, report};
use super::cleared::{gateway, level};
use super::downtime::operator;
use super::{World, real_disks};
use crate::directories::{ANALYSTS, Provider, STAFF, add_role, chain, is_active, refusal, rule};
use client::RemoteMetadata;
use messages::accounts::AccessKeySecret;
use messages::approvals::ApprovalSubject;
use messages::directories::{
    Directory, DirectoryChange, DirectoryCheck, DirectorySecrets, DirectorySource, LdapFlavour,
    LdapSettings, PublicDocument,
};
use messages::metadata::MetadataError;
use messages::policies::PolicyRefusal;
use messages::sign_in::{Proof, SignInRefusal};
use messages::{AccountService, Approvals, Directories};

const PASSWORD: &str = "planted-password";

/// Two operators put a directory in force.
pub(super) async fn approve(
    operators: [&RemoteMetadata; 2],
    directory: &Directory,
    secrets: &DirectorySecrets,
) {
    for (by, is_last) in operators.into_iter().zip([false, true]) {
        let change = by.set_directory(directory.clone(), secrets.clone()).await;
        assert_eq!(change.unwrap() == DirectoryChange::Done, is_last);
    }
}

/// Nobody signs in with it, so it is never asked.
fn ldap_directory(world: &World) -> Directory {
    let authority = ca::to_pem(world.authority.certificate());
    let settings = LdapSettings {
        addresses: vec!["ldaps://localhost".into()],
        authority: Some(PublicDocument(authority)),
        flavour: LdapFlavour::Standard,
        bind_dn: "cn=planted-account,dc=example,dc=org".into(),
        people_base: "ou=people,dc=example,dc=org".into(),
        people_filter: None,
        name_attribute: None,
        groups_base: "ou=groups,dc=example,dc=org".into(),
    };
    let group = format!("cn={ANALYSTS},{}", settings.groups_base);
    Directory {
        name: "head-office".into(),
        source: DirectorySource::Ldap(settings),
        highest_labels: vec![level(2)],
        session_seconds: 900,
        login_seconds: 86_400,
        rules: vec![rule(&group, 2)],
    }
}

/// Operators are told apart by their certificates. What they have approved decides about sessions until one of them ends
/// it, and a gateway gets no session above its own label.
/// Method: the life of one directory, with a gateway for all labels and one up to level 1.
#[test]
fn operators_decide_and_gateways_keep_to_their_label() {
    let world = World::start(&real_disks(), |_| {});
    let (first, renewed) = (operator(&world, None), operator(&world, Some(1)));
    let second = operator(&world, Some(2));
    let (all, _client) = gateway(&world, 101, None);
    let (bound, _other_client) = gateway(&world, 102, Some(level(1)));
    world.until_level(&first);
    let campus = Provider::new("campus");
    let analyst = || campus.request("Ada", &[ANALYSTS]);
    let set = async |by: &RemoteMetadata, directory: Directory| {
        let secrets = DirectorySecrets::default();
        by.set_directory(directory, secrets).await
    };
    world.outside.block_on(async {
        add_role(&*all, "reader").await;
        let mut too_high = campus.directory();
        too_high.rules.push(rule("guests", 3));
        let refused = set(&first, too_high).await;
        let is_explained = |text: &str| text.contains("rule 4") && text.contains("highest label");
        assert!(
            matches!(&refused, Err(MetadataError::Malformed(text)) if is_explained(text)),
            "{refused:?}"
        );
        for one in [&first, &renewed] {
            let waits = set(one, campus.directory()).await.unwrap();
            assert!(matches!(waits, DirectoryChange::Waiting { .. }));
            let refused = refusal(&*all, analyst()).await;
            assert_eq!(refused, Some(SignInRefusal::NoSuchDirectory));
        }
        // Only the directory itself can be asked for, so that the second operator has seen it.
        let subject = second.key_rule().await.unwrap().requests.remove(0).subject;
        assert!(matches!(subject, ApprovalSubject::Directory { .. }));
        assert!(second.request_approval(subject).await.is_err());
        let done = set(&second, campus.directory()).await;
        assert_eq!(done, Ok(DirectoryChange::Done));
        let approved = first.approved_directories().await.unwrap().remove(0);
        assert_eq!(approved.directory, campus.directory());
        assert_eq!(approved.approved_by, [1, 2]);
        assert_eq!(approved.unusable_roles.missing, ["writer"]);
        assert_eq!(approved.unusable_roles.untrusting, ["reader"]);
        let checked = first.check_directory("campus".into(), None).await;
        assert_eq!(checked, Ok(DirectoryCheck::Answers));

        let high = all.sign_in(analyst()).await.unwrap().issued;
        assert_eq!(high.session.credential.key.label, level(2));
        assert!(is_active(&*all, &high).await && !is_active(&*bound, &high).await);
        assert_eq!(chain(&*bound, &high).await, Err(MetadataError::NoSuchKey));
        let refused = refusal(&*bound, analyst()).await;
        assert_eq!(refused, Some(SignInRefusal::NoRule));
        let low = bound.sign_in(campus.request("bob", &[ANALYSTS, STAFF]));
        let low = low.await.unwrap().issued;
        assert_eq!(low.session.credential.key.label, level(0));

        let signed_out = first.sign_out("campus".into(), Some("ADA".into()));
        signed_out.await.unwrap();
        assert!(!is_active(&*all, &high).await && is_active(&*bound, &low).await);
        let refused = refusal(&*all, analyst()).await;
        assert_eq!(refused, Some(SignInRefusal::SignedOut));
        second.remove_directory("campus".into()).await.unwrap();
        assert!(!is_active(&*bound, &low).await);
        let gone = MetadataError::PolicyRefused(PolicyRefusal::NoSuchDirectory);
        assert_eq!(first.sign_out("campus".into(), None).await, Err(gone));
    });
}

/// No row has a password, an account or a group of a directory in plain text. The audit names who has signed in, and has
/// no password and no token.
/// Method: all of them begin with `planted`.
#[test]
fn secrets_are_sealed_and_the_audit_names_the_person() {
    let world = audited();
    let (first, second) = (operator(&world, None), operator(&world, Some(2)));
    let (all, _client) = gateway(&world, 101, None);
    let campus = Provider::new("campus");
    let request = campus.request("Ada", &[ANALYSTS]);
    let secrets = DirectorySecrets {
        bind_password: Some(AccessKeySecret::new(PASSWORD.into())),
        ..DirectorySecrets::default()
    };
    let issued = world.outside.block_on(async {
        add_role(&*all, "reader").await;
        approve([&first, &second], &ldap_directory(&world), &secrets).await;
        let none = DirectorySecrets::default();
        approve([&first, &second], &campus.directory(), &none).await;
        let refused = refusal(&*all, campus.request("bob", &["guests"])).await;
        assert_eq!(refused, Some(SignInRefusal::NoRule));
        all.sign_in(request.clone()).await.unwrap().issued
    });

    let leader = world.hosts[world.leader()].supervised.running().unwrap();
    let store = leader.node().applied_rows();
    let rows: Vec<_> = store.rows().map(Result::unwrap).collect();
    let is_in_a_row = |text: &str| {
        let mut parts = rows.iter().flat_map(|(key, value)| [key, value]);
        parts.any(|bytes| String::from_utf8_lossy(bytes).contains(text))
    };
    assert!(is_in_a_row("head-office"));
    assert!(!is_in_a_row("planted"));

    let rows = report(&world, "", None, Some("campus:Ada"));
    let [row] = &rows[..] else {
        panic!("{rows:?}");
    };
    let key = &*issued.session.credential.key.id;
    let named = [&*row.call, &*row.user, &*row.access_key];
    assert_eq!(named, ["sign_in", "reader/Ada", key]);
    let rows = report(&world, "", None, Some("campus:bob"));
    let refused = Vec::from_iter(rows.iter().map(|row| [&*row.user, &row.result[..7]]));
    assert_eq!(refused, [["not known", "no rule"]]);
    let Proof::Token { token, .. } = &request.proof else {
        panic!("{request:?}");
    };
    let whole = format!("{:?}", report(&world, "", None, None));
    assert!(whole.contains("head-office"), "{whole}");
    for secret in [PASSWORD, token.expose(), issued.token.expose()] {
        assert!(!whole.contains(secret), "{whole}");
    }
}
