//! Users and access keys. Secrets are sealed on their way into the log, and opened only for gateways.
//!
//! A user can be removed only without keys and without buckets. `apply` checks the keys. This module checks the
//! buckets that exist, by an index, and `apply` those that were created since.
//!
//! Giving gateways only the daily keys of Signature Version 4 would still let a thief sign for a day, and sign URLs for
//! seven.

use super::Accounts;
use bytes::Bytes;
use messages::accounts::{
    AccessKeyInfo, AccessKeySecret, AccessKeyState, Credential, MAX_ACCESS_KEY_LENGTH,
    NewAccessKey, PolicyDocument, Selection, User, is_access_key_id, is_user_name,
};
use messages::metadata::MetadataError;
use messages::policies::UserGroup;
use messages::trail::RefusedRequest;
use metadata_core::errors::{unavailable, unexpected_reply};
use metadata_core::peer_calls::{KEY_DISCLOSURE_PATH, KeyDisclosure};
use metadata_core::random;
use metadata_state::command::{ClusterCommand, Command, NamespaceCommand};
use metadata_state::queries::accounts;
use metadata_state::queries::buckets::lowest_future_bucket;
use metadata_state::queries::policies::{AppliedPolicy, policies_for_user};
use metadata_state::reply::{Refusal, Reply, not_approved};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    ACCESS_KEYS, AccessKeyRow, DISCLOSED_KEYS, TableKey, USER_KEYS, USERS,
};
use seal::access_key::{AccessKeyContext, random_access_key};
use std::time::Duration;
use types::codec;
use types::id::{BucketId, NodeId, TenantId};

/// Most disclosures that are remembered.
const MAX_REMEMBERED_DISCLOSURES: usize = 100_000;
/// How long the leader may take to record that a gateway learns a key.
const DISCLOSURE_TIMEOUT: Duration = Duration::from_secs(5);
/// Shortest secret that a user may choose, in characters. It has to be hard to guess.
const MIN_SECRET_LENGTH: usize = 16;

pub(crate) fn cluster(command: ClusterCommand) -> Command {
    Command::Cluster(command)
}

impl Accounts {
    /// The audit has read the requests from the call.
    pub(crate) async fn note_refused(
        &self,
        _: Vec<RefusedRequest>,
        _: u64,
    ) -> Result<(), MetadataError> {
        Ok(())
    }

    pub(crate) async fn users(&self, only: Option<Selection>) -> Result<Vec<User>, MetadataError> {
        self.core
            .read(move |store| accounts::users(store, only.as_ref()))
            .await
    }

    pub(crate) async fn keys(
        &self,
        user: Option<String>,
        only: Option<Selection>,
    ) -> Result<Vec<AccessKeyInfo>, MetadataError> {
        self.core.read(move |store| keys(store, user, only)).await?
    }

    pub(crate) async fn set_key_state(
        &self,
        id: String,
        state: AccessKeyState,
    ) -> Result<(), MetadataError> {
        let set = ClusterCommand::SetKeyState { id, state };
        self.core.propose(cluster(set)).await.map(drop)
    }

    pub(crate) async fn remove_key(&self, id: String) -> Result<(), MetadataError> {
        let remove = ClusterCommand::RemoveKey { id };
        self.core.propose(cluster(remove)).await.map(drop)
    }

    pub(crate) async fn groups(
        &self,
        only: Option<Selection>,
    ) -> Result<Vec<UserGroup>, MetadataError> {
        self.core
            .read(move |store| accounts::groups(store, only.as_ref()))
            .await
    }

    /// Gives every bucket of `from` to `to`, and returns how many there were. Both are values of `Bucket::owner`.
    ///
    /// # Errors
    /// When the service does not answer. Some buckets have changed then, and another call changes the rest.
    pub async fn change_owner(&self, from: String, to: String) -> Result<usize, MetadataError> {
        let owned = self.core.owned_buckets(from.clone()).await?;
        for bucket in &owned {
            let change = NamespaceCommand::ChangeOwner {
                bucket: *bucket,
                from: from.clone(),
                to: to.clone(),
            };
            self.core.propose(Command::Namespace(change)).await?;
        }
        Ok(owned.len())
    }

