//! Follows the setting `audit`, and writes into the trail when recording begins and ends.
//!
//! A server that starts with the audit off writes nothing until it has read the cluster's settings. It cannot answer a
//! read before that, so reports show no gap for a server that joins an audited cluster.

use crate::coverage::{AUDIT_OFF, AUDIT_ON, FIRST_START, RESTART, SWITCHED};
use crate::state::{Audit, CallAudit};
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use messages::trail::{AuditKind, AuditRecord};
use metadata_raft::RaftNode;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use types::cluster_settings::{Setting, SettingValues};
use types::codec;

/// How often a server that gets no calls reads the cluster's settings.
pub(crate) const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const TRIMMING: &str = "trimming of the audit";

impl Audit {
    /// Whether this server was started with a folder for the trail.
    pub fn has_trail(&self) -> bool {
        self.recorder.get().is_some()
    }

    /// The audit, if calls are recorded. Records it first if that has changed.
    pub(crate) async fn active_audit(&self) -> Option<&CallAudit> {
        let recorder = self.recorder.get()?;
        let (is_on, was_on) = {
            let mut noted = recorder.noted_on.lock();
            let (is_confirmed, is_on) = (self.core.settings.is_confirmed(), self.core.is_audited());
            if !is_on && !is_confirmed {
                return None;
            }
            (is_on, noted.replace(is_on))
        };
        if was_on == Some(is_on) {
            return is_on.then_some(recorder);
        }
        let is_empty = recorder.trail.head().records == 0;
        let has_answered = recorder.has_run || recorder.has_skipped.load(Ordering::Acquire);
        let subject = match was_on {
            // A server that was never audited needs no file for a trail.
            None if !is_on && is_empty => return None,
            _ if is_on && is_empty && !has_answered => FIRST_START,
            Some(_) => SWITCHED,
            None => RESTART,
        };
        let record = AuditRecord {
            time: self.core.log.wall_now(),
            kind: AuditKind::Command,
            call: if is_on { AUDIT_ON } else { AUDIT_OFF }.to_owned(),
            caller: recorder.own_name(),
            subject: subject.to_owned(),
            ..AuditRecord::default()
        };
        // A full disk does not stop the server from starting. It stops every call that must be recorded.
        recorder
            .trail
            .append_later(vec![codec::encode(&record)])
            .await;
        is_on.then_some(recorder)
    }

    /// Returns once the trail has everything that was appended, such as the record that the audit is on.
    ///
    /// # Errors
    /// When the trail cannot be written.
    pub async fn sync(&self) -> Result<(), MetadataError> {
        match self.recorder.get() {
            Some(recorder) => recorder.append(&[]).await,
            None => Ok(()),
        }
    }

    /// Brings this server up to date, and returns the values in its file.
    pub async fn confirm_settings(&self) -> Result<SettingValues, MetadataError> {
        let file = self.core.current_settings().await?.file.clone();
        self.active_audit().await;
        Ok(file)
    }
}

#[derive(Default)]
pub(crate) struct AuditSettings {
    days: Option<u64>,
}

impl Job<Audit> for AuditSettings {
    async fn step(&mut self, audit: &Arc<Audit>, _: &Turn) -> Result<Outcome, Failure> {
        let has_no_leader = |node: &RaftNode| node.leadership().leader.is_none();
        match audit.confirm_settings().await {
            // As while it waits to be added.
            Err(_) if audit.core.raft_node().is_some_and(has_no_leader) => {
                return Ok(Outcome::waiting("this server knows no leader"));
            }
            confirmed => confirmed?,
        };
        let days = audit.core.settings.number(Setting::AUDIT_DAYS);
        if std::mem::replace(&mut self.days, days) != days {
            audit.core.jobs.wake(TRIMMING);
        }
        Ok(Outcome::Idle)
    }
}
