//! The simulated cluster: metadata servers, one storage server with six disks, and two gateways.

use crate::bay::{Bay, Syncs};
use crate::clocks::Clocks;
use crate::damage::{Damaged, SCRUBBED};
use crate::destroyed::Doomed;
use crate::disk_copy::DiskCopy;
use crate::faults::Faults;
use crate::fleet::Fleet;
use crate::forged::Forged;
use crate::outage::{HEAL_AFTER, Vouching};
use crate::plant::{Plant, Planted};
use crate::trace::Trace;
use crate::watch::{self, DISKS_EVERY, OFTEN};
use crate::wires::{End, Shards, Wires};
use ca::Role;
use client::{Client, ClientConfig, RandomSource};
use disk::sim::SimDisk;
use messages::calls::RemoteServices;
use messages::metadata::{MetadataFuture, WallTime};
use messages::shard_store::{DiskReport, DiskState};
use messages::upkeep::ClusterHealth;
use messages::{ShardStore, UpkeepService, UsageService};
use metadata::{Pace, ServerConfig};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage_node::upkeep::{BackgroundShardStore, UpkeepConfig, UpkeepWorker, WallClock};
use storage_node::{DiskDevice, Node, Stamp, VolumeLimits, WatchConfig, stamp};
use strongroom_tests::Dice;
use tokio::task::JoinHandle;
use types::cluster_settings::{Setting, SettingValue};
use types::placement::Disk;
use types::profile::DiskClass;
use types::{ByteCount, ClusterId, DiskId, NodeId};

pub(crate) const CLUSTER: ClusterId = ClusterId::new([0xc1; 16]);
/// Number of disks with data.
pub(crate) const DISKS: usize = 6;
/// Number of bays for new disks.
const SPARE: usize = 4;

/// Milliseconds for which a data key may be used: longer than any upload here, and longer than a session lives without
/// its gateway.
pub(crate) const WRAPS_LAST: u64 = 70_000;

/// The simulated cluster.
pub(crate) struct World {
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) wires: Arc<Wires>,
    pub(crate) faults: Faults,
    /// The way of the storage server and of the operator to the metadata service.
    upkeep: Arc<dyn UpkeepService>,
    pub(crate) operator: Arc<dyn UpkeepService>,
    pub(crate) usages: Arc<dyn UsageService>,
    pub(crate) plant: Option<Plant>,
    server: NodeId,
    pub(crate) bays: Vec<Bay>,
    /// The disk that should be in each bay.
    expected: Mutex<Vec<Option<DiskId>>>,
    /// The disk that is being drained.
    pub(crate) draining: Mutex<Option<DiskId>>,
    /// Whether new gateways take part in recoding.
    pub(crate) recodes: AtomicBool,
    running: Mutex<Option<Running>>,
    look_again: Mutex<Duration>,
    /// The clock of the scrub. It continues while the storage server is down.
    clock: WallClock,
    pub(crate) damaged: Damaged,
    dice: Mutex<Dice>,
}

#[derive(Clone)]
struct Running {
    node: Arc<Node>,
    keeper: Arc<UpkeepWorker>,
    looks: Arc<JoinHandle<()>>,
}

