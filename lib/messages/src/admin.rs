//! What operators do with servers and disks, and how a server joins the cluster.
//!
//! ```text
//! operator     create_token(role) -> text               passed on by other means
//! new server   enrol(request)     -> certificate, id    with the certificate in the token; a metadata server also
//!                                                       gets the cluster's keys
//! operator     add_member(id)     learner -> voter      when the new metadata server runs
//!              or add_reader(id)  a learner for good
//! ```

use super::accounts::AccessKeyInfo;
use super::certificates::{CertificateInfo, CertificateRole};
use super::healing::{HealingStatus, MaintenanceScope};
use super::metadata::WallTime;
use super::service::service;
use super::stopping::{StopAnswer, StopQuestion};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use types::id::{BucketId, DiskId, NodeId};
use types::label::Label;
use types::name::{BucketName, ObjectKey};
use types::profile::{DiskClass, Profile};
use types::server_names::ServerNames;
use types::size::ByteCount;
use zeroize::{Zeroize, ZeroizeOnDrop};

pub use types::server_names::ServerRole;

/// Begins the names of the backups that the schedule makes and removes.
pub const SCHEDULED_BACKUP: &str = "scheduled-";

/// The allowed lifetime of a token in seconds: a minute to a week.
pub const TOKEN_LIFETIME_SECONDS: std::ops::RangeInclusive<u64> = 60..=7 * 24 * 3600;

/// The state of a metadata server, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataMember {
    pub node: NodeId,
    /// Its address for the other servers.
    pub address: String,
    /// Whether it is a voter. Otherwise it is a learner.
    pub voter: bool,
    /// Whether it is a learner that only answers reads, and never gets a vote.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reader: bool,
    /// Whether it leads.
    pub leader: bool,
    /// How many log entries it does not have yet.
    pub behind: u64,
    /// Whether it makes progress with a snapshot or with a long backlog of entries. It may be silent meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub catching_up: bool,
    /// Milliseconds since it last answered the leader. `None` if it has not answered since the leader was elected.
    pub silent_ms: Option<u64>,
    /// Whether its disk is almost full. It then accepts no proposals, and leads only if all others are full as well.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub full: bool,
    /// How many milliseconds its wall clock is ahead of the leader's, as far as is known.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub clock_ahead_ms: i64,
    /// `None` while it does not answer the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub row_cache: Option<super::row_cache::RowCacheState>,
    /// What is half broken about it or its links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub troubles: Vec<super::trouble::Trouble>,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &i64) -> bool {
    *number == 0
}

/// The progress of a metadata server that is being added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AddMemberProgress {
    /// It receives the earlier log entries.
    Learning {
        /// How many log entries it does not have yet.
        behind: u64,
    },
    /// It votes.
    Voter,
    /// It has caught up, and only answers reads.
    Reader,
}

/// The text of a token, which is secret. It is wiped when dropped, and never printed.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TokenText(String);

impl TokenText {
    /// Wraps a text.
    pub fn new(text: String) -> Self {
        Self(text)
    }

    /// The text, to be passed on.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for TokenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenText(..)")
    }
}

/// A token that was just created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewToken {
    /// Its number, with which it can be removed.
    pub number: u64,
    /// The text that the new server needs. It is shown only once.
    pub text: TokenText,
}

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenInfo {
    pub number: u64,
    /// The role of the server that may join with it.
    pub role: ServerRole,
    /// Cluster time in milliseconds until it expires. 0 if it has expired.
    pub expires_in_ms: u64,
    /// The server that joined with it.
    pub used_by: Option<NodeId>,
    /// For a gateway: it only gets keys that this label dominates. `None`: it gets all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
}

/// The request of a server that joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrolRequest {
    /// A certificate request (PKCS#10) for a key that the server has created.
    #[serde(with = "serde_bytes")]
    pub request: Vec<u8>,
    /// Its address for other servers: an IP address and a port.
    pub address: Option<String>,
    /// Names and IP addresses for clients that are not part of the cluster.
    pub names: Vec<String>,
}

/// What a server that joins receives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrolResponse {
    /// Its id. No other server ever gets it.
    pub node: NodeId,
    pub role: ServerRole,
    /// Its certificate, in PEM.
    pub certificate: String,
    /// The addresses of the metadata servers, by id.
    pub metadata: BTreeMap<u64, String>,
    /// For a metadata server: the keys of the cluster.
    pub keys: Option<ServerKeys>,
}

