//! From items to ranges that can be read: permissions first, then all lookups in one call.
//!
//! To the caller, what it may not read does not exist, in bytes and as far as possible in time. So such an object is
//! looked up like any other, without its keys, and the answer is the one for a missing object.

use super::lines::{Item, Wanted};
use super::members::{MemberError, ShardIndex, ShardName};
use crate::auth::caller::Requester;
use crate::s3::Adapter;
use crate::s3::access::BucketReader;
use crate::s3::error::{ToS3, custom_error, range_not_satisfiable};
use crate::s3::version::version_in;
use crate::xml;
use client::{Client, GetError, LocatedRange, WantedRange};
use futures::future::{join_all, try_join_all};
use http::{Extensions, StatusCode};
use s3s::{S3Error, S3ErrorCode, S3Result};
use std::collections::HashMap;
use std::sync::Arc;
use types::BucketName;
use types::size::{ByteCount, ByteOffset};
use types::wire::metadata::{LookupRange, ObjectVersion};

/// How often a member is looked up if its shard is replaced meanwhile.
const MAX_ATTEMPTS: usize = 4;

/// What becomes of a batch with a missing item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MissingItems {
    /// The batch fails.
    Fail,
    /// The answer has an empty entry with a mark.
    Mark,
}

/// An entry of the answer that was not read yet.
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) content: Content,
}

/// What an entry holds.
pub(super) enum Content {
    Data(LocatedRange),
    /// Nothing: the status and the code that a GET of the item would have.
    Missing(StatusCode, String),
}

/// Finds the items of one request.
pub(super) struct Planner {
    adapter: Adapter,
    /// The extensions of the request.
    request: Extensions,
    requester: Requester,
    /// The bucket of items that name none.
    bucket: BucketName,
    missing: MissingItems,
    /// The buckets that were resolved. `None`: it does not exist for the caller.
    buckets: tokio::sync::Mutex<HashMap<BucketName, Option<Arc<BucketReader>>>>,
}

/// An item in a bucket that the caller sees.
struct Target<'i> {
    item: &'i Item,
    reader: Arc<BucketReader>,
    version: Option<ObjectVersion>,
    may_read: bool,
    /// The index of the shard, if the item is a member and an index is known.
    index: Option<Arc<ShardIndex>>,
}

impl Planner {
    pub(super) fn new(
        adapter: Adapter,
        request: Extensions,
        requester: Requester,
        bucket: BucketName,
        missing: MissingItems,
    ) -> Self {
        Self {
            adapter,
            request,
            requester,
            bucket,
            missing,
            buckets: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn client(&self) -> &Client {
        &self.adapter.client
    }

    /// Finds items. The entries are in the same order.
    ///
    /// # Errors
    /// An item is missing and missing items fail the batch, or the cluster does not answer.
    pub(super) async fn plan(&self, items: &[Item]) -> S3Result<Vec<Entry>> {
        let mut targets = Vec::with_capacity(items.len());
        for item in items {
            targets.push(self.target(item).await?);
        }
        let permissions = targets.iter_mut().flatten().map(async |target| {
            let (key, version) = (&target.item.key, target.item.version);
            let allowed = self
                .adapter
                .may_read(&self.request, &target.reader, key, version);
            target.may_read = allowed.await?;
            Ok::<_, S3Error>(())
        });
        try_join_all(permissions).await?;
        let found = self.locate(&targets).await;
        let entries = items.iter().zip(found);
        entries
            .map(|(item, found)| self.entry(item, found))
            .collect()
    }

    /// `Err` in it: the item does not exist, whatever the caller may read.
    async fn target<'i>(&self, item: &'i Item) -> S3Result<Result<Target<'i>, S3Error>> {
        let name = item.bucket.as_ref().unwrap_or(&self.bucket);
        let mut buckets = self.buckets.lock().await;
        let reader = match buckets.get(name) {
            Some(known) => known.clone(),
            None => {
                let found = self.adapter.bucket_reader(&self.requester, name).await?;
                let found = found.map(Arc::new);
                buckets.insert(name.clone(), found.clone());
                found
            }
        };
        let Some(reader) = reader else {
            return Ok(Err(S3ErrorCode::NoSuchBucket.into()));
        };
        let version = match version_in(&reader.bucket, item.version) {
            Ok(version) => version,
            Err(_) => return Ok(Err(absent(item))),
        };
        let mut target = Target {
            item,
            reader,
            version,
            may_read: false,
            index: None,
        };
        if let Wanted::Member(_) = item.wanted {
            target.index = self.adapter.batches.shards.known(&target.shard());
        }
        Ok(Ok(target))
    }

