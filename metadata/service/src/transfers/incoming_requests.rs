//! What other sites ask this one to erase. The objects decide whether a request is open, not a note that somebody has
//! followed it.

use super::Transfers;
use super::erasures::NamedRecord;
use bytes::Bytes;
use messages::destruction::DestructionTarget;
use messages::letters::{ErasureAnswer, ErasureRequest};
use messages::metadata::MetadataError;
use messages::records::{MAX_RECORD_VERSIONS, RecordState};
use messages::sites::RequestedErasure;
use metadata_state::queries::erasure::heads_of;
use metadata_state::queries::erasure::record_versions::record_versions;
use metadata_state::queries::transfers::site_of;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ERASURE_OUTCOMES, HeadRow, MIRRORS, RECEIVED, SiteSecret};
use serde::{Deserialize, Serialize};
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

enum RequestState {
    /// A destruction has to name these versions.
    Open(Vec<VersionId>),
    /// A destruction or a transfer is under way.
    Undecided,
    /// The key does not have the record, perhaps since this erasure.
    Gone(Option<(u64, u32)>),
}

impl Transfers {
    /// Each with the name of its row, and its sealed value.
    pub(super) async fn incoming_requests(
        &self,
        bucket: BucketId,
    ) -> Result<Vec<(String, Bytes, IncomingRequest)>, MetadataError> {
        self.site_secrets(SiteSecret::group(SiteSecret::INCOMING, bucket.get()))
            .await
    }

    /// Repeating this changes nothing.
    pub(super) async fn note_request(
        &self,
        bucket: BucketId,
        from: ClusterId,
        signed: u64,
        request: ErasureRequest,
    ) -> Result<(), MetadataError> {
        let name = SiteSecret::request(SiteSecret::INCOMING, bucket.get(), request.id);
        if self.site_secret(&name).await?.is_some() {
            return Ok(());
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
        tracing::warn!(%from, "another site asks the operators to erase a record: `strongroom site ls`");
        self.add_site_secret(&name, &incoming).await
    }

    /// Stores the answers that follow from the objects, and returns all requests. `is_declined` answers the open ones.
    pub(super) async fn answer_requests(
        &self,
        bucket: BucketId,
        is_declined: bool,
    ) -> Result<Vec<IncomingRequest>, MetadataError> {
        let (mut all, mut named) = (Vec::new(), None);
        for (name, was, mut incoming) in self.incoming_requests(bucket).await? {
            let answer = match self.state_of(bucket, &incoming, &mut named).await? {
                Some(RequestState::Gone(at)) => self
                    .answer_for_all(bucket, &incoming, at)
                    .await?
                    .or(is_declined.then_some(ErasureAnswer::Declined)),
                Some(RequestState::Open(_)) if is_declined => Some(ErasureAnswer::Declined),
                _ => None,
            };
            if answer.is_some() {
                (incoming.answer, incoming.request, incoming.versions) = (answer, None, Vec::new());
                self.set_site_secret(&name, Some(was), Some(&codec::encode(&incoming)))
                    .await?;
            }
            all.push(incoming);
        }
        Ok(all)
    }

    /// The requests about a bucket that wait for the operators.
    pub(super) async fn open_requests(
        &self,
        bucket: BucketId,
    ) -> Result<Vec<RequestedErasure>, MetadataError> {
        let (mut open, mut named) = (Vec::new(), None);
        for (.., incoming) in self.incoming_requests(bucket).await? {
            let state = self.state_of(bucket, &incoming, &mut named).await?;
            let (Some(RequestState::Open(versions)), Some(request)) = (state, incoming.request)
            else {
                continue;
            };
            let site = self
                .core
                .read(move |store| site_of(store, incoming.from))
                .await?;
            let requested = RequestedErasure {
                site: site.map_or_else(|| incoming.from.to_string(), |site| site.name),
                target: DestructionTarget::Record {
                    bucket,
                    name: self.core.bucket_row(bucket).await?.bucket.name.clone(),
                    key: request.key,
                    member: request.member,
                    versions,
                },
                destruction: request.destruction,
                after: 0,
            };
            if !open.contains(&requested) {
                open.push(requested);
            }
        }
        Ok(open)
    }

    /// `None`: it has its answer. `named` keeps the records of all destructions from call to call.
    async fn state_of(
        &self,
        bucket: BucketId,
        incoming: &IncomingRequest,
        named: &mut Option<Vec<NamedRecord>>,
    ) -> Result<Option<RequestState>, MetadataError> {
        let Some(request) = &incoming.request else {
            return Ok(None);
        };
        // The objects are read first. If they are gone, the destruction that took them is among the next.
        let mut held = self.versions_with(bucket, request).await?;
        if named.is_none() {
            *named = Some(self.erased_records().await?);
        }
        let is_for_it = |it: &&NamedRecord| {
            it.at.0 > incoming.after && it.takes(bucket, &request.key, request.member.as_ref())
        };
        let last = named.iter().flatten().rfind(is_for_it);
        if let Some(running) = last.filter(|it| !it.is_done)
            && (running.has_deleted
                || held
                    .iter()
                    .all(|(id, _)| running.target.versions().contains(id)))
        {
            return Ok(Some(RequestState::Undecided));
        }
        let (at, key) = (last.map(|it| it.at), request.key.clone());
        let taken = last.map_or(&[][..], |it| it.target.versions());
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
        Ok(Some(match at {
            _ if !versions.is_empty() => RequestState::Open(versions),
            // The record may still arrive.
            _ if is_receiving => RequestState::Undecided,
            at => RequestState::Gone(at),
        }))
    }

    /// The versions under the record's key that have it, each with the last destruction that has rewritten it.
    async fn versions_with(
        &self,
        bucket: BucketId,
        request: &ErasureRequest,
    ) -> Result<Vec<(VersionId, Option<u64>)>, MetadataError> {
        let (object, length) = ((bucket, request.key.clone()), request.record.length);
        let before = request.before;
        let of_length = move |store: &Store| -> Result<Vec<HeadRow>, StoreError> {
            let is_other =
                |head: &HeadRow| before.is_none() && head.length.get() != length || head.is_note();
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
            versions.extend(has_it.then_some((
                head.version,
                attributes.erased.as_ref().map(|it| it.destruction),
            )));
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
