//! The arguments of a call in plain words.
//!
//! A record has them as `Debug` prints them, because that leaves out every secret, also of calls that are added later.
//! People get them without Rust's notation, also from the trails of earlier builds:
//!
//! ```text
//! change: AddGroup { name: "readers", tenant: tenant5 }     add group, name readers, tenant5
//! ```

use types::{BucketId, Label, LabelCatalogue};

/// Arguments whose names say nothing.
const MEANINGLESS_NAMES: [&str; 4] = ["request", "change", "new", "ceilings"];
/// Values whose names say nothing.
const WRAPPERS: [&str; 5] = ["Some", "ByteCount", "Id", "ShareChange", "Measures"];
/// No argument is nested deeper. What is, is left out.
const MAX_DEPTH: usize = 16;

/// The words for a record's subject. One that is no list of arguments stays as it is. The id of the record's own
/// `bucket` is left out: the row has its name, and an id counts the buckets of all labels.
pub fn plain_words(subject: &str, bucket: Option<BucketId>, names: &LabelCatalogue) -> String {
    let mut parser = Parser {
        rest: subject,
        bucket: bucket.map(|id| id.to_string()),
        names,
    };
    match parser.field_name() {
        None => subject.to_owned(),
        Some(_) => {
            parser.rest = subject;
            sentence(&parser.items(0))
        }
    }
}

/// A value in words, with the name of its field if that says more.
type Item<'t> = (Option<&'t str>, String);

struct Parser<'t> {
    rest: &'t str,
    bucket: Option<String>,
    names: &'t LabelCatalogue,
}

impl<'t> Parser<'t> {
    /// Reads values up to the end of their brackets.
    fn items(&mut self, depth: usize) -> Vec<Item<'t>> {
        let mut items = Vec::new();
        loop {
            self.rest = self.rest.trim_start_matches([',', ' ']);
            if self.rest.is_empty() || depth > MAX_DEPTH {
                self.rest = "";
                return items;
            }
            if let Some(rest) = self.rest.strip_prefix([')', ']', '}']) {
                self.rest = rest;
                return items;
            }
            let name = self.field_name();
            let is_text = self.rest.starts_with('"') || self.rest.starts_with("Some(\"");
            let value = self.value(depth);
            items.push((
                name.filter(|name| is_text || !is_needless(name, &value)),
                value,
            ));
        }
    }

    fn field_name(&mut self) -> Option<&'t str> {
        let is_letter = |letter: char| letter.is_ascii_lowercase() || letter == '_';
        let rest = self.rest.trim_start_matches(is_letter);
        let name = &self.rest[..self.rest.len() - rest.len()];
        self.rest = rest.strip_prefix(": ").filter(|_| !name.is_empty())?;
        Some(name)
    }

    fn value(&mut self, depth: usize) -> String {
        if let Some(rest) = self.rest.strip_prefix('"') {
            self.rest = rest;
            return self.text();
        }
        let end = self.rest.find([',', '"', '(', ')', '[', ']', '{', '}']);
        let (name, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        let name = name.trim();
        let Some(inside) = rest.strip_prefix(['(', '[', '{']) else {
            self.rest = rest;
            return match name {
                "None" | "Keep" | ".." => String::new(),
                name if self.bucket.as_deref() == Some(name) => String::new(),
                name => words(name),
            };
        };
        self.rest = inside;
        let items = self.items(depth + 1);
        if let Some(label) = label(name, &items) {
            return self.names.text(&label);
        }
        match (name, sentence(&items)) {
            ("RequestId", _) => String::new(),
            (name, inner) if name.is_empty() || inner.is_empty() || WRAPPERS.contains(&name) => {
                inner
            }
            (name, inner) if rest.starts_with('{') => format!("{}, {inner}", words(name)),
            (name, inner) => format!("{} {inner}", words(name)),
        }
    }

    /// Reads a text up to its closing quote.
    fn text(&mut self) -> String {
        let (mut text, mut letters) = (String::new(), self.rest.chars());
        while let Some(letter) = letters.next().filter(|letter| *letter != '"') {
            text.extend(match letter {
                '\\' => unescape(&mut letters),
                letter => Some(letter),
            });
        }
        self.rest = letters.as_str();
        text
    }
}

