//! Tells a metadata server that the cluster has removed it, so that it erases its keys.
//!
//! A removed server cannot ask, because the others refuse its certificate. So the leader calls it: once when it is removed,
//! and again for a month, in case it was offline. A notice has the authentication of every call between metadata servers: a
//! certificate, and the proof of the ring key. A member accepts it only once most other members refuse its certificate, so
//! that a mistaken leader cannot erase it. Silence confirms nothing. A captured server could forge the membership too.
//!
//! The servers from before a restore get no notice. One of them may have a newer state than the restored one.

use super::Registrar;
use ca::{Identity, Role};
use futures::future::join_all;
use jobs::{Failure, Job, Outcome, Turn};
use messages::admin::{MetadataMember, ServerInfo, ServerRole};
use messages::metadata::{MetadataError, WallTime};
use metadata_core::peer_calls::{JOBS_PATH, REMOVAL_PATH};
use metadata_core::rows::read_servers;
use rpc::{AddressBook, Channel, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use types::lifecycle::DAY_MS;
use types::{HostAddress, NodeId, codec};

/// Between two notices to the same server.
pub(super) const INTERVAL: Duration = Duration::from_secs(20);
/// After this time, the address probably belongs to another machine.
const REPEATED_FOR_MS: u64 = 30 * DAY_MS;
const NOTICE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a server that gets a notice asks the other members, and how often.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(2500);
const CONFIRM_INTERVAL: Duration = Duration::from_millis(100);
/// The alert with which TLS refuses a genuine certificate. A failed call has only its text.
const TLS_ACCESS_DENIED: &str = "alert: AccessDenied";

/// Repeats the notices.
pub(super) struct RemovalNotices;

impl Job<Registrar> for RemovalNotices {
    async fn step(&mut self, registrar: &Arc<Registrar>, _: &Turn) -> Result<Outcome, Failure> {
        registrar.notify_removed(None).await?;
        Ok(Outcome::Idle)
    }
}

impl Registrar {
    /// Whether the cluster has told this server that it is removed.
    pub fn is_removed(&self) -> bool {
        *self.is_removed.borrow()
    }

    /// Returns once [`Self::is_removed`] is true.
    pub async fn removed(&self) {
        // It fails only if the sender is dropped, and `self` keeps that.
        drop(self.is_removed.subscribe().wait_for(|is| *is).await);
    }

    /// Sends notices to all removed servers, or to one. A server that does not answer is no error.
    pub(crate) async fn notify_removed(&self, only: Option<NodeId>) -> Result<(), MetadataError> {
        let servers = self.server().read(read_servers).await?;
        let now = self.server().core.log.wall_now();
        let mut due = due_notices(&servers, self.node().id(), now);
        due.retain(|(node, _)| only.is_none_or(|only| only == *node));
        let notify = async |(node, address): (NodeId, HostAddress)| {
            if let Err(why) = self.send_notice(node, address).await {
                tracing::debug!(%node, why, "a removed metadata server takes no notice");
            }
        };
        join_all(due.into_iter().map(notify).collect::<Vec<_>>()).await;
        Ok(())
    }

    async fn send_notice(&self, node: NodeId, address: HostAddress) -> Result<(), String> {
        let core = &self.server().core;
        let credentials = core.credentials().ok_or("this server has no certificate")?;
        let cluster = core.cluster_id().map_err(|error| error.to_string())?;
        let book = AddressBook::written_in("the list of servers");
        book.set(node, address);
        let peer = Identity::server(cluster, Role::Metadata, node);
        let channel = Channel::new(credentials, peer, Arc::new(book));
        let channel = channel.map_err(|error| error.to_string())?;
        let call = channel.call(REMOVAL_PATH, rpc::full_body(codec::encode(&node)));
        let answer = timeout(NOTICE_TIMEOUT, call).await;
        match answer.or(Err("it does not answer"))? {
            Ok((StatusCode::OK, _)) => Ok(()),
            Ok((status, _)) => Err(format!("it answers {status}")),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Accepts another metadata server's notice that `node` is removed.
    ///
    /// # Errors
    /// When the notice is for another server, or the other members do not confirm it.
    pub(crate) async fn accept_removal(&self, node: NodeId) -> Result<(), MetadataError> {
        let refusal = |why: &str| Err(MetadataError::MembersUnchanged(why.to_owned()));
        if node != self.node().id() {
            return refusal("this is another server");
        }
        let mut others = self.node().members();
        others.retain(|member| member.node != node);
        let refuses = |member| timeout(CONFIRM_TIMEOUT, self.refused_by(member));
        let refusals = join_all(others.iter().map(refuses).collect::<Vec<_>>()).await;
        let confirmed = refusals.iter().filter(|it| it.is_ok()).count();
        // A server that was never added knows no members, and has no rows.
        let is_confirmed = self.node().members().is_empty() || 2 * confirmed > others.len();
        if !is_confirmed {
            tracing::warn!(
                "a notice says that this server is removed, but too few members confirm it"
            );
            return refusal("too few members confirm that this server is removed");
        }
        self.is_removed.send_replace(true);
        Ok(())
    }

    /// Returns once a member refuses this server's certificate.
    async fn refused_by(&self, member: &MetadataMember) {
        loop {
            if let Some(peer) = self.node().channel_to(member.node, &member.address)
                && let Err(why) = peer.call(JOBS_PATH, Vec::new(), CONFIRM_TIMEOUT).await
                && why.contains(TLS_ACCESS_DENIED)
            {
                return;
            }
            sleep(CONFIRM_INTERVAL).await;
        }
    }
}

/// The servers that get a notice from `leader`, with their addresses.
fn due_notices(
    servers: &[ServerInfo],
    leader: NodeId,
    now: WallTime,
) -> Vec<(NodeId, HostAddress)> {
    let incarnation = |node: NodeId| node.to_be_bytes()[0];
    let is_due = |server: &&ServerInfo| {
        let has_address = |other: &ServerInfo| !other.removed && other.address == server.address;
        server.role == Some(ServerRole::Metadata)
            && (server.removed_at).is_some_and(|at| now.0.saturating_sub(at.0) < REPEATED_FOR_MS)
            && incarnation(server.node) == incarnation(leader)
            && !servers.iter().any(has_address)
    };
    let due = servers.iter().filter(is_due);
    due.filter_map(|server| Some((server.node, server.address.as_ref()?.parse().ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member, a server from before a restore, and a machine that may have another use get no notice.
    #[test]
    fn only_recently_removed_metadata_servers_get_notices() {
        let restored = |counter: u64| NodeId::new(1 << 56 | counter);
        let now = WallTime(100 * DAY_MS);
        let server = |node, role, address: &str, days_ago: Option<u64>| ServerInfo {
            node,
            role: Some(role),
            address: Some(address.to_owned()),
            admitted: WallTime(0),
            removed: days_ago.is_some(),
            removed_at: days_ago.map(|days| WallTime(now.0 - days * DAY_MS)),
            held: false,
            label: None,
            rack: None,
        };
        let servers = [
            server(NodeId::new(1), ServerRole::Metadata, "old:1", Some(0)),
            server(restored(1), ServerRole::Metadata, "a:1", None),
            server(restored(2), ServerRole::Metadata, "b:1", Some(29)),
            server(restored(3), ServerRole::Metadata, "c:1", Some(30)),
            server(restored(4), ServerRole::Metadata, "a:1", Some(0)),
            server(restored(5), ServerRole::Storage, "d:1", Some(0)),
        ];
        let due = due_notices(&servers, restored(1), now);
        assert_eq!(due, [(restored(2), "b:1".parse().unwrap())]);
    }
}
