//! Sites and transfers: the part that needs keys (`docs/design/transfers.md`).
//!
//! | file | job |
//! | --- | --- |
//! | `sites.rs` | what operators ask, and what receipts of destructions cite |
//! | `choice.rs` | chooses what to send |
//! | `exports.rs` | signs headers, verifies receipts |
//! | `imports.rs` | verifies headers, writes to mirrors, signs receipts |
//! | `state.rs` | what a bucket has sent and received; a mirror's earlier states |
//! | `letters.rs` | carries requests to erase, and their answers |
//! | `outgoing_requests.rs`, `incoming_requests.rs` | keep those requests |
//! | `onward_requests.rs` | answers them for forks and further sites |
//! | `sent_copies.rs` | asks for copies that have left from a fork, and are gone here |
//! | `held_requests.rs` | remembers what to ask for while an erasure waits |
//! | `named_records.rs` | what destructions here have named |
//! | `erasures.rs` | the requests of sites below feature level 9 |
//! | `key_histories.rs` | what a bucket remembers about keys, for imports and transfers |
//! | `upkeep.rs` | the leader's rounds |

mod choice;
mod erasures;
mod exports;
pub(crate) mod held_requests;
mod imports;
mod incoming_requests;
mod key_histories;
mod letters;
mod named_records;
mod onward_requests;
pub(crate) mod outgoing_requests;
pub(crate) mod sent_copies;
mod sites;
mod state;
mod upkeep;

use crate::objects::Objects;
use bytes::Bytes;
use ca::{Role, TextSignature};
use jobs::Schedule;
use messages::metadata::{MetadataError, SignedLine};
use messages::sites::Site;
use metadata_core::Core;
use metadata_core::errors::unopened;
use metadata_state::command::{Command, TransferCommand};
use metadata_state::queries::transfers::site_of;
use metadata_state::reply::Reply;
use metadata_state::store::Store;
use metadata_state::tables::{SITE_SECRETS, SiteSecret};
use parking_lot::Mutex;
use seal::recovery::{RecoveryKey, seal_transfer_key};
use seal::transfer::{Message, TransferKey};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use types::id::{BucketId, ErasureRequestId, TransferId};
use types::secret::OutsideKey;
use types::{ClusterId, codec};
use upkeep::TransferUpkeep;
use zeroize::Zeroizing;

/// Most requests to erase that one letter or call is about.
const REQUESTS_AT_ONCE: usize = 1000;

/// Answers the calls about other sites.
pub struct Transfers {
    core: Arc<Core>,
    objects: Arc<Objects>,
    opened_lists: Mutex<named_records::OpenedLists>,
    askers: Mutex<outgoing_requests::Askers>,
}

/// A row of table `site secrets`: its name, its sealed value and its content.
type Secret<T> = (String, Bytes, T);

impl Transfers {
    pub(crate) fn start(core: &Arc<Core>, objects: &Arc<Objects>) -> Arc<Self> {
        let transfers = Arc::new(Self {
            core: Arc::clone(core),
            objects: Arc::clone(objects),
            opened_lists: Mutex::default(),
            askers: Mutex::default(),
        });
        let seldom = Schedule::every(core.config.pace.look_interval());
        core.lead(
            "leftovers of transfers",
            seldom,
            &transfers,
            TransferUpkeep::default,
        );
        transfers
    }

    pub(crate) async fn propose_transfer(
        &self,
        command: TransferCommand,
    ) -> Result<Reply, MetadataError> {
        self.core.propose(Command::Transfer(command.into())).await
    }

    pub(crate) async fn hold_dataset(&self, dataset: BucketId) -> Result<(), MetadataError> {
        self.propose_transfer(TransferCommand::Hold { dataset })
            .await
            .map(drop)
    }

    /// A row of table `site secrets`, as it is stored and opened.
    async fn site_secret(
        &self,
        name: &str,
    ) -> Result<Option<(Bytes, Zeroizing<Vec<u8>>)>, MetadataError> {
        let row = name.to_owned();
        let Some(sealed) = self
            .core
            .read_few(move |store| SITE_SECRETS.get(store, &row))
            .await?
        else {
            return Ok(None);
        };
        let plain = self
            .core
            .keyring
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
        let now = plain.map(|plain| self.core.keyring.seal_site_secret(name, plain));
        self.propose_transfer(TransferCommand::SetSecret {
            name: name.to_owned(),
            was,
            now,
        })
        .await
        .map(drop)
    }

