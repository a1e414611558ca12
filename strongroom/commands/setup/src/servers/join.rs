//! `strongroom join`: a new server joins the cluster with a token that an operator made.
//!
//! ```text
//! make a key, keep it -> send the token and a request for a certificate -> id and certificate
//!                                      a metadata server also gets the cluster's keys -> slot, under a root key made here
//! ```
//!
//! If the command is interrupted, the same command gets the same id: the key that was kept shows that it is the same
//! server. The configuration is written last.

use super::first_server::{ensure_reachable, server_names};
use anyhow::{Context, Result, bail, ensure};
use ca::{CertificateRequest, Identity, JoinToken};
use cli::output::json_text::write_json;
use host::files::{self, FileAccess};
use host::metadata_connection::connect_metadata;
use host::server_folder::ServerFolder;
use host::stdout::write_line;
use messages::EnrolmentService;
use messages::admin::{EnrolRequest, EnrolResponse, ServerKeys, ServerRole};
use metadata::server_secrets::{AuthorityKey, ServerSecrets};
use root_key::write_server_secrets;
use seal::{RingKey, StorageKey};
use serde::{Deserialize, Serialize};
use server::disk_folders::configured::ConfiguredFolders;
use server::role::metadata_args::MetadataArgs;
use server::role::shared_settings::SharedSettings;
use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::PathBuf;
use types::{HostAddress, NodeId};
use zeroize::Zeroizing;

#[derive(clap::Args)]
pub struct Options {
    /// The token that `strongroom token create` made. `@FILE` reads it from a file, `-` from standard input; then it is
    /// not in the list of processes
    #[arg(
        long,
        value_name = "TOKEN",
        env = "STRONGROOM_TOKEN",
        hide_env_values = true
    )]
    token: String,
    /// The folder of the server; it is created
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA")]
    data: PathBuf,
    /// Address to listen on for other servers: a host name or an IP address, and a port. Not for a gateway
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_LISTEN")]
    listen: Option<HostAddress>,
    /// Where others reach it, if that is not --listen (for a gateway: --admin): a host name or an IP address, and a port
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_ADVERTISE")]
    advertise: Option<HostAddress>,
    /// Address of status, health, metrics and the operator's API
    #[arg(
        long,
        value_name = "ADDRESS",
        env = "STRONGROOM_ADMIN",
        default_value = "127.0.0.1:9001"
    )]
    admin: HostAddress,
    /// Address of `/healthz` and `/readyz` for everybody, over http [default: none]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_HEALTH")]
    health: Option<HostAddress>,
    /// A name or IP address that operators or S3 clients use for it; can be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    name: Vec<String>,
    /// For a storage server: the folders that flash disks are mounted at
    #[arg(long, value_name = "DIR,…", value_delimiter = ',')]
    disks: Vec<PathBuf>,
    /// For a storage server: the folders that spinning disks are mounted at
    #[arg(long, value_name = "DIR,…", value_delimiter = ',')]
    spinning_disks: Vec<PathBuf>,
    /// For a gateway: address of S3 over http
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_S3")]
    s3: Option<HostAddress>,
    /// For a gateway: address of S3 over https
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_S3_TLS")]
    s3_tls: Option<HostAddress>,
    /// For a gateway: the certificate chain of S3 over https, in PEM [default: the server's own]
    #[arg(
        long,
        value_name = "FILE",
        env = "STRONGROOM_S3_CERT",
        requires = "s3_key"
    )]
    s3_cert: Option<PathBuf>,
    /// The private key of that certificate, in PEM
    #[arg(
        long,
        value_name = "FILE",
        env = "STRONGROOM_S3_KEY",
        requires = "s3_cert"
    )]
    s3_key: Option<PathBuf>,
    /// For a metadata server: take over all settings of the one that leads, such as those of the audit [default: only backup_s3]
    #[arg(long)]
    copy_settings: bool,
    /// Print the answer as JSON
    #[arg(long)]
    json: bool,
}

/// What `--json` prints.
#[derive(Serialize, Deserialize)]
pub struct JoinReport {
    pub node: NodeId,
    role: ServerRole,
    config: PathBuf,
}

/// The configuration file of a storage server or a gateway.
#[derive(Serialize)]
struct ServerConfigFile {
    listen: Option<HostAddress>,
    s3: Option<HostAddress>,
    s3_tls: Option<HostAddress>,
    s3_cert: Option<PathBuf>,
    s3_key: Option<PathBuf>,
    admin: HostAddress,
    health: Option<HostAddress>,
    /// A storage server has this line even if it is empty, because `deploy` edits it.
    disks: Option<Vec<PathBuf>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    spinning_disks: Vec<PathBuf>,
    certificate: PathBuf,
    ca: PathBuf,
    metadata: BTreeMap<String, String>,
}

