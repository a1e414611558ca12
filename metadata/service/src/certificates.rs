//! Which certificates count. They are registered in the log, every server learns them, and operators can list them.

use crate::local_member::LocalMember;
use ca::{JoinToken, PeerCertificate, TrustList, TrustStatus, registered_role};
use messages::admin::ServerRole;
use messages::calls::VersionedAllowlist;
use messages::certificates::{
    AllowedHolder, CertificateAllowlist, CertificateInfo, CertificateRole, KeyDigest,
};
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_core::rows::read_servers;
use metadata_raft::RaftNode;
use metadata_state::command::{CertificateCommand, CertificateEvidence, ClusterCommand};
use metadata_state::feature_level;
use metadata_state::store::txn::Rows;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{CERTIFICATE_TRUST, CERTIFICATES, NODES};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Registers certificates, and keeps this server's trust list up to date.
pub(crate) struct Certificates {
    member: Arc<LocalMember>,
    trust: TrustList,
}

impl Certificates {
    pub(crate) fn new(member: &Arc<LocalMember>, trust: &TrustList) -> Self {
        Self {
            member: Arc::clone(member),
            trust: trust.clone(),
        }
    }

    /// Updates the list from the rows that are applied here.
    pub(crate) fn learn(&self) {
        refresh_trust(&self.member.node, &self.trust, self.member.config.is_some());
    }

    async fn certificate(&self, command: CertificateCommand) -> Result<(), MetadataError> {
        self.member
            .propose(ClusterCommand::Certificate(command))
            .await?;
        self.learn();
        Ok(())
    }

    /// Registers the certificate of a caller.
    pub(crate) async fn note_holder(
        &self,
        holder: &PeerCertificate,
        evidence: CertificateEvidence,
    ) -> Result<(), MetadataError> {
        let Some(role) = registered_role(holder.identity.role) else {
            return Ok(());
        };
        // Several servers report the same certificate. Skip it if it is registered already. Before the first update
        // everything counts.
        let is_known =
            self.trust.version() > 0 && self.trust.status(holder) == TrustStatus::Trusted;
        if evidence == CertificateEvidence::Used && is_known {
            return Ok(());
        }
        let noted = self.certificate(CertificateCommand::Note {
            role,
            number: holder.number(),
            key: holder.key,
            expires: holder.expires,
            evidence,
        });
        noted.await?;
        tracing::info!(holder = %holder.identity, key = %holder.key, ?evidence, "a certificate was noted");
        Ok(())
    }

    /// Registers the certificate of an operator who makes a call. The call may close the roles, and then only
    /// registered certificates count.
    pub(crate) async fn note_operator(&self, holder: &PeerCertificate) {
        if let Err(error) = self.note_holder(holder, CertificateEvidence::Used).await {
            tracing::warn!(%error, holder = %holder.identity, "an operator's certificate is not noted");
        }
    }

    /// Registers a renewed certificate.
    pub(crate) async fn note_renewed(
        &self,
        holder: &PeerCertificate,
        shown: KeyDigest,
    ) -> Result<(), MetadataError> {
        self.note_holder(holder, CertificateEvidence::Renewed { shown })
            .await
    }

    /// Registers the certificate of a token, so that nobody can make another one with its number.
    pub(crate) async fn note_token(&self, token: &JoinToken) -> Result<(), MetadataError> {
        let own = token.credentials().map(|own| own.certificate());
        let holder = own.ok().and_then(|own| PeerCertificate::parse(&own).ok());
        let holder = holder.ok_or_else(unexpected_reply)?;
        self.note_holder(&holder, CertificateEvidence::Made).await
    }

    pub(crate) async fn withdraw_operator(
        &self,
        role: CertificateRole,
        number: u64,
    ) -> Result<(), MetadataError> {
        if !role.is_person() {
            let text = "a server is removed: server rm".to_owned();
            return Err(MetadataError::Malformed(text));
        }
        let withdraw = CertificateCommand::Withdraw { role, number };
        self.certificate(withdraw).await?;
        tracing::warn!(?role, number, "certificates were withdrawn");
        Ok(())
    }
}

