//! The chain of a trail: pure functions, for the server that writes it and for whoever verifies it.
//!
//! ```text
//! frame   BLAKE3 of the frame before (32) ‖ records before (8) ‖ for each record: length (4) ‖ record
//! ```
//!
//! [`ChainCheck`] reads frames in order and names the first record that is not what it was:
//!
//! | what was done | found, since |
//! | --- | --- |
//! | a record changed, and the frame sealed again | the next frame has another hash, or the known end has |
//! | records removed | the next frame counts more records before it |
//! | frames moved or repeated | a frame counts other records before it |
//! | the end cut off | a known end is not reached |

use messages::trail::TrailHead;
use serde::{Deserialize, Serialize};

/// A trail is handed on at most so often. Whatever lies deeper is not read, and so becomes a gap.
pub const MAX_HANDOVERS: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailFrame<'a> {
    /// The trail before it.
    pub before: TrailHead,
    pub after: TrailHead,
    pub records: Vec<&'a [u8]>,
}

const HEAD_BYTES: usize = 40;

impl<'a> TrailFrame<'a> {
    /// Encodes a frame, and returns it with the trail's new end.
    pub fn encode<R: AsRef<[u8]>>(
        before: TrailHead,
        records: impl Iterator<Item = R>,
    ) -> (Vec<u8>, TrailHead) {
        let mut plain = Vec::with_capacity(4096);
        plain.extend_from_slice(&before.hash);
        plain.extend_from_slice(&before.records.to_be_bytes());
        let mut count = 0;
        for record in records {
            let record = record.as_ref();
            let length = u32::try_from(record.len()).expect("records are far below 4 GiB");
            plain.extend_from_slice(&length.to_be_bytes());
            plain.extend_from_slice(record);
            count += 1;
        }
        let head = TrailHead {
            records: before.records + count,
            hash: hash(&plain),
        };
        (plain, head)
    }

    /// Reads a frame. `None`: it is malformed.
    pub fn parse(plain: &'a [u8]) -> Option<Self> {
        let (head, mut rest) = plain.split_at_checked(HEAD_BYTES)?;
        let (hash_before, count) = head.split_first_chunk::<32>()?;
        let before = TrailHead {
            records: u64::from_be_bytes(count.try_into().ok()?),
            hash: *hash_before,
        };
        let mut records = Vec::new();
        while !rest.is_empty() {
            let (length, tail) = rest.split_first_chunk::<4>()?;
            let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
            let (record, tail) = tail.split_at_checked(length)?;
            records.push(record);
            rest = tail;
        }
        let count = u64::try_from(records.len()).ok()?;
        Some(Self {
            before,
            after: TrailHead {
                records: before.records.checked_add(count)?,
                hash: hash(plain),
            },
            records,
        })
    }
}

/// How many records there are before a frame. `None`: it is malformed.
pub(super) fn records_before(plain: &[u8]) -> Option<u64> {
    let count = plain.get(32..HEAD_BYTES)?;
    Some(u64::from_be_bytes(count.try_into().ok()?))
}

fn hash(plain: &[u8]) -> [u8; 32] {
    *blake3::hash(plain).as_bytes()
}

/// Where a trail is not what it was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("record {record}: {what}")]
pub struct ChainBreak {
    /// The first record that is wrong or missing, counted from 1.
    pub record: u64,
    /// What is wrong.
    pub what: String,
}

/// Verifies a trail, frame by frame.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ChainCheck {
    head: TrailHead,
    /// Records before the last frame.
    last_frame: u64,
    /// Ends that the trail had, by what others remember. Those that were reached are removed.
    known: Vec<TrailHead>,
    /// The last frames cannot be read, so that nothing is known about what follows them.
    resumes: bool,
    /// Where the trail begins. What is before may be there still.
    begins: TrailHead,
}

impl ChainCheck {
    /// Begins a trail that had these ends.
    pub fn new(known: impl IntoIterator<Item = TrailHead>) -> Self {
        let mut known: Vec<TrailHead> = known.into_iter().collect();
        known.retain(|head| head.records > 0);
        known.sort_unstable_by_key(|head| head.records);
        Self {
            known,
            ..Self::default()
        }
    }

