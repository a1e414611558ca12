//! What this site asks others to erase.
//!
//! Invariant: a request is stored before its object version is erased, and stays until the other site has signed an
//! answer. The answer then takes its place, and has neither the key nor the ETag.

use super::Transfers;
use super::incoming_requests::IncomingRequest;
use messages::destruction::DestructionTarget;
use messages::letters::{ErasureAnswer, ErasureRequest};
use messages::metadata::{MetadataError, RecordIdentity};
use messages::records::{ELSEWHERE, SiteFinding, TargetFinding};
use messages::sites::OutstandingErasure;
use metadata_state::queries::datasets::find_shown;
use metadata_state::queries::erasure::queue::DueErasure;
use metadata_state::queries::transfers::{exports_of, live_dataset};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, DESTRUCTIONS, HeadRow, MIRRORS, RECEIVED, SITES, SiteSecret,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::id::{BucketId, ErasureRequestId, VersionId};
use types::name::ObjectKey;
use types::{ClusterId, TenantId, codec};

/// What is sealed. Fields are only added, also to the next two.
#[derive(Serialize, Deserialize)]
pub(super) struct OutgoingRequest {
    pub(super) to: ClusterId,
    site: String,
    bucket: BucketId,
    /// The record's place in its destruction.
    index: u32,
    pub(super) request: ErasureRequest,
}

/// An object version with a record, and its erasure.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Subject {
    /// The number of the destruction, and the record's place there.
    pub(crate) at: (u64, u32),
    pub(crate) bucket: BucketId,
    pub(crate) key: ObjectKey,
    pub(crate) member: Option<String>,
    pub(crate) version: VersionId,
    pub(crate) record: RecordIdentity,
    /// Only the search for equal objects needs these three.
    #[serde(default)]
    pub(crate) tenant: Option<TenantId>,
    #[serde(default)]
    pub(crate) sums: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fingerprint: Option<crate::objects::fingerprint::Fingerprint>,
    /// What it leaves in its bucket, even if its owner deletes it first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mark: Option<metadata_state::tables::NewMark>,
}

/// What other sites have asked for, read once for each destruction and bucket. A site whose request is missing is asked in
/// return, which does no harm.
pub(super) type Askers = BTreeMap<(u64, BucketId), Arc<BTreeMap<ObjectKey, Vec<IncomingRequest>>>>;

#[derive(Serialize, Deserialize)]
pub(super) struct StoredAnswer {
    pub(super) index: u32,
    #[serde(default)]
    pub(super) from: Option<ClusterId>,
    /// Without an answer if the bucket was deleted first.
    pub(super) finding: SiteFinding,
}

impl Transfers {
    /// Stores a request for each site that may have this object version. Repeating this changes nothing.
    pub(crate) async fn ask_sites(
        &self,
        (bucket, key): (BucketId, &ObjectKey),
        head: &HeadRow,
        due: &DueErasure,
        ranges: Vec<(u64, u64)>,
    ) -> Result<(), MetadataError> {
        let wanted = key.clone();
        let sites = self
            .core
            .read(move |store| counterparts(store, bucket, Some(&wanted)));
        // Only a request needs the attributes, which may be damaged.
        if sites.await?.is_empty() {
            return self.forget_held(due.at, head.version).await;
        }
        let attributes = self.objects.attributes(bucket, key, head).await?;
        let subject = Subject {
            at: due.at,
            bucket,
            key: key.clone(),
            member: due.member.clone(),
            version: head.version,
            record: RecordIdentity::of(head.length.get(), &attributes, ranges),
            tenant: None,
            sums: Vec::new(),
            fingerprint: None,
            mark: None,
        };
        self.ask_sites_for(subject).await
    }

