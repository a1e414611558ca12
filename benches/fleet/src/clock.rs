//! Lets time pass: second by second while the service has something to decide, and in skips between.
//!
//! Bytes move during a skip, and the service's clock stands still. So a skip can only delay the service: it hears of
//! finished slots afterwards. Cluster time follows a skip only while an absent disk is not due yet.

use crate::fleet::Fleet;
use crate::hardware::Hardware;
use crate::storage::StorageCalls;
use anyhow::Result;
use metadata::apply::MAX_TICK_MS;
use std::time::Duration;

/// Seconds in which the service acts on a report or a silence, with some to spare: it looks every 20 s.
pub(crate) const NOTICED: u64 = 35;
/// The same for disks that come or go for good, after which it waits a minute for calm.
pub(crate) const CALM: u64 = 100;
/// Between the end of a move and the task for the next one, the table stays the same for less than this.
const QUIET_WHILE_COPYING: u64 = 3;

#[derive(Default)]
pub(crate) struct Clock {
    /// Seconds since the start.
    pub(crate) now: u64,
    /// Those of them that the service has run.
    pub(crate) lived: u64,
    /// The shortest skip while disks have work. `None`: nothing is skipped, and comparisons ask for runs.
    pub(crate) stride: Option<u64>,
    /// When absent disks become due.
    pub(crate) alarms: Vec<u64>,
    /// By `lived`: before when nothing is skipped, and when the table last changed or copying was skipped.
    awake_until: u64,
    changed: u64,
    repairs_wait: bool,
}

impl Clock {
    pub(crate) fn stay_awake(&mut self, seconds: u64) {
        self.awake_until = self.awake_until.max(self.lived + seconds);
    }
}

impl Fleet {
    /// Runs until `is_done`, but not beyond the time `end`. Returns whether it is done.
    pub(crate) async fn run(&mut self, end: u64, is_done: impl Fn(&Self) -> bool) -> Result<bool> {
        while !is_done(self) {
            if self.clock.now >= end {
                return Ok(false);
            }
            if !self.skip(end) {
                self.live_a_second().await?;
            }
        }
        Ok(true)
    }

    pub(crate) async fn run_until(&mut self, end: u64) -> Result<()> {
        self.run(end, |_| false).await.map(drop)
    }

    /// Whether the cluster does nothing, and will do nothing until it is disturbed.
    pub(crate) fn is_at_rest(&self) -> bool {
        let clock = &self.clock;
        clock.lived >= clock.awake_until.max(clock.changed + NOTICED)
            && clock.alarms.is_empty()
            && !clock.repairs_wait
            && self.hardware.disks.iter().all(|it| it.incoming.is_empty())
    }

    async fn live_a_second(&mut self) -> Result<()> {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let (clock, hardware) = (&mut self.clock, &mut self.hardware);
        (clock.now, clock.lived) = (clock.now + 1, clock.lived + 1);
        hardware.copy(1, 1);
        let disks = |it: &Hardware| (it.table.disks.len(), it.missed().count());
        let (version, before) = (hardware.table.version, disks(hardware));
        let calls = StorageCalls {
            service: &self.service,
            hardware,
            second: clock.lived,
            now: clock.now,
            asks_for_runs: clock.stride.is_none(),
        };
        clock.repairs_wait = calls.make().await?;
        let newest = hardware.table.version;
        if newest != version {
            clock.changed = clock.lived;
        }
        if disks(hardware) != before {
            clock.stay_awake(CALM);
        }
        if newest != version || clock.lived.is_multiple_of(10) {
            hardware.clean_up_leftovers();
        }
        if clock.alarms.extract_if(.., |at| *at <= clock.now).count() > 0 {
            clock.stay_awake(NOTICED);
        }
        self.gateways.poll(&self.service, clock.lived, newest).await
    }

    /// Returns whether it has skipped any time.
    fn skip(&mut self, end: u64) -> bool {
        let (clock, hardware) = (&mut self.clock, &mut self.hardware);
        let quiet = clock.lived - clock.changed;
        let Some(stride) = clock.stride else {
            return false;
        };
        // The leader waits ten minutes for a silent target.
        let mut targets = hardware.disks.iter().filter(|it| !it.incoming.is_empty());
        if clock.lived < clock.awake_until
            || quiet < QUIET_WHILE_COPYING
            || targets.any(|disk| !hardware.serves(disk.id))
        {
            return false;
        }
        let wake = clock.alarms.iter().copied().fold(end, u64::min);
        let most = wake.saturating_sub(clock.now);
        let skipped = match hardware.is_copying() {
            true => {
                clock.changed = clock.lived;
                hardware.copy(stride, most)
            }
            false if quiet >= NOTICED => most,
            false => 0,
        };
        let mut left_ms = skipped * 1000;
        while left_ms > 0 && !clock.alarms.is_empty() {
            self.service.0.log().0.tick(left_ms.min(MAX_TICK_MS));
            left_ms = left_ms.saturating_sub(MAX_TICK_MS);
        }
        clock.now += skipped;
        skipped > 0
    }
}
