//! Puts the parts of the service together. Each gets the parts that it calls, and no others.

use crate::accounts::Accounts;
use crate::destruction::Destructions;
use crate::fleet::Fleet;
use crate::health::Health;
use crate::keys::Keys;
use crate::objects::Objects;
use crate::reclaim::Reclaimer;
use crate::recoder::Recoder;
use crate::recovery::Recovery;
use crate::transfers::Transfers;
use crate::usage::Usage;
use jobs::Jobs;
use messages::metadata::MetadataError;
use metadata_audit::Audit;
use metadata_core::keyring::Keyring;
use metadata_core::{Core, ServerConfig};
use metadata_raft::replicated_log::ReplicatedLog;
use metadata_state::store::{Store, StoreError};
use std::sync::Arc;

/// The metadata service. It has no state beside its parts.
pub struct MetadataServer {
    pub core: Arc<Core>,
    pub audit: Arc<Audit>,
    pub accounts: Arc<Accounts>,
    pub keys: Arc<Keys>,
    pub objects: Arc<Objects>,
    pub recovery: Arc<Recovery>,
    pub fleet: Arc<Fleet>,
    pub transfers: Arc<Transfers>,
    pub recoder: Arc<Recoder>,
    pub reclaimer: Arc<Reclaimer>,
    pub destructions: Arc<Destructions>,
    pub usage: Arc<Usage>,
    pub health: Arc<Health>,
}

impl MetadataServer {
    /// Starts the service and its jobs on a running log.
    pub fn start(log: impl ReplicatedLog, keys: Keyring, config: ServerConfig) -> Arc<Self> {
        Self::on(Core::start(Arc::new(log), keys, config))
    }

    fn on(core: Arc<Core>) -> Arc<Self> {
        let audit = Audit::new(&core);
        let accounts = Accounts::start(&core);
        let keys = Keys::start(&core, &audit);
        let objects = Objects::new(&core, &keys);
        let recovery = Recovery::new(&core);
        let fleet = Fleet::start(&core);
        let transfers = Transfers::start(&core, &objects);
        let recoder = Recoder::start(&core, &fleet);
        let reclaimer = Reclaimer::start(&core, &recovery, &fleet, &recoder);
        let destructions =
            Destructions::start(&core, &audit, &keys, &objects, &recovery, &transfers);
        let usage = Usage::new(&core);
        let health = Health::new(&core, &audit, &recovery, &fleet, &transfers, &recoder);
        Arc::new(Self {
            core,
            audit,
            accounts,
            keys,
            objects,
            recovery,
            fleet,
            transfers,
            recoder,
            reclaimer,
            destructions,
            usage,
            health,
        })
    }

    /// As [`Core::read`].
    ///
    /// # Errors
    /// `Unavailable` when there is no quorum, or the store is broken.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        self.core.read(read).await
    }

    /// This server's keys, for tests that replace the ring key without a registrar.
    pub fn keyring(&self) -> &Keyring {
        &self.core.keyring
    }

    /// Its background jobs. The program adds its own.
    pub fn jobs(&self) -> &Jobs {
        &self.core.jobs
    }

    /// Stops the jobs. The log goes on until its owner stops it.
    pub async fn shutdown(&self) {
        self.core.jobs.shutdown().await;
    }
}
