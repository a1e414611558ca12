//! The bucket gets another coding, while clients work and faults happen, or after a backup that is restored afterwards.

use crate::run::{Run, WINDOW};
use messages::recoding::{RecodeGoal, RecodingStatus};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Seconds within which every blob is recoded, and within which the old shards are released.
const RECODED_WITHIN: u32 = 600;

impl Run {
    /// Recodes during a round of load and faults. Afterwards the old shards go, and every key is read.
    pub(crate) async fn recode(&mut self) -> Result<(), String> {
        self.world.recodes.store(true, Ordering::Relaxed);
        self.start_recoding().await;
        self.round().await?;
        self.world.recodes.store(false, Ordering::Relaxed);
        self.heal().await?;
        self.finish_recoding().await?;
        let is_released = |status: &RecodingStatus| status.summary.retired.blobs == 0;
        self.until_recoding(is_released).await?;
        self.heal().await?;
        self.compare("under another coding").await
    }

    /// Recodes what is left, over wires that lose calls. Blobs that have failed are queued again.
    pub(crate) async fn finish_recoding(&mut self) -> Result<(), String> {
        let gateway = self.world.client(7, WINDOW);
        gateway.start_recoding();
        self.world.wires.bad_weather(true);
        self.start_recoding().await;
        tokio::time::sleep(Duration::from_secs(20)).await;
        self.world.wires.bad_weather(false);
        let has_ended = |status: &RecodingStatus| status.recodings.iter().all(|it| it.has_ended);
        self.until_recoding(has_ended).await?;
        self.start_recoding().await;
        let status = self.until_recoding(has_ended).await?;
        gateway.shutdown().await;
        if status.summary.failed.blobs > 0 {
            return Err(format!("blobs are not recoded: {status:?}"));
        }
        self.world.faults.note("recoded bucket");
        Ok(())
    }

    async fn start_recoding(&self) {
        // It tolerates as many losses as 4+2, and its chunks are shorter.
        let goal = RecodeGoal::coding("3+2".parse().expect("a profile"));
        loop {
            self.world.fleet.revive().await;
            let leader = self.world.fleet.leader().await;
            match leader.recoder.start_recoding(self.bucket.id, goal).await {
                Ok(()) => return,
                Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
            }
        }
    }

    async fn until_recoding(
        &self,
        holds: impl Fn(&RecodingStatus) -> bool,
    ) -> Result<RecodingStatus, String> {
        let mut last = None;
        for _ in 0..RECODED_WITHIN {
            self.world.fleet.revive().await;
            match self
                .world
                .fleet
                .leader()
                .await
                .recoder
                .recoding_status()
                .await
            {
                Ok(status) if holds(&status) => return Ok(status),
                other => last = Some(other),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(format!("recoding does not end: {last:?}"))
    }
}
