//! Which genuine certificates are still accepted.
//!
//! A genuine certificate may belong to a removed server, or an operator's certificate may have been withdrawn. The old
//! folder of a removed metadata server even allows its owner to make any certificate. So the metadata servers register
//! certificates and distribute the list of those that are accepted.
//!
//! A certificate is valid for months, and the right to use it may end within seconds. So no result of a handshake is
//! kept: an [`AdmissionPolicy`] is asked when a connection opens, at every request, and for as long as the connection
//! is open.

use crate::identity::{Identity, Role};
use crate::peer_certificate::PeerCertificate;
use messages::calls::VersionedAllowlist;
use messages::certificates::{AllowedHolder, CertificateAllowlist, CertificateRole, KeyDigest};
use parking_lot::{Mutex, MutexGuard};
use rustls::pki_types::CertificateDer;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use tokio::sync::watch;
use types::{ClusterId, NodeId};

/// How many certificates may wait to be registered. Others wait at their next connection.
const MAX_UNREGISTERED: usize = 100;

/// Which certificates are accepted. Everything that was made from the same credentials shares the list.
#[derive(Clone, Debug, Default)]
pub struct TrustList(Arc<SharedTrust>);

#[derive(Debug, Default)]
struct SharedTrust {
    state: watch::Sender<TrustState>,
    /// Certificates that wait to be registered.
    unregistered: Mutex<BTreeMap<KeyDigest, CertificateDer<'static>>>,
}

#[derive(Debug, Default)]
pub(crate) struct TrustState {
    /// Servers that were removed from the cluster. Ids are never used again, so none is deleted here.
    removed: BTreeSet<NodeId>,
    /// `None`: no list was received yet, and all genuine certificates are accepted.
    registered: Option<RegisteredCertificates>,
}

#[derive(Debug)]
struct RegisteredCertificates {
    version: u64,
    holders: HashMap<(CertificateRole, u64), AllowedHolder>,
    closed: BTreeSet<CertificateRole>,
}

/// Whether a genuine certificate is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrustStatus {
    /// It is accepted.
    Trusted,
    /// It is accepted, and has to be registered.
    Unregistered,
    Refused,
}

impl TrustList {
    /// Adds servers that were removed.
    pub fn remove(&self, nodes: impl IntoIterator<Item = NodeId>) {
        self.0.state.send_if_modified(|state| {
            let before = state.removed.len();
            state.removed.extend(nodes);
            state.removed.len() > before
        });
    }

    /// Whether a server was removed.
    pub fn is_removed(&self, node: NodeId) -> bool {
        self.0.state.borrow().removed.contains(&node)
    }

    /// All servers that were removed.
    pub fn removed(&self) -> BTreeSet<NodeId> {
        self.0.state.borrow().removed.clone()
    }

    /// Replaces the list of accepted certificates, if this one is newer.
    pub fn update(&self, list: VersionedAllowlist) {
        self.0.state.send_if_modified(|state| {
            let is_later = list.version > state.version();
            if is_later {
                state.registered = Some(RegisteredCertificates::new(list));
            }
            is_later
        });
        self.lock_unregistered().retain(|_, certificate| {
            let holder = PeerCertificate::parse(certificate);
            holder.is_ok_and(|holder| self.status(&holder) == TrustStatus::Unregistered)
        });
    }

    /// The version of the present list; 0 if none was received.
    pub fn version(&self) -> u64 {
        self.0.state.borrow().version()
    }

    /// The present list, for other servers.
    pub fn current(&self) -> VersionedAllowlist {
        let state = self.0.state.borrow();
        let registered = state.registered.as_ref();
        let list = registered.map(|registered| VersionedAllowlist {
            version: registered.version,
            admitted: CertificateAllowlist {
                holders: registered.holders.values().cloned().collect(),
                closed: registered.closed.iter().copied().collect(),
            },
        });
        list.unwrap_or_default()
    }

    /// Returns when the list is newer than this version.
    pub async fn wait_for_newer_than(&self, version: u64) {
        let mut state = self.0.state.subscribe();
        // It fails only if the sender is dropped, and `self` keeps that.
        drop(state.wait_for(|state| state.version() > version).await);
    }

    /// Whether a holder's certificate is accepted.
    pub fn status(&self, holder: &PeerCertificate) -> TrustStatus {
        self.0.state.borrow().status(holder)
    }

