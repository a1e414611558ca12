//! Sites and transfers: the part that needs keys (`docs/design/transfers.md`).
//!
//! | file | job |
//! | --- | --- |
//! | `sites.rs` | what operators ask, and what receipts of destructions cite |
//! | `exports.rs` | chooses what to send, signs headers, verifies receipts |
//! | `imports.rs` | verifies headers, writes to mirrors, signs receipts |
//! | `erasures.rs` | what sites ask each other to erase |
//! | `upkeep.rs` | the leader's rounds |

mod erasures;
mod exports;
mod imports;
mod sites;
mod upkeep;

pub(crate) use imports::received;

use crate::server::MetadataServer;
use crate::server::unopened;
use bytes::Bytes;
use ca::{Identity, Role, TextSignature};
use metadata_state::command::{Command, TransferCommand};
use metadata_state::feature_level;
use metadata_state::queries::transfers::{exports_of, lags, site_of};
use metadata_state::reply::Reply;
use metadata_state::store::StoreError;
use metadata_state::tables::TableKey;
use metadata_state::tables::{DATASETS, MIRRORS, MirrorRow, SITE_SECRETS, SiteSecret};
use seal::recovery::RecoveryKey;
use serde::Serialize;
use types::ClusterId;
use types::id::BucketId;
use types::wire::metadata::{BucketTransfers, MetadataError, MirrorStatus, SignedLine};
use types::wire::sites::Site;
use zeroize::Zeroizing;

impl MetadataServer {
    pub(crate) async fn propose_transfer(
        &self,
        command: TransferCommand,
    ) -> Result<Reply, MetadataError> {
        self.require_level(feature_level::TRANSFERS).await?;
        self.propose(Command::Transfer(command.into())).await
    }

    pub(crate) async fn hold_dataset(&self, dataset: BucketId) -> Result<(), MetadataError> {
        self.propose_transfer(TransferCommand::Hold { dataset })
            .await
            .map(drop)
    }

    pub(crate) async fn bucket_transfers(
        &self,
        bucket: BucketId,
    ) -> Result<BucketTransfers, MetadataError> {
        self.read(move |store| {
            let status = |mirror: MirrorRow| -> Result<_, StoreError> {
                let site = mirror
                    .source
                    .map(|(cluster, _)| site_of(store, cluster))
                    .transpose()?;
                let shown = mirror.shown.map(|id| {
                    Ok::<_, StoreError>(DATASETS.get(store, &id)?.map(|row| row.shown(id)))
                });
                Ok(MirrorStatus {
                    site: site.flatten().map(|site| site.name),
                    shown: shown.transpose()?.flatten(),
                    is_receiving: mirror.work.is_some(),
                })
            };
            Ok(BucketTransfers {
                exports: exports_of(store, bucket)?
                    .into_iter()
                    .map(|row| row.record)
                    .collect(),
                replications: lags(store, &bucket.bytes())?,
                mirror: MIRRORS.get(store, &bucket)?.map(status).transpose()?,
            })
        })
        .await
    }

    /// A row of table `site secrets`, as it is stored and opened.
    async fn site_secret(
        &self,
        name: &str,
    ) -> Result<Option<(Bytes, Zeroizing<Vec<u8>>)>, MetadataError> {
        let row = name.to_owned();
        let Some(sealed) = self
            .read_few(move |store| SITE_SECRETS.get(store, &row))
            .await?
        else {
            return Ok(None);
        };
        let plain = self
            .keys
            .open_site_secret(name, &sealed)
            .map_err(unopened)?;
        Ok(Some((sealed, plain)))
    }

    /// `Unavailable` if the row is not `was` any more.
    async fn set_site_secret(
        &self,
        name: &str,
        was: Option<Bytes>,
        plain: Option<&[u8]>,
    ) -> Result<(), MetadataError> {
        self.note_level().await?;
        let now = plain.map(|plain| self.keys.seal_site_secret(name, plain));
        self.propose_transfer(TransferCommand::SetSecret {
            name: name.to_owned(),
            was,
            now,
        })
        .await
        .map(drop)
    }

    /// `None`: this cluster was never introduced to another one.
    async fn site_key(&self) -> Result<Option<RecoveryKey>, MetadataError> {
        let secret = self.site_secret(SiteSecret::KEY).await?;
        secret
            .map(|(_, plain)| {
                RecoveryKey::from_bytes(&plain).map_err(|_| MetadataError::RowDamaged)
            })
            .transpose()
    }

    fn cluster_id(&self) -> Result<ClusterId, MetadataError> {
        let own = self
            .credentials
            .get()
            .and_then(|own| Identity::from_certificate(&own.certificate()).ok());
        own.map(|own| own.cluster)
            .ok_or_else(|| MetadataError::Unavailable("this server has no certificate".to_owned()))
    }

    /// A line of JSON, and the line with its signature.
    fn signed_line(&self, value: &impl Serialize) -> Result<String, MetadataError> {
        let text =
            serde_json::to_string(value).expect("text and numbers have a form in JSON") + "\n";
        let signature = self.sign(&text)?.to_text();
        Ok(text + &signature)
    }

    /// The site whose metadata server has signed a line in the name of the cluster `from`.
    async fn signing_site<T>(
        &self,
        line: &SignedLine<T>,
        from: &str,
        signed: u64,
    ) -> Result<Site, MetadataError> {
        let cluster = ClusterId::parse(from).ok_or_else(|| refused("it names no cluster"))?;
        let site = self.read(move |store| site_of(store, cluster)).await?;
        let site = site.ok_or_else(|| {
            refused(format!(
                "it is from cluster {cluster}, which is not a site here; see `strongroom site add`"
            ))
        })?;
        let signer =
            TextSignature::from_hex(&line.signature.certificate, &line.signature.signature)
                .and_then(|signature| {
                    signature.verify(&site.authority.0[..].into(), line.text.as_bytes(), signed)
                });
        match signer {
            Ok(signer) if (signer.cluster, signer.role) == (cluster, Role::Metadata) => Ok(site),
            Ok(_) => Err(refused(format!(
                "its signer is no metadata server of {}",
                site.name
            ))),
            Err(error) => Err(refused(format!(
                "it was altered, or {} has not signed it: {error}",
                site.name
            ))),
        }
    }
}

fn refused(why: impl Into<String>) -> MetadataError {
    MetadataError::TransferRefused(why.into())
}
