//! What applying a proposal answers. The same state and the same proposal give the same reply on every server. A
//! refusal is a reply too, and means that nothing changed.
//!
//! Replies to numbered requests are stored until their session confirms them, so their encoding has to stay stable, as
//! that of commands.

use messages::accounts::{AccessKeyInfo, User};
use messages::admin::ServerRole;
use messages::labels::MAX_REASON;
use messages::metadata::{
    Bucket, Dataset, DeletedObject, MetadataError, ObjectVersion, Session, WallTime, WriteLease,
};
use messages::policies::PolicyRefusal;
use messages::usage::{ExceededQuota, Quota};
use serde::{Deserialize, Serialize};
use std::fmt;
use types::Label;
use types::id::{ChunkId, DiskId, NodeId};
use types::placement::Epoch;

/// How often a bucket may get another label.
pub const MAX_EARLIER_LABELS: usize = 100;

/// Days for which every record is kept.
pub const MIN_TRAIL_DAYS: u64 = types::cluster_settings::MIN_AUDIT_DAYS;

/// Most data set versions of one bucket.
pub const MAX_DATASETS: u32 = 1000;

/// What applying a proposal answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// Done, without more to say.
    Done,
    /// Cluster time, in milliseconds.
    Time {
        /// The time now.
        now_ms: u64,
    },
    /// A server's new id.
    Node(NodeId),
    /// A disk's new id.
    Disk(DiskId),
    /// Consecutive ids of the requested kind.
    Ids {
        /// The first id, all 64 bits.
        first: u64,
        /// How many.
        count: u32,
    },
    Session(Session),
    Lease(WriteLease),
    Bucket(Bucket),
    /// When the version became visible.
    Committed {
        /// The proposer's wall clock.
        modified: WallTime,
    },
    User(User),
    Key(AccessKeyInfo),
    /// A token's number.
    Token(u64),
    /// A server has joined.
    Enrolled {
        node: NodeId,
        /// What it is for.
        role: ServerRole,
        /// Only for gateways: the highest label up to which it gets keys. `None`: every label.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        label: Option<Label>,
    },
    /// A walk has gone as far as one command may.
    Walked {
        /// Where to go on. `None`: nothing is left.
        next: Option<ChunkId>,
    },
    /// A quota, as it is now.
    Quota(Quota),
    /// What was deleted, in a bucket that keeps versions or kept some.
    Deleted(DeletedObject),
    /// The version that was changed, in such a bucket.
    Version(ObjectVersion),
    /// A version of a data set.
    Dataset(Dataset),
    /// Nothing was done.
    Refused(Refusal),
    /// A reply for each command of a batch.
    Batch(Vec<Reply>),
}

impl Reply {
    /// The reply, unless it is a refusal.
    ///
    /// # Errors
    /// When nothing was done.
    pub fn into_result(self) -> Result<Self, MetadataError> {
        match self {
            Self::Refused(refusal) => Err(refusal.into()),
            reply => Ok(reply),
        }
    }
}

