//! What gateways do with versions: they hide objects behind delete markers, read, tag, list, copy and delete single
//! versions, lock them, and set whether the bucket keeps versions. Multipart uploads are here, too.

use crate::buckets::Kind;
use crate::content::Content;
use crate::history::Known;
use crate::judge::{Did, Listed};
use crate::load::{KEYS, Worker, name};
use client::{BucketError, DeleteError, GetError, NewMultipartUpload, PutError};
use messages::metadata::{
    DeletedObject, LegalHold, ListParts, ListVersions, LockChange, MetadataError, ObjectLock,
    ObjectVersion, Retention, RetentionMode, SelectedPart, Tags, VersionEntry, Versioning,
    WallTime, WriteCondition,
};
use std::time::Duration;
use strongroom_tests::Dice;
use types::{Attributes, ByteCount, VersionId};

/// Lengths of the parts of an upload. A copy shares only long pieces.
const PARTS: [u64; 4] = [70_000, 1 << 20, 1, 300_000];
/// The longest retention in seconds. Most end within the run.
const RETAINED: u64 = 600;

impl Worker {
    /// Makes one of these operations.
    pub(crate) async fn use_versions(&self, key: u64, dice: &mut Dice) {
        let version = self.history.any_version(key, dice);
        match (dice.below(12), version) {
            (0 | 1, _) => drop(self.list_versions(key).await),
            (2, _) if self.kind == Kind::Versioned => {
                let to = *dice.pick(&[Versioning::Enabled, Versioning::Suspended]);
                self.switch(to).await;
            }
            (2 | 3, Some(version)) if self.kind == Kind::Locked => {
                self.change_lock(key, version, dice).await;
            }
            (4, Some(version)) if self.kind == Kind::Locked => {
                self.remove(key, Some(version)).await;
            }
            (5, Some(version)) => self.tag(key, version).await,
            (6, _) if self.kind == Kind::Versioned => self.remove(key, None).await,
            (..=8, Some(version)) => self.see(key, version).await,
            (_, Some(version)) => self.remove(key, Some(version)).await,
            (_, None) => {}
        }
    }

    /// Deletes an object. If the bucket keeps versions, or kept some, a delete marker hides it.
    pub(crate) async fn hide(&self, key: u64) {
        let (marker, name) = (self.number(), name(key));
        let begun = self.history.begin(key, Did::Hid(marker));
        let deleted =
            self.client
                .delete_version(&self.bucket, &name, None, WriteCondition::default());
        match deleted.await {
            Ok(deleted) => {
                self.history.end(begun, Some(Did::Hid(marker)));
                if let DeletedObject {
                    version: Some(ObjectVersion::Id(id)),
                    marker: true,
                } = deleted
                {
                    let (number, marker) = (marker, true);
                    self.history.learn(key, Known { id, number, marker });
                }
            }
            Err(DeleteError::SlowDown(_)) => {}
            Err(other) => self.history.wrong(format!("a deletion: {other:?}")),
        }
    }

    /// Deletes a version for good, or the null version. Some requests may bypass governance.
    pub(crate) async fn remove(&self, key: u64, version: Option<Known>) {
        let did = Did::Removed(version.map(|version| version.number));
        let begun = self.history.begin(key, did.clone());
        let named = version.map_or(ObjectVersion::Null, |version| ObjectVersion::Id(version.id));
        let (name, condition) = (name(key), WriteCondition::default());
        let bypass = self.kind == Kind::Locked && version.is_some_and(|one| one.number % 4 == 3);
        let removed = match bypass {
            true => {
                let removed =
                    self.client
                        .delete_governed_version(&self.bucket, &name, named, condition);
                removed.await
            }
            false => {
                let removed =
                    self.client
                        .delete_version(&self.bucket, &name, Some(named), condition);
                removed.await
            }
        };
        match removed {
            Ok(_) => self.history.end(begun, Some(did)),
            Err(DeleteError::SlowDown(_)) => {}
            Err(DeleteError::Refused(MetadataError::VersionLocked)) => {
                self.faults.note("locked version");
                self.history.end(begun, None);
            }
            Err(other) => self
                .history
                .wrong(format!("a deletion of a version: {other:?}")),
        }
    }

