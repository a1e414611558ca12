//! The sender's calls.

use super::choice::{Choice, choose_next, choose_version};
use super::erasures::MAX_ERASURES;
use super::{Transfers, refused};
use messages::metadata::{
    DatasetIdentity, Export, ExportRecord, ExportSource, LeftOutObject, MetadataError, SenderState,
    SignedLine, TransferContents, TransferHeader, TransferReceipt, WantedExport,
};
use metadata_core::errors::unexpected_reply;
use metadata_core::random;
use metadata_state::command::{NewExport, TransferCommand};
use metadata_state::queries::transfers::{
    ExportPermission, exports_of, ledger_ends, live_dataset, permission, protection, received_by,
};
use metadata_state::queries::unsent::{MAX_NOTED, left_by};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DatasetRow, EXPORTS, ExportRow, SiteSecret};
use std::ops::Range;
use types::id::{BucketId, TransferId};
use types::secret::OutsideKey;

impl Transfers {
    pub(crate) async fn begin_export(
        &self,
        bucket: BucketId,
        site: String,
        wanted: WantedExport,
    ) -> Result<Option<Export>, MetadataError> {
        let (destructions, has_erasures) = self.untold_destructions(bucket, &site).await?;
        let is_continuous = matches!(wanted, WantedExport::Next { .. });
        let (choice, is_fresh) = match wanted {
            WantedExport::Open(number) => return self.header_of(bucket, number).await.map(Some),
            WantedExport::Version { number, since } => {
                let choose = move |store: &Store| choose_version(store, bucket, number, since);
                (self.core.read(choose).await??, false)
            }
            WantedExport::Next {
                known,
                shown,
                round,
            } => {
                let (to, seen) = (site.clone(), shown.clone());
                let choose = move |store: &Store| {
                    let shown = shown.as_deref().filter(|_| !has_erasures);
                    choose_next(store, bucket, &to, &known, shown, &round.skipped)
                };
                let choice = self.core.read(choose).await??;
                self.note_contact(bucket, &site, seen.as_deref()).await?;
                (choice, round.is_fresh)
            }
        };
        let Some(choice) = choice else {
            return Ok(None);
        };
        let open = self.find_open(bucket, &site, choice, is_continuous).await?;
        let number = match open.filter(|_| !is_fresh) {
            Some(number) => number,
            None => {
                self.enter_export(bucket, site, choice, is_continuous, destructions)
                    .await?
            }
        };
        self.header_of(bucket, number).await.map(Some)
    }

    async fn note_contact(
        &self,
        bucket: BucketId,
        site: &str,
        shown: Option<&str>,
    ) -> Result<(), MetadataError> {
        let shown = shown
            .and_then(TransferId::parse)
            .map(|it| DatasetIdentity(*it.as_bytes()));
        let site = site.to_owned();
        self.propose_transfer(TransferCommand::Contact {
            bucket,
            site,
            shown,
        })
        .await
        .map(drop)
    }

    pub(crate) async fn leave_out(
        &self,
        bucket: BucketId,
        number: u64,
        objects: Vec<LeftOutObject>,
    ) -> Result<(), MetadataError> {
        for objects in objects.chunks(MAX_NOTED).map(<[_]>::to_vec) {
            self.propose_transfer(TransferCommand::LeaveOut {
                bucket,
                number,
                objects,
            })
            .await?;
        }
        Ok(())
    }

