//! The cluster, and what can happen to it.

use crate::clock::{CALM, Clock, NOTICED};
use crate::gateways::Gateways;
use crate::hardware::{Hardware, Server};
use crate::size::{DAY, FILLED_BYTES, FleetSize, profile};
use crate::wire::Wire;
use anyhow::{Result, ensure};
use memory_log::{Machine, MemoryLog, Outage};
use messages::UpkeepService;
use messages::calls::RemoteServices;
use metadata::{Keyring, MetadataServer, ServerConfig};
use std::time::Duration;
use types::DiskId;
use types::cluster_settings::{Setting, SettingValue};
use types::placement::{Disk, Group};

/// The default of `heal_after_seconds`.
pub(crate) const HEAL_AFTER: u64 = 900;
/// No change of the layout should take longer.
pub(crate) const SETTLES_WITHIN: u64 = 7 * DAY;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Healing {
    On,
    Off,
}

pub(crate) struct Fleet {
    pub(crate) service: RemoteServices<Wire>,
    pub(crate) hardware: Hardware,
    pub(crate) gateways: Gateways,
    pub(crate) clock: Clock,
    size: FleetSize,
}

impl Fleet {
    /// A cluster at rest whose disks are three quarters full. For `stride`, see [`Clock::stride`].
    pub(crate) async fn start(size: FleetSize, healing: Healing, stride: u64) -> Result<Self> {
        let mut config = ServerConfig::new(profile());
        if healing == Healing::Off {
            let settings = &mut config.other_settings;
            settings.set(Setting::HEAL_AFTER, SettingValue::Never);
        }
        let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
        let log = MemoryLog(Machine::raised(), Outage::default());
        let server = MetadataServer::start(log, keys, config);
        server.health.start_events();
        // The service's rounds are at whole seconds, and the calls between them.
        tokio::time::sleep(Duration::from_millis(500)).await;
        let service = RemoteServices(Wire::new(server));
        let mut fleet = Self {
            gateways: Gateways::start(&service, size.gateways).await?,
            service,
            hardware: Hardware::default(),
            clock: Clock::default(),
            size,
        };
        fleet.clock.stride = Some(stride);
        for _ in 0..size.servers {
            fleet.add_server().await?;
        }
        fleet
            .service
            .0
            .service
            .fleet
            .create_groups(profile())
            .await?;
        fleet.run_until(1).await?;
        fleet.fill().await?;
        fleet.settle().await?;
        Ok(fleet)
    }

    pub(crate) async fn stop(self) {
        self.service.0.service.shutdown().await;
    }

    pub(crate) async fn settle(&mut self) -> Result<()> {
        let end = self.clock.now + SETTLES_WITHIN;
        let rests = self.run(end, Self::is_at_rest).await?;
        ensure!(rests, "the cluster has not come to rest within a week");
        Ok(())
    }

    /// Returns the server's disks.
    pub(crate) async fn add_server(&mut self) -> Result<Vec<DiskId>> {
        let (at, service) = (self.hardware.servers.len(), &self.service.0.service);
        let (node, rack) = (service.fleet.admit_node().await?, at % self.size.racks);
        service
            .fleet
            .set_rack(node, Some(format!("r{rack}")))
            .await?;
        self.hardware.servers.push(Server {
            node,
            rack,
            disks: Vec::new(),
            is_on: true,
            table_version: 0,
            access_version: None,
            leader: None,
        });
        for _ in 0..self.size.disks_per_server {
            let disk = self.new_disk(at).await?;
            self.service.admit_disk(disk).await?;
        }
        Ok(self.hardware.servers[at].disks.clone())
    }

    /// Puts a new disk in a dead one's place, with the calls of `strongroom disk replace`. `None` where that command
    /// would be refused: the server is off, or some data cannot be read.
    pub(crate) async fn replace(&mut self, dead: DiskId) -> Result<Option<DiskId>> {
        let server = self.hardware.disk(dead).server;
        let away = self.hardware.missed().map(|disk| disk.id).collect();
        let tolerates = self.service.health(away).await?.tolerates;
        if !self.hardware.servers[server].is_on || tolerates.is_some_and(|more| more < 0) {
            return Ok(None);
        }
        let new = self.new_disk(server).await?;
        self.service.replace_disk(dead, new.clone()).await?;
        Ok(Some(new.id))
    }

