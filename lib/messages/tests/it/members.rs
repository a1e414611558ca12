//! Compares messages about servers and joining with their golden files.

use super::{golden, key, name, profile};
use messages::admin::{
    AddMemberProgress, AuditFinding, AuditReport, BackupInfo, BackupProgress, DeletionHold,
    DiskSlots, EnrolRequest, EnrolResponse, FeatureLevels, MetadataMember, NewToken, ServerAudit,
    ServerInfo, ServerKeys, ServerRole, ServerSettings, SlotDistribution, SlotMoveBlocker,
    TokenInfo, TokenText, UnreadableObject, UnreadablePage,
};
use messages::approvals::{ApprovalRequest, ApprovalSubject, KeyRule};
use messages::calls::{ClusterView, ReadOffer, VersionedAllowlist};
use messages::certificates::{
    AllowedHolder, CertificateAllowlist, CertificateInfo, CertificateRole, KeyDigest,
};
use messages::downtime::{ClusterTime, Downtime};
use messages::labels::{GuardedChange, LabelLoad, Relabelled};
use messages::metadata::{MetadataError, WallTime};
use messages::policies::PolicyRefusal;
use messages::row_cache::{RowCacheState, RowEngine};
use std::collections::BTreeMap;
use types::label_catalogue::LabelKind;
use types::{BucketId, ByteCount, DiskId, Label, NodeId};

const NODE: NodeId = NodeId::new(2);

fn servers() -> BTreeMap<u64, String> {
    BTreeMap::from([(1, "10.0.0.1:9011".to_owned())])
}

/// Messages are encoded as before, and can be decoded.
#[test]
fn messages_stay_the_same() {
    let told = ClusterView {
        term: 3,
        leader: Some(NODE),
        version: 41,
        servers: servers(),
        storage: BTreeMap::from([(4, "10.0.0.4:9100".to_owned())]),
        removed: vec![NodeId::new(7)],
        certificates: 0,
        reads: None,
    };
    golden("told", &told);
    let certificates = 12;
    golden(
        "told-of-certificates",
        &ClusterView {
            certificates,
            ..told
        },
    );
    let reads = Some(ReadOffer {
        busy: true,
        audited: true,
        reclaim_after_ms: 600_000,
    });
    let offering = ClusterView {
        reads,
        ..ClusterView::default()
    };
    golden("told-with-reads", &offering);
    let member = MetadataMember {
        node: NODE,
        address: "10.0.0.2:9011".into(),
        voter: true,
        reader: false,
        leader: false,
        behind: 12,
        catching_up: false,
        silent_ms: Some(80),
        full: false,
        clock_ahead_ms: 0,
        row_cache: None,
        troubles: Vec::new(),
    };
    golden("members", &vec![member.clone()]);
    let with_cache = |engine| MetadataMember {
        row_cache: Some(RowCacheState {
            engine,
            bytes: types::ByteCount::new(9 << 30),
            verified: true,
            verifying: None,
            rewriting: None,
        }),
        ..member.clone()
    };
    golden("members-with-row-caches", &RowEngine::ALL.map(with_cache));
    let reader = MetadataMember {
        voter: false,
        reader: true,
        ..member.clone()
    };
    golden("members-reader", &(vec![reader], AddMemberProgress::Reader));
    let unwell = MetadataMember {
        full: true,
        clock_ahead_ms: -14_000,
        ..member
    };
    golden("members-unwell", &vec![unwell]);
    golden(
        "added",
        &[
            AddMemberProgress::Learning { behind: 1200 },
            AddMemberProgress::Voter,
        ],
    );
    let token = NewToken {
        number: 7,
        text: TokenText::new("strongroom-join-1.text".into()),
    };
    golden("new-token", &token);
    let roles = [
        ServerRole::Metadata,
        ServerRole::Storage,
        ServerRole::Gateway,
    ];
    let tokens = roles.map(|role| TokenInfo {
        number: 7,
        role,
        expires_in_ms: 3_599_000,
        used_by: (role == ServerRole::Storage).then_some(NODE),
        label: None,
    });
    golden("tokens", &tokens);
    let label = Some(Label {
        level: 2,
        compartments: [3, 5].into(),
        releasability: [7].into(),
    });
    let [.., gateway] = tokens;
    let labelled = TokenInfo {
        label: label.clone(),
        ..gateway
    };
    golden("tokens-labelled", &vec![labelled]);
    let enrol = EnrolRequest {
        request: vec![0x30, 0x82],
        address: Some("10.0.0.2:9011".into()),
        names: vec!["10.0.0.2".into()],
    };
    golden("enrol", &enrol);
    let keys = ServerKeys {
        rings: vec![(1, [0x11; 32])],
        authority: vec![0x30, 0x81],
        shared_settings: String::new(),
        settings: ServerSettings {
            profile: "4+2".parse().unwrap(),
            abandoned_after_seconds: 604_800,
            reclaim_after_seconds: 600,
        },
    };
    assert_eq!(
        format!("{keys:?} {:?}", token.text),
        "ServerKeys(..) TokenText(..)"
    );
    let enrolled = EnrolResponse {
        node: NODE,
        role: ServerRole::Metadata,
        certificate: "PEM".into(),
        metadata: servers(),
        keys: Some(keys),
    };
    golden("enrolled", &enrolled);
    let info = ServerInfo {
        node: NODE,
        role: None,
        address: None,
        admitted: WallTime(7),
        removed: true,
        removed_at: None,
        held: false,
        label: None,
        rack: None,
    };
    golden("servers", &vec![info.clone()]);
    let held = ServerInfo {
        removed: false,
        held: true,
        ..info.clone()
    };
    golden("servers-held", &vec![held]);
    let rack = Some("a".to_owned());
    let standing = ServerInfo {
        rack,
        ..info.clone()
    };
    golden("servers-in-racks", &vec![standing]);
    let named = types::server_names::NamedServer {
        node: info.node,
        name: "node1".into(),
        role: info.role,
        removed: false,
    };
    golden(
        "server-names",
        &types::server_names::ServerNames(vec![named]),
    );
    golden("servers-labelled", &vec![ServerInfo { label, ..info }]);
    let writing = BackupProgress::Writing {
        bytes: 70_000,
        all_bytes: 1 << 33,
    };
    let written = BackupProgress::Written(BackupInfo {
        node: NODE,
        folder: "/srv/backups/monday".into(),
        entry: 41,
        ring: None,
    });
    let failed = BackupProgress::Failed("there is no room".into());
    golden("backups", &[writing, written, failed]);
}

