//! One run with one seed.

use crate::buckets::Kind;
use crate::content::Contents;
use crate::destroyed::Doomed;
use crate::disk_copy::DiskCopy;
use crate::faults::{Faults, Nemesis};
use crate::history::History;
use crate::load::{KEYS, Worker};
use crate::plant::Plant;
use crate::trace::{Record, Trace};
use crate::world::World;
use futures::FutureExt;
use messages::metadata::{Bucket, Versioning};
use metadata::feature_level::KNOWN;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use storage_node::upkeep::{OrphanHandling, ReconcileReport};
use strongroom_tests::Dice;
use tokio::runtime::RngSeed;
use tokio::task::JoinHandle;
use types::profile::Cut;
use types::size::{KIB, MIB};
use types::{ByteCount, DiskId, ShardKey};

/// Operations of each gateway in a round.
const OPERATIONS: u64 = 12;
/// How many bytes a gateway reads ahead, and how many a slow reader does.
pub(crate) const WINDOW: ByteCount = ByteCount::new(16 * MIB);
const NARROW: ByteCount = ByteCount::new(256 * KIB);
/// Seconds until everything must be repaired. They include the reclaim delay.
pub(crate) const WHOLE_WITHIN: u32 = 600;
/// Seconds until orphans must be deleted.
const CLEAN_WITHIN: u32 = 120;
/// After this time, deleted data has usually left the disks.
pub(crate) const RECLAIMED: Duration = Duration::from_secs(20);
/// Attempts to compare a disk with the metadata. Some may meet an election.
const LOOKS: usize = 20;
/// Longest time in milliseconds until a session and its leases end.
const SESSIONS_END: u64 = 130_000;

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// The faults that happened.
    pub faults: Faults,
    /// Number of client operations, and number of those with an unknown outcome.
    pub operations: (usize, usize),
    /// The first violation, if there is one.
    pub verdict: Result<(), String>,
    /// A digest of everything that happened, and the recorded lines.
    pub trace: (u64, Vec<String>),
}

/// Runs a cluster with a seed, in its own runtime. The result depends on nothing else.
///
/// # Panics
/// If the runtime does not start, or if the tested code panics.
pub fn run(seed: u64, plant: Option<Plant>, record: Record) -> Outcome {
    simulate(seed, None, plant, record)
}

/// The same for a cluster in which two operators destroy something.
///
/// # Panics
/// Like [`run`].
pub fn run_destruction(seed: u64, doomed: Doomed, plant: Option<Plant>, record: Record) -> Outcome {
    simulate(seed, Some(doomed), plant, record)
}

fn simulate(seed: u64, doomed: Option<Doomed>, plant: Option<Plant>, record: Record) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_be_bytes()))
        .build()
        .expect("a runtime");
    runtime.block_on(async move {
        let mut dice = Dice::new(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let trace = Trace::begin(record);
        // In a destruction the servers have their keys, and would write a real copy.
        let copy = DiskCopy::draw(seed, plant).filter(|_| doomed.is_none());
        let is_upgraded = seed % 3 == 1 && doomed.is_none() && plant.is_none();
        let level = KNOWN - u32::from(is_upgraded);
        let world = World::begin(dice.split(), doomed, plant, copy, level, trace.clone()).await;
        let kind = Kind::draw(&mut dice);
        let mut run = Run {
            bucket: world.bucket(kind).await,
            kind,
            level,
            contents: Arc::default(),
            nemesis: Arc::new(Nemesis::new(Arc::clone(&world))),
            world,
            history: Arc::new(History::new(trace.clone())),
            next: Arc::new(AtomicU64::new(1)),
            dice,
        };
        let lived = AssertUnwindSafe(run.live(doomed)).catch_unwind().await;
        let watch = run.world.wires.watch.clone();
        if matches!(lived, Ok(Ok(()))) {
            run.world.look_at_records().await;
            run.world.fleet.look().await;
            watch.end();
        }
        // A violated invariant says more than a wrong result of a client, and that says more than its consequences.
        let mut wrong = watch.broken();
        wrong.extend(run.history.judge().err());
        let lived = match lived {
            Ok(lived) => lived,
            Err(panic) if wrong.is_empty() => resume_unwind(panic),
            Err(_) => Ok(()),
        };
        wrong.extend(lived.err());
        let verdict = match wrong.is_empty() {
            true => Ok(()),
            false => Err(wrong.join("\n")),
        };
        run.world.stop().await;
        run.world.fleet.stop().await;
        Outcome {
            faults: run.world.faults.clone(),
            operations: run.history.count(),
            verdict,
            trace: trace.end(),
        }
    })
}