    async fn new_disk(&mut self, server: usize) -> Result<Disk> {
        let id = self.service.reserve_disk_id().await?;
        self.hardware.plug_in(id, server);
        self.clock.stay_awake(CALM);
        let (node, class) = (self.hardware.servers[server].node, profile().class());
        Ok(Disk { id, node, class })
    }

    /// A disk dies during an upload, whose commit records the shard as missing.
    pub(crate) async fn kill(&mut self, id: DiskId) -> Result<()> {
        let hardware = &self.hardware;
        let groups = hardware.disk(id).groups.iter();
        let mut groups = groups.filter_map(|group| hardware.table.group(*group));
        if let Some(group) = groups.find(|it| takes_uploads(it) && hardware.is_whole(it)) {
            let missing = group.slots().filter(|(_, member)| member.disk == id);
            let missing = Vec::from_iter(missing.map(|(slot, _)| slot));
            self.gateways
                .commit(&self.service, &[group], &missing)
                .await?;
        }
        let disk = self.hardware.disk_mut(id);
        disk.died_at = Some(self.clock.now);
        let server = disk.server;
        self.hardware.servers[server].disks.retain(|it| *it != id);
        self.hardware.account.erase(id);
        self.note_absence();
        Ok(())
    }

    pub(crate) fn switch_rack(&mut self, rack: usize, is_on: bool) {
        let servers = self.hardware.servers.iter_mut();
        for server in servers.filter(|server| server.rack == rack) {
            server.is_on = is_on;
        }
        match is_on {
            true => self.clock.stay_awake(CALM),
            false => self.note_absence(),
        }
    }

    fn note_absence(&mut self) {
        self.clock.stay_awake(NOTICED);
        self.clock.alarms.push(self.clock.now + HEAL_AFTER);
    }

    /// The leader forgets all that is not in the rows, as when another one takes over.
    pub(crate) async fn change_leader(&mut self) {
        self.service.0.log().1.follow(true);
        tokio::time::sleep(Duration::from_secs(3)).await;
        self.service.0.log().1.follow(false);
        // The rig runs so fast that two leaders may begin in the same millisecond, and then get the same id.
        self.hardware
            .servers
            .iter_mut()
            .for_each(|it| it.leader = None);
        self.clock.now += 3;
        self.clock.stay_awake(CALM);
    }

    /// Uploads to all open groups alike, until the disks are three quarters full on average. The metadata gets one
    /// object for each group.
    pub(crate) async fn fill(&mut self) -> Result<()> {
        let wanted = self.hardware.living().count() as u64 * FILLED_BYTES;
        let Hardware { table, account, .. } = &mut self.hardware;
        let mut groups: Vec<&Group> = table.groups.iter().filter(|it| takes_uploads(it)).collect();
        let more = wanted.saturating_sub(account.stored(&table.groups));
        let each = more / (groups.len() * profile().total_shards()) as u64;
        groups.retain(|group| {
            let is_first = account.slot_bytes(group.id) == 0;
            account.upload(group, each);
            is_first
        });
        self.gateways.commit(&self.service, &groups, &[]).await?;
        self.compare_disks();
        Ok(())
    }

    /// Commits one more object in each group, and adds no bytes.
    pub(crate) async fn add_objects(&mut self) -> Result<()> {
        let groups = self.hardware.table.groups.iter();
        let groups: Vec<&Group> = groups.filter(|it| takes_uploads(it)).collect();
        self.gateways.commit(&self.service, &groups, &[]).await
    }

    /// Lets all disks make their hourly comparison now.
    pub(crate) fn compare_disks(&mut self) {
        for disk in &mut self.hardware.disks {
            (disk.next_comparison, disk.has_stale_sizes) = (0, true);
        }
        self.clock.stay_awake(NOTICED);
    }

    /// Fails unless the table names only disks that serve and have all of their slots.
    pub(crate) fn ensure_whole(&self) -> Result<()> {
        let groups = self.hardware.table.groups.iter();
        let short = groups.filter(|it| !self.hardware.is_whole(it)).count();
        ensure!(short == 0, "{short} groups lack a slot");
        Ok(())
    }
}

fn takes_uploads(group: &Group) -> bool {
    group.profile == profile() && group.moving.is_none()
}
