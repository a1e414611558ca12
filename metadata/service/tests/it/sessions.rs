//! Roles, and sessions of roles and users.

use crate::certificates::come_and_go;
use crate::fixture::{Machine, MemoryLog, Outage, OverMemoryLog, profile};
use messages::accounts::{
    AccessKeySecret, AccessKeyState, AccountService, NewAccessKey, PolicyDocument,
};
use messages::admin::ServerRole;
use messages::metadata::MetadataError;
use messages::policies::{PolicyChange, PolicyHolder, PolicyRefusal};
use messages::roles::{
    AssumedRole, FoundSession, IssuedSession, NewSession, Role, SessionCredential, SessionOrigin,
};
use std::sync::Arc;
use std::time::Duration;
use strongroom_metadata::command::ClusterCommand;
use strongroom_metadata::tables::{CLOCK, INCARNATION, RING_KEY, RingRow, TOKEN_KEYS};
use strongroom_metadata::{Keyring, MetadataServer, ServerConfig};
use types::Label;
use types::id::TenantId;

type Service = Arc<MetadataServer>;

const TENANT: TenantId = TenantId::new(7);

/// The user `alice` with a key of level 2, and the role `reader`.
async fn service() -> (Service, String, Role) {
    let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
    let log = MemoryLog(Machine::raised(), Outage::default());
    let service = MetadataServer::start(log, keys, ServerConfig::new(profile()));
    service.add_user("alice".into(), TENANT).await.unwrap();
    let key = key_of(&service, "alice").await;
    service.change_policies(add_role("reader")).await.unwrap();
    let role = service
        .roles(Some("reader".into()), None)
        .await
        .unwrap()
        .remove(0);
    (service, key, role)
}

async fn key_of(service: &Service, user: &str) -> String {
    let new = NewAccessKey {
        user: user.to_owned(),
        label: label(),
        given: None,
    };
    service.add_key(new).await.unwrap().key.id
}

fn label() -> Label {
    Label {
        level: 2,
        ..Label::default()
    }
}

fn add_role(name: &str) -> PolicyChange {
    PolicyChange::AddRole {
        name: name.to_owned(),
        tenant: TENANT,
        trust: "trust".to_owned(),
        description: "description".to_owned(),
        max_seconds: 7200,
    }
}

fn assume(origin: SessionOrigin, role: &Role, seconds: u32) -> NewSession {
    let role = AssumedRole {
        id: role.id.clone(),
        name: role.name.clone(),
        session: "job".to_owned(),
        policy: Some(PolicyDocument("limit".to_owned())),
    };
    NewSession {
        origin,
        role: Some(role),
        seconds,
    }
}

fn of_user(key: &str) -> NewSession {
    NewSession {
        origin: SessionOrigin::Key(key.to_owned()),
        role: None,
        seconds: 900,
    }
}

fn origin(of: &IssuedSession) -> SessionOrigin {
    SessionOrigin::Session {
        key: of.session.credential.key.id.clone(),
        token: of.token.clone(),
    }
}

async fn found(service: &Service, issued: &IssuedSession) -> Option<SessionCredential> {
    let (key, token) = (
        issued.session.credential.key.id.clone(),
        issued.token.clone(),
    );
    match service.session(key, token).await.unwrap() {
        FoundSession::Active(found) => Some(*found),
        _ => None,
    }
}

/// A session of a role says who assumed it, or the first role of its chain.
#[tokio::test]
async fn sessions_name_who_assumed_the_role() {
    let (service, key, role) = service().await;
    let own = service.issue_session(of_user(&key)).await.unwrap();
    assert_eq!(own.session.via, None);
    let web = SessionOrigin::WebIdentity {
        claims: None,
        tenant: TENANT,
        identity: "id.example.org:bob".into(),
    };
    for (first, via) in [
        (SessionOrigin::Key(key), "alice"),
        (origin(&own), "alice"),
        (web, "id.example.org:bob"),
    ] {
        let first = service
            .issue_session(assume(first, &role, 900))
            .await
            .unwrap();
        let chained = service
            .issue_session(assume(origin(&first), &role, 900))
            .await
            .unwrap();
        for issued in [first, chained] {
            assert_eq!(
                found(&service, &issued).await.unwrap().via.as_deref(),
                Some(via)
            );
        }
    }
}

