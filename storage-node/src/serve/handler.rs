//! Handles one request: checks the caller's role, and answers.

mod batches;

use super::budget::MemoryBudget;
use super::meter::{RequestMeter, ServiceMeters};
use super::{ExtraServices, ServeLimits};
use crate::format::record_buffer::RecordBuffer;
use crate::node::Node;
use bytes::Bytes;
use ca::{Identity, PeerCertificate, Role};
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use messages::ShardStore;
use messages::checkup::{DiskProbes, PROBE_BYTES};
use messages::disk_copy;
use messages::shard_http::{self, MAX_PUT_BYTES, MAX_SHARD_BYTES, Resource};
use messages::shard_store::{DiskCheck, PutError, PutShard, ReadError, ReadShard};
use rpc::bulk::{BulkLimits, ReadBodyError, declared_length, next_piece, read_body};
use rpc::{CallResponse, Method, MinThroughput, Request, Service, StatusCode, make_response};
use serde::Serialize;
use std::any::Any;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use types::block::FRAMED_BLOCK_BYTES;
use types::{DiskId, ShardKey, codec};

pub(super) struct RequestHandler {
    shards: Arc<dyn ShardStore>,
    /// The same storage server, if it is in this process. Its shards are written from the buffers in which they were
    /// received.
    node: Option<Arc<Node>>,
    extra_services: ExtraServices,
    received: MemoryBudget,
    sent: MemoryBudget,
    memory_wait: Duration,
    bulk: BulkLimits,
    meters: ServiceMeters,
}

impl RequestHandler {
    pub(super) fn new(
        shards: Arc<dyn ShardStore>,
        extra_services: ExtraServices,
        limits: &ServeLimits,
    ) -> Self {
        let any = Arc::clone(&shards) as Arc<dyn Any + Send + Sync>;
        Self {
            shards,
            node: any.downcast().ok(),
            extra_services,
            received: MemoryBudget::new(limits.receive_memory, limits.memory_wait),
            sent: MemoryBudget::new(limits.send_memory, limits.memory_wait),
            memory_wait: limits.memory_wait,
            bulk: limits.bulk.clone(),
            meters: ServiceMeters::new(),
        }
    }

    async fn answer(
        self: Arc<Self>,
        caller: Arc<PeerCertificate>,
        request: Request,
    ) -> CallResponse {
        if caller.identity.role == Role::Operator {
            return match &self.extra_services.operators {
                Some(operators) => Arc::clone(operators).handle(caller, request).await,
                None => make_response(
                    StatusCode::FORBIDDEN,
                    "this server has no services for operators",
                ),
            };
        }
        if caller.identity.role == Role::Metadata {
            return self.answer_metadata_server(request).await;
        }
        let caller = &caller.identity;
        let resource = Resource::parse(request.uri().path());
        if resource == Some(Resource::Reads) && request.method() == Method::POST {
            return self.read_several(caller.role, request.into_body()).await;
        }
        if let Some(Resource::Writes(disk)) = resource
            && request.method() == Method::POST
            && caller.role == Role::Gateway
        {
            return self.write_several(disk, request.into_body()).await;
        }
        let meter = self.meters.begin(request.method(), resource);
        let answer = match resource {
            Some(resource) => self.dispatch(caller, request, resource, &meter).await,
            None => make_response(StatusCode::NOT_FOUND, "there is no such resource"),
        };
        meter.end(&answer);
        answer
    }

    /// A metadata server may only use the files of its copy.
    async fn answer_metadata_server(&self, request: Request) -> CallResponse {
        let disk = disk_copy::parse_path(request.uri().path());
        let (Some(disk), Some(node), &Method::POST) = (disk, &self.node, request.method()) else {
            return make_response(StatusCode::FORBIDDEN, "this is not for your role");
        };
        let body = read_body(request.into_body(), disk_copy::MAX_MESSAGE_BYTES);
        let body = timeout(self.bulk.idle, body).await.ok();
        match body.and_then(|body| codec::decode(&body.ok()?).ok()) {
            Some(call) => encoded(StatusCode::OK, &node.answer_copy_call(disk, call).await),
            None => make_response(StatusCode::BAD_REQUEST, "the body is no call to a disk"),
        }
    }

