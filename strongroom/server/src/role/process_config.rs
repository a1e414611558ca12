//! Configuration that storage servers and gateways have in common: their certificate, and where other servers listen.
//!
//! A key can be set on the command line, in an environment variable, or in the configuration file; the first of these
//! counts. Cluster, role and node come from the certificate. So no key can contradict them.

use super::remembered_servers::RememberedServers;
use crate::admin::report::MetadataServerAddresses;
use crate::certificates::renewal;
use anyhow::{Context, Result, bail};
use ca::{Credentials, Identity, Role};
use client::RemoteMetadata;
use host::background_task::BackgroundTask;
use host::metadata_connection::{address_book, connect_metadata};
use host::pem_files::{credentials, ensure_in_date};
use host::server_addresses::ServerAddresses;
use jobs::Jobs;
use messages::UpkeepService;
use rpc::{AddressResolver, FallbackAddresses};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::placement::GroupTable;
use types::{ClusterId, HostAddress, NodeId};

/// Between two attempts to reach the metadata servers at start.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Between two warnings that the process still waits for them.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// Keys that storage servers and gateways have in common.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct CommonArgs {
    /// The server's certificate and its chain, in PEM
    #[arg(long, value_name = "FILE", env = "STRONGROOM_CERTIFICATE")]
    pub(crate) certificate: Option<PathBuf>,
    /// The private key, in PEM [default: in the file of the certificate]
    #[arg(long, value_name = "FILE", env = "STRONGROOM_CERTIFICATE_KEY")]
    pub(crate) key: Option<PathBuf>,
    /// The certificate of the cluster's authority: ca.pem
    #[arg(long, value_name = "FILE", env = "STRONGROOM_CA")]
    pub(crate) ca: Option<PathBuf>,
    /// Days before the certificate expires when it is renewed; 0: never [default: 30]
    #[arg(long, value_name = "DAYS", env = "STRONGROOM_RENEW_BEFORE_DAYS")]
    pub(crate) renew_before_days: Option<u32>,
    /// Address of `/healthz` and `/readyz` for everybody, over http [default: none]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_HEALTH")]
    pub(crate) health: Option<HostAddress>,
    /// Addresses of the metadata servers
    #[arg(long, value_name = "ID=ADDRESS,…", env = "STRONGROOM_METADATA_SERVERS")]
    pub(crate) metadata: Option<ServerAddresses>,
    /// Addresses of storage servers, instead of those that they joined with
    #[arg(long, value_name = "ID=ADDRESS,…", env = "STRONGROOM_STORAGE_NODES")]
    pub(crate) storage: Option<ServerAddresses>,
    /// Where the last two are written, for error messages.
    #[arg(skip)]
    pub(crate) written_in: AddressSources,
}

/// Where addresses of servers are written.
#[derive(Clone, Debug)]
pub(crate) struct AddressSources {
    metadata: String,
    storage: String,
}

impl Default for AddressSources {
    fn default() -> Self {
        Self {
            metadata: "--metadata or STRONGROOM_METADATA_SERVERS".to_owned(),
            storage: "--storage or STRONGROOM_STORAGE_NODES".to_owned(),
        }
    }
}

impl AddressSources {
    /// The tables of a configuration file.
    pub(super) fn file(file: Option<&Path>) -> Self {
        let table = |name: &str| match file {
            Some(file) => format!("[{name}] of {}", file.display()),
            None => name.to_owned(),
        };
        Self {
            metadata: table("metadata"),
            storage: table("storage"),
        }
    }
}

/// The checked keys.
pub(crate) struct ProcessConfig {
    pub(super) cluster: ClusterId,
    pub(super) node: NodeId,
    pub(crate) credentials: Credentials,
    certificate: PathBuf,
    has_separate_key: bool,
    renew_before_days: u32,
    pub(super) health: Option<HostAddress>,
    pub(super) metadata: ServerAddresses,
    pub(super) storage: ServerAddresses,
    written_in: AddressSources,
}

impl CommonArgs {
    /// Adds the keys that are only in the file.
    pub(super) fn or_from_file(self, file: Self) -> Self {
        let written_in = AddressSources {
            metadata: match self.metadata {
                Some(_) => self.written_in.metadata,
                None => file.written_in.metadata,
            },
            storage: match self.storage {
                Some(_) => self.written_in.storage,
                None => file.written_in.storage,
            },
        };
        Self {
            certificate: self.certificate.or(file.certificate),
            key: self.key.or(file.key),
            ca: self.ca.or(file.ca),
            renew_before_days: self.renew_before_days.or(file.renew_before_days),
            health: self.health.or(file.health),
            metadata: self.metadata.or(file.metadata),
            storage: self.storage.or(file.storage),
            written_in,
        }
    }

