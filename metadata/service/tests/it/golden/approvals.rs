//! Samples for approvals by two operators.

use super::{Samples, label};
use messages::approvals::ApprovalSubject;
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{ApprovalCommand, ClusterCommand};
use strongroom_metadata::tables::*;

fn subject() -> ApprovalSubject {
    ApprovalSubject::AddKey {
        user: "ada".to_owned(),
        label: label(),
    }
}

pub(super) fn commands() -> Vec<(&'static str, ClusterCommand)> {
    let (by, subject) = (1, subject());
    let end = ApprovalSubject::OneOperator;
    let commands = vec![
        ("require two operators", ApprovalCommand::RequireTwo),
        ("request approval", ApprovalCommand::Request { by, subject }),
        (
            "request approval of one operator",
            ApprovalCommand::Request { by, subject: end },
        ),
        (
            "approve request",
            ApprovalCommand::Approve { by: 2, number: 7 },
        ),
    ];
    let of_cluster = |(name, command)| (name, ClusterCommand::Approval(command));
    commands
        .into_iter()
        .map(of_cluster)
        .chain([own_key()])
        .collect()
}

fn own_key() -> (&'static str, ClusterCommand) {
    let add = ClusterCommand::AddOwnKey {
        id: "NEW".to_owned(),
        of: "AK".to_owned(),
        secret: bytes::Bytes::from_static(b"sealed"),
    };
    ("add own key", add)
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    let (user, label) = ("ada".to_owned(), label());
    vec![
        ("not approved", Refusal::NotApproved { user, label }),
        ("no such request", Refusal::NoSuchRequest),
        ("too many requests", Refusal::TooManyRequests),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    g.check_row("two operators", &TWO_OPERATORS, &(), &());
    g.check_row(
        "cluster counter approval",
        &CLUSTER_COUNTERS,
        &ClusterIdKind::Approval,
        &8,
    );
    let row = ApprovalRow {
        subject: subject(),
        user_id: Some("ab".repeat(32)),
        requested_by: 1,
        approved_by: None,
        reason: String::new(),
        used: false,
        expires_ms: 86_402_001,
    };
    g.check_row("approval", &APPROVALS, &7, &row);
    let used = ApprovalRow {
        subject: ApprovalSubject::OneOperator,
        user_id: None,
        approved_by: Some(2),
        reason: String::new(),
        used: true,
        ..row
    };
    g.check_row("approval that was used", &APPROVALS, &7, &used);
}