/// A session works with its own token only, and is what was issued: the label of the key that asked for it, the role's
/// policies, and the policy that limits it.
#[tokio::test]
async fn sessions_are_bound_to_their_token() {
    let (service, key, role) = service().await;
    let policy = PolicyChange::SetPolicy {
        holder: PolicyHolder::Role("reader".into()),
        name: "own".into(),
        document: Some("A".into()),
    };
    service.change_policies(policy).await.unwrap();
    let of_key = SessionOrigin::Key(key.clone());
    let one = service
        .issue_session(assume(of_key, &role, 3600))
        .await
        .unwrap();
    let other = service.issue_session(of_user(&key)).await.unwrap();
    let session = found(&service, &one).await.expect("active");
    assert_eq!(session, one.session);
    assert_eq!(session.credential.key.label, label());
    assert_eq!(session.credential.user.id, role.id);
    assert_eq!(
        session.credential.policies,
        [PolicyDocument("A".to_owned())]
    );
    assert_eq!(session.policy, Some(PolicyDocument("limit".to_owned())));
    assert_eq!(session.expires.0 - session.issued.0, 3_600_000);
    let user = found(&service, &other).await.expect("active");
    assert_eq!(
        (&*user.credential.user.name, user.role_session),
        ("alice", None)
    );

    let (id, token) = (&one.session.credential.key.id, one.token.expose());
    let mut changed = token.to_owned().into_bytes();
    changed[token.len() / 2] ^= 1;
    let changed = String::from_utf8(changed).unwrap();
    for (id, token) in [
        (id, other.token.expose()),
        (&other.session.credential.key.id, token),
        (&key, token),
        (id, &changed),
        (id, &token[1..]),
        (id, ""),
        (id, &"A".repeat(100_000)),
    ] {
        let token = AccessKeySecret::new(token.to_owned());
        let answer = service.session(id.clone(), token).await.unwrap();
        assert_eq!(answer, FoundSession::Invalid);
    }
}

/// A session ends with its role, its user, and the access key that asked for it, through other sessions, too. A later
/// role or user of the same name does not revive it.
/// Method: a session of each kind, and what ends it.
#[tokio::test]
async fn sessions_end_with_what_they_come_from() {
    let (service, key, role) = service().await;
    let of_key = || SessionOrigin::Key(key.clone());
    let direct = service
        .issue_session(assume(of_key(), &role, 3600))
        .await
        .unwrap();
    let user = service.issue_session(of_user(&key)).await.unwrap();
    let chained = service
        .issue_session(assume(origin(&user), &role, 3600))
        .await
        .unwrap();
    assert_eq!(chained.session.source_key, Some(key.clone()));

    let name = || "reader".to_owned();
    let remove = PolicyChange::RemoveRole { name: name() };
    service.change_policies(remove).await.unwrap();
    assert!(found(&service, &direct).await.is_none());
    service.change_policies(add_role("reader")).await.unwrap();
    assert!(found(&service, &direct).await.is_none());
    let stale = service.issue_session(assume(of_key(), &role, 3600)).await;
    let gone = MetadataError::PolicyRefused(PolicyRefusal::NoSuchRole);
    assert_eq!(stale, Err(gone));

    let role = service.roles(Some(name()), None).await.unwrap().remove(0);
    let chained = service
        .issue_session(assume(origin(&user), &role, 3600))
        .await
        .unwrap();
    for (state, works) in [
        (AccessKeyState::Disabled, false),
        (AccessKeyState::Active, true),
    ] {
        service.set_key_state(key.clone(), state).await.unwrap();
        for session in [&user, &chained] {
            assert_eq!(found(&service, session).await.is_some(), works);
        }
    }
    service.remove_key(key.clone()).await.unwrap();
    service.remove_user("alice".into()).await.unwrap();
    service.add_user("alice".into(), TENANT).await.unwrap();
    for session in [&user, &chained] {
        assert!(found(&service, session).await.is_none());
    }
}

