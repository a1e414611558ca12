//! The gateways' work: uploads of unique contents, in one piece or in parts, with and without conditions; copies; reads;
//! deletions; interrupted uploads. What they do with versions is in `versions.rs`.

use crate::buckets::Kind;
use crate::clocks::Clocks;
use crate::content::{Content, Contents, generate};
use crate::faults::Faults;
use crate::history::{Begun, History, Known};
use crate::invariant::Event;
use crate::judge::Did;
use crate::plant::Plant;
use crate::watch::Watch;
use bytes::Bytes;
use client::{Client, DeleteError, GetError, PutError, StoredObject};
use futures::TryStreamExt;
use messages::metadata::{
    Bucket, CopySource, EtagMatch, LookupRange, ObjectVersion, Tags, WriteCondition,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use strongroom_tests::Dice;
use types::{Attributes, ByteCount, ObjectKey};

/// Number of keys.
pub(crate) const KEYS: u64 = 6;
/// These keys are used all the time, the first one most. The others are used rarely, because old objects must last,
/// too.
const BUSY: u64 = 4;
const SIZES: [u64; 12] = [
    0,
    1,
    4095,
    4096,
    4097,
    65_535,
    65_536,
    65_537,
    300_000,
    1 << 20,
    (1 << 20) + 1,
    5 << 20,
];
const PIECE: usize = 128 << 10;
/// More than a chunk, and more than a slow reader reads ahead.
const LONG: u64 = 5 << 20;

/// A gateway at work.
#[derive(Clone)]
pub(crate) struct Worker {
    pub(crate) client: Arc<Client>,
    pub(crate) bucket: Bucket,
    pub(crate) kind: Kind,
    pub(crate) history: Arc<History>,
    pub(crate) contents: Arc<Contents>,
    /// The number of the next version.
    pub(crate) next: Arc<AtomicU64>,
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) faults: Faults,
    pub(crate) watch: Watch,
    pub(crate) plant: Option<Plant>,
}

pub(crate) fn name(key: u64) -> ObjectKey {
    let name = format!("key-{key}");
    name.try_into().expect("a name")
}

impl Worker {
    /// Makes so many operations, one after the other.
    pub(crate) async fn work(self, mut dice: Dice, times: u64) {
        let mut known = None;
        for _ in 0..times {
            let key = match dice.below(8) {
                0 => BUSY + dice.below(KEYS - BUSY),
                1..5 => 0,
                _ => dice.below(BUSY),
            };
            match dice.below(20) {
                0..6 => self.put(key, &mut dice, Only::Always).await,
                6 => self.put_parts(key, &mut dice).await,
                7 => self.put(key, &mut dice, Only::Absent).await,
                8 => {
                    let only = known.map_or(Only::Absent, Only::Current);
                    self.put(key, &mut dice, only).await;
                }
                9 => self.give_up(key, &mut dice).await,
                10 | 11 => self.delete(key).await,
                12 => self.copy(key, dice.below(BUSY), &mut dice).await,
                19 if dice.below(2) == 0 => self.use_datasets(key, &mut dice).await,
                17 => self.get_many().await,
                13..17 if self.kind.keeps_versions() => self.use_versions(key, &mut dice).await,
                _ => known = self.get(key).await.unwrap_or(None),
            }
            tokio::time::sleep(Duration::from_millis(dice.below(150))).await;
        }
    }

    async fn put(&self, key: u64, dice: &mut Dice, only: Only) {
        // Some clients are slow. Then much happens between their first chunk and their commit.
        let (length, pause) = if dice.below(6) == 0 {
            (LONG, Duration::from_millis(2000 + dice.below(6000)))
        } else {
            (*dice.pick(&SIZES), Duration::ZERO)
        };
        self.put_of(key, length, pause, only).await;
        // Few other operations meet a version while it is locked.
        if self.kind == Kind::Locked
            && let Some(version) = self.history.any_version(key, dice)
            && !version.number.is_multiple_of(2)
        {
            self.remove(key, Some(version)).await;
        }
    }

