//! Events for what operators change. Every call that is declared as a command becomes one, in the words of the audit.

use crate::health::Health;
use ca::{Identity, Role};
use messages::events::Event;
use messages::service::CallSpec;
use messages::trail::{AuditKind, AuditRecord, plain_words};
use messages::{account_calls, admin_calls, approval_calls, destruction_calls, enrolment_calls};
use metadata_audit::{audit_kind, command_outcome};
use types::LabelCatalogue;

/// The audit treats these calls as commands, but the cluster stays as it is.
const NO_CHANGES: [&str; 4] = [
    destruction_calls::add_to_list::PATH,
    admin_calls::learnt_keys::PATH,
    destruction_calls::destruction_receipt::PATH,
    enrolment_calls::renew::PATH,
];

/// Only these calls keep their texts. Those of others, such as reasons and policies, may name buckets and objects.
const WITH_TEXTS: [&str; 9] = [
    admin_calls::set_address::PATH,
    admin_calls::set_rack::PATH,
    admin_calls::name_server::PATH,
    approval_calls::set_cluster_setting::PATH,
    account_calls::add_user::PATH,
    account_calls::remove_user::PATH,
    account_calls::add_key::PATH,
    account_calls::set_key_state::PATH,
    account_calls::remove_key::PATH,
];

impl Health {
    /// Records a call, if an operator has changed something with it. `body` and `answer` are encoded.
    pub(crate) async fn record_change(
        &self,
        caller: &Identity,
        call: &CallSpec,
        body: &[u8],
        answer: &[u8],
    ) {
        if caller.role == Role::Operator
            && let Some(event) = change(caller.number(), call, body, answer)
        {
            self.core.append_event(event).await;
        }
    }
}

fn change(operator: u64, call: &CallSpec, body: &[u8], answer: &[u8]) -> Option<Event> {
    if audit_kind(call.audit) != Some(AuditKind::Command) || NO_CHANGES.contains(&call.path) {
        return None;
    }
    let name = call.path.rsplit('/').next()?.replace('_', " ");
    let text = match command_outcome(call.audit, answer).as_str() {
        "" => name,
        AuditRecord::WAITING => format!("{name}, waiting for a second operator"),
        _refused => return None,
    };
    let arguments = rewrite_texts(&(call.describe)(body)?, WITH_TEXTS.contains(&call.path));
    let detail = plain_words(&arguments, None, &LabelCatalogue::default());
    Some(Event::change(operator, &text, &detail))
}

/// Arguments as `Debug` prints them, without their texts. Texts that are kept get quotes that stay in plain words.
fn rewrite_texts(arguments: &str, keep: bool) -> String {
    let (mut rewritten, mut rest) = (String::new(), arguments);
    while let Some((before, from_text)) = rest.split_once('"') {
        let mut is_escaped = false;
        let end = from_text.find(|letter| {
            let ends = letter == '"' && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            ends
        });
        let (text, after) = from_text.split_at(end.unwrap_or(from_text.len()));
        match keep {
            true => rewritten.extend([before, r#""\""#, text, r#"\"""#]),
            // Bytes are printed as `b"…"`.
            false => rewritten.extend([before.trim_end_matches('b'), ".."]),
        }
        rest = after.get(1..).unwrap_or_default();
    }
    rewritten + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::certificates::CertificateRole;
    use messages::metadata::MetadataError;
    use messages::{all_calls, find_call};
    use types::codec;

    fn golden(call: &CallSpec) -> Vec<u8> {
        let folder = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../lib/messages/tests/golden/call"
        );
        std::fs::read(format!("{folder}{}.mp", call.path)).unwrap()
    }

    fn done() -> Vec<u8> {
        codec::encode(&Ok::<_, MetadataError>(()))
    }

    /// No text of a call gets into the log, unless the call is listed for that.
    /// Method: the golden arguments of every call of operators.
    #[test]
    fn texts_stay_out_of_the_log() {
        let mut texts = 0;
        for call in all_calls().filter(|call| call.callers.contains(&CertificateRole::Operator)) {
            let Some(event) = change(1, call, &golden(call), &done()) else {
                continue;
            };
            eprintln!("{}: {}", event.text, event.detail);
            let arguments = (call.describe)(&golden(call)).unwrap();
            for text in arguments.split('"').skip(1).step_by(2) {
                let is_shown = event.detail.contains(text);
                assert_eq!(
                    is_shown,
                    WITH_TEXTS.contains(&call.path),
                    "{text}: {event:?}"
                );
                texts += 1;
            }
        }
        assert!(texts > 15, "{texts} texts");
        let tricky = r#"reason: "a \"b\\\" c\\", disk: disk4"#;
        assert_eq!(rewrite_texts(tricky, false), "reason: .., disk: disk4");
    }

    #[test]
    fn reads_and_refusals_are_no_changes() {
        let of = |path, answer: &[u8]| {
            let call = find_call(path).unwrap();
            change(2, call, &golden(call), answer)
        };
        let rack = of(admin_calls::set_rack::PATH, &done()).unwrap();
        assert_eq!((rack.operator, &*rack.text), (Some(2), "set rack"));
        let refused = codec::encode(&Err::<(), _>(MetadataError::NoSuchServer));
        assert_eq!(of(admin_calls::set_rack::PATH, &refused), None);
        assert_eq!(of(admin_calls::servers::PATH, &done()), None);
        let asked = of(approval_calls::request_approval::PATH, &done()).unwrap();
        assert!(asked.text.ends_with("waiting for a second operator"));
    }
}
