//! Planted bugs, to show that the simulation finds them. They are not in the tested code, but in the connections
//! between its parts. Most of them remove a check, or the information that a check needs.

use crate::invariant::Event;
use crate::plant_versions::a_day_early;
use crate::way::Way;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::calls::{Call, RetrySafety, Transport};
use messages::destruction::DestructionTarget;
use messages::healing::RepairOrders;
use messages::metadata::{
    CommitObject, DeleteObject, LocatedObject, MetadataError, SetObjectLock, WriteLease,
    WrittenLocation,
};
use messages::metadata_calls;
use messages::upkeep::{ChunkCoverage, ChunkRange, CompletedRepair, MoveTask, RepairTask};
use parking_lot::Mutex;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use strongroom_tests::Dice;
use types::placement::GroupTable;
use types::{ChunkId, DiskId, RequestId, SessionId, codec};

/// A bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// Disks of storage servers acknowledge syncs without syncing.
    SkippedSyncs,
    /// A lookup sometimes returns an earlier answer.
    StaleLookups,
    /// Commits do not say which shards are missing, so these are never repaired.
    UnrecordedMissing,
    /// Commits claim that their shards were acknowledged in the newest epoch. So shards in slots that moved since are
    /// not recorded as missing.
    ForgedEpochs,
    /// The orphan collection does not learn about leases.
    ForgottenLeases,
    /// The orphan collection gets runs of one moment and leases of a later one.
    TornJudgement,
    /// A repeated deletion has a new request number, so it may take effect twice.
    FreshNumbers,
    /// Readers do not learn when their lookup expires.
    EndlessReads,
    /// Damage is never reported, as if the scrub and all readers had missed it.
    SkippedDamage,
    /// Repairs write unverified data (`forged`).
    UnprovedRepairs,
    /// After a power cut, a metadata server's disk has the content that it had at the power cut before.
    RolledBackDisks,
    /// A gateway that gets no answer to a deletion is told that it succeeded.
    MadeUpAnswers,
    /// The row store of a metadata server does not remove some rows (`flaky`).
    LossyRows,
    /// The row store of a metadata server lacks a row after it was loaded (`flaky`).
    LossyLoads,
    /// Every lease begins with the first chunk id, and disks accept a second chunk with the same id.
    ReusedChunks,
    /// The metadata servers use a shorter reclaim delay than the cluster's.
    ShortDelay,
    /// Repairs are reported as done when they are only requested.
    HastyRepairs,
    /// A disk reports that it has all shards of a slot as soon as it is to take the slot over.
    HastyMoves,
    /// The same, but only while a disk is absent: its slots are given away without being rebuilt.
    HastyHealing,
    /// A disk that returns is told that disks which are away have their shards (`outage`).
    VouchingPeers,
    /// Readers get bytes whose authentication tag was not checked.
    UncheckedPlaintext,
    /// Deletions are released immediately after a restore.
    ReleasedAtOnce,
    /// An old bucket key is destroyed as soon as there is a new one.
    HastyKeys,
    /// The command that deletes a version ignores retentions in governance mode.
    IgnoredLocks,
    /// Disks are told to delete the data of a version that is not current, but that its bucket keeps.
    ReclaimedVersions,
    /// Lifecycle rules are stored with a day less.
    EarlyRules,
    /// The leader is not told of the backups, so it releases the old shards of recoded blobs (`backup`).
    ForgottenBackups,
    /// Requests for a destruction lose their targets, so it ends without deleting them.
    DroppedTargets,
    /// The commit of a streamed copy does not name its source, so an erasure cannot find the copy.
    UnrecordedCopies,
    /// The leader is told that the copy on the disks has everything, so it reclaims without waiting (`disk_copy`).
    UnawaitedCopy,
}

/// The way of one end to the metadata service, with at most one planted bug.
pub(crate) struct Planted {
    pub(crate) way: Way,
    plant: Option<Plant>,
    pub(crate) dice: Mutex<Dice>,
    /// Earlier answers to lookups.
    answers: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
    /// Runs from earlier answers.
    runs: Mutex<BTreeMap<Vec<u8>, Vec<ChunkRange>>>,
    /// How often each request number was sent.
    sent: Mutex<BTreeMap<(SessionId, u64), u64>>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Request<T> {
    pub(crate) request: T,
}

#[derive(Serialize, Deserialize)]
struct AskToDestroy {
    reason: String,
    after_ms: u64,
    targets: Vec<DestructionTarget>,
}

impl Planted {
    pub(crate) fn new(way: Way, plant: Option<Plant>, dice: Dice) -> Self {
        Self {
            way,
            plant,
            dice: Mutex::new(dice),
            answers: Mutex::default(),
            runs: Mutex::default(),
            sent: Mutex::default(),
        }
    }

    /// Sometimes a storage server carries out an old deletion late, and once more.
    async fn late_deletes(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        let body = call.body.clone();
        let answer = self.way.send(call).await?;
        let earlier = self.answers.lock().insert(body, answer.clone());
        match earlier {
            Some(earlier) if earlier != answer && self.way.fleet.wires.is_late() => Ok(earlier),
            _ => Ok(answer),
        }
    }

