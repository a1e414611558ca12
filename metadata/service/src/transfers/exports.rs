//! The sender's calls.

use super::refused;
use crate::server::MetadataServer;
use crate::server::random;
use crate::server::unexpected_reply;
use metadata_state::command::{NewExport, TransferCommand};
use metadata_state::feature_level;
use metadata_state::queries::changes::first_after;
use metadata_state::queries::transfers::{
    ExportPermission, exports_of, live_dataset, permission, versions_of_bucket,
};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{AUTOMATIC, DatasetRow, EXPORTS, ExportRow, MIRRORS, SiteSecret};
use seal::recovery::seal_transfer_key;
use seal::transfer::{Message, TransferKey};
use std::ops::Range;
use types::codec;
use types::id::{BucketId, TransferId};
use types::secret::OutsideKey;
use types::wire::metadata::{
    Export, ExportRecord, ExportSource, MetadataError, SignedLine, TransferContents,
    TransferHeader, TransferReceipt, WantedExport,
};

/// What is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Choice {
    /// `None`: what the bucket has now.
    dataset: Option<BucketId>,
    base: Option<BucketId>,
}

type Chosen = Result<Result<Option<Choice>, MetadataError>, StoreError>;

impl MetadataServer {
    pub(crate) async fn begin_export(
        &self,
        bucket: BucketId,
        site: String,
        wanted: WantedExport,
    ) -> Result<Option<Export>, MetadataError> {
        self.require_level(feature_level::TRANSFERS).await?;
        let (is_continuous, to) = (matches!(wanted, WantedExport::Next { .. }), site.clone());
        let (destructions, has_erasures) = self.untold_destructions(bucket, &site).await?;
        let choose = move |store: &Store| match &wanted {
            WantedExport::Version { number, since } => {
                choose_version(store, bucket, *number, *since)
            }
            WantedExport::Next { known, shown } => choose_next(
                store,
                bucket,
                &to,
                known,
                shown.as_deref().filter(|_| !has_erasures),
            ),
        };
        let Some(choice) = self.read(choose).await?? else {
            return Ok(None);
        };
        let number = match self.find_open(bucket, &site, choice, is_continuous).await? {
            Some(number) => number,
            None => {
                self.enter_export(bucket, site, choice, is_continuous, destructions)
                    .await?
            }
        };
        self.header_of(bucket, number).await.map(Some)
    }

    /// An interrupted transfer goes on, unless a later one has begun: the receiver might take that first.
    async fn find_open(
        &self,
        bucket: BucketId,
        site: &str,
        choice: Choice,
        is_continuous: bool,
    ) -> Result<Option<u64>, MetadataError> {
        let all = self.read(move |store| exports_of(store, bucket)).await?;
        let is_same = |row: &&ExportRow| {
            (Some(row.dataset), row.base, row.record.is_continuous)
                == (choice.dataset, choice.base, is_continuous)
        };
        let Some(row) = all
            .iter()
            .filter(|row| row.record.site == site)
            .rfind(is_same)
        else {
            return Ok(None);
        };
        let is_last =
            !is_continuous || all.iter().rfind(|row| row.record.site == site) == Some(row);
        let has_key = self
            .site_secret(&SiteSecret::export(row.record.id))
            .await?
            .is_some();
        Ok((is_last && has_key).then_some(row.record.number))
    }

    async fn enter_export(
        &self,
        bucket: BucketId,
        site: String,
        Choice { dataset, base }: Choice,
        is_continuous: bool,
        destructions: Range<u64>,
    ) -> Result<u64, MetadataError> {
        let (id, key) = (TransferId::new(random()), OutsideKey::new(random()));
        self.note_level().await?;
        let key = self
            .keys
            .seal_site_secret(&SiteSecret::export(id), key.expose());
        self.propose_transfer(TransferCommand::Export(NewExport {
            id,
            bucket,
            site,
            dataset,
            base,
            is_continuous,
            destructions,
            key,
        }))
        .await?;
        let all = self.read(move |store| exports_of(store, bucket)).await?;
        let entered = all.iter().rfind(|row| row.record.id == id);
        entered
            .map(|row| row.record.number)
            .ok_or_else(unexpected_reply)
    }