    async fn put_of(&self, key: u64, length: u64, pause: Duration, only: Only) {
        let content = Content::new(self.number(), length);
        let did = match only {
            Only::Always => Did::Wrote(Some(content.number)),
            Only::Absent => Did::Swapped(None, content.number),
            Only::Current(current) => Did::Swapped(Some(current.number), content.number),
        };
        let begun = self.history.begin(key, did.clone());
        let answer = self.send(key, content, pause, only).await;
        match answer {
            Err(PutError::ConditionFailed) => {
                let other = match only {
                    Only::Current(current) => Some(current.number),
                    _ => None,
                };
                self.history.end(begun, Some(Did::FoundNot(other)));
            }
            Err(PutError::NoSuchObject) => self.history.end(begun, Some(Did::Found(None))),
            answer => self.written(key, content, begun, did, answer),
        }
    }

    /// Records the answer to an operation that writes a version.
    pub(crate) fn written(
        &self,
        key: u64,
        content: Content,
        begun: Begun,
        did: Did,
        answer: Result<StoredObject, PutError>,
    ) {
        match answer {
            Ok(stored) => {
                self.history.end(begun, Some(did));
                let known = Known {
                    id: stored.version,
                    number: content.number,
                    marker: false,
                };
                self.history.learn(key, known);
            }
            Err(PutError::OutcomeUnknown(_)) => {}
            Err(PutError::SlowDown(_) | PutError::Full) => self.history.end(begun, None),
            Err(other) => self.history.wrong(format!("a put: {other:?}")),
        }
    }

    /// The number of a new version.
    pub(crate) fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    async fn send(
        &self,
        key: u64,
        content: Content,
        pause: Duration,
        only: Only,
    ) -> Result<StoredObject, PutError> {
        let declared = Some(ByteCount::new(content.length));
        let mut upload = self.client.put(&self.bucket, name(key), declared).await?;
        if self.kind == Kind::Locked {
            upload.set_lock(self.lock_of(content));
        }
        let bytes = self.contents.of(content);
        for at in (0..bytes.len()).step_by(PIECE) {
            let end = bytes.len().min(at + PIECE);
            if end == bytes.len() {
                tokio::time::sleep(pause).await;
            }
            upload.write(bytes.slice(at..end)).await?;
        }
        let attributes = content.attributes();
        let condition = match only {
            Only::Always => WriteCondition::default(),
            Only::Absent => WriteCondition {
                differs: Some(EtagMatch::Any),
                ..WriteCondition::default()
            },
            Only::Current(current) => WriteCondition {
                matches: Some(EtagMatch::OneOf(vec![current.etag()])),
                ..WriteCondition::default()
            },
        };
        upload.finish(attributes, Tags::default(), condition).await
    }

    /// An upload whose client disappears.
    async fn give_up(&self, key: u64, dice: &mut Dice) {
        let Ok(mut upload) = self.client.put(&self.bucket, name(key), None).await else {
            return;
        };
        let bytes = generate(u64::MAX, 100_000 + dice.below(5 << 20));
        self.faults.note("upload given up");
        let _lost = upload.write(bytes).await;
        tokio::time::sleep(Duration::from_millis(dice.below(20))).await;
    }

    async fn delete(&self, key: u64) {
        if self.kind.keeps_versions() {
            return self.hide(key).await;
        }
        let begun = self.history.begin(key, Did::Wrote(None));
        let name = name(key);
        let deleted = self
            .client
            .delete(&self.bucket, &name, WriteCondition::default());
        match deleted.await {
            Ok(()) => self.history.end(begun, Some(Did::Wrote(None))),
            Err(DeleteError::SlowDown(_)) => {}
            Err(other) => self.history.wrong(format!("a deletion: {other:?}")),
        }
    }

