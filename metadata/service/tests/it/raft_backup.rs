//! Backups and restores: a restored cluster goes on from the backup, and holds deletions.

use crate::fixture::profile;
use crate::raft_members::{grown, servers};
use crate::raft_support::{Server as Belongings, eventually, keep, kept};
use ca::{Authority, TrustList};
use disk::DiskIo;
use disk::sim::{CallOutcome, Operation, SimDisk};
use messages::accounts::{AccessKeySecret, AccessKeyState, NewAccessKey};
use messages::admin::{BackupProgress, ServerRole, ServerSettings};
use messages::approvals::ApprovalSubject;
use messages::metadata::{MetadataError, WallTime};
use messages::policies::{PolicyChange, PolicyHolder};
use messages::{AccountService, AdminService, UpkeepService};
use seal::{RingKey, StorageKey};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use strongroom_metadata::command::{
    ApprovalCommand, ClusterCommand, DestructionCommand, NamespaceCommand, RaiseLevel, RingCommand,
};
use strongroom_metadata::feature_level::KNOWN;
use strongroom_metadata::raft::{
    BackupDescription, BackupError, Network, NodeConfig, RaftNode, Restore,
};
use strongroom_metadata::ring_seals::open_destruction;
use strongroom_metadata::server_secrets::{SecretsFile, ServerSecrets};
use strongroom_metadata::tables::{
    ACCESS_KEYS, APPROVALS, AccessKeyRow, DELETION_HOLD, DISKS, GROUP_EPOCHS, GROUP_TABLE_VERSION,
    GROUPS, INCARNATION, LEASES, NODES, REVISION, RING_KEY, ROLES, SESSIONS, TWO_OPERATORS, USERS,
};
use strongroom_metadata::{
    AccessSource, ArchivedGroupTable, Command, Keyring, MetadataServer, Proposal, Refusal,
    Registrar, RegistrarConfig, Reply, RestoredServer, ServerConfig, Store,
};
use tempfile::TempDir;
use types::id::{DiskId, NodeId, SessionId};
use types::placement::{Disk as Row, Epoch, Group, GroupMember, GroupTable};
use types::profile::DiskClass;
use types::{ClusterId, Label, TenantId};

const CLUSTER: ClusterId = ClusterId::new([9; 16]);
const INCARNATION_BITS: u32 = 56;
/// The wall clock during restores.
const RESTORED: WallTime = WallTime(1_700_000_000_000);

pub(crate) fn ring() -> RingKey {
    RingKey::new(3, [5; 32])
}

async fn propose(node: &RaftNode, command: Command) -> Reply {
    let wall = WallTime(0);
    node.propose(Proposal { wall, command }).await.unwrap()
}

async fn disk(node: &RaftNode) -> DiskId {
    let reserve = Command::Cluster(ClusterCommand::ReserveDiskId);
    match propose(node, reserve).await {
        Reply::Disk(disk) => disk,
        other => panic!("{other:?}"),
    }
}

async fn session(node: &RaftNode) -> Result<SessionId, Refusal> {
    let gateway = NodeId::new(1);
    let open = Command::Namespace(NamespaceCommand::OpenSession { gateway });
    match propose(node, open).await {
        Reply::Session(session) => Ok(session.id),
        Reply::Refused(refusal) => Err(refusal),
        other => panic!("{other:?}"),
    }
}

/// A server with groups, a session, a lease and rows.
async fn worked(belongings: &Belongings) -> (Arc<RaftNode>, SessionId) {
    let node = Arc::new(belongings.alone().await.unwrap());
    let keys = Keyring::new(seal::provider::default(), vec![ring()]);
    let server = MetadataServer::start(Arc::clone(&node), keys, ServerConfig::new(profile()));
    let first = server.fleet.admit_node().await.unwrap();
    for _ in 0..6 {
        let id = server.reserve_disk_id().await.unwrap();
        let class = DiskClass::Flash;
        let disk = Row {
            id,
            node: first,
            class,
        };
        server.admit_disk(disk).await.unwrap();
    }
    server.fleet.create_groups(profile()).await.unwrap();
    server.shutdown().await;
    for number in 0..20 {
        node.propose(keep(number)).await.unwrap();
    }
    let session = session(&node).await.unwrap();
    let lease = Command::Namespace(NamespaceCommand::OpenLease { session });
    assert!(matches!(propose(&node, lease).await, Reply::Lease(_)));
    (node, session)
}

