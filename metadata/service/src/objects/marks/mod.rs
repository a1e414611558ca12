//! Marks of erased records: an erasure leaves them in a bucket, and every new object is compared with them
//! (`docs/design/erasure.md`).
//!
//! The comparison comes before the proposal, so `apply` needs no key. A commit that has passed it just before a mark was
//! left is like one in the waiting time. It cannot arrive after the receipt, because its bucket's key is retired by then.

mod tags;

use super::Objects;
use messages::metadata::{ContentDigests, CopySource, MarkMatch, MetadataError};
use metadata_core::errors::{report_damaged, unopened};
use metadata_core::keyring::Keyring;
use metadata_core::keyring::sealed_values::PartFacts;
use metadata_core::random;
use metadata_state::command::{Command, EraseStep, TransferCommand};
use metadata_state::feature_level;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, DESTRUCTIONS, HeadRow, MARKS, MarkRow, NewMark, PARTS, SITE_SECRETS, SiteSecret,
    TableKey,
};
use seal::mark::MarkKey;
use tags::{Likeness, Tagger, likeness};
use types::attributes::{Attributes, WritePurpose};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use zeroize::Zeroizing;

/// The marks of one key. There is at least one.
pub(crate) struct KeyMarks {
    tagger: Tagger,
    /// Each with the second in which its destruction was approved.
    rows: Vec<(MarkRow, u64)>,
}

/// The outer error is that of the store.
type FoundMarks = Result<Result<Option<KeyMarks>, MetadataError>, StoreError>;

impl KeyMarks {
    pub(crate) fn read(
        store: &Store,
        keyring: &Keyring,
        (bucket, key): (BucketId, &ObjectKey),
    ) -> FoundMarks {
        if !(BUCKETS.get(store, &bucket)?).is_some_and(|row| row.bucket.has_marks) {
            return Ok(Ok(None));
        }
        let sealed = SITE_SECRETS.get(store, &SiteSecret::MARK_KEY.to_owned())?;
        let tagger = match open_key(keyring, &sealed.ok_or(StoreError::Damaged)?) {
            Ok(secret) => Tagger::new(secret, bucket, key),
            Err(error) => return Ok(Err(error)),
        };
        let mut rows = Vec::new();
        for row in MARKS.scan(store, &tagger.object.bytes()) {
            let (_, mark) = row?;
            let destruction = DESTRUCTIONS.get(store, &mark.destruction)?;
            rows.push((mark, destruction.map_or(0, |it| it.approved.0 / 1000)));
        }
        Ok(Ok((!rows.is_empty()).then_some(Self { tagger, rows })))
    }

    /// The numbers of the destructions that have left them.
    pub(crate) fn destructions(&self) -> Vec<u64> {
        let mut numbers: Vec<_> = self.rows.iter().map(|(row, _)| row.destruction).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }

    /// The mark that an object matches best.
    pub(crate) fn find(&self, content: &ContentDigests, parts: &[PartFacts]) -> Option<MarkMatch> {
        let new = (self.tagger).mark(0, (content, parts), &content.erased_ranges);
        let compared = self.rows.iter();
        let compared = compared.map(|(row, at)| (likeness(row, &new), row.destruction, *at));
        let (likeness, destruction, approved) = compared.max()?;
        (likeness != Likeness::Different).then_some(MarkMatch {
            destruction,
            approved,
            is_certain: likeness == Likeness::Same,
        })
    }

    /// Refuses an object that matches a mark.
    pub(super) fn check(
        &self,
        length: u64,
        attributes: &Attributes,
        parts: &[PartFacts],
    ) -> Result<(), MetadataError> {
        match self.find(&ContentDigests::of(length, attributes), parts) {
            Some(found) => Err(MetadataError::RecordErased(found)),
            None => Ok(()),
        }
    }
}

impl Objects {
    /// The marks that a new object has to pass. A bucket without marks reads no row for this.
    pub(super) async fn marks_for(
        &self,
        (bucket, key): (BucketId, &ObjectKey),
        attributes: &Attributes,
        source: Option<&CopySource>,
    ) -> Result<Option<KeyMarks>, MetadataError> {
        if !self.core.bucket_row(bucket).await?.bucket.has_marks {
            return Ok(None);
        }
        let is_asked_for = (attributes.mark_check.as_ref()).is_some_and(|it| it.brings_back);
        let is_there_already = source.is_some_and(|it| (it.bucket, &it.key) == (bucket, key));
        // A transfer has compared its objects before it stores them, since it puts a note in the place of a match.
        let is_received = matches!(
            attributes.purpose.as_deref(),
            Some(WritePurpose::Received { .. })
        );
        if is_asked_for || is_there_already || is_received {
            return Ok(None);
        }
        let (keyring, key) = (self.core.keyring.clone(), key.clone());
        let read = move |store: &Store| KeyMarks::read(store, &keyring, (bucket, &key));
        self.core.read_few(read).await?
    }

