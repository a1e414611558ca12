//! From items to ranges that can be read: permissions first, then all lookups in one call.
//!
//! To the caller, what it may not read does not exist. Such an object is not looked up, so the time of the answer does not
//! tell whether it exists. The audit has it as refused.

use super::lines::{Item, Wanted};
use crate::auth::action::{GET_OBJECT, GET_OBJECT_VERSION, versioned};
use crate::s3::call::{Call, Resources};
use crate::s3::gate::{
    Access, Gate, Object, Permit, PermittedRange, RangeReader, SeenBucket, Sight, Stamp,
};
use crate::s3::members::{MemberError, MemberPlace, table_key, unless_refused};
use crate::s3::protocol::error::{ToS3, custom_error, is_bucket_changed, range_not_satisfiable};
use crate::s3::protocol::error_message::message;
use client::{GetError, LocatedRange, PlacedRange};
use futures::future::join_all;
use http::StatusCode;
use messages::metadata::{LookupPurpose, LookupRange};
use s3s::{S3Error, S3ErrorCode, S3Result};
use std::collections::HashMap;
use std::sync::Arc;
use types::size::{ByteCount, ByteOffset};
use types::{BucketName, ObjectKey};

/// How often a member is looked up if its shard is replaced meanwhile.
const MAX_ATTEMPTS: usize = 4;
const STAMPS_HEADER: &str = "x-strongroom-stamps";

/// What becomes of a batch with a missing item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MissingItems {
    /// The batch fails.
    Fail,
    /// The answer has an empty entry with a mark.
    Mark,
}

/// An entry of the answer that was not read yet. An item with several ranges has one for each, and they share a file of
/// the tar.
pub(super) struct Entry {
    /// `None`: it continues the file of the entry before it.
    pub(super) begins: Option<FileHead>,
    pub(super) content: Content,
    /// The size of the file, if it ends here.
    pub(super) ends: Option<u64>,
}

pub(super) struct FileHead {
    pub(super) name: String,
    pub(super) size: u64,
    pub(super) stamp: Option<String>,
}

/// At least one range.
type Found = S3Result<(Vec<LocatedRange>, Option<Stamp>)>;

/// What an entry holds.
pub(super) enum Content {
    Data(LocatedRange),
    /// Nothing: the status and the code that a GET of the item would have.
    Missing(StatusCode, String),
}

/// Finds the items of one request.
pub(super) struct Planner {
    pub(super) gate: Gate,
    pub(super) ranges: RangeReader,
    pub(super) resources: Arc<Resources>,
    /// The bucket of items that name none.
    bucket: BucketName,
    missing: MissingItems,
    wants_stamps: bool,
    /// The buckets that were looked for.
    buckets: tokio::sync::Mutex<HashMap<BucketName, Sight>>,
}

/// Where the bucket of an item may come from.
#[derive(Clone, Copy)]
enum BucketSource {
    /// As the gateway saw it last. The lookup of the item confirms it.
    Memory,
    /// From a call during this request.
    Call,
}

/// An item that the caller may read.
struct Target<'i> {
    item: &'i Item,
    permit: Permit<Object>,
    bucket: Arc<SeenBucket>,
    /// Where the item is, if it is a member and its place is known.
    place: Option<MemberPlace>,
    stamp: Option<Stamp>,
}

impl Planner {
    pub(super) fn new(call: &Call, missing: MissingItems) -> S3Result<Self> {
        Ok(Self {
            gate: call.gate.clone(),
            ranges: call.gate.range_reader(),
            resources: Arc::clone(&call.resources),
            bucket: call.request.bucket()?,
            missing,
            wants_stamps: call.request.header(STAMPS_HEADER)?.is_some(),
            buckets: tokio::sync::Mutex::default(),
        })
    }

    /// Finds items. The entries are in the same order.
    ///
    /// # Errors
    /// An item is missing and missing items fail the batch, or the cluster does not answer.
    pub(super) async fn plan(&self, items: &[Item]) -> S3Result<Vec<Entry>> {
        let mut found = self
            .find(items.iter().collect(), BucketSource::Memory)
            .await;
        let is_outdated = |found: &Found| found.as_ref().is_err_and(is_bucket_changed);
        let outdated = items.iter().zip(&found).filter(|(_, it)| is_outdated(it));
        let outdated: Vec<_> = outdated.map(|(item, _)| item).collect();
        if !outdated.is_empty() {
            let again = Box::pin(self.find(outdated, BucketSource::Call)).await;
            for (found, again) in found.iter_mut().filter(|it| is_outdated(it)).zip(again) {
                *found = again;
            }
        }
        let mut entries = Vec::with_capacity(items.len());
        for (item, found) in items.iter().zip(found) {
            self.add_entries(item, found, &mut entries)?;
        }
        Ok(entries)
    }

