//! What became of a call, read from its encoded answer.

use messages::calls::response_error;
use messages::metadata::MetadataError;
use messages::service::AuditRule;
use messages::trail::AuditRecord;
use serde::Deserialize;
use types::codec;

/// How the answers of calls that take two operators say that one is missing.
#[derive(Deserialize)]
enum Unapproved {
    Waiting {},
}

/// Why a read was refused. Empty: it was not.
pub(crate) fn refusal(answer: &[u8]) -> String {
    response_error(answer).map_or_else(String::new, |error| error.to_string())
}

/// Why a command was not done. Empty: it was done.
pub fn of_command(rule: AuditRule, answer: &[u8]) -> String {
    let refused = refusal(answer);
    let waits = || match rule {
        AuditRule::Request => true,
        AuditRule::Approval => {
            matches!(codec::decode(answer), Ok(Ok::<_, MetadataError>(false)))
        }
        _ => codec::decode::<Result<Unapproved, MetadataError>>(answer).is_ok(),
    };
    match refused.is_empty() && waits() {
        true => AuditRecord::WAITING.to_owned(),
        false => refused,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::destruction::DestructionRequest;
    use messages::directories::DirectoryChange;
    use messages::labels::{LabelLoad, Relabelled};
    use serde::Serialize;

    fn of(name: &str, answer: impl Serialize) -> String {
        let call = messages::all_calls().find(|call| call.path.ends_with(&format!("/{name}")));
        of_command(
            call.unwrap().audit,
            &codec::encode(&Ok::<_, MetadataError>(answer)),
        )
    }

    /// What one of two operators has asked for is not done.
    #[test]
    fn a_request_that_waits_is_not_done() {
        let request = 7;
        for outcome in [
            of("relabel", Relabelled::Waiting { request }),
            of("load_labels", LabelLoad::Waiting { request }),
            of("destroy", DestructionRequest::Waiting { request }),
            of("set_directory", DirectoryChange::Waiting { request }),
            of("request_approval", request),
            of("propose_downtime", request),
            of("approve_request", false),
            of("confirm_recovery_key", false),
        ] {
            assert_eq!(outcome, AuditRecord::WAITING);
        }
        for outcome in [
            of("relabel", Relabelled::Done),
            of("destroy", DestructionRequest::Approved),
            of("set_directory", DirectoryChange::Done),
            of("approve_request", true),
            of("commit_object", request),
            of("delete_object", ()),
        ] {
            assert_eq!(outcome, "");
        }
        let refused = codec::encode(&Err::<(), _>(MetadataError::NoSuchUser));
        assert_eq!(of_command(AuditRule::Request, &refused), "no such user");
    }
}