/// The character after a backslash.
fn unescape(letters: &mut std::str::Chars<'_>) -> Option<char> {
    Some(match letters.next()? {
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        '0' => '\0',
        'u' => {
            let digits: String = letters.skip(1).take_while(|digit| *digit != '}').collect();
            char::from_u32(u32::from_str_radix(&digits, 16).ok()?)?
        }
        other => other,
    })
}

fn label(name: &str, items: &[Item<'_>]) -> Option<Label> {
    let ("Label", [(_, level), (_, compartments), (_, releasability)]) = (name, items) else {
        return None;
    };
    let ids = |text: &str| text.split(", ").filter_map(|id| id.parse().ok()).collect();
    Some(Label {
        level: level.parse().ok()?,
        compartments: ids(compartments),
        releasability: ids(releasability),
    })
}

fn sentence(items: &[Item<'_>]) -> String {
    let items = items.iter().filter(|(_, value)| !value.is_empty());
    let parts = items.map(|(name, value)| match name {
        Some(name) => format!("{} {value}", name.replace('_', " ")),
        None => value.clone(),
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// Whether the name of a field adds nothing to its value. Ids and many types name their kind: `disk17`, `tags 3`.
fn is_needless(name: &str, value: &str) -> bool {
    let kind = if name == "node" { "server" } else { name };
    let rest = value.strip_prefix(kind);
    MEANINGLESS_NAMES.contains(&name)
        || rest.is_some_and(|rest| !rest.starts_with(char::is_alphabetic))
}

/// `AddGroup` as `add group`.
fn words(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No notation of Rust is left, and what users wrote stays as it is.
    #[test]
    fn arguments_become_words() {
        let names = LabelCatalogue::default();
        for (subject, expected) in [
            (r#"id: "AK", state: Disabled"#, "id AK, state disabled"),
            (
                "bucket: bucket1, of: bucket2, tags: Tags(1)",
                "of bucket2, tags 1",
            ),
            ("user: \"user1\"", "user user1"),
            ("node: server2, rack: None", "server2"),
            (
                r#"change: AddGroup { name: "readers", tenant: tenant5 }"#,
                "add group, name readers, tenant5",
            ),
            (
                r#"new: NewAccessKey { label: Label { level: 2, compartments: {3, 5}, releasability: {} }, given: Some(("AK", AccessKeySecret(..))) }"#,
                "new access key, label level 2 compartments 3,5, given AK",
            ),
            (
                r#"reason: "a \"b\", c: {\u{301}\\", after_ms: 5, targets: []"#,
                "reason a \"b\", c: {\u{301}\\, after ms 5",
            ),
            ("the source of a copy", "the source of a copy"),
            (
                "new label SECRET; reason: x(",
                "new label SECRET; reason: x(",
            ),
            ("a: (((", ""),
            ("a: \"open", "a open"),
        ] {
            assert_eq!(
                plain_words(subject, Some(BucketId::new(1)), &names),
                expected
            );
        }
        assert_eq!(
            plain_words(&format!("a: {}", "(".repeat(100_000)), None, &names),
            ""
        );
    }

    #[test]
    fn a_change_of_access_names_whom_it_concerns() {
        use crate::policies::{PolicyChange, PolicyHolder};
        let document = r#"{"Statement": {"Effect": "Deny", "Principal": "*", "Resource": "classified",
            "Condition": {"StringEquals": {"corp:sub": "bob", "s3:prefix": "classified"}}}}"#;
        let (holder, name, document) = (
            PolicyHolder::User("bob".into()),
            || "x".to_owned(),
            || Some(document.to_owned()),
        );
        for (change, words) in [
            (
                PolicyChange::SetMember {
                    group: name(),
                    user: "bob".into(),
                    member: false,
                },
                "remove member, user bob, group x",
            ),
            (
                PolicyChange::SetPolicy {
                    holder,
                    name: name(),
                    document: document(),
                },
                "set policy, name x, of user bob",
            ),
            (
                PolicyChange::ChangeRole {
                    name: name(),
                    trust: document(),
                    description: document(),
                    max_seconds: None,
                },
                "change role, name x, trust Deny * if corp:sub StringEquals bob",
            ),
        ] {
            assert_eq!(
                plain_words(
                    &format!("change: {change:?}"),
                    None,
                    &LabelCatalogue::default()
                ),
                words
            );
        }
    }
}
