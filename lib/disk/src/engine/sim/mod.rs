//! A simulated disk in memory. A script decides at each call what is torn, lost, slow, failing or full.
//!
//! The disk knows which changes survive a power cut and which may be lost:
//!
//! ```text
//! write, set_length, … --> pending --sync--> durable
//! create, rename, remove --> pending --sync_folder--> durable
//! ```
//!
//! [`SimDisk::crash`] returns the disk as a power cut leaves it. The seed decides which pending changes are kept,
//! dropped or (for writes) torn, and in which order writes reach the disk. Each pending name is kept or lost on its
//! own. After the cut, every call on the old handle fails.
//!
//! A failed sync has the same effect as on a real disk: some pending changes are lost. Reads still return them, and a
//! later sync succeeds without making them durable.
//!
//! Calls act when their future is first polled, and complete at once on any executor. There are two exceptions: a
//! stalled call waits for [`SimDisk::release`] or [`SimDisk::fail_stalled`], and a sync can take several turns
//! ([`SimDisk::set_sync_turns`]). A sync makes those writes durable that came before it.

mod device;
mod pending_changes;
mod script;
mod state;

pub use script::{Call, CallOutcome, Operation};

use crate::device::{File, IoFuture};
use device::SimFile;
use futures::FutureExt;
use pending_changes::{FileContent, SeededRandom};
use state::{SimState, StalledCall, power_cut};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;
use types::{ByteCount, ByteOffset};

/// A handle of a simulated disk. Clones share the disk.
#[derive(Clone)]
pub struct SimDisk {
    state: Arc<Mutex<SimState>>,
}

impl SimDisk {
    /// An empty disk. The seed decides what a failed write or sync leaves behind.
    pub fn new(seed: u64) -> Self {
        Self::holding(seed, BTreeMap::new(), Vec::new(), None)
    }