pub(crate) async fn backup(
    node: &RaftNode,
    under: &Path,
    name: &str,
) -> Result<BackupDescription, BackupError> {
    let provider = seal::provider::default();
    node.backup(under, name, provider, &ring(), CLUSTER, None)
        .await
}

/// Where a restored server is.
pub(crate) struct Place {
    store: TempDir,
    log: SimDisk,
    storage: StorageKey,
    /// The wall clock.
    wall: WallTime,
    /// Group tables that storage servers have kept.
    noted: Vec<ArchivedGroupTable>,
}

impl Place {
    pub(crate) fn new() -> Self {
        Self {
            store: TempDir::new().unwrap(),
            log: SimDisk::new(5),
            storage: StorageKey::random(),
            wall: RESTORED,
            noted: Vec::new(),
        }
    }

    fn log(&self) -> Arc<dyn DiskIo> {
        Arc::new(self.log.clone())
    }

    pub(crate) async fn restore(
        &self,
        backup: &Path,
        rings: &[RingKey],
    ) -> Result<NodeId, BackupError> {
        let restored = self.restore_for(backup, rings, true).await;
        restored.map(|restored| restored.node)
    }

    /// As the operator wants it if nobody knows who had access.
    async fn restore_for(
        &self,
        backup: &Path,
        rings: &[RingKey],
        access_as_backed_up: bool,
    ) -> Result<RestoredServer, BackupError> {
        let restore = Restore {
            backup,
            rings,
            provider: seal::provider::default(),
            storage: self.storage.clone(),
            store: self.store.path(),
            log: self.log(),
            address: "10.0.0.9:9011".to_owned(),
            wall: self.wall,
            noted: self.noted.clone(),
            access_as_backed_up,
            recovery_key: None,
        };
        restore.run().await
    }

    pub(crate) async fn start(&self, node: NodeId) -> RaftNode {
        let (store, _) = Store::open(self.store.path()).unwrap();
        let network = Network::new();
        let node = RaftNode::start(
            NodeConfig::new(node),
            Arc::new(store),
            self.log(),
            seal::provider::default(),
            self.storage.clone(),
            &network,
        );
        let node = node.await.unwrap();
        node.leader().await.unwrap();
        node
    }
}

/// Everything that was acknowledged before the backup is there. No id from after the backup is issued again. Nobody has
/// a session. Epochs are higher than anybody has seen. Dead data stays until an operator releases it.
#[tokio::test]
async fn a_restored_cluster_goes_on_beyond_all_that_was_seen() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, old) = worked(&belongings).await;
    let about = backup(&node, folder.path(), "monday").await.unwrap();
    assert_eq!((about.cluster, about.ring), (CLUSTER, 3));
    assert_eq!(
        BackupDescription::read(&folder.path().join("monday")).unwrap(),
        about
    );
    let taken = backup(&node, folder.path(), "monday").await;
    assert!(matches!(taken, Err(BackupError::Exists(_))));
    for name in ["", "..", "a/b", ".hidden", "a b"] {
        let refused = backup(&node, folder.path(), name).await;
        assert!(matches!(refused, Err(BackupError::Name(_))), "{name:?}");
    }

    // After the backup: the restored cluster does not know it.
    node.propose(keep(100)).await.unwrap();
    let seen = disk(&node).await;
    let later = session(&node).await.unwrap();
    let before = node.unconfirmed_rows();
    let epochs = |store: &Store| -> Vec<_> {
        let groups = GROUPS.scan(store, &[]);
        groups.map(|row| row.unwrap().1.epoch).collect()
    };
    let (old_epochs, old_revision) = (epochs(&before), REVISION.get(&*before, &()).unwrap());
    drop(before);
    node.shutdown().await;

    let place = Place::new();
    let (monday, rings) = (folder.path().join("monday"), [ring()]);
    let own = place.restore(&monday, &rings).await.unwrap();
    assert_eq!(own.get() >> INCARNATION_BITS, 1);
    let node = place.start(own).await;
    for number in 0..20 {
        assert!(kept(&node, number).await.unwrap(), "{number}");
    }
    assert!(!kept(&node, 100).await.unwrap());
    let next = disk(&node).await;
    assert_eq!(next.get() >> INCARNATION_BITS, 1);
    assert!(next > seen);
    for gone in [old, later] {
        let renew = Command::Namespace(NamespaceCommand::RenewSession { session: gone });
        let refused = Reply::Refused(Refusal::SessionExpired);
        assert_eq!(propose(&node, renew).await, refused);
    }
    let new = session(&node).await.unwrap();
    assert!(new > later);

    let rows = node.unconfirmed_rows();
    assert!(!old_epochs.is_empty());
    for (old, new) in old_epochs.iter().zip(epochs(&rows)) {
        assert!(new > *old && new.0 >> INCARNATION_BITS == 1);
    }
    let of_commits = GROUP_EPOCHS.scan(&*rows, &[]);
    assert!(of_commits.map(|row| row.unwrap().1.epoch).eq(epochs(&rows)));
    assert!(REVISION.get(&*rows, &()).unwrap() > old_revision);
    assert_eq!(LEASES.scan(&*rows, &[]).count(), 0);
    assert_eq!(SESSIONS.scan(&*rows, &[]).count(), 1);
    assert!(NODES.get(&*rows, &own).unwrap().unwrap().removed.is_none());
    let held = DELETION_HOLD.get(&*rows, &()).unwrap().unwrap();
    assert_eq!(held.entry, about.entry);
    drop(rows);

    let condemn = NamespaceCommand::Condemn { died_before_ms: 1 };
    let condemn = || Command::Namespace(condemn.clone());
    let refused = Reply::Refused(Refusal::DeletionsHeld);
    assert_eq!(propose(&node, condemn()).await, refused);
    let release = Command::Namespace(NamespaceCommand::ReleaseDeletions);
    assert_eq!(propose(&node, release).await, Reply::Done);
    assert_eq!(propose(&node, condemn()).await, Reply::Done);

    // The restored server is like any other: its log goes on, and it can restart.
    node.propose(keep(200)).await.unwrap();
    node.shutdown().await;
    drop(node);
    let node = place.start(own).await;
    assert!(kept(&node, 200).await.unwrap());

    // The second restore goes beyond the first.
    backup(&node, folder.path(), "tuesday").await.unwrap();
    node.shutdown().await;
    let again = Place::new();
    let tuesday = folder.path().join("tuesday");
    let own = again.restore(&tuesday, &rings).await.unwrap();
    let node = again.start(own).await;
    let rows = node.unconfirmed_rows();
    assert_eq!(INCARNATION.get(&*rows, &()).unwrap(), Some(2));
    assert!(kept(&node, 200).await.unwrap());
    node.shutdown().await;
}

