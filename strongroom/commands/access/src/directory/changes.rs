//! What a file changes about a directory. The metadata servers decide who has to approve that; this only foretells it.

use super::description::{rule_text, settings};
use cli::output::display::printable;
use messages::directories::{Directory, MappingRule};
use types::LabelCatalogue;

#[derive(Debug)]
pub(super) struct Changes {
    /// Whether a directory with this name is in force.
    pub(super) replaces: bool,
    /// `-` for what goes, `+` for what comes, `!` for what follows from it.
    pub(super) lines: Vec<String>,
    pub(super) needs_two_operators: bool,
}

impl Changes {
    pub(super) fn between(
        old: Option<&Directory>,
        new: &Directory,
        names: &LabelCatalogue,
    ) -> Self {
        let Some(old) = old else {
            return Self {
                replaces: false,
                lines: Vec::new(),
                needs_two_operators: true,
            };
        };
        let mut lines = Vec::new();
        let (before, after) = (settings(old, names), settings(new, names));
        for (sign, own, others) in [('-', &before, &after), ('+', &after, &before)] {
            let differing = own.iter().filter(|setting| !others.contains(setting));
            lines.extend(differing.map(|(key, value)| format!("{sign} {key}: {value}")));
        }
        let ((kept_before, withdrawn), (kept_after, added)) = (split(old, new), split(new, old));
        for (sign, rules) in [('-', &withdrawn), ('+', &added)] {
            let line = |rule: &&MappingRule| format!("{sign} rule: {}", rule_text(rule, names));
            lines.extend(rules.iter().map(line));
        }
        if kept_before != kept_after {
            lines.push("! the rules have another order, and the first that fits counts".into());
        }
        if old.issuer() != new.issuer() {
            lines.push("! the source is another one: all sessions and logins end at once".into());
        } else if !withdrawn.is_empty() {
            lines.push("! the sessions of withdrawn or changed rules end at once".into());
        }
        let with_old_rules = Directory {
            rules: old.rules.clone(),
            ..new.clone()
        };
        Self {
            replaces: true,
            lines,
            needs_two_operators: with_old_rules != *old || !added.is_empty(),
        }
    }

    pub(super) fn text(&self) -> Option<String> {
        let lines: Vec<String> = self.lines.iter().map(|line| printable(line)).collect();
        self.replaces.then(|| match lines.is_empty() {
            true => "These settings and rules are in force already. The file's secrets replace the stored ones.".into(),
            false => format!("It replaces the directory with this name:\n{}", lines.join("\n")),
        })
    }
}

/// The rules of `own` that `other` has too, and the rest.
fn split<'d>(
    own: &'d Directory,
    other: &Directory,
) -> (Vec<&'d MappingRule>, Vec<&'d MappingRule>) {
    own.rules
        .iter()
        .partition(|rule| other.rules.contains(rule))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::file::tests::{LDAP, OPENID, directory, names};

    const GUEST: &str = "[[rule]]\ngroup = 'cn=guests'\nrole = 'guest'\nlabel = 'level 0'\n";

    /// Every difference is shown, and only a withdrawal or a new order takes one operator.
    /// Method: a table of files that replace one with two rules.
    #[test]
    fn changes_are_foretold() {
        let old = format!("{LDAP}{GUEST}");
        let swapped = LDAP.replace("[[rule]]", &format!("{GUEST}[[rule]]"));
        for (new, needs_two, signs, text) in [
            (old.clone(), false, "", "in force already"),
            (LDAP.to_owned(), false, "-!", "- rule: group cn=guests"),
            (swapped, false, "!", "another order"),
            (old.replace("'guest'", "'b'"), true, "-+!", "end at once"),
            (
                format!("session = '2h'\n{old}"),
                true,
                "-+",
                "+ session: 2h",
            ),
            (old.replace("ca.pem", "other.pem"), true, "-+", "+ ca: SHA"),
            (old.replace("dc1", "dc2"), true, "-+", "ldaps://dc2"),
        ] {
            let changes = Changes::between(Some(&directory(&old)), &directory(&new), &names());
            let found: String = changes.lines.iter().map(|line| &line[..1]).collect();
            assert_eq!(found, signs, "{changes:?}");
            assert_eq!(changes.needs_two_operators, needs_two, "{changes:?}");
            assert!(changes.text().unwrap().contains(text), "{changes:?}");
        }
        let other = Changes::between(Some(&directory(LDAP)), &directory(OPENID), &names());
        assert!(other.text().unwrap().contains("all sessions and logins"));
        let first = Changes::between(None, &directory(LDAP), &names());
        assert!(first.needs_two_operators && first.text().is_none());
    }
}
