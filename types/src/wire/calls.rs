//! The services of the metadata servers as encoded calls. No I/O.
//!
//! ```text
//! caller   RemoteServices (implements all services) -> Call { path, body, repeat } -> Transport
//! server   answer_metadata, answer_accounts, … (name in the path, body)            -> encoded Result
//! ```
//!
//! The path of a call is the prefix of its service and the name of the method, for example `/metadata/lookup`. The body
//! has the arguments by name, and the answer a `Result`, both encoded by [`crate::codec`]. [`LEADER_PATH`] says which
//! server has to be called. Beside its arguments, a call names the requests for which it is made ([`CallOrigins`]).

use super::accounts::{
    AccessKeyInfo, AccessKeySecret, AccessKeyState, AccountService, Credential, NewAccessKey, User,
};
use super::admin::{
    AddMemberProgress, AdminService, AuditReport, BackupInfo, BackupProgress, DeletionHold,
    EnrolRequest, EnrolResponse, EnrolmentService, FeatureLevels, MetadataMember, NewToken,
    ServerInfo, ServerRole, SlotDistribution, TokenInfo, UnreadablePage,
};
use super::approvals::{ApprovalSubject, Approvals, KeyRule};
use super::certificates::{CertificateAllowlist, CertificateInfo, CertificateRole};
use super::copies::{CopyPage, CopyPosition};
use super::destruction::{
    DeletionPlan, Destruction, DestructionRequest, DestructionTarget, Destructions, PlanPosition,
};
use super::downtime::{ClusterTime, DowntimeService};
use super::labels::{GuardedChange, LabelLoad, LabelNames, Relabel, Relabelled};
use super::metadata::{
    AbortUpload, Bucket, BucketSetting, CommitObject, CommitPart, CompleteUpload, CopyObject,
    CopyPart, CreateBucket, CreateUpload, Dataset, DeleteBucket, DeleteObject, DeletedObject,
    DropDataset, IssuedBlob, ListObjects, ListPage, ListParts, ListUploads, ListVersions,
    LocatedObject, LocatedVersion, Lookup, MetadataError, MetadataFuture, MetadataService,
    NameDataset, NamedKey, ObjectGuards, ObjectVersion, PartPage, Session, SetBucketLock,
    SetBucketSetting, SetBucketTags, SetObjectAcl, SetObjectLock, SetTags, SetVersioning, Tags,
    UploadPage, VersionPage, VersionTags, WallTime, WriteLease,
};
use super::named_keys::{NamedKeyChange, NamedKeyInfo, NamedKeyUses, NewNamedKey};
use super::origin::{Origins, RequestOrigin};
use super::policies::{HeldPolicy, PolicyChange, PolicyHolder, UserGroup};
use super::recovery::{KeyFilesProof, Recovery, RecoveryPublicKey, RecoveryStatus};
use super::roles::{FoundSession, IssuedSession, NewSession, Role};
use super::trail::{
    AuditTrails, BucketReport, BucketReportPage, RefusedRequest, TrailAnchor, TrailPage,
    TrailPosition,
};
use super::upkeep::{
    ChunkCoverage, ClusterHealth, CompletedRepair, DeleteTask, DiskCapacityReport, MoveTask,
    RepairTask, RunSlot, SealedAccess, UpkeepService,
};
use super::usage::{
    BucketKeyVersions, BucketUsage, Quota, QuotaChange, QuotaCheck, QuotaHolder, TenantUsage,
    UsageService,
};
use crate::codec::{self, DecodeError};
use crate::id::{
    BucketId, ChunkId, DiskId, GroupId, LeaseId, NodeId, SessionId, TenantId, VersionId,
};
use crate::label::Label;
use crate::label_catalogue::LabelEntry;
use crate::name::{BucketName, ObjectKey};
use crate::placement::{Disk, GroupTable};
use crate::profile::Profile;
use crate::shard::ShardKey;
use futures::future::BoxFuture;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The prefix of all paths of [`MetadataService`].
pub const METADATA_PREFIX: &str = "/metadata/";
/// The prefix of all paths of [`AccountService`].
pub const ACCOUNTS_PREFIX: &str = "/accounts/";
/// The prefix of all paths of [`UpkeepService`].
pub const UPKEEP_PREFIX: &str = "/upkeep/";
/// The prefix of all paths of [`UsageService`].
pub const USAGES_PREFIX: &str = "/usages/";
/// The prefix of all paths of [`AdminService`].
pub const MEMBERS_PREFIX: &str = "/members/";
/// The prefix of all paths of [`DowntimeService`]. It is below [`MEMBERS_PREFIX`], because there an earlier build
/// answers that it does not know the call.
pub const DOWNTIMES_PREFIX: &str = "/members/downtimes/";
/// The prefix of all paths of [`Approvals`]. It is below [`MEMBERS_PREFIX`] for the same reason.
pub const APPROVALS: &str = "/members/approvals/";
/// The prefix of all paths of [`LabelNames`]. It is below [`MEMBERS_PREFIX`] for the same reason.
pub const LABELS_PREFIX: &str = "/members/labels/";
/// The prefix of all paths of [`Destructions`]. It is below [`MEMBERS_PREFIX`] for the same reason.
pub const DESTRUCTIONS_PREFIX: &str = "/members/destructions/";
/// The prefix of all paths of [`Recovery`]. It is below [`MEMBERS_PREFIX`] for the same reason.
pub const RECOVERY_PREFIX: &str = "/members/recovery/";
/// The prefix of all paths of [`AuditTrails`], which each server answers for itself. It is below [`MEMBERS_PREFIX`] for
/// the same reason.
pub const TRAILS_PREFIX: &str = "/members/trails/";
/// The prefix of all paths of [`EnrolmentService`].
pub const ENROLMENT_PREFIX: &str = "/enrolment/";
/// The path that returns who leads. The body is the caller's [`Leadership`]. The server answers with a [`ClusterView`]
/// when it knows another leadership, or after a while.
pub const LEADER_PATH: &str = "/leader";