/// Why nothing was done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Refusal {
    /// Another tick came first. The caller measures again from the new time.
    #[error("cluster time has moved on: it is {now_ms} ms")]
    TimeMoved {
        /// Cluster time.
        now_ms: u64,
    },
    /// An id was used before, or was never reserved.
    #[error("the id is in use or was not reserved")]
    IdNotReserved,
    /// A group names a disk that was not admitted, or twice.
    #[error("the group is malformed, or names a disk that was not admitted")]
    BadGroup,
    /// Another server has used the token, or it was withdrawn, or has expired.
    #[error("the token is not valid")]
    TokenInvalid,
    /// There are too many tokens that have not expired.
    #[error("too many tokens have not expired yet")]
    TooManyTokens,
    /// No server has this id.
    #[error("no such server")]
    NoSuchServer,
    /// The certificate was withdrawn, or was not registered while that was possible.
    #[error("the certificate is not admitted: it was withdrawn, or the cluster does not know it")]
    NotAdmitted,
    /// This version of the bucket's key exists.
    #[error("this version of the bucket's key exists")]
    KekExists,
    /// The 48 bits of an id have run out.
    #[error("ids have run out")]
    IdsExhausted,
    /// The command is larger than commands may be.
    #[error("the command is too large")]
    TooLarge,
    /// The session has expired or never was.
    #[error("the session has expired")]
    SessionExpired,
    /// The gateway has confirmed the answer to this request before, so it is no longer stored.
    #[error("the request was answered before, and its answer forgotten")]
    AnswerForgotten,
    /// The request's number is too far ahead of the oldest unanswered one.
    #[error("too many requests are unanswered")]
    TooManyUnanswered,
    /// Another request had this number.
    #[error("the request's number was used for another request")]
    NumberUsed,
    #[error("no such bucket")]
    NoSuchBucket,
    /// The name is taken.
    #[error("the bucket exists")]
    BucketExists {
        /// The bucket's owner.
        owner: String,
    },
    /// It holds objects.
    #[error("the bucket is not empty")]
    BucketNotEmpty,
    /// The session holds as many leases as it may. It has to return one, or wait.
    #[error("the session holds too many write leases")]
    TooManyLeases,
    /// The lease is another session's, has ended, or does not cover the run.
    #[error("the write lease does not cover the run")]
    LeaseInvalid,
    /// A chunk id of the run was committed before, or occurs twice in this commit.
    #[error("the run overlaps one that is committed")]
    RunOverlaps,
    /// The runs do not cover the blob exactly, or name slots that do not exist.
    #[error("the runs do not cover the blob")]
    BadRuns,
    /// The namespace does not know the group, or the group has another profile.
    #[error("the group is not known under this profile")]
    UnknownGroup,
    /// The group has not reached the acknowledged epoch yet.
    #[error("the acknowledged epoch is ahead of the group's {current:?}")]
    EpochAhead {
        /// The group's epoch.
        current: Epoch,
    },
    /// So many slots were closed or moved since the run was acknowledged that one of its chunks might have fewer than k
    /// shards.
    #[error("too few of the run's shards are where they were acknowledged")]
    TooFewRemain,
    /// An epoch can only rise.
    #[error("the epoch is not above the group's {current:?}")]
    EpochNotRaised {
        /// The group's epoch.
        current: Epoch,
    },
    #[error("the data key's wrap has expired")]
    WrapExpired,
    /// The bucket's key of that version is retired or unknown.
    #[error("this version of the bucket's key is retired")]
    KekRetired,
    /// Too many versions of the bucket's key are still accepted, since wraps under the oldest have not expired.
    #[error("the bucket's key was replaced too often lately: try again in a few hours")]
    TooManyKeks,
    /// The version id is in use.
    #[error("the version id is in use")]
    VersionExists,
    /// The blob was committed before, or its id was never issued.
    #[error("the blob was committed before, or never issued")]
    BlobNotFresh,
    /// The inline bytes are not one sealed segment of the object's length.
    #[error("the inline bytes are not one sealed segment")]
    BadInline,
    /// The key shows another version than the command expects. This answer is not stored: the caller looks again, and
    /// may propose the same request again.
    #[error("the object's current version is not the expected one")]
    HeadMoved,
    /// The bucket is not as the fence of the commit says.
    #[error("the bucket has changed since the gateway saw it")]
    BucketChanged,
    #[error("no such object")]
    NoSuchObject,
    /// No such upload: it never existed, or was completed or aborted.
    #[error("no such upload")]
    NoSuchUpload,
    /// A part is missing, or was uploaded again since the caller looked at it.
    #[error("a part is not as it was")]
    PartChanged,
    /// The part numbers do not rise, there are no parts or too many, or a part other than the last is empty. Or there
    /// is not exactly one MAC for each row of the manifest.
    #[error("the parts make no object")]
    BadParts,
    /// The source is no longer the current version, or its blobs are dead.
    #[error("the copied version is not the current one")]
    SourceChanged,
    /// The source has another label, or its pieces are too small or too many.
    #[error("the bytes may not be shared by reference")]
    NotShareable,
    /// The command does not bring exactly one wrap for each copied piece.
    #[error("the wraps are not those of the copied pieces")]
    BadCopy,
    /// The user name is taken.
    #[error("the user exists")]
    UserExists,
    #[error("no such user")]
    NoSuchUser,
    /// The user has access keys.
    #[error("the user has access keys")]
    UserInUse,
    /// The access key's id is in use, or was once.
    #[error("the access key's id is in use, or was")]
    KeyExists,
    /// No such access key.
    #[error("no such access key")]
    NoSuchKey,
    /// The name of the named key is in use, or was once.
    #[error("the named key exists, or a removed one had its name")]
    NamedKeyExists,
    #[error("no such named key")]
    NoSuchNamedKey,
    /// The waiting period of the named key is not over, or its removal was cancelled.
    #[error("the named key is not due to be removed")]
    NamedKeyNotDue,
    /// The bucket has another owner than the command says.
    #[error("the bucket has another owner")]
    OwnerChanged,
    /// No disk with this id was admitted.
    #[error("no such disk")]
    NoSuchDisk,
    /// The disk was admitted before, has slots, or was lost; or the lost disk has another replacement.
    #[error("the disk is in use, or was")]
    DiskInUse,
    /// Objects have shards on the server's disks.
    #[error("the server's disks have slots")]
    ServerInUse,
    /// A replacement must have the class of the lost disk.
    #[error("the disk is of another class than the lost one")]
    OtherClass,
    /// The metadata was restored from a backup, and no operator has released deletions since.
    #[error("deletions are held since the metadata was restored from a backup")]
    DeletionsHeld,
    /// The command needs a higher feature level.
    #[error(
        "the cluster's feature level is too low for this: raise it, once every server runs this build"
    )]
    LevelTooLow,
    /// The group has changed since the swap was decided. The caller looks again.
    #[error("the group has changed since the swap was decided")]
    GroupChanged,
    /// A quota leaves no room for the change.
    #[error("{0} is exceeded")]
    QuotaExceeded(ExceededQuota),
    /// Usage is not kept yet, so there are no quotas.
    #[error("usage is not kept yet")]
    UsageNotKept,
    /// The downtime is too short or too long, or its reason is missing or too long.
    #[error(
        "a minute to 30 days can be added at once, for a reason in one line of at most {} bytes",
        messages::downtime::MAX_REASON
    )]
    BadDowntime,
    /// The proposal never existed, was replaced, or has expired.
    #[error("no proposal with this number waits for approval")]
    NoSuchDowntime,
    /// The operator who proposed it cannot approve it.
    #[error("who has proposed it cannot approve it: another operator must")]
    OwnDowntime,
    /// Two operators have to approve this key.
    #[error("{}", not_approved(user, label))]
    NotApproved {
        /// The name of the key's user.
        user: String,
        /// The key's label.
        label: Label,
    },
    /// The request never existed, or has expired.
    #[error(
        "there is no such request for approval, or it is more than a day old: ask for it again"
    )]
    NoSuchRequest,
    /// The bucket keeps versions, or kept some. The caller looks the bucket up again.
    #[error("the bucket keeps versions now")]
    VersioningChanged,
    /// A bucket that has kept versions can only stop to keep new ones.
    #[error("a bucket that keeps versions can suspend that, but never undo it")]
    StaysVersioned,
    /// Too many requests have not expired yet, used ones included.
    #[error("too many approvals were asked for within a day: try again later")]
    TooManyRequests,
    /// The bucket's lifecycle rules are others than the command went by. The leader reads them again.
    #[error("the lifecycle rules have changed")]
    RulesChanged,
    /// The bucket has no object lock.
    #[error("the bucket has no object lock")]
    BucketNotLockable,
    /// A bucket with an object lock keeps versions.
    #[error("a bucket with an object lock keeps versions")]
    LockNeedsVersions,
    /// The version is locked. This answer is not stored, since time changes it.
    #[error("the version is locked")]
    VersionLocked {
        /// How much running time is left of its retention. `None`: it has a legal hold.
        left_ms: Option<u64>,
    },
    /// A retention of new versions lasts from a day to 100 years.
    #[error("a default retention lasts from a day to 100 years")]
    BadRetention,
    /// The bucket has versions of data sets.
    #[error("the bucket has versions of data sets")]
    BucketHasDatasets,
    /// The bucket has as many data set versions as it may.
    #[error("the bucket has too many versions of data sets")]
    TooManyDatasets,
    /// Only versions of data sets may have such a name, or it would be too long.
    #[error("the name is one of a data set version, or too long for one")]
    NameReserved,
    /// The bucket has another label than the command says.
    #[error("the bucket got another label meanwhile: look again")]
    LabelChanged,
    /// The bucket got another label too often.
    #[error(
        "a bucket can get another label {MAX_EARLIER_LABELS} times: copy its objects to a new one"
    )]
    TooManyLabels,
    /// Others may read the bucket by its new label, and nobody said why.
    #[error(
        "others may read the bucket then, so give a reason: one line of at most {MAX_REASON} bytes"
    )]
    BadReason,
    /// It never existed, was cancelled, is done, or has not reached this step.
    #[error("no destruction with this number is at this step")]
    NoSuchDestruction,
    /// There is one at a time.
    #[error("another destruction is not done yet")]
    DestructionRuns,
    /// It has no reason, or its waiting time is too long.
    #[error(
        "a destruction needs a reason in one line of at most {} bytes, and begins within 30 days",
        messages::destruction::MAX_REASON
    )]
    BadDestruction,
    /// Rows are left under an earlier ring key.
    #[error("something is still sealed under earlier ring keys")]
    StillSealed,
    /// A recovery key is used for one period only.
    #[error("this recovery key was replaced before, and opens earlier backups: make a new one")]
    RecoveryKeyRetired,
    /// Records are kept for a while, whoever wants them gone.
    #[error(
        "records of the audit trail are kept for audit_days, and at least {MIN_TRAIL_DAYS} days"
    )]
    TrailTooYoung,
    /// The name of a rack is too long, or has control characters.
    #[error("the name of a rack is one line of up to 64 bytes")]
    BadRack,
    #[error("{}", types::server_names::SERVER_NAME_RULE)]
    BadServerName,
    #[error("there is no such setting, or it cannot have this value")]
    BadClusterSetting,
    #[error("{}", messages::shares::ShareOutOfRange)]
    BadShare,
    /// There are too many names of labels, those included that numbers in use had before.
    #[error("there are too many names of labels, or too many names in use were changed")]
    TooManyLabelNames,
    /// A change of groups or policies is not allowed.
    #[error(transparent)]
    Policy(PolicyRefusal),
    #[error("{0}")]
    Transfer(TransferRefusal),
}

