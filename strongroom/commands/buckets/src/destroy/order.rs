//! What an operator is about to approve. The dry run and the approval show the same value.

use super::targets::Selection;
use super::{copies, plans, requests};
use crate::resolution::{Resolution, line_of};
use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use host::duration::exact_duration;
use messages::Destructions;
use messages::approvals::ApprovalSubject;
use messages::copies::UNKNOWN_COPIES;
use messages::destruction::{
    DestructionRequest, DestructionTarget, MAX_REASON, MAX_TARGETS, MAX_WAIT_MS,
};
use messages::records::MAX_RECORD_VERSIONS;
use messages::resolution::{Fate, ListLine, Purpose, ResolvedName};
use messages::takedown::{ListSummary, pages};
use metadata::Refusal;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

pub struct Order {
    reason: String,
    after_ms: u64,
    subject: Subject,
    /// Empty without records.
    pub resolution: Resolution,
}

enum Subject {
    /// Sorted.
    Targets(Vec<DestructionTarget>),
    List {
        summary: ListSummary,
        /// The first operator has sent it.
        is_stored: bool,
    },
}

/// What a dry run shows.
pub struct Rehearsal {
    /// What goes first beside the records, and where copies of that stay. Empty for a list.
    pub plans: String,
    pub(super) json: Value,
    /// Whether it can be approved.
    pub check: Result<()>,
}

/// What has become of an approval.
pub struct Approval {
    pub text: String,
    pub(super) json: Value,
}

impl Order {
    pub(super) fn of(
        cluster: &Cluster,
        reason: &str,
        after_ms: u64,
        selection: &Selection,
    ) -> Result<Self> {
        let (mut targets, lines) = selection.find(cluster)?;
        let mut order = Self::of_list(cluster, reason, after_ms, &lines, selection.with_related)?;
        let records = Vec::from_iter(order.resolution.records().cloned());
        let versions = Vec::from_iter(records.iter().flat_map(DestructionTarget::versions));
        let is_long = records.len() > MAX_TARGETS || versions.len() > MAX_RECORD_VERSIONS;
        if selection.is_list() || is_long {
            ensure!(
                selection.has_only_records(),
                "a list, or more than {MAX_TARGETS} records or {MAX_RECORD_VERSIONS} object versions, cannot go with --object, --dataset, --bucket, --label or --object-version"
            );
            return Ok(order);
        }
        if let Some(id) = selection
            .object_version
            .iter()
            .find(|id| !versions.contains(id))
        {
            let why = format!(
                "no object of --erase or --erase-member has the version {id}; it may have been deleted or erased"
            );
            order.resolution.outcome.refusal.get_or_insert(why);
        }
        targets.extend(records);
        targets.sort();
        targets.dedup();
        ensure!(
            targets.len() <= MAX_TARGETS,
            "{} buckets and objects are named; one destruction takes at most {MAX_TARGETS}, so split them up",
            targets.len()
        );
        Ok(order.with_targets(targets))
    }

    /// That of a takedown list.
    pub fn of_list(
        cluster: &Cluster,
        reason: &str,
        after_ms: u64,
        lines: &[ListLine],
        with_related: bool,
    ) -> Result<Self> {
        let is_reason =
            (1..=MAX_REASON).contains(&reason.len()) && !reason.contains(char::is_control);
        ensure!(
            is_reason && after_ms <= MAX_WAIT_MS,
            "{}",
            Refusal::BadDestruction
        );
        let mut resolution = Resolution::default();
        if !lines.is_empty() {
            let purpose = Purpose::Select {
                after_ms,
                with_related,
            };
            resolution = cluster.ask(async |servers: &RemoteMetadata| {
                Resolution::of(servers, purpose, lines).await
            })?;
        }
        let summary = ListSummary::default().and(&resolution.entries);
        let subject = Subject::List {
            summary,
            is_stored: false,
        };
        Ok(Self {
            reason: reason.to_owned(),
            after_ms,
            subject,
            resolution,
        })
    }

