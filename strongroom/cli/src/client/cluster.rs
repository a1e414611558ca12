//! The cluster of a command, and typed calls to its metadata servers.

use super::admin_api::{AdminApi, PROBE_TIMEOUT, first_answer, in_turn};
use super::server_names;
use anyhow::{Context, Result, anyhow, ensure};
use ca::{CertificateRequest, Credentials, Identity, PeerCertificate, Role};
use client::{MetadataRouter, ROLE_REFUSED, RemoteMetadata};
use futures::future::join;
use host::connection_file::ConnectionFile;
use host::files;
use host::pem_files::{credentials, ensure_in_date};
use host::process_end::spawn_abandonable;
use host::runtime::block_on;
use host::server_addresses::ServerAddresses;
use messages::EnrolmentService;
use messages::calls::RemoteServices;
use messages::metadata::MetadataError;
use rpc::{AddressBook, AddressResolver};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use types::{HostAddress, NodeId};

/// An operator's certificate is renewed when it is valid for less than this.
const RENEW_BELOW: Duration = Duration::from_secs(30 * 24 * 3600);
/// If no metadata server of the connection file has answered by then, its other servers are asked for the present ones.
const DISCOVER_AFTER: Duration = Duration::from_secs(1);
/// How much longer than a gateway a command waits for a leader that is only busy.
const BUSY_LEADER_OVERTIME: Duration = Duration::from_secs(50);

const DEFAULT_FILE: &str = "strongroom-data/profile.toml";

pub type MetadataAddresses = BTreeMap<NodeId, HostAddress>;

/// The cluster of a command, and how the answer is printed.
#[derive(clap::Args)]
pub struct Cluster {
    /// The connection file: the address of any server, and your certificate. `dev` and `init` write one
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "STRONGROOM_CLUSTER",
        default_value = DEFAULT_FILE
    )]
    cluster: PathBuf,
    /// Print the answer as JSON
    #[arg(long, global = true)]
    pub json: bool,
    /// Each call also asks for the names of the servers. They may change while the console runs.
    #[arg(skip)]
    pub refreshes_names: bool,
}

impl Cluster {
    pub fn file(&self) -> &Path {
        &self.cluster
    }

    /// Whether the user has named a connection file, or the default one exists.
    pub fn is_named(&self) -> bool {
        self.cluster != Path::new(DEFAULT_FILE) || self.cluster.exists()
    }

    /// The same, by another connection file.
    #[must_use]
    pub fn by_file(&self, cluster: PathBuf) -> Self {
        Self { cluster, ..*self }
    }

    pub fn connection_file(&self) -> Result<ConnectionFile> {
        ConnectionFile::read(&self.cluster)
    }

    /// The certificate that the command shows, and whose it is.
    pub fn caller(&self) -> Result<(Credentials, Identity)> {
        let ConnectionFile { operator, ca, .. } = self.connection_file()?;
        let own = credentials(&operator, &operator, &ca)?;
        let identity = Identity::from_certificate(&own.certificate())?;
        ensure_in_date(&own, &operator)?;
        Ok((own, identity))
    }

    /// A certificate that is out of date tells it, too.
    pub fn cluster_id(&self) -> Result<types::ClusterId> {
        let own = files::read_certificate(&self.connection_file()?.operator)?;
        Ok(Identity::from_certificate(&own)?.cluster)
    }

    /// The server at an admin address that the operator has written down.
    pub fn server_at(&self, address: HostAddress) -> Result<AdminApi> {
        Ok(AdminApi::new(address, None, self.caller()?.0))
    }

    /// Whether this very server answers at an admin address.
    pub fn answers_at(&self, address: HostAddress, role: Role, node: NodeId) -> bool {
        self.caller().is_ok_and(|(own, caller)| {
            let identity = Identity::server(caller.cluster, role, node);
            AdminApi::new(address, Some(identity), own)
                .text("/healthz")
                .is_ok()
        })
    }

    /// The servers under `admin` in the connection file.
    pub fn listed(&self) -> Result<Vec<AdminApi>> {
        let addresses = self.connection_file()?.admin.into_iter();
        addresses.map(|address| self.server_at(address)).collect()
    }

    /// Lets `ask` call the metadata servers. Then it renews the operator's certificate if that is due, and updates the
    /// addresses in the connection file.
    pub fn ask<T>(&self, ask: impl AsyncFnOnce(&RemoteMetadata) -> Result<T>) -> Result<T> {
        let (own, identity) = self.caller()?;
        let answer = self.ask_as(&own, async |servers: &RemoteMetadata| {
            let answer = ask(servers).await?;
            self.keep_current(&own, servers).await;
            Ok(answer)
        });
        answer.map_err(|error| explain(error, identity.role))
    }

    /// Lets `ask` call the metadata servers with any certificate. Errors stay as they are.
    pub fn ask_as<T>(
        &self,
        caller: &Credentials,
        ask: impl AsyncFnOnce(&RemoteMetadata) -> Result<T>,
    ) -> Result<T> {
        let addresses = self.metadata_addresses()?;
        let file = self.cluster.display();
        ensure!(
            !addresses.is_empty(),
            "no server in {file} says where the metadata servers are; name a metadata server under [metadata]"
        );
        let cluster = Identity::from_certificate(&caller.certificate())?.cluster;
        let (written_in, listed) = (format!("[metadata] of {file}"), self.listed()?);
        block_on(async {
            let book = AddressBook::written_in(&written_in);
            for (node, address) in &addresses {
                book.set(*node, address.clone());
            }
            let ids: Vec<NodeId> = addresses.keys().copied().collect();
            let resolver: Arc<dyn AddressResolver> = Arc::new(book.clone());
            let router = MetadataRouter::start(caller, cluster, &ids, &resolver)?;
            let servers = RemoteServices(router.with_overtime(BUSY_LEADER_OVERTIME));
            let names = server_names::learn(&servers, self.refreshes_names);
            tokio::select! {
                (answer, ()) = join(ask(&servers), names) => answer,
                never = discover_late(listed, &servers.0, &book) => match never {},
            }
        })
    }

