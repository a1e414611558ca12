//! Which times one trail covers. No I/O.
//!
//! A server is covered from its first start with the audit on. A gap opens when it starts with the audit off, or where
//! records are missing, and the next record of a request closes it. When the audit is turned off while the server runs,
//! calls under way are still recorded, so that gap lasts until the audit is turned on.

use messages::metadata::WallTime;
use messages::trail::{AuditGap, AuditRecord, GapCause};
use serde::{Deserialize, Serialize};
use types::NodeId;

pub(crate) const AUDIT_ON: &str = AuditRecord::AUDIT_ON;
pub(crate) const AUDIT_OFF: &str = AuditRecord::AUDIT_OFF;
/// The subject of a start without a log: the server has never answered anything.
pub(crate) const FIRST_START: &str = "first start";
/// The subject of any other start. Earlier builds, which record no labels of readers, have none.
pub(crate) const RESTART: &str = "restart";
/// The subject of a change while the server runs.
pub(crate) const SWITCHED: &str = "setting of the cluster";

/// The gaps of one server, as far as its trail was read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Coverage {
    server: NodeId,
    /// The time of the last record, or when the server joined.
    reached: WallTime,
    has_records: bool,
    /// The gap that no record has closed yet.
    open: Option<(WallTime, GapCause)>,
    /// Whether an earlier build wrote the last record.
    lacks_labels: bool,
    #[serde(default)]
    is_switched_off: bool,
    pub(crate) gaps: Vec<AuditGap>,
}

impl Coverage {
    pub(crate) fn new(server: NodeId, admitted: WallTime) -> Self {
        Self {
            server,
            reached: admitted,
            has_records: false,
            open: Some((admitted, GapCause::Off)),
            lacks_labels: false,
            is_switched_off: false,
            gaps: Vec::new(),
        }
    }

    /// Takes the next record.
    pub(crate) fn add(&mut self, record: &AuditRecord) {
        let is_off = matches!(self.open, Some((_, GapCause::Off)));
        let is_start = record.is_switch();
        if record.subject == FIRST_START && is_start && is_off && !self.has_records {
            self.open = None;
        }
        // A server takes over trails while its audit is off, too.
        let stays_off = is_off && (record.call == AUDIT_OFF || self.is_switched_off && !is_start);
        if is_start {
            self.is_switched_off = record.call == AUDIT_OFF && record.subject == SWITCHED;
        }
        if record.handover.is_none() && !stays_off && (is_start || !self.is_unlabelled()) {
            self.close(Some(record.time));
            if is_start {
                self.lacks_labels = record.subject.is_empty();
            }
            self.open = match (record.call == AUDIT_OFF, self.lacks_labels) {
                (true, _) => Some((record.time, GapCause::Off)),
                (false, true) => Some((record.time, GapCause::NoLabels)),
                (false, false) => None,
            };
        }
        (self.reached, self.has_records) = (record.time, true);
    }

    /// Notes that what follows the last record is missing.
    pub(crate) fn interrupt(&mut self, cause: GapCause) {
        if self.has_records && self.is_unlabelled() {
            self.close(Some(self.reached));
        }
        let from = self.open.map_or(self.reached, |(from, _)| from);
        self.open = Some((from, cause));
    }

    /// Notes that the audit is off now. The record of that start is missing if the disk was full.
    pub(crate) fn is_off_now(&mut self) {
        if self.open.is_none() || self.is_unlabelled() {
            self.interrupt(GapCause::Off);
        }
    }

    /// Ends the open gap. `None`: it lasts.
    pub(crate) fn close(&mut self, until: Option<WallTime>) {
        let server = self.server;
        self.gaps
            .extend(self.open.take().map(|(from, cause)| AuditGap {
                server,
                from,
                until,
                cause,
            }));
    }

    fn is_unlabelled(&self) -> bool {
        matches!(self.open, Some((_, GapCause::NoLabels)))
    }
}