    pub(super) async fn ask_sites_for(&self, subject: Subject) -> Result<(), MetadataError> {
        let Subject {
            at,
            bucket,
            version,
            ..
        } = subject;
        let destruction = self
            .core
            .read(move |store| DESTRUCTIONS.get(store, &at.0))
            .await?;
        let before = destruction
            .map(|row| row.approved)
            .filter(|_| version == ELSEWHERE);
        for (to, site) in self.sites_to_ask(&subject).await? {
            let request = ErasureRequest {
                id: match before {
                    // Other clusters have this version, too.
                    Some(_) => request_id(&(self.core.cluster_id()?, before, at, to)),
                    None => request_id(&(version, at, to)),
                },
                key: subject.key.clone(),
                member: subject.member.clone(),
                record: subject.record.clone(),
                destruction: at.0,
                under_way: 0,
                via: Vec::new(),
                before,
            };
            self.store_request(bucket, at.1, (to, site), request)
                .await?;
        }
        self.forget_held(at, version).await
    }

    pub(super) async fn store_request(
        &self,
        bucket: BucketId,
        index: u32,
        (to, site): (ClusterId, String),
        mut request: ErasureRequest,
    ) -> Result<(), MetadataError> {
        let ledger = self.core.read(move |store| exports_of(store, bucket));
        let last = ledger.await?.into_iter().rfind(|row| row.to == to);
        let last = last.filter(|row| row.record.confirmed.is_none());
        request.under_way = last.map_or(0, |row| row.record.number);
        let name = SiteSecret::request(SiteSecret::OUTGOING, bucket.get(), request.id);
        self.add_site_secret(
            &name,
            &OutgoingRequest {
                to,
                site,
                bucket,
                index,
                request,
            },
        )
        .await
    }

    /// Without those that have asked for it themselves.
    pub(super) async fn sites_to_ask(
        &self,
        subject: &Subject,
    ) -> Result<BTreeMap<ClusterId, String>, MetadataError> {
        let (bucket, key) = (subject.bucket, subject.key.clone());
        let mut sites = self
            .core
            .read(move |store| counterparts(store, bucket, Some(&key)))
            .await?;
        if sites.is_empty() {
            return Ok(sites);
        }
        let (own, of) = (&subject.record, (subject.at.0, bucket));
        let known = self.askers.lock().get(&of).cloned();
        let askers = match known {
            Some(askers) => askers,
            None => {
                let mut by_key = BTreeMap::<_, Vec<_>>::new();
                for incoming in self.incoming_requests(bucket).await? {
                    if let Some(request) = &incoming.request {
                        by_key
                            .entry(request.key.clone())
                            .or_default()
                            .push(incoming);
                    }
                }
                Arc::clone(self.askers.lock().entry(of).or_insert(by_key.into()))
            }
        };
        for incoming in askers.get(&subject.key).into_iter().flatten() {
            let is_for_it = |it: &ErasureRequest| {
                it.before.is_some() && incoming.versions.contains(&subject.version)
                    || (it.record.length, &it.record.etag) == (own.length, &own.etag)
            };
            if incoming
                .request
                .as_ref()
                .is_some_and(|it| it.member == subject.member && is_for_it(it))
            {
                sites.remove(&incoming.from);
            }
        }
        Ok(sites)
    }

    pub(super) async fn outgoing_requests(
        &self,
        bucket: Option<BucketId>,
    ) -> Result<Vec<OutgoingRequest>, MetadataError> {
        let group = bucket.map(|id| SiteSecret::group(SiteSecret::OUTGOING, id.get()));
        let all = self.site_secrets(group.unwrap_or_else(|| SiteSecret::OUTGOING.to_owned()));
        Ok(all.await?.into_iter().map(|(.., it)| it).collect())
    }

    /// Ends a request. Without an answer, it stays outstanding in receipts.
    pub(super) async fn end_request(
        &self,
        outgoing: OutgoingRequest,
        answer: Option<ErasureAnswer>,
    ) -> Result<(), MetadataError> {
        let ErasureRequest {
            id, destruction, ..
        } = outgoing.request;
        let (site, index) = (outgoing.site, outgoing.index);
        match answer {
            Some(answer) => {
                tracing::warn!(site, destruction, %answer, "a request to erase is answered")
            }
            None => tracing::warn!(site, destruction, "a request to erase ends with its bucket"),
        }
        let finding = SiteFinding { site, answer };
        let name = SiteSecret::request(SiteSecret::ANSWERS, destruction, id);
        self.add_site_secret(
            &name,
            &StoredAnswer {
                index,
                from: Some(outgoing.to),
                finding,
            },
        )
        .await?;
        let name = SiteSecret::request(SiteSecret::OUTGOING, outgoing.bucket.get(), id);
        self.remove_site_secret(&name).await
    }

