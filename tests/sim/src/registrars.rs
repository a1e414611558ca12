//! What metadata servers need to destroy data: a key file each, and a certificate that outlasts a restart.

use crate::fleet::{Fleet, Lines, cache};
use crate::world::CLUSTER;
use ca::{Authority, Credentials, Identity, Role};
use messages::admin::ServerSettings;
use metadata::raft::{BackupDescription, DESCRIPTION_FILE};
use metadata::server_secrets::{SecretsFile, ServerSecrets};
use metadata::{RegistrarConfig, ServerConfig};
use rpc::AddressBook;
use seal::{RingKey, StorageKey};
use std::collections::BTreeMap;
use std::sync::Arc;
use tempfile::TempDir;
use types::NodeId;

/// The highest version that a new ring key gets in a run. A leader that fails may leave a version unused.
const LAST_RING: u32 = 12;

/// The registrars of all metadata servers.
pub(crate) struct Registrars {
    servers: BTreeMap<NodeId, (Arc<RegistrarConfig>, Credentials)>,
    backups: TempDir,
}

impl Registrars {
    pub(crate) fn new(
        lines: &Lines,
        ids: &[NodeId],
        rings: &[RingKey],
        config: &ServerConfig,
    ) -> Self {
        let Lines::Pipes(_, authority) = lines else {
            panic!("ring keys travel only through pipes");
        };
        let (ca, backups) = (ca::to_pem(authority.certificate()), cache());
        let server = |id: &NodeId| {
            let config = RegistrarConfig {
                authority: Authority::with_key(&ca, &authority.key()).expect("its own key"),
                cluster: CLUSTER,
                secrets: SecretsFile::in_memory(&ServerSecrets {
                    authority: None,
                    storage: StorageKey::new([7; 32]),
                    rings: rings.to_vec(),
                }),
                settings: ServerSettings {
                    profile: config.default_profile,
                    abandoned_after_seconds: 3600,
                    reclaim_after_seconds: config.reclaim_after.as_secs(),
                },
                shared_settings: String::new().into(),
                backups: metadata::BackupFolder {
                    path: backups.path().to_owned(),
                    note: backups.path().join(".note"),
                },
                local_storage: AddressBook::default(),
            };
            let identity = Identity::server(CLUSTER, Role::Metadata, *id);
            let credentials = authority.credentials(&identity, &[]).expect("credentials");
            (*id, (Arc::new(config), credentials))
        };
        let servers = ids.iter().map(server).collect();
        Self { servers, backups }
    }

    /// The ring keys in each server's key file.
    pub(crate) fn rings(&self) -> impl Iterator<Item = (NodeId, Vec<RingKey>)> {
        let servers = self.servers.iter();
        servers.map(|(id, (config, _))| (*id, config.secrets.rings()))
    }

    /// Makes the leader believe that a destruction has its backup, under any ring key. Real threads would write the
    /// backup, and no seed repeats those.
    pub(crate) fn skip_backup(&self, destruction: u64) {
        for (attempt, ring) in (1..).zip(2..=LAST_RING) {
            let folder = self.backups.path().join(match attempt {
                1 => format!("destruction-{destruction}"),
                _ => format!("destruction-{destruction}-{attempt}"),
            });
            let about = BackupDescription {
                cluster: CLUSTER,
                ring,
                entry: 0,
                written: None,
                recovery_key: None,
                is_unreleased: false,
                span: None,
            };
            std::fs::create_dir(&folder).expect("a temporary folder");
            std::fs::write(folder.join(DESCRIPTION_FILE), about.text()).expect("likewise");
        }
    }
}

impl Fleet {
    /// `None` in a run that destroys nothing.
    pub(crate) fn registrar(&self, id: NodeId) -> Option<&(Arc<RegistrarConfig>, Credentials)> {
        self.registrars.as_ref()?.servers.get(&id)
    }
}
