//! Policies of users, and groups of users.

use crate::fixture::{Machine, MemoryLog, Outage, OverMemoryLog, profile};
use messages::accounts::{AccountService, NewAccessKey, PolicyDocument};
use messages::metadata::MetadataError;
use messages::policies::{
    MAX_GROUP_POLICY_BYTES, MAX_GROUPS_OF_USER, MAX_USER_POLICY_BYTES, PolicyChange, PolicyHolder,
    PolicyRefusal,
};
use std::sync::Arc;
use strongroom_metadata::command::RaiseLevel;
use strongroom_metadata::feature_level::KNOWN;
use strongroom_metadata::tables::{GROUP_MEMBERS, POLICIES, PolicyRow};
use strongroom_metadata::{Command, Keyring, MetadataServer, ServerConfig};
use types::Label;
use types::id::TenantId;

type Service = Arc<MetadataServer>;

const TENANT: TenantId = TenantId::new(7);
const ELSEWHERE: TenantId = TenantId::new(8);

/// Users alice and bob of one tenant and eve of another, each with a key.
async fn service() -> Service {
    service_at(KNOWN).await
}

async fn service_at(level: u32) -> Service {
    let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
    let config = ServerConfig {
        first_level: level,
        ..ServerConfig::new(profile())
    };
    let machine = Machine::raised_to(level);
    let service = MetadataServer::start(MemoryLog(machine, Outage::default()), keys, config);
    for (name, tenant) in [("alice", TENANT), ("bob", TENANT), ("eve", ELSEWHERE)] {
        service.add_user(name.to_owned(), tenant).await.unwrap();
    }
    service
}

fn user(name: &str) -> PolicyHolder {
    PolicyHolder::User(name.to_owned())
}

fn group(name: &str) -> PolicyHolder {
    PolicyHolder::Group(name.to_owned())
}

fn add_group(name: &str) -> PolicyChange {
    PolicyChange::AddGroup {
        name: name.to_owned(),
        tenant: TENANT,
    }
}

fn set(holder: PolicyHolder, name: &str, document: &str) -> PolicyChange {
    PolicyChange::SetPolicy {
        holder,
        name: name.to_owned(),
        document: Some(document.to_owned()),
    }
}

fn add(holder: PolicyHolder, name: &str, document: &str) -> PolicyChange {
    PolicyChange::AddPolicy {
        holder,
        name: name.to_owned(),
        document: document.to_owned(),
        description: String::new(),
    }
}

fn remove(holder: PolicyHolder, name: &str) -> PolicyChange {
    PolicyChange::SetPolicy {
        holder,
        name: name.to_owned(),
        document: None,
    }
}

fn member(group: &str, user: &str, member: bool) -> PolicyChange {
    PolicyChange::SetMember {
        group: group.to_owned(),
        user: user.to_owned(),
        member,
    }
}

fn attach(holder: PolicyHolder, policy: &str, attached: bool) -> PolicyChange {
    PolicyChange::Attach {
        holder,
        policy: policy.to_owned(),
        attached,
    }
}

/// The documents that a gateway gets with a new key of this user.
async fn documents(service: &Service, name: &str) -> Vec<String> {
    let new = NewAccessKey {
        user: name.to_owned(),
        label: Label::default(),
        given: None,
    };
    let id = service.add_key(new).await.unwrap().key.id;
    let found = service.credential(id.clone()).await.unwrap().unwrap();
    service.remove_key(id).await.unwrap();
    let text = |PolicyDocument(text)| text;
    found.policies.into_iter().map(text).collect()
}

