//! Asks a directory about the groups of its rules and about a person, and puts its answers into words.

use super::description::rule_table;
use anyhow::{Context, Result};
use cli::output::display::printable;
use client::RemoteMetadata;
use identity::DirectoryClient;
use messages::Directories;
use messages::directories::{
    Directory, DirectoryCheck, DirectorySource, LdapFlavour, UnusableRoles,
};
use serde_json::{Value, json};
use types::LabelCatalogue;

/// Who asks the directory.
#[derive(Clone, Copy)]
pub(super) enum Asker<'a> {
    ThisHost(&'a DirectoryClient),
    Leader(&'a RemoteMetadata),
}

/// What a directory has answered.
pub(super) struct Check<'a> {
    directory: &'a Directory,
    person: Option<&'a str>,
    /// About the person, if LDAP was asked about one.
    answer: DirectoryCheck,
    /// The rules whose group nobody can have, counted from 1.
    unknown_groups: Vec<u32>,
}

impl Asker<'_> {
    async fn ask(self, name: &str, person: Option<&str>) -> Result<DirectoryCheck> {
        match self {
            Self::ThisHost(client) => Ok(client.check(person).await),
            Self::Leader(servers) => {
                let answer = servers.check_directory(name.to_owned(), person.map(str::to_owned));
                (answer.await).with_context(|| format!("checking the directory {name}"))
            }
        }
    }
}

impl<'a> Check<'a> {
    pub(super) async fn ask(
        asker: Asker<'_>,
        directory: &'a Directory,
        person: Option<&'a str>,
    ) -> Result<Self> {
        let mut check = Self::of(directory, person, asker.ask(&directory.name, None).await?);
        if person.is_some() && directory.issuer().is_none() && check.is_answered() {
            check.answer = asker.ask(&directory.name, person).await?;
        }
        Ok(check)
    }

    pub(super) fn of(
        directory: &'a Directory,
        person: Option<&'a str>,
        answer: DirectoryCheck,
    ) -> Self {
        let unknown_groups = match &answer {
            DirectoryCheck::UnknownGroups(rules) => rules.clone(),
            _ => Vec::new(),
        };
        Self {
            directory,
            person,
            answer,
            unknown_groups,
        }
    }

    pub(super) fn has_unknown_groups(&self) -> bool {
        !self.unknown_groups.is_empty()
    }

    /// Whether the directory answers, and each rule can admit somebody.
    pub(super) fn is_fine(&self, roles: &UnusableRoles) -> bool {
        self.is_answered() && !self.has_unknown_groups() && roles.is_empty()
    }

    pub(super) fn json(&self) -> Value {
        let mut shown = answer_json(&self.answer);
        if self.is_answered() {
            shown["rules_with_unknown_group"] = json!(self.unknown_groups);
        }
        shown
    }

    pub(super) fn text(&self, roles: &UnusableRoles, names: &LabelCatalogue) -> String {
        let answer = self.answer_text(roles, names);
        if !self.has_unknown_groups() {
            return answer;
        }
        let kind = match &self.directory.source {
            DirectorySource::Ldap(it) if it.flavour == LdapFlavour::ActiveDirectory => {
                "security group"
            }
            _ => "group",
        };
        let rules = rule_table(self.directory, names, |it| {
            self.unknown_groups.contains(&it)
        });
        format!(
            "{answer}\n\nThese rules admit nobody, because {} has no such {kind}, or bind_dn may not see it:\n{rules}\n\
             Correct the group in the file, or in the directory.",
            self.directory.name
        )
    }

    fn is_answered(&self) -> bool {
        !matches!(self.answer, DirectoryCheck::Unreachable(_))
    }

