//! Commands of the cluster half: disks, groups, keys, users.

use super::{DirectoryCommand, HealingCommand, PolicyCommand};
use crate::tables::{DiskContentRow, LabelWord, SealedAccount};
use bytes::Bytes;
use messages::accounts::AccessKeyState;
use messages::admin::ServerRole;
use messages::approvals::ApprovalSubject;
use messages::certificates::{CertificateRole, KeyDigest};
use messages::destruction::{DestructionTarget, ErasedBy};
use messages::events::Event;
use messages::metadata::WallTime;
use messages::named_keys::{NamedKeyChange, NewNamedKey};
use messages::recovery::RecoveryPublicKey;
use messages::shares::{ShareChange, ShareHolder};
use messages::takedown::{ListEntry, ListSummary};
use messages::trail::TrailHead;
use serde::{Deserialize, Serialize};
use types::cluster_settings::SettingValue;
use types::id::{BucketId, DiskId, GroupId, NodeId, TenantId};
use types::label_catalogue::LabelEntry;
use types::placement::{Disk, Epoch, Group, Slot};
use types::{Label, Profile, codec};

/// Commands about disks, groups, keys and users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClusterCommand {
    /// Allocates an id for a server.
    AdmitNode,
    /// Allocates an id for a disk. The disk is stamped with it before it is admitted.
    ReserveDiskId,
    /// Admits a disk under its stamped id.
    AdmitDisk { disk: Disk },
    /// Allocates consecutive group ids.
    ReserveGroupIds {
        /// How many.
        count: u32,
    },
    /// Creates groups as the planner laid them out.
    CreateGroups {
        /// New groups at epoch 1, under reserved ids, over admitted disks.
        groups: Vec<Group>,
        /// The profile whose layout these groups complete.
        #[serde(default)]
        completes: Option<Profile>,
    },
    /// Records a bucket's key. This comes before the bucket that uses it is created.
    InstallKek {
        bucket: BucketId,
        /// From 1.
        version: u32,
        /// Wrapped under the ring key.
        wrapped: Bytes,
    },
    /// Removes every version of a bucket's key. The bucket's id is retired: it was deleted, or never created.
    DestroyKeks { bucket: BucketId },
    /// Removes a retired version of a bucket's key, under which nothing is sealed any more. Needs level 5.
    DestroyKek { bucket: BucketId, version: u32 },
    /// Keeps a version of a bucket's key under another ring key. Needs level 8.
    RewrapKek {
        bucket: BucketId,
        version: u32,
        /// The same key, wrapped under the ring key in use.
        wrapped: Bytes,
    },
    /// Creates a user.
    AddUser {
        /// Unique in the cluster.
        name: String,
        /// Random.
        id: String,
        tenant: TenantId,
    },
    /// Removes a user who has no access keys and, from level 12 on, no buckets.
    RemoveUser {
        /// The user's name.
        name: String,
        /// The id of the user that was looked up. A later user may have the same name.
        id: String,
        /// The proposer has seen that the user owns no bucket with a lower id. `None`: all buckets are checked.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unchecked_from: Option<BucketId>,
    },
    /// Creates an access key.
    AddKey {
        /// Never used before, not even by a removed key.
        id: String,
        /// The name of the user it acts for.
        user: String,
        /// The id of the user that `secret` is sealed for.
        user_id: String,
        /// The label it works at.
        label: Label,
        /// Its secret, sealed under the ring key for this user, id and label.
        secret: Bytes,
    },
    /// Creates an access key with the user and the label of another one, which has asked for it. Needs level 8.
    AddOwnKey {
        /// Never used before, not even by a removed key.
        id: String,
        /// The id of the key that has asked.
        of: String,
        /// Its secret, sealed as in [`Self::AddKey`].
        secret: Bytes,
    },
    /// Disables or enables an access key.
    SetKeyState {
        /// The access key's id.
        id: String,
        /// The new state.
        state: AccessKeyState,
    },
    /// Removes an access key for good.
    RemoveKey {
        /// The access key's id.
        id: String,
    },
    /// Records that a gateway learns the secret of an access key. Needs level 7.
    LearnKey {
        /// The access key's id.
        id: String,
        gateway: NodeId,
    },
    /// Admits a disk that replaces a lost one.
    BeginReplacement {
        lost: DiskId,
        /// A disk that has never held data, with its stamped id.
        new: Disk,
    },
    /// Moves slots from a lost disk to its replacement: all of these, or none.
    SwapMembers {
        lost: DiskId,
        /// Its slots: at most [`crate::apply::MAX_SWAPS`].
        swaps: Vec<MemberSwap>,
    },
    /// Forgets a lost disk that has no slot left.
    EndReplacement { lost: DiskId },
    /// Starts or stops moving all slots of a disk to others. Needs level 6, as the four commands below.
    DrainDisk {
        disk: DiskId,
        /// Whether the slots should move.
        drain: bool,
    },
    /// Forgets a drained disk that has no slot left.
    RemoveDisk { disk: DiskId },
    /// Starts or stops moving slots from disks with many to disks with few.
    Balance {
        /// Whether slots should move.
        on: bool,
    },
    /// Stops that, and also what the cluster would spread and balance by itself, until the next start. Needs level 8.
    StopBalancing,
    /// Closes groups in which a slot is about to move to another disk.
    BeginMoves {
        /// The moves, at most [`crate::apply::MAX_MOVES`]. Those whose group has changed are skipped.
        moves: Vec<BeginMove>,
    },
    /// Opens the groups again. The slot is now on the other disk, or was not moved.
    EndMoves {
        /// The moves, as above.
        moves: Vec<EndMove>,
    },
    /// Allocates a number for a token with which one server may join.
    AddToken {
        /// What the server is for.
        role: ServerRole,
        /// How long the token is valid, in cluster time.
        lifetime_ms: u64,
        /// Only for gateways: the highest label up to which it gets keys. `None`: every label.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        label: Option<Label>,
    },
    /// Withdraws a token.
    RemoveToken { token: u64 },
    /// A server joins with a token, and gets an id. Nobody else can use the token afterwards.
    UseToken {
        token: u64,
        /// SHA-256 of the server's public key. The same server may repeat the command.
        #[serde(with = "serde_bytes")]
        key: [u8; 32],
        /// Where others can reach the server.
        address: Option<String>,
    },
    /// Removes a server from the cluster. From level 7 on its disks go with it, and the command is refused while one of
    /// them has a slot.
    RemoveNode {
        /// The server.
        node: NodeId,
        /// Removes the server whatever its disks hold. They stay, to be adopted, replaced or drained. Needs level 7.
        #[serde(default, skip_serializing_if = "codec::is_default")]
        revoked: bool,
    },
    /// Admits servers that are locked out since a restore. Needs level 7.
    LetIn {
        /// The servers.
        nodes: Vec<NodeId>,
    },
    /// Says in which rack a server stands. Needs level 7.
    SetRack {
        /// The server.
        node: NodeId,
        /// The rack. `None`: it is not known.
        rack: Option<String>,
    },
    /// Records where a server is now. Whoever had that address has none afterwards. Needs level 10.
    SetAddress { node: NodeId, address: String },
    /// Records or prolongs the label of some jobs, unless they have another one. Needs level 10.
    KeepJobLabel {
        key: String,
        label: types::Label,
        lasts_ms: u64,
    },
    /// Notes that a metadata server only answers reads, and never gets a vote. Needs level 8.
    MakeReader { node: NodeId },
    /// Assigns a disk of a removed server to another server. Needs level 7.
    AdoptDisk {
        disk: DiskId,
        /// The server that has the disk now.
        node: NodeId,
    },
    /// Registers or withdraws certificates. Needs level 7.
    Certificate(CertificateCommand),
    /// Replaces the ring key. Needs level 7.
    Ring(RingCommand),
    /// Two operators approve what one may not do alone. Needs level 7.
    Approval(ApprovalCommand),
    /// Creates, changes or removes a named key. Needs level 7.
    NamedKey(NamedKeyCommand),
    /// Changes groups of users, or policies. Needs level 7.
    Policy(PolicyCommand),
    /// Replaces all names of labels, or asks for that as one of two operators. Needs level 7.
    NameLabels {
        /// The operator's number.
        by: u64,
        /// The new entries.
        entries: Vec<LabelEntry>,
        /// What their names mean. The proposer writes them without case, since other builds may know other letters.
        words: Vec<LabelWord>,
    },
    /// Notes the end of a metadata server's audit trail. Needs level 7.
    AnchorTrail {
        /// The server.
        node: NodeId,
        /// The end of its trail.
        head: TrailHead,
    },
    /// A step of a destruction. Needs level 7.
    Destruction(DestructionCommand),
    /// Seals a row of a user again under the ring key in use, if it has not changed. Needs level 7.
    ResealAccount {
        /// The row as it was.
        was: SealedAccount,
        /// The same values, sealed again.
        now: SealedAccount,
    },
    /// A metadata server is about to remove the beginning of its audit trail. Needs level 7.
    TrimTrail {
        /// The server.
        node: NodeId,
        /// Where the trail will begin.
        begins: TrailHead,
    },
    /// Keeps the key of the files that a metadata server moves out of its audit trail. Needs level 8.
    KeepTrailKey {
        /// The server.
        node: NodeId,
        /// The key, sealed under the ring key in use.
        key: Bytes,
    },
    /// Records what operators keep for a restore. Needs level 8.
    Recovery(RecoveryCommand),
    /// Adds a key for the tokens of sessions, if one is due. Needs level 8.
    AddTokenKey {
        /// The version of the ring key in use.
        version: u32,
        /// The key, sealed under that ring key.
        secret: Bytes,
    },
    /// Changes a setting of the cluster, or asks for that as one of two operators. Needs level 8.
    SetSetting {
        by: u64,
        name: String,
        value: SettingValue,
        /// What the servers run with. The first value of the cluster is compared with it.
        in_files: Option<SettingValue>,
    },
    /// Changes a weight or ceilings. Needs level 8.
    SetShare {
        holder: ShareHolder,
        change: ShareChange,
    },
    /// Records what healing goes by. Needs level 8.
    Healing(HealingCommand),
    /// Gives a server a name, or removes its name. Needs level 8.
    NameServer { node: NodeId, name: Option<String> },
    /// Adds to the log of events. Needs level 8.
    RecordEvents {
        events: Vec<Event>,
        /// Subjects with the states that these events report. `None`: the normal state.
        states: Vec<(String, Option<String>)>,
    },
    /// Notes what disks hold. `None` forgets a disk. Needs level 8.
    NoteDiskContents {
        contents: Vec<(DiskId, Option<DiskContentRow>)>,
    },
    /// Changes a directory, or signs its people out. Needs level 9.
    Directory(DirectoryCommand),
}