    /// An open transfer that may still leave.
    async fn open_export(
        &self,
        bucket: BucketId,
        number: u64,
    ) -> Result<(ExportRow, ExportPermission, OutsideKey), MetadataError> {
        let ended = || {
            refused(format!(
                "transfer {number} has ended: it or a later one has a receipt, or its version was removed"
            ))
        };
        let find = move |store: &Store| {
            let Some(row) = EXPORTS.get(store, &(bucket, number))? else {
                return Ok(None);
            };
            let dataset = Some(row.dataset).filter(|_| !row.record.is_continuous);
            Ok(Some((
                permission(store, bucket, &row.record.site, dataset)?,
                row,
            )))
        };
        let (allowed, row) = self.read(find).await?.ok_or_else(ended)?;
        // The name may be another cluster's by now.
        let allowed = Some(allowed?).filter(|allowed| allowed.site.identity.cluster == row.to);
        let (_, key) = self
            .site_secret(&SiteSecret::export(row.record.id))
            .await?
            .ok_or_else(ended)?;
        let key = key[..]
            .try_into()
            .map(OutsideKey::new)
            .map_err(|_| MetadataError::RowDamaged)?;
        Ok((row, allowed.ok_or_else(ended)?, key))
    }

    pub(crate) async fn export_source(
        &self,
        bucket: BucketId,
        number: u64,
    ) -> Result<ExportSource, MetadataError> {
        let (
            ExportRow {
                record,
                dataset,
                base,
                ..
            },
            _,
            key,
        ) = self.open_export(bucket, number).await?;
        Ok(ExportSource {
            record,
            dataset,
            base,
            key,
        })
    }

    async fn header_of(&self, bucket: BucketId, number: u64) -> Result<Export, MetadataError> {
        let (row, allowed, key) = self.open_export(bucket, number).await?;
        let (id, base) = (row.dataset, row.base);
        let find = move |store: &Store| {
            let base = base
                .map(|base| live_dataset(store, bucket, base))
                .transpose()?;
            Ok((live_dataset(store, bucket, id)?, base))
        };
        let (dataset, base) = self.read(find).await?;
        let dataset = dataset.ok_or(MetadataError::NoSuchBucket)?;
        let base = base
            .map(|base| {
                base.and_then(|base| base.identity)
                    .ok_or(MetadataError::NoSuchBucket)
            })
            .transpose()?;
        let contents = TransferContents {
            record: row.record.clone(),
            prefix: dataset.prefix,
            created: dataset.created,
            base,
            label: allowed.bucket.label,
            expected_label: allowed.label_there,
            is_locked: allowed.bucket.lock.is_some(),
            is_automatic: row.is_automatic,
            description: self.dataset_description(id).await?,
            erasures: self.erasures_in(bucket, row.destructions.clone()).await?,
        };
        let (from, receiver) = (self.cluster_id()?, &allowed.site.identity);
        let sealed = seal_transfer_key(&receiver.key, from, &key)
            .map_err(|_| refused("the site's key is damaged; add the site again"))?;
        let header = TransferHeader {
            transfer: row.record.id.to_string(),
            from: from.to_string(),
            to: receiver.cluster.to_string(),
            site_key: receiver.key.id().to_string(),
            key: hex::encode(sealed),
            contents: hex::encode(
                TransferKey::new(row.record.id, &key)
                    .seal(Message::Contents, &codec::encode(&contents)),
            ),
            signed: self.log.wall_now().0 / 1000,
        };
        Ok(Export {
            header: self.signed_line(&header)?,
            record: row.record,
        })
    }

