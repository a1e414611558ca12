//! Walks over buckets, for key rotation, lifecycle rules and recoding.
//!
//! ```text
//! offer --> queued --> walked, four at once, a page after the other --> ended
//!              ^          |-- the deadline: goes on in the next round
//!              `- offer --+-- waits: keeps its cursor
//!                         `-- fails: loses its cursor, and the others go on
//! ```
//!
//! Walks that wait for the same thing take turns: an offer queues first the walk that has not read a page for the longest.
//!
//! A walker remembers nothing that a new leader needs: each kind of walk stores its own position.

use futures::future::join_all;
use jobs::Turn;
use messages::metadata::MetadataError;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use tokio::time::Instant;
use types::BucketId;

/// So that a large bucket does not hold up the others. A commit may wait for one command of each walk.
const AT_ONCE: usize = 4;

/// One kind of walk.
pub(crate) trait Walks: Sync {
    /// What is kept between two rounds.
    type Cursor: Send;
    /// A cursor with what it needs during one round, such as open keys.
    type Walk: Send;

    /// `last` is from the bucket's previous round. `None`: no walk is due any more.
    fn begin_round(
        &self,
        bucket: BucketId,
        last: Option<Self::Cursor>,
    ) -> impl Future<Output = Result<Option<Self::Walk>, MetadataError>> + Send;

    /// Reads the next rows, and proposes what follows from them.
    fn page(
        &self,
        walk: &mut Self::Walk,
    ) -> impl Future<Output = Result<Page, MetadataError>> + Send;

    fn end_round(
        &self,
        walk: Self::Walk,
    ) -> impl Future<Output = Result<Self::Cursor, MetadataError>> + Send;
}

/// Where a page has left its walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Page {
    More,
    /// It makes way for other buckets until it is offered again.
    Waits,
    Last,
}

impl Page {
    pub(crate) fn last_if(is_last: bool) -> Self {
        if is_last { Self::Last } else { Self::More }
    }
}

/// The walks of one kind, with cursors `C`.
pub(crate) struct Walker<C> {
    walked: Vec<BucketId>,
    queued: VecDeque<BucketId>,
    cursors: BTreeMap<BucketId, C>,
    /// For each walk with a cursor: the value of `advances` when it has last read a page.
    last_advance: BTreeMap<BucketId, u64>,
    advances: u64,
    failures: BTreeMap<BucketId, FailedRound>,
}

/// The last round of a bucket, if it has failed.
struct FailedRound {
    error: MetadataError,
    /// So has the round before.
    is_repeated: bool,
    is_reported: bool,
}

/// How a bucket's round has left its walk.
struct Round<C> {
    page: Page,
    cursor: C,
    /// Whether it has read a page, and not only waited.
    has_advanced: bool,
}

impl<C> Default for Walker<C> {
    fn default() -> Self {
        Self {
            walked: Vec::new(),
            queued: VecDeque::new(),
            cursors: BTreeMap::new(),
            last_advance: BTreeMap::new(),
            advances: 0,
            failures: BTreeMap::new(),
        }
    }
}

impl<C: Send> Walker<C> {
    /// Names all buckets that are due. Those that are queued keep their places.
    pub(crate) fn offer(&mut self, due: &[BucketId]) {
        let mut new: BTreeSet<_> = due.iter().collect();
        self.failures.retain(|bucket, _| new.contains(bucket));
        new.retain(|bucket| !self.walked.contains(bucket));
        self.queued.retain(|bucket| new.remove(bucket));
        let mut new = Vec::from_iter(due.iter().filter(|bucket| new.remove(bucket)));
        new.sort_by_key(|bucket| self.last_advance.get(bucket));
        self.queued.extend(new);
    }

