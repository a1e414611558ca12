//! What a bucket has sent and received, and the earlier states of a mirror.

use super::Transfers;
use messages::metadata::{
    BucketTransfers, Dataset, LeftOutObject, LeftOutSummary, MetadataError, MirrorStatus, WallTime,
};
use metadata_core::errors::unexpected_reply;
use metadata_state::command::TransferCommand;
use metadata_state::queries::changes::first_after;
use metadata_state::queries::lag::lags;
use metadata_state::queries::past_states::kept_states;
use metadata_state::queries::transfers::{
    exports_of, newest_confirmed, newest_versions, protection, site_of, versions_of_bucket,
};
use metadata_state::queries::unsent::left_by;
use metadata_state::reply::{Reply, TransferRefusal};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DATASETS, ExportRow, MIRRORS, MirrorRow, TableKey};
use types::id::BucketId;

/// How many of the objects that are left out are named.
const MAX_NAMED: usize = 100;

impl Transfers {
    pub(crate) async fn bucket_transfers(
        &self,
        bucket: BucketId,
    ) -> Result<BucketTransfers, MetadataError> {
        let mut all = self
            .core
            .read(move |store| transfers(store, bucket))
            .await?;
        let incoming = self.incoming_requests(bucket).await?.into_iter();
        let by_key = self.erasures_asked_in(bucket).await?.1;
        all.unanswered_erasures = self.outgoing_requests(Some(bucket)).await?.len()
            + incoming.filter(|it| it.answer.is_none()).count()
            + self.without_followed(by_key).await?.len();
        Ok(all)
    }

    pub(crate) async fn recall_state(
        &self,
        bucket: BucketId,
        at: WallTime,
    ) -> Result<Dataset, MetadataError> {
        let find = move |store: &Store| {
            let named = versions_of_bucket(store, bucket)?
                .into_iter()
                .map(|(_, row)| row);
            let named = named.filter(|row| row.prefix.is_none() && row.created <= at);
            let mut last = named.map(|row| (row.created, row.revision)).max();
            for state in kept_states(store, bucket, 0..u64::MAX)? {
                let (revision, row) = state?;
                last = last.max((row.created <= at).then_some((row.created, revision)));
            }
            Ok(last)
        };
        let (_, revision) = self
            .core
            .read(find)
            .await?
            .ok_or(TransferRefusal::NoSuchState)?;
        let recall = TransferCommand::Recall {
            bucket,
            revision,
            for_erasure: false,
        };
        match self.propose_transfer(recall).await? {
            Reply::Dataset(dataset) => Ok(dataset),
            _ => Err(unexpected_reply()),
        }
    }
}

fn transfers(store: &Store, bucket: BucketId) -> Result<BucketTransfers, StoreError> {
    let (ledger, replications) = (exports_of(store, bucket)?, lags(store, &bucket.bytes())?);
    let mut left_out = Vec::new();
    for export in replications
        .iter()
        .filter_map(|lag| newest_confirmed(&ledger, &lag.site))
    {
        left_out.extend(Some(summary(store, export)?).filter(|it| it.count > 0));
    }
    let mut current = Vec::new();
    for version in newest_versions(store, bucket) {
        let (_, row) = version?;
        if first_after(store, bucket, row.revision)?.is_some() {
            break;
        }
        current.extend(row.identity.filter(|_| row.prefix.is_none()));
    }
    Ok(BucketTransfers {
        exports: ledger.into_iter().map(|row| row.record).collect(),
        replications,
        mirror: (MIRRORS.get(store, &bucket)?.map(|it| status(store, it))).transpose()?,
        protection: protection(store, bucket)?,
        current,
        left_out,
        unanswered_erasures: 0,
    })
}

fn summary(store: &Store, export: &ExportRow) -> Result<LeftOutSummary, StoreError> {
    let mut summary = LeftOutSummary {
        site: export.record.site.clone(),
        ..LeftOutSummary::default()
    };
    for row in left_by(store, export) {
        let (row, reason) = row?;
        summary.count += 1;
        if summary.first.len() < MAX_NAMED {
            summary.first.push(LeftOutObject {
                key: row.key,
                reason,
            });
        }
    }
    Ok(summary)
}

fn status(store: &Store, mirror: MirrorRow) -> Result<MirrorStatus, StoreError> {
    let site = mirror.source.map(|(cluster, _)| site_of(store, cluster));
    let shown = match mirror.shown {
        Some(id) => DATASETS.get(store, &id)?.map(|row| row.shown(id)),
        None => None,
    };
    Ok(MirrorStatus {
        site: site.transpose()?.flatten().map(|site| site.name),
        is_demoted: mirror.is_demoted || mirror.source.is_none() && shown.is_some(),
        shown,
        is_receiving: mirror.work.is_some(),
        sender: mirror.sender,
    })
}