    /// Keeps a new certificate until a task has sent it to the metadata servers.
    pub(crate) fn remember_unregistered(
        &self,
        holder: &PeerCertificate,
        certificate: &CertificateDer<'_>,
    ) {
        let mut new = self.lock_unregistered();
        if new.len() < MAX_UNREGISTERED {
            new.insert(holder.key, certificate.clone().into_owned());
        }
    }

    /// New certificates that the list does not contain yet.
    pub fn unregistered(&self) -> Vec<CertificateDer<'static>> {
        self.lock_unregistered().values().cloned().collect()
    }

    fn lock_unregistered(&self) -> MutexGuard<'_, BTreeMap<KeyDigest, CertificateDer<'static>>> {
        self.0.unregistered.lock()
    }

    /// Returns when a holder's certificate is refused.
    pub(crate) async fn wait_until_refused(&self, holder: &PeerCertificate) {
        let mut state = self.0.state.subscribe();
        let refused = |state: &TrustState| state.status(holder) == TrustStatus::Refused;
        drop(state.wait_for(refused).await);
    }
}

impl RegisteredCertificates {
    fn new(list: VersionedAllowlist) -> Self {
        let VersionedAllowlist { version, admitted } = list;
        let holders = admitted.holders.into_iter();
        Self {
            version,
            holders: holders
                .map(|holder| ((holder.role, holder.number), holder))
                .collect(),
            closed: admitted.closed.into_iter().collect(),
        }
    }
}

impl TrustState {
    fn version(&self) -> u64 {
        self.registered.as_ref().map_or(0, |list| list.version)
    }

    fn status(&self, holder: &PeerCertificate) -> TrustStatus {
        let identity = &holder.identity;
        if is_removed_server(&self.removed, identity) {
            return TrustStatus::Refused;
        }
        let (Some(list), Some(role)) = (&self.registered, registered_role(identity.role)) else {
            return TrustStatus::Trusted;
        };
        let accepts_new = match list.holders.get(&(role, holder.number())) {
            Some(known) if known.keys.contains(&holder.key) => return TrustStatus::Trusted,
            Some(known) => known.others,
            // The list never names this role as closed. It is closed together with that of operators.
            None if role == CertificateRole::Auditor => {
                !list.closed.contains(&CertificateRole::Operator)
            }
            None => !list.closed.contains(&role),
        };
        if accepts_new {
            TrustStatus::Unregistered
        } else {
            TrustStatus::Refused
        }
    }
}

/// Only servers can be removed servers: an operator or a token may have the same number as one.
fn is_removed_server(removed: &BTreeSet<NodeId>, holder: &Identity) -> bool {
    let is_server = matches!(holder.role, Role::Metadata | Role::Storage | Role::Gateway);
    is_server && holder.node.is_some_and(|node| removed.contains(&node))
}

/// The role under which certificates are registered. `None` for metadata servers: a new one may have to be accepted
/// before this server's list contains it, because it may lead already.
pub fn registered_role(role: Role) -> Option<CertificateRole> {
    match role {
        Role::Operator => Some(CertificateRole::Operator),
        Role::Monitor => Some(CertificateRole::Monitor),
        Role::Auditor => Some(CertificateRole::Auditor),
        Role::Storage => Some(CertificateRole::Storage),
        Role::Gateway => Some(CertificateRole::Gateway),
        Role::Joiner => Some(CertificateRole::Joiner),
        Role::Metadata => None,
    }
}

/// Which callers a server admits: those of its own cluster with one of these roles, whose certificates are accepted.
#[derive(Clone, Debug)]
pub struct AdmissionPolicy {
    cluster: ClusterId,
    roles: &'static [Role],
    trust: TrustList,
}

impl AdmissionPolicy {
    pub(crate) fn new(cluster: ClusterId, roles: &'static [Role], trust: TrustList) -> Self {
        Self {
            cluster,
            roles,
            trust,
        }
    }

    /// Whether a holder is admitted now.
    pub fn admits(&self, holder: &PeerCertificate) -> bool {
        let identity = &holder.identity;
        identity.cluster == self.cluster
            && self.roles.contains(&identity.role)
            && !holder.has_ended()
            && self.trust.status(holder) != TrustStatus::Refused
    }