/// The path that returns which certificates are admitted, as far as the server knows. The body is empty, the answer a
/// [`VersionedAllowlist`].
pub const CERTIFICATES_PATH: &str = "/certificates";

/// Who leads the metadata servers, as far as one of them knows. The latest term is right.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Leadership {
    /// The term.
    pub term: u64,
    /// The leader of that term. `None` if there is none.
    pub leader: Option<NodeId>,
}

/// What one metadata server knows of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterView {
    /// As in [`Leadership`].
    pub term: u64,
    /// As in [`Leadership`].
    pub leader: Option<NodeId>,
    /// The version of the membership. It rises with each change.
    #[serde(default)]
    pub version: u64,
    /// The addresses of the metadata servers, by id. Empty if callers are expected to know them.
    #[serde(default)]
    pub servers: BTreeMap<u64, String>,
    /// The addresses that storage servers have reported, by id.
    #[serde(default)]
    pub storage: BTreeMap<u64, String>,
    /// Servers of any role that were removed from the cluster.
    #[serde(default)]
    pub removed: Vec<NodeId>,
    /// The version of the answer at [`CERTIFICATES_PATH`]. 0: every genuine certificate is admitted.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub certificates: u64,
}

/// The certificates that are admitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionedAllowlist {
    /// The version. It rises with each change.
    pub version: u64,
    /// The list.
    pub admitted: CertificateAllowlist,
}

impl ClusterView {
    /// Who leads.
    pub fn leadership(&self) -> Leadership {
        Leadership {
            term: self.term,
            leader: self.leader,
        }
    }
}

/// Whether a call may be sent again if it is not known whether it was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetrySafety {
    /// Yes, and to any server: the call only reads rows.
    ReadOnly,
    /// Yes: it has a request number, so that it takes effect once, or a second execution does no harm.
    Idempotent,
    /// No: it would take effect twice, or be refused because of its own first effect.
    NotRepeatable,
}

/// An encoded call.
#[derive(Clone, Debug)]
pub struct Call {
    /// The path.
    pub path: &'static str,
    /// The encoded arguments.
    pub body: Vec<u8>,
    /// Whether it may be repeated.
    pub repeat: RetrySafety,
}

/// Sends encoded calls to a metadata server.
pub trait Transport: Send + Sync + 'static {
    /// Sends a call, and returns the encoded answer. `Unavailable` if there is none. Implementations may also return an
    /// error of the service as `Err`.
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>>;

    /// Whether `send` itself repeats calls while no server answers them: see [`MetadataService::repeats_calls`].
    fn repeats_calls(&self) -> bool {
        false
    }
}

/// For whom a call was made, as its body says beside the arguments. Earlier builds do not say it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct CallOrigins {
    /// One for all that the call wants, or one for each thing. `None`: it is not known.
    #[serde(default)]
    pub asked_by: Vec<Option<RequestOrigin>>,
}

/// The services behind a transport.
#[derive(Debug)]
pub struct RemoteServices<C>(pub C);

