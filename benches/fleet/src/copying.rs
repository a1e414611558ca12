//! Moves the bytes. Each disk works on one slot at a time: the first of its tasks that it can do.
//!
//! A slot is copied from its member if that serves and has it. Otherwise each byte costs a read on k other disks, which
//! are chosen as in `storage-node/src/upkeep/repair/rebuild.rs`: the first by slot number.

use crate::hardware::{Hardware, SimulatedDisk, position};
use crate::sharing::{Uses, fair_rates};
use crate::size::{DISK_BYTES, DISK_SHARE, LINK_SHARE, SERVER_PACE};
use types::{DiskId, Epoch, GroupId, Slot};

/// A slot that a disk is writing.
struct Transfer {
    group: GroupId,
    slot: Slot,
    to: DiskId,
    bytes_left: u64,
    uses: Uses,
}

impl Hardware {
    pub(crate) fn is_copying(&self) -> bool {
        self.disks
            .iter()
            .any(|disk| self.transfer_to(disk).is_some())
    }

    /// Copies for `most` seconds, or until no disk has work. After `least` seconds it also stops once any disk has run
    /// out of work. Returns the seconds.
    pub(crate) fn copy(&mut self, least: u64, most: u64) -> u64 {
        self.disks.iter_mut().for_each(|disk| disk.rate = 0);
        let transfers = self.disks.iter().filter_map(|disk| self.transfer_to(disk));
        let mut transfers: Vec<Transfer> = transfers.collect();
        let (mut passed, mut end) = (0.0, most as f64);
        while passed < end && !transfers.is_empty() {
            let mut capacities = vec![DISK_SHARE; self.disks.len()];
            capacities.resize(self.disks.len() + 2 * self.servers.len(), LINK_SHARE);
            capacities.extend(self.servers.iter().map(|_| SERVER_PACE));
            let uses: Vec<&Uses> = transfers.iter().map(|it| &it.uses).collect();
            let rates = fair_rates(capacities, &uses);
            let needs = transfers.iter().zip(&rates);
            let needs = needs.map(|(it, rate)| it.bytes_left as f64 / rate);
            let next = needs.fold(f64::INFINITY, f64::min);
            let step = next.min(end - passed);
            passed = if step < next { end } else { passed + step };
            for (mut it, rate) in std::mem::take(&mut transfers).into_iter().zip(rates) {
                let bytes = it.bytes_left.min((rate * step).ceil() as u64);
                self.account.write(it.group, it.slot, it.to, bytes);
                self.written += bytes;
                self.disk_mut(it.to).rate = rate as u64;
                it.bytes_left -= bytes;
                if it.bytes_left > 0 {
                    transfers.push(it);
                } else if let Some(next) = self.transfer_to(self.disk(it.to)) {
                    transfers.push(next);
                } else {
                    end = end.min(passed.max(least as f64));
                }
            }
        }
        (passed.ceil() as u64).min(most)
    }

    fn transfer_to(&self, disk: &SimulatedDisk) -> Option<Transfer> {
        let moves = disk.moves.iter().map(|it| (it.group, it.slot, it.epoch));
        let repairs = disk.repairs.iter();
        let repairs = repairs.map(|it| (it.at.group, it.at.slot, it.epoch));
        let mut tasks = moves.chain(repairs).filter(|_| self.serves(disk.id));
        tasks.find_map(|task| self.transfer(disk, task))
    }

    /// `None` if the task is done or outdated, too few disks have the data, or the disk has no room.
    fn transfer(
        &self,
        to: &SimulatedDisk,
        (id, slot, epoch): (GroupId, Slot, Epoch),
    ) -> Option<Transfer> {
        let group = self.table.group(id).filter(|it| it.epoch == epoch)?;
        let bytes_left = self.account.lacking(id, slot, to.id);
        if bytes_left == 0 || self.account.used(to.id) + bytes_left > DISK_BYTES {
            return None;
        }
        let members = group.slots().map(|(slot, member)| (slot, member.disk));
        let mut sources: Vec<(Slot, DiskId)> = members
            .filter(|(slot, disk)| {
                self.serves(*disk) && self.account.lacking(id, *slot, *disk) == 0
            })
            .collect();
        match sources.iter().find(|source| source.0 == slot) {
            Some(member) => sources = vec![*member],
            None if sources.len() < group.profile.data_shards() => return None,
            None => sources.truncate(group.profile.data_shards()),
        }
        let outgoing = |server: usize| self.disks.len() + 2 * server;
        let lanes = outgoing(self.servers.len()) + to.server;
        let mut uses = vec![(position(to.id), 1.0), (lanes, sources.len() as f64)];
        for (_, source) in sources {
            uses.push((position(source), 1.0));
            let from = self.disk(source).server;
            if from != to.server {
                uses.extend([(outgoing(from), 1.0), (outgoing(to.server) + 1, 1.0)]);
            }
        }
        Some(Transfer {
            group: id,
            slot,
            to: to.id,
            bytes_left,
            uses,
        })
    }
}
