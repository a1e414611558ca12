//! Policies that belong to one user, group or role.

use super::answer::{IamError, text};
use super::form::Form;
use super::page::page;
use super::{IamResult, Session};
use crate::query::percent_encode;
use messages::policies::{HeldPolicy, PolicyChange, PolicyHolder};
use policy::{Policy, PolicyKind};

/// What a policy belongs to.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    User,
    Group,
    Role,
}

impl Kind {
    /// The parameter that names it, and the beginning of its ARN's last field.
    pub(super) fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::User => ("UserName", "user"),
            Self::Group => ("GroupName", "group"),
            Self::Role => ("RoleName", "role"),
        }
    }
}

impl Session {
    pub(super) async fn put_user_policy(&self, form: &mut Form) -> IamResult {
        self.put_inline(form, "PutUserPolicy", Kind::User).await
    }

    pub(super) async fn put_group_policy(&self, form: &mut Form) -> IamResult {
        self.put_inline(form, "PutGroupPolicy", Kind::Group).await
    }

    pub(super) async fn get_user_policy(&self, form: &mut Form) -> IamResult {
        self.get_inline(form, "GetUserPolicy", Kind::User).await
    }

    pub(super) async fn get_group_policy(&self, form: &mut Form) -> IamResult {
        self.get_inline(form, "GetGroupPolicy", Kind::Group).await
    }

    pub(super) async fn list_user_policies(&self, form: &mut Form) -> IamResult {
        self.list_inline(form, "ListUserPolicies", Kind::User).await
    }

    pub(super) async fn list_group_policies(&self, form: &mut Form) -> IamResult {
        self.list_inline(form, "ListGroupPolicies", Kind::Group)
            .await
    }

    pub(super) async fn delete_user_policy(&self, form: &mut Form) -> IamResult {
        self.delete_inline(form, "DeleteUserPolicy", Kind::User)
            .await
    }

    pub(super) async fn delete_group_policy(&self, form: &mut Form) -> IamResult {
        self.delete_inline(form, "DeleteGroupPolicy", Kind::Group)
            .await
    }

    pub(super) async fn put_role_policy(&self, form: &mut Form) -> IamResult {
        self.put_inline(form, "PutRolePolicy", Kind::Role).await
    }

    pub(super) async fn get_role_policy(&self, form: &mut Form) -> IamResult {
        self.get_inline(form, "GetRolePolicy", Kind::Role).await
    }

    pub(super) async fn list_role_policies(&self, form: &mut Form) -> IamResult {
        self.list_inline(form, "ListRolePolicies", Kind::Role).await
    }

    pub(super) async fn delete_role_policy(&self, form: &mut Form) -> IamResult {
        self.delete_inline(form, "DeleteRolePolicy", Kind::Role)
            .await
    }

    async fn put_inline(&self, form: &mut Form, action: &str, kind: Kind) -> IamResult {
        let (parameter, what) = kind.names();
        let (holder, name) = (form.required(parameter)?, form.required("PolicyName")?);
        let document = checked_document(form)?;
        form.finish()?;
        self.allow(action, what, &holder)?;
        let holder = self.holder(kind, holder).await?;
        self.set_policy(holder, name, Some(document)).await?;
        Ok(Vec::new())
    }

    async fn get_inline(&self, form: &mut Form, action: &str, kind: Kind) -> IamResult {
        let (parameter, what) = kind.names();
        let (holder, name) = (form.required(parameter)?, form.required("PolicyName")?);
        form.finish()?;
        self.allow(action, what, &holder)?;
        let policies = self.policies_of(kind, holder.clone(), false).await?;
        let found = policies.into_iter().find(|policy| policy.name == name);
        let found = found.ok_or_else(|| IamError::no_such("policy"))?;
        Ok(vec![
            text(parameter, holder),
            text("PolicyName", name),
            text("PolicyDocument", percent_encode(&found.document)),
        ])
    }

    async fn list_inline(&self, form: &mut Form, action: &str, kind: Kind) -> IamResult {
        let (parameter, what) = kind.names();
        let holder = form.required(parameter)?;
        self.allow(action, what, &holder)?;
        let policies = self.policies_of(kind, holder, false).await?;
        let policies = page(policies, form, |policy| policy.name.clone())?;
        form.finish()?;
        Ok(policies.names("PolicyNames", |policy| policy.name))
    }

    async fn delete_inline(&self, form: &mut Form, action: &str, kind: Kind) -> IamResult {
        let (parameter, what) = kind.names();
        let (holder, name) = (form.required(parameter)?, form.required("PolicyName")?);
        form.finish()?;
        self.allow(action, what, &holder)?;
        let holder = self.holder(kind, holder).await?;
        self.set_policy(holder, name, None).await?;
        Ok(Vec::new())
    }

    /// A user, group or role of the caller's tenant.
    pub(super) async fn holder(&self, kind: Kind, name: String) -> IamResult<PolicyHolder> {
        Ok(match kind {
            Kind::User => PolicyHolder::User(self.user(&name).await?.name),
            Kind::Group => PolicyHolder::Group(self.group(&name).await?.name),
            Kind::Role => PolicyHolder::Role(self.role(&name).await?.name),
        })
    }

    /// The attached policies of a user, group or role, or its own.
    pub(super) async fn policies_of(
        &self,
        kind: Kind,
        name: String,
        attached: bool,
    ) -> IamResult<Vec<HeldPolicy>> {
        let holder = self.holder(kind, name).await?;
        let mut policies = self.accounts.policies(holder, None).await?;
        policies.retain(|policy| policy.attached == attached);
        Ok(policies)
    }

    pub(super) async fn set_policy(
        &self,
        holder: PolicyHolder,
        name: String,
        document: Option<String>,
    ) -> IamResult<()> {
        let set = PolicyChange::SetPolicy {
            holder,
            name,
            document,
        };
        Ok(self.accounts.change_policies(set).await?)
    }
}

/// The document in a request.
pub(super) fn checked_document(form: &mut Form) -> IamResult<String> {
    let document = form.required("PolicyDocument")?;
    match Policy::parse_new(&document, PolicyKind::User) {
        Ok(_) => Ok(document),
        Err(error) => Err(IamError::malformed_policy(&error.to_string())),
    }
}
