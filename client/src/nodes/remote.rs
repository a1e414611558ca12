//! One storage server over the wire.
//!
//! The caller needs to know why a call brought no answer. If the call never arrived, the server is away. If a put broke
//! off, the shard may be stored or not, and counts as not acknowledged. The same bytes may be sent again under the same
//! key. The server itself finds stored shards that belong to no run.

use super::shared_exchanges::{SharedReads, SharedWrites};
use bytes::Bytes;
use ca::{Credentials, Identity, Role};
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::ShardStore;
use messages::scrub::{DiskScrubStatus, ScrubError};
use messages::shard_http::{self, MAX_RESPONSE_BYTES, MAX_SHARD_BYTES, Resource};
use messages::shard_store::{DiskCheck, DiskReport, PutError, PutShard, ReadError, ReadShard};
use messages::trouble::Complaint;
use rpc::bulk::{BulkRequest, ConnectionPool, PoolLimits};
use rpc::{AddressResolver, CallError, Method, StatusCode};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use types::shard::ChunkDescription;
use types::{ClusterId, DiskId, NodeId, ShardKey, codec};

/// One storage server.
pub struct RemoteStorageNode {
    pub(super) pool: Arc<ConnectionPool>,
    reads: SharedReads,
    writes: SharedWrites,
}

impl RemoteStorageNode {
    /// The server with this id, at the address that `addresses` has for it. Does not connect yet.
    ///
    /// # Errors
    /// When the credentials cannot be used.
    pub fn new(
        credentials: &Credentials,
        cluster: ClusterId,
        node: NodeId,
        addresses: Arc<dyn AddressResolver>,
        limits: PoolLimits,
    ) -> Result<Self, rustls::Error> {
        let peer = Identity::server(cluster, Role::Storage, node);
        let pool = Arc::new(ConnectionPool::new(credentials, peer, addresses, limits)?);
        Ok(Self {
            reads: SharedReads::new(Arc::clone(&pool)),
            writes: SharedWrites::new(Arc::clone(&pool)),
            pool,
        })
    }

    async fn put_shard(&self, put: PutShard) -> Result<(), PutError> {
        let disk = put.disk;
        let request = BulkRequest {
            method: Method::PUT,
            target: Resource::Shard(disk, put.key).path(),
            flag: None,
            body: vec![shard_http::encode_preamble(&put).into(), put.payload],
        };
        let answered = self.pool.call(&request, MAX_RESPONSE_BYTES).await;
        let (status, body) = answered.map_err(|error| {
            tracing::debug!(%disk, key = %put.key, %error, "a shard was not acknowledged");
            match error {
                CallError::NotSent { .. } => PutError::DiskUnavailable { disk },
                _ => PutError::Unanswered { disk },
            }
        })?;
        if status == StatusCode::OK {
            return Ok(());
        }
        Err(codec::decode(&body).unwrap_or_else(|_| {
            self.log_unexpected_status(status, &body);
            PutError::Unanswered { disk }
        }))
    }

    /// Gets a resource. `away` is the error if the server does not answer.
    async fn get(
        &self,
        request: BulkRequest,
        longest: usize,
        away: ReadError,
    ) -> Result<Bytes, ReadError> {
        let answered = self.pool.call(&request, longest).await;
        let (status, body) = answered.map_err(|error| {
            tracing::debug!(%error, "a storage server did not answer");
            away.clone()
        })?;
        if status == StatusCode::OK {
            return Ok(body);
        }
        Err(codec::decode(&body).unwrap_or_else(|_| {
            self.log_unexpected_status(status, &body);
            away
        }))
    }

    /// The same for an encoded value.
    async fn get_decoded<T: DeserializeOwned>(
        &self,
        resource: Resource,
        away: ReadError,
    ) -> Result<T, ReadError> {
        let body = self
            .get(
                BulkRequest::get(resource.path()),
                MAX_RESPONSE_BYTES,
                away.clone(),
            )
            .await?;
        codec::decode(&body).map_err(|error| {
            tracing::warn!(peer = %self.pool.peer(), %error, "an answer cannot be read");
            away
        })
    }

