//! The receiver's calls. The state decides what may arrive; here it is proven who has sent it.

use super::{Transfers, damaged, refused};
use crate::limits::{bounded_attributes, bounded_label};
use crate::objects::tags::{self, MAX_TAGS};
use messages::metadata::{
    DatasetDescription, DatasetIdentity, Import, MetadataError, MirrorChange, MirrorStage,
    MirrorWork, SignedLine, TransferContents, TransferHeader, TransferReceipt,
};
use messages::sites::Site;
use metadata_core::random;
use metadata_state::command::{
    Command, IncomingTransfer, NamespaceCommand, SealedMirrorChange, TransferCommand,
};
use metadata_state::queries::transfers::site_of;
use metadata_state::reply::TransferRefusal;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DATASETS, HEADS, MIRRORS, MirrorRow, RECEIVED};
use types::ClusterId;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::secret::OutsideKey;

/// A header that a known site has signed for this cluster.
struct VerifiedHeader {
    site: Site,
    transfer: IncomingTransfer,
    contents: TransferContents,
    /// In seconds since 1970.
    signed: u64,
}

impl Transfers {
    pub(crate) async fn open_import(
        &self,
        bucket: BucketId,
        header: String,
    ) -> Result<Import, MetadataError> {
        self.import(bucket, self.verify_header(bucket, &header).await?)
            .await
    }

    pub(crate) async fn open_older_import(
        &self,
        bucket: BucketId,
        header: String,
    ) -> Result<Import, MetadataError> {
        let mut verified = self.verify_header(bucket, &header).await?;
        verified.transfer.may_go_back = true;
        self.import(bucket, verified).await
    }

    async fn import(
        &self,
        bucket: BucketId,
        header: VerifiedHeader,
    ) -> Result<Import, MetadataError> {
        let VerifiedHeader {
            site,
            transfer,
            mut contents,
            signed,
        } = header;
        let is_whole = contents.prefix.is_none();
        let (from, record) = (transfer.from, contents.record.clone());
        let mut import = Import {
            site: site.name.clone(),
            number: record.number,
            version: record.version,
            erasures: contents.erasures.len(),
            receipt: None,
            is_repeated: true,
            is_older: false,
        };
        let (stream, id) = ((from.to_string(), record.bucket), record.id);
        let arrived = move |store: &Store| {
            Ok(RECEIVED
                .get(store, &stream)?
                .filter(|row| (row.id, row.mirror) == (id, bucket)))
        };
        if self.core.read_few(arrived.clone()).await?.is_none() {
            self.propose_transfer(TransferCommand::Open(transfer.clone()))
                .await?;
            self.note_erasures(bucket, &site, contents.erasures.clone())
                .await?;
            if let Some(mail) = contents.mail.take() {
                self.take_mail(bucket, (from, signed), mail).await?;
            }
            import.is_repeated = false;
            let mirror = self
                .core
                .read_few(move |store| MIRRORS.get(store, &bucket))
                .await?;
            if mirror
                .and_then(|mirror| mirror.work)
                .is_some_and(|work| work.stage == MirrorStage::Complete)
            {
                self.publish(transfer, contents).await?;
            }
        }
        if let Some(row) = self.core.read_few(arrived).await? {
            let receipt = TransferReceipt {
                received: id.to_string(),
                from: from.to_string(),
                to: self.core.cluster_id()?.to_string(),
                identity: record.identity.to_string(),
                number: record.number,
                signed: self.core.log.wall_now().0 / 1000,
                letter: self.write_letter(bucket, &site, None, false).await?,
            };
            let mirror = self
                .core
                .read_few(move |store| MIRRORS.get(store, &bucket))
                .await?;
            let shown_by = mirror.and_then(|mirror| mirror.shown_by);
            import.is_older = is_whole && shown_by.is_some_and(|number| number < record.number);
            let (asked, more) = self.requested_erasures_in(bucket).await?;
            import.erasures = asked.iter().filter(|it| it.site == site.name).count() + more;
            (import.version, import.receipt) = (row.version, Some(self.signed_line(&receipt)?));
        }
        Ok(import)
    }

    async fn verify_header(
        &self,
        bucket: BucketId,
        text: &str,
    ) -> Result<VerifiedHeader, MetadataError> {
        let line = SignedLine::<TransferHeader>::parse("header", text).map_err(refused)?;
        let (header, own) = (&line.value, self.core.cluster_id()?);
        if header.to != own.to_string() {
            let to =
                ClusterId::parse(&header.to).map_or_else(|| "?".to_owned(), |to| to.to_string());
            return Err(refused(format!(
                "it is meant for another site: cluster {to}, and this is {own}"
            )));
        }
        let site = self
            .signing_site(&line, &header.from, header.signed)
            .await?;
        let from = site.identity.cluster;
        let (contents, sealed): (TransferContents, _) = self
            .open_from_site(from, &header.transfer, &header.key, &header.contents)
            .await?;
        contents.description.check_lengths().map_err(refused)?;
        [&contents.label, &contents.expected_label]
            .into_iter()
            .try_for_each(bounded_label)?;
        if contents.record.id.to_string() != header.transfer || contents.record.site.len() > 64 {
            return Err(damaged());
        }
        let TransferContents {
            sender,
            record,
            prefix,
            base,
            label,
            expected_label,
            is_locked,
            is_automatic,
            ..
        } = contents.clone();
        let transfer = IncomingTransfer {
            bucket,
            from,
            record,
            prefix,
            base,
            label,
            expected_label,
            is_locked,
            is_automatic,
            key: sealed,
            sender,
            may_go_back: false,
        };
        Ok(VerifiedHeader {
            site,
            transfer,
            contents,
            signed: header.signed,
        })
    }

