//! Records who asks this server for what, before it answers.
//!
//! ```text
//! read      carried out -> recorded with its result, synced -> answered
//! command   recorded, synced -> carried out -> answered; its outcome is recorded with the next frame
//! ```
//!
//! What always holds while the audit is on: no data key, listing or secret leaves this server, and no command of a
//! gateway or an operator is carried out, before its record is durable. If it cannot be, the call fails and may be sent
//! again.
//!
//! A call during which the audit is turned on is recorded before its answer leaves.
//!
//! Every call over the network passes here, and its declaration says how it is recorded ([`AuditRule`]). The gateway
//! says whose request it was. Who called is what the certificate says.
//!
//! Each lookup has its own record, because a compromised gateway could claim that any lookup only continues another.

use crate::buckets::BucketFinder;
use crate::data_events::of_targets;
use crate::outcome;
use crate::state::{Audit, CallAudit};
use crate::subject::{CallSubject, audit_kind, audit_rule};
use ca::{Identity, Role};
use messages::calls::response_error;
use messages::destruction::DestructionTarget;
use messages::find_call;
use messages::metadata::MetadataError;
use messages::service::AuditRule;
use messages::sign_in::SignedIn;
use messages::trail::{AuditKind, AuditRecord};
use metadata_trail::{Allowance, AuditTrail, TrailError};
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use types::{ByteCount, ByteOffset, NodeId, VersionId, codec};

/// Disclosures of access keys that are remembered. Then all are forgotten, and recorded again.
const MAX_DISCLOSURES: usize = 10_000;
/// A gateway asks for the access keys in use twice a second. For so long, only the first time is recorded.
const DISCLOSURE_INTERVAL: Duration = Duration::from_secs(3600);
/// How long a call waits for its record.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command waits for the cluster's settings. Some commands of operators have to work without a quorum.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(1);

/// What is left to record once a call has its answer.
pub enum PendingRecord<'c> {
    /// `None`: such calls are not recorded.
    Begun(Option<AuditedCall>),
    /// The audit was off when the call came. The server may learn of a change while it carries out the call.
    Off {
        caller: &'c Identity,
        path: &'c str,
        body: &'c [u8],
    },
}

impl PendingRecord<'_> {
    /// For a person whom neither the arguments nor the answer show.
    pub fn name_person(&mut self, person: &str) {
        if let Self::Begun(Some(call)) = self {
            call.records
                .iter_mut()
                .for_each(|it| person.clone_into(&mut it.origin.via));
        }
    }
}

/// A call whose record is not complete yet.
pub struct AuditedCall {
    rule: AuditRule,
    records: Vec<AuditRecord>,
    /// The gateway and the access key whose secret it gets.
    disclosure: Option<(String, String)>,
}

/// What a lookup has found, as far as its record needs it.
#[derive(Deserialize)]
struct Found {
    version: VersionId,
    #[serde(default)]
    first: ByteOffset,
    #[serde(default)]
    wanted: ByteCount,
}

#[derive(Deserialize)]
struct FoundVersion {
    object: Found,
}

/// The results of a call with `count` lookups.
fn each_found<T: DeserializeOwned>(
    answer: &[u8],
    count: usize,
    object: fn(T) -> Found,
) -> Result<Vec<Result<Found, MetadataError>>, codec::DecodeError> {
    let answer: Result<Vec<Result<T, _>>, MetadataError> = codec::decode(answer)?;
    Ok(match answer {
        Ok(all) => all.into_iter().map(|one| one.map(object)).collect(),
        Err(error) => (0..count).map(|_| Err(error.clone())).collect(),
    })
}

impl CallAudit {
    pub fn new(trail: AuditTrail, node: NodeId, has_run: bool) -> Self {
        Self {
            trail,
            node,
            has_run,
            has_skipped: AtomicBool::new(false),
            copier: tokio::sync::Mutex::default(),
            noted_on: Mutex::default(),
            disclosed: Mutex::new((Instant::now(), HashSet::new())),
            // Commands of different runs are told apart by the time at which the run began.
            commands: AtomicU64::new(metadata_raft::time::wall_now().0 << 20),
            closed_until: watch::Sender::new(None),
            exported: Mutex::default(),
            handover: tokio::sync::Mutex::default(),
        }
    }