    /// Whether a caller with this genuine certificate is admitted. A new certificate is kept to be registered.
    pub(crate) fn admits_connection(&self, certificate: &CertificateDer<'_>) -> bool {
        let Ok(holder) = PeerCertificate::parse(certificate) else {
            return false;
        };
        let admitted = self.admits(&holder);
        if admitted && self.trust.status(&holder) == TrustStatus::Unregistered {
            self.trust.remember_unregistered(&holder, certificate);
        }
        admitted
    }

    /// Serves the connection of an admitted holder. Returns `None` if it was closed because the holder is no longer
    /// admitted.
    pub async fn serve_while_admitted<T>(
        &self,
        holder: &PeerCertificate,
        connection: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            // Checked first, so that no request is answered afterwards.
            biased;
            () = self.trust.wait_until_refused(holder) => {
                tracing::warn!(caller = %holder.identity, "a connection was closed because its caller is no longer admitted");
                None
            }
            served = connection => Some(served),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::WallTime;

    fn of(role: Role, number: Option<u64>, key: u8) -> PeerCertificate {
        PeerCertificate {
            identity: Identity {
                node: number.map(NodeId::new),
                role,
                ..Identity::operator(ClusterId::new([4; 16]))
            },
            key: KeyDigest([key; 32]),
            names: Vec::new(),
            expires: WallTime(0),
            valid: true,
            remaining: std::time::Duration::ZERO,
            is_fixed_term: false,
        }
    }

    /// An open connection does not outlast a fixed term.
    #[test]
    fn a_fixed_term_ends() {
        let mut holder = of(Role::Operator, Some(2), 1);
        let cluster = holder.identity.cluster;
        let policy = AdmissionPolicy::new(cluster, &[Role::Operator], TrustList::default());
        assert!(policy.admits(&holder));
        holder.is_fixed_term = true;
        assert!(!policy.admits(&holder));
        holder.expires = WallTime(u64::MAX);
        assert!(policy.admits(&holder));
    }

    /// Removed servers are refused in every role. An operator or a token with the same number is not.
    #[test]
    fn only_removed_servers_are_refused() {
        let trust = TrustList::default();
        trust.clone().remove([NodeId::new(4)]);
        for (role, number, standing) in [
            (Role::Gateway, 4, TrustStatus::Refused),
            (Role::Metadata, 4, TrustStatus::Refused),
            (Role::Gateway, 5, TrustStatus::Trusted),
            (Role::Joiner, 4, TrustStatus::Trusted),
            (Role::Operator, 4, TrustStatus::Trusted),
        ] {
            let holder = of(role, Some(number), 1);
            assert_eq!(trust.status(&holder), standing, "{role} {number}");
        }
    }

    /// A listed holder is accepted with its listed keys, and with new ones if the list says so. Other holders are
    /// refused if their role is closed. Method: a table of holders.
    #[test]
    fn the_list_decides() {
        let holder = |role, number, others| AllowedHolder {
            role,
            number,
            keys: vec![KeyDigest([1; 32])],
            others,
        };
        let trust = TrustList::default();
        let admitted = CertificateAllowlist {
            holders: vec![
                holder(CertificateRole::Operator, 1, false),
                holder(CertificateRole::Monitor, 2, true),
            ],
            closed: vec![CertificateRole::Operator],
        };
        let earlier = VersionedAllowlist {
            version: 6,
            ..VersionedAllowlist::default()
        };
        let version = 7;
        trust.update(VersionedAllowlist { version, admitted });
        trust.update(earlier);
        assert_eq!(trust.version(), version);
        for (role, number, key, standing) in [
            (Role::Operator, None, 1, TrustStatus::Trusted),
            (Role::Operator, Some(1), 1, TrustStatus::Trusted),
            (Role::Operator, Some(1), 2, TrustStatus::Refused),
            (Role::Operator, Some(2), 1, TrustStatus::Refused),
            (Role::Monitor, Some(2), 1, TrustStatus::Trusted),
            (Role::Monitor, Some(2), 2, TrustStatus::Unregistered),
            (Role::Monitor, Some(3), 2, TrustStatus::Unregistered),
            (Role::Auditor, Some(2), 1, TrustStatus::Refused),
            (Role::Gateway, Some(3), 2, TrustStatus::Unregistered),
            (Role::Metadata, Some(3), 2, TrustStatus::Trusted),
        ] {
            let holder = of(role, number, key);
            assert_eq!(trust.status(&holder), standing, "{role} {number:?} {key}");
        }
    }
}