fn ask<T: DeserializeOwned + Send>(transport: &dyn Transport, call: Call) -> MetadataFuture<'_, T> {
    Box::pin(async move {
        let answer = transport.send(call).await?;
        let decoded: Result<Result<T, MetadataError>, DecodeError> = codec::decode(&answer);
        decoded.unwrap_or_else(|error| {
            // A server of another build may have executed the call.
            let text = format!("the answer cannot be read: {error}");
            Err(MetadataError::Unavailable(text))
        })
    })
}

/// The encoded answer to a call, or why its arguments cannot be decoded. `None` if there is no such call.
pub type DispatchResult<'a> = Option<Result<BoxFuture<'a, Vec<u8>>, DecodeError>>;

/// The error in an encoded answer, if it has one.
pub fn response_error(answer: &[u8]) -> Option<MetadataError> {
    let decoded: Result<Result<IgnoredAny, MetadataError>, _> = codec::decode(answer);
    decoded.ok()?.err()
}

/// Says in words what calls to a service ask for.
pub trait DescribeCall {
    /// The arguments of a call, without secrets: `id: "AKIA", state: Disabled`. `None` if they cannot be decoded.
    fn describe(name: &str, body: &[u8]) -> Option<String>;
}

macro_rules! calls {
    ($service:ident $({$($method:tt)*})?, $answer:ident, $calls:ident, $prefix:literal;
     $($repeat:ident $name:ident($($argument:ident: $type:ty),*) -> $output:ty;)*) => {
        impl<C: Transport> $service for RemoteServices<C> {
            $($($method)*)?
            $(fn $name(&self, $($argument: $type),*) -> MetadataFuture<'_, $output> {
                #[derive(Serialize)]
                struct Arguments {
                    $($argument: $type,)*
                    #[serde(skip_serializing_if = "Origins::is_unknown")]
                    asked_by: Origins,
                }
                // This function is not generic, so it is compiled once and not for each transport.
                fn send(transport: &dyn Transport, arguments: Arguments) -> MetadataFuture<'_, $output> {
                    ask(transport, Call {
                        path: concat!($prefix, stringify!($name)),
                        body: codec::encode(&arguments),
                        repeat: RetrySafety::$repeat,
                    })
                }
                send(&self.0, Arguments { $($argument,)* asked_by: Origins::current() })
            })*
        }

        /// Answers the call with this body. `name` is its path without the prefix.
        pub fn $answer<'a>(service: &'a dyn $service, name: &str, body: &[u8]) -> DispatchResult<'a> {
            match name {
                $(stringify!($name) => {
                    #[derive(Deserialize)]
                    struct Arguments {
                        $($argument: $type),*
                    }
                    Some(codec::decode(body).map(|Arguments { $($argument),* }| {
                        let answer = service.$name($($argument),*);
                        let encoded = async move { codec::encode(&answer.await) };
                        Box::pin(encoded) as BoxFuture<'a, Vec<u8>>
                    }))
                })*
                _ => None,
            }
        }

        impl DescribeCall for dyn $service {
            fn describe(name: &str, body: &[u8]) -> Option<String> {
                let mut text = Vec::<String>::new();
                match name {
                    $(stringify!($name) => {
                        #[derive(Deserialize)]
                        struct Arguments {
                            $($argument: $type),*
                        }
                        let Arguments { $($argument),* } = codec::decode(body).ok()?;
                        $(text.push(format!(concat!(stringify!($argument), ": {:?}"), $argument));)*
                    })*
                    _ => return None,
                }
                Some(text.join(", "))
            }
        }

        const $calls: &[(&str, RetrySafety)] =
            &[$((concat!($prefix, stringify!($name)), RetrySafety::$repeat)),*];
    };
}