/// The same for messages about audits, feature levels and restores.
#[test]
fn messages_about_rows_stay_the_same() {
    let findings = [
        AuditFinding::Equal,
        AuditFinding::Odd,
        AuditFinding::Silent,
        AuditFinding::Undecided,
    ];
    let servers = findings.map(|finding| ServerAudit {
        node: NODE,
        finding,
        examined_ms: (finding != AuditFinding::Silent).then_some(70_000),
    });
    let report = AuditReport {
        entry: 41,
        servers: servers.to_vec(),
    };
    golden("audit-report", &report);
    let levels = FeatureLevels {
        level: 2,
        known: BTreeMap::from([(NodeId::new(1), Some(3)), (NODE, None)]),
    };
    golden("levels", &levels);
    let of_disk = DiskSlots {
        disk: DiskId::new(4),
        node: NodeId::new(2),
        slots: 37,
        draining: true,
        capacity: None,
        failing: false,
    };
    let slots = SlotDistribution {
        disks: vec![of_disk],
        moving: 3,
        balancing: true,
        ..SlotDistribution::default()
    };
    golden("slots", &slots);
    let object = UnreadableObject {
        bucket: name(),
        key: key(),
        upload: false,
    };
    let unreadable = UnreadablePage {
        objects: vec![object],
        next: Some((BucketId::new(1), key())),
    };
    golden("unreadable", &unreadable);
    let of_sized = DiskSlots {
        capacity: Some(ByteCount::new(60 << 30)),
        failing: true,
        ..of_disk
    };
    let waiting = SlotMoveBlocker {
        disk: DiskId::new(4),
        why: "37 slots wait: disk 5 is almost full".into(),
    };
    let slots = SlotDistribution {
        disks: vec![of_sized],
        waiting: vec![waiting],
        ..slots
    };
    golden("slots-waiting", &slots);
    let slots = SlotDistribution {
        stopped: true,
        profiles: vec![profile()],
        dispensable_racks: vec!["a".to_owned()],
        ..slots
    };
    golden("slots-stopped", &slots);
    let since = WallTime(1_700_000_000_000);
    golden("held", &Some(DeletionHold { since, entry: 41 }));
}