    async fn dispatch(
        &self,
        caller: &Identity,
        request: Request,
        resource: Resource,
        meter: &RequestMeter<'_>,
    ) -> CallResponse {
        let (head, body) = request.into_parts();
        if caller.role != Role::Gateway && is_for_gateways(&head.method, resource) {
            tracing::warn!(%caller, method = %head.method, path = head.uri.path(), "refused: it is not for this role");
            return make_response(StatusCode::FORBIDDEN, "this is not for your role");
        }
        match (head.method, resource) {
            (Method::PUT, Resource::Shard(disk, key)) => self.put(disk, key, body, meter).await,
            (Method::GET, Resource::Shard(disk, key)) => {
                let Some((first_block, blocks)) =
                    head.uri.query().and_then(shard_http::parse_read_query)
                else {
                    let why = "the query does not name the blocks to read";
                    return make_response(StatusCode::BAD_REQUEST, why);
                };
                let read = ReadShard {
                    disk,
                    key,
                    first_block,
                    blocks,
                    check: match head.headers.contains_key(shard_http::UNCHECKED_HEADER) {
                        true => DiskCheck::Skipped,
                        false => DiskCheck::Checksums,
                    },
                };
                match self.read(caller.role, read).await {
                    Ok(framed) => make_response(StatusCode::OK, framed),
                    Err(error) => read_error(&error),
                }
            }
            (Method::GET, Resource::Description(disk, key)) => {
                let described = match self.in_background(caller.role) {
                    Some(node) => node.describe_shard(disk, key).await,
                    None => self.shards.describe(disk, key).await,
                };
                match described {
                    Ok(chunk) => encoded(StatusCode::OK, &chunk),
                    Err(error) => read_error(&error),
                }
            }
            (Method::GET, Resource::Disks) => encoded(StatusCode::OK, &self.shards.report().await),
            (method, Resource::Scrub) => self.scrub(&method, None).await,
            (method, Resource::ScrubOf(disk)) => self.scrub(&method, Some(disk)).await,
            (Method::POST, Resource::Probe(disk)) => self.probe(disk, body).await,
            _ => make_response(
                StatusCode::METHOD_NOT_ALLOWED,
                "this method is not supported here",
            ),
        }
    }

    async fn probe(&self, disk: DiskId, body: Incoming) -> CallResponse {
        let Some(node) = &self.node else {
            return make_response(StatusCode::NOT_FOUND, "this server has no probes");
        };
        let block = match timeout(self.bulk.idle, read_body(body, PROBE_BYTES)).await {
            Ok(Ok(block)) if block.len() == PROBE_BYTES => block,
            _ => return make_response(StatusCode::BAD_REQUEST, "the body is not one block"),
        };
        match node.probe(disk, block).await {
            Ok(read) => make_response(StatusCode::OK, read.unwrap_or_default()),
            Err(error) => put_error(&error),
        }
    }

    async fn scrub(&self, method: &Method, disk: Option<DiskId>) -> CallResponse {
        let Some(scrubs) = &self.extra_services.scrubs else {
            return make_response(StatusCode::NOT_FOUND, "this server has no scrub");
        };
        match (method, disk) {
            (&Method::GET, None) => encoded(StatusCode::OK, &scrubs.scrubbed().await),
            (&Method::POST, disk) => match scrubs.begin_scrub(disk).await {
                Ok(()) => make_response(StatusCode::OK, Bytes::new()),
                Err(error) => encoded(status(shard_http::scrub_status(&error)), &error),
            },
            _ => make_response(
                StatusCode::METHOD_NOT_ALLOWED,
                "this method is not supported here",
            ),
        }
    }

    async fn put(
        &self,
        disk: DiskId,
        key: ShardKey,
        body: Incoming,
        meter: &RequestMeter<'_>,
    ) -> CallResponse {
        let length = match declared_length(&body, MAX_PUT_BYTES) {
            Ok(length) => length,
            Err(error) => return refuse_body(disk, &error),
        };
        let Some(reservation) = self.received.reserve(length, Some(disk)).await else {
            return self.refuse_busy(disk, body).await;
        };
        let (head, record) = match receive_record(body, length, self.bulk.pace()).await {
            Ok(buffer) => buffer,
            Err(error) => return refuse_body(disk, &error),
        };
        meter.received(length);
        let (payload, buffer) = record.finish();
        let put = match shard_http::parse_put(disk, key, head) {
            Ok(put) => PutShard {
                payload: reservation.attach_to(payload),
                ..put
            },
            Err(error) => return make_response(StatusCode::BAD_REQUEST, error.to_string()),
        };
        let stored = match &self.node {
            Some(node) => node.put_buffered(put, buffer).await,
            None => self.shards.put(put).await,
        };
        match stored {
            Ok(()) => make_response(StatusCode::OK, Bytes::new()),
            Err(error) => put_error(&error),
        }
    }