impl World {
    /// Starts a new cluster.
    pub(crate) async fn begin(
        mut dice: Dice,
        doomed: Option<Doomed>,
        plant: Option<Plant>,
        copy: Option<DiskCopy>,
        first_level: u32,
        trace: Trace,
    ) -> Arc<Self> {
        let faults = Faults::default();
        let weather = dice.split();
        let kept = Duration::from_secs(1 + dice.below(8));
        let clocks = Clocks::begin();
        let watch = watch::Watch::begin(kept, &clocks);
        let wires = Wires::new(weather, faults.clone(), trace.clone(), watch);
        let wires = Arc::new(wires);
        let mut config = ServerConfig {
            reclaim_after: match plant {
                Some(Plant::ShortDelay) => kept / 2,
                _ => kept,
            },
            wraps_last: Duration::from_millis(WRAPS_LAST),
            busy_from: 0,
            first_level,
            // At the normal pace, a destruction waits most of the time.
            pace: doomed.map_or(Pace::Normal, |_| Pace::Trial),
            ..ServerConfig::new("4+2".parse().expect("a profile"))
        };
        (config.other_settings).set(Setting::HEAL_AFTER, SettingValue::Number(HEAL_AFTER));
        let profile = config.default_profile;
        let fleet =
            Fleet::begin(&mut dice, config, Arc::clone(&wires), clocks, doomed, plant).await;
        let leader = fleet.leader().await;
        let server = leader.fleet.admit_node().await.expect("an id");
        let syncs = match plant {
            Some(Plant::SkippedSyncs) => Syncs::Skipped,
            _ => Syncs::Done,
        };
        let bays: Vec<Bay> = (0..DISKS + SPARE)
            .map(|number| Bay::new(number, dice.split(), syncs, trace.clone()))
            .collect();
        let mut expected = vec![None; DISKS + SPARE];
        for (bay, expected) in bays.iter().zip(&mut expected).take(DISKS) {
            let id = leader.reserve_disk_id().await.expect("an id");
            stamp_as(&bay.disk(), server, id).await;
            leader.admit_disk(listed(id, server)).await.expect("a disk");
            *expected = Some(id);
            fleet.look().await;
        }
        leader.fleet.create_groups(profile).await.expect("groups");
        fleet.look().await;
        if copy.is_some() {
            DiskCopy::turn_on(&fleet).await;
        }
        let looks_often = dice.below(4) == 0 && doomed.is_none();
        let look_again = if looks_often { 10 } else { 3600 };
        let of_storage = |from| fleet.way_of(from, Role::Storage, server);
        let of_operator = fleet.way_of(End::Gateway(0), Role::Operator, NodeId::new(1));
        let upkeep = Planted::new(of_storage(End::Storage), plant, dice.split());
        let world = Arc::new(Self {
            upkeep: Arc::new(RemoteServices(upkeep)),
            operator: Arc::new(RemoteServices(of_storage(End::Gateway(0)))),
            usages: Arc::new(RemoteServices(of_operator)),
            fleet,
            wires,
            faults,
            plant,
            server,
            bays,
            expected: Mutex::new(expected),
            draining: Mutex::default(),
            recodes: AtomicBool::new(false),
            running: Mutex::default(),
            look_again: Mutex::new(Duration::from_secs(look_again)),
            clock: WallClock::starting(WallTime(1 << 40)),
            damaged: Damaged::default(),
            dice: Mutex::new(dice),
        });
        world.start().await;
        tokio::spawn(World::watched(Arc::downgrade(&world), copy));
        world
    }

    /// Has servers and disks checked, and advances the copy on the disks, as long as the cluster exists.
    async fn watched(world: Weak<Self>, mut copy: Option<DiskCopy>) {
        for look in 0_u32.. {
            let Some(world) = world.upgrade() else { break };
            world.fleet.look().await;
            if let Some(copy) = &mut copy {
                copy.advance(&world.fleet);
            }
            if look.is_multiple_of(DISKS_EVERY) {
                world.look_at_disks();
            }
            drop(world);
            tokio::time::sleep(OFTEN).await;
        }
    }