    pub(super) async fn open_transfer_key(
        &self,
        from: ClusterId,
        sealed: &[u8],
    ) -> Result<OutsideKey, MetadataError> {
        let key = self
            .site_key()
            .await?
            .and_then(|key| key.open_transfer_key(from, sealed).ok());
        key.ok_or_else(|| refused("it was sealed for a site key that this cluster no longer has; the sender adds this site again, and exports again"))
    }

    async fn publish(
        &self,
        transfer: IncomingTransfer,
        contents: TransferContents,
    ) -> Result<(), MetadataError> {
        let kek_version = self.core.bucket_row(transfer.bucket).await?.kek_version;
        let sealer = self.core.bucket_key(transfer.bucket, kek_version).await?;
        let inputs = contents.description.input_identities();
        let description =
            Some(contents.description).filter(|it| *it != DatasetDescription::default());
        let description =
            description.map(|it| sealer.seal_description(transfer.record.identity, &it));
        self.propose_transfer(TransferCommand::Publish {
            transfer,
            created: contents.created,
            kek_version,
            description,
            inputs,
        })
        .await
        .map(drop)
    }

    pub(crate) async fn mirror_work(
        &self,
        bucket: BucketId,
    ) -> Result<Option<MirrorWork>, MetadataError> {
        let find = move |store: &Store| {
            let Some(MirrorRow {
                source,
                work: Some(work),
                ..
            }) = MIRRORS.get(store, &bucket)?
            else {
                return Ok(None);
            };
            let base = work.base.map(|id| {
                DATASETS
                    .get(store, &id)?
                    .and_then(|row| Some((id, row.name.version_number()?)))
                    .ok_or(StoreError::Damaged)
            });
            let site = source
                .map(|(from, _)| site_of(store, from))
                .transpose()?
                .flatten();
            Ok(Some((site, base.transpose()?, work)))
        };
        let Some((site, base, work)) = self.core.read_few(find).await? else {
            return Ok(None);
        };
        let transfer = match work.transfer {
            Some((id, sealed)) => {
                let from = site.ok_or(TransferRefusal::NoSuchSite)?.identity.cluster;
                Some((id, self.open_transfer_key(from, &sealed).await?))
            }
            None => None,
        };
        Ok(Some(MirrorWork {
            turn: work.turn,
            stage: work.stage,
            base,
            transfer,
        }))
    }

    pub(crate) async fn note_mirror(
        &self,
        bucket: BucketId,
        turn: u64,
        from: MirrorStage,
        to: MirrorStage,
    ) -> Result<(), MetadataError> {
        self.propose_transfer(TransferCommand::Note {
            bucket,
            turn,
            from,
            to,
        })
        .await
        .map(drop)
    }

    pub(crate) async fn change_mirror(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        turn: u64,
        change: MirrorChange,
    ) -> Result<(), MetadataError> {
        let kek_version = self.core.bucket_row(bucket).await?.kek_version;
        let (sealer, version) = (
            self.core.bucket_key(bucket, kek_version).await?,
            VersionId::new(random()),
        );
        let change = match change {
            MirrorChange::Remove => SealedMirrorChange::Remove { marker: version },
            MirrorChange::Amend { tags, lock } => {
                tags::bounded(&tags, MAX_TAGS)?;
                let object = (bucket, key.clone());
                let head = self
                    .core
                    .read_few(move |store| HEADS.get(store, &object))
                    .await?;
                let version = head.ok_or(MetadataError::NoSuchObject)?.version;
                let tags = tags::sealed(&sealer, &key, version, &tags);
                SealedMirrorChange::Amend {
                    version,
                    kek_version,
                    tags,
                    lock: self.objects.new_lock(bucket, lock).await?,
                }
            }
            MirrorChange::Erased {
                length,
                modified,
                attributes,
            } => {
                bounded_attributes(&attributes)?;
                if !attributes
                    .erased
                    .as_ref()
                    .is_some_and(|erasure| erasure.is_whole())
                {
                    return Err(MetadataError::Malformed(
                        "an object without bytes is an erased one".to_owned(),
                    ));
                }
                let attributes = sealer.seal_attributes(&key, version, &attributes);
                SealedMirrorChange::Erased {
                    version,
                    kek_version,
                    length,
                    modified,
                    attributes,
                }
            }
        };
        self.core
            .propose(Command::Namespace(NamespaceCommand::ChangeMirror {
                bucket,
                key,
                turn,
                change,
            }))
            .await
            .map(drop)
    }

    pub(crate) async fn promote_mirror(&self, bucket: BucketId) -> Result<bool, MetadataError> {
        self.propose_transfer(TransferCommand::Promote { bucket })
            .await?;
        self.core
            .read_few(move |store| Ok(!MIRRORS.contains(store, &bucket)?))
            .await
    }

    pub(crate) async fn demote_bucket(&self, bucket: BucketId) -> Result<(), MetadataError> {
        let identity = DatasetIdentity(random());
        self.propose_transfer(TransferCommand::Demote { bucket, identity })
            .await
            .map(drop)
    }
}
