//! Replaces the ring key when a metadata server is removed. The removed server's key then opens no later backup, and
//! nothing that is sealed from then on.
//!
//! ```text
//! leader         due? --> version reserved --> key made, durable here --> a majority has it --> in use
//! every server   sends the key to servers that lack it --> durable there
//! ```
//!
//! The key goes from server to server over their own connections, and into each one's key file. It is never in the log.
//! Every server sends it, because a server without it is not accepted as a peer (`server_secrets/secrets_file.rs`), and
//! could not become leader. Servers keep older keys, since rows are sealed under them, until a destruction
//! (`destruction.rs`).

mod destruction;

pub(crate) use destruction::metadata_nodes;

use crate::backups::Backups;
use crate::local_member::LocalMember;
use crate::recovery::config::RegistrarConfig;
use destruction::{RingKeyAge, RowRewrite};
use jobs::{Failure, Job, Outcome, Turn};
use messages::certificates::{CertificateRole, KeyDigest};
use messages::events::EventKind;
use messages::metadata::MetadataError;
use messages::recovery::KeyFilesState;
use metadata_core::errors::unexpected_reply;
use metadata_core::peer_calls::send_ring_key;
use metadata_core::server_secrets::{FIRST, SecretsError};
use metadata_state::apply::certificates_of;
use metadata_state::command::{
    CertificateCommand, CertificateEvidence, ClusterCommand, RingCommand,
};
use metadata_state::queries::ring_seals::kept_keys;
use metadata_state::reply::Reply;
use metadata_state::store::StoreError;
use metadata_state::tables::RING_KEY;
use seal::RingKey;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::NodeId;

/// How long a member may take to write its key file.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// The ring keys of this server.
pub(crate) struct RingKeys {
    member: Arc<LocalMember>,
    backups: Arc<Backups>,
}

/// What a server knows about the keys that others have.
#[derive(Default)]
struct RingKeyDistribution {
    /// The last version that each member has, together with all earlier ones.
    by_member: BTreeMap<NodeId, u32>,
    /// The key that is due, and how many servers had been removed when it was made.
    next: Option<(u32, u32)>,
}

/// Distributes, replaces and removes ring keys. It is one job, so that no key is sent while it is removed.
#[derive(Default)]
pub(crate) struct Rotation {
    sent: RingKeyDistribution,
    age: RingKeyAge,
    rewrite: RowRewrite,
}

impl Job<RingKeys> for Rotation {
    async fn step(&mut self, keys: &Arc<RingKeys>, turn: &Turn) -> Result<Outcome, Failure> {
        let config = keys.member.require_config()?;
        if let Err(error) = keys.rotate_if_due(config, &mut self.sent).await {
            turn.fail(format!("the new ring key is not in use yet: {error}"));
        }
        if let Err(error) = keys.record_kept_keys() {
            turn.fail(error);
        }
        if !keys.member.server.core.is_serving() {
            return Ok(Outcome::Idle);
        }
        let destroyed = keys.continue_destruction(config, &mut self.age, &mut self.rewrite);
        destroyed
            .await
            .map_err(|error| format!("what was deleted is not destroyed yet: {error}"))?;
        let ring = keys.member.applied(|rows| RING_KEY.get(rows, &()))?;
        Ok(match ring.is_some_and(|ring| ring.is_due()) {
            true => Outcome::waiting("most metadata servers do not have the new key yet"),
            // After a failed backup, the destruction pauses.
            false if turn.is_retry() && self.age.is_new() => Outcome::NotDue,
            false => Outcome::Idle,
        })
    }
}

impl RingKeys {
    pub(crate) fn new(member: &Arc<LocalMember>, backups: &Arc<Backups>) -> Arc<Self> {
        Arc::new(Self {
            member: Arc::clone(member),
            backups: Arc::clone(backups),
        })
    }

    async fn rotate_if_due(
        &self,
        config: &RegistrarConfig,
        sent: &mut RingKeyDistribution,
    ) -> Result<(), MetadataError> {
        // The rows are released while other servers are asked.
        let row = {
            let rows = self.member.node.applied_rows();
            RING_KEY.get(&*rows, &()).ok().flatten().unwrap_or_default()
        };
        self.use_ring_version(config, row.used);
        // Keys are sent even before the cluster serves: a member without the key is no peer, and the raise waits for it.
        let leads = self.member.leads() && self.member.server.core.is_serving();
        if leads && row.is_due() && sent.next.is_none_or(|(_, removed)| removed < row.removed) {
            sent.next = Some((self.make_ring_key(config).await?, row.removed));
        }
        if leads {
            self.note_members().await?;
        }
        let rings = config.secrets.rings();
        if rings.iter().all(|ring| ring.version() == FIRST) {
            return Ok(());
        }
        self.distribute(&rings, sent).await;
        if let Some((version, removed)) = sent.next.filter(|(version, _)| *version > row.used)
            && leads
            && self.is_held_by_most(version, sent)
        {
            let ring = RingCommand::Use { version, removed };
            self.member.propose(ClusterCommand::Ring(ring)).await?;
            self.use_ring_version(config, version);
            tracing::warn!(
                version,
                "a new master key is in use: copies of key files open no later backup; see `strongroom recovery status`"
            );
            let text =
                format!("the rotation of the ring key has ended: version {version} is in use");
            self.member
                .server
                .core
                .record_event(EventKind::Action, &text)
                .await;
        }
        Ok(())
    }