/// A backup opens only under its cluster's ring key, contains no name in plain text, and is not restored if any byte of
/// its file has changed.
#[tokio::test]
async fn a_backup_that_is_not_whole_is_refused() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    backup(&node, folder.path(), "monday").await.unwrap();
    node.shutdown().await;
    let monday = folder.path().join("monday");
    let file = monday.join("snapshot");
    let whole = std::fs::read(&file).unwrap();
    let marker = crate::raft_support::MARKER.as_bytes();
    assert!(!whole.windows(marker.len()).any(|bytes| bytes == marker));

    let other = RingKey::new(3, [6; 32]);
    let refused = Place::new().restore(&monday, &[other]).await;
    assert!(matches!(refused, Err(BackupError::File(_))), "{refused:?}");
    let older = RingKey::new(2, [5; 32]);
    let refused = Place::new().restore(&monday, &[older]).await;
    assert!(matches!(refused, Err(BackupError::NoRingKey(3))));

    let about = monday.join("about");
    let text = std::fs::read_to_string(&about).unwrap();
    let foreign = text.replace(&CLUSTER.to_string(), &ClusterId::new([8; 16]).to_string());
    std::fs::write(&about, foreign).unwrap();
    let refused = Place::new().restore(&monday, &[ring()]).await;
    assert!(matches!(refused, Err(BackupError::File(_))), "{refused:?}");
    std::fs::write(&about, text).unwrap();

    // One byte of each block, in frames and in padding.
    for at in (0..whole.len()).step_by(4096) {
        let mut damaged = whole.clone();
        damaged[at + 40] ^= 1;
        std::fs::write(&file, &damaged).unwrap();
        let place = Place::new();
        let restored = place.restore(&monday, &[ring()]).await;
        assert!(restored.is_err(), "a flip at {} is restored", at + 40);
    }
    std::fs::write(&file, &whole[..whole.len() / 2]).unwrap();
    let cut = Place::new().restore(&monday, &[ring()]).await;
    assert!(cut.is_err());
    std::fs::write(&file, &whole).unwrap();
    assert!(Place::new().restore(&monday, &[ring()]).await.is_ok());
}

fn groups(node: &RaftNode) -> Vec<Group> {
    let rows = node.unconfirmed_rows();
    let groups = GROUPS.scan(&*rows, &[]);
    groups.map(|row| row.unwrap().1).collect()
}