/// A gateway gets a user's own, attached and groups' documents with its key. Every refusal changes nothing.
/// Method: a series of changes, each with its answer, and the documents afterwards.
#[tokio::test]
async fn policies_arrive_with_keys() {
    use PolicyRefusal::{
        GroupExists, GroupInUse, NoSuchGroup, NoSuchPolicy, PoliciesTooLong, PolicyAttached,
        PolicyExists,
    };
    let service = service().await;
    let tenant = || PolicyHolder::Tenant(TENANT);
    let long = |bytes: u64| "x".repeat(usize::try_from(bytes).unwrap());
    let refused = |refusal| Err(MetadataError::PolicyRefused(refusal));
    let no_user = || Err(MetadataError::NoSuchUser);
    for (change, answer, of_alice) in [
        (add(user("alice"), "own", "A"), Ok(()), "A"),
        (add(user("alice"), "own", "X"), refused(PolicyExists), "A"),
        (set(user("alice"), "own", "B"), Ok(()), "B"),
        (set(user("bob"), "own", "C"), Ok(()), "B"),
        (set(user("nobody"), "own", "C"), no_user(), "B"),
        (remove(user("alice"), "other"), refused(NoSuchPolicy), "B"),
        (set(group("team"), "g", "D"), refused(NoSuchGroup), "B"),
        (add_group("team"), Ok(()), "B"),
        (add_group("team"), refused(GroupExists), "B"),
        (set(group("team"), "g", "D"), Ok(()), "B"),
        (member("team", "alice", true), Ok(()), "B D"),
        (member("team", "eve", true), no_user(), "B D"),
        (
            attach(user("alice"), "all", true),
            refused(NoSuchPolicy),
            "B D",
        ),
        (set(tenant(), "all", "E"), Ok(()), "B D"),
        (attach(user("alice"), "all", true), Ok(()), "B E D"),
        (
            attach(user("eve"), "all", true),
            refused(NoSuchPolicy),
            "B E D",
        ),
        (set(tenant(), "all", "F"), Ok(()), "B F D"),
        (remove(tenant(), "all"), refused(PolicyAttached), "B F D"),
        (
            set(user("alice"), "long", &long(MAX_USER_POLICY_BYTES - 1)),
            refused(PoliciesTooLong),
            "B F D",
        ),
        (
            set(group("team"), "long", &long(MAX_GROUP_POLICY_BYTES)),
            refused(PoliciesTooLong),
            "B F D",
        ),
        (
            set(tenant(), "all", &long(MAX_USER_POLICY_BYTES)),
            refused(PoliciesTooLong),
            "B F D",
        ),
        (
            PolicyChange::RemoveGroup {
                name: "team".into(),
            },
            refused(GroupInUse),
            "B F D",
        ),
        (attach(user("alice"), "all", false), Ok(()), "B D"),
        (remove(tenant(), "all"), Ok(()), "B D"),
        (member("team", "alice", false), Ok(()), "B"),
        (remove(group("team"), "g"), Ok(()), "B"),
        (
            PolicyChange::RemoveGroup {
                name: "team".into(),
            },
            Ok(()),
            "B",
        ),
        (remove(user("alice"), "own"), Ok(()), ""),
    ] {
        let what = format!("{change:?}");
        assert_eq!(service.change_policies(change).await, answer, "{what}");
        assert_eq!(
            documents(&service, "alice").await.join(" "),
            of_alice,
            "{what}"
        );
    }
    assert_eq!(documents(&service, "bob").await, ["C"]);
}

/// A removed user leaves nothing to a later user of the same name, and the service shows what it holds.
#[tokio::test]
async fn later_users_inherit_nothing() {
    let service = service().await;
    for change in [
        add_group("team"),
        set(group("team"), "g", "G"),
        member("team", "alice", true),
        set(user("alice"), "own", "A"),
        set(user("alice"), "own", "B"),
        set(PolicyHolder::Tenant(TENANT), "all", "C"),
        attach(user("alice"), "all", true),
    ] {
        service.change_policies(change).await.unwrap();
    }
    let held = service.policies(user("alice"), None).await.unwrap();
    let held: Vec<_> = held
        .iter()
        .map(|policy| {
            (
                &*policy.name,
                &*policy.document,
                policy.revision,
                policy.attached,
            )
        })
        .collect();
    assert_eq!(held, [("own", "B", 2, false), ("all", "C", 1, true)]);
    let groups = service.groups(None).await.unwrap();
    assert_eq!(groups.len(), 1);
    assert_eq!(
        (&*groups[0].name, &groups[0].members[..]),
        ("team", &["alice".to_owned()][..])
    );

    service.remove_user("alice".to_owned()).await.unwrap();
    service.add_user("alice".to_owned(), TENANT).await.unwrap();
    assert_eq!(documents(&service, "alice").await, Vec::<String>::new());
    assert_eq!(
        GROUP_MEMBERS
            .scan(&service.memory_log().0.store, &[])
            .count(),
        0
    );
}