pub fn run(options: Options) -> Result<()> {
    host::runtime::block_on(join(options))
}

async fn join(options: Options) -> Result<()> {
    let text = token_text(&options.token)?;
    let token = JoinToken::parse(&text).context("reading the token")?;
    check_options(&options, token.role())?;
    let home = ServerFolder::make(&options.data)?;
    let _lock = files::lock(home.folder())?;
    let request = pending_request(&home)?;
    let enrolled = enrol(&options, &token, &request).await?;
    let holder = token
        .holder()
        .context("the token does not name a cluster")?;
    let identity = Identity::server(holder.cluster, enrolled.role.into(), enrolled.node);

    let ca = ca::to_pem(&token.authority());
    home.write_certificates(&ca, &request.key_pem, &enrolled.certificate)?;
    if let Some(keys) = &enrolled.keys {
        write_server_secrets(&home, &identity, server_secrets(keys))?;
    }
    let config = home.config(enrolled.role);
    let text = configuration(&options, &home, &enrolled)?;
    files::write(&config, text.as_bytes(), FileAccess::Public)?;
    fs::remove_file(home.joining_key()).context("removing joining.key")?;

    let (role, node) = (identity.role, enrolled.node);
    if options.json {
        let role = enrolled.role;
        return write_json(&JoinReport { node, role, config });
    }
    write_line(&format!("joined   {role} {}", node.get()))?;
    write_line(&format!("name     {node}"))?;
    if enrolled.role == ServerRole::Storage {
        write_line(&format!(
            "first    strongroom {role} --config {} --admit-disks, if its disks are empty",
            config.display()
        ))?;
    }
    write_line(&format!(
        "run      strongroom {role} --config {}",
        config.display()
    ))?;
    if enrolled.role == ServerRole::Metadata {
        write_line(&format!(
            "then     strongroom metadata add {}, where the operator works",
            node.number()
        ))?;
    }
    Ok(())
}

fn token_text(argument: &str) -> Result<Zeroizing<String>> {
    let mut text = Zeroizing::new(String::new());
    if argument == "-" {
        std::io::stdin()
            .read_to_string(&mut text)
            .context("reading the token")?;
    } else if let Some(file) = argument.strip_prefix('@') {
        *text = fs::read_to_string(file).with_context(|| format!("reading {file}"))?;
    } else {
        argument.clone_into(&mut text);
    }
    Ok(text)
}

/// Checks that the options suit the role, before the token is used.
fn check_options(options: &Options, role: ServerRole) -> Result<()> {
    ensure!(
        role == ServerRole::Metadata || !options.copy_settings,
        "the token is not for a metadata server, so it takes no --copy-settings"
    );
    if role == ServerRole::Gateway {
        ensure!(
            options.s3.is_some() || options.s3_tls.is_some(),
            "the token is for a gateway, which needs --s3 or --s3-tls"
        );
        return Ok(());
    }
    let Some(listen) = &options.listen else {
        bail!("the token is not for a gateway, so the server needs --listen");
    };
    ensure_reachable(options.advertise.as_ref().unwrap_or(listen))?;
    if role == ServerRole::Storage {
        let (flash, spinning) = (options.disks.clone(), options.spinning_disks.clone());
        ensure!(
            !flash.is_empty() || !spinning.is_empty(),
            "the token is for a storage server, which needs --disks or --spinning-disks"
        );
        // A disk may be mounted later.
        for folder in ConfiguredFolders::new(flash, spinning)?.all() {
            if !folder.is_dir() {
                eprintln!(
                    "warning: {} is no folder; mount its disk, or correct the name in storage.toml",
                    folder.display()
                );
            }
        }
    }
    Ok(())
}

/// The request for a certificate. It uses the key that an interrupted attempt has kept, if there is one.
fn pending_request(home: &ServerFolder) -> Result<CertificateRequest> {
    let kept = home.joining_key();
    if kept.exists() {
        let pem = fs::read_to_string(&kept).map(Zeroizing::new);
        let pem = pem.with_context(|| format!("reading {}", kept.display()))?;
        return Ok(CertificateRequest::with_existing_key(&pem)?);
    }
    let request = CertificateRequest::generate()?;
    files::write(&kept, request.key_pem.as_bytes(), FileAccess::Private)?;
    Ok(request)
}

