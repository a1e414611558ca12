//! Two operators destroy a bucket, or erase an object version with its copies, while gateways work and faults happen.
//!
//! ```text
//! stock --> approval --> waiting --> deleting --> new ring key --> old keys expire --> erasing --> done --> checks
//!           `------------------ faults -----------------------'                       `faults'
//! ```
//!
//! Afterwards nothing that was approved can be read, its shards are on no disk, and no key file opens a bucket key from
//! before. Everything else is intact.

use crate::content::Content;
use crate::damage::living;
use crate::fleet::OverRaft;
use crate::plant::Planted;
use crate::registrars::Registrars;
use crate::run::{Run, WHOLE_WITHIN, WINDOW};
use crate::steward::{Steward, Stock, Written};
use crate::wires::End;
use ca::Role;
use messages::Destructions;
use messages::calls::RemoteServices;
use messages::destruction::{Destruction, DestructionStage, DestructionTarget};
use messages::metadata::Bucket;
use messages::records::TargetOutcome;
use metadata::Store;
use metadata::tables::{BLOBS, BlobRowLocation, HEADS, KEKS, KekRow};
use seal::RingKey;
use seal::wrap::unwrap_kek;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use types::{BucketId, ChunkId, DiskId, GroupId, NodeId, ShardKey};

/// Operations of the steward, and of the gateway that works in the run's own bucket.
const STEWARD_OPERATIONS: u64 = 30;
const OTHER_OPERATIONS: u64 = 6;
/// Faults end after this time, even if the destruction has not got where they should end.
const TROUBLED: Duration = Duration::from_secs(20);
/// How long faults go on after the deletion, while the ring key is replaced.
const AFTER_DELETION: Duration = Duration::from_secs(4);
/// How long a stage may take without faults.
const STAGE_WITHIN: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What operators destroy in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doomed {
    /// A bucket with its data set versions. Copies in another bucket stay.
    Bucket,
    /// One object version, and all its copies.
    Record,
}

type Operator = RemoteServices<Planted>;
type BucketKeys = Vec<((BucketId, u32), KekRow)>;

impl Run {
    pub(crate) async fn destroy(&mut self, doomed: Doomed) -> Result<(), String> {
        let steward = Steward {
            worker: self.worker(1, WINDOW),
            ledger: Arc::default(),
        };
        let stock = steward.stock(&mut self.dice).await;
        let stock = stock.map_err(|why| format!("a write fails without faults: {why}"))?;
        let (target, own_data) = match doomed {
            Doomed::Bucket => (whole(&stock.source), &stock.private),
            Doomed::Record => (exactly(&stock.record), &stock.record),
        };
        let (chunks, keys) = {
            let leader = self.world.fleet.leader().await;
            let rows = leader.raft().applied_rows();
            let keys = KEKS.entries(&*rows, &[]).collect::<Result<_, _>>();
            (chunks_of(&rows, own_data), keys.expect("rows of ours"))
        };
        assert!(self.shard_of(&chunks).is_some() && self.opener_of(&keys).is_some());

        let done = self.carry_out(&steward, &stock, &target).await?;
        let steward = Steward {
            worker: self.worker(3, WINDOW),
            ..steward
        };
        let checked = async {
            check_reads(doomed, &steward, &stock).await?;
            self.is_beyond_recovery(&chunks, &keys).await?;
            let findings = done.findings.iter().map(|it| (&it.target, it.outcome));
            match findings.eq([(&target, TargetOutcome::Erased)]) {
                true => Ok(()),
                false => Err(format!("the findings are {:?}", done.findings)),
            }
        };
        checked.await.map_err(|why| match doomed {
            Doomed::Bucket => format!("destruction: {why}"),
            Doomed::Record => format!("erasure: {why}"),
        })?;
        self.compare("after a destruction").await
    }

    /// Takes a destruction from the first request to its end.
    async fn carry_out(
        &mut self,
        steward: &Steward,
        stock: &Stock,
        target: &DestructionTarget,
    ) -> Result<Destruction, String> {
        let operators = [1, 2].map(|number| self.operator(number));
        let (after_ms, first) = (2000 + self.dice.below(6000), &operators[0]);
        let (dice, other) = (self.dice.split(), self.worker(2, WINDOW));
        let other = tokio::spawn(other.work(self.dice.split(), OTHER_OPERATIONS));
        let deletion = async {
            approve(&operators, after_ms, target).await;
            let deleted = async {
                until(first, |it| it.begun.is_some()).await;
                sleep(AFTER_DELETION).await;
            };
            let work = async {
                steward.work(stock, dice, STEWARD_OPERATIONS).await;
                std::future::pending().await
            };
            tokio::select! {
                () = deleted => {}
                () = work => {}
            }
        };
        self.under_faults(deletion).await?;
        other.abort();
        let _aborted = other.await;

        let approved = timeout(STAGE_WITHIN, approve(&operators, after_ms, target)).await;
        let number = approved.map_err(|_| "two operators cannot approve a destruction")?;
        self.registrars().skip_backup(number);
        self.reach(first, |it| it.below > 0).await?;
        let is_done = |it: &Destruction| it.stage == DestructionStage::Done;
        self.under_faults(until(first, is_done)).await?;
        let done = self.reach(first, is_done).await?;
        self.world.until_whole(WHOLE_WITHIN).await?;
        Ok(done)
    }

    /// Checks that the old keys open on no server, and that the chunks are on no disk.
    async fn is_beyond_recovery(
        &mut self,
        chunks: &BTreeSet<(GroupId, ChunkId)>,
        keys: &BucketKeys,
    ) -> Result<(), String> {
        if let Some(server) = self.opener_of(keys) {
            return Err(format!("{server} still opens a bucket key from before"));
        }
        if self.shard_of(chunks).is_some() {
            // A repair may have written a shard after its deletion. That is an orphan.
            self.clean().await?;
        }
        match self.shard_of(chunks) {
            Some((disk, shard)) => Err(format!("{shard} is approved, and is still on {disk}")),
            None => Ok(()),
        }
    }