    async fn locate(
        &self,
        targets: &[Result<Target<'_>, S3Error>],
    ) -> Vec<Result<LocatedRange, S3Error>> {
        let client = &self.adapter.client;
        let ranges = targets.iter().flatten().filter_map(Target::range);
        let ranges: Vec<WantedRange<'_>> = ranges.collect();
        let mut located = client.locate(&ranges).await.into_iter();
        let answers = targets.iter().map(|target| {
            let answer = match target {
                Ok(target) if target.range().is_some() => located.next(),
                _ => None,
            };
            async move {
                match target {
                    Ok(target) => self.check(target, answer).await,
                    Err(missing) => Err(copy_of(missing)),
                }
            }
        });
        join_all(answers.collect::<Vec<_>>()).await
    }

    /// Checks the answer to a lookup. Members whose shard is not indexed, or was replaced, are looked up here.
    async fn check(
        &self,
        target: &Target<'_>,
        answer: Option<Result<LocatedRange, GetError>>,
    ) -> Result<LocatedRange, S3Error> {
        let item = target.item;
        if !target.may_read {
            return Err(absent(item));
        }
        let located = match (answer, &item.wanted) {
            // The shard is shorter than the one that was indexed.
            (Some(Err(GetError::RangeNotSatisfiable { .. })), Wanted::Member(_)) => None,
            (Some(answer), _) => Some(answer.map_err(|error| refusal(item, error))?),
            (None, _) => None,
        };
        match (&item.wanted, located) {
            (Wanted::Range(wanted), Some(located)) => check_empty_range(*wanted, located),
            (Wanted::Member(member), located) => {
                let index = target.index.as_ref();
                match (index, located) {
                    (Some(index), Some(located)) if index.version == located.version => {
                        let found = index.member(member).map(|_| located);
                        found.map_err(member_refusal)
                    }
                    (index, _) => {
                        let outdated = index.map(|index| index.version);
                        self.find_member(target, member, outdated).await
                    }
                }
            }
            (Wanted::Range(_), None) => Err(S3ErrorCode::InternalError.into()),
        }
    }

    async fn find_member(
        &self,
        target: &Target<'_>,
        member: &str,
        mut outdated: Option<types::VersionId>,
    ) -> Result<LocatedRange, S3Error> {
        let (client, bucket) = (&self.adapter.client, &target.reader.bucket);
        let shard = target.shard();
        for _ in 0..MAX_ATTEMPTS {
            let indexes = &self.adapter.batches.shards;
            let index = indexes.renewed(client, bucket, &shard, outdated).await;
            let index = index.map_err(|error| match error.code() {
                S3ErrorCode::NoSuchKey
                | S3ErrorCode::NoSuchVersion
                | S3ErrorCode::MethodNotAllowed => absent(target.item),
                _ => error,
            })?;
            let found = index.member(member);
            let wanted = target.wanted_range(found.map_or(LookupRange::Nothing, lookup_range));
            let located = client.locate(&[wanted]).await.pop();
            match located.expect("there is an answer to each lookup") {
                Ok(located) if located.version == index.version => {
                    return found.map(|_| located).map_err(member_refusal);
                }
                Ok(_) | Err(GetError::RangeNotSatisfiable { .. }) => {
                    outdated = Some(index.version);
                }
                Err(error) => return Err(refusal(target.item, error)),
            }
        }
        Err(S3ErrorCode::SlowDown.into())
    }

    fn entry(&self, item: &Item, found: Result<LocatedRange, S3Error>) -> S3Result<Entry> {
        let result = if found.is_ok() { "found" } else { "missing" };
        metrics::counter!("strongroom_gateway_batch_items_total", "result" => result).increment(1);
        let content = match found {
            Ok(located) => Content::Data(located),
            Err(error) => {
                let status = error
                    .status_code()
                    .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                if !status.is_client_error() {
                    return Err(error);
                }
                if self.missing == MissingItems::Fail {
                    return Err(failure(item, &error, status));
                }
                Content::Missing(status, error.code().as_str().to_owned())
            }
        };
        Ok(Entry {
            name: item.name().to_owned(),
            content,
        })
    }
}

impl Target<'_> {
    fn shard(&self) -> ShardName {
        ShardName {
            bucket: self.reader.bucket.id,
            key: self.item.key.clone(),
            version: self.version,
        }
    }

    /// What to look up. `None`: the shard has to be indexed first.
    fn range(&self) -> Option<WantedRange<'_>> {
        let range = match &self.item.wanted {
            _ if !self.may_read => LookupRange::Nothing,
            Wanted::Range(LookupRange::Range(_, ByteCount::ZERO)) => LookupRange::Nothing,
            Wanted::Range(range) => *range,
            // If there is no such member, the version still has to be checked.
            Wanted::Member(member) => {
                let member = self.index.as_ref()?.member(member);
                member.map_or(LookupRange::Nothing, lookup_range)
            }
        };
        Some(self.wanted_range(range))
    }

    fn wanted_range(&self, range: LookupRange) -> WantedRange<'_> {
        WantedRange {
            bucket: &self.reader.bucket,
            key: self.item.key.clone(),
            version: self.version,
            range,
        }
    }
}

/// The range of a member.
fn lookup_range((first, length): (u64, u64)) -> LookupRange {
    match length {
        0 => LookupRange::Nothing,
        _ => LookupRange::Range(ByteOffset::new(first), ByteCount::new(length)),
    }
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

/// An error as the same one again, without its headers.
fn copy_of(error: &S3Error) -> S3Error {
    S3Error::new(error.code().clone())
}

/// The error for a batch that fails because of an item.
fn failure(item: &Item, error: &S3Error, status: StatusCode) -> S3Error {
    let text = match error.code() {
        S3ErrorCode::NoSuchBucket => "The specified bucket does not exist.",
        S3ErrorCode::NoSuchKey => "The specified key does not exist.",
        S3ErrorCode::NoSuchVersion => "The specified version does not exist.",
        S3ErrorCode::InvalidRange => "The requested range is not satisfiable.",
        _ => error.message().unwrap_or("The item cannot be read."),
    };
    let (line, key) = (item.line, item.key.as_str());
    let text = xml::mask_control_characters(match &item.wanted {
        Wanted::Member(member) => format!("{text} Line {line}, key {key}, member {member}"),
        Wanted::Range(_) => format!("{text} Line {line}, key {key}"),
    });
    let mut failure = S3Error::with_message(error.code().clone(), text);
    failure.set_status_code(status);
    failure
}
