//! The data path of a gateway: encrypts, codes and stores objects, and reads them back even if disks are lost.
//!
//! ```text
//! put    bytes -> encrypted segments -> coded chunk -> k + m shards, all sent at once -> commit
//! part   the same with another commit; later one command makes an object of the parts
//! copy   one command; no byte is moved
//! get    lookup -> plan -> read each range, or rebuild it from other shards -> decrypt -> bytes
//! ```
//!
//! | folder | job |
//! | --- | --- |
//! | `write/` | from a client's bytes to a committed blob |
//! | `read/` | from an object's range to verified plaintext |
//! | `recode/` | gives stored blobs another profile, as the leader asks |
//! | `probe.rs` | tries a write and a read when the leader asks whether this gateway works |
//! | `cache/` | encrypted blocks that downloads share |
//! | `session/` | the metadata service: the session, what is reserved in it, and the way to the leader |
//! | `nodes/` | the storage servers: where each disk is, which group takes a chunk, how fast disks answer |
//! | `batcher.rs` | lets short requests for one server share an exchange |
//! | `fair/` | who is served next when memory, disks or links are short |
//!
//! A [`Client`] talks to two services, [`MetadataService`] and [`ShardStore`]. Each may be in this process or behind
//! [`MetadataRouter`] and [`StorageNodes`]. `write/` and `read/` do not know each other. Decisions are pure functions
//! (`read/plan.rs`, `write/quorum.rs`, `write/runs.rs`, `nodes/group_choice.rs`).
//!
//! What always holds:
//!
//! - An object is acknowledged only when at least k + 1 shards of every chunk are durable, empty ones included, and the
//!   commit was answered (`write/chunk_writer.rs`).
//! - Plaintext is returned only after its tag was checked, so that no wrong byte is ever returned.
//! - All object bytes in memory are reserved from one [`BufferBudget`].
//! - Dropping an upload, a download or the client stops everything that it started.
//! - A commit is never repeated under another request number if it may have been executed, and a chunk id is never
//!   written with different bytes.

mod audit;
mod background;
mod batcher;
mod bucket;
mod budget;
mod buffer_pool;
mod cache;
mod config;
mod context;
mod dataset;
mod encryption;
mod error;
mod fair;
mod guards;
mod label;
mod nearness;
mod nodes;
mod object_lock;
mod probe;
mod read;
mod recode;
mod release;
mod retry;
mod session;
mod storage_class;
mod task;
mod transfer;
mod version;
mod vitals;
mod write;

pub use bucket::NewBucket;
pub use budget::{BudgetExhausted, BufferBudget};
pub use config::{Balancing, ClientConfig, RandomSource};
pub use encryption::check_customer_key;
pub use error::{
    BucketError, DeleteError, GetError, KeyRefusal, ListError, PutError, SlowDownCause,
};
pub use fair::share::Share;
pub use fair::turns::{FairTurns, Turn};
pub use nearness::Nearness;
pub use nodes::{BeginScrubError, RemoteStorageNode, ScrubReport, StorageNodes, UnresponsiveNode};
pub use probe::{ListenerProbe, ProbeTargets};
pub use read::download::{Download, ObjectBody, ObjectHead};
pub use read::many::{LocatedRange, ReadMemory, WantedRange};
pub use read::places::PlacedRange;
pub use session::metadata_router::{LocalMetadata, MetadataRouter, ROLE_REFUSED, RemoteMetadata};
pub use session::recalled_buckets::{KnownBucket, RecalledBuckets};
pub use task::OwnedTask;
pub use vitals::{GatewayFitness, VitalsReporter};
pub use write::commit::StoredObject;
pub use write::multipart::NewMultipartUpload;
pub use write::upload::Upload;

use context::ClientContext;
use messages::metadata::{
    Bucket, DeleteObject, DigestPage, ListObjects, ListPage, LookupRange, WriteCondition,
};
use messages::{MetadataService, ShardStore};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::watch;
use types::background::essential;
use types::size::ByteCount;
use types::{ObjectKey, VersionId};
use write::upload::UploadTarget;

/// The data path of one gateway.
pub struct Client {
    context: Arc<ClientContext>,
    stop: watch::Sender<bool>,
    tasks: Mutex<Vec<OwnedTask<()>>>,
}

