//! Single measurements, each on a cluster at rest.

use crate::fleet::{Fleet, SETTLES_WITHIN};
use crate::size::{HOUR, MINUTE};
use crate::wire::Cost;
use anyhow::{Result, ensure};
use types::DiskId;

/// The leader hears of a finished slot at most this much later than it would.
pub(crate) const EXACT_STRIDE: u64 = MINUTE;

/// A stretch of time, and what was done in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) seconds: u64,
    /// Those of them that were not skipped. The cost is theirs.
    pub(crate) lived: u64,
    pub(crate) cost: Cost,
    /// Bytes that moves have written.
    pub(crate) written: u64,
}

impl Fleet {
    /// Since the start.
    pub(crate) fn span(&self) -> Span {
        Span {
            seconds: self.clock.now,
            lived: self.clock.lived,
            cost: self.service.0.cost(),
            written: self.hardware.written,
        }
    }

    pub(crate) fn span_since(&self, start: Span) -> Span {
        let now = self.span();
        Span {
            seconds: now.seconds - start.seconds,
            lived: now.lived - start.lived,
            cost: now.cost - start.cost,
            written: now.written - start.written,
        }
    }

    /// From the death of these disks until other disks have all their slots.
    pub(crate) async fn rebuild(&mut self, disks: &[DiskId]) -> Result<Span> {
        self.clock.stride = Some(EXACT_STRIDE);
        let start = self.span();
        for disk in disks {
            self.kill(*disk).await?;
        }
        let is_healed = |fleet: &Self| fleet.hardware.missed().next().is_none();
        let is_healed = self.run(start.seconds + SETTLES_WITHIN, is_healed).await?;
        ensure!(is_healed, "the dead disks are not healed within a week");
        self.ensure_whole()?;
        Ok(self.span_since(start))
    }

    /// The bytes that one more server must get for its share.
    pub(crate) fn share_of(&self, new: &[DiskId]) -> u64 {
        let stored = self.hardware.account.stored(&self.hardware.table.groups);
        stored / self.hardware.living().count() as u64 * new.len() as u64
    }

    /// From adding a server until the cluster is at rest. Also returns the least bytes that had to move.
    pub(crate) async fn grow(&mut self) -> Result<(Span, u64)> {
        let start = self.span();
        let new = self.add_server().await?;
        self.settle().await?;
        self.ensure_whole()?;
        Ok((self.span_since(start), self.share_of(&new)))
    }

    /// An hour without skips, after the disks have compared all objects. It has one comparison of each disk.
    pub(crate) async fn idle_hour(&mut self) -> Result<Span> {
        self.clock.stride = None;
        self.compare_disks();
        self.run_until(self.clock.now + 10).await?;
        let start = self.span();
        self.run_until(start.seconds + HOUR).await?;
        Ok(self.span_since(start))
    }
}