    /// Finds where a range of each item's object is. `None`: the item is missing.
    ///
    /// # Errors
    /// As for [`Self::plan`].
    pub(super) async fn place(
        &self,
        items: &[(Item, LookupRange)],
    ) -> S3Result<Vec<Option<PlacedRange>>> {
        let targets = items
            .iter()
            .map(|(it, _)| self.target(it, BucketSource::Call));
        let targets = join_all(targets.collect::<Vec<_>>()).await;
        let ranges = targets
            .iter()
            .zip(items)
            .filter_map(|(target, (_, range))| {
                Some(PermittedRange {
                    permit: &target.as_ref().ok()?.permit,
                    range: *range,
                    with_fillers: true,
                    purpose: LookupPurpose::Places,
                })
            });
        let ranges: Vec<_> = ranges.collect();
        let mut placed = self.ranges.place(&ranges).await.into_iter();
        let mut answers = Vec::with_capacity(items.len());
        for (target, (item, _)) in targets.into_iter().zip(items) {
            let error = match target {
                Ok(target) => match placed.next().expect("there is an answer to each lookup") {
                    Ok(it) if item.accepts(it.version, &it.etag, &it.former_etags) => {
                        answers.push(Some(it));
                        continue;
                    }
                    Ok(_) => {
                        let error = S3ErrorCode::PreconditionFailed.into();
                        target.permit.record_failure(error).await
                    }
                    Err(error) => refusal(item, error),
                },
                Err(error) => error,
            };
            self.mark(item, error)?;
            answers.push(None);
        }
        Ok(answers)
    }

    /// Decides items and looks them up. The answers are in the same order.
    async fn find(&self, items: Vec<&Item>, source: BucketSource) -> Vec<Found> {
        let targets = items.into_iter().map(|item| self.target(item, source));
        let targets = join_all(targets.collect::<Vec<_>>()).await;
        let ranges = targets.iter().flatten().filter_map(|target| {
            Some(PermittedRange {
                permit: &target.permit,
                range: target.range()?,
                with_fillers: target.item.wants_fillers(),
                purpose: target.item.purpose(),
            })
        });
        let ranges: Vec<_> = ranges.collect();
        let mut located = self.ranges.locate(&ranges).await.into_iter();
        let answers = targets.into_iter().map(|target| {
            let answer = target
                .as_ref()
                .ok()
                .and_then(Target::range)
                .and_then(|_| located.next());
            async move {
                let target = target?;
                match self
                    .check(&target, answer)
                    .await
                    .and_then(|it| pieces(target.item, it))
                {
                    Err(error) => {
                        let error = target.permit.confirmed_error(error).await;
                        Err(target.permit.record_failure(error).await)
                    }
                    Ok(located) => Ok((located, target.stamp)),
                }
            }
        });
        join_all(answers.collect::<Vec<_>>()).await
    }