    /// Gets a value that describes the server. `None` if the server does not answer.
    async fn query<T: DeserializeOwned>(&self, resource: Resource) -> Option<T> {
        let away = ReadError::DiskUnavailable {
            disk: DiskId::new(0),
        };
        self.get_decoded(resource, away).await.ok()
    }

    pub(super) fn complaint(&self) -> Option<Complaint> {
        self.pool.complaint()
    }

    /// The state of every disk of the server. `None` if the server does not answer.
    pub async fn disks(&self) -> Option<Vec<DiskReport>> {
        self.query(Resource::Disks).await
    }

    /// The progress of the scrub of each disk of the server. `None` if the server does not answer.
    pub async fn scrub_status(&self) -> Option<Vec<DiskScrubStatus>> {
        self.query(Resource::Scrub).await
    }

    /// Begins to scrub a disk of the server, or all that serve. `None` if the server does not answer. The scrub may
    /// have begun all the same; it is safe to call this again.
    pub async fn begin_scrub(&self, disk: Option<DiskId>) -> Option<Result<(), ScrubError>> {
        let request = BulkRequest {
            method: Method::POST,
            target: disk.map_or(Resource::Scrub, Resource::ScrubOf).path(),
            flag: None,
            body: Vec::new(),
        };
        let (status, body) = match self.pool.call(&request, MAX_RESPONSE_BYTES).await {
            Ok(answer) => answer,
            Err(error) => {
                tracing::debug!(%error, "a storage server did not answer");
                return None;
            }
        };
        if status == StatusCode::OK {
            return Some(Ok(()));
        }
        match codec::decode(&body) {
            Ok(refused) => Some(Err(refused)),
            Err(_) => {
                self.log_unexpected_status(status, &body);
                None
            }
        }
    }

    /// As [`DiskProbes::probe`](messages::checkup::DiskProbes::probe).
    pub(super) async fn probe(
        &self,
        disk: DiskId,
        block: Bytes,
    ) -> Result<Option<Bytes>, PutError> {
        let request = BulkRequest {
            method: Method::POST,
            target: Resource::Probe(disk).path(),
            flag: None,
            body: vec![block],
        };
        match self.pool.call(&request, MAX_RESPONSE_BYTES).await {
            Ok((StatusCode::OK, read)) => Ok(Some(read)),
            Ok((_, body)) => Err(codec::decode(&body).unwrap_or(PutError::Unanswered { disk })),
            Err(_) => Err(PutError::DiskUnavailable { disk }),
        }
    }

    /// Logs an answer that this build does not understand. The server runs another build.
    fn log_unexpected_status(&self, status: StatusCode, body: &[u8]) {
        let text = String::from_utf8_lossy(&body[..body.len().min(200)]).into_owned();
        tracing::warn!(peer = %self.pool.peer(), %status, text, "a storage server refused a call");
    }
}

impl ShardStore for RemoteStorageNode {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.writes
            .put(request, move |put| self.put_shard(put))
            .boxed()
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        async move {
            if let Some(result) = self.reads.read(request).await {
                return result;
            }
            let away = ReadError::DiskUnavailable { disk: request.disk };
            let get = BulkRequest {
                flag: (request.check == DiskCheck::Skipped).then_some(shard_http::UNCHECKED_HEADER),
                ..BulkRequest::get(shard_http::format_read_target(&request))
            };
            self.get(get, MAX_SHARD_BYTES, away).await
        }
        .boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        let away = ReadError::DiskUnavailable { disk };
        self.get_decoded(Resource::Description(disk, key), away)
            .boxed()
    }

    /// Empty if the server does not answer.
    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        async move { self.disks().await.unwrap_or_default() }.boxed()
    }
}
