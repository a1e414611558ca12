//! What an operation gets: its request, the body of that, its gate, and the resources of the gateway.

mod crowds;
mod document_reader;
mod payload;

pub(crate) use document_reader::ReadDocument;
pub(crate) use payload::{LengthRange, MAX_BODY_LENGTH, Payload};

use crate::checksum::DeclaredChecksum;
use crate::events::object_events::{EventOrigin, Notifications, ObjectEvents};
use crate::events::rules::NotificationRules;
use crate::http::limits::Limits;
use crate::s3::gate::setting_cache::SettingCache;
use crate::s3::gate::{Access, Gate, Listing, Object, OpenUpload, Permit, SeenBucket, Target};
use crate::s3::members::ShardIndexes;
use crate::s3::protocol::default_encryption::{self, DefaultEncryption};
use crate::s3::protocol::request::Request;
use crate::s3::protocol::response::HOST_ID;
use crate::s3::protocol::version::requested_version;
use client::{FairTurns, Turn};
use crowds::Crowds;
use document_reader::DocumentReader;
use http::HeaderMap;
use messages::metadata::BucketSetting;
use s3s::{S3ErrorCode, S3Result};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Semaphore;
use types::ObjectKey;
use types::VersionId;
use types::lifecycle::LifecycleRules;

/// How often an operation is tried if its object or its parts change meanwhile. Then it is answered `OperationAborted`.
pub(crate) const MAX_ATTEMPTS: usize = 8;
/// Enough for a thousand long keys.
const MAX_DOCUMENT_BYTES: usize = 2 << 20;
/// Completions of multipart uploads at once. Each holds up to 10 000 parts, as the client names them and as they are
/// stored: some ten megabytes.
const MAX_COMPLETIONS: usize = 16;
/// Copies at once whose bytes pass through this gateway. Each holds what it has read while it waits for memory to write it.
const MAX_COPIES: usize = 16;
/// Packs that are made or stored at once. Each holds up to 16 MiB of small objects.
const MAX_PACKS: usize = 8;
/// Batches that are being answered. Each has about 128 KiB of what it has looked up.
const MAX_BATCHES: usize = 1000;
/// Groups of entries that all batches read at a time.
const MAX_BATCH_READS: usize = 8;
/// Bytes of the lines of batches that wait or are being answered.
const BATCH_MEMORY: usize = 128 << 20;
/// A request that waits longer for its turn is answered `SlowDown`.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// One request on its way through an operation.
pub(crate) struct Call {
    pub(crate) request: Request,
    pub(crate) gate: Gate,
    pub(crate) resources: Arc<Resources>,
    /// Headers of the response if the operation succeeds. A slow response begins before its result is known.
    pub(crate) early_headers: OnceLock<HeaderMap>,
}

/// What all operations of a gateway share.
pub(crate) struct Resources {
    documents: DocumentReader,
    pub(crate) completions: FairTurns,
    pub(crate) copies: FairTurns,
    pub(crate) transfers: FairTurns,
    pub(crate) batches: FairTurns,
    pub(crate) batch_reads: FairTurns,
    pub(crate) batch_memory: Arc<Semaphore>,
    /// Of readers who ask for hints.
    pub(crate) crowds: Crowds,
    pub(crate) notifications: Arc<Notifications>,
    notification_rules: SettingCache<NotificationRules>,
    pub(crate) shards: ShardIndexes,
    pub(crate) lifecycles: SettingCache<LifecycleRules>,
    pub(crate) default_encryptions: SettingCache<DefaultEncryption>,
}