    /// Reads a version.
    async fn see(&self, key: u64, version: Known) {
        let begun = self.history.begin(key, Did::Saw(version.number, false));
        let read = self
            .read_version(key, Some(ObjectVersion::Id(version.id)))
            .await;
        let did = match read {
            Ok(Some(content)) if content.number != version.number => {
                let wrong = format!("version {} of key {key} has {content:?}", version.number);
                self.history.wrong(wrong);
                None
            }
            // A delete marker has no data, whether it is there or not.
            Ok(_) if version.marker => None,
            Ok(found) => Some(Did::Saw(version.number, found.is_some())),
            Err(_) => None,
        };
        self.history.end(begun, did);
    }

    /// Lists all versions of a key.
    pub(crate) async fn list_versions(&self, key: u64) -> Option<Vec<VersionEntry>> {
        let begun = self.history.begin(key, Did::Listed(Vec::new()));
        let page = self.client.list_versions(ListVersions {
            bucket: self.bucket.id,
            prefix: name(key).as_str().to_owned(),
            delimiter: None,
            after: None,
            limit: 1000,
        });
        let entries = page.await.ok().map(|page| page.entries);
        let listed = entries
            .iter()
            .flatten()
            .map(|entry| self.listed(key, entry));
        let listed = Did::Listed(listed.collect());
        self.history.end(begun, entries.is_some().then_some(listed));
        entries
    }

    fn listed(&self, key: u64, entry: &VersionEntry) -> Listed {
        let (number, version) = match entry {
            VersionEntry::Object { version, etag, .. } => {
                let number = Content::of_etag(etag).number;
                if let ObjectVersion::Id(id) = *version {
                    let marker = false;
                    self.history.learn(key, Known { id, number, marker });
                }
                (Some(number), version)
            }
            VersionEntry::DeleteMarker { version, .. } => (None, version),
            other => panic!("{other:?} without a delimiter"),
        };
        Listed {
            number,
            null: *version == ObjectVersion::Null,
        }
    }

    /// Sets whether the bucket keeps versions, of every key.
    pub(crate) async fn switch(&self, to: Versioning) {
        let begun = (0..KEYS).map(|key| self.history.begin(key, Did::Switched(to)));
        let begun: Vec<_> = begun.collect();
        let did = match self.client.set_versioning(&self.bucket, to).await {
            Ok(()) => Some(Did::Switched(to)),
            Err(BucketError::SlowDown(_)) => return,
            Err(other) => {
                self.history.wrong(format!("setting versioning: {other:?}"));
                None
            }
        };
        for begun in begun {
            self.history.end(begun, did.clone());
        }
    }

    /// Tags a version with its number, and reads its tags. It must have these or none.
    async fn tag(&self, key: u64, version: Known) {
        let (id, number) = (Some(ObjectVersion::Id(version.id)), version.number);
        let tags = Tags(vec![("version".to_owned(), number.to_string())]);
        let set = self
            .client
            .set_version_tags(&self.bucket, name(key), id, tags.clone());
        if let Err(PutError::Refused(error)) = set.await {
            self.history.wrong(format!("setting tags: {error:?}"));
        }
        match self.client.version_tags(&self.bucket, &name(key), id).await {
            Ok(found) if !found.tags.0.is_empty() && found.tags != tags => {
                let wrong = format!("version {number} of key {key} has the tags of another one");
                self.history.wrong(wrong);
            }
            Err(GetError::Refused(error)) => {
                self.history.wrong(format!("reading tags: {error:?}"));
            }
            _ => {}
        }
    }