    fn holding(
        seed: u64,
        names: BTreeMap<String, usize>,
        files: Vec<FileContent>,
        capacity: Option<u64>,
    ) -> Self {
        let state = SimState {
            names: names.clone(),
            durable_names: names,
            pending_names: Vec::new(),
            files,
            calls: 0,
            changes: 0,
            cut: false,
            capacity,
            script: Box::new(|_| CallOutcome::Proceed),
            stalled: Vec::new(),
            sync_turns: 0,
            syncing: 0,
            beside_syncs: 0,
            detached: false,
            read_only: false,
            random: SeededRandom(seed),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// From now on, `script` decides the outcome of every call.
    pub fn script(&self, script: impl FnMut(&Call) -> CallOutcome + Send + 'static) {
        self.state().script = Box::new(script);
    }

    /// Cuts the power at the call with this number.
    pub fn cut_at(&self, number: u64) {
        self.script(move |call| {
            if call.number >= number {
                CallOutcome::CutPower
            } else {
                CallOutcome::Proceed
            }
        });
    }

    /// Cuts the power at the change with this number, counted from 0 like [`SimDisk::changes`].
    pub fn cut_at_change(&self, number: u64) {
        let mut changes = self.changes();
        self.script(move |call| {
            let cut = call.operation.changes() && changes >= number;
            changes += u64::from(call.operation.changes());
            if cut {
                CallOutcome::CutPower
            } else {
                CallOutcome::Proceed
            }
        });
    }

    /// From now on, syncs take so many turns: other tasks that are ready run before a sync acts.
    pub fn set_sync_turns(&self, turns: u32) {
        self.state().sync_turns = turns;
    }

    /// How many writes were made while a sync was under way.
    pub fn writes_beside_syncs(&self) -> u64 {
        self.state().beside_syncs
    }

    /// How many calls were made.
    pub fn calls(&self) -> u64 {
        self.state().calls
    }

    /// How many of them changed the disk or made a change durable.
    pub fn changes(&self) -> u64 {
        self.state().changes
    }

    /// Cuts the power now.
    pub fn cut(&self) {
        self.state().cut_power();
    }

    /// Whether the power was cut.
    pub fn is_cut(&self) -> bool {
        self.state().cut
    }

    /// Cuts the power and returns the disk as it is afterwards. `seed` decides what survives. Old handles fail.
    pub fn crash(&self, seed: u64) -> Self {
        let mut state = self.state();
        state.cut_power();
        let mut random = SeededRandom(seed);
        let mut names = state.durable_names.clone();
        for change in &state.pending_names {
            if random.one_in(2) {
                change.apply(&mut names);
            }
        }
        let files = state
            .files
            .iter()
            .map(|file| FileContent::settled(file.after_power_cut(&mut random)))
            .collect();
        Self::holding(random.next(), names, files, state.capacity)
    }

    /// Returns the disk as a process finds it that was killed and started again: all writes are there, and pending
    /// changes are still pending. Old handles fail.
    pub fn restart(&self) -> Self {
        let mut state = self.state();
        let revived = Self::holding(
            state.random.next(),
            state.durable_names.clone(),
            state.files.clone(),
            state.capacity,
        );
        revived.state().names = state.names.clone();
        revived.state().pending_names = state.pending_names.clone();
        state.cut_power();
        revived
    }

    /// Lets all stalled calls act.
    pub fn release(&self) {
        let mut state = self.state();
        for stalled in std::mem::take(&mut state.stalled) {
            let result = match stalled.sync {
                Some((file, pending)) => state.finish_sync(file, pending),
                None => Ok(()),
            };
            let _abandoned = stalled.done.send(result);
        }
    }

    /// Fails all stalled calls with this errno.
    pub fn fail_stalled(&self, errno: i32) {
        let mut state = self.state();
        for stalled in std::mem::take(&mut state.stalled) {
            let error = match stalled.sync {
                Some((file, _)) => state.fail_sync(file, errno),
                None => io::Error::from_raw_os_error(errno),
            };
            let _abandoned = stalled.done.send(Err(error));
        }
    }

    /// How many calls are stalled.
    pub fn stalled(&self) -> usize {
        self.state().stalled.len()
    }

    /// Limits the sum of all files' lengths, without holes. A call that would exceed it fails with ENOSPC.
    pub fn set_capacity(&self, capacity: ByteCount) {
        self.state().capacity = Some(capacity.get());
    }

    /// Flips bits of one stored byte, silently.
    ///
    /// # Panics
    /// When the file has no such byte.
    pub fn corrupt_byte(&self, name: &str, at: ByteOffset, mask: u8) {
        let mut state = self.state();
        let id = state.names[name];
        let file = &mut state.files[id];
        let at = usize::try_from(at.get()).expect("a position in memory");
        Arc::make_mut(&mut file.now)[at] ^= mask;
        if let Some(byte) = Arc::make_mut(&mut file.durable).get_mut(at) {
            *byte ^= mask;
        }
    }

    /// Removes a name while the file is open, as `rm` does on a running server.
    pub fn remove_behind_handles(&self, name: &str) {
        let mut state = self.state();
        state.names.remove(name);
        state.durable_names.remove(name);
    }

    /// Sets whether the path by which the folder was opened leads elsewhere.
    pub fn set_detached(&self, detached: bool) {
        self.state().detached = detached;
    }

    /// Sets whether the file system is read-only. Files can then be opened for reading only. Pending changes stay
    /// pending.
    pub fn set_read_only(&self, read_only: bool) {
        self.state().read_only = read_only;
    }

    /// The present content of a file; `None` if there is no such file.
    pub fn content(&self, name: &str) -> Option<Vec<u8>> {
        let state = self.state();
        let id = state.names.get(name)?;
        Some(state.files[*id].now.to_vec())
    }

    fn state(&self) -> MutexGuard<'_, SimState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes a call that acts when it is first polled.
    fn run_call<T: Send + 'static>(
        &self,
        call: Call,
        effect: impl FnOnce(&Self, &mut SimState) -> io::Result<T> + Send + 'static,
    ) -> IoFuture<T> {
        let disk = self.clone();
        async move {
            let waiting = {
                let mut state = disk.state();
                match state.next_outcome(call)? {
                    CallOutcome::Fail(errno) => return Err(io::Error::from_raw_os_error(errno)),
                    CallOutcome::CutPower => {
                        let _nobody_learns = effect(&disk, &mut state);
                        state.cut_power();
                        return Err(power_cut());
                    }
                    CallOutcome::Proceed | CallOutcome::Short => return effect(&disk, &mut state),
                    CallOutcome::Stall => {
                        let (done, waiting) = oneshot::channel();
                        state.stalled.push(StalledCall { sync: None, done });
                        waiting
                    }
                }
            };
            waiting.await.unwrap_or_else(|_| Err(power_cut()))?;
            effect(&disk, &mut disk.state())
        }
        .boxed()
    }

    fn file(&self, id: usize, name: String) -> Arc<dyn File> {
        Arc::new(SimFile {
            disk: self.clone(),
            id,
            name,
        })
    }
}