calls! {
    MetadataService {
        fn repeats_calls(&self) -> bool {
            self.0.repeats_calls()
        }
    }, answer_metadata, METADATA_CALLS, "/metadata/";
    Idempotent open_session(gateway: NodeId) -> Session;
    Idempotent renew_session(session: SessionId) -> Session;
    Idempotent open_lease(session: SessionId) -> WriteLease;
    Idempotent close_lease(session: SessionId, lease: LeaseId) -> ();
    Idempotent issue_blobs(session: SessionId, bucket: BucketId, count: u32) -> Vec<IssuedBlob>;
    ReadOnly group_table(known: u64) -> Option<GroupTable>;
    Idempotent create_bucket(request: CreateBucket) -> Bucket;
    Idempotent delete_bucket(request: DeleteBucket) -> ();
    ReadOnly bucket(name: BucketName) -> Bucket;
    ReadOnly buckets_named(name: BucketName) -> Vec<Bucket>;
    ReadOnly buckets() -> Vec<Bucket>;
    ReadOnly fits(request: QuotaCheck) -> ();
    Idempotent commit_object(request: CommitObject) -> WallTime;
    Idempotent delete_object(request: DeleteObject) -> ();
    ReadOnly lookup(request: Lookup) -> LocatedObject;
    ReadOnly lookups(requests: Vec<Lookup>) -> Vec<Result<LocatedObject, MetadataError>>;
    ReadOnly list(request: ListObjects) -> ListPage;
    Idempotent set_tags(request: SetTags) -> ();
    ReadOnly tags(bucket: BucketId, key: ObjectKey) -> Tags;
    Idempotent set_bucket_tags(request: SetBucketTags) -> ();
    ReadOnly bucket_tags(bucket: BucketId) -> Option<Tags>;
    Idempotent create_upload(request: CreateUpload) -> WallTime;
    Idempotent commit_part(request: CommitPart) -> WallTime;
    ReadOnly list_parts(request: ListParts) -> PartPage;
    Idempotent complete_upload(request: CompleteUpload) -> WallTime;
    Idempotent abort_upload(request: AbortUpload) -> ();
    ReadOnly list_uploads(request: ListUploads) -> UploadPage;
    Idempotent copy_object(request: CopyObject) -> WallTime;
    Idempotent copy_part(request: CopyPart) -> WallTime;
    Idempotent set_versioning(request: SetVersioning) -> ();
    ReadOnly lookup_version(request: Lookup, version: Option<ObjectVersion>) -> LocatedVersion;
    Idempotent delete_version(request: DeleteObject, version: Option<ObjectVersion>, marker: VersionId) -> DeletedObject;
    ReadOnly list_versions(request: ListVersions) -> VersionPage;
    Idempotent set_version_tags(request: SetTags, version: Option<ObjectVersion>) -> Option<ObjectVersion>;
    ReadOnly version_tags(bucket: BucketId, key: ObjectKey, version: Option<ObjectVersion>) -> VersionTags;
    ReadOnly object_guards(bucket: BucketId, key: ObjectKey, version: Option<ObjectVersion>) -> Option<ObjectGuards>;
    Idempotent set_bucket_setting(request: SetBucketSetting) -> ();
    ReadOnly bucket_setting(bucket: BucketId, kind: BucketSetting) -> Option<String>;
    ReadOnly named_key(bucket: BucketId, name: String) -> NamedKey;
    Idempotent create_locked_bucket(request: CreateBucket) -> Bucket;
    Idempotent set_bucket_lock(request: SetBucketLock) -> ();
    Idempotent set_object_lock(request: SetObjectLock, version: Option<ObjectVersion>) -> ();
    Idempotent delete_governed_version(request: DeleteObject, version: ObjectVersion) -> DeletedObject;
    Idempotent set_object_acl(request: SetObjectAcl, version: Option<ObjectVersion>) -> Option<ObjectVersion>;
    Idempotent raise_label(bucket: BucketId, from: Label, to: Label) -> ();
    Idempotent release_bucket(bucket: BucketId) -> ();
    Idempotent name_dataset(request: NameDataset) -> Dataset;
    Idempotent drop_dataset(request: DropDataset) -> ();
    ReadOnly datasets(bucket: BucketId) -> Vec<Dataset>;
    ReadOnly signed_list(dataset: BucketId, after: Option<String>) -> String;
    ReadOnly bucket_report(request: BucketReport) -> BucketReportPage;
    ReadOnly feature_level() -> u32;
}

