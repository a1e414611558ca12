//! `strongroom directory add`. Each operator sees all that they approve.

use super::Known;
use super::changes::Changes;
use super::check::{Asker, Check};
use super::description::{described, directory_json, role_advice, seconds_text, with_roles};
use super::file;
use anyhow::{Context, Result};
use cli::output::json_text::write_json_with_names;
use client::RemoteMetadata;
use host::process_end::Exit;
use host::stdout::write_line;
use identity::DirectoryClient;
use messages::accounts::Selection;
use messages::directories::{
    Directory, DirectoryChange, DirectoryCheck, DirectorySecrets, UnusableRoles,
};
use messages::roles::Role;
use messages::{AccountService, Directories};
use serde_json::{Value, json};
use std::path::Path;
use types::LabelCatalogue;

/// A file, beside what the cluster has.
pub(super) struct Addition<'a> {
    path: &'a Path,
    names: &'a LabelCatalogue,
    client: DirectoryClient,
    secrets: DirectorySecrets,
    changes: Changes,
    roles: RoleReview,
}

/// What keeps the roles of a directory's rules from working as the file says.
#[derive(Debug, PartialEq, Eq)]
struct RoleReview {
    unusable: UnusableRoles,
    /// They allow only sessions of so many seconds.
    shorter: Vec<(String, u32)>,
}

impl<'a> Addition<'a> {
    pub(super) async fn of(
        servers: &RemoteMetadata,
        known: &'a Known,
        path: &'a Path,
    ) -> Result<Self> {
        let (directory, secrets) = file::read(path, &known.names)?;
        let client = DirectoryClient::new(directory, &secrets);
        let client = client.with_context(|| path.display().to_string())?;
        let directory = client.directory();
        let present = known.find(&directory.name).ok().map(|it| &it.directory);
        let roles = servers.roles(None, Some(Selection::Named(directory.roles())));
        let roles = roles.await.context("asking for the roles")?;
        Ok(Self {
            path,
            names: &known.names,
            changes: Changes::between(present, directory, &known.names),
            roles: RoleReview::of(directory, &roles),
            client,
            secrets,
        })
    }

    /// Stores the directory, or asks for that as the first of two operators.
    pub(super) async fn request(&self, servers: &RemoteMetadata, json: bool) -> Result<Exit> {
        let directory = self.client.directory();
        let name = &directory.name;
        // The call may take effect and still fail, so the operator sees the directory first.
        if !json {
            write_line(&format!("{}\n", self.text()))?;
        }
        let set = servers.set_directory(directory.clone(), self.secrets.clone());
        let set = (set.await).with_context(|| format!("adding the directory {name}"))?;
        // Only LDAP can be asked about groups.
        let is_asked = set == DirectoryChange::Done && directory.issuer().is_none();
        if !json {
            write_line(&match set {
                DirectoryChange::Done if is_asked => format!("The directory {name} is in force."),
                DirectoryChange::Done => format!(
                    "The directory {name} is in force. Check that the metadata servers reach it: strongroom directory \
                     check {name}"
                ),
                DirectoryChange::Waiting { .. } => format!(
                    "Nothing was changed yet. Another operator runs the same with the same files within a day: \
                     strongroom directory add {}",
                    self.path.display()
                ),
            })?;
        }
        let (mut shown, mut exit) = (self.json(Some(set)), Exit::Done);
        if is_asked {
            // The change is made, so a failed check does not fail the command.
            let check = Check::ask(Asker::Leader(servers), directory, None).await;
            let check = check.unwrap_or_else(|error| {
                let reason = format!("{error:#}");
                Check::of(directory, None, DirectoryCheck::Unreachable(reason))
            });
            shown["check"] = check.json();
            exit = Exit::of_check(!check.has_unknown_groups());
            if !json {
                let text = check.text(&self.roles.unusable, self.names);
                write_line(&format!("Asked from the metadata leader: {text}"))?;
            }
        }
        if json {
            write_json_with_names(&shown, self.names)?;
        }
        Ok(exit)
    }

