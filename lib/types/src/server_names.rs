//! The names that operators give to servers.
//!
//! A name is that of a machine, so its metadata server, storage server and gateway share it. Where the name alone could
//! mean several servers, the role follows: `node1/storage`. Names are for people: calls, rows and logs have ids.

use crate::id::NodeId;
use serde::{Deserialize, Serialize};

/// What [`is_server_name`] checks, for messages.
pub const SERVER_NAME_RULE: &str =
    "the name of a server is one line of up to 253 bytes, and does not begin with a hyphen";

/// Whether a text can name a server. Every host name can.
pub fn is_server_name(text: &str) -> bool {
    (1..=253).contains(&text.len()) && !text.contains(char::is_control) && !text.starts_with('-')
}

/// The role of a server process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ServerRole {
    Metadata,
    Storage,
    /// An S3 gateway.
    Gateway,
}

/// A server that has a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedServer {
    pub node: NodeId,
    pub name: String,
    /// `None` if it did not join with a token.
    pub role: Option<ServerRole>,
    /// Whether it was removed from the cluster. Another server may have its name now.
    pub removed: bool,
}

impl NamedServer {
    /// Its name with its role.
    pub fn full_name(&self) -> String {
        let role = match self.role {
            Some(ServerRole::Metadata) => "metadata",
            Some(ServerRole::Storage) => "storage",
            Some(ServerRole::Gateway) => "gateway",
            None => "server",
        };
        format!("{}/{role}", self.name)
    }
}

/// All servers that have names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ServerNames(pub Vec<NamedServer>);

impl ServerNames {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The name of a server, as it was given.
    pub fn name(&self, node: NodeId) -> Option<&str> {
        self.server(node).map(|server| server.name.as_str())
    }

    fn server(&self, node: NodeId) -> Option<&NamedServer> {
        self.0.iter().find(|server| server.node == node)
    }

    /// The servers that have this name, or this name with their role. Removed ones are included.
    pub fn called(&self, text: &str) -> Vec<&NamedServer> {
        let is_called = |server: &&NamedServer| {
            text.starts_with(&server.name) && (server.name == text || server.full_name() == text)
        };
        self.0.iter().filter(is_called).collect()
    }

    /// The shortest name that means this server alone, as a word for a shell. `None` if it has no such name.
    pub fn unique_name(&self, node: NodeId) -> Option<String> {
        let server = self.server(node)?;
        let is_unique = |text: &String| {
            let mut others = self.called(text).into_iter();
            let is_shared =
                others.any(|other| other.node != node && (server.removed || !other.removed));
            // A name such as `server2` or `7` would be read as an id.
            !is_shared && text.parse::<NodeId>().is_err()
        };
        let mut names = [server.name.clone(), server.full_name()].into_iter();
        names.find(is_unique).map(|name| shell_word(&name))
    }

    /// A server for people: its unique name, or else its id.
    pub fn shown(&self, node: NodeId) -> String {
        self.unique_name(node).unwrap_or_else(|| node.to_string())
    }

    /// A message with names in the place of ids such as `server4`. Parts of paths, of host names and of quoted texts
    /// stay as they are.
    pub fn in_text(&self, text: &str) -> String {
        let is_in_word = |c: char| c.is_alphanumeric() || "-_/.@".contains(c);
        let (mut named, mut is_quoted) = (String::new(), false);
        for part in text.split_inclusive(|c| !is_in_word(c)) {
            let word = part.trim_end_matches(|c| !is_in_word(c));
            let word = word.trim_end_matches('.');
            let node = word.parse::<NodeId>().ok();
            match node.filter(|node| !is_quoted && node.to_string() == word) {
                Some(node) => named.extend([&self.shown(node), &part[word.len()..]]),
                None => named.push_str(part),
            }
            is_quoted ^= part.ends_with('"');
        }
        named
    }
}

/// Quotes a word for a shell, unless it is plain.
pub fn shell_word(word: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:,=+@%".contains(&byte);
    match !word.is_empty() && word.bytes().all(plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ServerRole::{Gateway, Metadata, Storage};

    fn names() -> ServerNames {
        let servers = [
            (1, "node1", Metadata, false),
            (2, "node1", Storage, false),
            (3, "node2", Storage, true),
            (4, "node2", Storage, false),
            (5, "server1", Gateway, false),
            (6, "it's $(x)", Gateway, false),
        ];
        let servers = servers.map(|(node, name, role, removed)| NamedServer {
            node: NodeId::new(node),
            name: name.to_owned(),
            role: Some(role),
            removed,
        });
        ServerNames(servers.into())
    }

    /// What is shown means one server, is never taken for an id, and can be pasted into a shell.
    #[test]
    fn shown_names_are_unambiguous() {
        let shown = (1..=7).map(|node| names().shown(NodeId::new(node)));
        let expected = [
            "node1/metadata",
            "node1/storage",
            "server3",
            "node2",
            "server1/gateway",
            r"'it'\''s $(x)'",
            "server7",
        ];
        assert_eq!(shown.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn only_whole_ids_are_replaced() {
        for (text, expected) in [
            ("server4 does not answer", "node2 does not answer"),
            ("(server4, server5).", "(node2, server1/gateway)."),
            ("start server4.", "start node2."),
            (
                r#"rack "by server4", server4"#,
                r#"rack "by server4", node2"#,
            ),
        ] {
            assert_eq!(names().in_text(text), expected);
        }
        let others = "4 server44 server04 /srv/server4 server4/a server4.example my-server4 «ä»";
        assert_eq!(names().in_text(others), others);
    }

    #[test]
    fn names_are_single_lines() {
        assert!(
            ["node1", "<b> ä", &"a".repeat(253)]
                .into_iter()
                .all(is_server_name)
        );
        assert!(
            !["", "-h", "a\nb", &"a".repeat(254)]
                .into_iter()
                .any(is_server_name)
        );
    }
}