/// A run in progress.
pub(crate) struct Run {
    pub(crate) world: Arc<World>,
    pub(crate) bucket: Bucket,
    pub(crate) kind: Kind,
    /// The cluster's feature level.
    level: u32,
    contents: Arc<Contents>,
    pub(crate) nemesis: Arc<Nemesis>,
    history: Arc<History>,
    next: Arc<AtomicU64>,
    pub(crate) dice: Dice,
}

impl Run {
    pub(crate) fn worker(&self, number: u64, window: ByteCount) -> Worker {
        // As if its cut had just changed, and only some gateways knew.
        let mut bucket = self.bucket.clone();
        if number % 2 == 1 && self.level == KNOWN {
            bucket.profile = bucket.profile.with_cut(Cut::Even);
        }
        Worker {
            client: self.world.client(number, window),
            bucket,
            kind: self.kind,
            contents: Arc::clone(&self.contents),
            clocks: Arc::clone(&self.world.fleet.clocks),
            history: Arc::clone(&self.history),
            next: Arc::clone(&self.next),
            faults: self.world.faults.clone(),
            watch: self.world.wires.watch.clone(),
            plant: self.world.plant,
        }
    }

    async fn live(&mut self, doomed: Option<Doomed>) -> Result<(), String> {
        self.keep_versions().await;
        if let Some(doomed) = doomed {
            return self.destroy(doomed).await;
        }
        if self.level < KNOWN {
            self.upgrade().await?;
        }
        for _ in 0..1 + self.dice.below(3) {
            self.round().await?;
        }
        self.heal().await?;
        let is_planted = matches!(
            self.world.plant,
            Some(Plant::HastyHealing | Plant::VouchingPeers)
        );
        if self.dice.below(6) == 0 || is_planted {
            self.outage().await?;
        }
        self.compare("with every disk").await?;
        self.look_through().await?;
        if self.dice.below(3) == 0 {
            self.spoil().await?;
        }
        if self.dice.below(4) == 0 {
            self.read_slowly().await?;
        }
        if self.dice.below(4) == 0 {
            self.world.outlive_a_key().await?;
            self.compare("under another key").await?;
        }
        if self.dice.below(8) == 0 {
            self.recode().await?;
        }
        self.lose_some().await?;
        if self.dice.below(3) == 0 {
            self.clean().await?;
            self.compare("at last").await?;
        }
        if self.dice.below(4) == 0 || self.world.plant == Some(Plant::ForgottenBackups) {
            self.restore().await?;
        }
        if self.dice.below(4) == 0 {
            self.age().await?;
        }
        if self.kind == Kind::Locked {
            self.remove_unlocked().await?;
        }
        Ok(())
    }

    /// Leaves rows of the level before, which the later rounds read and change.
    async fn upgrade(&mut self) -> Result<(), String> {
        self.round().await?;
        self.heal().await?;
        while self
            .world
            .fleet
            .leader()
            .await
            .core
            .raise_level()
            .await
            .is_err()
        {}
        self.level = KNOWN;
        self.world.faults.note("raised level");
        Ok(())
    }

    /// Enables versioning, often before the first upload. A bucket with an object lock has it from the start.
    async fn keep_versions(&mut self) {
        match self.kind {
            Kind::Locked => self.history.switched(Versioning::Enabled),
            Kind::Versioned if self.dice.below(3) > 0 => {
                let worker = self.worker(0, NARROW);
                worker.switch(Versioning::Enabled).await;
                worker.client.shutdown().await;
            }
            _ => {}
        }
    }

    /// Both gateways work while faults happen. Some rounds end with a power cut of everything.
    pub(crate) async fn round(&mut self) -> Result<(), String> {
        let workers = [self.worker(1, WINDOW), self.worker(2, WINDOW)];
        self.world.wires.bad_weather(true);
        let [first, second] = workers.each_ref().map(|worker| Arc::clone(&worker.client));
        let mut works =
            workers.map(|worker| tokio::spawn(worker.work(self.dice.split(), OPERATIONS)));
        let torments = self.torments();
        let cut_short = self.dice.below(2) == 0;
        if cut_short {
            let moment = self.dice.below(1500);
            tokio::time::sleep(Duration::from_millis(moment)).await;
            self.nemesis.ends(true);
            if self.dice.below(2) == 0 {
                // A power cut also kills the gateways.
                for work in &works {
                    work.abort();
                }
            }
        }
        if !cut_short {
            for work in &mut works {
                work.await
                    .map_err(|error| format!("a gateway broke off: {error}"))?;
            }
            self.nemesis.ends(true);
        }
        for torment in torments {
            torment
                .await
                .map_err(|error| format!("a fault: {error}"))??;
        }
        if cut_short {
            self.world.wires.bad_weather(false);
            self.nemesis.cut_all(&mut self.dice).await;
            for work in works {
                work.abort();
                let _aborted = work.await;
            }
        } else {
            first.shutdown().await;
        }
        // The gateways were killed, so their sessions must expire.
        drop((first, second));
        self.world.faults.note("killed gateway");
        if !cut_short && self.dice.below(2) == 0 {
            self.heal().await?;
            self.look_through().await?;
        }
        Ok(())
    }