    /// Asks the directory from this host, and stores nothing.
    pub(super) async fn try_out(&self, person: Option<&str>, json: bool) -> Result<Exit> {
        let (directory, roles) = (self.client.directory(), &self.roles.unusable);
        let check = Check::ask(Asker::ThisHost(&self.client), directory, person).await?;
        if json {
            let mut shown = self.json(None);
            shown["check"] = check.json();
            write_json_with_names(&shown, self.names)?;
        } else {
            let who = match self.changes.needs_two_operators {
                true => "Two operators have to add this file.",
                false => "One operator can add this file.",
            };
            let (text, answer) = (self.text(), check.text(roles, self.names));
            write_line(&format!(
                "{text}\n\nAsked from this host: {answer}\n\nNothing was changed. {who}"
            ))?;
        }
        Ok(Exit::of_check(check.is_fine(roles)))
    }

    fn text(&self) -> String {
        let (directory, roles) = (self.client.directory(), &self.roles);
        let mut parts = vec![described(directory, self.names)];
        parts.extend(self.changes.text());
        parts.extend(role_advice(directory, &roles.unusable));
        parts.extend(roles.shorter.iter().map(|(role, seconds)| {
            let most = seconds_text(*seconds);
            format!("The role {role} limits its sessions to {most}, by its MaxSessionDuration.")
        }));
        parts.join("\n\n")
    }

    fn json(&self, set: Option<DirectoryChange>) -> Value {
        let shown = json!({
            "directory": directory_json(self.client.directory(), self.names),
            "replaces": self.changes.replaces,
            "changes": self.changes.lines,
            "two_operators": self.changes.needs_two_operators,
            "added": set == Some(DirectoryChange::Done),
            "waiting": matches!(set, Some(DirectoryChange::Waiting { .. })),
        });
        with_roles(shown, &self.roles.unusable)
    }
}

impl RoleReview {
    fn of(directory: &Directory, roles: &[Role]) -> Self {
        let unusable = identity::unusable_roles(directory, roles);
        let wanted = directory.roles();
        let shorter = roles
            .iter()
            .filter(|role| {
                wanted.contains(&role.name) && role.max_seconds < directory.session_seconds
            })
            .map(|role| (role.name.clone(), role.max_seconds))
            .collect();
        Self { unusable, shorter }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::description::trust_policy;
    use crate::directory::file::tests::{LDAP, directory};
    use host::accounts::DEFAULT_TENANT;
    use messages::metadata::WallTime;

    /// An operator learns of each role that would give nobody a session, or only a shorter one.
    #[test]
    fn roles_are_reviewed() {
        let rule = |role| format!("[[rule]]\ngroup = 'cn=a'\nrole = '{role}'\nlabel = 'SECRET'\n");
        let rules = [
            "good", "absent", "restored", "other", "short", "denying", "keys",
        ]
        .map(rule);
        let directory = directory(&format!("{LDAP}{}", rules.concat()));
        let trust = trust_policy(&directory).to_string();
        let role = |name: &str, trust: Option<String>, max_seconds| Role {
            name: name.to_owned(),
            id: String::new(),
            tenant: DEFAULT_TENANT,
            created: WallTime(0),
            trust,
            description: String::new(),
            max_seconds,
        };
        let roles = [
            role("analyst", Some(trust.replace('/', "\\/")), 3600),
            role("good", Some(trust.clone()), 7200),
            role("denying", Some(trust.replace("Allow", "Deny")), 3600),
            role("keys", Some(trust.replace("WithWebIdentity", "")), 3600),
            role("restored", None, 3600),
            role("other", Some(trust.replace("corp", "corp2")), 3600),
            role("short", Some(trust.clone()), 900),
        ];
        let expected = RoleReview {
            unusable: UnusableRoles {
                missing: vec!["absent".into(), "restored".into()],
                untrusting: vec!["denying".into(), "keys".into(), "other".into()],
            },
            shorter: vec![("short".into(), 900)],
        };
        assert_eq!(RoleReview::of(&directory, &roles), expected);
    }
}