/// The same for messages about certificates.
#[test]
fn messages_about_certificates_stay_the_same() {
    let key = KeyDigest([0x5a; 32]);
    let roles = [
        CertificateRole::Operator,
        CertificateRole::Monitor,
        CertificateRole::Storage,
        CertificateRole::Gateway,
        CertificateRole::Joiner,
    ];
    let holder = |role| AllowedHolder {
        role,
        number: 2,
        keys: vec![key],
        others: role == CertificateRole::Monitor,
    };
    let told = VersionedAllowlist {
        version: 12,
        admitted: CertificateAllowlist {
            holders: roles.map(holder).to_vec(),
            closed: vec![CertificateRole::Operator],
        },
    };
    golden("certificates", &told);
    let at = WallTime(1_700_000_000_000);
    let known = |withdrawn| CertificateInfo {
        role: CertificateRole::Operator,
        number: 2,
        key,
        noted: at,
        expires: at,
        withdrawn,
    };
    golden("operators", &vec![known(None), known(Some(at))]);
}

/// The same for messages about cluster time.
#[test]
fn messages_about_cluster_time_stay_the_same() {
    let waits = Downtime {
        number: 7,
        length_ms: 259_200_000,
        reason: "the data centre moved".into(),
        proposed_by: 1,
        approved_by: None,
        expires_in_ms: 86_400_000,
    };
    let before = ClusterTime {
        now_ms: 2001,
        added_ms: 0,
        last: Some(waits.clone()),
    };
    let after = ClusterTime {
        now_ms: 259_202_001,
        added_ms: 259_200_000,
        last: Some(Downtime {
            approved_by: Some(2),
            expires_in_ms: 0,
            ..waits
        }),
    };
    golden("cluster-time", &[before, after]);
    let unchanged = MetadataError::TimeUnchanged("why".into());
    golden("time-unchanged", &unchanged);
    let unchanged = MetadataError::DisksUnchanged("why".into());
    golden("disks-unchanged", &unchanged);
}

/// The same for messages about approvals.
#[test]
fn messages_about_approvals_stay_the_same() {
    let waits = ApprovalRequest {
        number: 0,
        subject: ApprovalSubject::AddKey {
            user: "ada".into(),
            label: super::label(),
        },
        requested_by: 1,
        approved_by: None,
        reason: String::new(),
        expires_in_ms: 86_400_000,
    };
    let approved = ApprovalRequest {
        subject: ApprovalSubject::OneOperator,
        approved_by: Some(2),
        ..waits.clone()
    };
    let rule = KeyRule {
        operators: 2,
        requests: vec![waits, approved],
    };
    golden("key-rule", &rule);
    golden(
        "approval-of-label-names",
        &ApprovalSubject::NameLabels { change: [7; 32] },
    );
    let guarded = |name| GuardedChange {
        kind: LabelKind::Compartment,
        number: 3,
        name,
    };
    golden(
        "guarded-label-changes",
        &[guarded(None), guarded(Some("crypto".into()))],
    );
    let loads = [LabelLoad::Loaded, LabelLoad::Waiting { request: 7 }];
    golden("label-loads", &loads);
    let relabelled = [Relabelled::Done, Relabelled::Waiting { request: 7 }];
    golden("relabelled", &relabelled);
    let relabel = ApprovalSubject::Relabel {
        bucket: BucketId::new(5),
        label: super::label(),
    };
    golden("approval-of-a-label", &relabel);
    golden(
        "label-entries",
        &super::label_catalogue::entries_of_each_kind(),
    );
    golden("not-approved", &MetadataError::NotApproved("why".into()));
    let refusal = PolicyRefusal::NoSuchGroup;
    golden("policy-refused", &MetadataError::PolicyRefused(refusal));
}

/// This build can read the shorter cluster view of an earlier build, and the other way round.
#[test]
fn cluster_views_are_read_across_builds() {
    use messages::calls::Leadership;
    use types::codec::{decode, encode};
    let before = Leadership {
        term: 3,
        leader: Some(NODE),
    };
    let told: ClusterView = decode(&encode(&before)).unwrap();
    assert_eq!(told.leadership(), before);
    assert!(told.servers.is_empty() && told.version == 0);
    let back: Leadership = decode(&encode(&ClusterView {
        servers: servers(),
        ..told
    }))
    .unwrap();
    assert_eq!(back, before);
}
