//! Directories, as operators change them. Settings, rules and secrets are sealed together on their way into the log.

use super::Accounts;
use super::users::cluster;
use crate::limits::bounded_label;
use bytes::Bytes;
use identity::DirectoryClient;
use messages::directories::{
    ApprovedDirectory, Directory, DirectoryChange, DirectoryCheck, DirectorySecrets,
    MAX_DIRECTORIES, MAX_PERSON_BYTES,
};
use messages::metadata::MetadataError;
use messages::policies::PolicyRefusal;
use messages::sign_in::DirectoryOffer;
use metadata_core::errors::unexpected_reply;
use metadata_core::random;
use metadata_state::command::{ClusterCommand, DirectoryCommand};
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    DIRECTORIES, DirectoryRow, Mapping, SITE_SECRETS, SignOutRow, SiteSecret,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Arc;
use types::{Label, codec};
use zeroize::Zeroizing;

/// What is sealed of a directory. It is stored for ever, so fields are only added.
#[derive(Serialize, Deserialize)]
struct SealedDirectory {
    directory: Directory,
    secrets: DirectorySecrets,
}

/// The clients of directories by name, each with the sealed value that it was made from. A client keeps the keys of its
/// provider, and limits the questions that are under way.
#[derive(Default)]
pub(super) struct DirectoryClients(Mutex<HashMap<String, (Bytes, Arc<DirectoryClient>)>>);

/// A directory as it is in force.
pub(super) struct OpenDirectory {
    pub(super) row: DirectoryRow,
    pub(super) client: Arc<DirectoryClient>,
}

