//! Roles. Paths, tags and permissions boundaries are not supported.

use super::answer::{Element, IamError, elements, text, time};
use super::form::Form;
use super::page::{Page, page};
use super::{IamResult, Session};
use crate::query::percent_encode;
use messages::policies::PolicyChange;
use messages::roles::{MAX_DESCRIPTION_BYTES, MAX_TRUST_POLICY_BYTES, Role};
use policy::{Policy, PolicyKind};

/// How long the sessions of a role last at most, in seconds, as on AWS.
const DEFAULT_MAX_SECONDS: u32 = 3600;
const MAX_SECONDS: std::ops::RangeInclusive<usize> = 3600..=43_200;

impl Session {
    pub(super) async fn create_role(&self, form: &mut Form) -> IamResult {
        let name = form.required("RoleName")?;
        let trust = trust_policy(form, "AssumeRolePolicyDocument")?;
        let description = description(form)?.unwrap_or_default();
        let max_seconds = max_seconds(form)?.unwrap_or(DEFAULT_MAX_SECONDS);
        form.no_path("Path")?;
        form.finish()?;
        self.allow("CreateRole", "role", &name)?;
        let add = PolicyChange::AddRole {
            name: name.clone(),
            tenant: self.caller.tenant(),
            trust,
            description,
            max_seconds,
        };
        self.accounts.change_policies(add).await?;
        let role = self.role(&name).await?;
        Ok(vec![elements("Role", self.describe_role(&role))])
    }

    pub(super) async fn get_role(&self, form: &mut Form) -> IamResult {
        let name = form.required("RoleName")?;
        form.finish()?;
        self.allow("GetRole", "role", &name)?;
        let role = self.role(&name).await?;
        Ok(vec![elements("Role", self.describe_role(&role))])
    }

    pub(super) async fn list_roles(&self, form: &mut Form) -> IamResult {
        form.no_path("PathPrefix")?;
        self.allow("ListRoles", "role", "")?;
        let page = Page::take(form)?;
        let only = page.selection(self.caller.tenant());
        let mut roles = self.accounts.roles(None, Some(only)).await?;
        roles.retain(|role| role.tenant == self.caller.tenant());
        let roles = page.cut(roles, |role| role.name.clone());
        form.finish()?;
        Ok(roles.answer("Roles", |role| self.describe_role(&role)))
    }

    pub(super) async fn update_role(&self, form: &mut Form) -> IamResult {
        let name = form.required("RoleName")?;
        let description = description(form)?;
        let max_seconds = max_seconds(form)?;
        form.finish()?;
        self.allow("UpdateRole", "role", &name)?;
        self.change_role(name, None, description, max_seconds).await
    }

    pub(super) async fn update_role_description(&self, form: &mut Form) -> IamResult {
        let name = form.required("RoleName")?;
        let description = description(form)?.unwrap_or_default();
        form.finish()?;
        self.allow("UpdateRoleDescription", "role", &name)?;
        self.change_role(name.clone(), None, Some(description), None)
            .await?;
        let role = self.role(&name).await?;
        Ok(vec![elements("Role", self.describe_role(&role))])
    }

    pub(super) async fn update_assume_role_policy(&self, form: &mut Form) -> IamResult {
        let name = form.required("RoleName")?;
        let trust = trust_policy(form, "PolicyDocument")?;
        form.finish()?;
        self.allow("UpdateAssumeRolePolicy", "role", &name)?;
        self.change_role(name, Some(trust), None, None).await
    }

    /// As on AWS, a role has to lose its policies first. It must own no buckets, either.
    pub(super) async fn delete_role(&self, form: &mut Form) -> IamResult {
        let name = form.required("RoleName")?;
        form.finish()?;
        self.allow("DeleteRole", "role", &name)?;
        self.role(&name).await?;
        let remove = PolicyChange::RemoveRole { name };
        self.accounts.change_policies(remove).await?;
        Ok(Vec::new())
    }

    pub(super) async fn list_role_tags(&self, form: &mut Form) -> IamResult {
        self.nothing_of_role(form, "ListRoleTags", "Tags").await
    }

    /// Terraform asks for them before it deletes a role.
    pub(super) async fn list_instance_profiles_for_role(&self, form: &mut Form) -> IamResult {
        let action = "ListInstanceProfilesForRole";
        self.nothing_of_role(form, action, "InstanceProfiles").await
    }

    /// An empty list about a role that exists.
    async fn nothing_of_role(
        &self,
        form: &mut Form,
        action: &str,
        list: &'static str,
    ) -> IamResult {
        let name = form.required("RoleName")?;
        let none = page(Vec::<String>::new(), form, String::clone)?;
        form.finish()?;
        self.allow(action, "role", &name)?;
        self.role(&name).await?;
        Ok(none.names(list, |name| name))
    }

    /// A role of the caller's tenant.
    pub(super) async fn role(&self, name: &str) -> IamResult<Role> {
        let found = self.accounts.roles(Some(name.to_owned()), None).await?;
        let mut found = found.into_iter();
        let found = found.find(|role| role.tenant == self.caller.tenant());
        found.ok_or_else(|| IamError::no_such("role"))
    }

    async fn change_role(
        &self,
        name: String,
        trust: Option<String>,
        description: Option<String>,
        max_seconds: Option<u32>,
    ) -> IamResult {
        self.role(&name).await?;
        let change = PolicyChange::ChangeRole {
            name,
            trust,
            description,
            max_seconds,
        };
        self.accounts.change_policies(change).await?;
        Ok(Vec::new())
    }

    fn describe_role(&self, role: &Role) -> Vec<Element> {
        let mut described = vec![
            text("Path", "/"),
            text("RoleName", &*role.name),
            text("RoleId", &*role.id),
            text("Arn", self.arn("role", &role.name)),
            time("CreateDate", role.created),
            text("MaxSessionDuration", role.max_seconds.to_string()),
        ];
        if !role.description.is_empty() {
            described.push(text("Description", &*role.description));
        }
        if let Some(trust) = &role.trust {
            described.push(text("AssumeRolePolicyDocument", percent_encode(trust)));
        }
        described
    }
}

fn trust_policy(form: &mut Form, name: &str) -> IamResult<String> {
    let document = form.required(name)?;
    if document.len() > MAX_TRUST_POLICY_BYTES {
        let text = format!("A trust policy has at most {MAX_TRUST_POLICY_BYTES} bytes.");
        return Err(IamError::limit(&text));
    }
    match Policy::parse_new(&document, PolicyKind::Trust) {
        Ok(_) => Ok(document),
        Err(error) => Err(IamError::malformed_policy(&error.to_string())),
    }
}

fn description(form: &mut Form) -> IamResult<Option<String>> {
    let description = form.take("Description");
    let length = description.as_ref().map_or(0, String::len);
    match length > MAX_DESCRIPTION_BYTES {
        true => Err(IamError::invalid("The Description is too long.")),
        false => Ok(description),
    }
}

fn max_seconds(form: &mut Form) -> IamResult<Option<u32>> {
    let seconds = form.count("MaxSessionDuration", MAX_SECONDS)?;
    Ok(seconds.and_then(|seconds| u32::try_from(seconds).ok()))
}
