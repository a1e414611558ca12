//! The index of a compact file: which segments have a term.
//!
//! ```text
//! entry (4)   the high bits of a term ‖ a target: one pair of labels in one segment
//! page        a block with up to 1000 entries, in order. The summary has the first entry of each page
//! ```
//!
//! The target has the labels so that the time of a report for a bucket's owner does not depend on records that the owner
//! must not know of.

use super::segment::{Posting, SegmentSummary};
use super::terms::{self, Term};
use super::{CompactFile, FrameType};
use messages::trail::AuditFilter;
use metadata_raft::frame_file::FrameError;
use std::collections::BTreeSet;
use types::Label;

pub(super) const PAGE_ENTRIES: usize = 1000;

/// How entries are made in one file.
pub(super) struct EntryLayout {
    /// The bits of the target.
    mask: u32,
    /// The first target of each segment.
    firsts: Vec<usize>,
}

impl EntryLayout {
    pub(super) fn of<'a>(segments: impl Iterator<Item = &'a SegmentSummary>) -> Self {
        let (mut firsts, mut targets) = (Vec::new(), 0);
        for segment in segments {
            firsts.push(targets);
            targets += segment.labels.len();
        }
        let mask = u32::try_from(targets.next_power_of_two() - 1).unwrap_or(u32::MAX);
        Self { mask, firsts }
    }

    pub(super) fn entry(&self, segment: usize, (term, labels): Posting) -> u32 {
        let target = u32::try_from(self.firsts[segment] + labels);
        term & !self.mask | target.expect("a file has fewer than 2^32 records")
    }
}

impl CompactFile {
    /// For each segment, whether it may have a record that is wanted.
    pub(crate) async fn find(
        &self,
        filter: &AuditFilter,
        label: Option<&Label>,
    ) -> Result<Vec<bool>, FrameError> {
        let layout = self.layout();
        let mut targets = BTreeSet::new();
        for (segment, first) in self.segments().zip(&layout.firsts) {
            if !filter.overlaps(segment.times.0, Some(segment.times.1)) {
                continue;
            }
            for (target, (requester, bucket)) in (*first..).zip(&segment.labels) {
                let dominates = |label: &Label| {
                    label.dominates(bucket) && requester.iter().any(|it| label.dominates(it))
                };
                if label.is_none_or(dominates) {
                    targets.insert(target);
                }
            }
        }
        for condition in terms::conditions(filter, self.summary.terms) {
            if targets.is_empty() {
                break;
            }
            let mut found = BTreeSet::new();
            for term in condition {
                found.extend(self.targets_of(term, layout.mask).await?);
            }
            targets.retain(|target| found.contains(target));
        }
        let segments = self.segments().zip(layout.firsts);
        let has_target = |(segment, first): (&SegmentSummary, usize)| {
            let mut own = targets.range(first..first + segment.labels.len());
            own.next().is_some()
        };
        Ok(segments.map(has_target).collect())
    }

    /// All entries.
    pub(crate) async fn entries(&self) -> Result<Vec<u32>, FrameError> {
        let mut entries = Vec::new();
        for page in 0..self.summary.pages.len() {
            entries.extend(self.page(page).await?);
        }
        match entries.is_sorted() {
            true => Ok(entries),
            false => Err(self.damaged_page(0)),
        }
    }

    pub(super) fn layout(&self) -> EntryLayout {
        EntryLayout::of(self.segments())
    }

    async fn targets_of(&self, term: Term, mask: u32) -> Result<Vec<usize>, FrameError> {
        let wanted = term & !mask..=term | mask;
        let pages = &self.summary.pages;
        let first = pages.partition_point(|first| first < wanted.start());
        let end = pages.partition_point(|first| first <= wanted.end());
        let mut targets = Vec::new();
        for page in first.saturating_sub(1)..end {
            let entries = self.page(page).await?.into_iter();
            let entries = entries.filter(|entry| wanted.contains(entry));
            targets.extend(entries.map(|entry| (entry & mask) as usize));
        }
        Ok(targets)
    }

    /// A frame opens at any place in its file, so a page has its number.
    async fn page(&self, page: usize) -> Result<Vec<u32>, FrameError> {
        let number = u32::try_from(page).map_err(|_| self.damaged_page(page))?;
        let block = self.summary.index_block.saturating_add(number);
        let content = self.read(block, FrameType::IndexPage).await?;
        let words = content.as_chunks().0.iter();
        let mut words = words.map(|word| u32::from_be_bytes(*word));
        let (found, entries) = (words.next(), words.collect::<Vec<_>>());
        match found == Some(number) && entries.first() == self.summary.pages.get(page) {
            true => Ok(entries),
            false => Err(self.damaged_page(page)),
        }
    }

    fn damaged_page(&self, page: usize) -> FrameError {
        let number = (self.summary.segments.len() + page) as u64;
        FrameError::Damaged { number }
    }
}
