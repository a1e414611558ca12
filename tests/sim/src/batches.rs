//! What gateways do for batches: they look several keys up in one call, and read short ones together.

use crate::content::Content;
use crate::invariant::Event;
use crate::judge::Did;
use crate::load::{KEYS, Worker, name};
use bytes::Bytes;
use client::{GetError, LocatedRange, WantedRange};
use futures::TryStreamExt;
use messages::metadata::LookupRange;

/// Longer objects are streamed.
const MAX_TOGETHER: u64 = 1 << 20;

impl Worker {
    /// Reads all keys. Each must show what a read of its own may show.
    pub(crate) async fn get_many(&self) {
        let begun: Vec<_> = (0..KEYS)
            .map(|key| self.history.begin(key, Did::Found(None)))
            .collect();
        let wanted = (0..KEYS).map(|key| WantedRange {
            with_fillers: false,
            bucket: (&self.bucket).into(),
            key: name(key),
            version: None,
            range: LookupRange::All,
        });
        let wanted: Vec<_> = wanted.collect();
        let located = self.client.locate(&wanted).await;
        let short = located.iter().flatten();
        let short: Vec<&LocatedRange> = short.filter(|one| one.is_small(MAX_TOGETHER)).collect();
        let mut together = self.read_together(&short).await.map(Vec::into_iter);
        for (begun, located) in begun.into_iter().zip(located) {
            let did = match located {
                Err(GetError::NoSuchObject | GetError::DeleteMarker { .. }) => {
                    Some(Did::Found(None))
                }
                Err(_) => None,
                Ok(located) => {
                    let content = Content::of_etag(&located.etag);
                    let pieces = match &mut together {
                        Ok(read) if located.is_small(MAX_TOGETHER) => read.next(),
                        Err(_) if located.is_small(MAX_TOGETHER) => None,
                        _ => self.client.stream_range(located).try_collect().await.ok(),
                    };
                    pieces.map(|pieces| self.judge_bytes(content, &pieces))
                }
            };
            self.history.end(begun, did);
        }
        self.faults.note("batch");
    }

    async fn read_together(&self, short: &[&LocatedRange]) -> Result<Vec<Vec<Bytes>>, GetError> {
        let memory = short.iter().map(|one| one.memory()).sum();
        let memory = self.client.reserve_reads(memory).await?;
        self.client.read_ranges(short, &memory).await
    }

    fn judge_bytes(&self, content: Content, pieces: &[Bytes]) -> Did {
        if pieces.concat() != self.contents.of(content) {
            let (content, behind) = (content.number, 0);
            self.watch.report(&Event::ReadWrongly { content, behind });
        }
        Did::Found(Some(content.number))
    }
}
