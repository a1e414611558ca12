//! After a raise of a label, raises the buckets that have recorded copies.
//!
//! ```text
//! raise --> search the copies, and raise each bucket as it is found --> nothing rose: end
//!             ^                                                     |     |-- no bucket is open: the row goes
//!             `------- one rose, and was copied until then ---------'     `-- `status` names the open ones
//! ```
//!
//! The call that raises a label begins this, and the leader's job finishes it. Only the raise is stored, so a new leader
//! searches from the start.

use super::Keys;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use metadata_state::command::{Command, CopyLabelCommand};
use metadata_state::queries::copies::CopySearch;
use metadata_state::queries::copy_labels::{CopyLabel, MAX_OPEN, copy_label};
use metadata_state::store::Store;
use metadata_state::tables::{RAISES, RaiseRow};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::BucketId;

/// How long the call that raises a label works on the copies before it answers.
const WITHIN_CALL: Duration = Duration::from_secs(2);
/// While copies wait for an operator, the pause after a search is so many times as long as the search.
const PAUSE_FACTOR: u32 = 20;

/// By the bucket whose label was raised.
pub(super) type Searches = BTreeMap<BucketId, Search>;

pub(super) struct Search {
    /// That of the raise.
    revision: u64,
    copies: CopySearch,
    begins: Instant,
    /// How long its steps have taken.
    took: Duration,
    seen: BTreeSet<BucketId>,
    open: Vec<BucketId>,
    has_raised: bool,
}

impl Search {
    fn new(source: BucketId, revision: u64, begins: Instant) -> Self {
        Self {
            revision,
            copies: CopySearch::below_label(source),
            begins,
            took: Duration::ZERO,
            seen: BTreeSet::new(),
            open: Vec::new(),
            has_raised: false,
        }
    }
}

#[derive(Default)]
pub(super) struct CopyLabels {
    /// The bucket at which the last step ran out of time. The others come first.
    last: Option<BucketId>,
}

impl Job<Keys> for CopyLabels {
    async fn step(&mut self, keys: &Arc<Keys>, turn: &Turn) -> Result<Outcome, Failure> {
        let raised = keys.core.read(|store| {
            let buckets = RAISES.entries(store, &[]).map(|row| Ok(row?.0));
            buckets.collect::<Result<Vec<_>, _>>()
        });
        let mut raised = raised.await?;
        let is_raised = |source: &BucketId| raised.binary_search(source).is_ok();
        keys.searches.lock().await.retain(|it, _| is_raised(it));
        let done = raised.partition_point(|source| Some(*source) <= self.last);
        raised.rotate_left(done);
        for source in raised {
            self.last = Some(source);
            if !keys.raise_copies(source, turn.deadline()).await? {
                return Ok(Outcome::More);
            }
        }
        Ok(Outcome::Idle)
    }
}

impl Keys {
    /// No error is returned, because it could tell the caller about buckets above its label. The job tries again.
    pub(super) async fn begin_raising_copies(&self, source: BucketId) {
        let deadline = Instant::now() + WITHIN_CALL;
        if let Err(error) = self.raise_copies(source, deadline).await {
            tracing::warn!(%source, %error, "the copies of a bucket do not have its label yet");
        }
    }

    /// Goes on until the deadline. Returns whether nothing is left to do for now.
    async fn raise_copies(
        &self,
        source: BucketId,
        deadline: Instant,
    ) -> Result<bool, MetadataError> {
        loop {
            let mut searches = self.searches.lock().await;
            let raise = self.core.read_few(move |store| RAISES.get(store, &source));
            let Some(raise) = raise.await? else {
                return Ok(true);
            };
            // After an error the search begins again.
            let known = searches.remove(&source);
            let mut search = known
                .filter(|search| search.revision == raise.revision)
                .unwrap_or_else(|| Search::new(source, raise.revision, Instant::now()));
            let now = Instant::now();
            if search.begins > now {
                searches.insert(source, search);
                return Ok(true);
            }
            self.search_on(source, &raise, &mut search).await?;
            search.took += now.elapsed();
            let has_ended = search.copies.is_done() && !search.has_raised;
            if search.copies.is_done() {
                let mut pause = Duration::ZERO;
                if has_ended {
                    pause = search.took * PAUSE_FACTOR;
                    self.end_search(source, &raise, search.open).await?;
                }
                search = Search::new(source, raise.revision, Instant::now() + pause);
            }
            searches.insert(source, search);
            if has_ended || Instant::now() >= deadline {
                return Ok(has_ended);
            }
        }
    }

    /// Reads the next records, and raises the buckets that they lead to.
    async fn search_on(
        &self,
        source: BucketId,
        raise: &RaiseRow,
        search: &mut Search,
    ) -> Result<(), MetadataError> {
        let mut copies = std::mem::take(&mut search.copies);
        let step = move |store: &Store| copies.step_below_label(store, source).map(|()| copies);
        search.copies = self.core.read(step).await?;
        for holder in search.copies.found().into_iter().map(|it| it.id) {
            if !search.seen.insert(holder) {
                continue;
            }
            let row = raise.clone();
            let label = self.core.read(move |store| copy_label(store, &row, holder));
            match label.await? {
                CopyLabel::Stays => {}
                CopyLabel::Open => search.open.push(holder),
                CopyLabel::Rises { from, to } => {
                    self.audit.record_copy_label(holder, &from, &to).await?;
                    let command = CopyLabelCommand::Raise {
                        source,
                        revision: raise.revision,
                        holder,
                        from,
                        kek_version: self.install_next(holder).await?,
                    };
                    self.core.propose(Command::CopyLabel(command)).await?;
                    tracing::warn!(%holder, %source, "a bucket with copies gets the label of their source");
                    search.has_raised = true;
                }
            }
        }
        Ok(())
    }

    async fn end_search(
        &self,
        source: BucketId,
        raise: &RaiseRow,
        mut open: Vec<BucketId>,
    ) -> Result<(), MetadataError> {
        open.truncate(MAX_OPEN);
        if open.is_empty() || open != raise.open {
            let end = CopyLabelCommand::End {
                source,
                revision: raise.revision,
                open,
            };
            self.core.propose(Command::CopyLabel(end)).await?;
        }
        Ok(())
    }
}
