//! Commits of objects that share calls to the leader.
//!
//! Each commit gets the status and the body that a call of its own would have got, so it is repeated by the same rules.
//! What always holds: a commit of a batch is sent again by itself only if the server has carried out none of the batch.

use crate::batcher::{Lanes, LastRefusal, Waiting};
use bytes::Bytes;
use messages::calls::Call;
use messages::commit_batches::{COMMITS_PATH, CommitAnswers, CommitBatch, MAX_COMMITS};
use messages::metadata_calls::commit_object;
use rpc::{CallError, Channel, StatusCode, full_body};
use std::sync::Arc;
use tokio::sync::oneshot;
use types::{NodeId, codec};

/// Short batches cost more than they save: with 4 turns, 8 writers are a tenth slower than without batches.
const TURNS: u32 = 16;
/// A longer commit is worth a call of its own. An object that lies in its row is well below this.
const MAX_SHARED_BYTES: usize = 16 << 10;

type Response = Result<(StatusCode, Bytes), CallError>;

pub(super) struct CommitBatcher {
    lanes: Lanes<Option<NodeId>, Bytes, Response>,
    refusal: Arc<LastRefusal>,
}

impl CommitBatcher {
    pub(super) fn new() -> Self {
        Self {
            lanes: Lanes::new(TURNS, MAX_COMMITS),
            refusal: Arc::default(),
        }
    }

    /// Whether a call may share a request with others.
    pub(super) fn takes(&self, call: &Call) -> bool {
        call.path == commit_object::PATH
            && call.body.len() <= MAX_SHARED_BYTES
            && !self.refusal.is_recent()
    }

    pub(super) async fn commit(&self, leader: &Arc<Channel>, body: Bytes) -> Response {
        let (channel, refusal) = (Arc::clone(leader), Arc::clone(&self.refusal));
        let together = move |waiting| call_together(channel, refusal, waiting);
        let by_itself = move |body: Bytes| leader.call(commit_object::PATH, full_body(body));
        let server = leader.peer().node;
        self.lanes.send(server, body, together, by_itself).await
    }
}

async fn call_together(
    leader: Arc<Channel>,
    refusal: Arc<LastRefusal>,
    waiting: Waiting<Bytes, Response>,
) {
    let (commits, replies): (Vec<Bytes>, Vec<oneshot::Sender<Response>>) =
        waiting.into_iter().unzip();
    let body = full_body(codec::encode(&CommitBatch { commits }));
    let response = leader.call(COMMITS_PATH, body).await;
    let Some(responses) = split(response, replies.len()) else {
        refusal.note();
        return;
    };
    for (reply, response) in replies.into_iter().zip(responses) {
        drop(reply.send(response));
    }
}

/// The response for each of `count` commits. `None`: the server has refused the request, as earlier builds do.
fn split(response: Response, count: usize) -> Option<Vec<Response>> {
    let answers = match response {
        Ok((StatusCode::OK, body)) => codec::decode::<CommitAnswers>(&body),
        Ok((StatusCode::NOT_FOUND | StatusCode::FORBIDDEN, _)) => return None,
        other => return Some(vec![other; count]),
    };
    match answers {
        Ok(Ok(answers)) if answers.len() == count => {
            let responses = answers.into_iter().map(|answer| {
                let status = StatusCode::from_u16(answer.status);
                Ok((status.unwrap_or(StatusCode::BAD_GATEWAY), answer.body))
            });
            Some(responses.collect())
        }
        Ok(Err(_)) => None,
        // This status leaves the outcome unknown.
        _ => {
            let text = Bytes::from_static(b"the answer to several commits cannot be read");
            Some(vec![Ok((StatusCode::BAD_GATEWAY, text)); count])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::commit_batches::CommitAnswer;
    use messages::metadata::MetadataError;

    /// Commits go by themselves only after a response that proves that none was carried out.
    #[test]
    fn responses_by_cases() {
        let answers = |statuses: &[u16]| {
            let answer = |status: &u16| CommitAnswer {
                status: *status,
                body: Bytes::new(),
            };
            codec::encode::<CommitAnswers>(&Ok(statuses.iter().map(answer).collect()))
        };
        let refused = codec::encode::<CommitAnswers>(&Err(MetadataError::NoSuchCall));
        for (status, body, expected) in [
            (200, answers(&[200, 421]), Some(vec![200, 421])),
            (200, answers(&[200]), Some(vec![502, 502])),
            (200, b"rubbish".to_vec(), Some(vec![502, 502])),
            (421, Vec::new(), Some(vec![421, 421])),
            (200, refused, None),
            (404, Vec::new(), None),
            (403, Vec::new(), None),
        ] {
            let response = Ok((StatusCode::from_u16(status).unwrap(), body.into()));
            let statuses = split(response, 2).map(|responses| {
                let statuses = responses.into_iter().map(|it| it.unwrap().0.as_u16());
                statuses.collect::<Vec<_>>()
            });
            assert_eq!(statuses, expected, "{status}");
        }
    }
}
