//! A cluster in simulated time: the service, a storage server with its upkeep, and a gateway that recodes.

use crate::fixture::{key, profile};
use crate::idle::storage_server_with_disks;
use crate::service::Gateway;
use bytes::Bytes;
use client::{Client, ClientConfig, GetError};
use disk::sim::SimDisk;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use messages::ShardStore;
use messages::metadata::{LookupRange, Tags, WriteCondition};
use messages::recoding::{KeptBackup, RecodingStatus};
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage_node::Node;
use storage_node::upkeep::{BackgroundShardStore, UpkeepConfig, UpkeepWorker};
use strongroom_metadata::tables::{BLOBS, BlobRowLocation, HEADS};
use strongroom_metadata::{BackupCensus, ServerConfig};
use types::attributes::Attributes;
use types::manifest::ChunkRun;
use types::shard::{ChunkDescription, ShardKey};
use types::{DiskId, Profile, block};

pub(crate) const RECLAIM_AFTER: Duration = Duration::from_secs(20);

pub(crate) struct Site {
    pub(crate) gateway: Gateway,
    pub(crate) client: Arc<Client>,
    pub(crate) shards: Arc<FaultyShards>,
    pub(crate) disks: Vec<SimDisk>,
    pub(crate) backups: Arc<Backups>,
    _upkeep: Arc<UpkeepWorker>,
}

/// The backups that the leader is told of.
pub(crate) struct Backups(pub(crate) Mutex<Result<Vec<KeptBackup>, String>>);

/// What goes wrong with a shard.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It can be neither read nor written.
    Away,
    /// It is read with a flipped bit, and checksums that match.
    Forged,
}

type Faults = Box<dyn Fn(ShardKey) -> Option<Fault> + Send>;

/// The storage server, as the gateway reaches it.
pub(crate) struct FaultyShards {
    pub(crate) node: Arc<Node>,
    faults: Mutex<Faults>,
}

impl Site {
    pub(crate) async fn new() -> Self {
        let config = ServerConfig {
            reclaim_after: RECLAIM_AFTER,
            ..ServerConfig::new(profile())
        };
        let gateway = Gateway::with(config).await;
        let (service, table) = (&gateway.server, gateway.table().await);
        let backups = Arc::new(Backups(Mutex::new(Ok(Vec::new()))));
        service.recoder.list_backups_by(backups.clone());
        let (node, disks) = storage_server_with_disks(&table).await;
        let own = Arc::new(BackgroundShardStore(Arc::clone(&node)));
        let config = UpkeepConfig::default();
        let upkeep = UpkeepWorker::start(Arc::clone(&node), service.clone(), own, config);
        let faults: Mutex<Faults> = Mutex::new(Box::new(|_| None));
        let shards = Arc::new(FaultyShards { node, faults });
        let config = ClientConfig::new(table.disks[0].node);
        let client = Client::start(config, service.clone(), shards.clone());
        client.start_recoding();
        tokio::time::sleep(Duration::from_secs(25)).await;
        Self {
            gateway,
            client,
            shards,
            disks,
            backups,
            _upkeep: upkeep,
        }
    }

    /// Stores an object whose name is its length.
    pub(crate) async fn put(&self, length: usize) {
        let upload = self
            .client
            .put(&self.gateway.bucket, key(&length.to_string()), None);
        let mut upload = upload.await.unwrap();
        upload.write(content(length).into()).await.unwrap();
        let stored = upload.finish(
            Attributes::default(),
            Tags::default(),
            WriteCondition::default(),
        );
        stored.await.unwrap();
    }

    pub(crate) async fn check(&self, length: usize) -> Result<(), GetError> {
        let name = key(&length.to_string());
        let download = self
            .client
            .get(&self.gateway.bucket, &name, LookupRange::All);
        let body: Vec<Bytes> = download.await?.body.try_collect().await?;
        assert!(body.concat() == content(length), "{length} has other bytes");
        Ok(())
    }

    pub(crate) fn location(&self, length: usize) -> (Profile, Vec<ChunkRun>) {
        let store = self.gateway.store();
        let head = HEADS.get(store, &(self.gateway.bucket.id, key(&length.to_string())));
        let blob = BLOBS.get(store, &head.unwrap().unwrap().extents[0].blob);
        match blob.unwrap().unwrap().place {
            BlobRowLocation::Runs { profile, runs } => (profile, runs),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn stored_shards(&self) -> u64 {
        self.shards.report().await.iter().map(|it| it.shards).sum()
    }

    pub(crate) async fn until(&self, holds: impl Fn(&RecodingStatus) -> bool) -> RecodingStatus {
        let mut status = RecodingStatus::default();
        for _ in 0..600 {
            status = self.gateway.server.recoder.recoding_status().await.unwrap();
            if holds(&status) {
                return status;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        panic!("{status:#?}");
    }
}

/// No two segments are equal.
pub(crate) fn content(length: usize) -> Vec<u8> {
    let mut bytes = vec![7; length];
    for (number, piece) in (length..).zip(bytes.as_chunks_mut::<4096>().0) {
        piece[..8].copy_from_slice(&number.to_be_bytes());
    }
    bytes
}

impl BackupCensus for Backups {
    fn kept_backups(&self) -> BoxFuture<'_, Result<Vec<KeptBackup>, String>> {
        Box::pin(std::future::ready(self.0.lock().unwrap().clone()))
    }
}

impl FaultyShards {
    pub(crate) fn set(&self, faults: impl Fn(ShardKey) -> Option<Fault> + Send + 'static) {
        *self.faults.lock().unwrap() = Box::new(faults);
    }

    fn fault(&self, key: ShardKey) -> Option<Fault> {
        self.faults.lock().unwrap()(key)
    }
}

impl ShardStore for FaultyShards {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        let (disk, key) = (request.disk, request.key);
        match self.fault(key) {
            Some(Fault::Away) => Box::pin(async move { Err(PutError::Busy { disk }) }),
            _ => self.node.put(request),
        }
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        let (key, first) = (request.key, request.first_block);
        Box::pin(async move {
            let framed = self.node.read(request).await?;
            match self.fault(key) {
                None => Ok(framed),
                Some(Fault::Away) => Err(ReadError::Missing { key }),
                Some(Fault::Forged) => {
                    let (mut sealed, mut forged) =
                        (block::strip_checksums(&framed).concat(), Vec::new());
                    sealed[20] ^= 1;
                    block::frame(key, first, &sealed, &mut forged);
                    Ok(forged.into())
                }
            }
        })
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        match self.fault(key) {
            Some(Fault::Away) => Box::pin(async move { Err(ReadError::Missing { key }) }),
            _ => self.node.describe(disk, key),
        }
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        self.node.report()
    }
}