/// The disks of the groups, slot by slot.
fn disks_of(groups: &[Group]) -> Vec<Vec<DiskId>> {
    let disks = |group: &Group| group.members.iter().map(|member| member.disk).collect();
    groups.iter().map(disks).collect()
}

/// Slots that have moved since the backup are found on their new disks, even on servers that the backup does not know.
/// Removed disks stay removed. A table from before the backup changes nothing, and neither does one from before another
/// restore. No table puts two slots of a group on one disk.
#[tokio::test]
async fn a_restored_cluster_finds_what_has_moved() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    backup(&node, folder.path(), "monday").await.unwrap();
    let rows = node.unconfirmed_rows();
    let mut table = GroupTable {
        version: GROUP_TABLE_VERSION.get(&*rows, &()).unwrap().unwrap(),
        disks: DISKS.scan(&*rows, &[]).map(|row| row.unwrap().1).collect(),
        groups: groups(&node),
    };
    let before = disks_of(&table.groups);
    drop(rows);
    node.shutdown().await;

    let (gone, new, joined) = (table.disks[0].id, DiskId::new(700), NodeId::new(70));
    table.disks[0] = Row {
        id: new,
        node: joined,
        class: DiskClass::Flash,
    };
    let slots = table.groups.iter_mut().flat_map(|group| &mut group.members);
    for member in slots.filter(|member| member.disk == gone) {
        member.disk = new;
    }
    let restored = async |backup: &str, tables: &[&GroupTable]| {
        let noted = |table: &&GroupTable| ArchivedGroupTable {
            cluster: CLUSTER,
            table: GroupTable::clone(table),
            addresses: BTreeMap::from([(joined, "10.0.0.7:9100".to_owned())]),
            access: None,
        };
        let place = Place {
            noted: tables.iter().map(noted).collect(),
            ..Place::new()
        };
        let backup = folder.path().join(backup);
        let own = place.restore(&backup, &[ring()]).await.unwrap();
        (place.start(own).await, place)
    };
    let (node, _place) = restored("monday", &[&table]).await;
    assert_eq!(disks_of(&groups(&node)), before);
    backup(&node, folder.path(), "tuesday").await.unwrap();
    node.shutdown().await;

    let slots = table.groups.iter_mut().flat_map(|group| &mut group.members);
    for member in slots.filter(|member| member.disk == new) {
        member.joined.0 += 1;
    }
    table.version += 1;
    // Somebody has restored the metadata in between, and the slot moved to another disk there.
    let mut between = table.clone();
    between.version = 1 << INCARNATION_BITS;
    let group = &mut between.groups[0];
    let other = group.members.iter().position(|member| member.disk != new);
    group.members[other.unwrap()] = GroupMember {
        disk: new,
        joined: Epoch(between.version),
    };
    let (node, _place) = restored("monday", &[&between, &table]).await;
    let (now, after) = (groups(&node), disks_of(&table.groups));
    assert!(after != before && disks_of(&now) == after);
    assert!(now.iter().all(|group| group.epoch.incarnation() == 2));
    let rows = node.unconfirmed_rows();
    let server = NODES.get(&*rows, &joined).unwrap().unwrap();
    assert_eq!(server.address.as_deref(), Some("10.0.0.7:9100"));
    assert!(DISKS.contains(&*rows, &new).unwrap() && !DISKS.contains(&*rows, &gone).unwrap());
    drop(rows);
    node.shutdown().await;

    let (node, _place) = restored("tuesday", &[&table]).await;
    assert_eq!(disks_of(&groups(&node)), before);
    node.shutdown().await;
}

/// The next id of each kind that a server issues, its revision, and its groups' epochs.
async fn next_numbers(node: &RaftNode) -> Vec<u64> {
    let session = session(node).await.unwrap();
    let mut numbers = vec![disk(node).await.get(), session.get()];
    let token = ClusterCommand::AddToken {
        role: ServerRole::Storage,
        lifetime_ms: 60_000,
        label: None,
    };
    for command in [
        Command::Cluster(ClusterCommand::AdmitNode),
        Command::Cluster(token),
        Command::Cluster(ClusterCommand::ReserveGroupIds { count: 1 }),
        Command::Namespace(NamespaceCommand::ReserveBlobIds { count: 1 }),
        Command::Namespace(NamespaceCommand::OpenLease { session }),
    ] {
        match propose(node, command).await {
            Reply::Node(node) => numbers.push(node.get()),
            Reply::Token(number) | Reply::Ids { first: number, .. } => numbers.push(number),
            Reply::Lease(lease) => numbers.extend([lease.id.get(), lease.first.get()]),
            other => panic!("{other:?}"),
        }
    }
    let rows = node.unconfirmed_rows();
    numbers.extend(REVISION.get(&*rows, &()).unwrap());
    numbers.extend(GROUPS.scan(&*rows, &[]).map(|row| row.unwrap().1.epoch.0));
    numbers
}