    pub(crate) async fn confirm_export(
        &self,
        bucket: BucketId,
        receipt: String,
    ) -> Result<ExportRecord, MetadataError> {
        let line = SignedLine::<TransferReceipt>::parse("receipt", &receipt).map_err(refused)?;
        let TransferReceipt {
            received,
            to,
            number,
            signed,
            ..
        } = line.value.clone();
        let site = self.signing_site(&line, &to, signed).await?;
        let row = self
            .read(move |store| EXPORTS.get(store, &(bucket, number)))
            .await?;
        let row = row
            .filter(|row| row.record.id.to_string() == received && row.to == site.identity.cluster);
        let record = row
            .ok_or_else(|| refused("the receipt is for no transfer of this bucket"))?
            .record;
        self.propose_transfer(TransferCommand::Confirm { bucket, number })
            .await?;
        Ok(ExportRecord {
            confirmed: record.confirmed.or(Some(self.log.wall_now())),
            ..record
        })
    }
}

fn choose_version(store: &Store, bucket: BucketId, number: u32, since: Option<u32>) -> Chosen {
    let versions = versions_of_bucket(store, bucket)?;
    let find = |number| {
        let found = versions
            .iter()
            .find(|(_, row)| row.name.version_number() == Some(number));
        found.ok_or_else(|| refused(format!("the data set has no version v{number}")))
    };
    let choose = || {
        let ((id, row), base) = (find(number)?, since.map(find).transpose()?);
        match base {
            Some((_, base)) if !is_base_of(base, row) => Err(refused(
                "a difference needs an earlier version that has the same keys or all, and was named at feature level 8 or above; export the version whole",
            )),
            _ => Ok(Some(Choice {
                dataset: Some(*id),
                base: base.map(|(id, _)| *id),
            })),
        }
    };
    Ok(choose())
}

fn is_base_of(base: &DatasetRow, version: &DatasetRow) -> bool {
    base.identity.is_some()
        && base.revision < version.revision
        && (base.prefix.is_none() || base.prefix == version.prefix)
}

/// The base is the newest version that both sides have. The versions after it follow in order, then the bucket itself.
/// Without `shown`, that is sent even if nothing has changed.
fn choose_next(
    store: &Store,
    bucket: BucketId,
    site: &str,
    known: &[String],
    shown: Option<&str>,
) -> Chosen {
    let allowed = match permission(store, bucket, site, None)? {
        Ok(allowed) => allowed,
        Err(refusal) => return Ok(Err(refusal.into())),
    };
    let mirror = MIRRORS.get(store, &bucket)?;
    if mirror.as_ref().is_some_and(|it| {
        it.source
            .is_none_or(|(from, _)| from == allowed.site.identity.cluster)
    }) {
        return Ok(Err(refused(
            "the bucket is a mirror itself; replicate in the other direction, or promote it",
        )));
    }
    let (versions, ledger) = (
        versions_of_bucket(store, bucket)?,
        exports_of(store, bucket)?,
    );
    let identity = |(id, row): &(BucketId, DatasetRow)| row.shown(*id).shown_identity().to_string();
    let base = versions.iter().find(|it| {
        it.1.prefix.is_none() && it.1.identity.is_some() && known.contains(&identity(it))
    });
    let after = base.map_or(0, |(_, row)| row.revision);
    let choice = |dataset| {
        Ok(Ok(Some(Choice {
            dataset,
            base: base.map(|(id, _)| *id),
        })))
    };
    for version in versions
        .iter()
        .rev()
        .filter(|it| it.1.revision > after && !known.contains(&identity(it)))
    {
        let is_open = |row: &ExportRow| {
            row.record.site == site && row.dataset == version.0 && row.record.confirmed.is_none()
        };
        // A state that was never sent, or has arrived and is gone there, is outdated.
        let is_state = AUTOMATIC.contains(store, &(bucket, version.0))? && mirror.is_none();
        if !is_state || ledger.iter().any(is_open) {
            return choice(Some(version.0));
        }
    }
    let has_receipt = |id| {
        ledger.iter().any(|row| {
            row.record.site == site && row.dataset == id && row.record.confirmed.is_some()
        })
    };
    // A lost receipt is made up for by an empty transfer.
    let is_current = base.is_some_and(|base| shown == Some(&identity(base)) && has_receipt(base.0))
        && first_after(store, bucket, after)?.is_none();
    match is_current || mirror.is_some() {
        true => Ok(Ok(None)),
        false => choice(None),
    }
}
