//! The destructions that one operator has asked for, and that wait for a second one.

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use host::duration::{exact_duration, readable_duration};
use messages::Approvals;
use messages::approvals::{ApprovalRequest, ApprovalSubject};

pub const HEADINGS: [&str; 6] = [
    "REQUEST",
    "REASON",
    "OPERATOR",
    "WAITING TIME",
    "ENDS IN",
    "DELETES",
];

pub fn waiting(cluster: &Cluster) -> Result<Vec<ApprovalRequest>> {
    let rule = cluster.ask(async |servers: &RemoteMetadata| {
        servers.key_rule().await.context("asking for the requests")
    })?;
    let requests = rule.requests.into_iter();
    Ok(requests.filter(|it| terms(&it.subject).is_some()).collect())
}

pub fn approve_command(request: u64) -> String {
    format!("strongroom destroy approve {request}")
}

/// Under [`HEADINGS`].
pub fn row(request: &ApprovalRequest) -> Vec<String> {
    let (after_ms, what) = terms(&request.subject).unwrap_or_default();
    vec![
        request.number.to_string(),
        request.reason.clone(),
        request.requested_by.to_string(),
        exact_duration(after_ms),
        readable_duration(request.expires_in_ms),
        what,
    ]
}

/// The waiting time, and what is deleted. `None`: it is no destruction.
pub fn terms(subject: &ApprovalSubject) -> Option<(u64, String)> {
    match subject {
        ApprovalSubject::Destroy { after_ms, targets } => {
            Some((*after_ms, super::targets_text(targets)))
        }
        ApprovalSubject::EraseList { after_ms, list } => Some((*after_ms, list.to_string())),
        _ => None,
    }
}
