//! Follows the setting `audit`, and writes into the trail when recording begins and ends.
//!
//! A server that starts with the audit off writes nothing until it has read the cluster's settings. It cannot answer a
//! read before that, so reports show no gap for a server that joins an audited cluster.

use super::CallAudit;
use super::coverage::{AUDIT_OFF, AUDIT_ON, FIRST_START, RESTART, SWITCHED};
use crate::server::MetadataServer;
use jobs::{Failure, Job, Outcome, Turn};
use metadata_raft::RaftNode;
use metadata_state::feature_level;
use std::sync::Arc;
use std::time::Duration;
use types::cluster_settings::SettingValues;
use types::codec;
use types::wire::metadata::MetadataError;
use types::wire::trail::{AuditKind, AuditRecord};

/// How often a server that gets no calls reads the cluster's settings.
pub(super) const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

impl MetadataServer {
    /// The audit, if calls are recorded. Records it first if that has changed.
    pub(crate) async fn active_audit(&self) -> Option<&CallAudit> {
        let audit = self.audit.get()?;
        let (is_on, was_on) = {
            let mut noted = audit.noted_on.lock();
            let (is_confirmed, is_on) = (self.settings.is_confirmed(), self.is_audited());
            if !is_on && !is_confirmed {
                return None;
            }
            (is_on, noted.replace(is_on))
        };
        let subject = match was_on {
            Some(was_on) if was_on == is_on => return is_on.then_some(audit),
            Some(_) => SWITCHED,
            // A server that was never audited needs no file for a trail.
            None if !is_on && audit.trail.head().records == 0 => return None,
            None if audit.has_run => RESTART,
            None => FIRST_START,
        };
        let record = AuditRecord {
            time: self.log.wall_now(),
            kind: AuditKind::Command,
            call: if is_on { AUDIT_ON } else { AUDIT_OFF }.to_owned(),
            caller: audit.own_name(),
            subject: subject.to_owned(),
            ..AuditRecord::default()
        };
        // A full disk does not stop the server from starting. It stops every call that must be recorded.
        audit.trail.append_later(vec![codec::encode(&record)]).await;
        is_on.then_some(audit)
    }

    /// Brings this server up to date, and returns the values in its file.
    pub(crate) async fn confirm_settings(&self) -> Result<SettingValues, MetadataError> {
        let file = self.current_settings().await?.file.clone();
        self.active_audit().await;
        Ok(file)
    }
}

#[derive(Default)]
pub(super) struct AuditSettings {
    compacts: bool,
}

impl Job<MetadataServer> for AuditSettings {
    async fn step(&mut self, server: &Arc<MetadataServer>, _: &Turn) -> Result<Outcome, Failure> {
        let has_no_leader = |node: &RaftNode| node.leadership().leader.is_none();
        match server.confirm_settings().await {
            // As while it waits to be added.
            Err(_) if server.raft_node().is_some_and(has_no_leader) => {
                return Ok(Outcome::waiting("this server knows no leader"));
            }
            confirmed => confirmed?,
        };
        if let (false, Some(audit)) = (self.compacts, server.audit.get())
            && server.read(feature_level::of_cluster).await? >= feature_level::COMPACT_TRAILS
        {
            audit.trail.use_compact_files();
            self.compacts = true;
        }
        Ok(Outcome::Idle)
    }
}
