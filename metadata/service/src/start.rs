//! Starts the service and its jobs. The registrar and the audit start further ones.

use crate::accounts::temporary_keys::TokenKeys;
use crate::base::clock::Clock;
use crate::config::ServerConfig;
use crate::destruction::steps::Destruction;
use crate::destruction::targets::CopyRecords;
use crate::fleet::slot_moves::SlotMoves;
use crate::keyring::Keyring;
use crate::keys::leftovers::LeftoverKeys;
use crate::keys::named::DueRemovals;
use crate::keys::rotation::KeyRotation;
use crate::reclaim::lifecycle::Lifecycles;
use crate::reclaim::sweep::Sweep;
use crate::recoder::{self, RecodingQueue, RetiredShards};
use crate::server::MetadataServer;
use crate::transfers::TransferUpkeep;
use jobs::{Job, Schedule};
use metadata_raft::replicated_log::ReplicatedLog;
use std::sync::Arc;
use std::time::Duration;

impl MetadataServer {
    /// Starts the service on a running log. Cluster time moves on while this server leads.
    pub fn start(log: impl ReplicatedLog, keys: Keyring, config: ServerConfig) -> Arc<Self> {
        let server = Self::new(Arc::new(log), keys, config);
        server.start_leader_jobs();
        server
    }

    /// This is not generic, so that the jobs are compiled once.
    fn start_leader_jobs(self: &Arc<Self>) {
        let every = |seconds| Schedule::every(Duration::from_secs(seconds));
        let seldom = Schedule::every(self.config.pace.look_interval());
        let ms = Duration::from_millis;
        self.lead::<Clock>("cluster time", every(1));
        self.lead::<Sweep>("reclaiming", every(1).bulk(ms(750)));
        self.lead::<SlotMoves>("moves of slots", every(1).pause_first());
        self.lead::<Lifecycles>("lifecycle rules", every(60).pause_first().bulk(ms(200)));
        self.lead::<RecodingQueue>(
            recoder::JOB,
            every(10).bulk(ms(500)).retry_after(ms(1000), ms(1000)),
        );
        self.lead::<RetiredShards>("retention of recoded shards", every(10).bulk(ms(750)));
        self.lead::<KeyRotation>("rotation of bucket keys", seldom.bulk(ms(750)));
        self.lead::<LeftoverKeys>("keys of deleted buckets", seldom);
        self.lead::<TokenKeys>("keys of session tokens", seldom);
        self.lead::<DueRemovals>("named keys", seldom.bulk(ms(250)));
        self.lead::<Destruction>("destruction", seldom.bulk(ms(250)));
        self.lead::<CopyRecords>("records of copies", seldom);
        self.lead::<TransferUpkeep>("leftovers of transfers", seldom);
    }

    fn lead<J: Job<Self> + Default>(self: &Arc<Self>, name: &'static str, schedule: Schedule) {
        self.jobs.start_on_leader(name, schedule, self, J::default);
    }
}