    /// Decides an item.
    async fn target<'i>(&self, item: &'i Item, source: BucketSource) -> S3Result<Target<'i>> {
        let name = item.bucket.as_ref().unwrap_or(&self.bucket);
        let bucket = match self.look_for(name, source).await? {
            Sight::Seen(bucket) => bucket,
            Sight::Hidden => return Err(self.gate.refuse_hidden(name, item.key.as_str()).await),
            Sight::Nothing => return Err(S3ErrorCode::NoSuchBucket.into()),
        };
        let object = Object {
            key: item.key.clone(),
            version: item.version,
        };
        let access = Access::new(
            versioned(GET_OBJECT, GET_OBJECT_VERSION, item.version),
            object,
        );
        let permit = self
            .gate
            .permit_item(&bucket, access)
            .await
            .map_err(|error| match error.code() {
                S3ErrorCode::AccessDenied => absent(item),
                _ => error,
            })?;
        if !item.accepts_identity(permit.bucket().dataset_identity()) {
            // Whether a recalled bucket still has its identity is not known yet.
            let error = permit.confirmed_error(S3ErrorCode::NoSuchBucket.into());
            return Err(error.await);
        }
        let place = match &item.wanted {
            Wanted::Member(member) => self.resources.shards.known(&permit, member),
            Wanted::Range(_) => None,
        };
        let stamp = match self.wants_stamps && item.version.is_none() {
            true => permit.stamp().await,
            false => None,
        };
        Ok(Target {
            item,
            permit,
            bucket,
            place,
            stamp,
        })
    }

    /// Decides the table beside a shard. `None`: there is none for this item, or the caller may not read it.
    async fn table(&self, target: &Target<'_>) -> S3Result<Option<Permit<Object>>> {
        let key = ObjectKey::try_from(table_key(target.item.key.as_str()));
        // A table is that of the current version.
        let (Ok(key), None) = (key, target.item.version) else {
            return Ok(None);
        };
        let table = Object { key, version: None };
        // Most shards without a table never had one. The audit gets no failed read for them.
        if unless_refused(self.gate.has_object(&target.bucket, &table).await)? != Some(true) {
            return Ok(None);
        }
        let access = Access::new(GET_OBJECT, table);
        unless_refused(self.gate.permit_item(&target.bucket, access).await)
    }

    async fn look_for(&self, name: &BucketName, source: BucketSource) -> S3Result<Sight> {
        let mut buckets = self.buckets.lock().await;
        let recalled = match (buckets.get(name), source) {
            (Some(Sight::Seen(known)), BucketSource::Call) if known.is_recalled() => None,
            (Some(known), _) => return Ok(known.clone()),
            (None, BucketSource::Memory) => Box::pin(self.gate.recall(name)).await,
            (None, BucketSource::Call) => None,
        };
        let found = match recalled {
            Some(recalled) => Sight::Seen(recalled),
            None => Box::pin(self.gate.look_for(name)).await?,
        };
        buckets.insert(name.clone(), found.clone());
        Ok(found)
    }

    /// Checks the answer to a lookup. Members whose shard is not indexed, or was replaced, are looked up here.
    async fn check(
        &self,
        target: &Target<'_>,
        answer: Option<Result<LocatedRange, GetError>>,
    ) -> Result<LocatedRange, S3Error> {
        let item = target.item;
        let located = match (answer, &item.wanted) {
            // The shard is shorter than the one that was indexed.
            (Some(Err(GetError::RangeNotSatisfiable { .. })), Wanted::Member(_)) => None,
            (Some(answer), _) => Some(answer.map_err(|error| refusal(item, error))?),
            (None, _) => None,
        };
        match (&item.wanted, located) {
            (Wanted::Range(wanted), Some(located)) => check_empty_range(*wanted, located),
            (Wanted::Member(member), located) => match (target.place, located) {
                (Some(place), Some(located)) if place.version == located.version => {
                    place.range.map(|_| located).map_err(member_refusal)
                }
                (place, _) => {
                    let outdated = place.map(|place| place.version);
                    Box::pin(self.find_member(target, member, outdated)).await
                }
            },
            (Wanted::Range(_), None) => Err(S3ErrorCode::InternalError.into()),
        }
    }

    async fn find_member(
        &self,
        target: &Target<'_>,
        member: &str,
        mut outdated: Option<types::VersionId>,
    ) -> Result<LocatedRange, S3Error> {
        for _ in 0..MAX_ATTEMPTS {
            let (shards, table) = (&self.resources.shards, self.table(target));
            let place = shards.find(&target.permit, table, member, outdated).await;
            let place = place.map_err(|error| match error.code() {
                S3ErrorCode::NoSuchKey
                | S3ErrorCode::NoSuchVersion
                | S3ErrorCode::MethodNotAllowed => absent(target.item),
                _ => error,
            })?;
            let found = place.range;
            let wanted = PermittedRange {
                permit: &target.permit,
                range: found.map_or(LookupRange::Nothing, lookup_range),
                with_fillers: false,
                purpose: LookupPurpose::Read,
            };
            let located = self.ranges.locate(&[wanted]).await.pop();
            match located.expect("there is an answer to each lookup") {
                Ok(located) if located.version == place.version => {
                    return found.map(|_| located).map_err(member_refusal);
                }
                Ok(_) | Err(GetError::RangeNotSatisfiable { .. }) => {
                    outdated = Some(place.version);
                }
                Err(error) => return Err(refusal(target.item, error)),
            }
        }
        Err(S3ErrorCode::SlowDown.into())
    }

    fn add_entries(&self, item: &Item, found: Found, entries: &mut Vec<Entry>) -> S3Result<()> {
        let result = if found.is_ok() { "found" } else { "missing" };
        metrics::counter!("strongroom_gateway_batch_items_total", "result" => result).increment(1);
        let head = |size, stamp| {
            let name = item.name().to_owned();
            Some(FileHead { name, size, stamp })
        };
        match found {
            Ok((pieces, stamp)) => {
                let (size, last) = (
                    pieces.iter().map(LocatedRange::length).sum(),
                    pieces.len() - 1,
                );
                let stamp = stamp.map(|it| it.with_key(pieces[0].named_key.as_deref()));
                let mut head = head(size, stamp);
                entries.extend(pieces.into_iter().enumerate().map(|(at, piece)| Entry {
                    begins: head.take(),
                    content: Content::Data(piece),
                    ends: (at == last).then_some(size),
                }));
            }
            Err(error) => entries.push(Entry {
                content: self.mark(item, error)?,
                begins: head(0, None),
                ends: Some(0),
            }),
        }
        Ok(())
    }

    /// What stands for a missing item, unless its error fails the request.
    fn mark(&self, item: &Item, error: S3Error) -> S3Result<Content> {
        let status = error
            .status_code()
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        if !status.is_client_error() {
            return Err(error);
        }
        if self.missing == MissingItems::Fail {
            return Err(failure(item, &error, status));
        }
        Ok(Content::Missing(status, error.code().as_str().to_owned()))
    }
}

