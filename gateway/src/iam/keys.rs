//! Access keys.
//!
//! A new key has the label of the key that signs the request, never another one. Keys whose label the caller's label
//! does not cover do not exist for it, and only those at exactly its label can be changed.

use super::answer::{Element, IamError, elements, text, time};
use super::form::Form;
use super::page::page;
use super::{IamResult, Session};
use messages::accounts::{AccessKeyInfo, AccessKeyState, Credential, NewAccessKey, Selection};
use messages::metadata::MetadataError;
use types::Label;

impl Session {
    pub(super) async fn create_access_key(&self, form: &mut Form) -> IamResult {
        let user = self.named_or_caller(form)?;
        form.finish()?;
        self.allow("CreateAccessKey", "user", &user)?;
        // The key would keep the label after its maker has left the group that gives it.
        if self.caller.session().is_some_and(|it| it.is_of_directory)
            && *self.caller.label() != Label::default()
        {
            return Err(IamError::denied(
                "A label from a directory cannot be given to an access key. Ask an operator for the key.",
            ));
        }
        self.user(&user).await?;
        let made = self.make_key(user).await?;
        let mut key = describe_key(&made.key);
        key.push(text("SecretAccessKey", made.secret.expose()));
        Ok(vec![elements("AccessKey", key)])
    }

    /// A key that asks for another one of its own user needs no approval by operators. A session does, since the new key
    /// would outlive it.
    async fn make_key(&self, user: String) -> Result<Credential, MetadataError> {
        let caller = &self.caller;
        if caller.session().is_none() && caller.name() == user {
            return self.accounts.add_own_key(caller.key().to_owned()).await;
        }
        let new = NewAccessKey {
            user,
            label: caller.label().clone(),
            given: None,
        };
        self.accounts.add_key(new).await
    }

    pub(super) async fn list_access_keys(&self, form: &mut Form) -> IamResult {
        let user = self.named_or_caller(form)?;
        self.allow("ListAccessKeys", "user", &user)?;
        let keys = page(self.keys_of(&user).await?, form, |key| key.id.clone())?;
        form.finish()?;
        Ok(keys.answer("AccessKeyMetadata", |key| describe_key(&key)))
    }

    pub(super) async fn update_access_key(&self, form: &mut Form) -> IamResult {
        let user = self.named_or_caller(form)?;
        let id = form.required("AccessKeyId")?;
        let state = match form.required("Status")?.as_str() {
            "Active" => AccessKeyState::Active,
            "Inactive" => AccessKeyState::Disabled,
            _ => return Err(IamError::invalid("Status must be Active or Inactive.")),
        };
        form.finish()?;
        self.allow("UpdateAccessKey", "user", &user)?;
        self.check_key(&user, &id).await?;
        self.accounts.set_key_state(id, state).await?;
        Ok(Vec::new())
    }

    pub(super) async fn delete_access_key(&self, form: &mut Form) -> IamResult {
        let user = self.named_or_caller(form)?;
        let id = form.required("AccessKeyId")?;
        form.finish()?;
        self.allow("DeleteAccessKey", "user", &user)?;
        self.check_key(&user, &id).await?;
        self.accounts.remove_key(id).await?;
        Ok(Vec::new())
    }

    /// Finds the user of a key; Terraform imports keys by that. When a key was last used is not recorded. For such a key,
    /// AWS answers so.
    pub(super) async fn get_access_key_last_used(&self, form: &mut Form) -> IamResult {
        let id = form.required("AccessKeyId")?;
        form.finish()?;
        let mut keys = self
            .accounts
            .keys(None, Some(Selection::named(&id)))
            .await?;
        keys.retain(|key| key.id == id && self.caller.label().dominates(&key.label));
        let names = keys.iter().map(|key| key.user.clone()).collect();
        let users = self.users(Selection::Named(names)).await?;
        keys.retain(|key| users.iter().any(|user| user.name == key.user));
        let user = keys.pop().map(|key| key.user);
        let name = user.as_deref().unwrap_or_default();
        self.allow("GetAccessKeyLastUsed", "user", name)?;
        let user = user.ok_or_else(|| IamError::no_such("access key"))?;
        let last = vec![text("Region", "N/A"), text("ServiceName", "N/A")];
        Ok(vec![
            text("UserName", user),
            elements("AccessKeyLastUsed", last),
        ])
    }

    /// The keys of a user that the caller may know.
    async fn keys_of(&self, user: &str) -> IamResult<Vec<AccessKeyInfo>> {
        self.user(user).await?;
        let mut keys = self.accounts.keys(Some(user.to_owned()), None).await?;
        keys.retain(|key| self.caller.label().dominates(&key.label));
        Ok(keys)
    }

    /// Checks that the caller may change a key.
    async fn check_key(&self, user: &str, id: &str) -> IamResult<()> {
        let keys = self.keys_of(user).await?;
        let key = keys.iter().find(|key| key.id == id);
        let key = key.ok_or_else(|| IamError::no_such("access key"))?;
        match key.label == *self.caller.label() {
            true => Ok(()),
            false => Err(IamError::denied(
                "The access key has another label than yours.",
            )),
        }
    }
}

fn describe_key(key: &AccessKeyInfo) -> Vec<Element> {
    let status = match key.state {
        AccessKeyState::Active => "Active",
        _ => "Inactive",
    };
    vec![
        text("UserName", &*key.user),
        text("AccessKeyId", &*key.id),
        text("Status", status),
        time("CreateDate", key.created),
    ]
}