    /// Begins the record of a call. A command is recorded at once. `None`: the call is not recorded.
    ///
    /// # Errors
    /// `Unavailable`: it cannot be recorded. `Malformed`: nobody could tell what it is about.
    async fn begin(
        &self,
        audit: &Audit,
        caller: &Identity,
        path: &str,
        body: &[u8],
    ) -> Result<Option<AuditedCall>, MetadataError> {
        let rule = audit_rule(path);
        let Some(kind) = audit_kind(rule) else {
            return Ok(None);
        };
        let name = path.rsplit('/').next().unwrap_or(path);
        let mut subjects = CallSubject::of_call(path, name, body)?;
        audit.name_data(path, rule, body, &mut subjects).await?;
        let who = name_of(caller);
        let disclosed = subjects.first().filter(|_| rule == AuditRule::Secret);
        let disclosure = disclosed.map(|key| (who.clone(), key.text.clone()));
        if let Some(disclosure) = &disclosure
            && self.has_disclosed(disclosure)
        {
            return Ok(None);
        }
        let command =
            (kind == AuditKind::Command).then(|| self.commands.fetch_add(1, Ordering::Relaxed));
        let common = AuditRecord {
            kind,
            call: name.to_owned(),
            caller: who,
            command,
            ..AuditRecord::default()
        };
        let records = self.records_of(audit, &common, subjects).await?;
        if kind == AuditKind::Command {
            self.append(&records).await?;
        }
        Ok(Some(AuditedCall {
            rule,
            records,
            disclosure,
        }))
    }

    /// A record for each subject, with what they have in common.
    async fn records_of(
        &self,
        audit: &Audit,
        common: &AuditRecord,
        subjects: Vec<CallSubject>,
    ) -> Result<Vec<AuditRecord>, MetadataError> {
        let mut buckets = BucketFinder::new(audit);
        let mut records = Vec::with_capacity(subjects.len());
        for subject in subjects {
            let bucket = buckets.find(&subject).await?;
            let mut record = AuditRecord {
                time: audit.core.log.wall_now(),
                origin: subject.origin.unwrap_or_default(),
                // A record with an id claims to know the label of the name that it has.
                bucket_id: subject.bucket.filter(|_| subject.bucket_name.is_empty()),
                bucket: subject.bucket_name,
                object: subject.object,
                covers_all: subject.covers_all,
                version: subject.version,
                range: subject.range,
                subject: subject.text,
                refused: subject.refused,
                ..common.clone()
            };
            if let Some(bucket) = bucket {
                (record.bucket, record.dataset_identity) = match subject.new_dataset {
                    Some((number, identity)) => (format!("{}--v{number}", bucket.name), identity),
                    None => (bucket.name.clone(), bucket.dataset_identity),
                };
                (record.bucket_id, record.dataset_of) = (Some(bucket.id), bucket.dataset_of);
                record.label.clone_from(&bucket.label);
            }
            records.push(record);
        }
        Ok(records)
    }

    /// Completes the record of a call by its encoded answer.
    ///
    /// # Errors
    /// `Unavailable`: the answer must not leave, because it is not recorded.
    async fn finish(
        &self,
        audit: &Audit,
        call: AuditedCall,
        answer: &[u8],
    ) -> Result<(), MetadataError> {
        let AuditedCall {
            rule,
            mut records,
            disclosure,
        } = call;
        let Some(first) = records.first() else {
            return Ok(());
        };
        if first.kind == AuditKind::Command {
            let outcome = AuditRecord {
                time: audit.core.log.wall_now(),
                kind: AuditKind::Outcome,
                call: first.call.clone(),
                caller: first.caller.clone(),
                refused: outcome::of_command(rule, answer),
                command: first.command,
                ..AuditRecord::default()
            };
            self.trail.append_later(vec![codec::encode(&outcome)]).await;
            return Ok(());
        }
        if first.call == AuditRecord::SIGN_IN {
            name_person(&mut records, answer);
        }
        let first = &records[0];
        let results: Vec<Result<Found, MetadataError>> = match &*first.call {
            "lookup" => codec::decode(answer).map(|found| vec![found]),
            "lookups" => each_found(answer, records.len(), |found| found),
            "lookup_versions" => {
                each_found(answer, records.len(), |found: FoundVersion| found.object)
            }
            "lookup_version" => codec::decode(answer)
                .map(|found: Result<FoundVersion, _>| vec![found.map(|found| found.object)]),
            _ => Ok(Vec::new()),
        }
        .map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        if results.is_empty() {
            let refused = outcome::refusal(answer);
            // What a gateway has refused has its reason already.
            for record in records.iter_mut().filter(|it| it.refused.is_empty()) {
                record.refused.clone_from(&refused);
            }
        }
        let mut results = results.into_iter();
        records.retain_mut(|record| {
            match results.next() {
                // Nothing was looked up. The gateway decides again, and that is recorded.
                Some(Err(MetadataError::BucketChanged)) => return false,
                Some(Err(error)) => record.refused = error.to_string(),
                Some(Ok(found)) => {
                    record.version = Some(found.version);
                    record.range = Some((found.first.get(), found.wanted.get()));
                }
                None => {}
            }
            true
        });
        if records.is_empty() {
            return Ok(());
        }
        self.append(&records).await?;
        if let Some(disclosure) = disclosure {
            self.disclosed.lock().1.insert(disclosure);
        }
        Ok(())
    }