impl Target<'_> {
    /// What to look up. `None`: the shard has to be indexed first.
    fn range(&self) -> Option<LookupRange> {
        Some(match &self.item.wanted {
            Wanted::Range(LookupRange::Range(_, ByteCount::ZERO)) => LookupRange::Nothing,
            Wanted::Range(range) => *range,
            // If there is no such member, the version still has to be checked.
            Wanted::Member(_) => self.place?.range.map_or(LookupRange::Nothing, lookup_range),
        })
    }
}

/// The range of a member.
fn lookup_range((first, length): (u64, u64)) -> LookupRange {
    match length {
        0 => LookupRange::Nothing,
        _ => LookupRange::Range(ByteOffset::new(first), ByteCount::new(length)),
    }
}

/// The ranges of an item, if its object is the one that is meant.
fn pieces(item: &Item, located: LocatedRange) -> S3Result<Vec<LocatedRange>> {
    if !item.accepts(located.version, &located.etag, &located.former_etags) {
        return Err(S3ErrorCode::PreconditionFailed.into());
    }
    if item.pieces.is_empty() {
        return Ok(vec![located]);
    }
    let piece = |range| located.piece(range, item.wants_fillers());
    let pieces: Result<_, _> = item.pieces.iter().map(piece).collect();
    pieces.map_err(|error| refusal(item, error))
}

/// An empty range must begin in the object or at its end.
fn check_empty_range(wanted: LookupRange, located: LocatedRange) -> Result<LocatedRange, S3Error> {
    match wanted {
        LookupRange::Range(first, ByteCount::ZERO) if first.get() > located.object_length.get() => {
            Err(range_not_satisfiable(located.object_length))
        }
        _ => Ok(located),
    }
}

/// The answer for an object that does not exist, or that the caller may not read.
fn absent(item: &Item) -> S3Error {
    match item.version {
        Some(_) => S3ErrorCode::NoSuchVersion.into(),
        None => S3ErrorCode::NoSuchKey.into(),
    }
}

fn member_refusal(error: MemberError) -> S3Error {
    match error {
        MemberError::Absent => {
            let text = "The object has no member with this name, or it is no tar.";
            custom_error(StatusCode::NOT_FOUND, "NoSuchMember", text)
        }
        MemberError::Unreadable(reason) => custom_error(
            StatusCode::BAD_REQUEST,
            "UnreadableMember",
            reason.to_string(),
        ),
    }
}

/// The answer for an object that the caller may read, and whose lookup has failed.
fn refusal(item: &Item, error: GetError) -> S3Error {
    match error {
        GetError::NoSuchObject | GetError::NoSuchVersion | GetError::DeleteMarker { .. } => {
            absent(item)
        }
        error => error.to_s3(),
    }
}

/// The error for a batch that fails because of an item.
fn failure(item: &Item, error: &S3Error, status: StatusCode) -> S3Error {
    let text = match error.code() {
        S3ErrorCode::NoSuchBucket => "The specified bucket does not exist.",
        S3ErrorCode::NoSuchKey => "The specified key does not exist.",
        S3ErrorCode::NoSuchVersion => "The specified version does not exist.",
        S3ErrorCode::InvalidRange => "The requested range is not satisfiable.",
        S3ErrorCode::PreconditionFailed => "The object has another ETag or pin.",
        _ => message(error),
    };
    let (line, key) = (item.line, item.key.as_str());
    let text = match &item.wanted {
        Wanted::Member(member) => format!("{text} Line {line}, key {key}, member {member}"),
        Wanted::Range(_) => format!("{text} Line {line}, key {key}"),
    };
    let mut failure = S3Error::with_message(error.code().clone(), text);
    failure.set_status_code(status);
    failure
}
