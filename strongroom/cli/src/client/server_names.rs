//! The names of servers, for commands that show or take a server.
//!
//! A process works on one cluster, so it has one list of names. A command that shows servers gets the list beside its
//! first call to the metadata servers, and the console beside each call. Without the list, servers are shown as ids.

use super::cluster::Cluster;
use anyhow::{Context, Result};
use client::RemoteMetadata;
use messages::AdminService;
use messages::admin::ServerRole;
use std::convert::Infallible;
use std::fmt;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use types::NodeId;
use types::server_names::{NamedServer, ServerNames, shell_word};

/// How long a command waits for names that it only shows.
const NAMES_TIMEOUT: Duration = Duration::from_secs(2);

static IS_WANTED: AtomicBool = AtomicBool::new(false);
static KNOWN: Mutex<Option<Arc<ServerNames>>> = Mutex::new(None);

/// Says that this command shows servers.
pub fn want_server_names() {
    IS_WANTED.store(true, Ordering::Relaxed);
}

/// Asks for the names: once if this command shows servers, and always if `refreshes`.
pub(super) async fn learn(servers: &RemoteMetadata, refreshes: bool) {
    let is_first = IS_WANTED.swap(false, Ordering::Relaxed) && known().is_empty();
    if (is_first || refreshes)
        && let Ok(Ok(names)) = tokio::time::timeout(NAMES_TIMEOUT, servers.server_names()).await
    {
        *lock_known() = Some(Arc::new(names));
    }
}

/// Takes the names that a server has sent, unless there are some already.
pub(super) fn remember(names: &ServerNames) {
    if known().is_empty() {
        *lock_known() = Some(Arc::new(names.clone()));
    }
}

/// The names, as far as they are known.
pub fn known() -> Arc<ServerNames> {
    lock_known().clone().unwrap_or_default()
}

fn lock_known() -> MutexGuard<'static, Option<Arc<ServerNames>>> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A server in a column of servers: its name, or else its number.
pub fn server_cell(node: NodeId) -> String {
    known().unique_name(node).unwrap_or_else(|| node.number())
}

/// A message with names in the place of the ids of servers.
pub fn named(text: &str) -> String {
    known().in_text(text)
}

/// A server on a command line: `node1`, `node1/storage`, `server4` or `4`. Only the cluster can tell which.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerArg(String);

impl FromStr for ServerArg {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self(text.to_owned()))
    }
}

/// Which of the servers with a name a command means.
#[derive(Clone, Copy, Debug)]
pub enum Among {
    All,
    Role(ServerRole),
    /// Removed ones count as much as their successors.
    EverInRole(ServerRole),
}

impl ServerArg {
    /// The one server that is meant.
    pub fn resolve(&self, cluster: &Cluster, among: Among) -> Result<NodeId> {
        Ok(self.one(&self.names(cluster)?, among)?)
    }

    /// Every server that is meant: all servers of a machine.
    pub fn resolve_all(&self, cluster: &Cluster) -> Result<Vec<NodeId>> {
        Ok(self.all(&self.names(cluster)?, Among::All)?)
    }

    /// The error for an id that the cluster does not have. Resolving checks only names.
    pub fn unknown(&self) -> UnknownServer {
        UnknownServer(format!(
            "the cluster has no server {:?}. List names and numbers with `strongroom server ls`",
            self.0
        ))
    }

    /// A number is always an id, so it needs no names.
    fn is_number(&self) -> bool {
        self.0.starts_with(|first: char| first.is_ascii_digit()) && self.0.parse::<NodeId>().is_ok()
    }

    fn names(&self, cluster: &Cluster) -> Result<ServerNames> {
        match self.is_number() {
            true => Ok(ServerNames::default()),
            false => cluster.server_names(),
        }
    }

    fn one(&self, names: &ServerNames, among: Among) -> Result<NodeId, UnknownServer> {
        match self.all(names, among)?[..] {
            [node] => Ok(node),
            ref several => Err(self.ambiguous(names, several)),
        }
    }