    /// Copies one key to another. Sometimes the source is deleted at the same time.
    async fn copy(&self, from: u64, to: u64, dice: &mut Dice) {
        let head = self
            .client
            .head(&self.bucket, &name(from), LookupRange::All)
            .await;
        let Ok(head) = head else { return };
        let content = Content {
            number: self.number(),
            ..Content::of_etag(&head.attributes.etag)
        };
        let did = Did::Wrote(Some(content.number));
        let begun = self.history.begin(to, did.clone());
        let source = CopySource {
            bucket: self.bucket.id,
            key: name(from),
            version: head.version,
        };
        let copied = self.client.copy(
            source,
            &self.bucket,
            name(to),
            Attributes {
                etag: content.etag(),
                ..head.attributes
            },
            Tags::default(),
            self.lock_of(content),
            WriteCondition::default(),
        );
        let raced = dice.below(3) == 0;
        let deleted = async {
            if raced {
                self.delete(from).await;
            }
        };
        let (answer, ()) = futures::join!(copied, deleted);
        match answer {
            Err(PutError::NoSuchObject | PutError::SourceChanged | PutError::NotShareable) => {
                self.history.end(begun, None);
            }
            answer => {
                if answer.is_ok() {
                    self.faults.note("copied object");
                }
                self.written(to, content, begun, did, answer);
            }
        }
    }

    /// Reads a key. Returns the content, if the read succeeds.
    pub(crate) async fn get(&self, key: u64) -> Result<Option<Content>, GetError> {
        // The result is not known yet. Without an answer, this operation does not count.
        let begun = self.history.begin(key, Did::Found(None));
        let read = self.read(key).await;
        let did = match &read {
            Ok(found) => Some(Did::Found(found.map(|content| content.number))),
            Err(_) => None,
        };
        self.history.end(begun, did);
        read
    }

    /// Reads so slowly that the object is deleted and leaves the disks meanwhile; `gone` waits for that. The reader
    /// must not ask the disks for it any more, unless the bucket has kept the version.
    ///
    /// # Errors
    /// If it does.
    pub(crate) async fn read_slowly(
        &self,
        key: u64,
        gone: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        self.put_of(key, LONG, Duration::ZERO, Only::Always).await;
        let found = self
            .client
            .get(&self.bucket, &name(key), LookupRange::All)
            .await;
        let mut body = found
            .map_err(|error| format!("a slow read: {error:?}"))?
            .body;
        let first = body.try_next().await;
        first.map_err(|error| format!("the beginning of a slow read: {error:?}"))?;
        self.delete(key).await;
        gone.await?;
        loop {
            match body.try_next().await {
                Ok(Some(_)) => {}
                Err(GetError::NoSuchObject) if self.kind != Kind::Locked => return Ok(()),
                Ok(None) if self.kind.keeps_versions() => return Ok(()),
                other => return Err(format!("the end of a slow read: {other:?}")),
            }
        }
    }

    /// The bytes that were read, or with a planted bug the unchecked bytes of a disk.
    fn as_told(&self, piece: Bytes) -> Bytes {
        if self.plant != Some(Plant::UncheckedPlaintext) {
            return piece;
        }
        let mut bytes = piece.to_vec();
        if let Some(byte) = bytes.first_mut() {
            *byte ^= 1;
        }
        bytes.into()
    }

    /// Reads a key without recording it in the history.
    pub(crate) async fn read(&self, key: u64) -> Result<Option<Content>, GetError> {
        self.read_version(key, None).await
    }

    /// The same for a version.
    pub(crate) async fn read_version(
        &self,
        key: u64,
        version: Option<ObjectVersion>,
    ) -> Result<Option<Content>, GetError> {
        let found = self
            .client
            .get_version(&self.bucket, &name(key), version, LookupRange::All)
            .await;
        let download = match found {
            Err(
                GetError::NoSuchObject | GetError::NoSuchVersion | GetError::DeleteMarker { .. },
            ) => return Ok(None),
            other => other?,
        };
        let content = Content::of_etag(&download.head.attributes.etag);
        let expected = self.contents.of(content);
        let (mut at, mut body) = (0, download.body);
        loop {
            let piece = body.try_next().await?;
            let Some(piece) = piece else { break };
            let piece = self.as_told(piece);
            if expected.get(at..at + piece.len()) != Some(&piece[..]) {
                let (content, behind) = (content.number, at);
                self.watch.report(&Event::ReadWrongly { content, behind });
            }
            at += piece.len();
        }
        if at != expected.len() {
            let wrong = format!("{at} bytes of {content:?}");
            self.history.wrong(wrong);
        }
        Ok(Some(content))
    }
}

/// The condition of an upload.
#[derive(Clone, Copy)]
enum Only {
    Always,
    Absent,
    /// Only if this is the current version.
    Current(Content),
}