    /// The metadata servers in the connection file, or else those that its other servers name.
    pub fn metadata_addresses(&self) -> Result<MetadataAddresses> {
        let file = self.cluster.display();
        let written = ServerAddresses::try_from(self.connection_file()?.metadata);
        let written = written.map_err(|error| anyhow!("in [metadata] of {file}: {error}"))?;
        if !written.0.is_empty() {
            return Ok(written.0);
        }
        discover(self.listed()?).with_context(|| {
            format!("no server in {file} answers; start one, or correct `admin` in that file")
        })
    }

    /// Renews the certificate of somebody whose commands need no metadata server, such as a monitor.
    pub(super) fn renew_if_due(&self) -> Result<()> {
        if is_due(&self.caller()?.0) {
            // It prints its own errors, and there are weeks left.
            drop(self.ask(async |_: &RemoteMetadata| Ok(())));
        }
        Ok(())
    }

    /// A failure is only printed: the command itself has succeeded.
    async fn keep_current(&self, own: &Credentials, servers: &RemoteMetadata) {
        let Ok(file) = self.connection_file() else {
            return;
        };
        if is_due(own)
            && let Err(error) = renew(&file.operator, servers).await
        {
            let operator = file.operator.display();
            eprintln!("strongroom: {operator} expires soon and was not renewed: {error:#}");
        }
        // The metadata servers in the file may be gone when the next command runs.
        let members = ServerAddresses(servers.0.member_addresses().borrow().clone());
        let metadata: BTreeMap<String, HostAddress> = members.into();
        if !metadata.is_empty()
            && !file.metadata.is_empty()
            && metadata != file.metadata
            && let Err(error) = (ConnectionFile { metadata, ..file }).write(&self.cluster)
        {
            let file = self.cluster.display();
            eprintln!("strongroom: the metadata servers in {file} were not updated: {error:#}");
        }
    }
}

/// The metadata servers that one of these servers names. Empty if some answer, but none can say it.
fn discover(servers: Vec<AdminApi>) -> Result<MetadataAddresses> {
    let mut any_answers = false;
    let found = first_answer(in_turn(servers, PROBE_TIMEOUT), |server| {
        any_answers = true;
        let named: MetadataAddresses = server.get("/metadata-servers")?;
        ensure!(!named.is_empty(), "it knows none");
        Ok(named)
    });
    match found {
        Err(_) if any_answers => Ok(MetadataAddresses::new()),
        found => found,
    }
}

/// Adds the metadata servers that others name, if the known ones are silent.
async fn discover_late(
    listed: Vec<AdminApi>,
    router: &MetadataRouter,
    book: &AddressBook,
) -> Infallible {
    tokio::time::sleep(DISCOVER_AFTER).await;
    if router.member_addresses().borrow().is_empty() {
        let (sender, found) = oneshot::channel();
        // The runtime would wait for a blocking task of its own before the command ends.
        spawn_abandonable(move || drop(sender.send(discover(listed))));
        if let Ok(Ok(found)) = found.await {
            // A known server may listen elsewhere now, as that of `dev` does after each start.
            for (node, address) in &found {
                book.set(*node, address.clone());
            }
            router.add_remembered(&found);
        }
    }
    std::future::pending().await
}

/// An auditor's access always ends with the certificate.
fn is_due(own: &Credentials) -> bool {
    PeerCertificate::parse(&own.certificate()).is_ok_and(|own| {
        let is_renewed = !own.is_fixed_term && own.identity.role != Role::Auditor;
        is_renewed && own.valid && own.remaining <= RENEW_BELOW
    })
}

/// Only commands can renew the certificate: no process of the operator runs all the time.
async fn renew(file: &Path, servers: &RemoteMetadata) -> Result<()> {
    let request = CertificateRequest::generate()?;
    let signed = servers.renew(request.request, Vec::new()).await?;
    files::write_pair(file, &request.key_pem, &signed)
}

/// Whether the metadata servers keep the call from the role of the certificate.
pub fn is_role_refused(error: &anyhow::Error) -> bool {
    let refusal = error.root_cause().downcast_ref::<MetadataError>();
    matches!(refusal, Some(MetadataError::NotApproved(text)) if text == ROLE_REFUSED)
}

/// Adds to a refusal of the metadata servers what to do next.
fn explain(error: anyhow::Error, role: Role) -> anyhow::Error {
    const EARLIER_BUILD: &str = "the metadata servers run an earlier build, which does not take this command; upgrade \
                                 them first, or use the program of their build";
    let advice = match error.root_cause().downcast_ref::<MetadataError>() {
        None => None,
        Some(MetadataError::NoSuchCall) => Some(EARLIER_BUILD.to_owned()),
        Some(_) if is_role_refused(&error) => Some(match role {
            Role::Operator => EARLIER_BUILD.to_owned(),
            _ => {
                format!("{ROLE_REFUSED}: yours has the role {role}; use an operator's certificate")
            }
        }),
        Some(refusal @ MetadataError::Unavailable(_)) => Some(format!(
            "{refusal}; try again when the metadata servers answer. If the command makes a change, first check whether \
             it was made"
        )),
        Some(refusal) => gateway::explain_refusal(refusal),
    };
    let Some(advice) = advice else {
        return error;
    };
    let mut parts: Vec<String> = error.chain().map(ToString::to_string).collect();
    parts.pop();
    parts.push(advice);
    anyhow!(parts.join(": "))
}