    /// Starts two sequences of faults.
    pub(crate) fn torments(&mut self) -> [JoinHandle<Result<(), String>>; 2] {
        self.nemesis.ends(false);
        [(); 2].map(|()| tokio::spawn(Arc::clone(&self.nemesis).torment(self.dice.split())))
    }

    pub(crate) async fn heal(&mut self) -> Result<(), String> {
        self.nemesis.heal().await;
        self.world.until_whole(WHOLE_WITHIN).await?;
        self.world.end_drain().await?;
        self.world.until_undamaged().await?;
        // Damage that was found meanwhile is repaired or was just reported.
        self.world.until_whole(WHOLE_WITHIN).await
    }

    /// Reads every key.
    pub(crate) async fn compare(&self, when: &str) -> Result<(), String> {
        let reader = self.worker(3, WINDOW);
        for key in 0..KEYS {
            let read = reader.get(key).await;
            read.map_err(|error| format!("key {key} cannot be read {when}: {error:?}"))?;
            if self.kind.keeps_versions() {
                reader.list_versions(key).await;
            }
        }
        reader.client.shutdown().await;
        Ok(())
    }

    /// Damages shards of a disk that nobody reads. The scrub must find them.
    async fn spoil(&mut self) -> Result<(), String> {
        let (bay, disk) = *self.dice.pick(&self.world.disks());
        self.world.damage(bay, disk, &mut self.dice).await;
        self.world.until_undamaged().await?;
        self.world.until_whole(WHOLE_WITHIN).await
    }

    /// Reads more slowly than deleted data leaves the disks.
    async fn read_slowly(&self) -> Result<(), String> {
        let reader = self.worker(4, NARROW);
        let gone = async {
            // The usage figures are some seconds old.
            tokio::time::sleep(RECLAIMED).await;
            self.world.until_whole(WHOLE_WITHIN).await
        };
        reader.read_slowly(0, gone).await?;
        reader.client.shutdown().await;
        Ok(())
    }

    /// Checks that no shard is missing without a record. Returns the orphans.
    async fn look_through(&self) -> Result<Vec<ShardKey>, String> {
        let mut orphans = Vec::new();
        for (_, disk) in self.world.disks() {
            let found = self.look_through_disk(disk).await?;
            if !found.missing.is_empty()
                || found.known_missing != 0
                || !found.never_issued.is_empty()
            {
                let why = "all was called whole, and is not";
                return Err(format!("{why}: {disk} has {found:?}"));
            }
            orphans.extend(found.orphans);
        }
        Ok(orphans)
    }

    /// Repeats the request while the metadata service does not answer.
    async fn look_through_disk(&self, disk: DiskId) -> Result<ReconcileReport, String> {
        let mut last = String::new();
        for _ in 0..LOOKS {
            match self
                .world
                .keeper()
                .reconcile(disk, OrphanHandling::ReportOnly)
                .await
            {
                Ok(found) => return Ok(found),
                Err(error) => last = format!("looking through {disk}: {error}"),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(last)
    }

    /// Removes any two disks, and reads everything.
    async fn lose_some(&mut self) -> Result<(), String> {
        let mut disks = self.world.disks();
        for _ in 0..2 {
            let at = usize::try_from(self.dice.below(disks.len() as u64)).expect("a few");
            let (bay, _) = disks.remove(at);
            self.world.bays[bay].disk().cut();
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        self.compare("without two disks").await?;
        if self.kind.keeps_versions() {
            let reader = self.worker(3, WINDOW);
            reader.read_versions().await?;
            reader.client.shutdown().await;
        }
        for bay in &self.world.bays {
            if bay.disk().is_cut() {
                bay.power_cycle();
            }
        }
        self.world.until_whole(WHOLE_WITHIN).await
    }

    /// After all sessions have ended, orphans must be deleted.
    pub(crate) async fn clean(&mut self) -> Result<(), String> {
        self.world.stop().await;
        self.world.fleet.pass(SESSIONS_END).await?;
        self.world.restart(Duration::from_secs(20)).await;
        self.world.until_whole(WHOLE_WITHIN).await?;
        let mut orphans = Vec::new();
        for _ in 0..CLEAN_WITHIN {
            orphans = self.look_through().await?;
            if orphans.is_empty() {
                break;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        if !orphans.is_empty() {
            return Err(format!("shards belong to nobody, and stay: {orphans:?}"));
        }
        Ok(())
    }
}
