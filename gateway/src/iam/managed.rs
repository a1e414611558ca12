//! Policies of the tenant, which IAM calls managed, and what they are attached to.
//!
//! A policy has one version, the last. Its number rises with each change.

use super::answer::{Element, IamError, elements, text, time};
use super::form::Form;
use super::inline::{Kind, checked_document};
use super::page::{Page, page};
use super::{IamResult, Session};
use crate::query::percent_encode;
use messages::accounts::Selection;
use messages::policies::{HeldPolicy, PolicyChange, PolicyHolder};
use std::mem;

/// The most characters of a description.
const MAX_DESCRIPTION: usize = 1000;

impl Session {
    fn tenant(&self) -> PolicyHolder {
        PolicyHolder::Tenant(self.caller.tenant())
    }

    pub(super) async fn create_policy(&self, form: &mut Form) -> IamResult {
        let name = form.required("PolicyName")?;
        let document = checked_document(form)?;
        form.no_path("Path")?;
        let description = form.take("Description").unwrap_or_default();
        if description.chars().count() > MAX_DESCRIPTION {
            let text = format!("The Description must have at most {MAX_DESCRIPTION} characters.");
            return Err(IamError::invalid(&text));
        }
        form.finish()?;
        self.allow("CreatePolicy", "policy", &name)?;
        let add = PolicyChange::AddPolicy {
            holder: self.tenant(),
            name: name.clone(),
            document,
            description,
        };
        self.accounts.change_policies(add).await?;
        let policy = self.managed(&name).await?;
        Ok(vec![elements("Policy", self.describe_policy(&policy))])
    }

    pub(super) async fn get_policy(&self, form: &mut Form) -> IamResult {
        let name = self.policy_name(form)?;
        form.finish()?;
        self.allow("GetPolicy", "policy", &name)?;
        let mut policy = self.with_attachments(&name).await?;
        let mut answer = self.describe_policy(&policy);
        // IAM's lists have no descriptions.
        if !policy.description.is_empty() {
            answer.push(text("Description", mem::take(&mut policy.description)));
        }
        Ok(vec![elements("Policy", answer)])
    }

    /// There are no policies of AWS, so `Scope=AWS` gives an empty list.
    pub(super) async fn list_policies(&self, form: &mut Form) -> IamResult {
        form.no_path("PathPrefix")?;
        let scope = form.take("Scope");
        let only_attached = form.take("OnlyAttached").is_some_and(|only| only == "true");
        if let Some(usage) = form.take("PolicyUsageFilter")
            && usage != "PermissionsPolicy"
        {
            return Err(IamError::invalid("There are no permissions boundaries."));
        }
        self.allow("ListPolicies", "policy", "")?;
        let page = Page::take(form)?;
        let only = (!only_attached).then(|| page.selection(self.caller.tenant()));
        let mut policies = self.accounts.policies(self.tenant(), only).await?;
        if scope.is_some_and(|scope| scope == "AWS") {
            policies.clear();
        }
        if only_attached {
            policies.retain(|policy| !policy.attached_to.is_empty());
        }
        let policies = page.cut(policies, |policy| policy.name.clone());
        form.finish()?;
        Ok(policies.answer("Policies", |policy| self.describe_policy(&policy)))
    }

    pub(super) async fn delete_policy(&self, form: &mut Form) -> IamResult {
        let name = self.policy_name(form)?;
        form.finish()?;
        self.allow("DeletePolicy", "policy", &name)?;
        self.set_policy(self.tenant(), name, None).await?;
        Ok(Vec::new())
    }

    pub(super) async fn create_policy_version(&self, form: &mut Form) -> IamResult {
        let name = self.policy_name(form)?;
        let document = checked_document(form)?;
        if form
            .take("SetAsDefault")
            .is_none_or(|default| default != "true")
        {
            let text = "A policy has one version here: SetAsDefault must be true.";
            return Err(IamError::invalid(text));
        }
        form.finish()?;
        self.allow("CreatePolicyVersion", "policy", &name)?;
        self.managed(&name).await?;
        self.set_policy(self.tenant(), name.clone(), Some(document))
            .await?;
        let policy = self.managed(&name).await?;
        Ok(vec![elements("PolicyVersion", describe_version(&policy))])
    }