    pub(crate) async fn add_user(
        &self,
        name: String,
        tenant: TenantId,
    ) -> Result<User, MetadataError> {
        if !is_user_name(&name) {
            let text = "a user's name has 1 to 64 letters, digits and +=,.@_-";
            return Err(MetadataError::Malformed(text.to_owned()));
        }
        let id = random_user_id();
        let add = ClusterCommand::AddUser { name, id, tenant };
        match self.core.propose(cluster(add)).await? {
            Reply::User(user) => Ok(user),
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn remove_user(&self, name: String) -> Result<(), MetadataError> {
        let asked = name.clone();
        let row = self.core.read_few(move |store| USERS.get(store, &asked));
        let user = row.await?.ok_or(MetadataError::NoSuchUser)?.user;
        let checked = self.check_no_buckets(&user.id, MetadataError::UserInUse);
        let remove = ClusterCommand::RemoveUser {
            name,
            unchecked_from: Some(checked.await?),
            id: user.id,
        };
        self.core.propose(cluster(remove)).await.map(drop)
    }

    /// Fails with `refusal` if a user or role owns a bucket. Otherwise returns the lowest id of a bucket that it may get later.
    pub(super) async fn check_no_buckets(
        &self,
        owner: &str,
        refusal: MetadataError,
    ) -> Result<BucketId, MetadataError> {
        let unchecked_from = self.core.read(lowest_future_bucket).await?;
        if !self.core.owned_buckets(owner.to_owned()).await?.is_empty() {
            return Err(refusal);
        }
        Ok(unchecked_from)
    }

    pub(crate) async fn add_key(&self, new: NewAccessKey) -> Result<Credential, MetadataError> {
        self.make_key(new, None).await
    }

    pub(crate) async fn add_own_key(&self, of: String) -> Result<Credential, MetadataError> {
        let id = of.clone();
        let read = move |store: &Store| ACCESS_KEYS.get(store, &id);
        let Some(AccessKeyRow::Held { key, .. }) = self.core.read(read).await? else {
            return Err(MetadataError::NoSuchKey);
        };
        let new = NewAccessKey {
            user: key.user,
            label: key.label,
            given: None,
        };
        self.make_key(new, Some(of)).await
    }

    /// Creates a key. `of` is the key with the same user and label that asks for it, if one does.
    async fn make_key(
        &self,
        new: NewAccessKey,
        of: Option<String>,
    ) -> Result<Credential, MetadataError> {
        let (id, secret) = new.given.unwrap_or_else(random_access_key);
        well_formed(&id, &secret)?;
        crate::limits::bounded_label(&new.label)?;
        let name = new.user.clone();
        let row = self.core.read(move |store| USERS.get(store, &name)).await?;
        let user = row.ok_or(MetadataError::NoSuchUser)?.user;
        let context = AccessKeyContext {
            user: &user.id,
            key: &id,
            label_digest: new.label.digest(),
        };
        let sealed = self.core.keyring.seal_secret(&context, &secret);
        let add = match of {
            Some(of) => ClusterCommand::AddOwnKey {
                id,
                of,
                secret: sealed,
            },
            None => ClusterCommand::AddKey {
                id,
                user: new.user,
                user_id: user.id.clone(),
                label: new.label,
                secret: sealed,
            },
        };
        let reply = match self.core.propose_raw(cluster(add)).await? {
            Reply::Refused(Refusal::NotApproved { user, label }) => {
                let label = self.core.label_text(&label).await?;
                return Err(MetadataError::NotApproved(not_approved(&user, label)));
            }
            reply => reply.into_result()?,
        };
        match reply {
            Reply::Key(key) => Ok(Credential {
                key,
                user,
                secret,
                policies: Vec::new(),
            }),
            _ => Err(unexpected_reply()),
        }
    }

    /// Records that a gateway learns the secret of an access key, before the gateway gets it. When the gateway is
    /// removed, the key has to be replaced.
    pub(crate) async fn record_key_disclosure(
        &self,
        gateway: NodeId,
        id: &str,
    ) -> Result<(), MetadataError> {
        let learnt = (id.to_owned(), gateway);
        if self.disclosed_keys.lock().contains(&learnt) {
            return Ok(());
        }
        let key = learnt.clone();
        let read = move |store: &Store| DISCLOSED_KEYS.contains(store, &key);
        match self.core.read(read).await? {
            true => {}
            // A gateway that cannot reach the leader still gets its answer.
            false if !self.core.log.leads() => {
                let key = id.to_owned();
                let disclosure = codec::encode(&KeyDisclosure { gateway, key });
                let recorded =
                    self.core
                        .log
                        .call_leader(KEY_DISCLOSURE_PATH, disclosure, DISCLOSURE_TIMEOUT);
                recorded.await.map_err(unavailable)?;
            }
            false => {
                let (id, gateway) = learnt.clone();
                let learn = ClusterCommand::LearnKey { id, gateway };
                self.core.propose(cluster(learn)).await?;
            }
        }
        let mut known = self.disclosed_keys.lock();
        if known.len() >= MAX_REMEMBERED_DISCLOSURES {
            known.clear();
        }
        known.insert(learnt);
        Ok(())
    }

    /// The existing access keys whose secrets a gateway has learnt.
    pub(crate) async fn keys_disclosed_to(
        &self,
        gateway: NodeId,
    ) -> Result<Vec<AccessKeyInfo>, MetadataError> {
        self.core
            .read(move |store| {
                let mut keys = Vec::new();
                for key in ACCESS_KEYS.scan(store, &[]) {
                    if let (_, AccessKeyRow::Held { key, .. }) = key?
                        && DISCLOSED_KEYS.contains(store, &(key.id.clone(), gateway))?
                    {
                        keys.push(key);
                    }
                }
                Ok(keys)
            })
            .await
    }

    pub(crate) async fn credential(&self, id: String) -> Result<Option<Credential>, MetadataError> {
        let found = self
            .core
            .read_few(move |store| key_and_user(store, &id))
            .await?;
        let Some((key, user, sealed, policies)) = found else {
            return Ok(None);
        };
        let context = AccessKeyContext {
            user: &user.id,
            key: &key.id,
            label_digest: key.label.digest(),
        };
        let secret = self
            .core
            .keyring
            .open_secret(&context, &sealed)
            .map_err(|error| {
                tracing::error!(key = key.id, %error, "the secret of an access key does not open");
                MetadataError::RowDamaged
            })?;
        let open = |policy| self.open_policy(policy).map(PolicyDocument);
        let policies = policies.iter().map(open).collect::<Result<_, _>>()?;
        Ok(Some(Credential {
            key,
            user,
            secret,
            policies,
        }))
    }
}

fn well_formed(id: &str, secret: &AccessKeySecret) -> Result<(), MetadataError> {
    let secret = secret.expose();
    let printable = secret.bytes().all(|byte| byte.is_ascii_graphic());
    let text = if !is_access_key_id(id) {
        format!("an access key's id has 1 to {MAX_ACCESS_KEY_LENGTH} letters, digits, _ and -")
    } else if !printable || !(MIN_SECRET_LENGTH..=MAX_ACCESS_KEY_LENGTH).contains(&secret.len()) {
        format!(
            "a secret has {MIN_SECRET_LENGTH} to {MAX_ACCESS_KEY_LENGTH} visible characters of ASCII"
        )
    } else {
        return Ok(());
    };
    Err(MetadataError::Malformed(text))
}

/// 256 random bits in hex, as S3's canonical user ids.
pub(super) fn random_user_id() -> String {
    hex::encode(random::<32>())
}

type KeysResult = Result<Vec<AccessKeyInfo>, MetadataError>;

/// The existing keys, of all users or of one.
fn keys(
    store: &Store,
    user: Option<String>,
    only: Option<Selection>,
) -> Result<KeysResult, StoreError> {
    let mut keys = Vec::new();
    let mut tell = |row| match row {
        Some(AccessKeyRow::Held { key, .. }) => keys.push(key),
        Some(AccessKeyRow::Removed { .. }) | None => {}
    };
    match (user, only) {
        (None, Some(Selection::Named(ids))) => {
            for id in ids {
                tell(ACCESS_KEYS.get(store, &id)?);
            }
        }
        (None, _) => {
            for row in ACCESS_KEYS.scan(store, &[]) {
                tell(Some(row?.1));
            }
        }
        (Some(user), _) if !USERS.contains(store, &user)? => {
            return Ok(Err(MetadataError::NoSuchUser));
        }
        (Some(user), _) => {
            for row in USER_KEYS.scan(store, &user.bytes()) {
                tell(ACCESS_KEYS.get(store, &row?.1)?);
            }
        }
    }
    Ok(Ok(keys))
}

/// An existing key, its user, its sealed secret, and the policies that apply to the user.
type SealedCredential = (AccessKeyInfo, User, Bytes, Vec<AppliedPolicy>);

fn key_and_user(store: &Store, id: &String) -> Result<Option<SealedCredential>, StoreError> {
    let Some(AccessKeyRow::Held { key, secret }) = ACCESS_KEYS.get(store, id)? else {
        return Ok(None);
    };
    let row = USERS.get(store, &key.user)?.ok_or(StoreError::Damaged)?;
    let policies = policies_for_user(store, &key.user)?;
    Ok(Some((key, row.user, secret, policies)))
}
