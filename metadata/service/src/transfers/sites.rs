//! What operators ask about sites, and what receipts of destructions cite.

use super::{Transfers, refused};
use messages::metadata::MetadataError;
use messages::recovery::RecoveryPublicKey;
use messages::sites::{
    ExportApproval, ExportScope, OutstandingExports, Site, SiteIdentity, SitesHealth, SitesReport,
};
use metadata_state::command::TransferCommand;
use metadata_state::queries::lag::lags;
use metadata_state::reply::Reply;
use metadata_state::store::StoreError;
use metadata_state::tables::{
    BUCKETS, EXPORT_APPROVALS, EXPORTS, ExportRow, RECEIVED, ReceivedRow, SITES, SiteSecret,
};
use seal::recovery::{RecoveryKey, seal_transfer_key};
use std::collections::{BTreeMap, BTreeSet};
use types::id::BucketId;
use types::secret::OutsideKey;

impl Transfers {
    pub(crate) async fn add_site(&self, by: u64, site: Site) -> Result<bool, MetadataError> {
        site.check().map_err(refused)?;
        let own = self.core.cluster_id()?;
        if site.identity.cluster == own {
            return Err(refused(
                "that introduction is this cluster's own; take the other site's",
            ));
        }
        seal_transfer_key(&site.identity.key, own, &OutsideKey::new([0; 32]))
            .map_err(|_| refused("the site key in the introduction is damaged"))?;
        Ok(self
            .propose_transfer(TransferCommand::AddSite { by, site })
            .await?
            == Reply::Done)
    }

    pub(crate) async fn decline_erasures(&self, bucket: BucketId) -> Result<(), MetadataError> {
        let mut from = None;
        while let (_, next @ Some(_)) = self.answer_requests(bucket, from, true).await? {
            from = next;
        }
        let (was, _) = self.erasures_asked_in(bucket).await?;
        self.set_site_secret(&SiteSecret::erasures(bucket), was, None)
            .await
    }

    pub(crate) async fn sites(&self) -> Result<SitesReport, MetadataError> {
        let (erasures, more_erasures) = self.requested_erasures().await?;
        let outstanding = self.outstanding_erasures().await?;
        self.core
            .read(move |store| {
                let approvals = EXPORT_APPROVALS.scan(store, &[]).map(|row| Ok(row?.1));
                let approvals = approvals.collect::<Result<Vec<ExportApproval>, StoreError>>()?;
                let mut buckets = Vec::new();
                for id in BTreeSet::from_iter(approvals.iter().map(|it| it.scope.bucket)) {
                    buckets.extend(BUCKETS.get(store, &id)?.map(|row| row.bucket));
                }
                Ok(SitesReport {
                    sites: SITES
                        .scan(store, &[])
                        .map(|row| Ok(row?.1))
                        .collect::<Result<_, StoreError>>()?,
                    approvals,
                    buckets,
                    lags: lags(store, &[])?,
                    erasures,
                    outstanding,
                    more_erasures,
                })
            })
            .await
    }

    pub(crate) async fn approve_export(
        &self,
        by: u64,
        scope: ExportScope,
    ) -> Result<bool, MetadataError> {
        match self
            .propose_transfer(TransferCommand::Approve { by, scope })
            .await
        {
            Err(MetadataError::NameReserved) => Err(refused(
                "the name of a replicated bucket has at most 50 characters, since its versions have long numbers",
            )),
            reply => Ok(reply? == Reply::Done),
        }
    }

    /// Makes a site key if there is none, or if it is `replaced`.
    pub(crate) async fn site_identity(
        &self,
        replaced: Option<RecoveryPublicKey>,
    ) -> Result<SiteIdentity, MetadataError> {
        let was = self
            .site_secret(SiteSecret::KEY)
            .await?
            .map(|(sealed, _)| sealed);
        let key = match self
            .site_key()
            .await?
            .filter(|key| Some(key.public()) != replaced.as_ref())
        {
            Some(key) => key,
            None => {
                let key = RecoveryKey::random();
                self.set_site_secret(SiteSecret::KEY, was, Some(key.expose()))
                    .await?;
                key
            }
        };
        Ok(SiteIdentity {
            cluster: self.core.cluster_id()?,
            key: key.public().clone(),
        })
    }

    pub(crate) async fn sites_health(&self) -> Result<SitesHealth, MetadataError> {
        // A ring key that is missing for a moment must not hide the health of the disks.
        let requested_erasures = self
            .requested_erasures()
            .await
            .map_or(0, |(first, more)| first.len() + more);
        Ok(SitesHealth {
            lags: self.core.read(|store| lags(store, &[])).await?,
            requested_erasures,
        })
    }

    /// Where these buckets and data set versions were sent, and the sites that they came from. Without any: all data.
    pub(crate) async fn copies_at_sites(
        &self,
        ids: Vec<BucketId>,
    ) -> Result<(Vec<OutstandingExports>, Vec<String>), MetadataError> {
        self.core
            .read(move |store| {
                let is_named = |id| ids.is_empty() || ids.contains(&id);
                let mut exports: BTreeMap<_, Vec<u64>> = BTreeMap::new();
                for row in EXPORTS.scan(store, &[]) {
                    let ExportRow {
                        record, dataset, ..
                    } = row?.1;
                    if is_named(record.bucket) || is_named(dataset) {
                        exports
                            .entry((record.site, record.bucket))
                            .or_default()
                            .push(record.number);
                    }
                }
                let mut senders = BTreeSet::new();
                for row in RECEIVED.scan(store, &[]) {
                    let ReceivedRow { site, mirror, .. } = row?.1;
                    if is_named(mirror) {
                        senders.insert(site);
                    }
                }
                let mut outstanding = Vec::new();
                for ((site, bucket), transfers) in exports {
                    outstanding.push(OutstandingExports {
                        site,
                        bucket,
                        transfers,
                        name: BUCKETS.get(store, &bucket)?.map(|row| row.bucket.name),
                    });
                }
                Ok((outstanding, senders.into_iter().collect()))
            })
            .await
    }
}