    /// Checks the keys. The certificate must be of this role.
    pub(crate) fn process(self, role: Role) -> Result<ProcessConfig> {
        let certificate = required("certificate", self.certificate)?;
        let key = self.key.unwrap_or_else(|| certificate.clone());
        let credentials = credentials(&certificate, &key, &required("ca", self.ca)?)?;
        let identity = Identity::from_certificate(&credentials.certificate())
            .with_context(|| format!("in {}", certificate.display()))?;
        // It starts all the same, since the clock may yet be set.
        if let Err(error) = ensure_in_date(&credentials, &certificate) {
            tracing::error!("{error}");
        }
        let node = match identity.node {
            Some(node) if identity.role == role => node,
            _ => bail!(
                "{} is the certificate of {identity}, but this process needs one for the role {role}; \
                 `strongroom certificate` makes one",
                certificate.display()
            ),
        };
        let metadata = required("metadata", self.metadata)?;
        if metadata.0.is_empty() {
            bail!(
                "metadata names no server; the addresses are in DIR/metadata.toml of the cluster"
            );
        }
        Ok(ProcessConfig {
            cluster: identity.cluster,
            node,
            credentials,
            has_separate_key: key != certificate,
            certificate,
            renew_before_days: self
                .renew_before_days
                .unwrap_or(renewal::DEFAULT_RENEW_BEFORE_DAYS),
            health: self.health,
            metadata,
            storage: self.storage.unwrap_or_default(),
            written_in: self.written_in,
        })
    }
}

impl ProcessConfig {
    /// The file of the certificate.
    pub(super) fn certificate(&self) -> &Path {
        &self.certificate
    }

    /// Starts to renew the certificate when it is due.
    pub(super) fn start_renewal(&self, servers: &Arc<RemoteMetadata>, jobs: &Jobs) {
        let certificate = renewal::RenewableCertificate {
            file: self.certificate.clone(),
            has_separate_key: self.has_separate_key,
            credentials: self.credentials.clone(),
            keeps_key: false,
            days: self.renew_before_days,
        };
        renewal::start_renewal(
            certificate,
            renewal::metadata_signer(Arc::clone(servers)),
            jobs,
        );
    }

    /// The addresses of the storage servers: from the configuration, else those that they joined with.
    pub(super) fn storage_nodes(&self, servers: &RemoteMetadata) -> Arc<dyn AddressResolver> {
        Arc::new(FallbackAddresses::new(
            address_book(&self.storage.0, &self.written_in.storage),
            servers.0.storage_addresses(),
        ))
    }

    /// Connects to the metadata servers: the configured ones, and those that this process knew when it ran last.
    pub(crate) fn connect_metadata(&self) -> Result<Arc<RemoteMetadata>> {
        let servers = connect_metadata(
            &self.credentials,
            self.cluster,
            &self.metadata.0,
            &self.written_in.metadata,
        )?;
        servers.0.add_remembered(&self.remembered_servers().read());
        Ok(Arc::new(servers))
    }

    /// The metadata servers as they report themselves, or else as they are configured.
    pub(super) fn metadata_servers(&self, servers: &RemoteMetadata) -> MetadataServerAddresses {
        let (configured, members) = (self.metadata.0.clone(), servers.0.member_addresses());
        Box::new(move || match members.borrow().clone() {
            members if members.is_empty() => configured.clone(),
            members => members,
        })
    }

    /// Starts to record which metadata servers there are, for the next start.
    pub(super) fn start_remembering(&self, servers: &RemoteMetadata) -> BackgroundTask {
        self.remembered_servers()
            .start_remembering(servers.0.member_addresses())
    }

    fn remembered_servers(&self) -> RememberedServers {
        RememberedServers::beside(&self.certificate, self.metadata.clone())
    }
}

/// Waits until the metadata servers answer, and returns the group table. Nothing is served before: a process without it
/// would accept requests that it must refuse.
pub(crate) async fn wait_for_group_table(servers: &RemoteMetadata) -> GroupTable {
    let mut warned: Option<Instant> = None;
    loop {
        match UpkeepService::table(servers, 0).await {
            Ok(table) => return table.unwrap_or_default(),
            Err(error) => {
                if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                    tracing::warn!(%error, "waiting for the metadata servers");
                    warned = Some(Instant::now());
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// The value of a key that has no default.
pub(super) fn required<T>(key: &str, value: Option<T>) -> Result<T> {
    value.with_context(|| {
        format!("{key} is not set; set it in the configuration file, or as --help shows")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key on the command line takes precedence over the file.
    #[test]
    fn the_command_line_takes_precedence() {
        let file = CommonArgs {
            ca: Some("a.pem".into()),
            certificate: Some("b.pem".into()),
            ..CommonArgs::default()
        };
        let arguments = CommonArgs {
            ca: Some("c.pem".into()),
            ..CommonArgs::default()
        };
        let both = arguments.or_from_file(file);
        assert_eq!(both.ca, Some("c.pem".into()));
        assert_eq!(both.certificate, Some("b.pem".into()));
    }
}