    /// That of a request which waits for its second operator.
    pub fn waiting(cluster: &Cluster, number: u64) -> Result<Self> {
        let request = requests::waiting(cluster)?
            .into_iter()
            .find(|it| it.number == number);
        let request = request.with_context(|| {
            format!("no request {number} waits; `strongroom destroy status` lists them")
        })?;
        let (after_ms, list, targets) = match request.subject {
            ApprovalSubject::EraseList { after_ms, list } => (after_ms, Some(list), Vec::new()),
            ApprovalSubject::Destroy { after_ms, targets } => (after_ms, None, targets),
            _ => unreachable!("only these wait for a destruction"),
        };
        let (lines, mut resolution) = (
            Vec::from_iter(targets.iter().filter_map(line_of)),
            Resolution::default(),
        );
        if list.is_some() || !lines.is_empty() {
            let purpose = Purpose::Review {
                after_ms,
                list: list.clone(),
            };
            resolution = cluster.ask(async |servers: &RemoteMetadata| {
                Resolution::of(servers, purpose, &lines).await
            })?;
        }
        let order = Self {
            reason: request.reason,
            after_ms,
            subject: Subject::Targets(Vec::new()),
            resolution,
        };
        let Some(summary) = list else {
            return Ok(order.with_targets(targets));
        };
        let mut order = Self {
            subject: Subject::List {
                summary,
                is_stored: true,
            },
            ..order
        };
        // What was deleted since the request does not stop the other records of a list.
        order.resolution.outcome.refusal = None;
        Ok(order)
    }

    fn with_targets(mut self, targets: Vec<DestructionTarget>) -> Self {
        let goes_anyway = |it: &ResolvedName| {
            targets.iter().any(|target| match target {
                DestructionTarget::Bucket { id, .. } => it.id == Some(*id),
                DestructionTarget::Object { bucket, key, .. } => {
                    (it.id, it.key.as_ref()) == (Some(*bucket), Some(key))
                }
                DestructionTarget::Dataset { .. } | DestructionTarget::Record { .. } => false,
            })
        };
        self.resolution
            .names
            .retain(|it| !it.fate.stays() || it.fate == Fate::Locked || !goes_anyway(it));
        Self {
            subject: Subject::Targets(targets),
            ..self
        }
    }

    pub(super) fn has_records(&self) -> bool {
        !self.resolution.names.is_empty()
    }

    /// Changes with the reason, the time, and whatever goes.
    pub fn fingerprint(&self) -> String {
        let going = self.resolution.names.iter().filter(|it| it.fate.goes());
        let going = Vec::from_iter(going.map(|it| (&it.versions, &it.member)));
        let subject = match &self.subject {
            Subject::Targets(targets) => json!(targets),
            Subject::List { summary, .. } => json!(summary),
        };
        hex::encode(Sha256::digest(
            json!([self.reason, self.after_ms, subject, going]).to_string(),
        ))
    }

    /// `reason: order 7; waiting time: 1d`, and the digest of a list.
    pub fn terms(&self) -> String {
        let terms = format!(
            "reason: {}; waiting time: {}",
            self.reason,
            exact_duration(self.after_ms)
        );
        match &self.subject {
            Subject::Targets(_) => terms,
            Subject::List { summary, .. } => format!("{terms}\n{summary}"),
        }
    }

