//! Every audited call, with its sample from the golden files of `messages`.

use super::audit::{audited, call_with, report};
use super::{IDS, eventually};
use ca::Role;
use messages::all_calls;
use messages::calls::response_error;
use messages::certificates::CertificateRole;
use messages::service::AuditRule;
use messages::trail::AuditRecord;
use std::collections::BTreeSet;

const FOLDER: &str = env!("CARGO_MANIFEST_DIR");

/// A record has the caller and the outcome that the caller saw. What it says of the rest stands in `tests/audit.txt`.
#[test]
fn every_record_says_who_did_what_to_whom() {
    let world = audited();
    let mut seen = Vec::new();
    for call in all_calls().filter(|it| it.audit != AuditRule::Routine) {
        let roles = [
            (CertificateRole::Operator, Role::Operator),
            (CertificateRole::Gateway, Role::Gateway),
            (CertificateRole::Storage, Role::Storage),
        ];
        let role = roles
            .iter()
            .find(|it| call.callers.contains(&it.0))
            .map_or(Role::Metadata, |it| it.1);
        let mut body = std::fs::read(format!(
            "{FOLDER}/../../lib/messages/tests/golden/call{}.mp",
            call.path
        ))
        .expect(call.path);
        // The samples are about server 2, which this cluster needs.
        if let Some(at) = body.windows(6).position(|it| it == b"\xa4node\x02") {
            body[at + 5] = 9;
        }
        let mut answer = (0, Vec::new());
        eventually(call.path, || {
            answer = call_with(&world, role, IDS[world.leader()], call.path, body.clone());
            answer.0 != 421
        });
        seen.push((call.path.rsplit('/').next().unwrap(), role, answer));
    }
    // The outcome of a command is written with the next record.
    report(&world, "", None, None);
    let (rows, mut table) = (report(&world, "", None, None), BTreeSet::new());
    for (name, role, (status, answer)) in seen {
        let result = response_error(&answer).map(|it| it.to_string());
        let own = Vec::from_iter(
            rows.iter()
                .filter(|it| it.call == name && it.caller.starts_with(&role.to_string())),
        );
        table.extend(
            own.is_empty()
                .then(|| format!("{name} | NO RECORD of {status} {result:?}")),
        );
        for row in own {
            let is_done = ["done", AuditRecord::WAITING].contains(&&*row.result);
            let outcome = match &result {
                Some(refusal) if *refusal == row.result => "refused".to_owned(),
                None if is_done => row.result.clone(),
                _ => format!("{}; the caller saw {result:?}", row.result),
            };
            table.insert(format!(
                "{name} | {} | {}/{} | {} | {outcome}",
                row.user, row.bucket, row.object, row.detail
            ));
        }
    }
    let kept = std::fs::read_to_string(format!("{FOLDER}/tests/audit.txt")).unwrap();
    let differing = Vec::from_iter(
        &table
            ^ &kept
                .lines()
                .filter(|it| !it.starts_with('#'))
                .map(str::to_owned)
                .collect(),
    );
    assert!(
        differing.is_empty(),
        "these lines are only in the audit, or only in tests/audit.txt:\n{}",
        differing.join("\n")
    );
}