    pub(super) async fn get_policy_version(&self, form: &mut Form) -> IamResult {
        let name = self.policy_name(form)?;
        let version = form.required("VersionId")?;
        form.finish()?;
        self.allow("GetPolicyVersion", "policy", &name)?;
        let policy = self.managed(&name).await?;
        if version != version_id(&policy) {
            return Err(IamError::no_such("policy version"));
        }
        let mut version = describe_version(&policy);
        version.push(text("Document", percent_encode(&policy.document)));
        Ok(vec![elements("PolicyVersion", version)])
    }

    pub(super) async fn list_policy_versions(&self, form: &mut Form) -> IamResult {
        let name = self.policy_name(form)?;
        self.allow("ListPolicyVersions", "policy", &name)?;
        let versions = page(vec![self.managed(&name).await?], form, version_id)?;
        form.finish()?;
        Ok(versions.answer("Versions", |policy| describe_version(&policy)))
    }

    pub(super) async fn delete_policy_version(&self, form: &mut Form) -> IamResult {
        let name = self.policy_name(form)?;
        let version = form.required("VersionId")?;
        form.finish()?;
        self.allow("DeletePolicyVersion", "policy", &name)?;
        let policy = self.managed(&name).await?;
        match version == version_id(&policy) {
            true => Err(IamError::in_use(
                "Cannot delete the default version of a policy.",
            )),
            false => Err(IamError::no_such("policy version")),
        }
    }

    pub(super) async fn attach_user_policy(&self, form: &mut Form) -> IamResult {
        self.attach(form, "AttachUserPolicy", Kind::User, true)
            .await
    }

    pub(super) async fn detach_user_policy(&self, form: &mut Form) -> IamResult {
        self.attach(form, "DetachUserPolicy", Kind::User, false)
            .await
    }

    pub(super) async fn attach_group_policy(&self, form: &mut Form) -> IamResult {
        self.attach(form, "AttachGroupPolicy", Kind::Group, true)
            .await
    }

    pub(super) async fn detach_group_policy(&self, form: &mut Form) -> IamResult {
        self.attach(form, "DetachGroupPolicy", Kind::Group, false)
            .await
    }

    pub(super) async fn attach_role_policy(&self, form: &mut Form) -> IamResult {
        self.attach(form, "AttachRolePolicy", Kind::Role, true)
            .await
    }

    pub(super) async fn detach_role_policy(&self, form: &mut Form) -> IamResult {
        self.attach(form, "DetachRolePolicy", Kind::Role, false)
            .await
    }

    async fn attach(&self, form: &mut Form, action: &str, kind: Kind, attached: bool) -> IamResult {
        let (parameter, what) = kind.names();
        let (holder, policy) = (form.required(parameter)?, self.policy_name(form)?);
        form.finish()?;
        let policy_arn = self.arn("policy", &policy);
        let holder_arn = self.arn(what, &holder);
        self.permissions
            .check(action, &holder_arn, Some(&policy_arn))?;
        let attach = PolicyChange::Attach {
            holder: self.holder(kind, holder).await?,
            policy,
            attached,
        };
        self.accounts.change_policies(attach).await?;
        Ok(Vec::new())
    }

    pub(super) async fn list_attached_user_policies(&self, form: &mut Form) -> IamResult {
        self.list_attached(form, "ListAttachedUserPolicies", Kind::User)
            .await
    }

    pub(super) async fn list_attached_group_policies(&self, form: &mut Form) -> IamResult {
        self.list_attached(form, "ListAttachedGroupPolicies", Kind::Group)
            .await
    }

    pub(super) async fn list_attached_role_policies(&self, form: &mut Form) -> IamResult {
        self.list_attached(form, "ListAttachedRolePolicies", Kind::Role)
            .await
    }