calls! {
    AccountService, answer_accounts, ACCOUNTS_CALLS, "/accounts/";
    NotRepeatable add_user(name: String, tenant: TenantId) -> User;
    ReadOnly users() -> Vec<User>;
    NotRepeatable remove_user(name: String) -> ();
    NotRepeatable add_key(new: NewAccessKey) -> Credential;
    NotRepeatable add_own_key(of: String) -> Credential;
    ReadOnly keys(user: Option<String>) -> Vec<AccessKeyInfo>;
    Idempotent set_key_state(id: String, state: AccessKeyState) -> ();
    NotRepeatable remove_key(id: String) -> ();
    ReadOnly credential(id: String) -> Option<Credential>;
    NotRepeatable add_named_key(new: NewNamedKey) -> ();
    ReadOnly named_keys() -> Vec<NamedKeyInfo>;
    Idempotent change_named_key(name: String, change: NamedKeyChange) -> ();
    ReadOnly named_key_uses(name: String, after: Option<(BucketId, ObjectKey)>) -> NamedKeyUses;
    NotRepeatable change_policies(change: PolicyChange) -> ();
    ReadOnly groups() -> Vec<UserGroup>;
    ReadOnly policies(holder: PolicyHolder) -> Vec<HeldPolicy>;
    ReadOnly roles(name: Option<String>) -> Vec<Role>;
    // A session is stored nowhere, so a repeated call only makes another one.
    ReadOnly issue_session(new: NewSession) -> IssuedSession;
    ReadOnly session(key: String, token: AccessKeySecret) -> FoundSession;
    ReadOnly label_names() -> Vec<LabelEntry>;
    ReadOnly note_refused(requests: Vec<RefusedRequest>, more: u64) -> ();
}

calls! {
    UsageService, answer_usages, USAGES_CALLS, "/usages/";
    ReadOnly bucket_usages(name: Option<BucketName>) -> Vec<BucketUsage>;
    ReadOnly tenant_usages() -> Vec<TenantUsage>;
    Idempotent set_quota(holder: QuotaHolder, change: QuotaChange) -> Quota;
    Idempotent rotate_key(bucket: BucketId, from: u32) -> BucketKeyVersions;
}

calls! {
    UpkeepService, answer_upkeep, UPKEEP_CALLS, "/upkeep/";
    ReadOnly table(known: u64) -> Option<GroupTable>;
    ReadOnly deletes(disk: DiskId, after: Option<RunSlot>) -> Vec<DeleteTask>;
    Idempotent deleted(disk: DiskId, done: Vec<RunSlot>) -> ();
    // Not `ReadOnly`, like `health`: only the leader has counted the tasks.
    Idempotent repairs(disk: DiskId, after: Option<RunSlot>) -> Vec<RepairTask>;
    Idempotent repaired(disk: DiskId, done: Vec<CompletedRepair>) -> ();
    // Not `ReadOnly`: the leader remembers this, `moved` and `note_disks` in memory.
    Idempotent moves(disk: DiskId, room: u32) -> Vec<MoveTask>;
    Idempotent moved(disk: DiskId, done: MoveTask) -> ();
    Idempotent note_disks(notes: Vec<DiskCapacityReport>) -> ();
    Idempotent report_bad(disk: DiskId, shards: Vec<ShardKey>) -> ();
    ReadOnly covered(group: GroupId, from: ChunkId) -> ChunkCoverage;
    Idempotent health(away: Vec<DiskId>) -> ClusterHealth;
    Idempotent reserve_disk_id() -> DiskId;
    Idempotent admit_disk(disk: Disk) -> ();
    Idempotent replace_disk(lost: DiskId, new: Disk) -> ();
    ReadOnly successor(lost: DiskId) -> Option<DiskId>;
    // Not `ReadOnly`: the versions of each leader are its own.
    Idempotent access(known: Option<u64>) -> Option<SealedAccess>;
}

calls! {
    AdminService, answer_members, MEMBERS_CALLS, "/members/";
    Idempotent members() -> Vec<MetadataMember>;
    Idempotent add_member(node: NodeId) -> AddMemberProgress;
    Idempotent remove_member(node: NodeId) -> ();
    Idempotent transfer(from: NodeId, to: Option<NodeId>) -> NodeId;
    Idempotent servers() -> Vec<ServerInfo>;
    Idempotent remove_server(node: NodeId) -> ();
    Idempotent learnt_keys(gateway: NodeId) -> Vec<AccessKeyInfo>;
    Idempotent revoke_server(node: NodeId) -> ();
    Idempotent let_in(nodes: Vec<NodeId>) -> ();
    Idempotent set_rack(node: NodeId, rack: Option<String>) -> ();
    // Not `ReadOnly`: only the leader knows which disks are unavailable.
    Idempotent unreadable(without: Option<NodeId>, after: Option<(BucketId, ObjectKey)>) -> UnreadablePage;
    Idempotent adopt_disk(disk: DiskId, node: NodeId) -> ();
    NotRepeatable create_token(role: ServerRole, seconds: u64) -> NewToken;
    NotRepeatable create_gateway_token(label: Label, seconds: u64) -> NewToken;
    Idempotent tokens() -> Vec<TokenInfo>;
    Idempotent remove_token(number: u64) -> ();
    Idempotent create_groups(profile: Option<Profile>) -> u64;
    Idempotent audit() -> AuditReport;
    Idempotent levels() -> FeatureLevels;
    Idempotent raise_level(to: Option<u32>) -> FeatureLevels;
    NotRepeatable begin_backup(name: String) -> NodeId;
    Idempotent backed_up(by: NodeId, name: String) -> BackupProgress;
    NotRepeatable backup(name: String) -> BackupInfo;
    Idempotent held() -> Option<DeletionHold>;
    Idempotent release() -> ();
    Idempotent drain_disk(disk: DiskId, drain: bool) -> ();
    Idempotent remove_disk(disk: DiskId) -> ();
    Idempotent balance(on: bool) -> ();
    Idempotent slots() -> SlotDistribution;
    Idempotent operators() -> Vec<CertificateInfo>;
    Idempotent withdraw_operator(role: CertificateRole, number: u64) -> ();
}

