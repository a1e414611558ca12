//! Commits of objects that share calls to the leader.
//!
//! Each commit gets the status and the body that a call of its own would have got, so it is repeated by the same rules.

use crate::batcher::{Lanes, Waiting};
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
}

impl CommitBatcher {
    pub(super) fn new() -> Self {
        Self {
            lanes: Lanes::new(TURNS, MAX_COMMITS),
        }
    }

    /// Whether a call may share a request with others.
    pub(super) fn takes(call: &Call) -> bool {
        call.path == commit_object::PATH && call.body.len() <= MAX_SHARED_BYTES
    }

    pub(super) async fn commit(&self, leader: &Arc<Channel>, body: Bytes) -> Response {
        let channel = Arc::clone(leader);
        let together = move |waiting| call_together(channel, waiting);
        let by_itself = move |body: Bytes| leader.call(commit_object::PATH, full_body(body));
        let server = leader.peer().node;
        self.lanes.send(server, body, together, by_itself).await
    }
}

async fn call_together(leader: Arc<Channel>, waiting: Waiting<Bytes, Response>) {
    let (commits, replies): (Vec<Bytes>, Vec<oneshot::Sender<Response>>) =
        waiting.into_iter().unzip();
    let body = full_body(codec::encode(&CommitBatch { commits }));
    let response = leader.call(COMMITS_PATH, body).await;
    let responses = split(response, replies.len());
    for (reply, response) in replies.into_iter().zip(responses) {
        drop(reply.send(response));
    }
}

/// The response for each of `count` commits.
fn split(response: Response, count: usize) -> Vec<Response> {
    let body = match response {
        Ok((StatusCode::OK, body)) => body,
        other => return vec![other; count],
    };
    match codec::decode::<CommitAnswers>(&body) {
        Ok(Ok(answers)) if answers.len() == count => {
            let responses = answers.into_iter().map(|answer| {
                let status = StatusCode::from_u16(answer.status);
                Ok((status.unwrap_or(StatusCode::BAD_GATEWAY), answer.body))
            });
            responses.collect()
        }
        // An error has the same encoding in the answer to every call.
        Ok(Err(_)) => vec![Ok((StatusCode::OK, body)); count],
        // This status leaves the outcome unknown.
        _ => {
            let text = Bytes::from_static(b"the answer to several commits cannot be read");
            vec![Ok((StatusCode::BAD_GATEWAY, text)); count]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::commit_batches::CommitAnswer;
    use messages::metadata::MetadataError;

    /// Each commit gets its own answer. A response to the whole batch counts for each of its commits.
    #[test]
    fn responses_by_cases() {
        let answers = |statuses: &[u16]| {
            let answer = |status: &u16| CommitAnswer {
                status: *status,
                body: Bytes::new(),
            };
            codec::encode::<CommitAnswers>(&Ok(statuses.iter().map(answer).collect()))
        };
        let refused = codec::encode::<CommitAnswers>(&Err(MetadataError::SessionExpired));
        for (status, body, expected) in [
            (200, answers(&[200, 421]), [200, 421]),
            (200, answers(&[200]), [502, 502]),
            (200, b"rubbish".to_vec(), [502, 502]),
            (421, Vec::new(), [421, 421]),
            (403, Vec::new(), [403, 403]),
        ] {
            let response = Ok((StatusCode::from_u16(status).unwrap(), body.into()));
            let responses = split(response, 2).into_iter();
            let statuses: Vec<u16> = responses.map(|it| it.unwrap().0.as_u16()).collect();
            assert_eq!(statuses, expected, "{status}");
        }
        for response in split(Ok((StatusCode::OK, refused.into())), 2) {
            let answer: Result<u64, MetadataError> = codec::decode(&response.unwrap().1).unwrap();
            assert_eq!(answer, Err(MetadataError::SessionExpired));
        }
    }
}
