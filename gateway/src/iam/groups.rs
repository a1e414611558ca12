//! Groups of users.

use super::answer::{Element, IamError, Listing, elements, text, time};
use super::form::Form;
use super::page::{Page, page};
use super::{IamResult, Session};
use messages::accounts::Selection;
use messages::policies::{PolicyChange, UserGroup};
use std::collections::BTreeSet;
use std::mem;

impl Session {
    pub(super) async fn create_group(&self, form: &mut Form) -> IamResult {
        let name = form.required("GroupName")?;
        form.no_path("Path")?;
        form.finish()?;
        self.allow("CreateGroup", "group", &name)?;
        let tenant = self.caller.tenant();
        let add = PolicyChange::AddGroup {
            name: name.clone(),
            tenant,
        };
        self.accounts.change_policies(add).await?;
        let group = self.group(&name).await?;
        Ok(vec![elements("Group", self.describe_group(&group))])
    }

    pub(super) async fn get_group(&self, form: &mut Form) -> IamResult {
        let name = form.required("GroupName")?;
        self.allow("GetGroup", "group", &name)?;
        let mut group = self.find_group(&name, Selection::named(&name)).await?;
        let Listing { items, marker } = page(mem::take(&mut group.members), form, String::clone)?;
        form.finish()?;
        let members = BTreeSet::from_iter(items);
        let mut items = self.users(Selection::Named(members.clone())).await?;
        items.retain(|user| members.contains(&user.name));
        let users = Listing { items, marker };
        let mut answer = vec![elements("Group", self.describe_group(&group))];
        answer.extend(users.answer("Users", |user| self.describe_user(&user)));
        Ok(answer)
    }

    pub(super) async fn list_groups(&self, form: &mut Form) -> IamResult {
        form.no_path("PathPrefix")?;
        self.allow("ListGroups", "group", "")?;
        let page = Page::take(form)?;
        let groups = self.groups(page.selection(self.caller.tenant())).await?;
        let groups = page.cut(groups, |group| group.name.clone());
        form.finish()?;
        Ok(groups.answer("Groups", |group| self.describe_group(&group)))
    }

    pub(super) async fn list_groups_for_user(&self, form: &mut Form) -> IamResult {
        let user = form.required("UserName")?;
        self.allow("ListGroupsForUser", "user", &user)?;
        self.user(&user).await?;
        let groups = self.groups_of(&user).await?;
        let groups = page(groups, form, |group| group.name.clone())?;
        form.finish()?;
        Ok(groups.answer("Groups", |group| self.describe_group(&group)))
    }

    pub(super) async fn delete_group(&self, form: &mut Form) -> IamResult {
        let name = form.required("GroupName")?;
        form.finish()?;
        self.allow("DeleteGroup", "group", &name)?;
        self.group(&name).await?;
        let remove = PolicyChange::RemoveGroup { name };
        self.accounts.change_policies(remove).await?;
        Ok(Vec::new())
    }

    pub(super) async fn add_user_to_group(&self, form: &mut Form) -> IamResult {
        self.set_member(form, "AddUserToGroup", true).await
    }

    pub(super) async fn remove_user_from_group(&self, form: &mut Form) -> IamResult {
        self.set_member(form, "RemoveUserFromGroup", false).await
    }

    async fn set_member(&self, form: &mut Form, action: &str, member: bool) -> IamResult {
        let (group, user) = (form.required("GroupName")?, form.required("UserName")?);
        form.finish()?;
        self.allow(action, "group", &group)?;
        self.group(&group).await?;
        self.user(&user).await?;
        if !member && (self.groups_of(&user).await?.iter()).all(|it| it.name != group) {
            return Err(IamError::no_such("user in this group"));
        }
        let set = PolicyChange::SetMember {
            group,
            user,
            member,
        };
        self.accounts.change_policies(set).await?;
        Ok(Vec::new())
    }

    /// Groups of the caller's tenant. The selected ones are among them.
    async fn groups(&self, only: Selection) -> IamResult<Vec<UserGroup>> {
        let mut groups = self.accounts.groups(Some(only)).await?;
        groups.retain(|group| group.tenant == self.caller.tenant());
        Ok(groups)
    }

    pub(super) async fn groups_of(&self, user: &String) -> IamResult<Vec<UserGroup>> {
        let mut groups = self.groups(Selection::GroupsOf(user.clone())).await?;
        groups.retain(|group| group.members.contains(user));
        Ok(groups)
    }

    /// It may lack its members.
    pub(super) async fn group(&self, name: &str) -> IamResult<UserGroup> {
        self.find_group(name, Selection::Bare(name.to_owned()))
            .await
    }

    async fn find_group(&self, name: &str, only: Selection) -> IamResult<UserGroup> {
        let groups = self.groups(only).await?;
        let found = groups.into_iter().find(|group| group.name == name);
        found.ok_or_else(|| IamError::no_such("group"))
    }

    fn describe_group(&self, group: &UserGroup) -> Vec<Element> {
        vec![
            text("Path", "/"),
            text("GroupName", &*group.name),
            text("GroupId", &*group.id),
            text("Arn", self.arn("group", &group.name)),
            time("CreateDate", group.created),
        ]
    }
}