    fn all(&self, names: &ServerNames, among: Among) -> Result<Vec<NodeId>, UnknownServer> {
        let mut called = names.called(&self.0);
        if let Among::Role(role) | Among::EverInRole(role) = among {
            called.retain(|server| server.role.is_none_or(|own| own == role));
        }
        if !matches!(among, Among::EverInRole(_)) && called.iter().any(|server| !server.removed) {
            called.retain(|server| !server.removed);
        }
        let called: Vec<NodeId> = called.iter().map(|server| server.node).collect();
        match self.0.parse::<NodeId>() {
            Ok(node) if self.is_number() || called.is_empty() || called == [node] => Ok(vec![node]),
            // The machine `server2` need not have the server with the id 2, and some commands cannot be undone.
            Ok(node) => {
                let others = called.into_iter().filter(|other| *other != node);
                Err(self.ambiguous(names, &Vec::from_iter(others.chain([node]))))
            }
            Err(_) if !called.is_empty() => Ok(called),
            Err(_) => {
                let kind = match among {
                    Among::All => "server".to_owned(),
                    Among::Role(role) | Among::EverInRole(role) => {
                        format!("{} server", ca::Role::from(role))
                    }
                };
                Err(UnknownServer(format!(
                    "no {kind} has the name {:?}. List names and numbers with `strongroom server ls`",
                    self.0
                )))
            }
        }
    }

    fn ambiguous(&self, names: &ServerNames, servers: &[NodeId]) -> UnknownServer {
        let choice = |node: &NodeId| {
            let server = names.0.iter().find(|server| server.node == *node);
            let described = server.map(|server: &NamedServer| {
                let removed = if server.removed { ", removed" } else { "" };
                format!(" ({}{removed})", shell_word(&server.full_name()))
            });
            format!("{}{}", node.number(), described.unwrap_or_default())
        };
        let choices: Vec<String> = servers.iter().map(choice).collect();
        UnknownServer(format!(
            "{:?} can mean several servers. Choose one: {}",
            self.0,
            choices.join(", ")
        ))
    }
}

/// A text on a command line means no server, or several.
#[derive(Debug)]
pub struct UnknownServer(String);

impl fmt::Display for UnknownServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for UnknownServer {}

impl Cluster {
    /// The present names.
    pub fn server_names(&self) -> Result<ServerNames> {
        self.ask(async |servers: &RemoteMetadata| {
            let names = servers.server_names().await;
            names.context("asking for the names of the servers")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ServerRole::{Gateway, Metadata, Storage};

    /// A command gets the server that is meant, or a refusal with the choices: it never guesses.
    #[test]
    fn a_name_means_one_server_or_is_refused() {
        let servers = [
            (1, "node1", Metadata, false),
            (2, "node1", Storage, false),
            (3, "node-2", Gateway, true),
            (4, "node-2", Gateway, false),
            (5, "server1", Storage, false),
            (6, "2", Storage, false),
        ];
        let names = servers.map(|(node, name, role, removed)| NamedServer {
            node: NodeId::new(node),
            name: name.to_owned(),
            role: Some(role),
            removed,
        });
        let names = ServerNames(names.into());
        for (text, among, expected) in [
            ("node1", Among::Role(Storage), Ok(2)),
            ("node1/metadata", Among::All, Ok(1)),
            (
                "node1",
                Among::All,
                Err("1 (node1/metadata), 2 (node1/storage)"),
            ),
            (
                "node1",
                Among::Role(Gateway),
                Err("no gateway server has the name"),
            ),
            ("node-2", Among::All, Ok(4)),
            (
                "node-2",
                Among::EverInRole(Gateway),
                Err("3 (node-2/gateway, removed), 4"),
            ),
            ("server4", Among::All, Ok(4)),
            (
                "server1",
                Among::All,
                Err("5 (server1/storage), 1 (node1/metadata)"),
            ),
            ("server1/storage", Among::All, Ok(5)),
            ("2", Among::All, Ok(2)),
            ("2/storage", Among::All, Ok(6)),
        ] {
            match (ServerArg(text.to_owned()).one(&names, among), expected) {
                (Ok(node), Ok(expected)) => assert_eq!(node.get(), expected, "{text}"),
                (Err(error), Err(part)) => assert!(error.0.contains(part), "{text}: {error}"),
                (found, _) => panic!("{text}: {found:?}"),
            }
        }
    }
}
