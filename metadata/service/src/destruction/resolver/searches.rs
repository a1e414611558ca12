//! Keeps resolutions between the calls that send their lines and read their results.

use super::buckets::Steward;
use super::{Resolution, resolve};
use crate::destruction::Destructions;
use messages::metadata::MetadataError;
use messages::resolution::{
    ListLine, ListableBucket, MAX_LINES, Purpose, ResolveStep, ResolvedPage,
};
use metadata_core::random;
use metadata_state::tables::BUCKETS;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use types::{BucketId, Label, codec};

/// Most searches that are kept for operators, and for all stewards. A further one ends the one that was used least recently.
const MAX_SEARCHES: usize = 8;
/// Of those, for the stewards of one bucket.
const MAX_OF_BUCKET: usize = 2;
/// How long a search outlives its last call.
const KEPT: Duration = Duration::from_secs(60);
/// How long a call waits for the result.
const WAIT: Duration = Duration::from_secs(1);
/// Of the encoded lines.
const MAX_BYTES: usize = 80 << 20;
/// Most results of one call.
const PAGE: usize = 2000;

/// The one that was used last is at the end.
#[derive(Default)]
pub(in crate::destruction) struct OpenSearches(VecDeque<Search>);

struct Search {
    id: u64,
    steward: Option<Steward>,
    used: Instant,
    purpose: Purpose,
    lines: Vec<ListLine>,
    bytes: usize,
    /// The task ends when this is dropped.
    started: Option<(Awaited, JoinSet<()>)>,
}

type Awaited = watch::Receiver<Option<Result<Arc<Resolution>, MetadataError>>>;

impl Destructions {
    /// As the call with this name.
    pub(crate) async fn resolve_takedown(
        &self,
        step: ResolveStep,
    ) -> Result<ResolvedPage, MetadataError> {
        self.take_step(None, step).await
    }

    /// As the call with this name.
    pub(crate) async fn preview_takedown(
        &self,
        bucket: BucketId,
        label: Label,
        listable: Vec<ListableBucket>,
        step: ResolveStep,
    ) -> Result<ResolvedPage, MetadataError> {
        if let ResolveStep::Begin(Purpose::Review { .. } | Purpose::Locate { .. }) = step {
            return Err(refused("only operators may ask for this"));
        }
        let exists = self
            .core
            .read_few(move |store| BUCKETS.contains(store, &bucket));
        if !exists.await? {
            return Err(MetadataError::NoSuchBucket);
        }
        let may_list = listable.into_iter().map(|it| it.bucket).collect();
        self.take_step(
            Some(Steward {
                bucket,
                label,
                may_list,
            }),
            step,
        )
        .await
    }

    async fn take_step(
        &self,
        steward: Option<Steward>,
        step: ResolveStep,
    ) -> Result<ResolvedPage, MetadataError> {
        let mut page = ResolvedPage::default();
        match step {
            ResolveStep::Begin(purpose) => {
                page.search = self.searches.lock().begin(steward, purpose)
            }
            ResolveStep::Add {
                search,
                first,
                lines,
            } => {
                page.search = search;
                self.searches
                    .lock()
                    .get(search, steward.as_ref())?
                    .add(first, lines)?;
            }
            ResolveStep::Read { search, first } => {
                page.search = search;
                let this = self.this.upgrade().ok_or_else(interrupted)?;
                let mut awaited = self
                    .searches
                    .lock()
                    .get(search, steward.as_ref())?
                    .start(this);
                if let Ok(done) = timeout(WAIT, awaited.wait_for(Option::is_some)).await {
                    let done = done
                        .ok()
                        .and_then(|it| it.clone())
                        .ok_or_else(interrupted)?;
                    // Asking again would only repeat the failure.
                    let done = done.map_err(|error| refused(&error.to_string()))?;
                    let left = done.items.get(first as usize..).unwrap_or_default();
                    page.items.extend(left.iter().take(PAGE).cloned());
                    page.outcome = (left.len() <= PAGE).then(|| done.outcome.clone());
                }
            }
        }
        Ok(page)
    }
}

impl OpenSearches {
    pub(in crate::destruction) fn forget_idle(&mut self) {
        self.0.retain(|it| it.used.elapsed() < KEPT);
    }

    fn begin(&mut self, steward: Option<Steward>, purpose: Purpose) -> u64 {
        let bucket = steward.as_ref().map(|it| it.bucket);
        if bucket.is_some() {
            self.make_room(MAX_OF_BUCKET, |it| it == bucket);
        }
        self.make_room(MAX_SEARCHES, |it| it.is_some() == bucket.is_some());
        let id = u64::from_le_bytes(random());
        self.0.push_back(Search {
            id,
            steward,
            used: Instant::now(),
            purpose,
            lines: Vec::new(),
            bytes: 0,
            started: None,
        });
        id
    }

    /// `counts` gets the bucket of a steward's search.
    fn make_room(&mut self, most: usize, counts: impl Fn(Option<BucketId>) -> bool) {
        let counted =
            (0..self.0.len()).filter(|at| counts(self.0[*at].steward.as_ref().map(|it| it.bucket)));
        let counted = Vec::from_iter(counted);
        if counted.len() >= most {
            self.0.remove(counted[0]);
        }
    }

    fn get(&mut self, id: u64, steward: Option<&Steward>) -> Result<&mut Search, MetadataError> {
        let reader = |it: Option<&Steward>| it.map(|it| (it.bucket, it.label.clone()));
        let is_it = |it: &Search| it.id == id && reader(it.steward.as_ref()) == reader(steward);
        let found = self
            .0
            .iter()
            .position(is_it)
            .and_then(|at| self.0.remove(at));
        let search = self.0.push_back_mut(found.ok_or_else(interrupted)?);
        search.used = Instant::now();
        Ok(search)
    }
}

impl Search {
    /// Repeating this changes nothing.
    fn add(&mut self, first: u32, lines: Vec<ListLine>) -> Result<(), MetadataError> {
        let (first, have) = (first as usize, self.lines.len());
        if self.started.is_some() || first > have {
            return Err(interrupted());
        }
        if first == have {
            self.bytes += codec::encode(&lines).len();
            if have + lines.len() > MAX_LINES || self.bytes > MAX_BYTES {
                return Err(refused(&format!(
                    "a list has at most {MAX_LINES} lines and {} MiB; split it up",
                    MAX_BYTES >> 20
                )));
            }
            self.lines.extend(lines);
        }
        Ok(())
    }

    fn start(&mut self, destructions: Arc<Destructions>) -> Awaited {
        let (awaited, _) = self.started.get_or_insert_with(|| {
            let ((done, awaited), mut task) = (watch::channel(None), JoinSet::new());
            let lines = std::mem::take(&mut self.lines);
            let work = resolve(
                destructions,
                self.steward.clone(),
                self.purpose.clone(),
                lines,
            );
            task.spawn(async move {
                done.send_replace(Some(work.await.map(Arc::new)));
            });
            (awaited, task)
        });
        awaited.clone()
    }
}

fn refused(why: &str) -> MetadataError {
    MetadataError::TransferRefused(why.to_owned())
}

fn interrupted() -> MetadataError {
    refused("the search was interrupted; run it again")
}
