//! Samples for policies, roles, and groups of users.

use super::Samples;
use bytes::Bytes;
use messages::metadata::WallTime;
use messages::policies::{PolicyHolder, PolicyRefusal};
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{ClusterCommand, PolicyCommand, RoleCommand, SealedPolicy};
use strongroom_metadata::tables::*;
use types::id::{BucketId, TenantId};

const TENANT: TenantId = TenantId::new(5);

fn user() -> PolicyHolder {
    PolicyHolder::User("ada".to_owned())
}

fn name() -> String {
    "readers".to_owned()
}

pub(super) fn commands() -> Vec<(&'static str, ClusterCommand)> {
    let set = |document, only_new| PolicyCommand::Set {
        holder: user(),
        holder_id: "ab".repeat(32),
        name: name(),
        document,
        only_new,
    };
    let document = SealedPolicy {
        sealed: Bytes::from_static(b"sealed policy"),
        length: 60,
        description: Bytes::new(),
    };
    let described = SealedPolicy {
        description: Bytes::from_static(b"sealed description"),
        ..document.clone()
    };
    let sealed = || Bytes::from_static(b"sealed text");
    let commands = vec![
        (
            "add role",
            PolicyCommand::Role(RoleCommand::Add {
                name: name(),
                id: "ef".repeat(32),
                tenant: TENANT,
                trust: sealed(),
                description: sealed(),
                max_seconds: 3600,
            }),
        ),
        (
            "change role",
            PolicyCommand::Role(RoleCommand::Change {
                name: name(),
                id: "ef".repeat(32),
                trust: Some(sealed()),
                description: None,
                max_seconds: Some(7200),
            }),
        ),
        (
            "remove role",
            PolicyCommand::Role(RoleCommand::Remove {
                name: name(),
                id: "ef".repeat(32),
                unchecked_from: None,
            }),
        ),
        (
            "remove role without buckets",
            PolicyCommand::Role(RoleCommand::Remove {
                name: name(),
                id: "ef".repeat(32),
                unchecked_from: Some(BucketId::new(6)),
            }),
        ),
        (
            "add user group",
            PolicyCommand::AddGroup {
                name: name(),
                id: "cd".repeat(32),
                tenant: TENANT,
            },
        ),
        (
            "remove user group",
            PolicyCommand::RemoveGroup { name: name() },
        ),
        (
            "set group member",
            PolicyCommand::SetMember {
                group: name(),
                user: "ada".to_owned(),
                member: true,
            },
        ),
        ("set policy", set(Some(document.clone()), false)),
        ("add policy", set(Some(document), true)),
        ("set policy with description", set(Some(described), false)),
        ("remove policy", set(None, false)),
        (
            "attach policy",
            PolicyCommand::Attach {
                holder: PolicyHolder::Group(name()),
                policy: name(),
                attached: true,
            },
        ),
    ];
    let of_cluster = |(name, command)| (name, ClusterCommand::Policy(command));
    commands.into_iter().map(of_cluster).collect()
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![(
        "policy refused",
        Refusal::Policy(PolicyRefusal::NoSuchGroup),
    )]
}

pub(super) fn rows(g: &mut Samples) {
    let created = WallTime(1_700_000_000_000);
    let group = UserGroupRow {
        id: "cd".repeat(32),
        tenant: TENANT,
        created,
    };
    g.check_row("removed owner", &REMOVED_OWNERS, &"ef".repeat(32), &());
    g.check_row("user group", &USER_GROUPS, &name(), &group);
    g.check_row(
        "group member",
        &GROUP_MEMBERS,
        &("ada".to_owned(), name()),
        &(),
    );
    g.check_row(
        "member by group",
        &MEMBERS_BY_GROUP,
        &(name(), "ada".to_owned()),
        &(),
    );
    g.check_row("policy holder", &POLICY_HOLDERS, &(name(), user()), &());
    let policy = PolicyRow {
        sealed: Bytes::from_static(b"sealed policy"),
        length: 60,
        created,
        changed: created,
        revision: 1,
        description: Bytes::new(),
    };
    let described = PolicyRow {
        description: Bytes::from_static(b"sealed description"),
        ..policy.clone()
    };
    let key = (PolicyHolder::Tenant(TENANT), name());
    g.check_row("policy", &POLICIES, &key, &policy);
    g.check_row("policy with description", &POLICIES, &key, &described);
    let role = RoleRow {
        id: "ef".repeat(32),
        tenant: TENANT,
        created,
        trust: Some(Bytes::from_static(b"sealed trust policy")),
        description: Bytes::from_static(b"sealed description"),
        max_seconds: 3600,
    };
    g.check_row("role", &ROLES, &name(), &role);
    let of_role = (PolicyHolder::Role(name()), name());
    let of_provider = (
        PolicyHolder::Providers(TENANT),
        "idp.example.org".to_owned(),
    );
    g.check_row("identity provider", &POLICIES, &of_provider, &policy);
    g.check_row(
        "policy attached to a role",
        &ATTACHED_POLICIES,
        &of_role,
        &(),
    );
    g.check_row(
        "attached policy",
        &ATTACHED_POLICIES,
        &(user(), name()),
        &(),
    );
}