/// A session goes on under a new ring key. It ends when a metadata server is removed, which knows the key of its token,
/// or may have been removed before a restore. An earlier token key counts no longer than its longest session.
/// Method: the rows of the ring key as each of these leaves them.
#[tokio::test(start_paused = true)]
async fn earlier_token_keys_end() {
    let ends: [fn(&Machine); 3] = [
        |machine| come_and_go(machine, ServerRole::Metadata, 1),
        |machine| machine.write(|txn| INCARNATION.put(txn, &(), &1)),
        |machine| {
            let mut clock = CLOCK.get(&machine.store, &()).unwrap().unwrap();
            clock.now_ms += 38 * 3_600_000;
            machine.write(|txn| CLOCK.put(txn, &(), &clock));
        },
    ];
    for end in ends {
        let (service, key, _) = service().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let session = service.issue_session(of_user(&key)).await.unwrap();
        let machine = &service.memory_log().0;
        let ring = RingRow {
            last: 2,
            used: 2,
            ..RingRow::default()
        };
        machine.write(|txn| RING_KEY.put(txn, &(), &ring));
        let (version, secret) = (2, Default::default());
        machine.cluster(ClusterCommand::AddTokenKey { version, secret });
        assert_eq!(crate::uploads::rows(&machine.store, &TOKEN_KEYS), 2);
        assert!(found(&service, &session).await.is_some());
        end(machine);
        assert!(found(&service, &session).await.is_none());
        service.shutdown().await;
    }
}

/// Nobody gets a session that may not have it, or a longer one than allowed.
/// Method: a table of requests with their refusals.
#[tokio::test]
async fn sessions_are_refused() {
    let (service, key, role) = service().await;
    service
        .add_user("eve".into(), TenantId::new(8))
        .await
        .unwrap();
    let foreign = key_of(&service, "eve").await;
    let of_key = || SessionOrigin::Key(key.clone());
    let user = service.issue_session(of_user(&key)).await.unwrap();
    let refused = |refusal| Some(MetadataError::PolicyRefused(refusal));
    let unknown = of_user("AKNOBODY");
    let mut nested = of_user(&key);
    nested.origin = origin(&user);
    for (new, expected) in [
        (assume(of_key(), &role, 7200), None),
        (
            assume(of_key(), &role, 7201),
            refused(PolicyRefusal::SessionTooLong),
        ),
        (assume(origin(&user), &role, 3600), None),
        (
            assume(origin(&user), &role, 3601),
            refused(PolicyRefusal::SessionTooLong),
        ),
        (
            assume(SessionOrigin::Key(foreign), &role, 900),
            refused(PolicyRefusal::NoSuchRole),
        ),
        (unknown, Some(MetadataError::NoSuchKey)),
    ] {
        assert_eq!(service.issue_session(new).await.err(), expected);
    }
    for new in [nested, assume(of_key(), &role, 899)] {
        let refused = service.issue_session(new).await;
        assert!(matches!(refused, Err(MetadataError::Malformed(_))));
    }
}

/// A role changes and disappears as asked, and each refusal changes nothing.
/// Method: a series of changes with their answers.
#[tokio::test]
async fn roles_change() {
    let (service, _, role) = service().await;
    assert_eq!(
        (role.trust.as_deref(), role.max_seconds),
        (Some("trust"), 7200)
    );
    let reader = || "reader".to_owned();
    let policy = |document: Option<&str>| PolicyChange::SetPolicy {
        holder: PolicyHolder::Role(reader()),
        name: "own".into(),
        document: document.map(str::to_owned),
    };
    let change = |name: &str| PolicyChange::ChangeRole {
        name: name.to_owned(),
        trust: Some("other".to_owned()),
        description: None,
        max_seconds: None,
    };
    let refused = |refusal| Err(MetadataError::PolicyRefused(refusal));
    let remove = || PolicyChange::RemoveRole { name: reader() };
    for (change, answer) in [
        (add_role("reader"), refused(PolicyRefusal::RoleExists)),
        (change("nobody"), refused(PolicyRefusal::NoSuchRole)),
        (change("reader"), Ok(())),
        (policy(Some("A")), Ok(())),
        (remove(), refused(PolicyRefusal::RoleHasPolicies)),
        (policy(None), Ok(())),
    ] {
        assert_eq!(service.change_policies(change).await, answer);
    }
    let changed = service.roles(None, None).await.unwrap();
    let expected = Role {
        trust: Some("other".to_owned()),
        ..role
    };
    assert_eq!(changed, [expected]);
    service.change_policies(remove()).await.unwrap();
    assert_eq!(service.roles(None, None).await, Ok(Vec::new()));
    assert!(matches!(
        service.change_policies(add_role("a b")).await,
        Err(MetadataError::Malformed(_))
    ));
}