    /// Walks until the deadline, but at least a page. Returns the cursors of the walks that have ended.
    pub(crate) async fn round(
        &mut self,
        walks: &impl Walks<Cursor = C>,
        deadline: Instant,
    ) -> Vec<C> {
        let mut ended = Vec::new();
        loop {
            let mut buckets = std::mem::take(&mut self.walked);
            let free = self.queued.len().min(AT_ONCE - buckets.len());
            buckets.extend(self.queued.drain(..free));
            let mut rounds = Vec::new();
            for bucket in &buckets {
                rounds.push(walk_until(
                    walks,
                    *bucket,
                    self.cursors.remove(bucket),
                    deadline,
                ));
            }
            for (bucket, round) in buckets.into_iter().zip(join_all(rounds).await) {
                ended.extend(self.note(bucket, round));
            }
            if self.queued.is_empty() || Instant::now() >= deadline {
                return ended;
            }
        }
    }

    /// Whether the next round has work without another offer.
    pub(crate) fn is_busy(&self) -> bool {
        !self.walked.is_empty() || self.has_queue()
    }

    pub(crate) fn has_queue(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Of the walks that go on in the next round.
    pub(crate) fn cursors(&self) -> impl Iterator<Item = &C> {
        self.walked
            .iter()
            .filter_map(|bucket| self.cursors.get(bucket))
    }

    /// The error of a bucket whose last round has failed, and that is still due.
    pub(crate) fn check(&self) -> Result<(), MetadataError> {
        let failed = self.failures.values().next();
        failed.map_or(Ok(()), |failed| Err(failed.error.clone()))
    }

    /// Lets the step count as failed if a bucket has failed in it, or has failed twice in a row.
    pub(crate) fn report_failure(&mut self, turn: &Turn) {
        if let Some(failure) = self.failure_to_report() {
            turn.fail(failure);
        }
    }

    /// A single failure counts once, because the bucket may wait in the queue for hours until its next attempt.
    fn failure_to_report(&mut self) -> Option<String> {
        let mut first = None;
        for (bucket, failed) in &mut self.failures {
            if !std::mem::replace(&mut failed.is_reported, true) || failed.is_repeated {
                first.get_or_insert_with(|| format!("{bucket}: {}", failed.error));
            }
        }
        first
    }

    /// Returns the cursor if the walk has ended.
    fn note(
        &mut self,
        bucket: BucketId,
        round: Result<Option<Round<C>>, MetadataError>,
    ) -> Option<C> {
        let is_repeated = self.failures.remove(&bucket).is_some();
        let last_advance = self.last_advance.remove(&bucket);
        let round = round.unwrap_or_else(|error| {
            let failed = FailedRound {
                error,
                is_repeated,
                is_reported: false,
            };
            self.failures.insert(bucket, failed);
            None
        })?;
        if round.page == Page::Last {
            return Some(round.cursor);
        }
        self.advances += u64::from(round.has_advanced);
        let advance = round.has_advanced.then_some(self.advances).or(last_advance);
        self.last_advance.extend(advance.map(|at| (bucket, at)));
        self.cursors.insert(bucket, round.cursor);
        if round.page == Page::More {
            self.walked.push(bucket);
        }
        None
    }
}

async fn walk_until<W: Walks>(
    walks: &W,
    bucket: BucketId,
    last: Option<W::Cursor>,
    deadline: Instant,
) -> Result<Option<Round<W::Cursor>>, MetadataError> {
    let Some(mut walk) = walks.begin_round(bucket, last).await? else {
        return Ok(None);
    };
    let mut has_advanced = false;
    loop {
        let page = walks.page(&mut walk).await?;
        has_advanced |= page != Page::Waits;
        if page != Page::More || Instant::now() >= deadline {
            let cursor = walks.end_round(walk).await?;
            return Ok(Some(Round {
                page,
                cursor,
                has_advanced,
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use std::time::Duration;

    const PAGE_TIME: Duration = Duration::from_millis(10);

    /// Answers for a bucket and the number of a page, from 1 on. The cursor is the same pair.
    struct Scripted(fn(u64, u32) -> Result<Page, MetadataError>);

    impl Walks for Scripted {
        type Cursor = (u64, u32);
        type Walk = (u64, u32);

        async fn begin_round(
            &self,
            bucket: BucketId,
            last: Option<Self::Cursor>,
        ) -> Result<Option<Self::Walk>, MetadataError> {
            Ok(last.or(Some((bucket.get(), 0))))
        }

        async fn page(&self, (bucket, pages): &mut Self::Walk) -> Result<Page, MetadataError> {
            tokio::time::sleep(PAGE_TIME).await;
            *pages += 1;
            self.0(*bucket, *pages)
        }

        async fn end_round(&self, walk: Self::Walk) -> Result<Self::Cursor, MetadataError> {
            Ok(walk)
        }
    }

    /// Offers the buckets, and walks for the time of so many pages.
    async fn round(
        walker: &mut Walker<(u64, u32)>,
        walks: &Scripted,
        due: &[u64],
        pages: u32,
    ) -> Vec<(u64, u32)> {
        walker.offer(&due.iter().copied().map(BucketId::new).collect::<Vec<_>>());
        walker
            .round(walks, Instant::now() + pages * PAGE_TIME)
            .await
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_bucket_does_not_hold_up_small_ones() {
        let (walker, walks) = (
            &mut Walker::default(),
            &Scripted(|bucket, _| Ok(Page::last_if(bucket != 1))),
        );
        assert_eq!(
            round(walker, walks, &[1, 2, 3, 4, 5], 3).await,
            [(2, 1), (3, 1), (4, 1)]
        );
        assert_eq!(round(walker, walks, &[1, 5], 3).await, [(5, 1)]);
        assert_eq!(Vec::from_iter(walker.cursors()), [&(1, 6)]);
    }

    #[tokio::test(start_paused = true)]
    async fn failing_buckets_make_way_and_count_while_they_are_due() {
        let walks = &Scripted(|bucket, _| match bucket {
            1..=4 => Err(MetadataError::RowDamaged),
            _ => Ok(Page::More),
        });
        let walker = &mut Walker::default();
        for _ in 0..3 {
            round(walker, walks, &[1, 2, 3, 4, 5, 6, 7, 8], 1).await;
            assert_eq!(walker.check(), Err(MetadataError::RowDamaged));
        }
        assert_eq!(
            Vec::from_iter(walker.cursors()),
            [&(5, 2), &(6, 2), &(7, 2), &(8, 2)]
        );
        round(walker, walks, &[5, 6, 7, 8], 1).await;
        assert_eq!(walker.check(), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_walk_goes_on_where_it_was_once_it_is_offered() {
        let walks =
            &Scripted(|_, page| Ok([Page::More, Page::Waits, Page::Last][page as usize - 1]));
        let walker = &mut Walker::default();
        assert_eq!(round(walker, walks, &[1], 9).await, []);
        assert!(!walker.is_busy());
        assert_eq!(round(walker, walks, &[], 9).await, []);
        assert_eq!(round(walker, walks, &[1], 9).await, [(1, 3)]);
    }

    /// Method: ten buckets fill a queue that has room for four pages at each offer, as transitions do.
    #[tokio::test(start_paused = true)]
    async fn walks_that_wait_for_the_same_room_take_turns() {
        static PAGES: Mutex<Vec<u64>> = Mutex::new(Vec::new());
        let walks = &Scripted(|bucket, _| {
            let mut pages = PAGES.lock();
            if pages.len() == AT_ONCE {
                return Ok(Page::Waits);
            }
            pages.push(bucket);
            Ok(Page::More)
        });
        let walker = &mut Walker::default();
        for expected in [[1, 2, 3, 4], [5, 6, 7, 8], [9, 10, 1, 2], [3, 4, 5, 6]] {
            round(walker, walks, &Vec::from_iter(1..=10), 99).await;
            assert_eq!(std::mem::take(&mut *PAGES.lock()), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_counts_once_until_it_is_repeated() {
        let walks = &Scripted(|_, _| Err(MetadataError::RowDamaged));
        let walker = &mut Walker::default();
        for is_lasting in [false, true] {
            round(walker, walks, &[1], 1).await;
            assert!(walker.failure_to_report().is_some());
            assert_eq!(walker.failure_to_report().is_some(), is_lasting);
        }
    }
}
