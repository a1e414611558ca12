//! The files of a cluster's first metadata server, which `init` and `metadata restore` both make.

use anyhow::{Result, ensure};
use ca::{Authority, CertificateRequest, Identity, Role};
use host::connection_file::ConnectionFile;
use host::files::{self, FileAccess};
use host::server_folder::ServerFolder;
use messages::admin::ServerRole;
use server::role::metadata_args::MetadataArgs;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use types::{ClusterId, HostAddress, NodeId};

/// Days for which the first operator's certificate is valid. Commands renew it in time.
const OPERATOR_DAYS: u32 = 90;

#[derive(clap::Args)]
// The options of the command already have this name.
#[group(skip)]
pub struct Options {
    /// The folder of the server; it is created
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA")]
    pub(crate) data: PathBuf,
    /// Address to listen on for other servers and operators: a host name or an IP address, and a port
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_LISTEN")]
    pub(crate) listen: HostAddress,
    /// Where others reach it, if that is not --listen: a host name or an IP address, and a port
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_ADVERTISE")]
    advertise: Option<HostAddress>,
    /// Address of status, health and metrics
    #[arg(
        long,
        value_name = "ADDRESS",
        env = "STRONGROOM_ADMIN",
        default_value = "127.0.0.1:9001"
    )]
    pub(crate) admin: HostAddress,
    /// Address of `/healthz` and `/readyz` for everybody, over http [default: none]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_HEALTH")]
    health: Option<HostAddress>,
    /// A name or IP address that operators use for the admin address; can be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    name: Vec<String>,
}

impl Options {
    /// Where others reach the server.
    pub fn address(&self) -> &HostAddress {
        self.advertise.as_ref().unwrap_or(&self.listen)
    }

    /// The names in the server's certificate.
    fn names(&self) -> Vec<String> {
        server_names(&self.name, &self.admin, self.advertise.as_ref())
    }

    /// The address for load balancers: the given one, or else that of an earlier server, moved to this machine.
    fn health_address(&self, earlier: Option<&HostAddress>) -> Option<HostAddress> {
        let moved = |earlier: &HostAddress| match (earlier, self.listen.clone()) {
            (HostAddress::Ip(any), _) if is_of_every_machine(any.ip()) => earlier.clone(),
            (_, HostAddress::Ip(own)) => std::net::SocketAddr::new(own.ip(), earlier.port()).into(),
            (_, HostAddress::Name { name, .. }) => HostAddress::Name {
                name,
                port: earlier.port(),
            },
        };
        self.health.clone().or_else(|| earlier.map(moved))
    }

    /// The folder, which must be new.
    pub fn home(&self) -> Result<ServerFolder> {
        ensure_reachable(self.address())?;
        let home = ServerFolder::make(&self.data)?;
        ensure!(
            !home.secrets().exists() && !home.log().exists(),
            "{} holds an unfinished server; remove the folder, then run the command again",
            home.folder().display()
        );
        Ok(home)
    }
}

/// The first server of a cluster.
pub struct FirstServer<'a> {
    pub options: &'a Options,
    pub home: &'a ServerFolder,
    pub authority: &'a Authority,
    /// The authority's certificate.
    pub ca: &'a str,
    pub cluster: ClusterId,
    pub node: NodeId,
}

impl FirstServer<'_> {
    pub fn identity(&self) -> Identity {
        Identity::server(self.cluster, Role::Metadata, self.node)
    }

    /// Makes the server's key and certificate, and returns the public key.
    pub fn write_server_certificate(&self) -> Result<Vec<u8>> {
        let request = CertificateRequest::generate()?;
        let names = self.options.names();
        let own = self
            .authority
            .sign_request(&request.request, &self.identity(), &names)?;
        self.home
            .write_certificates(self.ca, &request.key_pem, &own)?;
        Ok(ca::requested_key(&request.request)?)
    }

    /// Writes the operator's files and, last, the server's configuration. Returns lines that say what to do next.
    pub fn write_operator_files(&self, settings: MetadataArgs) -> Result<[String; 3]> {
        let (home, options) = (self.home, self.options);
        let operator = Identity::operator(self.cluster);
        let operator = self.authority.client_files(&operator, OPERATOR_DAYS)?;
        files::write_pair(
            &home.operator(),
            &operator.key_pem,
            &operator.certificate_pem,
        )?;
        let own = (self.node.get().to_string(), options.address().clone());
        let connection = ConnectionFile {
            admin: vec![options.admin.clone()],
            ca: home.ca(),
            operator: home.operator(),
            metadata: BTreeMap::from([own]),
        };
        connection.write(&home.connection_file())?;
        let keys = MetadataArgs {
            data: Some(home.folder().to_owned()),
            listen: Some(options.listen.clone()),
            admin: Some(options.admin.clone()),
            health: options.health_address(settings.health.as_ref()),
            ..settings
        };
        let config = home.config(ServerRole::Metadata);
        files::write(
            &config,
            toml::to_string(&keys)?.as_bytes(),
            FileAccess::Public,
        )?;
        Ok([
            format!("cluster  {}", self.cluster),
            format!("run      strongroom metadata --config {}", config.display()),
            format!("operate  --cluster {}", home.connection_file().display()),
        ])
    }
}

/// Other loopback addresses stand for the machines of a cluster on one host.
fn is_of_every_machine(ip: IpAddr) -> bool {
    ip.is_unspecified() || ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST
}

/// Refuses an address that other servers cannot connect to.
pub(crate) fn ensure_reachable(address: &HostAddress) -> Result<()> {
    ensure!(
        address.port() != 0 && !address.is_unspecified(),
        "other servers cannot connect to {address}; name with --listen or --advertise a host and a port that they reach"
    );
    Ok(())
}

/// The names in a server's certificate: those that were given, and the hosts of its own addresses.
pub(crate) fn server_names(
    given: &[String],
    admin: &HostAddress,
    advertised: Option<&HostAddress>,
) -> Vec<String> {
    let mut names = given.to_vec();
    for own in std::iter::once(admin).chain(advertised) {
        if !own.is_unspecified() && !names.contains(&own.host()) {
            names.push(own.host());
        }
    }
    names
}
