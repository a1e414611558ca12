//! Walks over buckets, for key rotation, lifecycle rules, recoding and erasure.
//!
//! ```text
//! offer --> queued --> walked, four at once, a page after the other --> ended
//!              ^          |-- the deadline: goes on in the next round
//!              `- offer --+-- waits: keeps its cursor
//!                         `-- fails: loses its cursor, and the others go on
//! ```
//!
//! A walker remembers nothing that a new leader needs: each kind of walk stores its own position.

use futures::future::join_all;
use jobs::Turn;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use tokio::time::Instant;
use types::BucketId;
use types::wire::metadata::MetadataError;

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
    failures: BTreeMap<BucketId, MetadataError>,
}

impl<C> Default for Walker<C> {
    fn default() -> Self {
        Self {
            walked: Vec::new(),
            queued: VecDeque::new(),
            cursors: BTreeMap::new(),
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
        self.queued
            .extend(due.iter().filter(|bucket| new.remove(bucket)));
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
                self.failures.remove(&bucket);
                match round {
                    Ok(None) => {}
                    Ok(Some((Page::Last, cursor))) => ended.push(cursor),
                    Ok(Some((page, cursor))) => {
                        self.cursors.insert(bucket, cursor);
                        self.walked.extend((page == Page::More).then_some(bucket));
                    }
                    Err(error) => drop(self.failures.insert(bucket, error)),
                }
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
        self.failures.values().next().cloned().map_or(Ok(()), Err)
    }

    /// Lets the step count as failed while there is such a bucket.
    pub(crate) fn report_failure(&self, turn: &Turn) {
        if let Some((bucket, error)) = self.failures.first_key_value() {
            turn.fail(format!("{bucket}: {error}"));
        }
    }
}

async fn walk_until<W: Walks>(
    walks: &W,
    bucket: BucketId,
    last: Option<W::Cursor>,
    deadline: Instant,
) -> Result<Option<(Page, W::Cursor)>, MetadataError> {
    let Some(mut walk) = walks.begin_round(bucket, last).await? else {
        return Ok(None);
    };
    loop {
        let page = walks.page(&mut walk).await?;
        if page != Page::More || Instant::now() >= deadline {
            return Ok(Some((page, walks.end_round(walk).await?)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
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
}