/// Who has access by the rows: accepted access keys, and admitted servers.
fn admitted(node: &RaftNode) -> (Vec<String>, Vec<NodeId>) {
    let rows = node.unconfirmed_rows();
    let keys = ACCESS_KEYS.scan(&*rows, &[]).map(|row| row.unwrap().1);
    let active = keys.filter_map(|row| match row {
        AccessKeyRow::Held { key, .. } if key.state == AccessKeyState::Active => Some(key.id),
        _ => None,
    });
    let servers = NODES.scan(&*rows, &[]).map(|row| row.unwrap());
    let servers = servers.filter(|(_, row)| row.removed.is_none() && !row.held);
    let id = |key: Vec<u8>| NodeId::new(u64::from_be_bytes(key.try_into().unwrap()));
    (active.collect(), servers.map(|(key, _)| id(key)).collect())
}

/// The roles that somebody may assume.
fn open_roles(node: &RaftNode) -> Vec<String> {
    let rows = node.unconfirmed_rows();
    let roles = ROLES.entries(&*rows, &[]).map(|row| row.unwrap());
    let open = roles.filter(|(_, role)| role.trust.is_some());
    open.map(|(name, _)| name).collect()
}

fn add_role(name: &str) -> PolicyChange {
    PolicyChange::AddRole {
        name: name.to_owned(),
        tenant: TenantId::new(1),
        trust: "{}".to_owned(),
        description: String::new(),
        max_seconds: 3600,
    }
}

/// Whoever lost access after the backup stays out: removed and disabled access keys, removed users, users whose policies
/// have changed, roles that were removed or changed, and revoked servers, including those that the backup does not know.
/// Without an access list nobody is admitted until an operator decides. A list that a storage server has forged does not help.
#[tokio::test]
async fn who_was_shut_out_since_a_backup_stays_out() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    let keys = Keyring::new(seal::provider::default(), vec![ring()]);
    let server = MetadataServer::start(Arc::clone(&node), keys, ServerConfig::new(profile()));
    let tenant = TenantId::new(1);
    for user in ["ada", "bob", "carol"] {
        server.add_user(user.into(), tenant).await.unwrap();
    }
    for (user, id) in [
        ("ada", "KEEPS"),
        ("ada", "DISABLED"),
        ("bob", "REMOVED"),
        ("carol", "POLICY"),
    ] {
        let secret = AccessKeySecret::new("0123456789abcdef".into());
        let new = NewAccessKey {
            user: user.into(),
            label: Label::default(),
            given: Some((id.into(), secret)),
        };
        server.add_key(new).await.unwrap();
    }
    for role in ["changed", "kept", "removed"] {
        server.change_policies(add_role(role)).await.unwrap();
    }
    let stays = server.fleet.admit_node().await.unwrap();
    let revoked = server.fleet.admit_node().await.unwrap();
    backup(&node, folder.path(), "monday").await.unwrap();

    let disabled = AccessKeyState::Disabled;
    server
        .set_key_state("DISABLED".into(), disabled)
        .await
        .unwrap();
    server.remove_key("REMOVED".into()).await.unwrap();
    server.remove_user("bob".into()).await.unwrap();
    // The policy may deny something, and the backup does not have it.
    let policy = PolicyChange::SetPolicy {
        holder: PolicyHolder::User("carol".into()),
        name: "later".into(),
        document: Some("{}".into()),
    };
    server.change_policies(policy).await.unwrap();
    let change = PolicyChange::ChangeRole {
        name: "changed".into(),
        trust: Some("{ }".into()),
        description: None,
        max_seconds: None,
    };
    let name = "removed".into();
    for change in [change, PolicyChange::RemoveRole { name }] {
        server.change_policies(change).await.unwrap();
    }
    let unknown = server.fleet.admit_node().await.unwrap();
    let joined = server.fleet.admit_node().await.unwrap();
    for gone in [revoked, unknown] {
        server.fleet.revoke_server(gone).await.unwrap();
    }
    let noted = server.access(None).await.unwrap().unwrap();
    assert_eq!(server.access(Some(noted.version)).await.unwrap(), None);
    let now = admitted(&node);
    assert_eq!(now.0, ["KEEPS", "POLICY"]);
    server.shutdown().await;
    node.shutdown().await;

    let with = |access: Option<Vec<u8>>| Place {
        noted: vec![ArchivedGroupTable {
            cluster: CLUSTER,
            table: GroupTable::default(),
            addresses: BTreeMap::new(),
            access: access.map(Into::into),
        }],
        ..Place::new()
    };
    let monday = folder.path().join("monday");
    let place = with(Some(noted.sealed.to_vec()));
    let restored = place.restore_for(&monday, &[ring()], false).await.unwrap();
    assert!(matches!(restored.access.source, AccessSource::Noted(_)));
    let node = place.start(restored.node).await;
    let (keys, servers) = admitted(&node);
    assert_eq!(keys, ["KEEPS"]);
    assert!(servers.contains(&stays) && servers.contains(&joined));
    assert!(!servers.contains(&revoked) && !servers.contains(&unknown));
    let users = USERS.scan(&*node.unconfirmed_rows(), &[]).count();
    assert_eq!(users, 2, "bob is gone");
    assert_eq!(open_roles(&node), ["kept"]);
    let roles = ROLES.scan(&*node.unconfirmed_rows(), &[]).count();
    assert_eq!(roles, 2, "one was removed");
    node.shutdown().await;

    let mut forged = noted.sealed.to_vec();
    forged[40] ^= 1;
    for access in [None, Some(forged)] {
        let place = with(access);
        let restored = place.restore_for(&monday, &[ring()], false).await.unwrap();
        assert_eq!(restored.access.source, AccessSource::Nowhere);
        let node = place.start(restored.node).await;
        assert_eq!(admitted(&node), (vec![], vec![restored.node]));
        assert_eq!(open_roles(&node), Vec::<String>::new());
        let nodes = vec![stays];
        let let_in = Command::Cluster(ClusterCommand::LetIn { nodes });
        assert_eq!(propose(&node, let_in).await, Reply::Done);
        assert_eq!(admitted(&node).1, [stays, restored.node]);
        node.shutdown().await;
    }
    let place = with(None);
    let restored = place.restore_for(&monday, &[ring()], true).await.unwrap();
    assert_eq!(restored.access.source, AccessSource::Backup);
    let node = place.start(restored.node).await;
    assert_eq!(admitted(&node).0.len(), 4);
    assert_eq!(open_roles(&node).len(), 3);
    node.shutdown().await;
}