    /// The rows whose names begin with `prefix`.
    pub(crate) async fn site_secrets<T: DeserializeOwned>(
        &self,
        prefix: String,
    ) -> Result<Vec<Secret<T>>, MetadataError> {
        self.open_secrets(
            self.core
                .read(move |store| SITE_SECRETS.entries(store, prefix.as_bytes()).collect())
                .await?,
        )
    }

    /// The requests of one kind from an id on, and the id of the next one.
    async fn requests_from<T: DeserializeOwned>(
        &self,
        kind: &str,
        bucket: BucketId,
        first: Option<ErasureRequestId>,
    ) -> Result<(Vec<Secret<T>>, Option<ErasureRequestId>), MetadataError> {
        let group = SiteSecret::group(kind, bucket.get());
        let (from, end) = (
            first.map_or_else(|| group.clone(), |id| format!("{group}{id}")),
            format!("{group}~"),
        );
        let read = move |store: &Store| {
            SITE_SECRETS
                .entries_between(store, from.as_bytes(), end.as_bytes())
                .take(REQUESTS_AT_ONCE + 1)
                .collect()
        };
        let mut rows: Vec<(String, Bytes)> = self.core.read(read).await?;
        let next = rows
            .get(REQUESTS_AT_ONCE)
            .and_then(|(name, _)| ErasureRequestId::parse(name.strip_prefix(&group)?));
        rows.truncate(REQUESTS_AT_ONCE);
        Ok((self.open_secrets(rows)?, next))
    }

    fn open_secrets<T: DeserializeOwned>(
        &self,
        rows: Vec<(String, Bytes)>,
    ) -> Result<Vec<Secret<T>>, MetadataError> {
        let open = |(name, sealed): (String, Bytes)| {
            let plain = self
                .core
                .keyring
                .open_site_secret(&name, &sealed)
                .map_err(unopened)?;
            let content = codec::decode(&plain).map_err(|_| MetadataError::RowDamaged)?;
            Ok((name, sealed, content))
        };
        rows.into_iter().map(open).collect()
    }

    /// Leaves a row that exists as it is.
    pub(crate) async fn add_site_secret(
        &self,
        name: &str,
        content: &(impl Serialize + Sync),
    ) -> Result<(), MetadataError> {
        match self.site_secret(name).await? {
            Some(_) => Ok(()),
            None => {
                self.set_site_secret(name, None, Some(&codec::encode(content)))
                    .await
            }
        }
    }

    async fn remove_site_secret(&self, name: &str) -> Result<(), MetadataError> {
        match self.site_secret(name).await? {
            Some((was, _)) => self.set_site_secret(name, Some(was), None).await,
            None => Ok(()),
        }
    }

    /// The key, sealed for a site, and the contents under that key. Both are in hex.
    fn seal_for_site(
        &self,
        site: &Site,
        id: TransferId,
        key: &OutsideKey,
        contents: &impl Serialize,
    ) -> Result<(String, String), MetadataError> {
        let sealed = seal_transfer_key(&site.identity.key, self.core.cluster_id()?, key)
            .map_err(|_| refused("the site's key is damaged; add the site again"))?;
        let contents = TransferKey::new(id, key).seal(Message::Contents, &codec::encode(contents));
        Ok((hex::encode(sealed), hex::encode(contents)))
    }

    /// Opens what [`Self::seal_for_site`] has sealed at another site. Also returns the sealed key.
    async fn open_from_site<T: DeserializeOwned>(
        &self,
        from: ClusterId,
        id: &str,
        key: &str,
        contents: &str,
    ) -> Result<(T, Bytes), MetadataError> {
        let sealed = Bytes::from(hex::decode(key).map_err(|_| damaged())?);
        let id = TransferId::parse(id).ok_or_else(damaged)?;
        let key = TransferKey::new(id, &self.open_transfer_key(from, &sealed).await?);
        let plain = key.open(
            Message::Contents,
            &hex::decode(contents).map_err(|_| damaged())?,
        );
        let contents = codec::decode(&plain.map_err(|_| damaged())?).map_err(|_| damaged())?;
        Ok((contents, sealed))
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

    /// A line of JSON, and the line with its signature.
    fn signed_line(&self, value: &impl Serialize) -> Result<String, MetadataError> {
        let text =
            serde_json::to_string(value).expect("text and numbers have a form in JSON") + "\n";
        let signature = self.core.sign(&text)?.to_text();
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
        let site = self.core.read(move |store| site_of(store, cluster)).await?;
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

fn damaged() -> MetadataError {
    refused("its header is damaged")
}

fn refused(why: impl Into<String>) -> MetadataError {
    MetadataError::TransferRefused(why.into())
}
