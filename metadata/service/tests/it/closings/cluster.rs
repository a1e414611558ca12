//! Operators, named keys, groups, identity providers and sessions.

use super::{gateway, reasons};
use crate::fixture::OverMemoryLog;
use crate::service::Gateway;
use messages::AccountService;
use messages::UsageService;
use messages::accounts::{AccessKeyState, NewAccessKey};
use messages::certificates::{CertificateRole, KeyDigest};
use messages::metadata::WallTime;
use messages::named_keys::{NamedKeyChange, NamedKeyState, NewNamedKey};
use messages::policies::{PolicyChange, PolicyHolder};
use messages::recovery::RecoveryPublicKey;
use messages::roles::{FoundSession, NewSession, SessionOrigin};
use messages::shares::{ShareChange, ShareHolder};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_metadata::command::{CertificateCommand, CertificateEvidence, ClusterCommand};
use strongroom_metadata::tables::{
    CERTIFICATE_TRUST, NAMED_KEYS, NamedKeyRow, POLICIES, RECOVERY, RecoveryRow,
};
use strongroom_metadata::{AccessSource, ClosedBecause, Reply, UnknownChanges};
use types::{Label, TenantId, codec};

const TENANT: TenantId = TenantId::new(1);
const NAMED: [&str; 4] = ["active", "disabled", "going", "removed"];

fn recovery_key(byte: u8) -> Option<RecoveryPublicKey> {
    Some(RecoveryPublicKey(vec![byte; 97]))
}

impl Gateway {
    /// Whether an operator's certificate counts when it is used.
    fn admits_operator(&self, number: u8) -> bool {
        let note = CertificateCommand::Note {
            role: CertificateRole::Operator,
            number: number.into(),
            key: KeyDigest([number; 32]),
            expires: WallTime(9),
            evidence: CertificateEvidence::Used,
        };
        let machine = &self.server.memory_log().0;
        machine.cluster(ClusterCommand::Certificate(note)) == Reply::Done
    }

    /// Operators 1 and 2, named keys, and a recovery key.
    pub(super) async fn open_in_the_cluster(&self) {
        assert!(self.admits_operator(1) && self.admits_operator(2));
        for name in NAMED {
            let new = NewNamedKey {
                name: name.into(),
                tenant: TENANT,
                label: Label::default(),
            };
            self.server.add_named_key(new).await.unwrap();
        }
        let row = RecoveryRow {
            key: recovery_key(1),
            ..RecoveryRow::default()
        };
        let machine = &self.server.memory_log().0;
        machine.write(|txn| RECOVERY.put(txn, &(), &row));
    }

    /// Revokes operator 2, and operator 3, who has never called. Closes named keys, and replaces the recovery key.
    pub(super) async fn close_in_the_cluster(&self) {
        let machine = &self.server.memory_log().0;
        for number in [2, 3] {
            let role = CertificateRole::Operator;
            let withdraw = CertificateCommand::Withdraw { role, number };
            let withdrawn = machine.cluster(ClusterCommand::Certificate(withdraw));
            assert_eq!(withdrawn, Reply::Done);
        }
        for (name, change) in [
            ("disabled", NamedKeyChange::Disable),
            ("going", NamedKeyChange::Remove { days: 7 }),
        ] {
            let changed = self.server.change_named_key(name.into(), change);
            changed.await.unwrap();
        }
        machine.write(|txn| {
            let removed = NamedKeyRow::Removed { at: WallTime(5) };
            NAMED_KEYS.put(txn, &"removed".into(), &removed);
            let row = RecoveryRow {
                key: recovery_key(2),
                retired: Vec::from_iter(recovery_key(1).map(|key| key.id())),
                ..RecoveryRow::default()
            };
            RECOVERY.put(txn, &(), &row);
        });
    }
}

