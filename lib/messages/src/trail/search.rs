//! Reading a part of a trail: what a reader asks for, and what it is told about the rest.

use super::{AuditFilter, Handover, TrailHead};
use crate::metadata::WallTime;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use types::id::NodeId;
use types::label::Label;

/// Which frames a reader needs. It may get more.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailQuery {
    pub wanted: WantedRecords,
    /// Ends of trails whose hashes the reader knows, by server and number of records. It needs their frames.
    pub ends: Vec<(NodeId, u64)>,
    /// For each server, the highest number of a wanted command whose outcome the reader still needs.
    pub awaited: BTreeMap<NodeId, u64>,
    /// Asks for the files that this former server has moved to the store, in place of the trail of the server that is called.
    pub former: Option<NodeId>,
}

/// Names may be classified, so they are never printed.
impl fmt::Debug for TrailQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.wanted {
            WantedRecords::After(_) => "verification",
            WantedRecords::Matching { .. } => "report",
        })
    }
}

/// What a trail is read for.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WantedRecords {
    /// A verification of all records after so many. The server also compares its index with them.
    After(u64),
    /// A report.
    Matching {
        filter: AuditFilter,
        /// Only records whose requester and bucket have a label that this one dominates. `None`: all.
        label: Option<Label>,
    },
}

/// Consecutive frames that a server does not send. Only the server vouches for this description of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailSpan {
    pub before: TrailHead,
    pub after: TrailHead,
    /// What the records say about the times that the trail covers, in their order.
    pub outline: Vec<Landmark>,
}

/// A part of the outline of a [`TrailSpan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Landmark {
    /// Records of calls, with the times of the first and the last.
    Calls(WallTime, WallTime),
    /// A start, or a change of the setting `audit`.
    Switch {
        time: WallTime,
        call: String,
        subject: String,
    },
    /// A step of a handover. Its frames are spans, too.
    Handover(WallTime, Handover),
}

impl TrailSpan {
    /// A span without frames.
    pub fn at(head: TrailHead) -> Self {
        Self {
            before: head,
            after: head,
            outline: Vec::new(),
        }
    }

    /// Adds to the outline.
    pub fn mark(&mut self, next: Landmark) {
        match (self.outline.last_mut(), next) {
            (Some(Landmark::Calls(_, last)), Landmark::Calls(_, later)) => *last = later,
            (_, next) => self.outline.push(next),
        }
    }
}