/// A group with a member and an attached policy stay until their user goes, at whichever level either happens.
#[tokio::test]
async fn what_is_in_use_stays_across_a_raise() {
    for (first, later) in [(10, 10), (10, KNOWN), (KNOWN, KNOWN)] {
        let service = service_at(first).await;
        let tenant = PolicyHolder::Tenant(TENANT);
        for change in [
            add_group("team"),
            member("team", "alice", true),
            member("team", "bob", true),
            set(tenant.clone(), "all", "C"),
            attach(user("alice"), "all", true),
        ] {
            service.change_policies(change).await.unwrap();
        }
        let raise = Command::Raise(RaiseLevel { level: later });
        service.memory_log().0.apply(raise);
        assert_eq!(
            service.groups(None).await.unwrap()[0].members,
            ["alice", "bob"]
        );
        service
            .change_policies(member("team", "bob", false))
            .await
            .unwrap();
        let remove_both = async || {
            let name = "team".to_owned();
            let group = PolicyChange::RemoveGroup { name };
            let policy = PolicyChange::SetPolicy {
                holder: tenant.clone(),
                name: "all".to_owned(),
                document: None,
            };
            [
                service.change_policies(group).await,
                service.change_policies(policy).await,
            ]
        };
        let refusals = [PolicyRefusal::GroupInUse, PolicyRefusal::PolicyAttached];
        assert_eq!(
            remove_both().await,
            refusals.map(|it| Err(MetadataError::PolicyRefused(it)))
        );
        service.remove_user("alice".to_owned()).await.unwrap();
        assert_eq!(remove_both().await, [Ok(()), Ok(())]);
    }
}

/// A user cannot be in more groups than allowed, so that its documents stay short.
#[tokio::test]
async fn memberships_are_limited() {
    let service = service().await;
    for number in 0..=MAX_GROUPS_OF_USER {
        let name = format!("team{number}");
        service.change_policies(add_group(&name)).await.unwrap();
        let joined = service.change_policies(member(&name, "alice", true)).await;
        let refusal = MetadataError::PolicyRefused(PolicyRefusal::TooManyMemberships);
        let expected = if number < MAX_GROUPS_OF_USER {
            Ok(())
        } else {
            Err(refusal)
        };
        assert_eq!(joined, expected);
    }
}

/// A policy that was moved to another user or name does not open, and its user's keys do not work.
/// Method: change the rows underneath the service.
#[tokio::test]
async fn moved_policies_do_not_open() {
    let service = service().await;
    service
        .change_policies(set(user("alice"), "own", "A"))
        .await
        .unwrap();
    let machine = &service.memory_log().0;
    let row: PolicyRow = POLICIES
        .scan(&machine.store, &[])
        .next()
        .unwrap()
        .unwrap()
        .1;
    for key in [
        (user("bob"), "own".to_owned()),
        (user("alice"), "other".to_owned()),
    ] {
        let mut txn = machine.store.begin();
        POLICIES.put(&mut txn, &key, &row);
        machine.store.commit(txn.into_changes(), b"mark").unwrap();
        let refused = service.policies(key.0, None).await;
        assert_eq!(refused, Err(MetadataError::RowDamaged));
    }
}