/// Revoked operators stay out, named keys stay disabled or removed, and a replaced recovery key stays replaced.
#[tokio::test(start_paused = true)]
async fn operators_and_keys_stay_closed() {
    let mut gateway = gateway().await;
    gateway.open_in_the_cluster().await;
    let backup = gateway.back_up();
    gateway.close_in_the_cluster().await;
    // As when a metadata server is removed, whose folder can make certificates.
    gateway.server.memory_log().0.write(|txn| {
        let mut trust = CERTIFICATE_TRUST.get(txn, &()).unwrap().unwrap();
        trust.closed = Some(WallTime(6));
        CERTIFICATE_TRUST.put(txn, &(), &trust);
    });
    let named = gateway.server.named_keys().await.unwrap();
    let recovery = RECOVERY.get(gateway.store(), &()).unwrap();
    gateway.restore(&backup).await;
    let admitted = [1, 2, 3, 4].map(|number| gateway.admits_operator(number));
    assert_eq!(admitted, [true, false, false, false]);
    assert_eq!(named.len(), 3);
    assert_eq!(gateway.server.named_keys().await.unwrap(), named);
    assert_eq!(RECOVERY.get(gateway.store(), &()).unwrap(), recovery);
}

/// Without a list, no operator of the backup is admitted, and every bucket and named key is closed.
#[tokio::test(start_paused = true)]
async fn without_a_list_everything_is_closed() {
    let mut gateway = gateway().await;
    gateway.open_in_the_cluster().await;
    let access = gateway.restore_with(&gateway.back_up(), &[]).await;
    assert_eq!(access.source, AccessSource::Nowhere);
    assert!(![1, 2, 3].iter().any(|one| gateway.admits_operator(*one)));
    let named = gateway.server.named_keys().await.unwrap();
    let states = Vec::from_iter(named.iter().map(|key| key.state));
    assert_eq!(states, [NamedKeyState::Disabled; 4]);
    let closed = reasons(&access, &gateway.bucket);
    assert_eq!(closed, [ClosedBecause::NothingKnown]);
    assert!(gateway.present_bucket().await.owner_only);
}

/// A list of an earlier build still decides about accounts. It takes no bucket for deleted, and no operator for revoked.
#[tokio::test(start_paused = true)]
async fn a_list_of_an_earlier_build_says_what_it_lacks() {
    #[derive(Default, Serialize)]
    struct Holders {
        servers: BTreeMap<u64, ()>,
        users: BTreeSet<String>,
        keys: BTreeMap<String, ()>,
    }
    #[derive(Default, Serialize)]
    struct List {
        incarnation: u8,
        now_ms: u64,
        wall: u64,
        who: Holders,
    }
    let mut gateway = gateway().await;
    gateway.open_in_the_cluster().await;
    gateway
        .server
        .add_user("gone".into(), TENANT)
        .await
        .unwrap();
    let list = List {
        now_ms: 3_600_000,
        ..List::default()
    };
    let list = codec::decode(&codec::encode(&list)).unwrap();
    let access = gateway.restore_with(&gateway.back_up(), &[list]).await;
    assert_eq!(access.unknown, UnknownChanges::OfAllButAccounts);
    assert_eq!(access.buckets, []);
    assert!(gateway.admits_operator(1));
    assert_eq!(gateway.server.users(None).await.unwrap(), []);
}