async fn enrol(
    options: &Options,
    token: &JoinToken,
    request: &CertificateRequest,
) -> Result<EnrolResponse> {
    let holder = token
        .holder()
        .context("the token does not name a cluster")?;
    let mut addresses = BTreeMap::new();
    for (id, address) in token.servers() {
        let address = address.parse().context("reading the token")?;
        addresses.insert(NodeId::new(*id), address);
    }
    let servers = connect_metadata(
        &token.credentials()?,
        holder.cluster,
        &addresses,
        "the token",
    )?;
    // Operators find a gateway by its admin address. A loopback address helps only if the whole cluster is on one machine.
    let is_local = |at: &HostAddress| match at {
        HostAddress::Ip(at) => at.ip().is_loopback(),
        HostAddress::Name { name, .. } => name == "localhost",
    };
    let admin = Some(&options.admin).filter(|admin| {
        ensure_reachable(admin).is_ok() && (!is_local(admin) || addresses.values().all(is_local))
    });
    let address = options.advertise.as_ref().or(options.listen.as_ref());
    let address = address.or(admin);
    let asked = EnrolRequest {
        request: request.request.clone(),
        address: address.map(ToString::to_string),
        names: server_names(&options.name, &options.admin, options.advertise.as_ref()),
    };
    let enrolled = servers.enrol(asked).await;
    enrolled.context("asking the metadata servers to let this server join")
}

fn server_secrets(keys: &ServerKeys) -> ServerSecrets {
    let rings = keys.rings.iter();
    ServerSecrets {
        storage: StorageKey::random(),
        rings: rings
            .map(|(version, key)| RingKey::new(*version, *key))
            .collect(),
        authority: Some(AuthorityKey::new(Zeroizing::new(keys.authority.clone()))),
    }
}

/// The settings of a metadata server besides its folder and addresses. Says what it lacks of those of the others.
fn metadata_settings(
    options: &Options,
    home: &ServerFolder,
    keys: &ServerKeys,
) -> Result<MetadataArgs> {
    let mut own = MetadataArgs::from_settings(keys.settings);
    let shared = SharedSettings::parse(&keys.shared_settings);
    match (shared, options.copy_settings) {
        (Ok(shared), true) => own = shared.install(home)?.or(own),
        (Ok(SharedSettings { keys, .. }), false) => {
            if keys.audit == Some(true) {
                eprintln!(
                    "note: the leader has `audit` set, and this server has not: set the same in its configuration"
                );
            }
            // Where a variable sets it, as in a container, a line in the file would outlive the variable.
            if std::env::var_os("STRONGROOM_BACKUP_S3").is_none() {
                own.backup_s3 = keys.backup_s3;
            }
        }
        (Err(error), _) => {
            eprintln!("note: copy the settings of backups and the audit by hand: {error:#}");
        }
    }
    if let Some(place) = &own.backup_s3 {
        eprintln!(
            "note: like the leader, this server copies its backups to {place}. It needs the same AWS settings"
        );
    }
    Ok(own)
}

fn configuration(
    options: &Options,
    home: &ServerFolder,
    enrolled: &EnrolResponse,
) -> Result<String> {
    if let Some(keys) = &enrolled.keys {
        return Ok(toml::to_string(&MetadataArgs {
            data: Some(home.folder().to_owned()),
            listen: options.listen.clone(),
            admin: Some(options.admin.clone()),
            health: options.health.clone(),
            ..metadata_settings(options, home, keys)?
        })?);
    }
    let gateway = enrolled.role == ServerRole::Gateway;
    let absolute = |folders: &[PathBuf]| -> std::io::Result<Vec<PathBuf>> {
        let folders = folders.iter().filter(|_| !gateway);
        folders.map(std::path::absolute).collect()
    };
    let metadata = enrolled.metadata.iter();
    Ok(toml::to_string(&ServerConfigFile {
        listen: options.listen.clone().filter(|_| !gateway),
        s3: options.s3.clone().filter(|_| gateway),
        s3_tls: options.s3_tls.clone().filter(|_| gateway),
        s3_cert: options.s3_cert.clone().filter(|_| gateway),
        s3_key: options.s3_key.clone().filter(|_| gateway),
        admin: options.admin.clone(),
        health: options.health.clone(),
        disks: if gateway {
            None
        } else {
            Some(absolute(&options.disks)?)
        },
        spinning_disks: absolute(&options.spinning_disks)?,
        certificate: home.certificate(),
        ca: home.ca(),
        metadata: metadata
            .map(|(id, address)| (id.to_string(), address.clone()))
            .collect(),
    })?)
}
