//! Injects faults into disks, servers and connections. The seed decides which.
//!
//! The faults never exceed what the profile tolerates. Acknowledged shards are lost or damaged on only one disk at a
//! time, and on the next one only after they were repaired. Any number of disks may be away.

use crate::fleet::LOG_FILE;
use crate::wires::{BadLink, End};
use crate::world::World;
use disk::DiskIo;
use disk::sim::{CallOutcome, Operation, SimDisk};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use strongroom_tests::Dice;
use tokio::time::Instant;
use types::{ByteCount, DiskId};

/// More space than any disk needs.
const ROOM: ByteCount = ByteCount::new(1 << 40);
/// `EIO`.
pub(crate) const BROKEN: i32 = 5;

/// Number of faults of each kind. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Faults(Arc<Mutex<BTreeMap<&'static str, u64>>>);

impl Faults {
    /// All kinds of faults.
    pub const KINDS: [&'static str; 46] = [
        "power of a disk",
        "power of a metadata server",
        "full disk of a metadata server",
        "power of everything",
        "stalled call",
        "failed sync",
        "failed read",
        "full disk",
        "lost disk",
        "damaged shard",
        "killed gateway",
        "upload given up",
        "slow message",
        "lost question to a metadata server",
        "lost answer of a metadata server",
        "lost question to the storage server",
        "lost answer of the storage server",
        "lost message between metadata servers",
        "broken connection",
        "metadata server cut off",
        "gateway cut off",
        "storage server cut off",
        "metadata server stands still",
        "gateway stands still",
        "storage server stands still",
        "lost cache of a metadata server",
        "damaged log of a metadata server",
        "object read on a learner",
        "lying storage server",
        "copied object",
        "restored backup",
        "recoded bucket",
        "backup restored after a recoding",
        "late deletion",
        "replaced key",
        "drained disk",
        "healed disk",
        "wrong clock of a metadata server",
        "upload in parts",
        "locked version",
        "days that passed",
        "stalled copy on the disks",
        "hung volume of a metadata server",
        "slow volume of a metadata server",
        "cut link",
        "port that drops large frames",
    ];

    pub(crate) fn note(&self, kind: &'static str) {
        *self.0.lock().entry(kind).or_default() += 1;
    }

    /// Number of faults of each kind.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.0.lock().clone()
    }
}

pub(crate) struct Nemesis {
    world: Arc<World>,
    faults: Faults,
    /// Bays that have a fault at the moment.
    taken: Mutex<BTreeSet<usize>>,
    /// Whether disks were lost, and whether one is being lost now.
    lost: AtomicBool,
    losing: tokio::sync::Mutex<()>,
    metadata: tokio::sync::Mutex<()>,
    wires: tokio::sync::Mutex<()>,
    link: tokio::sync::Mutex<()>,
    clocks: tokio::sync::Mutex<()>,
    ends: AtomicBool,
}

impl Nemesis {
    pub(crate) fn new(world: Arc<World>) -> Self {
        Self {
            faults: world.faults.clone(),
            world,
            taken: Mutex::default(),
            lost: AtomicBool::new(false),
            losing: tokio::sync::Mutex::default(),
            metadata: tokio::sync::Mutex::default(),
            wires: tokio::sync::Mutex::default(),
            link: tokio::sync::Mutex::default(),
            clocks: tokio::sync::Mutex::default(),
            ends: AtomicBool::new(false),
        }
    }

    /// Injects one fault after another, until [`Self::ends`] stops it.
    pub(crate) async fn torment(self: Arc<Self>, mut dice: Dice) -> Result<(), String> {
        while !self.ends.load(Ordering::Relaxed) {
            self.pause(&mut dice, 100).await;
            match dice.below(17) {
                0 => self.cut_metadata(&mut dice).await,
                // Few runs have servers whose logs may be damaged.
                6 if self.world.fleet.may_heal() => self.cut_metadata(&mut dice).await,
                11 => self.fill_metadata(&mut dice).await,
                12 => drop(self.world.replace_key().await),
                13 => self.drain_disk(&mut dice).await?,
                14 => self.set_clock_wrong(&mut dice).await,
                15 => self.stall_metadata(&mut dice).await,
                16 => self.break_link(&mut dice).await,
                1 | 2 => self.lose_disk(&mut dice).await?,
                3 | 4 => self.cut_off(&mut dice).await,
                5 => self.damage_disk(&mut dice).await,
                _ => self.trouble_disk(&mut dice).await,
            }
        }
        Ok(())
    }