    /// Starts the storage server.
    pub(crate) async fn start(&self) {
        let expected = self.expected.lock().clone();
        let devices = self.bays.iter().zip(expected);
        let devices = devices.map(|(bay, expected)| DiskDevice {
            disk: Arc::new(bay.clone()),
            expected,
        });
        let limits = VolumeLimits {
            volume: ByteCount::new(4 << 20),
            allocate: ByteCount::new(1 << 20),
            ..VolumeLimits::default()
        };
        let watch = WatchConfig::default();
        let node = Node::with_devices(CLUSTER, self.server, devices.collect(), limits, watch);
        let node = Arc::new(node.await);
        let own: Arc<dyn ShardStore> = match self.plant {
            Some(Plant::UnprovedRepairs) => Arc::new(Forged::of(Arc::clone(&node))),
            Some(Plant::VouchingPeers) => {
                Arc::new(Vouching(BackgroundShardStore(Arc::clone(&node))))
            }
            _ => Arc::new(BackgroundShardStore(Arc::clone(&node))),
        };
        let keeper = UpkeepWorker::start(
            Arc::clone(&node),
            Arc::clone(&self.upkeep),
            own,
            UpkeepConfig {
                reconcile_interval: *self.look_again.lock(),
                scrub_period: Some(SCRUBBED),
                clock: self.clock,
                ..UpkeepConfig::default()
            },
        );
        let looked_after = Arc::clone(&node);
        let looks = tokio::spawn(async move {
            loop {
                tokio::time::sleep(watch.interval).await;
                looked_after.check_disks().await;
            }
        });
        *self.running.lock() = Some(Running {
            node,
            keeper,
            looks: Arc::new(looks),
        });
    }

    /// Stops the storage server.
    pub(crate) async fn stop(&self) {
        let running = self.running.lock().take();
        if let Some(running) = running {
            running.looks.abort();
            running.keeper.shutdown().await;
            running.node.shutdown().await;
        }
    }

    /// Restarts the storage server with another interval for comparing disks with the metadata.
    pub(crate) async fn restart(&self, look_again: Duration) {
        self.stop().await;
        *self.look_again.lock() = look_again;
        self.start().await;
    }

    /// Cuts the power of everything and turns it on again. Data that was not durable may be lost.
    pub(crate) async fn cut_all(&self, dice: &mut Dice) {
        for bay in &self.bays {
            bay.disk().cut();
            bay.disk().fail_stalled(5);
        }
        self.fleet.cut_all(dice).await;
        self.stop().await;
        for bay in &self.bays {
            bay.power_cycle();
        }
        self.fleet.start().await;
        self.fleet.leader().await;
        self.start().await;
    }

    /// A gateway's client, which reads so many bytes ahead.
    pub(crate) fn client(&self, number: u64, window: ByteCount) -> Arc<Client> {
        let mut dice = self.dice.lock().split();
        let from = End::Gateway(number);
        let way = self.fleet.way(from);
        let planted = Planted::new(way, self.plant, dice.split());
        let chance = Mutex::new(dice);
        let config = ClientConfig {
            read_ahead_limit: window,
            balancing: client::Balancing::Always,
            random: RandomSource::from(move || chance.lock().next_word()),
            memory: ByteCount::new(128 << 20),
            metadata_timeout: Duration::from_secs(8),
            shard_timeout: Duration::from_secs(2),
            ..ClientConfig::new(NodeId::new(100 + number))
        };
        let shards = Shards {
            node: self.node(),
            wires: Arc::clone(&self.wires),
            from,
            plant: self.plant,
        };
        let client = Client::start(config, Arc::new(RemoteServices(planted)), Arc::new(shards));
        if self.recodes.load(Ordering::Relaxed) {
            client.start_recoding();
        }
        client
    }

    /// The storage server, if it is running.
    pub(crate) fn running_node(&self) -> Option<Arc<Node>> {
        let running = self.running.lock();
        running.as_ref().map(|running| Arc::clone(&running.node))
    }

    pub(crate) fn node(&self) -> Arc<Node> {
        let running = self.running.lock().clone();
        running.expect("the node runs").node
    }

    pub(crate) fn keeper(&self) -> Arc<UpkeepWorker> {
        let running = self.running.lock().clone();
        running.expect("the node runs").keeper
    }

    /// The disks with data, and their bays.
    pub(crate) fn disks(&self) -> Vec<(usize, DiskId)> {
        let expected = self.expected.lock();
        let disks = expected.iter().enumerate();
        disks
            .filter_map(|(at, disk)| disk.map(|disk| (at, disk)))
            .collect()
    }

