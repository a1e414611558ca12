//! The names of users and roles, for the owners and grantees that responses show.

use messages::accounts::{AccountService, User};
use messages::metadata::MetadataError;
use messages::roles::Role;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use types::TenantId;

/// How long the list of users is used.
const MAX_AGE: Duration = Duration::from_secs(60);
/// A list of this age is replaced if a user is not on it: the user may be new.
const MIN_AGE: Duration = Duration::from_secs(1);

/// The users and roles of the cluster, read when a response needs them.
pub(crate) struct UserDirectory {
    accounts: Arc<dyn AccountService>,
    known: Mutex<Option<(Instant, UserNames)>>,
}

/// Tenants and names of users and roles, by their ids.
type UserNames = HashMap<String, (TenantId, String)>;

impl UserDirectory {
    pub(crate) fn new(accounts: Arc<dyn AccountService>) -> Self {
        Self {
            accounts,
            known: Mutex::default(),
        }
    }

    /// The name of a user of this tenant. `None`: the tenant has no user with this id.
    ///
    /// # Errors
    /// The metadata service does not answer.
    pub(crate) async fn name(
        &self,
        tenant: TenantId,
        id: &str,
    ) -> Result<Option<String>, MetadataError> {
        let mut known = self.known.lock().await;
        let is_usable = known.as_ref().is_some_and(|(read, users)| {
            let limit = match users.contains_key(id) {
                true => MAX_AGE,
                false => MIN_AGE,
            };
            read.elapsed() < limit
        });
        if !is_usable {
            let read = Instant::now();
            let users = self.accounts.users(None).await?;
            let entry = |user: User| (user.id, (user.tenant, user.name));
            let mut names: UserNames = users.into_iter().map(entry).collect();
            if !names.contains_key(id) {
                names.extend(self.roles().await?);
            }
            *known = Some((read, names));
        }
        let users = known.as_ref().map(|(_, users)| users);
        let found = users.and_then(|users| users.get(id));
        Ok(found
            .filter(|(of, _)| *of == tenant)
            .map(|(_, name)| name.clone()))
    }

    /// The roles. A gateway that is limited to a label cannot list them.
    async fn roles(&self) -> Result<UserNames, MetadataError> {
        match self.accounts.roles(None, None).await {
            Ok(roles) => {
                let entry = |role: Role| (role.id, (role.tenant, role.name));
                Ok(roles.into_iter().map(entry).collect())
            }
            Err(MetadataError::Malformed(_)) => Ok(UserNames::new()),
            Err(error) => Err(error),
        }
    }
}