    fn answer_text(&self, roles: &UnusableRoles, names: &LabelCatalogue) -> String {
        let own = &self.directory.name;
        match &self.answer {
            DirectoryCheck::Answers | DirectoryCheck::UnknownGroups(_) => match self.person {
                None => format!("{own} answers."),
                Some(asked) => format!(
                    "{own} answers. An OpenID Connect provider cannot be asked about a person, so {asked} was not checked."
                ),
            },
            DirectoryCheck::Unreachable(reason) => format!(
                "{own} does not answer: {}\nNobody can sign in or renew a login until it does. Check its address, its \
                 certificate and the secrets.",
                printable(reason)
            ),
            DirectoryCheck::NoSuchPerson => format!(
                "{own} answers. It does not know {}, or the account is closed.",
                self.person.unwrap_or("the person")
            ),
            DirectoryCheck::Person {
                name,
                groups,
                rules,
            } => {
                let mut lines = vec![match groups.is_empty() {
                    true => format!("{own} knows {name}, in no group."),
                    false => format!("{own} knows {name}, in these groups:"),
                }];
                lines.extend(groups.iter().map(|it| format!("  {}", printable(it))));
                lines.push(self.fitting_text(rules, roles, names));
                lines.join("\n")
            }
        }
    }

    fn fitting_text(
        &self,
        fitting: &[u32],
        roles: &UnusableRoles,
        names: &LabelCatalogue,
    ) -> String {
        if fitting.is_empty() {
            return "No rule fits.".to_owned();
        }
        let rules = rule_table(self.directory, names, |it| fitting.contains(&it));
        let mut text = format!("These rules fit:\n{rules}");
        let numbered = (1u32..).zip(&self.directory.rules);
        for (number, rule) in numbered.filter(|(number, _)| fitting.contains(number)) {
            let role = &rule.role;
            let problem = if roles.missing.contains(role) {
                "is missing, or trusts nobody"
            } else if roles.untrusting.contains(role) {
                "does not trust the directory"
            } else {
                continue;
            };
            text += &format!("\nBut rule {number} admits nobody: the role {role} {problem}.");
        }
        text
    }
}

/// `known` is null if nobody was looked up.
pub(super) fn answer_json(answer: &DirectoryCheck) -> Value {
    match answer {
        DirectoryCheck::Answers | DirectoryCheck::UnknownGroups(_) => {
            json!({ "answers": true, "known": null })
        }
        DirectoryCheck::Unreachable(reason) => {
            json!({ "answers": false, "known": null, "reason": reason })
        }
        DirectoryCheck::NoSuchPerson => json!({ "answers": true, "known": false }),
        DirectoryCheck::Person {
            name,
            groups,
            rules,
        } => {
            json!({ "answers": true, "known": true, "person": name, "groups": groups, "rules": rules })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::file::tests::{LDAP, directory, names};

    /// A rule that can admit nobody never looks fine.
    /// Method: its group is unknown; then it fits a person, with each kind of role.
    #[test]
    fn a_useless_rule_is_named() {
        let (corp, usable) = (directory(LDAP), UnusableRoles::default());
        let check = Check::of(&corp, None, DirectoryCheck::UnknownGroups(vec![1]));
        let text = check.text(&usable, &names());
        assert!(
            text.contains("no such group") && text.contains("cn=secret"),
            "{text}"
        );
        assert_eq!(check.json()["rules_with_unknown_group"], json!([1]));
        assert!(!check.is_fine(&usable));

        let ann = DirectoryCheck::Person {
            name: "ann".to_owned(),
            groups: Vec::new(),
            rules: vec![1],
        };
        let check = Check::of(&corp, Some("ann"), ann);
        let analyst = || vec!["analyst".to_owned()];
        for (missing, untrusting, end) in [
            (vec![], vec![], "cn=secret,ou=groups"),
            (vec![], analyst(), "not trust the directory."),
            (
                analyst(),
                vec![],
                "the role analyst is missing, or trusts nobody.",
            ),
        ] {
            let is_fine = missing.is_empty() && untrusting.is_empty();
            let roles = UnusableRoles {
                missing,
                untrusting,
            };
            let text = check.text(&roles, &names());
            assert!(text.ends_with(end), "{text}");
            assert_eq!(check.is_fine(&roles), is_fine);
        }
    }
}