    /// Counts what goes first, and warns of what stays. `with_copies` also searches where copies of that stay.
    pub fn rehearse(&self, cluster: &Cluster, with_copies: bool) -> Result<Rehearsal> {
        let targets = match &self.subject {
            Subject::Targets(targets) => targets,
            Subject::List { summary, .. } => {
                let mut json = self.resolution.to_json();
                json["list"] = json!(summary);
                json["entries"] = json!(self.resolution.entries);
                json["unknown_copies"] = UNKNOWN_COPIES.into();
                return Ok(Rehearsal {
                    plans: String::new(),
                    json,
                    check: self.resolution.check(),
                });
            }
        };
        let approved = BTreeSet::from_iter(targets.iter().flat_map(DestructionTarget::versions));
        let is_copy = |it: &ResolvedName| {
            matches!(it.fate, Fate::Copy | Fate::Locked)
                && !it.versions.iter().any(|id| approved.contains(id))
                && !targets
                    .iter()
                    .any(|all| it.id.is_some_and(|id| all.is_bucket(id)))
        };
        let mut all = [targets.clone(), self.resolution.targets(is_copy)].concat();
        all.sort();
        let plans = plans::count(cluster, &all, self.after_ms)?;
        for warning in plans.warnings() {
            eprintln!("strongroom: {warning}");
        }
        let (mut json, mut text) = (plans.to_json(), plans.to_text());
        if with_copies {
            let copies = copies::find(cluster, &all)?;
            copies.add_to(&mut json);
            text += &format!("\n\n{}", copies.to_text());
        }
        for (record, entry) in self.resolution.records().zip(0..) {
            // Derived versions belong to no single record, so the first record has them.
            let own =
                self.resolution.names.iter().filter(|it| {
                    it.entry == Some(entry) || (entry == 0 && it.fate == Fate::Derived)
                });
            if let Some(at) = all.iter().position(|it| it == record) {
                json[at]["names"] = json!(Vec::from_iter(own));
            }
        }
        if plans.is_empty() {
            "nothing is deleted first".clone_into(&mut text);
        }
        let check = self.resolution.check().and_then(|()| plans.check(targets));
        Ok(Rehearsal {
            plans: text,
            json,
            check,
        })
    }

    /// Asks for it as one of two operators.
    pub fn approve(&self, cluster: &Cluster) -> Result<Approval> {
        let Rehearsal { plans, check, .. } = self.rehearse(cluster, false)?;
        check?;
        let asked = cluster.ask(async |servers: &RemoteMetadata| self.ask(servers).await)?;
        let mut json = match self.has_records() {
            true => self.resolution.to_json(),
            false => json!({}),
        };
        if let Subject::List { summary, .. } = &self.subject {
            json["list"] = json!(summary);
        }
        json["waiting"] = (asked != DestructionRequest::Approved).into();
        let text = if let DestructionRequest::Waiting { request } = asked {
            let command = requests::approve_command(request);
            (json["request"], json["command"]) = (request.into(), command.clone().into());
            let waiting = requests::waiting(cluster)?;
            let others = match waiting.iter().any(|it| it.number != request) {
                true => {
                    "Other requests wait too, for other object versions or another time: strongroom destroy status\n"
                }
                false => "",
            };
            format!(
                "{others}nothing is destroyed yet. Another operator approves it within a day: {command}"
            )
        } else {
            let begun = super::all(cluster)?
                .pop()
                .context("the destruction is gone")?;
            let (number, reason) = (begun.number, begun.reason);
            json["number"] = number.into();
            let mut text = match self.after_ms {
                0 => format!(
                    "destruction {number} begins now. Follow it with: strongroom destroy status"
                ),
                after => format!(
                    "destruction {number} begins in {}. Until then: strongroom destroy cancel {number}",
                    exact_duration(after)
                ),
            };
            if reason != self.reason {
                text += &format!("\nIt has the first operator's reason: {reason}");
            }
            text + "\nDestructions and requests for approval are numbered together, so their numbers have gaps."
        };
        let text = match &self.subject {
            Subject::Targets(all) if !all.iter().all(DestructionTarget::is_record) => {
                format!("{plans}\n\n{text}")
            }
            _ => text,
        };
        Ok(Approval { text, json })
    }

    async fn ask(&self, servers: &RemoteMetadata) -> Result<DestructionRequest> {
        let (reason, after_ms) = (self.reason.clone(), self.after_ms);
        let asked = match &self.subject {
            Subject::Targets(targets) => servers.destroy(reason, after_ms, targets.clone()).await,
            Subject::List { summary, is_stored } => {
                let mut sent = ListSummary::default();
                for page in pages(&self.resolution.entries).filter(|_| !is_stored) {
                    let added = servers.add_to_list(sent.clone(), page.to_vec()).await;
                    added.context("sending the list")?;
                    sent = sent.and(page);
                }
                servers
                    .destroy_list(reason, after_ms, summary.clone())
                    .await
            }
        };
        asked.context("asking for a destruction")
    }
}