/// The keys of every metadata server: those that wrap the cluster's other keys, and the one of its authority.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop, Serialize, Deserialize)]
pub struct ServerKeys {
    /// Ring keys with their versions. The current one is last.
    pub rings: Vec<(u32, [u8; 32])>,
    /// The private key of the authority, in PKCS#8.
    #[serde(with = "serde_bytes")]
    pub authority: Vec<u8>,
    /// Settings that are the same on every metadata server.
    #[zeroize(skip)]
    pub settings: ServerSettings,
    /// The other settings of the server that answers, such as those of backups and the audit.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub shared_settings: String,
}

impl fmt::Debug for ServerKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerKeys(..)")
    }
}

/// Settings that are the same on every metadata server of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerSettings {
    /// The profile of buckets for which none was given.
    pub profile: Profile,
    /// Seconds of cluster time after which an unfinished multipart upload expires.
    pub abandoned_after_seconds: u64,
    /// Seconds of cluster time after which deleted bytes are removed from the disks.
    pub reclaim_after_seconds: u64,
}

/// A server of the cluster, of any role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerInfo {
    pub node: NodeId,
    /// Its role. `None` if it only got an id.
    pub role: Option<ServerRole>,
    /// Its address for other servers, if it reported one.
    pub address: Option<String>,
    /// When it was admitted.
    pub admitted: WallTime,
    /// Whether it was removed from the cluster, so that its certificate is refused.
    pub removed: bool,
    /// When it was removed, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_at: Option<WallTime>,
    /// Whether it is refused since the metadata was restored, until an operator admits it again.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub held: bool,
    /// For a gateway: it only gets keys that this label dominates. `None`: it gets all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The rack that it stands in, if an operator has named it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
}

/// Whether a text can name a rack: one line of up to 64 bytes.
pub fn is_rack_name(text: &str) -> bool {
    (1..=64).contains(&text.len()) && !text.contains(char::is_control)
}

/// The result of an audit for one metadata server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AuditFinding {
    /// Its rows are the same as those of most servers.
    Equal,
    /// Its rows differ. It stops, and rebuilds them.
    Odd,
    /// It did not answer in time.
    Silent,
    /// It answered, but no majority of servers has the same rows.
    Undecided,
}

/// One metadata server in an audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerAudit {
    /// The server.
    pub node: NodeId,
    /// The result.
    pub finding: AuditFinding,
    /// Milliseconds since it last read all its stored rows and found them undamaged.
    pub examined_ms: Option<u64>,
}

/// The result of an audit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditReport {
    /// The log entry after which the rows were compared.
    pub entry: u64,
    /// Each metadata server.
    pub servers: Vec<ServerAudit>,
}

/// A backup that was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInfo {
    /// The metadata server that wrote it. The backup is on its machine.
    pub node: NodeId,
    /// The folder on that machine.
    pub folder: String,
    /// The last log entry in it.
    pub entry: u64,
    /// The version of the ring key that is needed to read it, unless it is the cluster's first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ring: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupProgress {
    /// It is being written.
    Writing {
        /// Bytes written so far: first of a snapshot, then of its copy.
        bytes: u64,
        /// The approximate total. 0 if it is not known.
        all_bytes: u64,
    },
    /// It is complete.
    Written(BackupInfo),
    /// It failed, with the reason.
    Failed(String),
}

/// No data is deleted from disks since the metadata was restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionHold {
    /// When the metadata was restored.
    pub since: WallTime,
    /// The last log entry in the backup.
    pub entry: u64,
}

/// The feature level of the cluster, and the levels that its metadata servers know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureLevels {
    /// The cluster's feature level.
    pub level: u32,
    /// The highest level that each metadata server knows. `None` if the server did not answer.
    pub known: BTreeMap<NodeId, Option<u32>>,
}

/// How the slots of all groups are distributed over the disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotDistribution {
    /// Every disk, in the order of their ids.
    pub disks: Vec<DiskSlots>,
    /// Slots that are moving from one disk to another.
    pub moving: u64,
    /// Whether slots move from disks with many slots for their size to disks with few.
    pub balancing: bool,
    /// Why some slots do not move although they should.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<SlotMoveBlocker>,
    /// Whether an operator has stopped the cluster from spreading groups and balancing disks by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// The profiles that have groups, without fallback profiles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub profiles: Vec<Profile>,
    /// The racks without which all data can be read and uploads go on, if all other disks serve.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dispensable_racks: Vec<String>,
}