impl Client {
    /// Starts a client. It opens its session in the background, as soon as the metadata service answers.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start(
        config: ClientConfig,
        metadata: Arc<dyn MetadataService>,
        shards: Arc<dyn ShardStore>,
    ) -> Arc<Self> {
        let context = Arc::new(ClientContext::new(config, metadata, shards));
        let (stop, stopped) = watch::channel(false);
        let tasks = vec![
            OwnedTask::spawn(essential(
                "session renewal",
                background::run_renewer(Arc::clone(&context), stopped.clone()),
            )),
            OwnedTask::spawn(essential(
                "stock of ids",
                background::run_stocker(Arc::clone(&context), stopped),
            )),
        ];
        Arc::new(Self {
            context,
            stop,
            tasks: Mutex::new(tasks),
        })
    }

    /// Ends the background tasks and returns the leases. Uploads should have ended before. Others can still be
    /// committed until their lease expires.
    pub async fn shutdown(&self) {
        self.stop.send_replace(true);
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for task in tasks {
            task.join().await;
        }
        let Some(session) = self.context.sessions.live_session() else {
            return;
        };
        if let Err(error) = session.leases.close(&self.context.sessions, &session).await {
            tracing::debug!(%error, "leases could not be returned; they will expire");
        }
    }

    /// The memory budget of the whole data path.
    pub fn budget(&self) -> &BufferBudget {
        &self.context.budget
    }

    pub fn nearness(&self) -> &Nearness {
        &self.context.config.nearness
    }

    /// Sets how much of the disks and links this gateway takes while they are short, relative to other gateways: the
    /// weight of those who wait here, divided by its mean over all gateways at which somebody waits. At first it is 1.
    pub fn set_gateway_weight(&self, weight: f64) {
        self.context.queues.gateway_weight.set(weight);
    }

    /// Begins to upload an object. A declared length saves memory; the upload must then have exactly that length.
    ///
    /// # Errors
    /// When the bucket does not exist, a quota is exceeded, or the metadata service issues no data key.
    pub async fn put(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        declared: Option<ByteCount>,
    ) -> Result<Upload, PutError> {
        let context = Arc::clone(&self.context);
        Upload::begin(context, bucket.clone(), key, UploadTarget::Object, declared).await
    }

    /// Begins to upload a part, which [`Upload::finish_part`] completes. `declared` is as for [`Self::put`]. Whether
    /// the multipart upload exists is only checked at the end.
    ///
    /// # Errors
    /// When the bucket does not exist, a quota is exceeded, or the metadata service issues no data key.
    pub async fn put_part(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        upload: VersionId,
        number: u32,
        declared: Option<ByteCount>,
    ) -> Result<Upload, PutError> {
        let context = Arc::clone(&self.context);
        let target = UploadTarget::Part { upload, number };
        Upload::begin(context, bucket.clone(), key, target, declared).await
    }

    /// Reads an object, or a range or part of it.
    ///
    /// # Errors
    /// When the object does not exist or is deleted (`DeleteMarker`), the range lies outside it, or too few of its
    /// disks serve. Later errors end the body.
    pub async fn get(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        wanted: LookupRange,
    ) -> Result<Download, GetError> {
        self.get_version(bucket, key, None, wanted).await
    }

    /// The metadata of an object. For [`LookupRange::Part`], also where that part lies in it.
    ///
    /// # Errors
    /// When the object or the part does not exist, or the object is deleted (`DeleteMarker`).
    pub async fn head(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        wanted: LookupRange,
    ) -> Result<ObjectHead, GetError> {
        self.head_version(bucket, key, None, wanted).await
    }

    /// Deletes an object of an unversioned bucket, if its current version meets `condition`. Deleting an object that
    /// does not exist succeeds, unless the condition requires a version.
    ///
    /// # Errors
    /// `VersioningChanged` if the bucket is not unversioned: use [`Self::delete_version`]. Also when the bucket does
    /// not exist, the condition is not met, or the metadata service does not answer.
    pub async fn delete(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        condition: WriteCondition,
    ) -> Result<(), DeleteError> {
        let send = |request| {
            self.context.metadata.delete_object(DeleteObject {
                request,
                bucket: bucket.id,
                key: key.clone(),
                condition: condition.clone(),
            })
        };
        Ok(self.context.execute(send).await?)
    }

    /// One page of a listing.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn list(&self, list: ListObjects) -> Result<ListPage, ListError> {
        let ask = || self.context.metadata.list(list.clone());
        Ok(self.context.metadata.call(ask).await?)
    }

    /// One page of a listing with digests.
    ///
    /// # Errors
    /// As [`Self::list`].
    pub async fn list_digests(&self, list: ListObjects) -> Result<DigestPage, ListError> {
        let ask = || self.context.metadata.list_digests(list.clone());
        Ok(self.context.metadata.call(ask).await?)
    }
}