    /// Injects faults while something runs. Sometimes they end with a power cut of everything.
    async fn under_faults<T>(&mut self, work: impl Future<Output = T>) -> Result<(), String> {
        self.world.wires.bad_weather(true);
        let torments = self.torments();
        drop(timeout(TROUBLED, work).await);
        self.nemesis.ends(true);
        for torment in torments {
            let ended = torment.await;
            ended.map_err(|error| format!("a fault: {error}"))??;
        }
        self.world.wires.bad_weather(false);
        if self.dice.below(3) == 0 {
            self.nemesis.cut_all(&mut self.dice).await;
        }
        self.nemesis.heal().await;
        Ok(())
    }

    /// Waits for a stage, without faults.
    async fn reach(
        &self,
        operator: &Operator,
        holds: impl Fn(&Destruction) -> bool,
    ) -> Result<Destruction, String> {
        let revive = async {
            for _ in 0..STAGE_WITHIN.as_secs() {
                self.world.fleet.revive().await;
                sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            reached = until(operator, holds) => Ok(reached),
            () = revive => Err(format!("a destruction stalls: {:?}", operator.destructions().await)),
        }
    }

    fn operator(&mut self, number: u64) -> Operator {
        let from = End::Gateway(10 + number);
        let way = (self.world.fleet).way_of(from, Role::Operator, NodeId::new(number));
        RemoteServices(Planted::new(way, self.world.plant, self.dice.split()))
    }

    fn registrars(&self) -> &Registrars {
        let registrars = self.world.fleet.registrars.as_ref();
        registrars.expect("the run destroys something")
    }

    /// A server whose key file opens one of these keys.
    fn opener_of(&self, keys: &BucketKeys) -> Option<NodeId> {
        let provider = seal::provider::default();
        let opens = |ring: &RingKey| {
            keys.iter().any(|((bucket, version), row)| {
                unwrap_kek(&*provider, ring, &row.wrapped, *bucket, *version).is_ok()
            })
        };
        let mut files = self.registrars().rings();
        files.find_map(|(server, rings)| rings.iter().any(opens).then_some(server))
    }

    /// A shard of one of these chunks that a disk has.
    fn shard_of(&self, chunks: &BTreeSet<(GroupId, ChunkId)>) -> Option<(DiskId, ShardKey)> {
        let node = self.world.node();
        self.world.disks().into_iter().find_map(|(_, disk)| {
            let mut shards = living(&node, disk).expect("the disk serves").into_iter();
            let shard = shards.find(|it| chunks.contains(&(it.group, it.chunk)))?;
            Some((disk, shard))
        })
    }
}

/// Checks that nothing approved can be read, and that everything else can.
async fn check_reads(doomed: Doomed, steward: &Steward, stock: &Stock) -> Result<(), String> {
    let is_doomed = |bucket: &Bucket, content: Content| match doomed {
        // The name of a data set version begins with that of its bucket.
        Doomed::Bucket => (bucket.name.as_str()).starts_with(stock.source.name.as_str()),
        Doomed::Record => content.bytes_of == stock.record.content.bytes_of,
    };
    let left = match doomed {
        Doomed::Bucket => &[][..],
        Doomed::Record => &[&stock.source, &stock.forks],
    };
    steward.finds_none(left, is_doomed).await?;
    steward.finds_the_rest(is_doomed).await?;
    steward.worker.client.shutdown().await;
    Ok(())
}

/// Both operators ask until the destruction exists. Returns its number.
async fn approve(operators: &[Operator; 2], after_ms: u64, target: &DestructionTarget) -> u64 {
    let mut turns = operators.iter().cycle();
    loop {
        let operator = turns.next().expect("a cycle has no end");
        match operator.destructions().await.as_deref() {
            Ok([approved, ..]) => return approved.number,
            Ok([]) => {
                let (reason, targets) = ("by order".to_owned(), vec![target.clone()]);
                let _unknown = operator.destroy(reason, after_ms, targets).await;
            }
            Err(_) => {}
        }
        sleep(POLL_INTERVAL / 5).await;
    }
}

async fn until(operator: &Operator, holds: impl Fn(&Destruction) -> bool) -> Destruction {
    loop {
        let all = operator.destructions().await.unwrap_or_default();
        if let Some(reached) = all.into_iter().find(&holds) {
            return reached;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn whole(bucket: &Bucket) -> DestructionTarget {
    let (id, name) = (bucket.id, bucket.name.clone());
    DestructionTarget::Bucket { id, name }
}

fn exactly(record: &Written) -> DestructionTarget {
    DestructionTarget::Record {
        bucket: record.bucket.id,
        name: record.bucket.name.clone(),
        key: record.key.clone(),
        member: None,
        versions: vec![record.version],
    }
}

/// The first chunk of each run of an object that its key shows.
fn chunks_of(rows: &Store, object: &Written) -> BTreeSet<(GroupId, ChunkId)> {
    let head = HEADS.get(rows, &(object.bucket.id, object.key.clone()));
    let mut chunks = BTreeSet::new();
    for extent in head.expect("a row of ours").expect("an object").extents {
        let blob = BLOBS.get(rows, &extent.blob).expect("a row of ours");
        if let BlobRowLocation::Runs { runs, .. } = blob.expect("a blob").place {
            chunks.extend(runs.iter().map(|run| (run.group, run.first_chunk)));
        }
    }
    chunks
}
