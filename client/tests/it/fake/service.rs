//! A metadata service in memory, and how tests control its faults.

use super::state::{Lie, State, unavailable};
use futures::FutureExt;
use messages::metadata::{
    Bucket, CommitObject, Lookup, MetadataError, MetadataFuture, WallTime, WrittenLocation,
};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use types::id::{BucketId, TenantId, VersionId};
use types::placement::GroupTable;
use types::profile::Profile;

pub(crate) struct Service {
    state: Mutex<State>,
    pub(super) repeats_calls: AtomicBool,
    /// Whether the answers to single lookups are delayed.
    hold: watch::Sender<bool>,
}

pub(crate) fn bucket(profile: Profile) -> Bucket {
    Bucket {
        id: BucketId::new(1),
        tenant: TenantId::new(1),
        owner: "owner".into(),
        name: "bucket".to_owned().try_into().unwrap(),
        label: Default::default(),
        profile,
        created: WallTime(0),
        versioning: Default::default(),
        settings: Vec::new(),
        lock: None,
        dataset: None,
        owner_only: false,
        has_marks: false,
    }
}

impl Service {
    pub(crate) fn new(table: GroupTable) -> Self {
        let state = State::new(table);
        Self {
            state: Mutex::new(state),
            repeats_calls: AtomicBool::new(false),
            hold: watch::Sender::new(false),
        }
    }

    /// The number of calls with this name.
    pub(crate) fn calls(&self, name: &str) -> u64 {
        let state = self.state.lock().unwrap();
        state.calls.get(name).copied().unwrap_or_default()
    }

    /// All lookups, in order.
    pub(crate) fn lookups(&self) -> Vec<Lookup> {
        self.state.lock().unwrap().lookups.clone()
    }

    /// The command that committed the object with this name.
    pub(crate) fn committed(&self, name: &str) -> Option<CommitObject> {
        let state = self.state.lock().unwrap();
        let version = state.heads.get(&super::key(name))?;
        state.commits.get(version).cloned()
    }

    pub(crate) fn leases(&self) -> usize {
        self.state.lock().unwrap().leases.len()
    }

    pub(crate) fn change_table(&self, change: impl FnOnce(&mut GroupTable)) {
        let table = &mut self.state.lock().unwrap().table;
        change(table);
        table.version += 1;
    }

    /// Sets for how long extents may be read.
    pub(crate) fn valid_for(&self, time: Duration) {
        let millis = u64::try_from(time.as_millis()).unwrap();
        self.state.lock().unwrap().valid_for_ms = millis;
    }

    pub(crate) fn expire_sessions(&self) {
        let mut state = self.state.lock().unwrap();
        state.sessions.clear();
        state.leases.clear();
        state.issued.clear();
    }

    pub(crate) fn expire_wraps(&self, expired: bool) {
        self.state.lock().unwrap().wraps_expired = expired;
    }

    pub(crate) fn refuse_leases(&self) {
        self.state.lock().unwrap().refuse_leases = true;
    }

    /// Sets whether the service fails to take leases back.
    pub(crate) fn keep_leases(&self, keep: bool) {
        self.state.lock().unwrap().keep_leases = keep;
    }

    /// From now on the service says that it repeats calls itself, as one over the wire does.
    pub(crate) fn claim_to_repeat_calls(&self) {
        self.repeats_calls.store(true, Ordering::Relaxed);
    }

    pub(crate) fn fail_next(&self, calls: u64) {
        self.state.lock().unwrap().unavailable = calls;
    }

    pub(crate) fn lose_answers(&self, commits: u64) {
        self.state.lock().unwrap().lost_answers = commits;
    }

    pub(crate) fn lie(&self, lie: Lie) {
        self.state.lock().unwrap().lie = Some(lie);
    }

    /// Delays the answers to single lookups until this is called with `false`.
    pub(crate) fn hold_lookups(&self, hold: bool) {
        self.hold.send_replace(hold);
    }

    /// Answers when lookups are not delayed any more.
    pub(super) fn held<'a, T: Send + 'a>(
        &'a self,
        answer: MetadataFuture<'a, T>,
    ) -> MetadataFuture<'a, T> {
        let mut held = self.hold.subscribe();
        async move {
            let answer = answer.await;
            held.wait_for(|held| !held).await.expect("it is there");
            answer
        }
        .boxed()
    }

    /// From now on, longer objects exceed a quota.
    pub(crate) fn leave_room(&self, bytes: u64) {
        self.state.lock().unwrap().room = Some(bytes);
    }

    /// Reclaims a replaced version.
    pub(crate) fn collect(&self, version: VersionId) {
        self.state.lock().unwrap().versions.remove(&version);
    }

    /// Damages the runs of an object, so that its first chunk is in none.
    pub(crate) fn forget_first_chunk(&self, name: &str) {
        let blob = self.committed(name).unwrap().blob;
        let mut state = self.state.lock().unwrap();
        let blob = state.blobs.get_mut(&blob).unwrap();
        if let WrittenLocation::Runs { runs, .. } = &mut blob.place {
            runs[0].first_index += 1;
        }
    }

    pub(super) fn answer<'a, T: Send + 'a>(
        &'a self,
        name: &'static str,
        work: impl FnOnce(&mut State) -> Result<T, MetadataError> + Send + 'a,
    ) -> MetadataFuture<'a, T> {
        async move {
            tokio::task::yield_now().await;
            let mut state = self.state.lock().unwrap();
            *state.calls.entry(name).or_default() += 1;
            if state.unavailable > 0 {
                state.unavailable -= 1;
                return Err(unavailable());
            }
            work(&mut state)
        }
        .boxed()
    }
}
