//! Decides which entries a pack has. That follows from the two versions and the cursor, so any gateway can make any pack,
//! and make it again.

use super::left_out::Omissions;
use super::pack::{Content, Entry, MAX_ENTRIES, PackedObject, PackedPart, record};
use super::prefixed;
use super::refused;
use crate::auth::action::{GET_OBJECT, GET_OBJECT_TAGGING};
use crate::s3::call::Call;
use crate::s3::gate::{Access, Change, Listing, Need, Object, Permit, SeenBucket};
use crate::s3::protocol::error::ToS3;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use messages::metadata::ObjectState;
use messages::metadata::{
    ChangePosition, ChangeScope, ChangedObject, LeftOutObject, LeftOutReason, LookupRange,
    UploadedPart,
};
use s3s::{S3Error, S3Result};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use types::encryption::ObjectEncryption;
use types::{BucketId, ObjectKey, VersionId};

/// A pack ends before an entry that would take it past this. A longer entry has a pack of its own.
const PACK_BYTES: u64 = 16 << 20;
/// The first page of changes is short, since a few large objects fill a pack. Each next one is eight times as long.
const FIRST_PAGE: u32 = 8;
/// More parts than fit into a pack.
const PARTS: u32 = 8;

/// Where a pack begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cursor {
    pub(super) pack: u64,
    after: Option<ChangePosition>,
    /// Inside the next object: the number of the last part that is done, and the offset after it.
    part: Option<(u32, u64)>,
}

/// A version that the caller may list.
pub(super) struct Source<'a> {
    pub(super) call: &'a Call,
    pub(super) names: Permit<Listing>,
    pub(super) version: Arc<SeenBucket>,
    pub(super) base: Option<BucketId>,
    pub(super) omissions: Option<Arc<Omissions>>,
}

pub(super) struct PlannedEntry {
    pub(super) entry: Entry,
    pub(super) record: Bytes,
    /// What its bytes are read from.
    pub(super) read: Option<(Arc<Permit<Object>>, VersionId)>,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) entries: Vec<PlannedEntry>,
    /// Of their records and their bytes.
    pub(super) bytes: u64,
    /// `None`: this is the last pack.
    pub(super) next: Option<Cursor>,
    /// Without the records, whose length differs between sites.
    data_bytes: u64,
    /// How many objects it goes without, and those that are not noted yet.
    left_out: usize,
    unnoted: Vec<LeftOutObject>,
}

impl Plan {
    /// Returns whether the entry has fitted.
    fn add(
        &mut self,
        key: &ObjectKey,
        content: Content,
        read: Option<(Arc<Permit<Object>>, VersionId)>,
    ) -> bool {
        let entry = Entry {
            key: key.clone(),
            content,
        };
        let fits = self.entries.is_empty()
            || self.entries.len() < MAX_ENTRIES && self.data_bytes + entry.length() <= PACK_BYTES;
        if fits {
            let record = record(&entry);
            self.data_bytes += entry.length();
            self.bytes += record.len() as u64 + entry.length();
            self.entries.push(PlannedEntry {
                entry,
                record,
                read,
            });
        }
        fits
    }
}