    /// Answers `Busy`, because there is no memory for the body. The body is read and dropped first: a client
    /// that is still sending would see a closed connection instead of the answer.
    async fn refuse_busy(&self, disk: DiskId, mut body: Incoming) -> CallResponse {
        let draining = async { while let Some(Ok(_)) = body.frame().await {} };
        drop(timeout(self.bulk.idle, draining).await);
        put_error(&PutError::Busy { disk })
    }

    /// The storage server, for a caller that rebuilds shards. Its requests are not those of clients: otherwise servers
    /// that heal a disk together would all give way to each other.
    fn in_background(&self, caller: Role) -> Option<&Node> {
        self.node.as_deref().filter(|_| caller == Role::Storage)
    }

    /// Returns the buffer that the disk was read into. Its memory is reserved until it is sent.
    async fn read(&self, caller: Role, read: ReadShard) -> Result<Bytes, ReadError> {
        // The storage server knows where the shard ends, and refuses what is beyond.
        let most = (read.blocks as usize).saturating_mul(FRAMED_BLOCK_BYTES);
        // Not counted for the disk: when a reader gives up on a disk that hangs, its memory is free again.
        let reservation = self.sent.reserve(most.min(MAX_SHARD_BYTES), None).await;
        let reservation = reservation.ok_or(ReadError::Busy { disk: read.disk })?;
        let framed = match self.in_background(caller) {
            Some(node) => node.read_and_note_damage(read).await,
            None => self.shards.read(read).await,
        };
        Ok(reservation.attach_to(framed?))
    }
}

impl Service for RequestHandler {
    fn handle(
        self: Arc<Self>,
        caller: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        self.answer(caller, request).boxed()
    }
}

/// Reads the body of a PUT, `length` bytes. Returns what comes before the payload, and the payload.
async fn receive_record(
    mut body: Incoming,
    length: usize,
    mut pace: MinThroughput,
) -> Result<(Bytes, RecordBuffer), ReadBodyError> {
    let mut head = Bytes::new();
    while head.len() < shard_http::payload_offset(&head)
        && let Some(next) = next_piece(&mut body, Some(&mut pace)).await?
    {
        // The first piece has all of it, unless the client sends very small pieces.
        head = match head.is_empty() {
            true => next,
            false => [&head[..], &next].concat().into(),
        };
    }
    let beginning = head.split_off(head.len().min(shard_http::payload_offset(&head)));
    let mut record = RecordBuffer::for_payload(length - head.len());
    record.append(&beginning);
    while let Some(next) = next_piece(&mut body, Some(&mut pace)).await? {
        record.append(&next);
    }
    Ok((head, record))
}

/// Other storage servers may only read.
fn is_for_gateways(method: &Method, resource: Resource) -> bool {
    match resource {
        Resource::Shard(..) => method == Method::PUT,
        Resource::Writes(_) | Resource::Scrub | Resource::ScrubOf(_) | Resource::Probe(_) => true,
        Resource::Description(..) | Resource::Reads | Resource::Disks => false,
    }
}

/// The answer to a write whose body was not received.
fn refuse_body(disk: DiskId, error: &ReadBodyError) -> CallResponse {
    tracing::debug!(%disk, %error, "a write was not received");
    let (status, text) = match error {
        ReadBodyError::NoLength => (
            StatusCode::LENGTH_REQUIRED,
            "the request has no Content-Length",
        ),
        ReadBodyError::TooLong(_) => (StatusCode::PAYLOAD_TOO_LARGE, "the body is too long"),
        ReadBodyError::TooSlow => (StatusCode::REQUEST_TIMEOUT, "the body comes too slowly"),
        _ => (StatusCode::BAD_REQUEST, "the body ended early"),
    };
    make_response(status, text)
}

fn put_error(error: &PutError) -> CallResponse {
    encoded(status(shard_http::put_status(error)), error)
}

fn read_error(error: &ReadError) -> CallResponse {
    encoded(status(shard_http::read_status(error)), error)
}

fn status(code: u16) -> StatusCode {
    StatusCode::from_u16(code).unwrap_or(StatusCode::SERVICE_UNAVAILABLE)
}

fn encoded<T: Serialize>(status: StatusCode, value: &T) -> CallResponse {
    make_response(status, codec::encode(value))
}
