//! The way of one end to the leader of the metadata servers, or to any server for calls that all of them answer.

use crate::fleet::{Fleet, OverRaft, SimMetadataServer};
use crate::watch::Watch;
use crate::wires::{End, LOST, LOST_CHANGE};
use client::MetadataRouter;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::calls::{Call, RetrySafety, Transport, response_error};
use messages::metadata::MetadataError;
use messages::{metadata_calls, upkeep_calls, usage_calls};
use std::sync::Arc;
use std::time::Duration;
use types::codec;

/// Carries the calls of one end to the leader.
pub(crate) struct Way {
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) from: End,
    /// Carries the calls through pipes, if there are any.
    pub(crate) servers: Option<MetadataRouter>,
}

impl Way {
    /// The invariants, which see every call.
    pub(crate) fn watch(&self) -> &Watch {
        &self.fleet.wires.watch
    }

    /// Makes a function call over a wire that may lose it.
    async fn call(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        let unavailable = |why: &str| MetadataError::Unavailable(why.to_owned());
        let server = match call.repeat {
            RetrySafety::ReadOnly => self.fleet.any(),
            _ => self.fleet.believed(),
        };
        let Some(server) = server else {
            return Err(unavailable("nobody leads"));
        };
        let to = End::Metadata(server.raft().id().get());
        let wires = &self.fleet.wires;
        let lost = match call.path {
            "/metadata/commit_object" | "/metadata/delete_object" => LOST_CHANGE,
            _ => LOST,
        };
        let is_lookup = call.path == metadata_calls::lookup::PATH;
        let asks_reader = is_lookup && self.fleet.is_reader(server.raft().id());
        // A pending call must not keep a stopped server alive.
        let there = Arc::downgrade(&server);
        drop(server);
        let answered = async move {
            let server = there.upgrade()?;
            Some(answer(server, call).await)
        };
        let answer = wires.carry(self.from, to, lost, answered).await;
        let Some(Some(answer)) = answer else {
            let millis = self.fleet.draw(2000);
            tokio::time::sleep(Duration::from_millis(millis)).await;
            return Err(unavailable("no answer came"));
        };
        if asks_reader && response_error(&answer).is_none() {
            wires.faults.note("object read on a learner");
        }
        Ok(answer)
    }
}

impl Transport for Way {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        async move {
            let trace = &self.fleet.wires.trace;
            let (from, path, length) = (self.from, call.path, call.body.len());
            trace.note(format_args!("{from}: {path} {length}"));
            let answer = match &self.servers {
                Some(servers) => servers.send(call).await,
                None => self.call(call).await,
            };
            let length = answer.as_ref().map(Vec::len);
            trace.note(format_args!("{from}: {path}: {length:?}"));
            answer
        }
        .boxed()
    }
}

async fn answer(server: SimMetadataServer, call: Call) -> Vec<u8> {
    let answered = if let Some(name) = call.path.strip_prefix(metadata_calls::PREFIX) {
        metadata_calls::answer(&*server, name, &call.body)
    } else if let Some(name) = call.path.strip_prefix(upkeep_calls::PREFIX) {
        upkeep_calls::answer(&*server, name, &call.body)
    } else if let Some(name) = call.path.strip_prefix(usage_calls::PREFIX) {
        usage_calls::answer(&*server, name, &call.body)
    } else {
        None
    };
    let answer: Result<_, codec::DecodeError> = answered.expect("a call that there is");
    answer.expect("both ends are one build").await
}