/// What an operator confirms to keep for a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryCommand {
    /// The private half of a recovery key. Backups are sealed for it from now on.
    ConfirmKey {
        /// The operator's number.
        by: u64,
        /// The public half.
        key: RecoveryPublicKey,
    },
    /// Copies of a metadata server's key files.
    ConfirmKeyFiles {
        /// The version of the ring key in use, which they hold.
        ring: u32,
    },
}

/// Gives a slot of a lost disk to another disk, by compare-and-set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSwap {
    pub group: GroupId,
    /// The slot, which must be on the lost disk.
    pub slot: Slot,
    /// The group's epoch when every run was recorded as missing on the slot. The group must still have it.
    pub expects: Epoch,
    /// The group's new epoch: the one with which the namespace closed the slot.
    pub epoch: Epoch,
}

/// Begins to move a slot to another disk, by compare-and-set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginMove {
    /// The group, which must be open.
    pub group: GroupId,
    pub slot: Slot,
    /// A disk that has no slot in the group.
    pub to: DiskId,
    /// The group's epoch when the move was planned. The group must still have it.
    pub expects: Epoch,
}

/// Ends the move of a slot, by compare-and-set. If no slot of the group moves, only the epoch rises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndMove {
    pub group: GroupId,
    /// The epoch in which the group was closed for the move. The group must still have it.
    pub expects: Epoch,
    /// The group's new epoch: the one with which the namespace closed the slot.
    pub epoch: Epoch,
    /// Whether the other disk takes over the slot. Otherwise it stays where it is.
    pub taken: bool,
}

