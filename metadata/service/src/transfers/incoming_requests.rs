//! What other sites ask this one to erase. The objects decide whether a request is open, not a note that somebody has
//! followed it.

use super::named_records::{NamedRecord, NamedRecords};
use super::{REQUESTS_AT_ONCE, Transfers};
use crate::side_by_side::side_by_side;
use messages::destruction::DestructionTarget;
use messages::letters::{ErasureAnswer, ErasureRequest};
use messages::metadata::{MetadataError, WallTime};
use messages::records::{MAX_RECORD_VERSIONS, RecordState};
use messages::sites::RequestedErasure;
use metadata_state::queries::erasure::record_versions::record_versions;
use metadata_state::queries::erasure::{has_objects_under, heads_of};
use metadata_state::queries::transfers::site_of;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ERASURE_OUTCOMES, HeadRow, MIRRORS, RECEIVED, SiteSecret};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::id::{BucketId, ErasureRequestId, VersionId};
use types::{ClusterId, codec};

/// What is sealed. Fields are only added.
#[derive(Serialize, Deserialize)]
pub(super) struct IncomingRequest {
    pub(super) from: ClusterId,
    pub(super) id: ErasureRequestId,
    /// It goes when there is an answer.
    pub(super) request: Option<ErasureRequest>,
    pub(super) answer: Option<ErasureAnswer>,
    /// When the other site signed the mail that brought it, in seconds since 1970.
    pub(super) signed: u64,
    /// The last destruction here that was done when the request came.
    after: u64,
    /// The versions that had the record then. Their copies may outlast them.
    pub(super) versions: Vec<VersionId>,
}

/// The versions under a record's key that have it, each with the last destruction that has rewritten it.
type Held = Vec<(VersionId, Option<u64>)>;

impl IncomingRequest {
    /// The last erasure here that may have followed it.
    fn erasure<'n>(&self, bucket: BucketId, named: &'n NamedRecords) -> Option<NamedRecord<'n>> {
        let request = self.request.as_ref()?;
        named
            .taking(bucket, (&request.key, request.member.as_ref()), self.after)
            .pop()
    }
}

enum RequestState {
    /// A destruction has to name these versions. None: it has to name the folder.
    Open(Vec<VersionId>),
    /// A destruction or a transfer is under way.
    Undecided,
    /// The key does not have the record.
    Gone,
    Answered,
}

impl Transfers {
    pub(super) async fn incoming_requests(
        &self,
        bucket: BucketId,
    ) -> Result<Vec<IncomingRequest>, MetadataError> {
        let all = self
            .site_secrets(SiteSecret::group(SiteSecret::INCOMING, bucket.get()))
            .await?;
        Ok(all.into_iter().map(|it| it.2).collect())
    }

    /// Returns whether it is new.
    pub(super) async fn note_request(
        &self,
        bucket: BucketId,
        from: ClusterId,
        signed: u64,
        request: ErasureRequest,
    ) -> Result<bool, MetadataError> {
        let name = SiteSecret::request(SiteSecret::INCOMING, bucket.get(), request.id);
        if self.site_secret(&name).await?.is_some() {
            return Ok(false);
        }
        let mut versions = Vec::from_iter(
            self.versions_with(bucket, &request)
                .await?
                .into_iter()
                .map(|it| it.0),
        );
        versions.extend(self.gone_versions_with(bucket, &request).await?);
        let incoming = IncomingRequest {
            from,
            id: request.id,
            signed,
            versions,
            after: self.last_ended_destruction().await?,
            request: Some(request),
            answer: None,
        };
        self.add_site_secret(&name, &incoming).await.map(|()| true)
    }