    /// Stops the faults soon, or allows them again.
    pub(crate) fn ends(&self, ends: bool) {
        self.ends.store(ends, Ordering::Relaxed);
    }

    /// Cuts the power of everything.
    pub(crate) async fn cut_all(&self, dice: &mut Dice) {
        self.faults.note("power of everything");
        self.world.cut_all(dice).await;
    }

    /// Ends all faults.
    pub(crate) async fn heal(&self) {
        self.world.wires.bad_weather(false);
        self.world.fleet.start().await;
        for bay in &self.world.bays {
            calm(&bay.disk());
            if bay.disk().is_cut() {
                bay.power_cycle();
            }
        }
    }

    /// Waits for a random time up to this limit, or until the faults are to end.
    async fn pause(&self, dice: &mut Dice, millis: u64) {
        let until = Instant::now() + Duration::from_millis(dice.below(millis));
        while Instant::now() < until && !self.ends.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn cut_metadata(&self, dice: &mut Dice) {
        let _one_at_a_time = self.metadata.lock().await;
        let fleet = &self.world.fleet;
        let at = usize::try_from(dice.below(fleet.size() as u64)).expect("a few");
        fleet.cut(at, dice.next_word()).await;
        self.faults.note("power of a metadata server");
        if fleet.damage_log(at).await {
            self.faults.note("damaged log of a metadata server");
        }
        self.pause(dice, 4000).await;
        fleet.start().await;
    }

    /// Fills the disk of a metadata server's log for a while, almost or completely. If the log then failed, the server
    /// is restarted.
    async fn fill_metadata(&self, dice: &mut Dice) {
        let _one_at_a_time = self.metadata.lock().await;
        let fleet = &self.world.fleet;
        let at = usize::try_from(dice.below(fleet.size() as u64)).expect("a few");
        let disk = fleet.disk(at);
        let Ok(files) = disk.list().await else { return };
        let used: u64 = files.iter().map(|file| file.length.get()).sum();
        disk.set_capacity(ByteCount::new(used + dice.below(3 * LOG_FILE.get())));
        self.faults.note("full disk of a metadata server");
        self.pause(dice, 4000).await;
        disk.set_capacity(ROOM);
        fleet.revive().await;
    }

    /// Every second time the leader, otherwise any metadata server.
    fn often_the_leader(&self, dice: &mut Dice) -> usize {
        let fleet = &self.world.fleet;
        let any = usize::try_from(dice.below(fleet.size() as u64)).expect("a few");
        fleet.leads().filter(|_| dice.below(2) == 0).unwrap_or(any)
    }

    /// The syncs of a metadata server hang for a while, or each takes up to 400 ms. Its heartbeats go on.
    async fn stall_metadata(&self, dice: &mut Dice) {
        let _one_at_a_time = self.metadata.lock().await;
        let disk = self.world.fleet.disk(self.often_the_leader(dice));
        disk.script(|call| match call.operation {
            Operation::Sync => CallOutcome::Stall,
            _ => CallOutcome::Proceed,
        });
        let (kind, stalls, millis) = *dice.pick(&[
            ("hung volume of a metadata server", 1, 8000),
            ("slow volume of a metadata server", 30, 400),
        ]);
        self.faults.note(kind);
        for _ in 0..stalls {
            self.pause(dice, millis).await;
            disk.release();
        }
        calm(&disk);
    }

    /// One link of a metadata server is cut for a while, or its port drops large frames.
    async fn break_link(&self, dice: &mut Dice) {
        let _one_at_a_time = self.link.lock().await;
        let fleet = &self.world.fleet;
        let server = fleet.end(self.often_the_leader(dice));
        let peers = [
            End::Storage,
            End::Gateway(1),
            End::Gateway(2),
            fleet.end(0),
            fleet.end(fleet.size() - 1),
        ];
        let peer = *dice.pick(&peers);
        let (link, kind) = *dice.pick(&[
            (BadLink::OneWay(server, peer), "cut link"),
            (BadLink::OneWay(peer, server), "cut link"),
            (BadLink::BothWays(server, peer), "cut link"),
            (BadLink::SmallFrames(server), "port that drops large frames"),
        ]);
        self.faults.note(kind);
        self.world.wires.set_bad_link(Some(link));
        self.pause(dice, 8000).await;
        self.world.wires.set_bad_link(None);
    }

    /// Sets the wall clock of a metadata server wrong for a while, by seconds up to years.
    async fn set_clock_wrong(&self, dice: &mut Dice) {
        let _one_at_a_time = self.clocks.lock().await;
        let fleet = &self.world.fleet;
        let at = usize::try_from(dice.below(fleet.size() as u64)).expect("a few");
        let by = 1000 << dice.below(26);
        let by = *dice.pick(&[by, -by]);
        fleet.set_wrong_clock(at, Some(by));
        self.faults.note("wrong clock of a metadata server");
        self.pause(dice, 6000).await;
        fleet.set_wrong_clock(at, None);
    }

    /// Disconnects a gateway or a server from all others for a while. With three metadata servers, every second time
    /// this is the leader. Sometimes nothing is lost: the process stops and continues later, like one that was
    /// suspended.
    async fn cut_off(&self, dice: &mut Dice) {
        let _one_at_a_time = self.wires.lock().await;
        let fleet = &self.world.fleet;
        let still = dice.below(3) == 0;
        let (end, kinds) = match dice.below(4) {
            0 => (
                End::Storage,
                ["storage server cut off", "storage server stands still"],
            ),
            1 => (
                End::Gateway(1 + dice.below(2)),
                ["gateway cut off", "gateway stands still"],
            ),
            _ => {
                let kinds = ["metadata server cut off", "metadata server stands still"];
                (fleet.end(self.often_the_leader(dice)), kinds)
            }
        };
        // Sometimes a gateway is disconnected for longer than its session lives.
        let long = matches!(end, End::Gateway(_)) && dice.below(4) == 0;
        let longest = if long { 150_000 } else { 6000 };
        let wires = &self.world.wires;
        self.faults.note(kinds[usize::from(still)]);
        if still {
            wires.hold(end, true);
        } else {
            wires.cut_off(end, true);
        }
        self.pause(dice, longest).await;
        wires.hold(end, false);
        wires.cut_off(end, false);
    }

    /// Chooses a disk without a fault.
    fn take(&self, dice: &mut Dice) -> Option<(usize, DiskId)> {
        let disks = self.world.disks();
        let index = usize::try_from(dice.below(disks.len() as u64)).expect("one of six");
        let chosen = disks[index];
        self.taken.lock().insert(chosen.0).then_some(chosen)
    }

    /// Whether shards of a disk may be lost now: no shards of another disk are missing or damaged.
    async fn may_lose(&self) -> bool {
        if !self.lost.load(Ordering::Relaxed) {
            return true;
        }
        let safe = self.world.health().await.is_some_and(|(health, _)| {
            health.repairs.is_empty() && health.tolerates.is_none_or(|tolerates| tolerates > 0)
        });
        safe && self.world.is_settled().await && self.world.still_damaged().await.is_empty()
    }

    /// Flips bits in some shards of a disk, which continues to serve.
    async fn damage_disk(&self, dice: &mut Dice) {
        let _one_at_a_time = self.losing.lock().await;
        if !self.may_lose().await {
            return;
        }
        let Some((at, id)) = self.take(dice) else {
            return;
        };
        self.lost.store(true, Ordering::Relaxed);
        self.world.damage(at, id, dice).await;
        self.taken.lock().remove(&at);
    }

    /// Replaces a disk by an empty one, which the cluster has to repair.
    async fn lose_disk(&self, dice: &mut Dice) -> Result<(), String> {
        let _one_at_a_time = self.losing.lock().await;
        if !self.may_lose().await {
            return Ok(());
        }
        let Some((at, id)) = self.take(dice) else {
            return Ok(());
        };
        self.lost.store(true, Ordering::Relaxed);
        self.world.bays[at].disk().cut();
        self.world.bays[at].put(SimDisk::new(dice.next_word()));
        self.faults.note("lost disk");
        self.pause(dice, 2000).await;
        let replaced = self.world.replace(at, id).await;
        self.taken.lock().remove(&at);
        replaced
    }

    /// Starts to drain a disk.
    async fn drain_disk(&self, dice: &mut Dice) -> Result<(), String> {
        let (_, disk) = *dice.pick(&self.world.disks());
        self.world.begin_drain(disk).await
    }

    async fn trouble_disk(&self, dice: &mut Dice) {
        let Some((at, id)) = self.take(dice) else {
            return;
        };
        let bay = &self.world.bays[at];
        let disk = bay.disk();
        let fail = |operation, kind, fate, dice| self.fail((at, id), operation, kind, fate, dice);
        match dice.below(5) {
            0 => self.cut_soon(&disk, dice),
            1 => fail(
                Operation::Sync,
                "failed sync",
                CallOutcome::Fail(BROKEN),
                dice,
            ),
            2 => fail(
                Operation::Read,
                "failed read",
                CallOutcome::Fail(BROKEN),
                dice,
            ),
            3 => {
                let operation = *dice.pick(&[Operation::Sync, Operation::Read]);
                fail(operation, "stalled call", CallOutcome::Stall, dice);
            }
            _ => self.fill(&disk, dice).await,
        }
        self.pause(dice, 7000).await;
        calm(&disk);
        if disk.is_cut() {
            bay.power_cycle();
        }
        self.taken.lock().remove(&at);
    }

    /// Cuts the power of a disk at one of its next writes.
    fn cut_soon(&self, disk: &SimDisk, dice: &mut Dice) {
        let (mut left, faults) = (dice.below(12), self.faults.clone());
        disk.script(move |call| {
            if !call.operation.changes() {
                return CallOutcome::Proceed;
            }
            if left > 0 {
                left -= 1;
                return CallOutcome::Proceed;
            }
            faults.note("power of a disk");
            CallOutcome::CutPower
        });
    }

    /// Makes some of the next calls of one kind fail.
    fn fail(
        &self,
        (at, id): (usize, DiskId),
        operation: Operation,
        kind: &'static str,
        fate: CallOutcome,
        dice: &mut Dice,
    ) {
        let (mut before, mut times) = (dice.below(4), 1 + dice.below(3));
        let (faults, unreadable) = (self.faults.clone(), self.world.damaged.unreadable());
        let mut last = None;
        self.world.bays[at].disk().script(move |call| {
            if call.operation != operation || times == 0 {
                return CallOutcome::Proceed;
            }
            if before > 0 {
                before -= 1;
                return CallOutcome::Proceed;
            }
            times -= 1;
            faults.note(kind);
            let place = (call.name.clone(), call.at);
            let is_again = last.replace(place.clone()).as_ref() == Some(&place);
            if is_again && operation == Operation::Read && fate != CallOutcome::Stall {
                unreadable.lock().push((at, id, place));
            }
            fate
        });
    }

    async fn fill(&self, disk: &SimDisk, dice: &mut Dice) {
        let Ok(files) = disk.list().await else { return };
        let used: u64 = files.iter().map(|file| file.length.get()).sum();
        disk.set_capacity(ByteCount::new(used + dice.below(1 << 20)));
        self.faults.note("full disk");
    }
}

/// Removes all scripted faults of a disk.
fn calm(disk: &SimDisk) {
    disk.script(|_| CallOutcome::Proceed);
    disk.release();
    disk.set_capacity(ROOM);
}