/// Which certificates count by these rows, if the rows are newer than the known list.
fn read_admitted(rows: &impl Rows, known: u64) -> Result<Option<VersionedAllowlist>, StoreError> {
    // Read first, so that everything read afterwards is at least as new.
    let trust = CERTIFICATE_TRUST.get(rows, &())?;
    // Servers join in the entries of an old log without raising the version, so a list from those rows would stay stale.
    if trust.is_none() && feature_level::of_cluster(rows)? < feature_level::SERVED {
        return Ok(None);
    }
    let trust = trust.unwrap_or_default();
    // 0 means that nothing is known.
    let version = trust.version + 1;
    if version <= known {
        return Ok(None);
    }
    let mut holders: BTreeMap<(CertificateRole, u64), AllowedHolder> = BTreeMap::new();
    let mut closed = Vec::new();
    if trust.is_closed() {
        closed.extend([CertificateRole::Operator, CertificateRole::Monitor]);
    }
    let mut joined = Vec::new();
    for row in NODES.entries(rows, &[]) {
        let (node, row) = row?;
        joined.push((row.role, node.get(), row.removed.is_some()));
    }
    // If servers did not join with tokens, only some ids are known.
    if joined
        .iter()
        .any(|(role, ..)| *role == Some(ServerRole::Metadata))
    {
        closed.extend([CertificateRole::Storage, CertificateRole::Gateway]);
        for (role, number, _) in joined.into_iter().filter(|(.., removed)| !removed) {
            let role = match role {
                Some(ServerRole::Storage) => CertificateRole::Storage,
                Some(ServerRole::Gateway) => CertificateRole::Gateway,
                _ => continue,
            };
            holders.insert((role, number), first_use(role, number));
        }
    }
    for row in all(rows) {
        let info = row?;
        let (role, number) = (info.role, info.number);
        let holder = holders.entry((role, number)).or_insert_with(|| {
            let others = !trust.is_closed();
            AllowedHolder {
                others,
                ..first_use(role, number)
            }
        });
        if info.withdrawn.is_none() {
            holder.keys.push(info.key);
        }
        holder.others &= role.is_person() && info.withdrawn.is_none();
    }
    Ok(Some(VersionedAllowlist {
        version,
        admitted: CertificateAllowlist {
            holders: holders.into_values().collect(),
            closed,
        },
    }))
}

fn first_use(role: CertificateRole, number: u64) -> AllowedHolder {
    AllowedHolder {
        role,
        number,
        keys: Vec::new(),
        others: true,
    }
}

/// The certificates of operators, monitors and auditors.
pub(crate) fn read_operators(store: &Store) -> Result<Vec<CertificateInfo>, StoreError> {
    let mut known: Vec<CertificateInfo> = all(store).collect::<Result<_, _>>()?;
    known.retain(|info| info.role.is_person());
    Ok(known)
}

fn all(rows: &impl Rows) -> impl Iterator<Item = Result<CertificateInfo, StoreError>> {
    CERTIFICATES.entries(rows, &[]).map(|row| {
        let (((role, number), key), row) = row?;
        Ok(CertificateInfo {
            role,
            number,
            key,
            noted: row.noted,
            expires: row.expires,
            withdrawn: row.withdrawn,
        })
    })
}

/// Updates a list from the rows that a server has applied: removed servers, and which certificates count if metadata
/// servers make them.
fn refresh_trust(node: &RaftNode, trust: &TrustList, with_certificates: bool) {
    let rows = node.applied_rows();
    let read = || -> Result<(), StoreError> {
        let servers = read_servers(&rows)?;
        let gone = servers.into_iter().filter(|server| server.removed);
        trust.remove(gone.map(|server| server.node));
        if with_certificates && let Some(told) = read_admitted(&*rows, trust.version())? {
            trust.update(told);
        }
        Ok(())
    };
    if let Err(error) = read() {
        tracing::debug!(%error, "the servers cannot be read now");
    }
}