    async fn stale_lookup(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        let body = call.body.clone();
        let earlier = self.answers.lock().get(&body).cloned();
        if let Some(earlier) = earlier
            && self.dice.lock().below(4) == 0
        {
            return Ok(earlier);
        }
        let answer = self.way.send(call).await?;
        self.answers.lock().insert(body, answer.clone());
        Ok(answer)
    }

    async fn forged_epochs(&self, mut call: Call) -> Result<Vec<u8>, MetadataError> {
        // Slots move rarely. The longer a commit takes, the more likely a slot moves in between.
        let millis = self.dice.lock().below(5_000);
        tokio::time::sleep(Duration::from_millis(millis)).await;
        #[derive(Serialize)]
        struct Known {
            known: u64,
        }
        let table = self.way.send(Call {
            path: "/metadata/group_table",
            body: codec::encode(&Known { known: 0 }),
            repeat: RetrySafety::Idempotent,
        });
        let table: Result<Option<GroupTable>, MetadataError> = decode(&table.await?);
        let table = table?.expect("there are groups");
        change(&mut call.body, |commit: &mut Request<CommitObject>| {
            if let WrittenLocation::Runs { runs, .. } = &mut commit.request.place {
                for run in runs {
                    run.epoch = table.group(run.group).expect("a group").epoch;
                }
            }
        });
        self.way.send(call).await
    }

    /// Changes an answer.
    pub(crate) async fn changed<T: Serialize + DeserializeOwned>(
        &self,
        call: Call,
        by: impl FnOnce(&mut T),
    ) -> Result<Vec<u8>, MetadataError> {
        let mut answer = self.way.send(call).await?;
        change(&mut answer, |answer: &mut Result<T, MetadataError>| {
            if let Ok(answer) = answer {
                by(answer);
            }
        });
        Ok(answer)
    }

    /// Invents an answer if none arrives.
    async fn made_up(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        let answer = self.way.send(call).await;
        let done: Result<(), MetadataError> = Ok(());
        answer.or_else(|_| Ok(codec::encode(&done)))
    }

    /// Reports requested repairs as done, and hides the requests.
    async fn hasty_repairs(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        #[derive(Deserialize)]
        struct Asked {
            disk: DiskId,
        }
        #[derive(Serialize)]
        struct Report {
            disk: DiskId,
            done: Vec<CompletedRepair>,
        }
        let Asked { disk } = decode(&call.body);
        let answer = self.way.send(call).await?;
        let tasks: Result<Vec<RepairTask>, MetadataError> = decode(&answer);
        let tasks = tasks?.into_iter();
        let done = tasks.map(|task| CompletedRepair {
            at: task.at,
            epoch: task.epoch,
        });
        let done = done.collect();
        let report = self.way.send(Call {
            path: "/upkeep/repaired",
            body: codec::encode(&Report { disk, done }),
            repeat: RetrySafety::Idempotent,
        });
        drop(report.await);
        let none: Result<Vec<RepairTask>, MetadataError> = Ok(Vec::new());
        Ok(codec::encode(&none))
    }

    /// Reports slots as taken over, and hides that they should be.
    async fn hasty_moves(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        #[derive(Deserialize)]
        struct Asked {
            disk: DiskId,
        }
        #[derive(Serialize)]
        struct Report {
            disk: DiskId,
            done: MoveTask,
        }
        let Asked { disk } = decode(&call.body);
        let answer = self.way.send(call).await?;
        let tasks: Result<Vec<MoveTask>, MetadataError> = decode(&answer);
        for done in tasks? {
            let report = self.way.send(Call {
                path: "/upkeep/moved",
                body: codec::encode(&Report { disk, done }),
                repeat: RetrySafety::Idempotent,
            });
            drop(report.await);
        }
        let none: Result<Vec<MoveTask>, MetadataError> = Ok(Vec::new());
        Ok(codec::encode(&none))
    }

    /// Loses two of three answers.
    async fn often_lost(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        let answer = self.way.send(call).await;
        if self.dice.lock().below(3) > 0 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            return Err(MetadataError::Unavailable("no answer came".to_owned()));
        }
        answer
    }

    fn number_anew(&self, delete: &mut Request<DeleteObject>) {
        let request = &mut delete.request.request;
        let mut sent = self.sent.lock();
        let sent = sent.entry((request.session, request.sequence)).or_default();
        // Higher than the number of any other request in the session, and not too high to be accepted.
        request.sequence += 40 * *sent;
        *sent = 100.min(*sent + 1);
    }
}

impl Transport for Planted {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        let watch = self.way.watch();
        let request = numbered(&call);
        if let Some(request) = request {
            watch.report(&Event::Asked(request));
            if bypasses(&call) {
                watch.report(&Event::Bypasses(request));
            }
        }
        let carried = self.planted(call);
        async move {
            let answer = carried.await;
            if let (Some(request), Ok(answer)) = (request, &answer)
                && decode::<Result<IgnoredAny, MetadataError>>(answer).is_ok()
            {
                watch.report(&Event::Done(request));
            }
            answer
        }
        .boxed()
    }
}