    /// An interrupted transfer goes on, unless a later one has begun: the receiver might take that first.
    async fn find_open(
        &self,
        bucket: BucketId,
        site: &str,
        choice: Choice,
        is_continuous: bool,
    ) -> Result<Option<u64>, MetadataError> {
        let all = self
            .core
            .read(move |store| exports_of(store, bucket))
            .await?;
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
        let key = self
            .core
            .keyring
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
        let all = self
            .core
            .read(move |store| exports_of(store, bucket))
            .await?;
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
                "transfer {number} has ended: it or a later one has a receipt, its version was removed, or a record in it was erased"
            ))
        };
        let find = move |store: &Store| {
            let Some(row) = EXPORTS.get(store, &(bucket, number))? else {
                return Ok(None);
            };
            let dataset = (!row.record.is_continuous).then_some(row.dataset);
            Ok(Some((
                permission(store, bucket, &row.record.site, dataset)?,
                row,
            )))
        };
        let (allowed, row) = self.core.read(find).await?.ok_or_else(ended)?;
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
                is_automatic,
                ..
            },
            _,
            key,
        ) = self.open_export(bucket, number).await?;
        Ok(ExportSource {
            may_be_partial: is_automatic && record.is_continuous,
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
        let (dataset, base) = self.core.read(find).await?;
        let dataset = dataset.ok_or(MetadataError::NoSuchBucket)?;
        let base = base
            .map(|base| {
                base.and_then(|base| base.identity)
                    .ok_or(MetadataError::NoSuchBucket)
            })
            .transpose()?;
        let (export, version) = (row.clone(), dataset.clone());
        let sender = self
            .core
            .read(move |store| sender_state(store, &export, &version))
            .await?;
        let mut erasures = self
            .erasures_in(bucket, row.to, row.destructions.clone())
            .await?;
        erasures.truncate(MAX_ERASURES);
        let contents = TransferContents {
            mail: Some(self.some_mail_for(bucket, &allowed.site).await?),
            sender,
            record: row.record.clone(),
            prefix: dataset.prefix,
            created: dataset.created,
            base,
            label: allowed.bucket.label,
            expected_label: allowed.label_there,
            is_locked: allowed.bucket.lock.is_some(),
            is_automatic: row.is_automatic,
            description: self.objects.dataset_description(id).await?,
            erasures,
        };
        let (from, receiver) = (self.core.cluster_id()?, &allowed.site.identity);
        let (key, contents) = self.seal_for_site(&allowed.site, row.record.id, &key, &contents)?;
        let header = TransferHeader {
            transfer: row.record.id.to_string(),
            from: from.to_string(),
            to: receiver.cluster.to_string(),
            site_key: receiver.key.id().to_string(),
            key,
            contents,
            signed: self.core.log.wall_now().0 / 1000,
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
            letter,
            ..
        } = line.value.clone();
        let site = self.signing_site(&line, &to, signed).await?;
        let row = self
            .core
            .read(move |store| EXPORTS.get(store, &(bucket, number)))
            .await?;
        let row = row
            .filter(|row| row.record.id.to_string() == received && row.to == site.identity.cluster);
        let record = row
            .ok_or_else(|| refused("the receipt is for no transfer of this bucket"))?
            .record;
        self.propose_transfer(TransferCommand::Confirm { bucket, number })
            .await?;
        if let Some(letter) = letter {
            match self.read_letter(bucket, &letter).await {
                // This site may have got another key since. The next letter says the same.
                Err(MetadataError::TransferRefused(why)) => {
                    tracing::warn!(why, "the letter in a receipt does not open");
                }
                read => drop(read?),
            }
        }
        Ok(ExportRecord {
            confirmed: record.confirmed.or(Some(self.core.log.wall_now())),
            ..record
        })
    }
}

/// `None`: the bucket is gone.
fn sender_state(
    store: &Store,
    export: &ExportRow,
    dataset: &DatasetRow,
) -> Result<Option<SenderState>, StoreError> {
    let ExportRecord {
        bucket,
        version,
        identity,
        ..
    } = export.record;
    let Some(protection) = protection(store, bucket)? else {
        return Ok(None);
    };
    let ledger = exports_of(store, bucket)?;
    let has_same_number = |row: &&ExportRow| {
        row.record.version == version && row.record.identity != identity && !row.is_automatic
    };
    let replaced = ledger.iter().filter(has_same_number);
    let mut replaced: Vec<_> = replaced.map(|row| row.record.identity).collect();
    replaced.dedup();
    let left_out =
        left_by(store, export).try_fold(dataset.left_out, |count, row| row.map(|_| count + 1))?;
    Ok(Some(SenderState {
        ledger_ends: ledger_ends(&ledger),
        received: received_by(store, bucket, export.to)?,
        // A mirror has at most one of them under this number.
        replaced: replaced.split_off(replaced.len().saturating_sub(100)),
        left_out,
        protection,
    }))
}