    async fn list_attached(&self, form: &mut Form, action: &str, kind: Kind) -> IamResult {
        let (parameter, what) = kind.names();
        let holder = form.required(parameter)?;
        form.no_path("PathPrefix")?;
        self.allow(action, what, &holder)?;
        let policies = self.policies_of(kind, holder, true).await?;
        let policies = page(policies, form, |policy| policy.name.clone())?;
        form.finish()?;
        Ok(policies.answer("AttachedPolicies", |policy| {
            let arn = self.arn("policy", &policy.name);
            vec![text("PolicyName", policy.name), text("PolicyArn", arn)]
        }))
    }

    pub(super) async fn list_entities_for_policy(&self, form: &mut Form) -> IamResult {
        let name = self.policy_name(form)?;
        form.no_path("PathPrefix")?;
        let filter = form.take("EntityFilter");
        self.allow("ListEntitiesForPolicy", "policy", &name)?;
        // All of them are on one page.
        form.take("MaxItems");
        form.finish()?;
        let [mut users, mut groups, mut roles] = [Vec::new(), Vec::new(), Vec::new()];
        for holder in self.with_attachments(&name).await?.attached_to {
            match holder {
                PolicyHolder::User(name) => users.push(text("UserName", name)),
                PolicyHolder::Group(name) => groups.push(text("GroupName", name)),
                PolicyHolder::Role(name) => roles.push(text("RoleName", name)),
                PolicyHolder::Tenant(_) | PolicyHolder::Providers(_) => {}
            }
        }
        let members = |kind: &str, mut all: Vec<Element>| {
            all.retain(|_| filter.as_ref().is_none_or(|filter| filter == kind));
            let all = all.into_iter();
            all.map(|one| elements("member", vec![one])).collect()
        };
        Ok(vec![
            elements("PolicyUsers", members("User", users)),
            elements("PolicyGroups", members("Group", groups)),
            elements("PolicyRoles", members("Role", roles)),
            text("IsTruncated", "false"),
        ])
    }

    /// The name of the policy whose ARN a request has.
    fn policy_name(&self, form: &mut Form) -> IamResult<String> {
        let arn = form.required("PolicyArn")?;
        let name = arn.strip_prefix(&self.arn("policy", ""));
        name.map(str::to_owned)
            .ok_or_else(|| IamError::no_such("policy"))
    }

    /// It may lack its attachments.
    async fn managed(&self, name: &str) -> IamResult<HeldPolicy> {
        self.find_managed(name, Selection::Bare(name.to_owned()))
            .await
    }

    async fn with_attachments(&self, name: &str) -> IamResult<HeldPolicy> {
        self.find_managed(name, Selection::named(name)).await
    }

    async fn find_managed(&self, name: &str, only: Selection) -> IamResult<HeldPolicy> {
        let policies = self.accounts.policies(self.tenant(), Some(only)).await?;
        let found = policies.into_iter().find(|policy| policy.name == name);
        found.ok_or_else(|| IamError::no_such("policy"))
    }

    fn describe_policy(&self, policy: &HeldPolicy) -> Vec<Element> {
        let arn = self.arn("policy", &policy.name);
        vec![
            text("PolicyName", &*policy.name),
            text("PolicyId", &*policy.name),
            text("Arn", arn),
            text("Path", "/"),
            text("DefaultVersionId", version_id(policy)),
            text("AttachmentCount", policy.attached_to.len().to_string()),
            text("PermissionsBoundaryUsageCount", "0"),
            text("IsAttachable", "true"),
            time("CreateDate", policy.created),
            time("UpdateDate", policy.changed),
        ]
    }
}

fn version_id(policy: &HeldPolicy) -> String {
    format!("v{}", policy.revision)
}

fn describe_version(policy: &HeldPolicy) -> Vec<Element> {
    vec![
        text("VersionId", version_id(policy)),
        text("IsDefaultVersion", "true"),
        time("CreateDate", policy.changed),
    ]
}