impl Source<'_> {
    pub(super) async fn plan(&self, from: &Cursor) -> S3Result<Plan> {
        let mut plan = self.fill(from).await?;
        if let Some(omissions) = &self.omissions {
            omissions.note(std::mem::take(&mut plan.unnoted)).await?;
        }
        self.check_keys(plan).await
    }

    async fn fill(&self, from: &Cursor) -> S3Result<Plan> {
        let scope = self
            .omissions
            .as_ref()
            .map(|it| ChangeScope::Export(it.number));
        let (mut plan, mut limit) = (Plan::default(), FIRST_PAGE);
        let mut at = Cursor {
            pack: from.pack + 1,
            ..from.clone()
        };
        loop {
            let page = self
                .names
                .changes((self.base, scope), at.after.clone(), limit)
                .await?;
            for change in page.changes {
                if !self.add(&mut plan, &change, &mut at.part).await? {
                    plan.next = Some(at);
                    return Ok(plan);
                }
                (at.after, at.part) = (Some(change.position), None);
            }
            let Some(next) = page.next else {
                return Ok(plan);
            };
            let room = u32::try_from(MAX_ENTRIES + 1 - plan.entries.len()).unwrap_or(1);
            (at.after, limit) = (Some(next), (8 * limit).min(room).min(1000));
        }
    }

    /// The next entries of one change, and whether they are its last.
    pub(super) async fn entries_of(
        &self,
        change: &ChangedObject,
        part: &mut Option<(u32, u64)>,
    ) -> S3Result<(Vec<PlannedEntry>, bool)> {
        let mut plan = Plan::default();
        let is_all = self.add(&mut plan, change, part).await?;
        Ok((plan.entries, is_all))
    }

    /// Returns whether all of the change has fitted. `part` follows its parts.
    async fn add(
        &self,
        plan: &mut Plan,
        change: &ChangedObject,
        part: &mut Option<(u32, u64)>,
    ) -> S3Result<bool> {
        let key = &change.key;
        let Some(now) = &change.now else {
            return Ok(plan.add(key, Content::Removed, None));
        };
        if let Some(reason) = change.left_out {
            return self.leave_out(plan, change, reason);
        }
        let permit = match self.permit(key, now).await {
            Err(error) if self.omissions.as_ref().is_some_and(|it| it.takes(&error)) => {
                return self.leave_out(plan, change, LeftOutReason::Denied);
            }
            permit => permit.map_err(|error| about(key, error))?,
        };
        let object = PackedObject::of(now);
        if change
            .before
            .as_ref()
            .is_some_and(|before| before.version == now.version)
        {
            return Ok(plan.add(
                key,
                Content::Amended {
                    tags: object.tags,
                    lock: object.lock,
                },
                None,
            ));
        }
        if now
            .attributes
            .erased
            .as_ref()
            .is_some_and(|erasure| erasure.is_whole())
        {
            return Ok(plan.add(key, Content::Erased(object), None));
        }
        if let Some(omissions) = &self.omissions
            && let Some(reason) = omissions.obstacle(&permit, now).await?
        {
            return self.leave_out(plan, change, reason);
        }
        if let Some(ObjectEncryption::Customer(_)) = now.attributes.encryption {
            return Err(about(key, refused(LeftOutReason::ClientKey.to_string())));
        }
        if now.parts == 0 {
            return Ok(plan.add(key, Content::Whole(object), Some((permit, now.version))));
        }
        Self::add_parts(plan, (permit, now.version), &object, part).await
    }

    /// Returns whether there was room for one more. A pack that leaves out everything ends, too.
    fn leave_out(
        &self,
        plan: &mut Plan,
        change: &ChangedObject,
        reason: LeftOutReason,
    ) -> S3Result<bool> {
        let key = change.key.clone();
        if !self.omissions.as_ref().is_some_and(|it| it.may_be_partial) {
            return Err(about(&key, refused(reason.to_string())));
        }
        plan.left_out += 1;
        let fits = plan.left_out <= MAX_ENTRIES;
        if fits && change.left_out.is_none() {
            plan.unnoted.push(LeftOutObject { key, reason });
        }
        Ok(fits)
    }

    async fn add_parts(
        plan: &mut Plan,
        (permit, version): (Arc<Permit<Object>>, VersionId),
        object: &PackedObject,
        part: &mut Option<(u32, u64)>,
    ) -> S3Result<bool> {
        let (key, read) = (permit.key(), Some((Arc::clone(&permit), version)));
        let head = permit
            .head(LookupRange::Nothing)
            .await
            .map_err(ToS3::to_s3)?;
        loop {
            let page = permit
                .parts(&head, part.unwrap_or_default().0, PARTS)
                .await
                .map_err(ToS3::to_s3)?;
            let count = page.parts.len();
            for (at, stored) in (1..).zip(page.parts) {
                let UploadedPart {
                    number,
                    length,
                    etag,
                    checksums,
                    ..
                } = stored;
                let (offset, is_last) =
                    (part.unwrap_or_default().1, at == count && !page.truncated);
                let packed = PackedPart {
                    number,
                    offset,
                    length,
                    etag,
                    checksums,
                    is_first: part.is_none(),
                    is_last,
                };
                if !plan.add(key, Content::Part(object.clone(), packed), read.clone()) {
                    return Ok(false);
                }
                *part = Some((number, offset + length.get()));
            }
            if !page.truncated {
                return Ok(true);
            }
        }
    }

    pub(super) async fn permit(
        &self,
        key: &ObjectKey,
        state: &ObjectState,
    ) -> S3Result<Arc<Permit<Object>>> {
        let access = Access::new(GET_OBJECT, Object::current(key.clone()));
        let permit = self.call.gate.permit_item(&self.version, access).await?;
        if !state.tags.0.is_empty() {
            permit
                .require(GET_OBJECT_TAGGING, &Change::default(), Need::NoDenial)
                .await?;
        }
        Ok(Arc::new(permit))
    }

    /// A named key that is closed would only break the response off, without a reason.
    async fn check_keys(&self, plan: Plan) -> S3Result<Plan> {
        let is_named = |it: &&PlannedEntry| matches!(&it.entry.content, Content::Whole(object) | Content::Part(object, _) if object.has_named_key);
        let permits: Vec<_> = plan
            .entries
            .iter()
            .filter(is_named)
            .filter_map(|it| Some(it.read.clone()?.0))
            .collect();
        let opened = stream::iter(permits).map(|permit| async move {
            match permit.get(LookupRange::All, None).await {
                Ok(_) => Ok(()),
                Err(error) => Err(about(
                    permit.key(),
                    permit.record_closed_key(error.to_s3()).await,
                )),
            }
        });
        opened.buffer_unordered(32).try_collect::<()>().await?;
        Ok(plan)
    }
}

/// Names the object in an error. The caller may list it.
pub(super) fn about(key: &ObjectKey, error: S3Error) -> S3Error {
    prefixed(types::wording::printable(key.as_str()), error)
}
