//! The log of events: what failed, what the cluster did, and what operators changed.
//!
//! Events are rows, so every leader has them. They are not sealed, and no destruction removes them. So an event never
//! has the name of a bucket, an object or a label. The log is for orientation; the audit is the record that can be proved.

use super::metadata::WallTime;
use super::service::service;
use serde::{Deserialize, Serialize};
use types::codec::is_default;

/// The log keeps this many events. Each further one replaces the oldest.
pub const KEPT_EVENTS: u64 = 10_000;
/// The most events in one answer.
pub const MAX_LISTED_EVENTS: u32 = 1000;
/// The longest text and the longest detail of an event, in bytes.
pub const MAX_EVENT_BYTES: usize = 300;

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// Something has failed or become worse.
    Failure,
    /// Something works again.
    Recovery,
    /// The cluster has done something.
    Action,
    /// An operator has changed something.
    Change,
}

/// What has happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub kind: EventKind,
    /// One line. It has servers as ids, such as `server4`, and commands show their present names.
    pub text: String,
    /// The operator who has made a change.
    #[serde(default, skip_serializing_if = "is_default")]
    pub operator: Option<u64>,
    /// The arguments of a change. Only operators get them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub detail: String,
}

impl Event {
    /// An event whose text is made to fit.
    pub fn new(kind: EventKind, text: &str) -> Self {
        Self {
            kind,
            text: fitted(text),
            operator: None,
            detail: String::new(),
        }
    }

    /// A change by an operator.
    pub fn change(operator: u64, text: &str, detail: &str) -> Self {
        Self {
            operator: Some(operator),
            detail: fitted(detail),
            ..Self::new(EventKind::Change, text)
        }
    }
}

/// One line of at most [`MAX_EVENT_BYTES`].
fn fitted(text: &str) -> String {
    let mut line = text.replace(char::is_control, " ");
    if line.len() > MAX_EVENT_BYTES {
        line.truncate(line.floor_char_boundary(MAX_EVENT_BYTES - '…'.len_utf8()));
        line.push('…');
    }
    line
}

/// An event in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedEvent {
    /// Counts from 1, without gaps.
    pub number: u64,
    /// When it last happened, by the leader's wall clock.
    pub time: WallTime,
    /// How often it has happened in a row.
    pub times: u64,
    pub event: Event,
}

service! {
    /// Reads the log of events.
    pub trait EventLog at "/members/events/" in event_calls {
        /// Up to `most` events with numbers below `before`, the newest first. At most [`MAX_LISTED_EVENTS`].
        #[call(ReadOnly, by: Operator | Monitor, audit: Routine, scope: none)]
        fn events(before: Option<u64>, most: u32) -> Vec<LoggedEvent>;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_short_line() {
        let event = Event::change(1, "a\nb\u{1b}[2J", &"ä".repeat(MAX_EVENT_BYTES));
        assert_eq!(event.text, "a b [2J");
        assert!(event.detail.len() <= MAX_EVENT_BYTES && event.detail.ends_with("ä…"));
    }
}
