//! Plays the calls that `storage-node/src/upkeep/` makes, at its intervals.

use crate::hardware::{Hardware, SimulatedDisk, shards_in};
use crate::size::{DISK_BYTES, HOUR};
use crate::wire::Wire;
use anyhow::Result;
use messages::UpkeepService;
use messages::calls::RemoteServices;
use messages::healing::DiskProgress;
use messages::redundancy::DiskContent;
use messages::upkeep::{CompletedRepair, DiskCapacityReport};
use std::collections::BTreeMap;
use types::{ByteCount, DiskId};

/// Seconds between reports, and between requests for moves while none comes.
const REPORT_INTERVAL: u64 = 5;
/// Seconds between requests for deletions and repairs while the news say that none waits.
const TASK_INTERVAL: u64 = 30;

/// One second of all storage servers.
pub(crate) struct StorageCalls<'a> {
    pub(crate) service: &'a RemoteServices<Wire>,
    pub(crate) hardware: &'a mut Hardware,
    /// By the service's clock.
    pub(crate) second: u64,
    /// With the skipped time.
    pub(crate) now: u64,
    /// Whether the hourly comparison asks for the runs of each slot. Otherwise it only counts their bytes.
    pub(crate) asks_for_runs: bool,
}

impl StorageCalls<'_> {
    /// Returns whether repairs wait.
    pub(crate) async fn make(mut self) -> Result<bool> {
        // The loops of moves and of repairs each ask.
        self.ask_for_news().await?;
        let repairs_wait = self.ask_for_news().await?;
        for at in 0..self.hardware.servers.len() {
            let server = &self.hardware.servers[at];
            if !server.is_on {
                continue;
            }
            let (disks, turn) = (server.disks.clone(), self.second + at as u64);
            let reports = turn.is_multiple_of(REPORT_INTERVAL);
            let asks_anyway = turn.is_multiple_of(TASK_INTERVAL);
            for disk in disks.iter().copied() {
                let known = self.hardware.disk(disk);
                if reports || !known.incoming.is_empty() {
                    self.ask_for_moves(disk).await?;
                }
                if asks_anyway {
                    self.service.deletes(disk, None).await?;
                }
                if asks_anyway || repairs_wait {
                    self.ask_for_repairs(disk).await?;
                }
                if self.now >= self.hardware.disk(disk).next_comparison {
                    self.compare(disk).await?;
                }
            }
            if reports {
                self.report_capacities(&disks).await?;
                self.report_slot_sizes(at, &disks).await?;
                let known = &mut self.hardware.servers[at].access_version;
                let newer = self.service.access(*known).await?;
                *known = newer.map(|access| access.version).or(*known);
            }
            if reports || disks.iter().any(|it| self.hardware.disk(*it).rate > 0) {
                let progress = |disk: &DiskId| self.progress(self.hardware.disk(*disk));
                let progress = disks.iter().map(progress).collect();
                self.service.note_progress(progress).await?;
            }
        }
        Ok(repairs_wait)
    }

    async fn ask_for_news(&mut self) -> Result<bool> {
        // This call stands for nobody. It also updates the service's index, which happens once and not for each caller.
        let own = UpkeepService::news(&*self.service.0.service, self.hardware.table.version);
        let news = own.await?;
        if let Some(update) = news.table {
            self.hardware.learn(update);
        }
        let mut callers = BTreeMap::<u64, usize>::new();
        for server in self.hardware.servers.iter_mut().filter(|it| it.is_on) {
            *callers.entry(server.table_version).or_default() += 1;
            server.table_version = self.hardware.table.version;
        }
        for (known, callers) in callers {
            self.service.0.next_call_is_for(callers);
            self.service.news(known).await?;
        }
        Ok(news.waiting.repairs)
    }

    async fn ask_for_moves(&mut self, disk: DiskId) -> Result<()> {
        let (account, held) = (&self.hardware.account, &self.hardware.disk(disk).groups);
        let slots = if held.is_empty() { 100 } else { held.len() };
        let slot = (account.used(disk) / slots as u64).max(1);
        let room = DISK_BYTES.saturating_sub(account.used(disk)) / slot;
        let room = u32::try_from(room).unwrap_or(u32::MAX);
        let tasks = self.service.moves(disk, room).await?;
        for task in &tasks {
            if account.lacking(task.group, task.slot, disk) == 0 {
                self.service.moved(disk, *task).await?;
            }
        }
        self.hardware.disk_mut(disk).moves = tasks;
        Ok(())
    }

    async fn ask_for_repairs(&mut self, disk: DiskId) -> Result<()> {
        let (mut done, mut tasks) = (Vec::new(), self.service.repairs(disk, None).await?);
        tasks.retain(|task| {
            let (at, epoch) = (task.at, task.epoch);
            let is_done = self.hardware.account.lacking(at.group, at.slot, disk) == 0;
            done.extend(is_done.then_some(CompletedRepair { at, epoch }));
            !is_done
        });
        if !done.is_empty() {
            self.service.repaired(disk, done).await?;
        }
        self.hardware.disk_mut(disk).repairs = tasks;
        Ok(())
    }

    async fn compare(&mut self, id: DiskId) -> Result<()> {
        let (disk, account) = (self.hardware.disk(id), &self.hardware.account);
        let mut compared_before = disk.compared_before;
        for group in disk.groups.iter().filter(|_| self.asks_for_runs) {
            let mut from = Some(disk.compared_before);
            while let Some(start) = from {
                let covered = self.service.covered(*group, start).await?;
                from = covered.up_to.map(|last| last.plus(1));
                let leased = covered.leased.iter().map(|lease| lease.first);
                compared_before = leased.fold(covered.unissued, Ord::min);
            }
        }
        let counts = disk.has_stale_sizes || self.asks_for_runs;
        let copies = disk.groups.iter().filter(|_| counts).filter_map(|group| {
            let copy = account.copies(*group).iter().find(|it| it.disk == id)?;
            Some((*group, ByteCount::new(copy.bytes)))
        });
        let slots = copies.collect();
        let disk = self.hardware.disk_mut(id);
        if counts {
            (disk.sizes.slots, disk.has_sent_sizes, disk.has_stale_sizes) = (slots, false, false);
        }
        (disk.compared_before, disk.next_comparison) = (compared_before, self.now + HOUR);
        Ok(())
    }

    async fn report_capacities(&self, disks: &[DiskId]) -> Result<()> {
        let report = |disk: &DiskId| {
            let used = self.hardware.account.used(*disk);
            DiskCapacityReport {
                open_seconds: None,
                disk: *disk,
                capacity: Some(ByteCount::new(DISK_BYTES)),
                failing_seconds: None,
                content: Some(DiskContent {
                    shards: shards_in(used),
                    bytes: ByteCount::new(used),
                }),
                full: used >= DISK_BYTES,
            }
        };
        let reports = disks.iter().map(report).collect();
        Ok(self.service.note_disks(reports).await?)
    }

    async fn report_slot_sizes(&mut self, server: usize, disks: &[DiskId]) -> Result<()> {
        loop {
            let due = disks.iter().map(|disk| self.hardware.disk(*disk));
            let due = due.filter(|disk| !disk.has_sent_sizes);
            let sizes = due.map(|disk| disk.sizes.clone()).collect();
            let leader = Some(self.service.note_slot_sizes(sizes).await?);
            let before = std::mem::replace(&mut self.hardware.servers[server].leader, leader);
            for disk in disks {
                self.hardware.disk_mut(*disk).has_sent_sizes = before == leader;
            }
            if before == leader {
                return Ok(());
            }
        }
    }

    fn progress(&self, disk: &SimulatedDisk) -> DiskProgress {
        let account = &self.hardware.account;
        let used = account.used(disk.id);
        let copied = disk.moves.iter().map(|task| {
            let lacking = account.lacking(task.group, task.slot, disk.id);
            let copied = account.slot_bytes(task.group) - lacking;
            (task.group, ByteCount::new(copied))
        });
        let is_moving = !disk.moves.is_empty();
        DiskProgress {
            disk: disk.id,
            used: ByteCount::new(used),
            free: ByteCount::new(DISK_BYTES.saturating_sub(used)),
            shards: shards_in(used),
            move_rate: if is_moving { disk.rate } else { 0 },
            repair_rate: if is_moving { 0 } else { disk.rate },
            copied: copied.collect(),
            sole_copies: disk.sole_copies.clone(),
        }
    }
}