    /// Sets the metric that says whether the kept key files are out of date.
    fn record_kept_keys(&self) -> Result<(), StoreError> {
        let outdated =
            kept_keys(&*self.member.node.applied_rows())?.key_files == KeyFilesState::Outdated;
        metrics::gauge!("strongroom_metadata_kept_keys_outdated").set(u8::from(outdated));
        Ok(())
    }

    fn use_ring_version(&self, config: &RegistrarConfig, version: u32) {
        self.member.server.core.keyring.use_version(version);
        config.secrets.use_version(version);
    }

    /// Makes a key, stores it durably on this server, and returns its version.
    async fn make_ring_key(&self, config: &RegistrarConfig) -> Result<u32, MetadataError> {
        let reserved = self
            .member
            .propose(ClusterCommand::Ring(RingCommand::Reserve));
        let Reply::Ids { first, .. } = reserved.await? else {
            return Err(unexpected_reply());
        };
        let version = u32::try_from(first).map_err(|_| unexpected_reply())?;
        self.store_ring_key(config, RingKey::random(version))
            .map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        Ok(version)
    }

    fn store_ring_key(&self, config: &RegistrarConfig, ring: RingKey) -> Result<(), SecretsError> {
        if !config.secrets.add(&ring)? {
            return Ok(());
        }
        self.member.server.core.keyring.add(ring);
        Ok(())
    }

    /// Stores a key that another server has sent, unless it is older than all that this server has.
    pub(crate) fn take_ring(&self, version: u32, key: [u8; 32]) -> Result<(), MetadataError> {
        let config = self.member.require_config()?;
        let held = self.store_ring_key(config, RingKey::new(version, key));
        held.map_err(|error| {
            tracing::error!(%error, "a master key cannot be kept");
            MetadataError::Unavailable(error.to_string())
        })
    }

    async fn distribute(&self, rings: &[RingKey], sent: &mut RingKeyDistribution) {
        let own = self.member.node.id();
        let last = rings.last().map_or(0, RingKey::version);
        for member in self.member.node.members() {
            let has = sent.by_member.get(&member.node).copied().unwrap_or(0);
            if member.node == own || has >= last {
                continue;
            }
            let Some(peer) = self.member.node.channel_to(member.node, &member.address) else {
                continue;
            };
            for ring in rings.iter().filter(|ring| ring.version() > has) {
                let known = self.keys_of(member.node);
                if !send_ring_key(&peer, ring, &known, SEND_TIMEOUT).await {
                    break;
                }
                sent.by_member.insert(member.node, ring.version());
            }
        }
    }

    /// The keys of the certificates that a member has shown. Empty if none is registered.
    fn keys_of(&self, member: NodeId) -> Vec<KeyDigest> {
        let rows = self.member.node.applied_rows();
        let noted = certificates_of(&*rows, (CertificateRole::Metadata, member.get()));
        let keys = noted.unwrap_or_default().into_iter().map(|(key, _)| key);
        keys.collect()
    }

    /// Registers the certificates of members that have none, so that no other server gets a ring key in their place.
    async fn note_members(&self) -> Result<(), MetadataError> {
        for member in self.member.node.members() {
            if member.node == self.member.node.id() || !self.keys_of(member.node).is_empty() {
                continue;
            }
            let Some(peer) = self.member.node.channel_to(member.node, &member.address) else {
                continue;
            };
            let Some(holder) = peer.certificate(SEND_TIMEOUT).await else {
                continue;
            };
            let note = CertificateCommand::Note {
                role: CertificateRole::Metadata,
                number: member.node.get(),
                key: holder.key,
                expires: holder.expires,
                evidence: CertificateEvidence::Used,
            };
            self.member
                .propose(ClusterCommand::Certificate(note))
                .await?;
        }
        Ok(())
    }

    fn is_held_by_most(&self, version: u32, sent: &RingKeyDistribution) -> bool {
        let own = self.member.node.id();
        let members = self.member.node.members();
        let voters = members.iter().filter(|member| member.voter);
        let holds = |node: NodeId| {
            node == own || sent.by_member.get(&node).is_some_and(|has| *has >= version)
        };
        let held = voters.clone().filter(|member| holds(member.node)).count();
        held > voters.count() / 2
    }
}