    /// Stores the answers that follow from the objects, for some requests from an id on. Returns those requests, and the next
    /// id. `is_declined` answers the open ones.
    pub(super) async fn answer_requests(
        &self,
        bucket: BucketId,
        first: Option<ErasureRequestId>,
        is_declined: bool,
    ) -> Result<(Vec<IncomingRequest>, Option<ErasureRequestId>), MetadataError> {
        let (rows, next) = self
            .requests_from::<IncomingRequest>(SiteSecret::INCOMING, bucket, first)
            .await?;
        let (stored, mut all): (Vec<_>, Vec<_>) = rows
            .into_iter()
            .map(|(name, was, it)| ((name, was), it))
            .unzip();
        if all.iter().all(|it| it.answer.is_some()) {
            return Ok((all, next));
        }
        let (states, named) = self.states_of(bucket, &all).await?;
        let (mut onward, mut answered) = (BTreeMap::new(), Vec::new());
        for ((incoming, state), row) in all.iter_mut().zip(states).zip(stored) {
            let answer = match state {
                RequestState::Gone => {
                    self.answer_for_all(
                        bucket,
                        incoming,
                        incoming.erasure(bucket, &named),
                        &mut onward,
                    )
                    .await?
                }
                RequestState::Open(_) => None,
                RequestState::Undecided | RequestState::Answered => continue,
            };
            if let answer @ Some(_) = answer.or(is_declined.then_some(ErasureAnswer::Declined)) {
                (incoming.answer, incoming.request, incoming.versions) = (answer, None, Vec::new());
                answered.push((row, codec::encode(incoming)));
            }
        }
        side_by_side(&answered, |((name, was), now)| {
            self.set_site_secret(name, Some(was.clone()), Some(now))
        })
        .await?;
        Ok((all, next))
    }

    /// The first requests about a bucket that wait for the operators, and how many more may wait.
    pub(super) async fn open_requests(
        &self,
        bucket: BucketId,
    ) -> Result<(Vec<RequestedErasure>, usize), MetadataError> {
        let mut all = self.incoming_requests(bucket).await?;
        all.retain(|it| it.answer.is_none());
        let mut more = 0;
        if all.len() > REQUESTS_AT_ONCE {
            let named = self.named_records().await?;
            all.sort_by_cached_key(|it| it.erasure(bucket, &named).is_some());
            more = all
                .drain(REQUESTS_AT_ONCE..)
                .filter(|it| it.erasure(bucket, &named).is_none())
                .count();
        }
        Ok((self.open_among(bucket, all).await?, more))
    }

    /// As the call `requested_erasures`.
    pub(crate) async fn open_requests_from(
        &self,
        bucket: BucketId,
        first: Option<ErasureRequestId>,
    ) -> Result<(Vec<RequestedErasure>, Option<ErasureRequestId>), MetadataError> {
        let (rows, next) = self
            .requests_from(SiteSecret::INCOMING, bucket, first)
            .await?;
        let all = rows.into_iter().map(|it| it.2).collect();
        Ok((self.open_among(bucket, all).await?, next))
    }

    async fn open_among(
        &self,
        bucket: BucketId,
        all: Vec<IncomingRequest>,
    ) -> Result<Vec<RequestedErasure>, MetadataError> {
        if all.is_empty() {
            return Ok(Vec::new());
        }
        let (states, _) = self.states_of(bucket, &all).await?;
        let name = self.core.bucket_row(bucket).await?.bucket.name.clone();
        let mut open = BTreeSet::new();
        for (incoming, state) in all.into_iter().zip(states) {
            if let (
                RequestState::Open(versions),
                Some(ErasureRequest {
                    key,
                    member,
                    destruction,
                    ..
                }),
            ) = (state, incoming.request)
            {
                open.insert((
                    incoming.from,
                    destruction,
                    DestructionTarget::Record {
                        bucket,
                        name: name.clone(),
                        key,
                        member,
                        versions,
                    },
                ));
            }
        }
        self.core
            .read(move |store| {
                let requested = |(from, destruction, target): (ClusterId, _, _)| {
                    let site =
                        site_of(store, from)?.map_or_else(|| from.to_string(), |site| site.name);
                    Ok(RequestedErasure {
                        site,
                        target,
                        destruction,
                        after: 0,
                    })
                };
                open.into_iter().map(requested).collect()
            })
            .await
    }

    async fn states_of(
        &self,
        bucket: BucketId,
        all: &[IncomingRequest],
    ) -> Result<(Vec<RequestState>, NamedRecords), MetadataError> {
        // The objects are read first. If they are gone, the destruction that took them is among the next.
        let held = side_by_side(all, |it| async move {
            Ok((
                it,
                match &it.request {
                    Some(request) => self.versions_with(bucket, request).await?,
                    None => Held::new(),
                },
            ))
        })
        .await?;
        let named = self.named_records().await?;
        let states = side_by_side(&held, |(it, held)| {
            self.state_of(bucket, it, held.clone(), &named)
        })
        .await?;
        Ok((states, named))
    }

