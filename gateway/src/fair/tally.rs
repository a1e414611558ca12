//! What one user has done at this gateway since the last report about it, by bucket and job.

use messages::shares::{ReportedRow, TrafficCounts};
use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use types::BucketId;

/// With so many rows, a new one has no job. With twice as many, it has no bucket either.
const NAMED_ROWS: usize = 32;
/// The most rows of one user.
pub(super) const MAX_ROWS: usize = 2 * NAMED_ROWS + 1;

#[derive(Default)]
pub(super) struct Tally(RwLock<Vec<Arc<Row>>>);

#[derive(Default)]
pub(super) struct Row {
    bucket: Option<BucketId>,
    job: Box<str>,
    pub(super) read_bytes: AtomicU64,
    pub(super) written_bytes: AtomicU64,
    pub(super) requests: AtomicU64,
    pub(super) refused: AtomicU64,
}

impl Tally {
    pub(super) fn row(&self, bucket: Option<BucketId>, job: &str) -> Arc<Row> {
        let rows = self.0.read();
        if let Ok(row) = find(&rows, bucket, job) {
            return row;
        }
        drop(rows);
        let mut rows = self.0.write();
        find(&rows, bucket, job).unwrap_or_else(|(bucket, job)| {
            let row = Arc::new(Row {
                bucket,
                job: job.into(),
                ..Row::default()
            });
            rows.push(Arc::clone(&row));
            row
        })
    }

    /// Takes the counts. A row stays only while it has counts or an open request.
    pub(super) fn take(&self) -> Vec<ReportedRow> {
        let mut taken = Vec::new();
        let mut rows = self.0.write();
        rows.retain_mut(|row| {
            // Asked first: a request that ends meanwhile may still add to the counts.
            let is_open = Arc::get_mut(row).is_none();
            let counts = row.take();
            let has_counts = counts != TrafficCounts::default();
            if has_counts {
                taken.push(ReportedRow {
                    bucket: row.bucket,
                    job: row.job.to_string(),
                    counts,
                });
            }
            has_counts || is_open
        });
        taken
    }
}

impl Row {
    pub(super) fn take(&self) -> TrafficCounts {
        TrafficCounts {
            read_bytes: self.read_bytes.swap(0, Relaxed),
            written_bytes: self.written_bytes.swap(0, Relaxed),
            requests: self.requests.swap(0, Relaxed),
            refused: self.refused.swap(0, Relaxed),
        }
    }
}

/// The row that counts this bucket and job, or else the bucket and job of the row to add.
fn find<'j>(
    rows: &[Arc<Row>],
    bucket: Option<BucketId>,
    job: &'j str,
) -> Result<Arc<Row>, (Option<BucketId>, &'j str)> {
    for (bucket, job, room) in [
        (bucket, job, NAMED_ROWS),
        (bucket, "", 2 * NAMED_ROWS),
        (None, "", MAX_ROWS),
    ] {
        match rows
            .iter()
            .find(|it| it.bucket == bucket && &*it.job == job)
        {
            Some(row) => return Ok(Arc::clone(row)),
            None if rows.len() < room => return Err((bucket, job)),
            None => {}
        }
    }
    unreachable!("only the row without a bucket and a job takes the last place")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: a new job for each request, in one bucket and then in many.
    #[test]
    fn rows_are_bounded_and_lose_no_count() {
        let tally = Tally::default();
        for number in 0..1000 {
            let bucket = BucketId::new(if number < 500 { 1 } else { number });
            let row = tally.row(Some(bucket), &number.to_string());
            row.requests.fetch_add(1, Relaxed);
        }
        let open = tally.row(Some(BucketId::new(1)), "0");
        let taken = tally.take();
        let requests = |bucket: Option<u64>| -> u64 {
            let rows = taken
                .iter()
                .filter(|row| bucket.is_none_or(|it| row.bucket == Some(BucketId::new(it))));
            rows.map(|row| row.counts.requests).sum()
        };
        assert_eq!(taken.len(), MAX_ROWS);
        assert_eq!((requests(None), requests(Some(1))), (1000, 500));
        assert_eq!(tally.take(), []);
        assert_eq!(tally.0.read().len(), 1);
        open.read_bytes.fetch_add(5, Relaxed);
        drop(open);
        assert_eq!(tally.take()[0].counts.read_bytes, 5);
    }
}