/// The rule that two operators approve access keys survives a restore, even from a backup from before the rule. Pending
/// requests have to be repeated.
#[tokio::test]
async fn two_operators_approve_keys_after_a_restore() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    let raise = Command::Raise(RaiseLevel { level: KNOWN });
    assert_eq!(propose(&node, raise).await, Reply::Done);
    backup(&node, folder.path(), "before").await.unwrap();
    let decide = |command| propose(&node, Command::Cluster(ClusterCommand::Approval(command)));
    assert_eq!(decide(ApprovalCommand::RequireTwo).await, Reply::Done);
    let subject = ApprovalSubject::OneOperator;
    let asked = decide(ApprovalCommand::Request { by: 1, subject }).await;
    assert!(matches!(asked, Reply::Ids { .. }), "{asked:?}");
    let keys = Keyring::new(seal::provider::default(), vec![ring()]);
    let server = MetadataServer::start(Arc::clone(&node), keys, ServerConfig::new(profile()));
    let noted = server.access(None).await.unwrap().unwrap();
    server.shutdown().await;
    backup(&node, folder.path(), "after").await.unwrap();
    node.shutdown().await;

    for (name, access) in [("before", Some(noted.sealed)), ("after", None)] {
        let place = Place {
            noted: vec![ArchivedGroupTable {
                cluster: CLUSTER,
                table: GroupTable::default(),
                addresses: BTreeMap::new(),
                access,
            }],
            ..Place::new()
        };
        let backup = folder.path().join(name);
        let own = place.restore(&backup, &[ring()]).await.unwrap();
        let node = place.start(own).await;
        let rows = node.unconfirmed_rows();
        assert!(TWO_OPERATORS.contains(&*rows, &()).unwrap(), "{name}");
        assert_eq!(APPROVALS.scan(&*rows, &[]).count(), 0, "{name}");
        drop(rows);
        node.shutdown().await;
    }
}