    async fn state_of(
        &self,
        bucket: BucketId,
        incoming: &IncomingRequest,
        mut held: Held,
        named: &NamedRecords,
    ) -> Result<RequestState, MetadataError> {
        let Some(request) = &incoming.request else {
            return Ok(RequestState::Answered);
        };
        let last = incoming.erasure(bucket, named);
        if let Some(running) = last.filter(|it| !it.is_done)
            && (running.has_deleted
                || held
                    .iter()
                    .all(|(id, _)| running.named.target.versions().contains(id)))
        {
            return Ok(RequestState::Undecided);
        }
        if request.key.is_folder() && request.record.length == 0 {
            // The other site cannot name the keys that only this one still has.
            let before = request
                .before
                .unwrap_or(WallTime(incoming.signed.saturating_mul(1000)));
            let folder = (bucket, request.key.clone());
            if self
                .core
                .read(move |store| has_objects_under(store, &folder, before))
                .await?
            {
                return Ok(RequestState::Open(Vec::new()));
            }
        }
        let (at, key) = (last.map(|it| it.at), request.key.clone());
        let taken = last.map_or(&[][..], |it| it.named.target.versions());
        let (noted, under_way) = ([&incoming.versions[..], taken].concat(), request.under_way);
        let from = incoming.from;
        let (is_clean, is_receiving, copied) = self
            .core
            .read(move |store| {
                let outcome = at.map(|at| ERASURE_OUTCOMES.get(store, &at)).transpose()?;
                let known = record_versions(store, &(bucket, key), &noted)?.into_iter();
                let gone = known.filter(|it| matches!(it.state, RecordState::Gone { .. }));
                let copied = gone.map(|it| it.version).filter(|id| noted.contains(id));
                Ok((
                    outcome.flatten().is_some_and(|it| it.remaining == 0),
                    may_receive(store, bucket, from, under_way)?,
                    copied.collect::<Vec<_>>(),
                ))
            })
            .await?;
        let is_settled = |id: &VersionId| is_clean && taken.contains(id);
        if request.member.is_some() && request.record.ranges.is_empty() {
            // Nobody there has looked for the member, so only the search here can tell that it is gone.
            let is_rewritten = |by: Option<u64>| is_clean && by == at.map(|at| at.0);
            held.retain(|(id, by)| !is_settled(id) && !is_rewritten(*by));
        }
        let copied = copied.into_iter().filter(|id| !is_settled(id));
        let mut versions: Vec<_> = held.into_iter().map(|it| it.0).chain(copied).collect();
        versions.sort_unstable();
        Ok(match versions.is_empty() {
            false => RequestState::Open(versions),
            // The record may still arrive.
            true if is_receiving => RequestState::Undecided,
            true => RequestState::Gone,
        })
    }

    async fn versions_with(
        &self,
        bucket: BucketId,
        request: &ErasureRequest,
    ) -> Result<Held, MetadataError> {
        let (object, length) = ((bucket, request.key.clone()), request.record.length);
        let before = request.before;
        let of_length = move |store: &Store| -> Result<Vec<HeadRow>, StoreError> {
            let is_other = |head: &HeadRow| {
                (before.is_none() || length > 0) && head.length.get() != length || head.is_note()
            };
            heads_of(store, &object)
                .filter(|head| !head.as_ref().is_ok_and(is_other))
                .collect()
        };
        let mut versions = Vec::new();
        for head in self.core.read(of_length).await? {
            let attributes = self.objects.attributes(bucket, &request.key, &head).await?;
            let has_it = match before {
                // A rewritten shard has lost its first date.
                Some(before) => head.modified < before || attributes.erased.is_some(),
                None => request.record.is_in(length, &attributes),
            };
            if has_it {
                versions.push((
                    head.version,
                    attributes.erased.as_ref().map(|it| it.destruction),
                ));
            }
        }
        // The request stays open for the others.
        versions.truncate(MAX_RECORD_VERSIONS / 2);
        Ok(versions)
    }
}

/// Whether a transfer is arriving, or the one with the number `under_way` still can.
fn may_receive(
    store: &Store,
    bucket: BucketId,
    from: ClusterId,
    under_way: u64,
) -> Result<bool, StoreError> {
    let Some(mirror) = MIRRORS.get(store, &bucket)? else {
        return Ok(false);
    };
    let source = mirror.source.filter(|(cluster, _)| *cluster == from);
    let last = source.map(|(_, theirs)| RECEIVED.get(store, &(from.to_string(), theirs)));
    let is_behind = last
        .transpose()?
        .map_or(mirror.source.is_none() && under_way > 0, |last| {
            last.map_or(0, |it| it.number) < under_way
        });
    Ok(is_behind || mirror.work.is_some_and(|work| work.transfer.is_some()))
}