impl Accounts {
    pub(crate) async fn set_directory(
        &self,
        by: u64,
        directory: Directory,
        secrets: DirectorySecrets,
    ) -> Result<DirectoryChange, MetadataError> {
        DirectoryClient::new(directory.clone(), &secrets)
            .map_err(|error| MetadataError::Malformed(error.to_string()))?;
        let mapping = Mapping::of(&directory);
        mapping.labels.iter().try_for_each(bounded_label)?;
        let place = SiteSecret::directory(&directory.name);
        let plain = Zeroizing::new(codec::encode(&SealedDirectory { directory, secrets }));
        let set = DirectoryCommand::Set {
            by,
            mapping,
            sealed: self.core.keyring.seal_site_secret(&place, &plain),
            epoch: u64::from_le_bytes(random()),
        };
        match self.change_directory(set).await? {
            Reply::Done => {
                tracing::warn!(operator = by, "a directory was added or changed");
                Ok(DirectoryChange::Done)
            }
            Reply::Ids { first: request, .. } => Ok(DirectoryChange::Waiting { request }),
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn remove_directory(
        &self,
        by: u64,
        name: String,
    ) -> Result<(), MetadataError> {
        check_name(&name)?;
        let remove = DirectoryCommand::Remove { by, name };
        self.change_directory(remove).await?;
        tracing::warn!(operator = by, "a directory was removed");
        Ok(())
    }

    pub(crate) async fn sign_out(
        &self,
        by: u64,
        name: String,
        person: Option<String>,
    ) -> Result<(), MetadataError> {
        check_name(&name)?;
        let command = match person {
            None => {
                let epoch = u64::from_le_bytes(random());
                DirectoryCommand::SignOutAll { by, name, epoch }
            }
            Some(person) => {
                let is_name = (1..=MAX_PERSON_BYTES).contains(&person.len());
                if !is_name || person.contains(char::is_control) {
                    return Err(MetadataError::Malformed(format!(
                        "a person's name has 1 to {MAX_PERSON_BYTES} bytes, and no control character"
                    )));
                }
                let person = SignOutRow::person(&person);
                DirectoryCommand::SignOut { by, name, person }
            }
        };
        self.change_directory(command).await.map(drop)
    }

    pub(crate) async fn approved_directories(
        &self,
    ) -> Result<Vec<ApprovedDirectory>, MetadataError> {
        let mut all = Vec::new();
        for offer in self.directory_offers().await? {
            // It may have been removed just now.
            let Some((row, sealed)) = self.stored_directory(&offer.name).await? else {
                continue;
            };
            let directory = self.unseal_directory(&offer.name, &sealed)?.directory;
            let mut roles = Vec::new();
            for name in directory.roles() {
                roles.extend(self.roles(Some(name), None).await?);
            }
            let unusable_roles = identity::unusable_roles(&directory, &roles);
            all.push(ApprovedDirectory {
                directory,
                approved_by: row.approved_by,
                changed: row.changed,
                unusable_roles,
            });
        }
        Ok(all)
    }

    pub(crate) async fn check_directory(
        &self,
        name: String,
        person: Option<String>,
    ) -> Result<DirectoryCheck, MetadataError> {
        let found = self.open_directory(&name).await?;
        let found = found.ok_or(MetadataError::PolicyRefused(PolicyRefusal::NoSuchDirectory))?;
        Ok(found.client.check(person.as_deref()).await)
    }

    pub(crate) async fn directory_offers(&self) -> Result<Vec<DirectoryOffer>, MetadataError> {
        let offers = |store: &Store| -> Result<Vec<_>, StoreError> {
            let rows = DIRECTORIES.scan(store, &[]);
            rows.map(|row| Ok(row?.1.mapping.offer)).collect()
        };
        self.core.read(offers).await
    }

    /// The labels that directories may give.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn directory_labels(&self) -> Result<Vec<Label>, MetadataError> {
        let labels = |store: &Store| -> Result<Vec<_>, StoreError> {
            let rows = DIRECTORIES.scan(store, &[]);
            rows.map(|row| Ok(row?.1.mapping.labels)).collect()
        };
        Ok(self.core.read(labels).await?.concat())
    }

    /// The directory with this name. Linearizable.
    pub(super) async fn open_directory(
        &self,
        name: &str,
    ) -> Result<Option<OpenDirectory>, MetadataError> {
        let stored = self.stored_directory(name).await?;
        let mut clients = self.directory_clients.0.lock();
        let Some((row, sealed)) = stored else {
            clients.remove(name);
            return Ok(None);
        };
        if let Some((_, client)) = clients.get(name).filter(|(known, _)| *known == sealed) {
            let client = Arc::clone(client);
            return Ok(Some(OpenDirectory { row, client }));
        }
        let SealedDirectory { directory, secrets } = self.unseal_directory(name, &sealed)?;
        let client = DirectoryClient::new(directory, &secrets).map_err(|error| {
            MetadataError::Unavailable(format!("directory {name} cannot be used: {error}"))
        })?;
        if clients.len() > MAX_DIRECTORIES {
            clients.clear();
        }
        let client = Arc::new(client);
        clients.insert(name.to_owned(), (sealed, Arc::clone(&client)));
        Ok(Some(OpenDirectory { row, client }))
    }

    async fn stored_directory(
        &self,
        name: &str,
    ) -> Result<Option<(DirectoryRow, Bytes)>, MetadataError> {
        // Anybody can send a name, and a key of a row has a limit.
        if !Directory::is_name(name) {
            return Ok(None);
        }
        let name = name.to_owned();
        let read = move |store: &Store| {
            let row = DIRECTORIES.get(store, &name)?;
            Ok(row.zip(SITE_SECRETS.get(store, &SiteSecret::directory(&name))?))
        };
        self.core.read(read).await
    }

    fn unseal_directory(
        &self,
        name: &str,
        sealed: &[u8],
    ) -> Result<SealedDirectory, MetadataError> {
        let place = SiteSecret::directory(name);
        let plain = self.core.keyring.open_site_secret(&place, sealed);
        let plain = plain.map_err(|error| {
            MetadataError::Unavailable(format!("directory {name} does not open: {error}"))
        })?;
        codec::decode(&plain).map_err(|_| MetadataError::RowDamaged)
    }

    async fn change_directory(&self, command: DirectoryCommand) -> Result<Reply, MetadataError> {
        let command = cluster(ClusterCommand::Directory(command));
        self.core.propose(command).await
    }
}

fn check_name(name: &str) -> Result<(), MetadataError> {
    match Directory::is_name(name) {
        true => Ok(()),
        false => Err(MetadataError::PolicyRefused(PolicyRefusal::NoSuchDirectory)),
    }
}
