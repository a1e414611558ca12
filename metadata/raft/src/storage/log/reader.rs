//! Reads entries from memory, or from the disk.

use crate::storage::log::SharedLog;
use crate::storage::log::memory::{EntryLocation, FoundEntry};
use crate::storage::log::record;
use crate::storage::log::record::Record;
use crate::type_config::{Entry, TypeConfig, Vote};
#[cfg(debug_assertions)]
use crate::type_config::{LogPosition, StoredEntry, StoredPayload};
#[cfg(debug_assertions)]
use bytes::Bytes;
use futures::stream::{self, Stream, StreamExt};
use openraft::{OptionalSend, RaftLogReader};
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

/// Entries that are loaded into memory at a time when many are read in order.
const STEP: u64 = 256;

/// An entry as a test sees it.
#[cfg(debug_assertions)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedEntry {
    /// The leader that wrote it, and its index.
    pub at: LogPosition,
    /// Its content.
    pub carries: LoggedPayload,
}

/// The content of an entry, as a test sees it.
#[cfg(debug_assertions)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoggedPayload {
    /// Empty: a new leader's first entry.
    Nothing,
    /// An encoded proposal.
    Proposal(Bytes),
    /// An encoded membership.
    Servers(Vec<u8>),
}

/// Reads the log. There can be any number of readers.
#[derive(Clone)]
pub(crate) struct LogReader {
    shared: Arc<SharedLog>,
}

impl LogReader {
    pub(super) fn new(shared: Arc<SharedLog>) -> Self {
        Self { shared }
    }

    #[cfg(debug_assertions)]
    pub(super) async fn logged(&self, from: u64) -> io::Result<Vec<LoggedEntry>> {
        let first = self.shared.memory().first_index();
        let from = from.max(first.unwrap_or(from));
        let entries = self.read(from..u64::MAX).await?;
        let entries = entries.into_iter().map(|entry| LoggedEntry {
            at: entry.log_id.into(),
            carries: match StoredEntry::from(&entry).payload {
                StoredPayload::Blank => LoggedPayload::Nothing,
                StoredPayload::Proposal(proposal) => LoggedPayload::Proposal(proposal.0),
                StoredPayload::Servers(servers) => {
                    LoggedPayload::Servers(types::codec::encode(&servers))
                }
            },
        });
        Ok(entries.collect())
    }

    pub(super) async fn read(&self, range: Range<u64>) -> io::Result<Vec<Entry>> {
        let found = self.shared.memory().find(range);
        let mut frame = None;
        let mut entries = Vec::with_capacity(found.len());
        for found in found {
            entries.push(match found {
                FoundEntry::Cached(entry) => entry,
                FoundEntry::Stored(location) => self.read_stored(location, &mut frame).await?,
            });
        }
        Ok(entries)
    }

    /// Reads one entry. The last frame is kept, because entries of a frame are often read one after the other.
    async fn read_stored(
        &self,
        location: EntryLocation,
        last: &mut Option<((u32, u32), Vec<u8>)>,
    ) -> io::Result<Entry> {
        let place = (location.segment, location.block);
        if last.as_ref().is_none_or(|(held, _)| *held != place) {
            let file = self.shared.files().get(&location.segment).cloned();
            let file = file.ok_or_else(|| io::Error::other("the entry was purged meanwhile"))?;
            let plain = file.read(location.block).await.map_err(io::Error::other)?;
            *last = Some((place, plain));
        }
        let plain = last.as_ref().map_or(&[][..], |(_, plain)| plain);
        let offset = usize::try_from(location.offset).expect("frames are far below 4 GiB");
        match record::decode_at(plain, offset).map_err(io::Error::other)? {
            (Record::Entry(entry), _) => Ok(entry.into()),
            _ => Err(io::Error::other(record::LogRecordError)),
        }
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(half_open(&range)).await
    }

    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let Range { start, end } = half_open(&range);
        let first = self.shared.memory().first_index();
        let start = start.max(first.unwrap_or(start));
        let reader = self.clone();
        stream::unfold(start, move |from| {
            let reader = reader.clone();
            async move {
                let to = end.min(from.saturating_add(STEP));
                if from >= to {
                    return None;
                }
                let (batch, next) = match reader.read(from..to).await {
                    Ok(entries) if entries.is_empty() => return None,
                    Ok(entries) => (entries.into_iter().map(Ok).collect(), to),
                    Err(error) => (vec![Err(error)], end),
                };
                Some((stream::iter(batch), next))
            }
        })
        .flatten()
        .boxed()
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.memory().vote.map(Vote::from))
    }
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end.max(start)
}
