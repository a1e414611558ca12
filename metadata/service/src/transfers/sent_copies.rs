//! Asks other sites for the copies of a record that have left from a fork, and that the erasure has not seen here.
//!
//! The fork's owner may have cleared such a copy away long ago. Only its record is left, with a digest of its key.

use super::Transfers;
use super::outgoing_requests::{StoredAnswer, Subject, counterparts, request_id};
use messages::letters::ErasureRequest;
use messages::metadata::{MetadataError, RecordIdentity, WallTime};
use messages::records::SiteFinding;
use metadata_state::queries::copies::SentCopy;
use metadata_state::store::Store;
use metadata_state::tables::{NAMED_KEYS, SiteSecret};
use types::id::VersionId;
use types::name::ObjectKey;

/// A copy of an approved object version.
pub(crate) struct UnseenCopy {
    /// The number of the destruction, and the record's place there.
    pub(crate) at: (u64, u32),
    pub(crate) approved: WallTime,
    pub(crate) member: Option<String>,
    /// The approved version.
    pub(crate) of: VersionId,
    pub(crate) copy: SentCopy,
    /// `None`: it was renamed, and nothing here has that name any more.
    pub(crate) key: Option<ObjectKey>,
}

impl Transfers {
    /// Repeating this changes nothing, and neither does it for a copy that the erasure has asked for itself.
    pub(crate) async fn ask_for_copy(&self, unseen: UnseenCopy) -> Result<(), MetadataError> {
        let (at, copy) = (unseen.at, unseen.copy);
        let bucket = copy.object.bucket;
        let sought = SiteSecret::group(SiteSecret::SOUGHT, at.0);
        let source = self.site_secrets::<Subject>(format!("{sought}{}/{}", at.1, unseen.of));
        let source = source.await?.pop().map(|(.., it)| it);
        // Only an MD5 is sure to be the copy's ETag too, unless the copy got a named key. Otherwise the site is asked for what
        // the key had with this length by the approval.
        let named_key = |store: &Store| NAMED_KEYS.scan(store, &[]).next().transpose();
        let is_exact = (source.as_ref()).is_some_and(|it| it.sums.contains(&it.record.etag))
            && self.core.read(named_key).await?.is_none();
        // Nothing tells a partial copy from whatever else its key has had. If the record is gone too, no length is known, and
        // the site is asked as for any key that has nothing here.
        let key = unseen.key.clone().filter(|_| copy.is_whole);
        let record = source.map(|it| it.record).unwrap_or_default();
        let sites = match unseen.key.clone() {
            Some(key) => {
                let subject = Subject {
                    at,
                    bucket,
                    key,
                    member: unseen.member.clone(),
                    version: copy.version,
                    record: record.clone(),
                    tenant: None,
                    sums: Vec::new(),
                    fingerprint: None,
                    mark: None,
                };
                self.sites_to_ask(&subject).await?
            }
            None => {
                let all = self.core.read(move |it| counterparts(it, bucket, None));
                all.await?
            }
        };
        for (to, site) in sites {
            let id = request_id(&(copy.version, at, to));
            let asked = SiteSecret::request(SiteSecret::OUTGOING, bucket.get(), id);
            let answered = SiteSecret::request(SiteSecret::ANSWERS, at.0, id);
            // In this order, a request that is answered meanwhile is not missed.
            if self.site_secret(&asked).await?.is_some()
                || self.site_secret(&answered).await?.is_some()
            {
                continue;
            }
            let Some(key) = key.clone() else {
                // No request can name it, so it stays outstanding in the receipt.
                let never = StoredAnswer {
                    index: at.1,
                    from: Some(to),
                    finding: SiteFinding { site, answer: None },
                };
                self.add_site_secret(&answered, &never).await?;
                continue;
            };
            let request = ErasureRequest {
                id,
                key,
                member: unseen.member.clone(),
                record: match is_exact {
                    true => record.clone(),
                    false => RecordIdentity {
                        length: record.length,
                        ..RecordIdentity::default()
                    },
                },
                destruction: at.0,
                under_way: 0,
                via: Vec::new(),
                before: (!is_exact).then_some(unseen.approved),
            };
            self.store_request(bucket, at.1, (to, site), request)
                .await?;
        }
        Ok(())
    }
}