/// The wrong backup was restored first, and then another one that does not know about it. No id and no epoch from in
/// between comes back.
/// Method: restore the same backup twice, a minute apart.
#[tokio::test]
async fn a_second_restore_is_beyond_the_first() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    backup(&node, folder.path(), "monday").await.unwrap();
    node.shutdown().await;
    let mut restored = Vec::new();
    for minute in 0..2 {
        let wall = WallTime(RESTORED.0 + minute * 60_000);
        let place = Place {
            wall,
            ..Place::new()
        };
        let monday = folder.path().join("monday");
        let own = place.restore(&monday, &[ring()]).await.unwrap();
        let node = place.start(own).await;
        let mut numbers = next_numbers(&node).await;
        numbers.push(own.get());
        node.shutdown().await;
        restored.push(numbers);
    }
    let (first, second) = (&restored[0], &restored[1]);
    assert_eq!(first.len(), second.len());
    let beyond = first
        .iter()
        .zip(second)
        .all(|(first, second)| second > first);
    assert!(beyond, "{first:x?}\n{second:x?}");
}

/// Delays the next snapshot when it has all its rows and its label. Its file is then synced for the second time.
fn hold_up(disk: &SimDisk) {
    let mut syncs = 0;
    disk.script(move |call| {
        let this = call.operation == Operation::Sync && call.name.starts_with("snapshot-new-");
        syncs += u32::from(this);
        if this && syncs == 2 {
            CallOutcome::Stall
        } else {
            CallOutcome::Proceed
        }
    });
}

async fn held_up(disk: &SimDisk) {
    eventually("a snapshot is held up", || disk.stalled() > 0).await;
}

/// A backup may take much longer than any call. It contains everything that was acknowledged before it was requested,
/// even if an older snapshot was being written at the time. The remains of interrupted backups are removed.
#[tokio::test]
async fn a_backup_takes_its_time() {
    let folder = TempDir::new().unwrap();
    let left = folder.path().join(".sunday.new");
    std::fs::create_dir(&left).unwrap();
    std::fs::write(left.join("snapshot-new-0"), "half of it").unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    tokio::time::pause();
    hold_up(&belongings.disk);
    let written = async {
        held_up(&belongings.disk).await;
        node.propose(keep(100)).await.unwrap();
        backup(&node, folder.path(), "monday").await
    };
    let let_go = async {
        tokio::time::sleep(Duration::from_secs(600)).await;
        belongings.disk.release();
    };
    let (early, written, ()) = futures::join!(node.snapshot_now(), written, let_go);
    assert!(early.is_err(), "it waits no longer than a call");
    written.unwrap();
    assert!(!left.exists());
    tokio::time::resume();
    node.shutdown().await;
    let place = Place::new();
    let monday = folder.path().join("monday");
    let own = place.restore(&monday, &[ring()]).await.unwrap();
    let node = place.start(own).await;
    assert!(kept(&node, 100).await.unwrap());
    node.shutdown().await;
}

/// A backup from the middle of a destruction is refused with the keys from after it, instead of restoring buckets that do
/// not open. With the earlier keys, too, it is restored. None is written under a ring key that is being replaced.
#[tokio::test]
async fn a_backup_that_needs_erased_keys_is_refused() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    propose(&node, Command::Raise(RaiseLevel { level: KNOWN })).await;
    let step =
        async |step| propose(&node, Command::Cluster(ClusterCommand::Destruction(step))).await;
    for by in [1, 2] {
        let (reason, targets) = ("ended".to_owned(), Vec::new());
        step(DestructionCommand::Ask {
            by,
            reason,
            after_ms: 0,
            targets,
        })
        .await;
    }
    let (number, _) = open_destruction(&*node.unconfirmed_rows())
        .unwrap()
        .unwrap();
    assert_eq!(
        step(DestructionCommand::Begin { number }).await,
        Reply::Done
    );
    let refused = backup(&node, folder.path(), "monday").await;
    assert!(
        matches!(refused, Err(BackupError::RingReplaced)),
        "{refused:?}"
    );
    let row = RING_KEY.get(&*node.unconfirmed_rows(), &()).unwrap();
    let (version, removed) = (ring().version(), row.unwrap().removed);
    for step in [
        RingCommand::Reserve,
        RingCommand::Reserve,
        RingCommand::Use { version, removed },
    ] {
        propose(&node, Command::Cluster(ClusterCommand::Ring(step))).await;
    }
    backup(&node, folder.path(), "monday").await.unwrap();
    node.shutdown().await;

    let monday = folder.path().join("monday");
    let refused = Place::new().restore(&monday, &[ring()]).await;
    assert!(
        matches!(refused, Err(BackupError::ErasedRingKeys(3))),
        "{refused:?}"
    );
    let all = [RingKey::new(1, [1; 32]), ring()];
    Place::new().restore(&monday, &all).await.unwrap();
}

