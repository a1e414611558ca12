//! Users. Paths, tags, passwords and devices are not supported; the lists of these are empty.

use super::answer::{Element, IamError, elements, text, time};
use super::form::Form;
use super::page::{Page, page};
use super::{IamResult, Session};
use messages::accounts::User;
use messages::policies::PolicyHolder;

impl Session {
    pub(super) async fn create_user(&self, form: &mut Form) -> IamResult {
        let name = form.required("UserName")?;
        form.no_path("Path")?;
        form.finish()?;
        self.allow("CreateUser", "user", &name)?;
        let user = self.accounts.add_user(name, self.caller.tenant()).await?;
        Ok(vec![elements("User", self.describe_user(&user))])
    }

    pub(super) async fn get_user(&self, form: &mut Form) -> IamResult {
        let name = self.named_or_caller(form)?;
        form.finish()?;
        self.allow("GetUser", "user", &name)?;
        let user = self.user(&name).await?;
        Ok(vec![elements("User", self.describe_user(&user))])
    }

    pub(super) async fn list_users(&self, form: &mut Form) -> IamResult {
        form.no_path("PathPrefix")?;
        self.allow("ListUsers", "user", "")?;
        let page = Page::take(form)?;
        let users = self.users(page.selection(self.caller.tenant())).await?;
        let users = page.cut(users, |user| user.name.clone());
        form.finish()?;
        Ok(users.answer("Users", |user| self.describe_user(&user)))
    }

    /// As on AWS, a user has to lose its keys, policies and groups first.
    pub(super) async fn delete_user(&self, form: &mut Form) -> IamResult {
        let name = form.required("UserName")?;
        form.finish()?;
        self.allow("DeleteUser", "user", &name)?;
        self.user(&name).await?;
        let holder = PolicyHolder::User(name.clone());
        if !self.accounts.policies(holder, None).await?.is_empty() {
            let text = "Cannot delete entity, must delete policies first.";
            return Err(IamError::in_use(text));
        }
        if !self.groups_of(&name).await?.is_empty() {
            let text = "Cannot delete entity, must remove users from group first.";
            return Err(IamError::in_use(text));
        }
        self.accounts.remove_user(name).await?;
        Ok(Vec::new())
    }

    pub(super) async fn list_user_tags(&self, form: &mut Form) -> IamResult {
        self.nothing_of_user(form, "ListUserTags", "Tags").await
    }

    pub(super) async fn list_mfa_devices(&self, form: &mut Form) -> IamResult {
        self.nothing_of_user(form, "ListMFADevices", "MFADevices")
            .await
    }

    pub(super) async fn list_ssh_public_keys(&self, form: &mut Form) -> IamResult {
        self.nothing_of_user(form, "ListSSHPublicKeys", "SSHPublicKeys")
            .await
    }

    pub(super) async fn list_signing_certificates(&self, form: &mut Form) -> IamResult {
        let (action, list) = ("ListSigningCertificates", "Certificates");
        self.nothing_of_user(form, action, list).await
    }

    pub(super) async fn list_service_specific_credentials(&self, form: &mut Form) -> IamResult {
        let action = "ListServiceSpecificCredentials";
        self.nothing_of_user(form, action, "ServiceSpecificCredentials")
            .await
    }

    pub(super) async fn list_virtual_mfa_devices(&self, form: &mut Form) -> IamResult {
        form.take("AssignmentStatus");
        let none = page(Vec::<String>::new(), form, String::clone)?;
        form.finish()?;
        self.allow("ListVirtualMFADevices", "mfa", "")?;
        Ok(none.names("VirtualMFADevices", |name| name))
    }

    /// No user has a password.
    pub(super) async fn get_login_profile(&self, form: &mut Form) -> IamResult {
        let name = self.named_or_caller(form)?;
        form.finish()?;
        self.allow("GetLoginProfile", "user", &name)?;
        Err(IamError::no_such("login profile"))
    }

    /// An empty list about a user that exists.
    async fn nothing_of_user(
        &self,
        form: &mut Form,
        action: &str,
        list: &'static str,
    ) -> IamResult {
        let name = self.named_or_caller(form)?;
        let none = page(Vec::<String>::new(), form, String::clone)?;
        form.finish()?;
        self.allow(action, "user", &name)?;
        self.user(&name).await?;
        Ok(none.names(list, |name| name))
    }

    /// The user that a request names, or the caller.
    pub(super) fn named_or_caller(&self, form: &mut Form) -> IamResult<String> {
        match form.take("UserName") {
            Some(name) => Ok(name),
            None if self.caller.role_session().is_none() => Ok(self.caller.name().to_owned()),
            None => Err(IamError::invalid(
                "Must specify userName when calling with non-User credentials",
            )),
        }
    }

    pub(super) fn describe_user(&self, user: &User) -> Vec<Element> {
        vec![
            text("Path", "/"),
            text("UserName", &*user.name),
            text("UserId", &*user.id),
            text("Arn", self.arn("user", &user.name)),
            time("CreateDate", user.created),
        ]
    }
}