impl Resources {
    /// The constants above are for the smallest machine.
    pub(crate) fn new(limits: &Limits, notifications: Notifications) -> Self {
        let turns = |turns| FairTurns::scaled(turns, limits.machine);
        Self {
            documents: DocumentReader::new(limits.document_memory),
            completions: turns(MAX_COMPLETIONS),
            copies: turns(MAX_COPIES),
            transfers: turns(MAX_PACKS),
            batches: turns(MAX_BATCHES),
            batch_reads: turns(MAX_BATCH_READS),
            batch_memory: Arc::new(Semaphore::new(limits.machine.scaled(BATCH_MEMORY))),
            crowds: Crowds::new(),
            notifications: Arc::new(notifications),
            notification_rules: SettingCache::new(BucketSetting::Notification, |text, _| {
                NotificationRules::parse(text)
            }),
            shards: ShardIndexes::new(limits.machine),
            lifecycles: SettingCache::new(BucketSetting::Lifecycle, |text, _| {
                LifecycleRules::decode(text).map_err(|_| S3ErrorCode::InternalError.into())
            }),
            default_encryptions: SettingCache::new(BucketSetting::Encryption, |text, _| {
                default_encryption::parse_stored(text)
            }),
        }
    }
}

impl Call {
    pub(crate) fn new(request: Request, gate: Gate, resources: Arc<Resources>) -> Self {
        Self {
            request,
            gate,
            resources,
            early_headers: OnceLock::new(),
        }
    }

    /// The bucket in the URL.
    pub(crate) async fn bucket(&self) -> S3Result<Arc<SeenBucket>> {
        let request = &self.request;
        let owner = request.header("x-amz-expected-bucket-owner")?;
        let object = request.target.key.as_deref().unwrap_or_default();
        self.gate.bucket(&request.bucket()?, object, owner).await
    }

    /// Decides an access in the bucket in the URL.
    pub(crate) async fn permit<T: Target>(&self, access: Access<'_, T>) -> S3Result<Permit<T>> {
        self.gate.permit(&self.bucket().await?, access).await
    }

    /// The object in the URL, with `versionId`.
    pub(crate) fn object(&self) -> S3Result<Object> {
        Ok(Object {
            version: requested_version(&self.request)?,
            key: self.request.key()?,
        })
    }

    /// The upload in the URL. Its id is that of the object version that it becomes.
    pub(crate) fn upload(&self) -> S3Result<OpenUpload> {
        let id = self
            .request
            .parameter("uploadId")?
            .and_then(VersionId::parse);
        Ok(OpenUpload {
            key: self.request.key()?,
            id,
        })
    }

    /// What the query of a listing asks for. `limit` is the parameter with the length of a page.
    pub(crate) fn listing(&self, limit: &'static str) -> S3Result<Listing> {
        Ok(Listing {
            prefix: self.request.parsed_parameter("prefix")?,
            delimiter: self.request.parsed_parameter("delimiter")?,
            max_keys: self.request.parsed_parameter(limit)?,
        })
    }

    /// Prepares to report a change of an object. Call it before the change: it fails if the events could not be kept.
    pub(crate) async fn events(
        &self,
        permit: &Permit<impl Target>,
        key: &ObjectKey,
    ) -> S3Result<ObjectEvents> {
        let rules = permit.setting(&self.resources.notification_rules).await?;
        let origin = EventOrigin {
            user_id: permit.requester().principal().id(),
            request_id: &self.request.id,
            host_id: &HOST_ID,
            address: self
                .request
                .connection
                .and_then(|connection| connection.address),
        };
        self.resources
            .notifications
            .object_events(rules, origin, permit.bucket(), key)
    }

    /// Reads the body as a document, and verifies it against its checksums.
    pub(crate) async fn document(&self, payload: Payload) -> S3Result<ReadDocument<'_>> {
        let declared = DeclaredChecksum::from_headers(self.request.headers())?;
        self.long_document(payload, declared, MAX_DOCUMENT_BYTES)
            .await
    }

    /// The same for a document of up to `max_bytes`.
    pub(crate) async fn long_document(
        &self,
        payload: Payload,
        declared: DeclaredChecksum,
        max_bytes: usize,
    ) -> S3Result<ReadDocument<'_>> {
        let document = self
            .resources
            .documents
            .read(self.request.headers(), payload, declared, max_bytes)
            .await?;
        self.gate.check_key().await?;
        Ok(document)
    }
}

/// Waits for one of a limited number of turns.
pub(crate) async fn take_turn(turns: &FairTurns) -> S3Result<Turn> {
    let turn = tokio::time::timeout(TURN_TIMEOUT, turns.take()).await;
    turn.map_err(|_| S3ErrorCode::SlowDown.into())
}