impl Planted {
    fn planted(&self, mut call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        match (self.plant, call.path) {
            (Some(Plant::StaleLookups), "/metadata/lookup") => self.stale_lookup(call).boxed(),
            (Some(Plant::UnrecordedMissing), "/metadata/commit_object") => {
                change(&mut call.body, without_missing);
                self.way.send(call)
            }
            (Some(Plant::ForgedEpochs), "/metadata/commit_object") => {
                self.forged_epochs(call).boxed()
            }
            (Some(Plant::ForgottenLeases), "/upkeep/covered") => {
                let forget = |covered: &mut ChunkCoverage| covered.leased.clear();
                self.changed(call, forget).boxed()
            }
            (Some(Plant::TornJudgement), "/upkeep/covered") => {
                let asked = call.body.clone();
                let tear = move |covered: &mut ChunkCoverage| {
                    let now = covered.runs.iter().map(|run| run.chunks).collect();
                    if let Some(before) = self.runs.lock().insert(asked, now) {
                        covered.runs.retain(|run| before.contains(&run.chunks));
                    }
                };
                self.changed(call, tear).boxed()
            }
            (Some(Plant::FreshNumbers), "/metadata/delete_object") => {
                change(&mut call.body, |delete| self.number_anew(delete));
                self.often_lost(call).boxed()
            }
            (Some(Plant::SkippedDamage), "/upkeep/report_bad") => {
                let answer: Result<(), MetadataError> = Ok(());
                std::future::ready(Ok(codec::encode(&answer))).boxed()
            }
            (Some(Plant::MadeUpAnswers), "/metadata/delete_object") => self.made_up(call).boxed(),
            (Some(Plant::HastyRepairs), "/upkeep/repairs") => self.hasty_repairs(call).boxed(),
            (Some(Plant::HastyMoves), "/upkeep/moves") => self.hasty_moves(call).boxed(),
            (Some(Plant::HastyHealing), "/upkeep/moves") if self.way.watch().is_any_absent() => {
                self.hasty_moves(call).boxed()
            }
            (Some(Plant::VouchingPeers), "/upkeep/note_progress") => {
                let forget = |orders: &mut RepairOrders| orders.away.clear();
                self.changed(call, forget).boxed()
            }
            (Some(Plant::ReusedChunks), "/metadata/open_lease") => {
                let first = |lease: &mut WriteLease| lease.first = ChunkId::new(1);
                self.changed(call, first).boxed()
            }
            (Some(Plant::EndlessReads), "/metadata/lookup") => {
                let endless = |located: &mut LocatedObject| located.valid_for_ms = 0;
                self.changed(call, endless).boxed()
            }
            (Some(Plant::IgnoredLocks), "/metadata/delete_version") => {
                self.ignored_lock(call).boxed()
            }
            (Some(Plant::ReclaimedVersions), "/upkeep/deletes") => {
                self.reclaimed_version(call).boxed()
            }
            (Some(Plant::EarlyRules), "/metadata/set_bucket_setting") => {
                change(&mut call.body, a_day_early);
                self.way.send(call)
            }
            (Some(Plant::DroppedTargets), "/members/destructions/destroy") => {
                change(&mut call.body, |ask: &mut AskToDestroy| ask.targets.clear());
                self.way.send(call)
            }
            (Some(Plant::UnrecordedCopies), "/metadata/commit_object") => {
                let forget = |commit: &mut Request<CommitObject>| commit.request.copied_from = None;
                change(&mut call.body, forget);
                self.way.send(call)
            }
            (_, "/upkeep/deletes") => self.late_deletes(call).boxed(),
            _ => self.way.send(call),
        }
    }
}

/// The request number of a call, if it has one.
fn numbered(call: &Call) -> Option<RequestId> {
    #[derive(Deserialize)]
    struct Numbered {
        request: RequestId,
    }
    let numbered = [
        "commit_object",
        "commit_part",
        "complete_upload",
        "copy_object",
        "delete_governed_version",
        "delete_object",
        "delete_version",
        "set_object_lock",
    ];
    let name = call.path.strip_prefix(metadata_calls::PREFIX)?;
    let asked = numbered.contains(&name);
    asked.then(|| decode::<Request<Numbered>>(&call.body).request.request)
}

/// Whether a request may bypass governance.
fn bypasses(call: &Call) -> bool {
    match call.path {
        "/metadata/delete_governed_version" => true,
        "/metadata/set_object_lock" => decode::<Request<SetObjectLock>>(&call.body).request.bypass,
        _ => false,
    }
}

fn without_missing(commit: &mut Request<CommitObject>) {
    if let WrittenLocation::Runs { runs, .. } = &mut commit.request.place {
        for run in runs {
            run.missing.clear();
        }
    }
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    codec::decode(bytes).expect("both ends are one build")
}

/// Changes an encoded value.
pub(crate) fn change<T: Serialize + DeserializeOwned>(
    bytes: &mut Vec<u8>,
    by: impl FnOnce(&mut T),
) {
    let mut value = decode(bytes);
    by(&mut value);
    *bytes = codec::encode(&value);
}
