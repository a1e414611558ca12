//! Several reads or writes in one exchange. Each is checked, answered and counted as if it had come by itself.

use super::{RequestHandler, put_error, read_error, refuse_body};
use bytes::Bytes;
use ca::Role;
use futures::future::join_all;
use futures::stream::{self, FuturesUnordered, StreamExt};
use hyper::body::Incoming;
use messages::shard_batches::{
    MAX_READ_BLOCKS, MAX_READS_BYTES, MAX_REQUESTS, MAX_WRITES_BYTES, encode_answer, parse_writes,
};
use messages::shard_http::Resource;
use messages::shard_store::{PutShard, ReadShard};
use rpc::bulk::{ReadBodyError, declared_length, next_piece, read_body};
use rpc::{CallResponse, Method, MinThroughput, StatusCode, make_response, stream_response};
use std::sync::Arc;
use tokio::time::timeout;
use types::{DiskId, codec};

impl RequestHandler {
    pub(super) async fn read_several(
        self: Arc<Self>,
        caller: Role,
        body: Incoming,
    ) -> CallResponse {
        let body = timeout(self.bulk.idle, read_body(body, MAX_READS_BYTES)).await;
        let reads = body
            .ok()
            .and_then(|body| codec::decode::<Vec<ReadShard>>(&body.ok()?).ok());
        let is_short = |read: &ReadShard| read.blocks <= MAX_READ_BLOCKS;
        let reads = reads.filter(|reads| reads.len() <= MAX_REQUESTS && reads.iter().all(is_short));
        let Some(reads) = reads else {
            return make_response(
                StatusCode::BAD_REQUEST,
                "the body is not a short list of short reads",
            );
        };
        let answer = |(number, read): (u8, ReadShard)| {
            let this = Arc::clone(&self);
            async move {
                let meter = this
                    .meters
                    .begin(&Method::GET, Some(Resource::Shard(read.disk, read.key)));
                let result = this.read(caller, read).await;
                match &result {
                    Ok(framed) => meter.end_with(StatusCode::OK, framed.len() as u64),
                    Err(error) => meter.end(&read_error(error)),
                }
                stream::iter(encode_answer((number, result)))
            }
        };
        let answers: FuturesUnordered<_> = (0..).zip(reads).map(answer).collect();
        stream_response(answers.flatten())
    }

    /// The writes join the queue of their disk together, so they share its append and its sync.
    pub(super) async fn write_several(&self, disk: DiskId, body: Incoming) -> CallResponse {
        // The number of its writes is not known, so a refused exchange counts as one.
        let refused = |answer: CallResponse| {
            let resource = Some(Resource::Writes(disk));
            self.meters.begin(&Method::POST, resource).end(&answer);
            answer
        };
        let length = match declared_length(&body, MAX_WRITES_BYTES) {
            Ok(length) => length,
            Err(error) => return refused(refuse_body(disk, &error)),
        };
        let Some(reservation) = self.received.reserve(length, Some(disk)).await else {
            let busy = self.refuse_busy(disk, body).await;
            return refused(busy);
        };
        let body = match receive(body, length, self.bulk.pace()).await {
            Ok(body) => reservation.attach_to(body),
            Err(error) => return refused(refuse_body(disk, &error)),
        };
        let puts = match parse_writes(disk, body) {
            Ok(puts) => puts,
            Err(error) => {
                return refused(make_response(StatusCode::BAD_REQUEST, error.to_string()));
            }
        };
        // After this wait, the disk says of each write whether it is busy or has stalled.
        let _room = match &self.node {
            Some(node) => {
                let room = node.room_for_writes(disk, puts.len());
                timeout(self.memory_wait, room).await.ok().flatten()
            }
            None => None,
        };
        let mut writes = Vec::with_capacity(puts.len());
        for (number, put) in (0..).zip(puts) {
            writes.push(self.write_one(number, put));
        }
        let answers = join_all(writes).await;
        make_response(StatusCode::OK, answers.concat())
    }

    /// Returns the encoded answer.
    async fn write_one(&self, number: u8, put: PutShard) -> Vec<u8> {
        let resource = Some(Resource::Writes(put.disk));
        let meter = self.meters.begin(&Method::POST, resource);
        meter.received(put.payload.len());
        let result = self.shards.put(put).await;
        match &result {
            Ok(()) => meter.end_with(StatusCode::OK, 0),
            Err(error) => meter.end(&put_error(error)),
        }
        encode_answer((number, result.map(|()| Bytes::new()))).concat()
    }
}

/// Copies a body of `length` bytes. A piece that waited for the disk would keep the connection's whole buffer alive.
async fn receive(
    mut body: Incoming,
    length: usize,
    mut pace: MinThroughput,
) -> Result<Bytes, ReadBodyError> {
    let mut received = Vec::with_capacity(length);
    while let Some(piece) = next_piece(&mut body, Some(&mut pace)).await? {
        received.extend_from_slice(&piece);
    }
    Ok(received.into())
}