    pub(super) async fn outstanding_erasures(
        &self,
    ) -> Result<Vec<OutstandingErasure>, MetadataError> {
        let all = self.outgoing_requests(None).await?;
        self.core
            .read(move |store| {
                let mut outstanding = Vec::new();
                for it in all {
                    let target =
                        BUCKETS
                            .get(store, &it.bucket)?
                            .map(|row| DestructionTarget::Record {
                                bucket: it.bucket,
                                name: row.bucket.name,
                                key: it.request.key,
                                member: it.request.member,
                                versions: Vec::new(),
                            });
                    outstanding
                        .extend(target.map(|target| (it.request.destruction, it.site, target)));
                }
                outstanding.sort();
                outstanding.dedup();
                let shown = |(destruction, site, target)| OutstandingErasure {
                    site,
                    target,
                    destruction,
                };
                Ok(outstanding.into_iter().map(shown).collect())
            })
            .await
    }

    /// One for each request of a destruction, also for an open one.
    pub(super) async fn answers_to(&self, number: u64) -> Result<Vec<StoredAnswer>, MetadataError> {
        // In this order, a request that is answered meanwhile is not missed.
        let open = self.outgoing_requests(None).await?.into_iter();
        let open = open
            .filter(|it| it.request.destruction == number)
            .map(|it| StoredAnswer {
                index: it.index,
                from: Some(it.to),
                finding: SiteFinding {
                    site: it.site,
                    answer: None,
                },
            });
        let answered = self.site_secrets(SiteSecret::group(SiteSecret::ANSWERS, number));
        Ok(open
            .chain(answered.await?.into_iter().map(|it| it.2))
            .collect())
    }

    /// Adds to each finding what the other sites have answered by now.
    pub(crate) async fn add_sites(
        &self,
        number: u64,
        findings: &mut BTreeMap<u32, TargetFinding>,
    ) -> Result<(), MetadataError> {
        for StoredAnswer { index, finding, .. } in self.answers_to(number).await? {
            if let Some(of) = findings.get_mut(&index)
                && let Err(place) = of.sites.binary_search(&finding)
            {
                of.sites.insert(place, finding);
            }
        }
        Ok(())
    }
}

pub(super) fn request_id(parts: &impl Serialize) -> ErasureRequestId {
    let digest = Sha256::digest(codec::encode(parts));
    ErasureRequestId::new(*digest.first_chunk().expect("it has 32 bytes"))
}

/// The sites to which a bucket was sent, or from which it came. With a key: only those that may know it.
pub(crate) fn counterparts(
    store: &Store,
    bucket: BucketId,
    key: Option<&ObjectKey>,
) -> Result<BTreeMap<ClusterId, String>, StoreError> {
    let mut sites = BTreeMap::new();
    for export in exports_of(store, bucket)? {
        if sites.contains_key(&export.to) {
            continue;
        }
        // A request would tell a name that nobody has approved for that site.
        let lacks_key = match (key, live_dataset(store, bucket, export.dataset)?) {
            (Some(key), Some(dataset)) if !export.record.is_continuous => {
                find_shown(store, &dataset, key)?.is_none()
            }
            _ => false,
        };
        if !lacks_key {
            sites.insert(export.to, export.record.site);
        }
    }
    for row in RECEIVED.entries(store, &[]) {
        let ((from, _), received) = row?;
        if received.mirror == bucket {
            sites.extend(ClusterId::parse(&from).map(|from| (from, received.site)));
        }
    }
    let source = MIRRORS
        .get(store, &bucket)?
        .and_then(|mirror| mirror.source);
    for row in SITES.scan(store, &[]) {
        let (_, site) = row?;
        let cluster = site.identity.cluster;
        if sites.contains_key(&cluster) || source.is_some_and(|(from, _)| from == cluster) {
            sites.insert(cluster, site.name);
        }
    }
    Ok(sites)
}