    /// The lock of a new version. Every second one has none.
    pub(crate) fn lock_of(&self, content: Content) -> ObjectLock {
        if self.kind != Kind::Locked || content.number.is_multiple_of(2) {
            return ObjectLock::default();
        }
        let mut dice = Dice::new(content.number);
        ObjectLock {
            retention: Some(self.retention(&mut dice)),
            legal_hold: (dice.below(4) == 0).then_some(LegalHold::On),
        }
    }

    fn retention(&self, dice: &mut Dice) -> Retention {
        let length = 1000 * (1 + dice.below(RETAINED));
        Retention {
            mode: *dice.pick(&[RetentionMode::Governance, RetentionMode::Compliance]),
            until: WallTime(self.clocks.now().0 + length),
        }
    }

    /// Tries to change the lock of a version, in any direction. The invariants check that no retention gets shorter.
    async fn change_lock(&self, key: u64, version: Known, dice: &mut Dice) {
        let change = match dice.below(4) {
            0 => LockChange::LegalHold(LegalHold::On),
            1 => LockChange::LegalHold(LegalHold::Off),
            2 => LockChange::Retention(None),
            _ => LockChange::Retention(Some(self.retention(dice))),
        };
        let (id, bypass) = (Some(ObjectVersion::Id(version.id)), dice.below(3) == 0);
        let name = name(key);
        let changed = self
            .client
            .set_object_lock(&self.bucket, &name, id, change, bypass);
        match changed.await {
            Err(PutError::Refused(MetadataError::VersionLocked)) => {
                self.faults.note("locked version");
            }
            Err(PutError::Refused(error)) => {
                self.history.wrong(format!("changing a lock: {error:?}"));
            }
            _ => {}
        }
    }

    /// Uploads an object in two parts.
    pub(crate) async fn put_parts(&self, key: u64, dice: &mut Dice) {
        let lengths = [*dice.pick(&PARTS), *dice.pick(&PARTS)];
        let content = Content::new(self.number(), lengths.iter().sum());
        let did = Did::Wrote(Some(content.number));
        let sent = self.send_parts(key, content, lengths[0]).await;
        tokio::time::sleep(Duration::from_millis(dice.below(100))).await;
        // Without all parts, there is nothing to complete.
        let Ok((upload, parts)) = sent else { return };
        let attributes = Attributes {
            etag: content.etag(),
            ..Attributes::default()
        };
        let begun = self.history.begin(key, did.clone());
        let completed = self.client.complete_upload(
            &self.bucket,
            name(key),
            upload,
            parts,
            attributes,
            WriteCondition::default(),
        );
        let completed = completed.await;
        if completed.is_ok() {
            self.faults.note("upload in parts");
        }
        self.written(key, content, begun, did, completed);
    }

    async fn send_parts(
        &self,
        key: u64,
        content: Content,
        first: u64,
    ) -> Result<(VersionId, Vec<SelectedPart>), PutError> {
        let new = NewMultipartUpload {
            bucket: &self.bucket,
            key: name(key),
            owner: "steward".to_owned(),
            attributes: Attributes::default(),
            checksum: None,
            tags: Tags::default(),
            lock: self.lock_of(content),
        };
        let upload = self.client.begin_upload(new).await?;
        let bytes = self.contents.of(content);
        let middle = usize::try_from(first).expect("a part fits into memory");
        for (number, part) in [(1, bytes.slice(..middle)), (2, bytes.slice(middle..))] {
            let length = Some(ByteCount::of(&part));
            let sending = self
                .client
                .put_part(&self.bucket, name(key), upload, number, length);
            let mut sending = sending.await?;
            sending.write(part).await?;
            sending
                .finish_part(format!("part {number}"), Vec::new())
                .await?;
        }
        let parts = self.client.parts(ListParts {
            bucket: self.bucket.id,
            key: name(key),
            upload,
            after: 0,
            limit: 10,
        });
        let parts = parts.await.map_err(|_| PutError::NoSuchUpload)?.parts;
        let parts = parts.iter().map(|part| SelectedPart {
            number: part.number,
            born: part.born,
        });
        Ok((upload, parts.collect()))
    }
}