calls! {
    DowntimeService, answer_downtimes, DOWNTIMES_CALLS, "/members/downtimes/";
    Idempotent cluster_time() -> ClusterTime;
    NotRepeatable propose_downtime(length_ms: u64, reason: String) -> u64;
    Idempotent approve_downtime(number: u64) -> ();
}

calls! {
    Approvals, answer_approvals, APPROVALS_CALLS, "/members/approvals/";
    Idempotent key_rule() -> KeyRule;
    Idempotent require_two_operators() -> ();
    NotRepeatable request_approval(subject: ApprovalSubject) -> u64;
    Idempotent approve_request(number: u64) -> bool;
}

calls! {
    LabelNames, answer_labels, LABELS_CALLS, "/members/labels/";
    Idempotent labels() -> Vec<LabelEntry>;
    Idempotent review_labels(entries: Vec<LabelEntry>) -> Vec<GuardedChange>;
    Idempotent load_labels(entries: Vec<LabelEntry>) -> LabelLoad;
    Idempotent relabel(change: Relabel) -> Relabelled;
}

calls! {
    Destructions, answer_destructions, DESTRUCTIONS_CALLS, "/members/destructions/";
    Idempotent destroy(reason: String, after_ms: u64, targets: Vec<DestructionTarget>) -> DestructionRequest;
    Idempotent plan_deletion(target: DestructionTarget, after_ms: u64, from: Option<PlanPosition>) -> DeletionPlan;
    Idempotent find_copies(target: DestructionTarget, from: Option<CopyPosition>) -> CopyPage;
    Idempotent destructions() -> Vec<Destruction>;
    Idempotent cancel_destruction(number: u64) -> ();
    Idempotent destruction_receipt(number: u64) -> String;
}

calls! {
    Recovery, answer_recovery, RECOVERY_CALLS, "/members/recovery/";
    Idempotent recovery_status() -> RecoveryStatus;
    Idempotent confirm_recovery_key(key: RecoveryPublicKey) -> bool;
    Idempotent confirm_key_files(proof: KeyFilesProof) -> ();
    Idempotent release_restored_bucket(bucket: BucketId) -> ();
}

calls! {
    AuditTrails, answer_trails, TRAILS_CALLS, "/members/trails/";
    Idempotent trail(from: Option<TrailPosition>) -> TrailPage;
    Idempotent trail_anchors() -> Vec<TrailAnchor>;
}

calls! {
    EnrolmentService, answer_enrolment, ENROLMENT_CALLS, "/enrolment/";
    Idempotent enrol(request: EnrolRequest) -> EnrolResponse;
    Idempotent renew(request: Vec<u8>, names: Vec<String>) -> String;
    Idempotent note(certificate: Vec<u8>, made: bool) -> ();
}

/// The paths of all calls, and whether each may be repeated.
pub fn calls() -> impl Iterator<Item = (&'static str, RetrySafety)> {
    let services = [
        METADATA_CALLS,
        ACCOUNTS_CALLS,
        USAGES_CALLS,
        UPKEEP_CALLS,
        MEMBERS_CALLS,
        DOWNTIMES_CALLS,
        APPROVALS_CALLS,
        LABELS_CALLS,
        DESTRUCTIONS_CALLS,
        RECOVERY_CALLS,
        TRAILS_CALLS,
        ENROLMENT_CALLS,
    ];
    services.into_iter().flatten().copied()
}

/// Whether any server may answer calls with this path.
pub fn is_read_only(path: &str) -> bool {
    calls().any(|call| call == (path, RetrySafety::ReadOnly))
}
