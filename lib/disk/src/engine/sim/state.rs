//! The state that all handles of a simulated disk share.

use super::pending_changes::{FileChange, FileContent, NameChange, SeededRandom};
use super::script::{Call, CallOutcome, Script};
use std::collections::BTreeMap;
use std::io;
use tokio::sync::oneshot;

pub(super) struct SimState {
    pub(super) names: BTreeMap<String, usize>,
    pub(super) durable_names: BTreeMap<String, usize>,
    pub(super) pending_names: Vec<NameChange>,
    /// Never shrinks: an open file outlives its name.
    pub(super) files: Vec<FileContent>,
    pub(super) calls: u64,
    pub(super) changes: u64,
    pub(super) cut: bool,
    pub(super) capacity: Option<u64>,
    pub(super) script: Script,
    pub(super) stalled: Vec<StalledCall>,
    /// How long a sync takes.
    pub(super) sync_turns: u32,
    /// Syncs under way.
    pub(super) syncing: u32,
    pub(super) beside_syncs: u64,
    /// Whether the folder's path leads elsewhere.
    pub(super) detached: bool,
    /// Whether the file system is read-only.
    pub(super) read_only: bool,
    pub(super) random: SeededRandom,
}

/// A call that waits for its release.
pub(super) struct StalledCall {
    /// For a sync: its file, and how many changes the file had when it was called. Other calls act by themselves after
    /// their release.
    pub(super) sync: Option<(usize, u64)>,
    pub(super) done: oneshot::Sender<io::Result<()>>,
}

impl SimState {
    /// Asks the script for a call's outcome. If a transfer is short, its rest is the next call, and the last outcome
    /// counts for the whole.
    pub(super) fn next_outcome(&mut self, mut call: Call) -> io::Result<CallOutcome> {
        if self.cut {
            return Err(power_cut());
        }
        loop {
            call.number = self.calls;
            self.calls += 1;
            self.changes += u64::from(call.operation.changes());
            let outcome = (self.script)(&call);
            if outcome == CallOutcome::Short
                && let Some(rest) = call.rest()
            {
                call = rest;
                continue;
            }
            if call.operation.changes() {
                self.check_writable()?;
            }
            return Ok(outcome);
        }
    }

    /// Whether the file system takes writes.
    pub(super) fn check_writable(&self) -> io::Result<()> {
        match self.read_only {
            true => Err(io::Error::from_raw_os_error(libc::EROFS)),
            false => Ok(()),
        }
    }

    pub(super) fn cut_power(&mut self) {
        self.cut = true;
        for stalled in std::mem::take(&mut self.stalled) {
            let _abandoned = stalled.done.send(Err(power_cut()));
        }
    }

    pub(super) fn lookup(&self, name: &str) -> io::Result<usize> {
        let id = self.names.get(name).copied();
        id.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    pub(super) fn apply_name_change(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.pending_names.push(change);
    }

    pub(super) fn used(&self) -> u64 {
        let spaces = self.names.values().map(|id| self.files[*id].space());
        spaces.sum::<usize>() as u64
    }

    pub(super) fn change(&mut self, file: usize, change: FileChange) -> io::Result<()> {
        let grows = change.end().saturating_sub(self.files[file].now.len()) as u64;
        if let Some(capacity) = self.capacity
            && grows > 0
            && self.used() + grows > capacity
        {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.files[file].change(change);
        Ok(())
    }

    /// Decides what is left of the file's pending changes. Returns the error of the sync.
    pub(super) fn fail_sync(&mut self, file: usize, errno: i32) -> io::Error {
        self.files[file].fail_sync(&mut self.random);
        io::Error::from_raw_os_error(errno)
    }

    pub(super) fn finish_sync(&mut self, file: usize, pending: u64) -> io::Result<()> {
        if self.cut {
            return Err(power_cut());
        }
        self.files[file].sync_until(pending);
        Ok(())
    }
}

pub(super) fn power_cut() -> io::Error {
    io::Error::other("the power was cut")
}