/// A change to a holder's certificates. Needs level 7.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CertificateCommand {
    /// Registers a certificate, which counts from now on.
    Note {
        /// What the certificate is for.
        role: CertificateRole,
        /// Its holder's number.
        number: u64,
        key: KeyDigest,
        /// When it expires, for display.
        expires: WallTime,
        /// How the cluster knows that it is the holder's.
        evidence: CertificateEvidence,
    },
    /// Withdraws all certificates of a holder. Only those that are registered afterwards count.
    Withdraw {
        /// What the certificates are for.
        role: CertificateRole,
        /// Their holder's number.
        number: u64,
    },
}

/// How the cluster knows that a certificate is its holder's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CertificateEvidence {
    /// A metadata server has made it.
    Made,
    /// It was made for a holder who showed an earlier certificate. That one counts until the holder uses the new one.
    Renewed {
        /// The key of the earlier certificate.
        shown: KeyDigest,
    },
    /// It was used, and is genuine.
    Used,
}

/// A step of the replacement. Needs level 7.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RingCommand {
    /// Reserves a version for a new key. No other key ever has it.
    Reserve,
    /// Puts a version in use once a majority of the metadata servers holds it. New values are sealed under it.
    Use {
        version: u32,
        /// How many metadata servers had been removed when the key was made: they do not have it.
        removed: u32,
    },
}