    /// The same for a trail whose beginning was removed.
    #[must_use]
    pub fn from(mut self, begins: TrailHead) -> Self {
        let head = begins;
        self.known.retain(|known| known.records > begins.records);
        Self {
            head,
            last_frame: begins.records,
            begins,
            ..self
        }
    }

    /// Adds an end that the trail had, unless it was reached.
    pub fn expect(&mut self, head: TrailHead) {
        if head.records > self.head.records {
            let at = self.known.partition_point(|it| it.records <= head.records);
            self.known.insert(at, head);
        }
    }

    /// The numbers of records at which the trail is still to be compared with an end, or begins.
    pub fn ends(&self) -> impl Iterator<Item = u64> {
        let ends = self.known.iter().chain([&self.begins]);
        ends.map(|end| end.records).filter(|records| *records > 0)
    }

    /// The end of what was read.
    pub fn head(&self) -> TrailHead {
        self.head
    }

    /// How many records were read, with those that are missing.
    pub fn records(&self) -> u64 {
        self.head.records
    }

    /// Checks the next frame, and returns it with what is wrong: it does not follow the one before, or does not end as
    /// known. The check goes on from this frame in any case.
    pub fn next<'a>(&mut self, plain: &'a [u8]) -> (Option<TrailFrame<'a>>, Option<ChainBreak>) {
        let Some(frame) = TrailFrame::parse(plain) else {
            return (None, Some(self.damage("it is malformed")));
        };
        if self.is_removed(frame.after) {
            return (None, None);
        }
        let broken = self.advance(frame.before, frame.after);
        (Some(frame), broken)
    }

    /// Whether frames with this end are left from before the trail's beginning. Nothing vouches for them any more.
    pub fn is_removed(&self, after: TrailHead) -> bool {
        self.head == self.begins && after.records <= self.begins.records
    }

    /// Goes on over frames with these ends. Returns what is wrong, as [`Self::next`] does.
    pub fn advance(&mut self, found: TrailHead, after: TrailHead) -> Option<ChainBreak> {
        let expected = self.head;
        let resumed = std::mem::take(&mut self.resumes) && found.records >= expected.records;
        let mut broken = if resumed || found == expected {
            None
        } else if found.records > expected.records {
            Some(ChainBreak {
                record: expected.records + 1,
                what: format!("records are missing up to {}", found.records),
            })
        } else if found.records < expected.records {
            Some(ChainBreak {
                record: found.records + 1,
                what: format!("it was moved: it follows record {}", expected.records),
            })
        } else {
            Some(ChainBreak {
                record: self.last_frame + 1,
                what: format!("it or one up to record {} was changed", expected.records),
            })
        };
        (self.head, self.last_frame) = (after, found.records);
        let reached = self.known.iter();
        let reached = reached.take_while(|known| known.records <= after.records);
        let reached = reached.count();
        for known in self.known.drain(..reached) {
            if known != after && known.records > found.records && broken.is_none() {
                broken = Some(ChainBreak {
                    record: found.records + 1,
                    what: format!("it or one up to record {} was changed", known.records),
                });
            }
        }
        broken
    }

    /// Notes that something cannot be read where the next frame should be.
    pub fn damage(&mut self, what: &str) -> ChainBreak {
        self.resumes = true;
        ChainBreak {
            record: self.head.records + 1,
            what: what.to_owned(),
        }
    }

    /// Ends the trail.
    ///
    /// # Errors
    /// When it had more records once.
    pub fn finish(self) -> Result<TrailHead, ChainBreak> {
        match self.known.last() {
            None => Ok(self.head),
            Some(last) => Err(ChainBreak {
                record: self.head.records + 1,
                what: format!(
                    "the trail was cut off: it had {} records or more",
                    last.records
                ),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Frames of one to three records, and the end of the trail after each.
    fn trail() -> (Vec<Vec<u8>>, Vec<TrailHead>) {
        let mut head = TrailHead::default();
        let frames = (0..6_u8).map(|number| {
            let records = (0..=number % 3).map(|record| vec![number, record]);
            let (plain, next) = TrailFrame::encode(head, records);
            head = next;
            (plain, next)
        });
        frames.unzip()
    }

    /// The first break, if there is any.
    fn check(frames: &[Vec<u8>], known: &[TrailHead]) -> Option<u64> {
        let mut check = ChainCheck::new(known.iter().copied());
        for frame in frames {
            if let (_, Some(broken)) = check.next(frame) {
                return Some(broken.record);
            }
        }
        check.finish().err().map(|broken| broken.record)
    }

    /// A trail that nobody touched is whole, whichever of its ends are known.
    #[test]
    fn untouched_trails_are_whole() {
        let (frames, heads) = trail();
        assert_eq!(heads.last().unwrap().records, 12);
        assert_eq!(check(&frames, &[]), None);
        assert_eq!(check(&frames, &heads), None);
        assert_eq!(check(&[], &[]), None);
    }

    /// Whoever can seal frames again can still not change, remove, move, repeat or cut off a record unnoticed, and the
    /// first record concerned is named.
    /// Method: each frame in turn; only the last end is known.
    #[test]
    fn tampering_is_found() {
        let (frames, heads) = trail();
        let end = &heads[heads.len() - 1..];
        let before = |at: usize| at.checked_sub(1).map_or(0, |at| heads[at].records);
        for at in 0..frames.len() {
            let first = Some(before(at) + 1);

            let mut changed = frames.clone();
            *changed[at].last_mut().unwrap() ^= 1;
            assert_eq!(check(&changed, end), first, "frame {at} changed");

            let mut removed = frames.clone();
            removed.remove(at);
            assert_eq!(check(&removed, end), first, "frame {at} removed");

            let mut repeated = frames.clone();
            repeated.insert(at, frames[at].clone());
            assert_eq!(check(&repeated, end), first, "frame {at} repeated");

            assert_eq!(
                check(&frames[..at], end),
                first,
                "cut off before frame {at}"
            );

            if at > 0 {
                let mut swapped = frames.clone();
                swapped.swap(at - 1, at);
                let first = Some(before(at - 1) + 1);
                assert_eq!(check(&swapped, end), first, "frame {at} moved");
            }
        }
    }

    /// A trail that was written anew from some record on does not have the ends that others remember.
    #[test]
    fn rewritten_trails_are_found() {
        let (frames, heads) = trail();
        let (forged, mut head) = TrailFrame::encode(heads[2], [b"forged"].iter());
        let mut all = frames[..3].to_vec();
        all.push(forged);
        while head.records < 12 {
            let (next, after) = TrailFrame::encode(head, [b"forged"].iter());
            head = after;
            all.push(next);
        }
        assert_eq!(check(&all, &[]), None, "nothing else is known");
        assert!(check(&all, &heads[5..]).is_some());
        assert_eq!(check(&all, &heads[3..4]), Some(heads[2].records + 1));
    }

    /// A trail whose beginning was removed is whole, whether all of that is gone or not. Whatever else is missing is found.
    #[test]
    fn trimmed_trails_are_whole() {
        let (frames, heads) = trail();
        let check = |frames: &[Vec<u8>]| {
            let mut check = ChainCheck::new(heads.iter().copied()).from(heads[2]);
            for frame in frames {
                if let (_, Some(broken)) = check.next(frame) {
                    return Some(broken.record);
                }
            }
            check.finish().err().map(|broken| broken.record)
        };
        for left in 0..=3 {
            assert_eq!(check(&frames[left..]), None, "{left} frames removed");
        }
        assert_eq!(check(&frames[4..]), Some(heads[2].records + 1));
        assert_eq!(check(&frames[..5]), Some(heads[4].records + 1));
    }

    /// No bytes make the parser panic.
    #[test]
    fn malformed_frames_are_refused() {
        let (frames, _) = trail();
        for frame in &frames {
            for length in 0..frame.len() {
                if let Some(parsed) = TrailFrame::parse(&frame[..length]) {
                    assert!(parsed.after.records < heads_of(frame));
                }
            }
        }
        let mut endless = vec![0; HEAD_BYTES];
        endless.extend([0xFF; 8]);
        assert_eq!(TrailFrame::parse(&endless), None);
        let mut check = ChainCheck::default();
        let (_, broken) = check.next(&endless);
        assert_eq!(broken.unwrap().record, 1);
    }

    fn heads_of(frame: &[u8]) -> u64 {
        TrailFrame::parse(frame).unwrap().after.records
    }
}
