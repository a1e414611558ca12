//! What gateways do for batches: they look several keys up in one call, cut them as a reader's hints say, and read
//! short ones together.

use crate::content::Content;
use crate::invariant::Event;
use crate::judge::Did;
use crate::load::{KEYS, Worker, name};
use bytes::Bytes;
use client::{GetError, LocatedRange, WantedRange};
use futures::{StreamExt, TryStreamExt, stream};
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
            purpose: Default::default(),
            bucket: (&self.bucket).into(),
            key: name(key),
            version: None,
            range: LookupRange::All,
        });
        let wanted: Vec<_> = wanted.collect();
        let located = self.client.locate(&wanted).await;
        let pieces = located
            .iter()
            .flatten()
            .filter(|one| one.is_small(MAX_TOGETHER));
        let pieces: Vec<LocatedRange> = pieces.flat_map(as_wrong_hints_cut).collect();
        let short: Vec<&LocatedRange> = pieces.iter().collect();
        let mut together = self.read_together(&short).await.map(Vec::into_iter);
        for (begun, located) in begun.into_iter().zip(located) {
            let did = match located {
                Err(GetError::NoSuchObject | GetError::DeleteMarker { .. }) => {
                    Some(Did::Found(None))
                }
                Err(_) => None,
                Ok(located) => {
                    let content = Content::of_etag(&located.etag);
                    let cut = as_wrong_hints_cut(&located);
                    let pieces = match &mut together {
                        Ok(read) if located.is_small(MAX_TOGETHER) => {
                            Some(read.take(cut.len()).flatten().collect())
                        }
                        Err(_) if located.is_small(MAX_TOGETHER) => None,
                        _ => {
                            let bodies =
                                stream::iter(cut).flat_map(|it| self.client.stream_range(it));
                            bodies.try_collect::<Vec<_>>().await.ok()
                        }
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

/// Pieces whose ends have nothing to do with segments and shards. An empty object has none.
fn as_wrong_hints_cut(whole: &LocatedRange) -> Vec<LocatedRange> {
    let length = whole.length();
    let ends = [0, length / 7, length / 7 + length / 3, length];
    let ranges = ends.windows(2).map(|it| it[0]..it[1]);
    let piece = |range| whole.piece(&range, false).expect("it begins in the object");
    ranges.filter(|it| !it.is_empty()).map(piece).collect()
}