/// What an operator does about it. Needs level 7.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ApprovalCommand {
    /// Requires from now on that two operators approve each access key at a label other than the default one.
    RequireTwo,
    /// Asks for an approval.
    Request {
        /// The operator's number.
        by: u64,
        /// What needs the approval.
        subject: ApprovalSubject,
    },
    /// Approves what another operator has asked for.
    Approve {
        /// The operator's number.
        by: u64,
        /// The number of the request.
        number: u64,
    },
    /// An operator wants lost objects given up. It is done if two operators have, and this is one of them. Needs level 9.
    GiveUp {
        by: u64,
        /// How many objects could not be read.
        objects: u64,
    },
    /// Uses up that approval. Needs level 9.
    EndGiveUp,
}

/// A step in the life of a named key. Needs level 7.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NamedKeyCommand {
    /// Creates a key.
    Add {
        /// Its name, tenant and label.
        new: NewNamedKey,
        /// The key itself, sealed under the ring key for this name, tenant and label.
        secret: Bytes,
    },
    /// Enables or disables a key, or begins to remove it.
    Change {
        name: String,
        change: NamedKeyChange,
    },
    /// Seals a key again, if it has not changed.
    Reseal {
        name: String,
        /// How it was sealed.
        from: Bytes,
        /// The same key, sealed under the ring key in use.
        to: Bytes,
    },
    /// Removes a key whose waiting period is over.
    Destroy { name: String },
}

/// A step of a destruction of what was deleted. Needs level 7.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DestructionCommand {
    /// Asks for one, as one of two operators.
    Ask {
        /// The operator's number.
        by: u64,
        /// Why.
        reason: String,
        /// The waiting time, in milliseconds of cluster time.
        after_ms: u64,
        /// What is deleted first: sorted, and each once.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        targets: Vec<DestructionTarget>,
    },
    /// Cancels one that has not begun.
    Cancel { number: u64 },
    /// Keeps a target, with the buckets that have copies of it, in a sealed row. Needs level 8.
    SealTarget {
        number: u64,
        /// The place of the target among those of the destruction.
        index: u32,
        /// The row.
        sealed: Bytes,
    },
    /// Begins one whose waiting time is over: a new ring key becomes due.
    Begin { number: u64 },
    /// Has the metadata servers erase all ring keys but the one in use, if nothing is sealed under them any more.
    Erase { number: u64 },
    /// A metadata server has erased them.
    Erased {
        number: u64,
        /// The server.
        by: ErasedBy,
    },
    /// All of them have.
    End {
        number: u64,
        /// Disks from which the old copy of the metadata could not be removed. Needs level 9.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        uncleared: Vec<DiskId>,
    },
    /// Needs level 10.
    List(ListCommand),
}

/// The steps of a takedown list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListCommand {
    /// Appends a page. If nothing comes before it, it begins a new list.
    Add {
        before: ListSummary,
        entries: Vec<ListEntry>,
    },
    /// As [`DestructionCommand::Ask`], for the stored list.
    Ask {
        by: u64,
        reason: String,
        after_ms: u64,
        list: ListSummary,
    },
    /// Keeps the next entries, with what was found about them, in one sealed row.
    Seal {
        number: u64,
        places: std::ops::Range<u32>,
        sealed: Bytes,
    },
    /// Removes some entries of a list that is no longer needed.
    Forget,
}

/// Deletes some of what the next target of a destruction still has, after the waiting time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteTarget {
    /// The number of the destruction.
    pub number: u64,
}