    pub(crate) async fn append(&self, records: &[AuditRecord]) -> Result<(), MetadataError> {
        self.check_open()?;
        // Operators must be able to make room.
        let allowance = match records
            .iter()
            .all(|it| it.kind == AuditKind::Command && it.caller.starts_with("operator "))
        {
            true => Allowance::Reserve,
            false => Allowance::Free,
        };
        let records = records.iter().map(codec::encode).collect();
        let written =
            tokio::time::timeout(WRITE_TIMEOUT, self.trail.append_with(records, allowance)).await;
        match written {
            Ok(written) => written.map_err(|error: TrailError| error.to_string()),
            Err(_) => Err("the audit trail is too slow".to_owned()),
        }
        .map_err(MetadataError::Unavailable)?;
        // Whatever is answered was durable before the trail was closed, and so is handed over.
        self.check_open()
    }

    fn check_open(&self) -> Result<(), MetadataError> {
        match *self.closed_until.borrow() {
            Some(until) if Instant::now() < until => {
                let text = "this server hands over its audit trail";
                Err(MetadataError::Unavailable(text.to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// The caller in the records of what this server does by itself.
    pub(crate) fn own_name(&self) -> String {
        format!("metadata {}", self.node.get())
    }

    /// Whether it was recorded a while ago that a gateway has got this access key.
    fn has_disclosed(&self, disclosure: &(String, String)) -> bool {
        let mut disclosed = self.disclosed.lock();
        if disclosed.0.elapsed() > DISCLOSURE_INTERVAL || disclosed.1.len() >= MAX_DISCLOSURES {
            *disclosed = (Instant::now(), HashSet::new());
        }
        disclosed.1.contains(disclosure)
    }
}

impl Audit {
    /// Begins the record of a call, if calls are recorded and this one is among them.
    ///
    /// # Errors
    /// The call must not be carried out.
    pub async fn begin_audit<'c>(
        &self,
        caller: &'c Identity,
        path: &'c str,
        body: &'c [u8],
    ) -> Result<PendingRecord<'c>, MetadataError> {
        // A server that has just begun to lead may have missed a change, and a command need not read any row.
        let is_new_leader = self.core.clock_reading().is_none();
        if is_new_leader
            && !self.core.is_audited()
            && audit_kind(audit_rule(path)) == Some(AuditKind::Command)
        {
            drop(tokio::time::timeout(SETTINGS_TIMEOUT, self.core.current_settings()).await);
        }
        Ok(match self.active_audit().await {
            Some(recorder) => {
                self.check_encoded_fence(path, body, caller.label.as_deref())
                    .await?;
                PendingRecord::Begun(recorder.begin(self, caller, path, body).await?)
            }
            None => {
                if let Some(recorder) = self.recorder.get()
                    && !recorder.has_skipped.load(Ordering::Acquire)
                    && audit_kind(audit_rule(path)).is_some()
                {
                    recorder.has_skipped.store(true, Ordering::Release);
                }
                PendingRecord::Off { caller, path, body }
            }
        })
    }

    /// Checks that a request could be recorded now. Only a trail that has failed gets a record for that.
    ///
    /// # Errors
    /// As the request would.
    pub async fn probe(&self) -> Result<(), MetadataError> {
        let Some(recorder) = self.active_audit().await.filter(|it| it.trail.fails()) else {
            return Ok(());
        };
        let record = AuditRecord {
            time: self.core.log.wall_now(),
            kind: AuditKind::Read,
            call: "probe".to_owned(),
            caller: recorder.own_name(),
            ..AuditRecord::default()
        };
        recorder.append(&[record]).await
    }

    /// Records that a person's certificate does not allow a call. What is routine if it is allowed is routine here, too.
    pub async fn record_forbidden(&self, caller: &Identity, path: &str) {
        let is_person = matches!(caller.role, Role::Operator | Role::Monitor | Role::Auditor);
        let is_recorded = find_call(path).is_some_and(|call| call.audit != AuditRule::Routine);
        let recorder = self.active_audit().await;
        let Some(recorder) = recorder.filter(|_| is_person && is_recorded) else {
            return;
        };
        let record = AuditRecord {
            time: self.core.log.wall_now(),
            kind: AuditKind::Read,
            call: path.rsplit('/').next().unwrap_or(path).to_owned(),
            caller: name_of(caller),
            refused: "the certificate does not allow it".to_owned(),
            ..AuditRecord::default()
        };
        if let Err(error) = recorder.append(&[record]).await {
            tracing::warn!(path, %error, "a refused call could not be recorded");
        }
    }

    /// Records what a destruction has done to these targets.
    ///
    /// # Errors
    /// When the trail cannot be written.
    pub async fn record_deleted_targets(
        &self,
        number: u64,
        targets: Vec<(DestructionTarget, &'static str)>,
    ) -> Result<(), MetadataError> {
        let subjects = Vec::from_iter(targets.into_iter().flat_map(|(it, words)| {
            of_targets(vec![it], &format!("destruction {number} {words}"))
        }));
        self.record_own_command("delete_targets", subjects).await
    }

    /// Records what this server does without a call.
    pub(crate) async fn record_own_command(
        &self,
        call: &str,
        subjects: Vec<CallSubject>,
    ) -> Result<(), MetadataError> {
        let Some(recorder) = self.active_audit().await else {
            return Ok(());
        };
        let common = AuditRecord {
            kind: AuditKind::Command,
            call: call.to_owned(),
            caller: recorder.own_name(),
            ..AuditRecord::default()
        };
        let records = recorder.records_of(self, &common, subjects).await?;
        recorder.append(&records).await
    }

    /// Completes the record of a call. Returns the encoded answer that may leave: an error if this one is not recorded.
    pub async fn finish_audit(&self, pending: PendingRecord<'_>, answer: Vec<u8>) -> Vec<u8> {
        let recorded = async {
            let call = match pending {
                PendingRecord::Begun(call) => call,
                PendingRecord::Off { caller, path, body } => match self.active_audit().await {
                    Some(_) if response_error(&answer) == Some(MetadataError::BucketChanged) => {
                        None
                    }
                    Some(recorder) => recorder.begin(self, caller, path, body).await?,
                    None => None,
                },
            };
            match (call, self.recorder.get()) {
                (Some(call), Some(recorder)) => recorder.finish(self, call, &answer).await,
                _ => Ok(()),
            }
        };
        match recorded.await {
            Ok(()) => answer,
            Err(error) => codec::encode(&Err::<(), _>(error)),
        }
    }
}

/// The holder of a certificate, as records name it.
fn name_of(caller: &Identity) -> String {
    match caller.node.is_some() || caller.role == Role::Operator {
        true => format!("{} {}", caller.role, caller.number()),
        false => caller.role.to_string(),
    }
}

/// Gives the record of a sign-in the person and the session, which only its answer has.
fn name_person(records: &mut [AuditRecord], answer: &[u8]) {
    let [AuditRecord { origin, .. }] = records else {
        return;
    };
    match codec::decode(answer) {
        Ok(Ok::<SignedIn, MetadataError>(signed_in)) => {
            let session = signed_in.issued.session;
            let (credential, name) = (session.credential, session.role_session);
            origin.user = format!("{}/{}", credential.user.name, name.unwrap_or_default());
            origin.via = session.via.unwrap_or_default();
            origin.key = credential.key.id;
            origin.label = Some(credential.key.label);
        }
        Ok(Err(MetadataError::NoRuleFor(person))) => origin.via = person,
        _ => {}
    }
}
