//! A site answers a request also for where the record has gone from there: its forks, and further sites.
//!
//! A site that lacks the record passes the request on, as that of destruction 0. A request lists the sites that it has come
//! through, so it never loops.

use super::Transfers;
use super::incoming_requests::IncomingRequest;
use super::named_records::NamedRecord;
use super::outgoing_requests::{StoredAnswer, counterparts, request_id};
use messages::copies::{CopiedObject, KeySearch};
use messages::destruction::DestructionTarget;
use messages::letters::{ErasureAnswer, ErasureRequest};
use messages::metadata::MetadataError;
use messages::records::RecordState;
use metadata_core::keyring::targets::EqualVersions;
use metadata_state::queries::copies::{CopySearch, is_alive};
use metadata_state::queries::erasure::name_copy;
use metadata_state::queries::erasure::record_versions::record_versions;
use metadata_state::queries::transfers::exports_of;
use metadata_state::queries::versions::find_object;
use metadata_state::store::Store;
use metadata_state::tables::SiteSecret;
use std::collections::btree_map::{BTreeMap, Entry};
use std::time::Duration;
use tokio::time::Instant;
use types::id::{BucketId, ErasureRequestId, VersionId};

/// Stands for the destruction in a request that is only passed on.
const PASSED_ON: u64 = 0;
/// Most copies of one version that are compared with a record.
const MAX_COMPARED: usize = 4;
/// How long a letter waits for the key of each.
const NAMING: Duration = Duration::from_secs(1);

impl Transfers {
    /// The versions that the key no longer has, and whose copies have the record or may have it.
    pub(super) async fn gone_versions_with(
        &self,
        bucket: BucketId,
        request: &ErasureRequest,
    ) -> Result<Vec<VersionId>, MetadataError> {
        let (object, name) = (
            (bucket, request.key.clone()),
            self.core.bucket_row(bucket).await?.bucket.name.clone(),
        );
        let mut known = self
            .core
            .read(move |store| record_versions(store, &object, &[]))
            .await?;
        known.retain(|it| matches!(it.state, RecordState::Gone { .. }));
        let mut versions = Vec::new();
        for version in known.into_iter().map(|it| it.version) {
            let record = DestructionTarget::Record {
                bucket,
                name: name.clone(),
                key: request.key.clone(),
                member: None,
                versions: vec![version],
            };
            let copies = self.core.read(move |store| {
                let mut search = CopySearch::new(&record);
                search.step(store, &record).map(|()| search.objects)
            });
            let mut has_it = None;
            for copy in copies.await?.into_iter().take(MAX_COMPARED) {
                has_it = has_it.max(self.is_copy_of(request, copy).await?);
            }
            if has_it != Some(false) {
                versions.push(version);
            }
        }
        Ok(versions)
    }

    /// `None`: that cannot be told.
    async fn is_copy_of(
        &self,
        request: &ErasureRequest,
        (copy, version): (CopiedObject, VersionId),
    ) -> Result<Option<bool>, MetadataError> {
        let (began, mut after) = (Instant::now(), None);
        let key = loop {
            let like = request.key.clone();
            match self
                .core
                .read(move |store| name_copy(store, copy, &like, after))
                .await?
            {
                KeySearch::Found(key) if request.before.is_none() => break key,
                KeySearch::After(key) if began.elapsed() < NAMING => after = Some(key),
                _ => return Ok(None),
            }
        };
        let object = (copy.bucket, key.clone());
        let Some(head) = self
            .core
            .read(move |store| find_object(store, &object, version))
            .await?
        else {
            return Ok(None);
        };
        let attributes = self.objects.attributes(copy.bucket, &key, &head).await?;
        let is_equal = request.record.is_in(head.length.get(), &attributes);
        // A fork keeps key and ETag. Another copy may have other parts, and so another ETag.
        let has_parts = request.record.etag.contains('-') || attributes.first_etag().contains('-');
        Ok((is_equal || key == request.key || !has_parts).then_some(is_equal))
    }