/// Why slots do not move from a disk, or to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotMoveBlocker {
    pub disk: DiskId,
    /// The reason, and what to do about it.
    pub why: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSlots {
    pub disk: DiskId,
    /// The server that it is in.
    pub node: NodeId,
    /// The number of its slots, including those that are moving to another disk.
    pub slots: u64,
    /// Whether all its slots are moving to other disks.
    pub draining: bool,
    /// Its capacity in bytes, as its storage server reports it. `None` without a report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<ByteCount>,
    /// Whether it accepts no writes. Its slots move to other disks, unless it recovers soon.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failing: bool,
}

/// An object that cannot be read while some disks are unavailable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadableObject {
    pub bucket: BucketName,
    pub key: ObjectKey,
    /// It is not the object that cannot be read, but a part of an unfinished upload under its name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub upload: bool,
}

/// One page of the objects that cannot be read while some disks are unavailable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadablePage {
    /// In the order of bucket ids and keys.
    pub objects: Vec<UnreadableObject>,
    /// Where the next page begins; callers only hand it back. `None` if all objects were checked.
    pub next: Option<(BucketId, ObjectKey)>,
}

service! {
    /// What operators do with metadata servers, other servers and disks.
    pub trait AdminService at "/members/" in admin_calls {
        /// The metadata servers.
        #[call(Idempotent, by: Operator | Monitor | Auditor, audit: Routine, scope: none)]
        fn members() -> Vec<MetadataMember>;
        /// Makes a joined server a learner, and a voter when it has the whole log. To be called until the server is a
        /// voter.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn add_member(node: NodeId) -> AddMemberProgress;
        /// Makes a joined server a member that only answers reads, for good. To be called until it has caught up.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn add_reader(node: NodeId) -> AddMemberProgress;
        /// Removes a server from the metadata servers. If it leads, it first transfers leadership; then the call has to
        /// be repeated at the next leader. Its audit trail is handed over before, which may take several calls as well.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn remove_member(node: NodeId) -> ();
        /// If `from` leads, transfers leadership to the voter `to`, or to the one with the most recent log. Returns the
        /// leader.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn transfer(from: NodeId, to: Option<NodeId>) -> NodeId;
        /// Every server that ever got an id.
        #[call(Idempotent, by: Operator | Monitor | Auditor, audit: Routine, scope: none)]
        fn servers() -> Vec<ServerInfo>;
        /// Removes a server from the cluster, so that its certificate is refused. This call is refused while the
        /// server's disks have slots. A metadata server must be removed with [`Self::remove_member`] before.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn remove_server(node: NodeId) -> ();
        /// The existing access keys whose secrets a gateway has received since feature level 7. They can still be used
        /// at other gateways after this one was removed.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn learnt_keys(gateway: NodeId) -> Vec<AccessKeyInfo>;
        /// Removes a lost or stolen server at once, although its disks have slots. Their data cannot be read then.
        /// Other servers may adopt the disks, or they may be replaced or drained. A metadata server must be removed
        /// with [`Self::remove_member`] before.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn revoke_server(node: NodeId) -> ();
        /// Admits servers that are refused since the metadata was restored.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn let_in(nodes: Vec<NodeId>) -> ();
        /// Says in which rack a server stands. `None`: it is not known.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn set_rack(node: NodeId, rack: Option<String>) -> ();
        /// Records where a server is now.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn set_address(node: NodeId, address: types::HostAddress) -> ();
        /// Gives a server a name, or removes its name.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn name_server(node: NodeId, name: Option<String>) -> ();
        /// The servers that have names. Servers ask for their status and metrics.
        #[call(ReadOnly, by: Gateway | Storage | Operator | Monitor | Auditor, audit: Routine, scope: none)]
        fn server_names() -> ServerNames;
        /// Objects after `after` that cannot be read, or could not be read `without` a server.
        // Not `ReadOnly`: only the leader knows which disks are unavailable.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn unreadable(without: Option<NodeId>, after: Option<(BucketId, ObjectKey)>) -> UnreadablePage;
        /// Records that a disk of a revoked server is now in the server `node`.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn adopt_disk(disk: DiskId, node: NodeId) -> ();
        /// Creates a token with which one server of this role may join within this many seconds.
        #[call(NotRepeatable, by: Operator, audit: Command, scope: none)]
        fn create_token(role: ServerRole, seconds: u64) -> NewToken;
        /// Creates a token for one gateway, which will only get keys that this label dominates.
        #[call(NotRepeatable, by: Operator, audit: Command, scope: none)]
        fn create_gateway_token(label: Label, seconds: u64) -> NewToken;
        /// Tokens, except for those that expired long ago.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn tokens() -> Vec<TokenInfo>;
        /// Removes a token, so that nobody can join with it.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn remove_token(number: u64) -> ();
        /// Creates the groups of a profile on the admitted disks, unless they exist. Returns their number.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn create_groups(profile: Option<Profile>) -> u64;
        /// Gives a bucket's new data a class of disks. With `moves`, its existing data follows. Returns its profile.
        #[call(Idempotent, by: Operator, audit: BucketCommand("changes the disks of the bucket"), scope: none)]
        fn set_bucket_class(bucket: BucketId, class: DiskClass, moves: bool) -> Profile;
        /// Compares the rows of all metadata servers now.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn audit() -> AuditReport;
        /// The feature level, and the levels that the metadata servers know.
        #[call(Idempotent, by: Operator | Monitor, audit: Routine, scope: none)]
        fn levels() -> FeatureLevels;
        /// Raises the feature level permanently: to this one, or to the highest that every metadata server knows.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn raise_level(to: Option<u32>) -> FeatureLevels;
        /// Begins a backup with this name on the leader's machine, or continues it. Returns the leader. The folder comes from
        /// the leader's configuration, never from the caller.
        #[call(NotRepeatable, by: Operator, audit: Command, scope: none)]
        fn begin_backup(name: String) -> NodeId;
        /// The progress of a backup that this server began. The backup is aborted when another server becomes the
        /// leader.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn backed_up(by: NodeId, name: String) -> BackupProgress;
        /// Whether no data is deleted from disks since a restore.
        #[call(Idempotent, by: Operator | Monitor, audit: Routine, scope: none)]
        fn held() -> Option<DeletionHold>;
        /// Allows deletions again. Data that the restored metadata does not know is then deleted.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn release() -> ();
        /// Begins or stops to move all slots of a disk to others. Refused if the other disks have no room for them on
        /// different servers.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn drain_disk(disk: DiskId, drain: bool) -> ();
        /// Forgets a drained disk without slots. Its id is never used again.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn remove_disk(disk: DiskId) -> ();
        /// Begins or stops to move slots from disks with many slots for their size to disks with few.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn balance(on: bool) -> ();
        /// How the slots are distributed over the disks.
        #[call(Idempotent, by: Operator | Monitor, audit: Routine, scope: none)]
        fn slots() -> SlotDistribution;
        /// What healing, moves and repairs do now, or why they wait.
        #[call(Idempotent, by: Operator | Monitor, audit: Routine, scope: none)]
        fn healing_status() -> HealingStatus;
        /// What it would harm to stop some servers now.
        #[call(Idempotent, by: Operator | Monitor, audit: Routine, scope: none)]
        fn may_stop(question: StopQuestion) -> StopAnswer;
        /// Declares a maintenance that ends after so many seconds of cluster time, or ends it now.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn set_maintenance(scope: MaintenanceScope, seconds: Option<u64>) -> ();
        /// Pauses healing, moves and repairs, or lets them go on.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn pause_repairs(paused: bool) -> ();
        /// Sets or removes the most bytes that healing, moves and repairs write to one disk in a second.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn limit_repairs(limit: Option<ByteCount>) -> ();
        /// The registered certificates of operators and monitors, including withdrawn ones.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn operators() -> Vec<CertificateInfo>;
        /// Withdraws all certificates of an operator or monitor, so that they are refused.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn withdraw_operator(role: CertificateRole, number: u64) -> ();
    }
}

service! {
    /// Issues and registers certificates.
    pub trait EnrolmentService at "/enrolment/" in enrolment_calls {
        /// Makes the holder of a token a server of the cluster. The same request again gets the same id.
        #[call(Idempotent, by: Joiner, audit: Command, scope: none)]
        fn enrol(request: EnrolRequest) -> EnrolResponse;
        /// Issues a server's next certificate, for a key that it has created. The certificate gets the names of the
        /// present one, whatever the request says.
        #[call(Idempotent, by: Metadata | Gateway | Storage | Operator | Monitor, audit: Command, scope: none)]
        fn renew(request: Vec<u8>, names: Vec<String>) -> String;
        /// Registers a genuine certificate (DER): one that was used at this server, or, if `made` is true and a
        /// metadata server calls, one that was created in its folder.
        #[call(Idempotent, by: Metadata | Gateway | Storage, audit: Routine, scope: none)]
        fn note(certificate: Vec<u8>, made: bool) -> ();
    }
}
