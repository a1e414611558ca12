//! Finds the objects that replication has left out, so that transfers try them again and nothing is called complete.

use super::changes::FoundChange;
use super::datasets::find_kept_or_head;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{DatasetRow, ExportRow, KeptHeadRow, TableKey, UNSENT, UnsentAt, UnsentRow};
use messages::metadata::{ChangePosition, LeftOutReason, ReplicationLag};
use types::ClusterId;
use types::id::BucketId;

/// Most objects that one command notes.
pub const MAX_NOTED: usize = 100;

/// What a site lacks of a version that it has received.
#[derive(Clone, Copy, Debug)]
pub struct Gaps {
    pub bucket: BucketId,
    pub to: ClusterId,
    /// The transfer that has brought that version. What only earlier ones have left out has arrived since.
    pub since: u64,
}

impl Gaps {
    /// The last transfer that has left this object out.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn of(
        &self,
        rows: &impl Rows,
        shown: &KeptHeadRow,
    ) -> Result<Option<UnsentAt>, StoreError> {
        let row = UNSENT.get(rows, &(self.bucket, shown.since))?;
        Ok(row.and_then(|row| self.in_row(&row)))
    }

    /// A page of the objects that both versions show, and that the site lacks. Returns where to go on.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn page(
        &self,
        rows: &impl Rows,
        (from, to): (&DatasetRow, &DatasetRow),
        after: u64,
        limit: usize,
    ) -> Result<(Vec<FoundChange>, Option<ChangePosition>), StoreError> {
        let at = |revision: u64| (self.bucket, revision.saturating_add(1)).bytes();
        // Later ones are changes between the two.
        let last = from.revision.min(to.revision);
        let (mut found, mut next) = (Vec::new(), None);
        let page = UNSENT.entries_between(rows, &at(after.min(last)), &at(last));
        for (read, row) in (1..).zip(page.take(limit)) {
            let ((_, since), row) = row?;
            let position = ChangePosition::Retry(since);
            next = (read == limit).then(|| position.clone());
            let shown = |by| find_kept_or_head(rows, by, &row.key);
            let is_it = |shown: &KeptHeadRow| shown.since == since;
            let now = shown(to)?.filter(is_it);
            // A head that is this old and still shown was shown in between, too.
            let is_unchanged =
                from.revision <= to.revision || shown(from)?.as_ref().is_some_and(is_it);
            if now.is_some() && is_unchanged && self.in_row(&row).is_some() {
                found.push(FoundChange {
                    key: row.key,
                    position,
                    before: None,
                    now,
                });
            }
        }
        Ok((found, next))
    }

    fn in_row(&self, row: &UnsentRow) -> Option<UnsentAt> {
        let counts = |it: &&UnsentAt| it.to == self.to && it.transfer >= self.since;
        row.sites.iter().find(counts).copied()
    }
}

/// The first objects that a transfer has left out, or a later one to the same site.
pub fn left_by<'r, R: Rows>(
    rows: &'r R,
    export: &ExportRow,
) -> impl Iterator<Item = Result<(UnsentRow, LeftOutReason), StoreError>> + use<'r, R> {
    let gaps = Gaps {
        bucket: export.record.bucket,
        to: export.to,
        since: export.record.number,
    };
    let with_reason = move |row: Result<(Vec<u8>, UnsentRow), StoreError>| {
        let with = |(_, row)| Some((gaps.in_row(&row)?.reason, row));
        row.map(|row| with(row).map(|(reason, row)| (row, reason)))
            .transpose()
    };
    let all = UNSENT.scan(rows, &gaps.bucket.bytes());
    all.filter_map(with_reason)
        .take(ReplicationLag::MAX_COUNTED)
}
