//! Numbered requests: each is applied once.
//!
//! The answer is stored until the session confirms that it has it. The same request under the same number gets the same
//! answer and changes nothing. Another request under that number is refused. A refusal because the proposer had an
//! outdated view of an object is not stored: the server judges the request again and proposes it again. Nor is one
//! because of a lock, which time ends.

use super::live_session;
use crate::apply::{ApplyError, ApplyResult, into_reply};
use crate::command::request_digest::RequestDigest;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{REPLIES, ReplyRow, SESSIONS, SessionRow, TableKey};
use types::id::{RequestId, SessionId};

/// How far a request's number may be ahead of the oldest unanswered one.
pub const MAX_UNANSWERED: u64 = 4096;

/// Most stored answers that one request forgets. It is more than one request adds, so answers do not pile up.
const FORGOTTEN_PER_REQUEST: usize = 64;
/// Fewer than [`FORGOTTEN_PER_REQUEST`], so that looking them up gives the same rows as a scan.
const FEW_ANSWERS: u64 = 32;

/// What a numbered request gets without being applied: its stored answer, or a refusal because of its session or its
/// number. `None` when it has to be applied.
///
/// # Errors
/// When the store is broken.
pub fn known_reply(
    rows: &impl Rows,
    request: &RequestId,
    asked: RequestDigest,
) -> Result<Option<Reply>, StoreError> {
    match admit(rows, request, asked) {
        Ok(RequestState::New { .. }) => Ok(None),
        Ok(RequestState::Answered(reply)) => Ok(Some(reply)),
        Err(ApplyError::Refused(refusal)) => Ok(Some(Reply::Refused(refusal))),
        Err(ApplyError::Broken(error)) => Err(error),
    }
}

/// Applies a numbered request, unless it was applied before.
pub(in crate::apply) fn apply_once(
    txn: &mut Txn<'_>,
    request: &RequestId,
    asked: RequestDigest,
    body: impl FnOnce(&mut Txn<'_>) -> ApplyResult,
) -> ApplyResult {
    let (mut session, answered_below) = match admit(txn, request, asked)? {
        RequestState::Answered(reply) => return Ok(reply),
        RequestState::New {
            session,
            answered_below,
        } => (session, answered_below),
    };
    let reply = into_reply(body(txn))?;
    if answered_below != session.answered_below {
        session.answered_below = answered_below;
        let below = forget_answers(txn, request.session, &session)?;
        if feature_level::of_namespace(txn)? >= feature_level::FORGOTTEN_BELOW {
            session.forgotten_below = below;
        }
        SESSIONS.put(txn, &request.session, &session);
    }
    let passes = matches!(
        reply,
        Reply::Refused(Refusal::HeadMoved | Refusal::VersionLocked { .. })
    );
    if !passes {
        let row = ReplyRow {
            asked,
            reply: reply.clone(),
        };
        REPLIES.put(txn, &(request.session, request.sequence), &row);
    }
    Ok(reply)
}

/// What a request's number says about it.
enum RequestState {
    /// It was applied before, with this answer.
    Answered(Reply),
    /// It has not been applied yet.
    New {
        session: SessionRow,
        /// The session's answers below this number may be forgotten.
        answered_below: u64,
    },
}

fn admit(
    rows: &impl Rows,
    request: &RequestId,
    asked: RequestDigest,
) -> Result<RequestState, ApplyError> {
    let session = live_session(rows, request.session)?;
    let number = (request.session, request.sequence);
    if let Some(row) = REPLIES.get(rows, &number)? {
        return if row.asked == asked {
            Ok(RequestState::Answered(row.reply))
        } else {
            Err(Refusal::NumberUsed.into())
        };
    }
    if request.sequence < session.answered_below {
        return Err(Refusal::AnswerForgotten.into());
    }
    // A higher number would forget the answer that this request is about to get.
    let answered_below = request.answered_below.min(request.sequence);
    let answered_below = answered_below.max(session.answered_below);
    if request.sequence - answered_below >= MAX_UNANSWERED {
        return Err(Refusal::TooManyUnanswered.into());
    }
    Ok(RequestState::New {
        session,
        answered_below,
    })
}

/// Forgets answers that the gateway already has, as many as one request may, and records below which number none is
/// stored any more. It starts at that number: within a batch the deleted rows are still there, and would have to be
/// skipped.
fn forget_answers(
    txn: &mut Txn<'_>,
    session: SessionId,
    row: &SessionRow,
) -> Result<u64, StoreError> {
    let numbers = row.forgotten_below..row.answered_below;
    // The usual case. Looking up a few rows is much cheaper than a scan, which has to seek in every level of a tree.
    if numbers.end.saturating_sub(numbers.start) <= FEW_ANSWERS {
        for number in numbers {
            if REPLIES.contains(txn, &(session, number))? {
                REPLIES.delete(txn, &(session, number));
            }
        }
        return Ok(row.answered_below);
    }
    let from = (session, row.forgotten_below).bytes();
    let to = (session, row.answered_below).bytes();
    let forgotten: Vec<_> = REPLIES
        .entries_between(txn, &from, &to)
        .take(FORGOTTEN_PER_REQUEST)
        .collect::<Result<_, _>>()?;
    let all = forgotten.len() < FORGOTTEN_PER_REQUEST;
    let mut below = row.answered_below;
    for ((_, number), _) in forgotten {
        REPLIES.delete(txn, &(session, number));
        if !all {
            below = number + 1;
        }
    }
    Ok(below)
}