/// Why a step of a transfer or an erasure was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TransferRefusal {
    #[error("there is no such site; `strongroom site ls` lists them")]
    NoSuchSite,
    #[error(
        "there are too many sites, this cluster is known under another name, or the name is another cluster's"
    )]
    BadSite,
    #[error(
        "the site has no pair for the bucket's label; two operators add one with `strongroom site add`"
    )]
    LabelNotPaired,
    #[error(
        "two operators have to approve this export at the bucket's present label; each runs `strongroom site approve`"
    )]
    NotApproved,
    #[error(
        "two operators have to approve replication at the bucket's present label; each runs `strongroom site approve --replicate`"
    )]
    NotReplicated,
    #[error(
        "the bucket is a mirror of another site's bucket, and is read-only until `strongroom dataset promote`"
    )]
    IsMirror,
    #[error("the mirror shows or needs this version; `strongroom dataset promote` ends that")]
    VersionInUse,
    #[error(
        "the bucket has objects or versions of its own; take an empty one, or run `strongroom dataset demote`"
    )]
    NotEmpty,
    #[error(
        "the bucket mirrors another bucket; take an empty one. To follow a promoted site, run `strongroom dataset promote` and `demote` at the mirror"
    )]
    OtherSource,
    #[error("another operator has sent a list meanwhile; run the command again")]
    OtherList,
    #[error(
        "the bucket's label does not cover the one that the sites have paired with the sender's; a new bucket needs an access key with that label, and a mirror `strongroom bucket relabel`"
    )]
    LabelTooLow,
    #[error(
        "transfer {0} of that bucket has arrived in this cluster already, perhaps in another bucket, and this one is no newer"
    )]
    Outdated(u64),
    #[error(
        "the transfer is a difference from v{0}, which this bucket does not have; import that first"
    )]
    BaseMissing(u32),
    #[error("the bucket has a version v{0} already")]
    VersionExists(u32),
    #[error("the mirror has gone on to another step meanwhile; run the command again")]
    TurnOver,
    #[error("the mirror is being made writable; finish that with `strongroom dataset promote`")]
    Promoting,
    #[error(
        "the shard has to be written without the member; somebody who may read and write it runs `strongroom dataset redact`"
    )]
    AwaitsRewrite,
    #[error(
        "no destruction waits for this version of the object, or it has changed meanwhile; run the command again"
    )]
    NotDue,
    #[error(
        "objects keep the dates and ETags of another store only with an operator's consent: `strongroom bucket carry-over`"
    )]
    NoConsent,
    #[error(
        "this erasure names a key and no object versions, so it would destroy whatever that key has had; cancel it, and begin it again with this release at feature level 9"
    )]
    Inexact,
    #[error(
        "the sender was restored from a backup, and has forgotten transfer {0}, which the mirror shows. To fetch the newer data home, run `strongroom dataset promote` at the mirror and `strongroom dataset demote` at the sender, and send in the other direction. To give that data up, add --go-back once"
    )]
    SenderBehind(u64),
    #[error(
        "the mirror keeps this state for the time that `strongroom site add --keep` has set; only two operators remove it earlier, with `strongroom destroy begin --dataset`"
    )]
    StateKept,
    #[error("the bucket keeps no state from that time")]
    NoSuchState,
    #[error(
        "a destruction is going to remove this version, and what a mirror or a replication keeps of it"
    )]
    AwaitsDestruction,
    #[error(
        "the bucket has mirrored another bucket of that site. If this one shall replace its objects, add --go-back once"
    )]
    FormerSource,
    #[error(
        "the sender's bucket lacks transfer {0}, for which its site has signed a receipt: it was restored from a backup, or is another bucket. So the demoted bucket would lose more than `strongroom dataset demote` has listed. To keep it as it is, run `strongroom dataset promote` on it. To replace its objects, add --go-back once; the version that `demote` has named stays"
    )]
    ReceiptForgotten(u64),
    #[error(
        "two operators have destroyed the mirror of this bucket. To take it again, two operators of the mirror's site run `strongroom site admit {0}`"
    )]
    MirrorDestroyed(u64),
    #[error(
        "two operators have destroyed this version at the mirror's site {tag}. To take it again, two operators there run `strongroom site admit {0}`",
        tag = types::reason::Reason::VersionDestroyed.tag()
    )]
    VersionDestroyed(u64),
    #[error(
        "no destroyed mirror or version is refused under the number {0}; the refusal of a transfer has the number"
    )]
    NotDestroyed(u64),
}