    /// The mark for an object version that loses these members, or all its bytes. An empty object gets none: it would
    /// keep out every empty object of its name, such as a folder's marker.
    pub(crate) async fn make_mark(
        &self,
        at: (u64, u32),
        object: (BucketId, &ObjectKey),
        head: &HeadRow,
        ranges: &[(u64, u64)],
    ) -> Result<Option<NewMark>, MetadataError> {
        self.make_mark_for(at, object, (object, head), ranges).await
    }

    /// The same for another key than the version's own.
    pub(crate) async fn make_mark_for(
        &self,
        (destruction, index): (u64, u32),
        marked: (BucketId, &ObjectKey),
        ((bucket, key), head): ((BucketId, &ObjectKey), &HeadRow),
        ranges: &[(u64, u64)],
    ) -> Result<Option<NewMark>, MetadataError> {
        let length = head.length.get();
        let has_bytes = length > 0 && !head.is_note();
        if !has_bytes || !self.core.has_reached_level(feature_level::MARKS).await? {
            return Ok(None);
        }
        let read = async {
            let attributes = self.attributes(bucket, key, head).await?;
            let parts = self.parts_of((bucket, key), head).await?;
            Ok((ContentDigests::of(length, &attributes), parts))
        };
        let (content, parts) = match read.await {
            // A damaged row must not stop its erasure.
            Err(MetadataError::RowDamaged) => (
                ContentDigests {
                    length,
                    ..ContentDigests::default()
                },
                Vec::new(),
            ),
            read => read?,
        };
        let tagger = Tagger::new(self.mark_key().await?, marked.0, marked.1);
        Ok(Some(NewMark {
            place: (tagger.object, head.version),
            index,
            row: tagger.mark(destruction, (&content, &parts), ranges),
        }))
    }

    pub(crate) async fn leave_mark(&self, mark: Option<NewMark>) -> Result<(), MetadataError> {
        if let Some(mark) = mark {
            let command = TransferCommand::Erase(EraseStep::Mark(mark));
            self.core.propose(Command::Transfer(command.into())).await?;
        }
        Ok(())
    }

    /// Empty if it has none, or while parts that its upload has not chosen are still beside them.
    pub(super) async fn parts_of(
        &self,
        object: (BucketId, &ObjectKey),
        head: &HeadRow,
    ) -> Result<Vec<PartFacts>, MetadataError> {
        let Some(manifest) = head.manifest else {
            return Ok(Vec::new());
        };
        let parts = self.open_parts(object, head.version, |_| true).await?;
        match parts.len() == manifest.parts as usize {
            true => Ok(parts),
            false => Ok(Vec::new()),
        }
    }

    /// The parts of a version or an upload whose numbers are wanted, in order.
    pub(super) async fn open_parts(
        &self,
        (bucket, key): (BucketId, &ObjectKey),
        version: VersionId,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Result<Vec<PartFacts>, MetadataError> {
        let read = move |store: &Store| PARTS.entries(store, &version.bytes()).collect();
        let rows: Vec<_> = self.core.read(read).await?;
        let mut parts = Vec::new();
        for ((_, number), row) in rows {
            if is_wanted(number) {
                let opener = self.core.opener(bucket, &row.sealed).await?;
                let part = opener.open_part(key, version, number, &row.sealed);
                parts.push(part.map_err(|error| report_damaged("a part", bucket, error))?);
            }
        }
        Ok(parts)
    }

    /// The first erasure makes it.
    async fn mark_key(&self) -> Result<MarkKey, MetadataError> {
        let name = || SiteSecret::MARK_KEY.to_owned();
        let stored = move |store: &Store| SITE_SECRETS.get(store, &name());
        if let Some(sealed) = self.core.read_few(stored).await? {
            return open_key(&self.core.keyring, &sealed);
        }
        let secret = Zeroizing::<[u8; 32]>::new(random());
        let sealed = self.core.keyring.seal_site_secret(&name(), &secret[..]);
        let set = TransferCommand::SetSecret {
            name: name(),
            was: None,
            now: Some(sealed),
        };
        // This is refused if another task was first.
        self.core.propose_raw(Command::Transfer(set.into())).await?;
        let sealed = self.core.read_few(stored).await?;
        let missing = || MetadataError::Unavailable("there is no key for marks yet".to_owned());
        open_key(&self.core.keyring, &sealed.ok_or_else(missing)?)
    }
}

fn open_key(keyring: &Keyring, sealed: &[u8]) -> Result<MarkKey, MetadataError> {
    let secret = keyring.open_site_secret(SiteSecret::MARK_KEY, sealed);
    Ok(MarkKey::new(&secret.map_err(unopened)?))
}
