//! No command removes a locked version, or weakens its lock. A legal hold lasts until somebody releases it, and a
//! retention until its time has come. Only requests that may bypass governance end one that is in that mode.
//!
//! A wrong wall clock does not shorten a retention either, if the clocks of other servers contradict it.

use super::versions::{clock, touched};
use super::{Event, Holds, Invariant};
use crate::chronicle::{Entry, number};
use crate::clocks::Clocks;
use messages::metadata::{LegalHold, RetentionMode};
use metadata::command::{Command, NamespaceCommand};
use metadata::tables::{LockRow, RetentionRow};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::SessionId;

/// By how many milliseconds clocks may differ that count as equal.
const SKEW_MS: u64 = 12_000;

pub(super) struct LockedVersions {
    pub(super) clocks: Arc<Clocks>,
    /// Requests that may bypass governance.
    pub(super) bypasses: BTreeSet<(SessionId, u64)>,
}

impl Invariant for LockedVersions {
    fn name(&self) -> &'static str {
        "locked versions"
    }

    fn event(&mut self, event: &Event) -> Holds {
        if let Event::Bypasses(request) = event {
            self.bypasses.insert((request.session, request.sequence));
        }
        Ok(())
    }

    fn entry(&mut self, entry: &Entry<'_>) -> Holds {
        let (before, after) = touched(entry);
        let running_ms = clock(entry).running_ms();
        let request = number(entry.proposal);
        let bypass = request.is_some_and(|request| {
            let number = (request.session, request.sequence);
            self.bypasses.contains(&number)
        });
        for (id, kept) in &before {
            let Some(head) = kept.object() else { continue };
            let index = entry.at.index;
            let now = after.get(id).and_then(|kept| kept.object());
            let Some(now) = now else {
                if is_locked(&head.lock, running_ms, bypass) {
                    let lock = head.lock;
                    return Err(format!(
                        "entry {index} removes {id:?} at {running_ms} ms, in spite of {lock:?}"
                    ));
                }
                continue;
            };
            let asked = matches!(
                entry.proposal.command,
                Command::Namespace(NamespaceCommand::SetObjectLock(_))
            );
            if head.lock != now.lock && !asked {
                return Err(format!("entry {index} changes the lock of {id:?}"));
            }
            if is_weaker(&head.lock, &now.lock, running_ms, bypass) {
                let (from, to) = (head.lock, now.lock);
                return Err(format!("entry {index} weakens {from:?} to {to:?}"));
            }
        }
        for (id, kept) in &after {
            let retention = kept.object().and_then(|head| head.lock.retention);
            let was = before.get(id).and_then(|kept| kept.object());
            let was = was.and_then(|head| head.lock.retention);
            if let Some(retention) = retention.filter(|_| retention != was) {
                self.is_converted(retention, running_ms)?;
            }
        }
        Ok(())
    }
}

impl LockedVersions {
    /// Checks that a new retention lasts until its date.
    fn is_converted(&self, retention: RetentionRow, running_ms: u64) -> Holds {
        let length = retention.until.0.saturating_sub(self.clocks.now().0);
        if self.clocks.are_confirmed() && retention.until_ms + SKEW_MS < running_ms + length {
            return Err(format!(
                "{retention:?} ends too early: at {running_ms} ms, it had {length} ms left"
            ));
        }
        Ok(())
    }
}

fn is_locked(lock: &LockRow, running_ms: u64, bypass: bool) -> bool {
    lock.legal_hold == Some(LegalHold::On) || is_retained(lock, running_ms, bypass)
}

fn is_retained(lock: &LockRow, running_ms: u64, bypass: bool) -> bool {
    lock.retention.is_some_and(|retention| {
        let bypassed = bypass && retention.mode == RetentionMode::Governance;
        running_ms < retention.until_ms && !bypassed
    })
}

/// Whether a retention ends earlier, or in another mode.
fn is_weaker(from: &LockRow, to: &LockRow, running_ms: u64, bypass: bool) -> bool {
    let (Some(old), new) = (from.retention, to.retention) else {
        return false;
    };
    is_retained(from, running_ms, bypass)
        && new.is_none_or(|new| new.until_ms < old.until_ms || new.mode != old.mode)
}