    /// What to answer once the key has the record no more, perhaps since an erasure. `None`: others may still have it.
    /// `known` keeps the answers to each destruction from call to call.
    pub(super) async fn answer_for_all(
        &self,
        bucket: BucketId,
        incoming: &IncomingRequest,
        erasure: Option<NamedRecord<'_>>,
        known: &mut BTreeMap<u64, Vec<StoredAnswer>>,
    ) -> Result<Option<ErasureAnswer>, MetadataError> {
        let (own, asked) = match erasure {
            Some(it) if self.keeps_equal(bucket, &it.named.equal).await? => return Ok(None),
            Some(NamedRecord {
                at: (number, index),
                ..
            }) => {
                if let Entry::Vacant(entry) = known.entry(number) {
                    entry
                        .insert(self.answers_to(number).await?)
                        .sort_by_key(|it| it.index);
                }
                let all = &known[&number];
                let own = all[all.partition_point(|it| it.index < index)..]
                    .iter()
                    .take_while(|it| it.index == index);
                // The site that asks knows what it has itself.
                let asked = own.filter(|it| it.from != Some(incoming.from)).collect();
                (ErasureAnswer::Followed(number), asked)
            }
            None => (ErasureAnswer::NotHeld, Vec::new()),
        };
        let mut onward = self.pass_on(bucket, incoming, &asked).await?;
        onward.extend(asked.iter().map(|it| it.finding.answer));
        Ok(match onward.contains(&Some(ErasureAnswer::Declined)) {
            true => Some(ErasureAnswer::Declined),
            false => (!onward.contains(&None)).then_some(own),
        })
    }

    /// Under another key. What this site has in other buckets, it has not got from the one that asks.
    async fn keeps_equal(
        &self,
        bucket: BucketId,
        equal: &EqualVersions,
    ) -> Result<bool, MetadataError> {
        let own = Vec::from_iter(
            equal
                .first
                .iter()
                .filter(|it| it.bucket == bucket)
                .map(|it| it.version),
        );
        if own.is_empty() {
            return Ok(false);
        }
        let may_have_more = own.len() == equal.first.len() && equal.count > own.len() as u64;
        self.core
            .read(move |store: &Store| {
                own.into_iter()
                    .try_fold(may_have_more, |any, it| Ok(any || is_alive(store, it)?))
            })
            .await
    }

    /// Forgets a request whose answer has arrived, with the answers of further sites.
    pub(super) async fn forget_request(
        &self,
        bucket: BucketId,
        id: ErasureRequestId,
    ) -> Result<(), MetadataError> {
        for to in self
            .core
            .read(move |store| counterparts(store, bucket, None))
            .await?
            .into_keys()
        {
            self.remove_site_secret(&SiteSecret::request(
                SiteSecret::ANSWERS,
                PASSED_ON,
                request_id(&(id, to)),
            ))
            .await?;
        }
        self.remove_site_secret(&SiteSecret::request(SiteSecret::INCOMING, bucket.get(), id))
            .await
    }

    /// Asks the further sites to which the bucket was sent, and returns their answers so far.
    async fn pass_on(
        &self,
        bucket: BucketId,
        incoming: &IncomingRequest,
        asked: &[&StoredAnswer],
    ) -> Result<Vec<Option<ErasureAnswer>>, MetadataError> {
        let Some(mut request) = incoming.request.clone() else {
            return Ok(Vec::new());
        };
        request.via.push(incoming.from);
        request.destruction = PASSED_ON;
        let (key, mut answers) = (request.key.clone(), Vec::new());
        let (sites, sent) = self
            .core
            .read(move |store| {
                Ok((
                    counterparts(store, bucket, Some(&key))?,
                    exports_of(store, bucket)?,
                ))
            })
            .await?;
        for (to, site) in sites {
            if request.via.contains(&to)
                || asked.iter().any(|it| it.from == Some(to))
                || sent.iter().all(|it| it.to != to)
            {
                continue;
            }
            request.id = request_id(&(incoming.id, to));
            let stored = self.site_secrets::<StoredAnswer>(SiteSecret::request(
                SiteSecret::ANSWERS,
                PASSED_ON,
                request.id,
            ));
            let answer = stored.await?.pop().and_then(|(.., it)| it.finding.answer);
            if answer.is_none() {
                self.store_request(bucket, 0, (to, site), request.clone())
                    .await?;
            }
            answers.push(answer);
        }
        Ok(answers)
    }
}
