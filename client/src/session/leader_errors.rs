//! Why no leader is known: what each metadata server answered instead. Without it, an operator whose own server was
//! removed from the cluster reads only that nobody leads, and looks for the fault in the wrong place.

use bytes::Bytes;
use parking_lot::Mutex;
use rpc::{CallError, StatusCode};
use std::collections::BTreeMap;
use tokio::time::error::Elapsed;
use types::NodeId;

const NO_LEADER: &str = "no metadata server leads";
/// A server that does not answer may well lead.
const NO_ANSWER: &str = "no metadata leader answers";
const CERTIFICATE_REFUSED: &str =
    "refuses this certificate: its holder was removed from the cluster";
/// How TLS refuses a certificate that is genuine.
const TLS_ACCESS_DENIED: &str = "AccessDenied";

/// The servers that did not say who leads, and why not.
#[derive(Default)]
pub(super) struct LeaderErrors(Mutex<BTreeMap<NodeId, String>>);

impl LeaderErrors {
    /// Notes how a server answered the question who leads.
    pub(super) fn note(
        &self,
        node: Option<NodeId>,
        answer: &Result<Result<(StatusCode, Bytes), CallError>, Elapsed>,
    ) {
        let Some(node) = node else { return };
        let why = match answer {
            Ok(Ok((status, _))) if status.is_success() => {
                self.0.lock().remove(&node);
                return;
            }
            Ok(Ok((StatusCode::FORBIDDEN, _))) => CERTIFICATE_REFUSED.to_owned(),
            Ok(Ok((status, _))) => format!("answers {status}"),
            Ok(Err(error)) => match error.to_string() {
                refused if refused.contains(TLS_ACCESS_DENIED) => CERTIFICATE_REFUSED.to_owned(),
                _ => "is not reached".to_owned(),
            },
            Err(_) => "does not answer".to_owned(),
        };
        // A server that refuses a certificate sometimes only breaks the connection off.
        let mut errors = self.0.lock();
        let known = errors.entry(node).or_default();
        if known != CERTIFICATE_REFUSED {
            *known = why;
        }
    }

    /// Whether a server has failed to answer the last question.
    pub(super) fn has_failed(&self, node: NodeId) -> bool {
        self.0.lock().contains_key(&node)
    }

    /// Why a call found no leader.
    pub(super) fn explain(&self) -> String {
        let errors = self.0.lock();
        if errors.is_empty() {
            return NO_LEADER.to_owned();
        }
        let errors = errors.iter().map(|(node, why)| format!("{node} {why}"));
        format!("{NO_ANSWER}: {}", errors.collect::<Vec<_>>().join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::{Identity, Role};
    use types::ClusterId;

    /// The reason names each server that does not say who leads. A removed server reads that it was removed; a server
    /// that answers again is not named any more.
    #[test]
    fn the_reason_names_each_server() {
        let node = NodeId::new(2);
        let broken = |why: &str| {
            Ok(Err(CallError::Broken {
                peer: Identity::server(ClusterId::new([1; 16]), Role::Metadata, node),
                why: why.into(),
            }))
        };
        let errors = LeaderErrors::default();
        assert_eq!(errors.explain(), NO_LEADER);
        errors.note(Some(node), &broken("connection refused"));
        assert_eq!(
            errors.explain(),
            "no metadata leader answers: server2 is not reached"
        );
        for why in ["received fatal alert: AccessDenied", "broken pipe"] {
            errors.note(Some(node), &broken(why));
            let explained = errors.explain();
            assert!(
                explained.contains("removed from the cluster"),
                "{explained}"
            );
        }
        errors.note(Some(node), &Ok(Ok((StatusCode::OK, Bytes::new()))));
        assert_eq!(errors.explain(), NO_LEADER);
    }
}