/// A session stays ended if its key was disabled, and ends if its user's groups have changed. A removed identity provider
/// stays removed.
#[tokio::test(start_paused = true)]
async fn sessions_and_grants_of_groups_stay_ended() {
    let mut gateway = gateway().await;
    let server = gateway.server.clone();
    let change = async |change| server.change_policies(change).await.unwrap();
    let policy = |holder, document: Option<&str>| PolicyChange::SetPolicy {
        holder,
        name: "policy".into(),
        document: document.map(str::to_owned),
    };
    let member = |user: &str, member| PolicyChange::SetMember {
        group: user.into(),
        user: user.into(),
        member,
    };
    let users = ["stays", "disabled", "left", "narrowed"];
    let mut sessions = Vec::new();
    for user in users {
        server.add_user(user.into(), TENANT).await.unwrap();
        let (name, tenant) = (user.to_owned(), TENANT);
        change(PolicyChange::AddGroup { name, tenant }).await;
        change(policy(PolicyHolder::Group(user.into()), Some("{}"))).await;
        change(member(user, true)).await;
        let new = NewAccessKey {
            user: user.into(),
            label: Label::default(),
            given: None,
        };
        let id = server.add_key(new).await.unwrap().key.id;
        let new = NewSession {
            origin: SessionOrigin::Key(id.clone()),
            role: None,
            seconds: 3600,
        };
        sessions.push((id, server.issue_session(new).await.unwrap()));
    }
    let providers = PolicyHolder::Providers(TENANT);
    change(policy(providers.clone(), Some("{}"))).await;
    let backup = gateway.back_up();

    let disabled = server.set_key_state(sessions[1].0.clone(), AccessKeyState::Disabled);
    disabled.await.unwrap();
    change(member("left", false)).await;
    change(policy(PolicyHolder::Group("narrowed".into()), Some("{ }"))).await;
    change(policy(providers.clone(), None)).await;
    gateway.restore(&backup).await;
    for (user, (_, issued)) in users.into_iter().zip(sessions) {
        let key = issued.session.credential.key.id;
        let found = gateway.server.session(key, issued.token).await.unwrap();
        let is_active = matches!(found, FoundSession::Active(_));
        assert_eq!(is_active, user == "stays", "{user}");
    }
    let provider = (providers, "policy".to_owned());
    assert!(!POLICIES.contains(gateway.store(), &provider).unwrap());
}

/// A setting that was made stricter after the backup stays so. One that was weakened is as in the backup.
#[tokio::test(start_paused = true)]
async fn settings_are_not_weakened() {
    use crate::cluster_settings::{set, value};
    use types::cluster_settings::{Setting, SettingValue};
    let mut gateway = gateway().await;
    let cases = [
        (Setting::RECLAIM_AFTER, 700, 900, 900),
        (Setting::BACKUP_KEEP, 9, 8, 9),
        (Setting::BACKUP_HOURS, 12, 6, 6),
    ];
    let machine = &gateway.server.memory_log().0;
    for (setting, before, ..) in cases {
        set(machine, 1, setting, SettingValue::Number(before));
    }
    let backup = gateway.back_up();
    for (setting, _, after, _) in cases {
        set(machine, 1, setting, SettingValue::Number(after));
        assert_eq!(
            set(machine, 2, setting, SettingValue::Number(after)),
            Reply::Done
        );
    }
    set(machine, 1, Setting::AUDIT, SettingValue::Flag(true));
    assert!(gateway.restore(&backup).await.audit);
    for (setting, .., expected) in cases {
        let found = value(&gateway.server.memory_log().0, setting);
        assert_eq!(found, Some(SettingValue::Number(expected)), "{setting}");
    }
}

/// Weights and ceilings are as in the backup, except those of a user who was removed since.
#[tokio::test]
async fn shares_come_back_without_removed_users() {
    let mut gateway = gateway().await;
    let heavy = ShareChange {
        weight: Some(3),
        ..ShareChange::default()
    };
    let user = |name: &str| ShareHolder::User(name.to_owned());
    for name in ["stays", "goes"] {
        let server = &gateway.server;
        server
            .add_user(name.into(), TenantId::new(1))
            .await
            .unwrap();
        server.set_share(user(name), heavy).await.unwrap();
    }
    let backup = gateway.back_up();
    gateway.server.remove_user("goes".into()).await.unwrap();
    gateway.restore(&backup).await;
    let rules = gateway.server.shares(0).await.unwrap().rules;
    let weights = rules
        .into_iter()
        .map(|(holder, rule)| (holder, rule.weight));
    assert_eq!(weights.collect::<Vec<_>>(), [(user("stays"), 3)]);
}