impl From<TransferRefusal> for MetadataError {
    fn from(refusal: TransferRefusal) -> Self {
        Self::TransferRefused(refusal.to_string())
    }
}

/// Says how an access key is approved.
pub fn not_approved(user: &str, label: impl fmt::Display) -> String {
    format!(
        "two operators have to approve an access key for {user} at {label}: each runs `strongroom key approve {user} \
         --label \"{label}\"`; then it can be made once, within a day"
    )
}

impl From<Refusal> for MetadataError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::SessionExpired => Self::SessionExpired,
            Refusal::NoSuchBucket => Self::NoSuchBucket,
            Refusal::BucketExists { owner } => Self::BucketExists { owner },
            Refusal::BucketChanged => Self::BucketChanged,
            Refusal::BucketNotEmpty => Self::BucketNotEmpty,
            Refusal::LeaseInvalid => Self::LeaseInvalid,
            Refusal::RunOverlaps => Self::RunOverlaps,
            Refusal::TooFewRemain => Self::TooFewRemain,
            Refusal::WrapExpired | Refusal::KekRetired | Refusal::BlobNotFresh => Self::WrapInvalid,
            Refusal::VersionExists => Self::VersionExists,
            Refusal::UserExists => Self::UserExists,
            Refusal::NoSuchUser => Self::NoSuchUser,
            Refusal::TokenInvalid => Self::TokenInvalid,
            Refusal::NoSuchServer => Self::NoSuchServer,
            Refusal::UserInUse => Self::UserInUse,
            Refusal::KeyExists => Self::KeyExists,
            Refusal::NoSuchKey => Self::NoSuchKey,
            Refusal::NamedKeyExists => Self::NamedKeyExists,
            Refusal::NoSuchNamedKey => Self::NoSuchNamedKey,
            Refusal::NoSuchObject => Self::NoSuchObject,
            Refusal::NoSuchUpload => Self::NoSuchUpload,
            Refusal::PartChanged => Self::PartChanged,
            Refusal::SourceChanged => Self::SourceChanged,
            Refusal::NotShareable => Self::NotShareable,
            Refusal::VersioningChanged => Self::VersioningChanged,
            Refusal::BucketHasDatasets => Self::BucketHasDatasets,
            Refusal::TooManyDatasets => Self::TooManyDatasets(MAX_DATASETS),
            Refusal::NameReserved => Self::NameReserved,
            Refusal::BucketNotLockable => Self::BucketNotLockable,
            Refusal::LockNeedsVersions => Self::LockNeedsVersions,
            Refusal::VersionLocked { .. } => Self::VersionLocked,
            Refusal::QuotaExceeded(exceeded) => Self::QuotaExceeded(exceeded),
            Refusal::Policy(refusal) => Self::PolicyRefused(refusal),
            Refusal::Transfer(refusal) => refusal.into(),
            refusal @ (Refusal::BadDowntime | Refusal::NoSuchDowntime | Refusal::OwnDowntime) => {
                Self::TimeUnchanged(refusal.to_string())
            }
            refusal @ (Refusal::NotApproved { .. }
            | Refusal::NoSuchRequest
            | Refusal::TooManyRequests) => Self::NotApproved(refusal.to_string()),
            refusal @ (Refusal::TooManyLeases | Refusal::HeadMoved | Refusal::UsageNotKept) => {
                Self::Unavailable(refusal.to_string())
            }
            refusal @ Refusal::RecoveryKeyRetired => Self::MembersUnchanged(refusal.to_string()),
            other => Self::Malformed(other.to_string()),
        }
    }
}