/// An operator's connection to a server that writes backups into this folder.
fn registrar(node: &Arc<RaftNode>, backups: &Path) -> Arc<Registrar> {
    let keys = Keyring::new(seal::provider::default(), vec![ring()]);
    let server = MetadataServer::start(Arc::clone(node), keys, ServerConfig::new(profile()));
    let config = RegistrarConfig {
        authority: Authority::load(&Authority::generate().unwrap()).unwrap(),
        cluster: CLUSTER,
        secrets: SecretsFile::in_memory(&ServerSecrets {
            rings: vec![ring()],
            ..ServerSecrets::random()
        }),
        shared_settings: String::new().into(),
        local_storage: rpc::AddressBook::default(),
        settings: ServerSettings {
            profile: profile(),
            abandoned_after_seconds: 1,
            reclaim_after_seconds: 1,
        },
        backups: strongroom_metadata::BackupFolder {
            path: backups.to_owned(),
            note: backups.join(".note"),
        },
    };
    Registrar::start(
        server,
        Arc::clone(node),
        Some(Arc::new(config)),
        &TrustList::default(),
    )
}

/// An operator starts a backup, and sees its progress until it is written. There is one backup at a time, and repeating
/// the request continues it. The command of an earlier build, which waits for the end, is told in time that it takes
/// longer.
#[tokio::test]
async fn a_backup_is_followed_to_its_end() {
    let folder = TempDir::new().unwrap();
    let belongings = Belongings::new(1, &Network::new(), 1);
    let (node, _) = worked(&belongings).await;
    let registrar = registrar(&node, folder.path());
    tokio::time::pause();
    hold_up(&belongings.disk);
    let begin = |name: &str| registrar.begin_backup(name.to_owned());
    let by = begin("monday").await.unwrap();
    assert_eq!(by, node.id());
    held_up(&belongings.disk).await;
    let look = async || registrar.backed_up(by, "monday".to_owned()).await.unwrap();
    let far = look().await;
    assert!(
        matches!(far, BackupProgress::Writing { bytes: 1.., .. }),
        "{far:?}"
    );
    assert_eq!(begin("monday").await, Ok(by));
    let other = begin("tuesday").await;
    assert!(matches!(&other, Err(MetadataError::MembersUnchanged(why)) if why.contains("monday")));

    // The copy goes to a real disk. A paused clock would jump past every timeout while that disk works.
    tokio::time::resume();
    belongings.disk.release();
    let written = loop {
        match look().await {
            BackupProgress::Writing { .. } => {}
            BackupProgress::Written(written) => break written,
            BackupProgress::Failed(why) => panic!("{why}"),
        }
    };
    let about = BackupDescription::read(Path::new(&written.folder)).unwrap();
    assert_eq!((written.node, written.entry), (by, about.entry));
    begin("monday").await.unwrap();
    let again = look().await;
    assert!(
        matches!(&again, BackupProgress::Failed(why) if why.contains("exists")),
        "{again:?}"
    );
    registrar.server().shutdown().await;
    node.shutdown().await;
}

/// A backup ends when another server becomes leader. That server knows nothing of it, and says so.
#[tokio::test(start_paused = true)]
async fn a_backup_ends_with_its_leader() {
    let folder = TempDir::new().unwrap();
    let servers = servers(2);
    let mut nodes = grown(&servers).await;
    let (heir, leader) = (nodes.pop().unwrap(), Arc::new(nodes.pop().unwrap()));
    let registrar = registrar(&leader, folder.path());
    hold_up(&servers[0].disk);
    let by = registrar.begin_backup("monday".to_owned()).await.unwrap();
    held_up(&servers[0].disk).await;
    assert_eq!(leader.transfer_leadership(None).await, Ok(heir.id()));
    tokio::time::sleep(Duration::from_secs(5)).await;
    for by in [by, heir.id()] {
        let ended = registrar.backed_up(by, "monday".to_owned()).await.unwrap();
        assert!(
            matches!(&ended, BackupProgress::Failed(why) if why.contains("another")),
            "{ended:?}"
        );
    }
    servers[0].disk.release();
    registrar.server().shutdown().await;
    leader.shutdown().await;
    heir.shutdown().await;
}
