//! `strongroom certificate`: makes the certificate of a server, an operator, a monitor or an auditor.
//!
//! It needs no running cluster, only the data folder with the authority's key: that of `strongroom dev` for servers (in
//! other clusters they join with tokens), that of a metadata server for operators and monitors. No running server makes
//! operators: otherwise one operator could make himself a second one, where two have to agree. The metadata server that
//! owns the folder reports the certificate to the cluster, which admits only certificates that it knows once a metadata
//! server was removed.

use anyhow::{Result, ensure};
use ca::{Authority, CertificateAndKey, Identity, Role};
use clap::ValueEnum;
use host::files;
use host::server_folder::ServerFolder;
use host::stdout::write_line;
use metadata::server_secrets::{SecretsOwner, ServerSecrets};
use root_key::Patience;
use server::certificates::operator_certificates::leave_for_report;
use server::role::metadata::load_authority;
use std::io::{self, Read};
use std::path::PathBuf;
use types::NodeId;

const USUAL_DAYS: u32 = 90;
const MAX_PEM_BYTES: u64 = 1 << 20;

#[derive(clap::Args)]
pub struct Options {
    /// The data folder with the cluster's authority; for an operator, a monitor or an auditor, that of a metadata server
    #[arg(
        long,
        value_name = "DIR",
        env = "STRONGROOM_DATA",
        default_value = "strongroom-data"
    )]
    data: PathBuf,
    /// Instead, read a certificate from standard input, and print it with new dates. --name replaces its names
    #[arg(long, conflicts_with = "holder")]
    reissue: bool,
    /// A name or IP address that operators or S3 clients use for the server; can be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    name: Vec<String>,
    #[command(flatten)]
    holder: Option<NewHolder>,
}

#[derive(clap::Args)]
#[group(id = "holder")]
struct NewHolder {
    /// The role of its holder
    #[arg(long, value_name = "ROLE")]
    role: IssuedRole,
    /// The server's id from `strongroom node add`; or the number of the operator, where the first one has 1, or of the
    /// monitor or auditor
    #[arg(long, value_name = "N")]
    node: NodeId,
    /// Days after which the access of an operator, a monitor or an auditor ends [default: 90, and commands renew the
    /// certificates of operators and monitors]
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..=825))]
    days: Option<u32>,
    /// The PEM file for key and certificate, which only its owner can read
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

/// The roles whose certificates are made here.
#[derive(Clone, Copy, ValueEnum)]
enum IssuedRole {
    Storage,
    Gateway,
    Operator,
    Monitor,
    Auditor,
}

pub fn run(options: Options) -> Result<()> {
    let home = ServerFolder::at(&options.data)?;
    match options.holder {
        Some(holder) if !options.reissue => make(&home, &holder, &options.name),
        _ => reissue(&home, &options.name),
    }
}

/// The cluster is not told, so the certificate counts only if the old one did.
fn reissue(home: &ServerFolder, names: &[String]) -> Result<()> {
    let mut old = Vec::new();
    io::stdin().take(MAX_PEM_BYTES).read_to_end(&mut old)?;
    let (authority, owner) = open_authority(home)?;
    write_line(authority.reissue(&old, owner.node, names)?.trim_end())
}

fn make(home: &ServerFolder, options: &NewHolder, names: &[String]) -> Result<()> {
    let role = match options.role {
        IssuedRole::Storage => Role::Storage,
        IssuedRole::Gateway => Role::Gateway,
        IssuedRole::Operator => Role::Operator,
        IssuedRole::Monitor => Role::Monitor,
        IssuedRole::Auditor => Role::Auditor,
    };
    let issued = issue(home, role, options.node, options.days, names)?;
    leave_for_report(home, &issued.certificate_pem)?;
    files::write_pair(&options.out, &issued.key_pem, &issued.certificate_pem)?;
    let (out, node) = (options.out.display(), options.node.number());
    write_line(&format!(
        "{out} has the key and the certificate of {role} {node}"
    ))
}

/// `days` count for a person, `names` for a server.
fn issue(
    home: &ServerFolder,
    role: Role,
    number: NodeId,
    days: Option<u32>,
    names: &[String],
) -> Result<CertificateAndKey> {
    let is_server = matches!(role, Role::Storage | Role::Gateway);
    ensure!(
        home.is_dev() || !is_server,
        "{} is not the folder of `strongroom dev`; servers of other clusters join with `strongroom token create`, \
         and a certificate that is out of date needs --reissue",
        home.folder().display()
    );
    let (authority, owner) = open_authority(home)?;
    let holder = Identity::server(owner.cluster, role, number);
    Ok(match (is_server, days) {
        (true, _) => authority.server_files(&holder, names)?,
        (false, Some(days)) => authority.fixed_term_files(&holder, days)?,
        (false, None) => authority.client_files(&holder, USUAL_DAYS)?,
    })
}

fn open_authority(home: &ServerFolder) -> Result<(Authority, SecretsOwner)> {
    let keys = host::runtime::block_on(root_key::open(home, Patience::Command))?;
    let provider = seal::provider::default();
    let owner = ServerSecrets::owner(&keys.secrets)?;
    let secrets = ServerSecrets::open(&keys, &*provider, owner.cluster, owner.node)?;
    Ok((load_authority(home, &secrets)?, owner))
}

#[cfg(test)]
mod tests {
    use super::*;
    use host::files::FileAccess;
    use host::pem_files::credentials;
    use metadata::server_secrets::AuthorityKey;
    use root_key::write_server_secrets;
    use types::ClusterId;

    /// Operators that are made in a metadata server's folder have numbers, which tell them apart.
    #[test]
    fn operators_have_numbers() {
        let folder = tempfile::tempdir().unwrap();
        let home = ServerFolder::at(folder.path()).unwrap();
        let made = Authority::generate().unwrap();
        files::write(
            &home.ca(),
            made.certificate_pem.as_bytes(),
            FileAccess::Public,
        )
        .unwrap();
        let key = Authority::load(&made).unwrap().key();
        let secrets = ServerSecrets {
            authority: Some(AuthorityKey::new(key)),
            ..ServerSecrets::random()
        };
        let cluster = ClusterId::new([7; 16]);
        let server = Identity::server(cluster, Role::Metadata, NodeId::new(1));
        write_server_secrets(&home, &server, secrets).unwrap();

        let out = folder.path().join("second.pem");
        let made = issue(&home, Role::Operator, NodeId::new(2), None, &[]).unwrap();
        files::write_pair(&out, &made.key_pem, &made.certificate_pem).unwrap();
        let held = credentials(&out, &out, &home.ca()).unwrap();
        let holder = Identity::from_certificate(&held.certificate()).unwrap();
        assert_eq!(holder.uri(), format!("strongroom://{cluster}/operator/2"));
    }
}