    /// Disks that do not serve.
    pub(crate) async fn away(&self) -> Vec<DiskId> {
        let reports = self.node().report().await;
        let serving = |disk: &DiskId| {
            let mut of = reports.iter().filter(|report| report.disk == *disk);
            of.any(|report| report.state == DiskState::Serving)
        };
        let disks = self.disks().into_iter().map(|(_, disk)| disk);
        disks.filter(|disk| !serving(disk)).collect()
    }

    /// Whether every disk serves, and was compared with the metadata.
    pub(crate) async fn is_settled(&self) -> bool {
        let reports = self.node().report().await;
        let settled = |(_, disk)| {
            let mut of = reports.iter().filter(|report| report.disk == disk);
            of.any(DiskReport::is_reconciled)
        };
        self.disks().into_iter().all(settled)
    }

    /// The health of the data, if a server answers.
    pub(crate) async fn health(&self) -> Option<(ClusterHealth, bool)> {
        let (away, all_there) = (self.away().await, self.is_settled().await);
        let health = self.operator.health(away).await.ok()?;
        let whole = all_there
            && health.repairs.is_empty()
            && health.deletes == 0
            && health.waiting == 0
            && health.tolerates.is_none_or(|tolerates| tolerates == 2);
        Some((health, whole))
    }

    /// Waits until the data is fully redundant.
    pub(crate) async fn until_whole(&self, seconds: u32) -> Result<(), String> {
        let mut last = None;
        for _ in 0..seconds {
            match self.health().await {
                Some((_, true)) => return Ok(()),
                other => last = other.or(last),
            }
            self.fleet.revive().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let away = self.node().report().await;
        Err(format!("not whole: {last:?}, {away:?}"))
    }

    /// Replaces a disk whose content is lost by a new one in a spare bay.
    pub(crate) async fn replace(&self, at: usize, lost: DiskId) -> Result<(), String> {
        let (id, fresh) = self.fresh_disk().await?;
        patiently(|| self.operator.replace_disk(lost, listed(id, self.server))).await?;
        self.take_out(at, lost).await;
        self.put_in(id, fresh, Some(at));
        Ok(())
    }

    /// Adds a new disk in a spare bay.
    pub(crate) async fn add_disk(&self) -> Result<(), String> {
        let (id, fresh) = self.fresh_disk().await?;
        patiently(|| self.operator.admit_disk(listed(id, self.server))).await?;
        self.put_in(id, fresh, None);
        Ok(())
    }

    async fn fresh_disk(&self) -> Result<(DiskId, SimDisk), String> {
        let id = patiently(|| self.operator.reserve_disk_id()).await?;
        let fresh = SimDisk::new(id.get());
        stamp_as(&fresh, self.server, id).await;
        Ok((id, fresh))
    }

    /// Uses any spare bay except this one.
    fn put_in(&self, id: DiskId, fresh: SimDisk, but: Option<usize>) {
        let mut expected = self.expected.lock();
        let spare = (0..self.bays.len()).find(|at| Some(*at) != but && expected[*at].is_none());
        let spare = spare.expect("more bays than disks");
        expected[spare] = Some(id);
        self.bays[spare].put(fresh);
    }

    /// Removes a disk. Its bay becomes a spare one.
    pub(crate) async fn take_out(&self, at: usize, disk: DiskId) {
        self.node().retire(disk).await;
        self.expected.lock()[at] = None;
    }
}

/// Repeats a call until the metadata service answers.
async fn patiently<'a, T>(ask: impl Fn() -> MetadataFuture<'a, T>) -> Result<T, String> {
    let mut last = String::new();
    for _ in 0..120 {
        match ask().await {
            Ok(answer) => return Ok(answer),
            Err(error) => last = format!("the metadata service: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Err(last)
}

fn listed(id: DiskId, node: NodeId) -> Disk {
    let class = DiskClass::Flash;
    Disk { id, node, class }
}

async fn stamp_as(disk: &SimDisk, node: NodeId, id: DiskId) {
    let stamp = Stamp {
        cluster: CLUSTER,
        node,
        disk: id,
    };
    stamp::write_to(disk, &stamp).await.expect("an empty disk");
}
