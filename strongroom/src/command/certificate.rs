//! `strongroom certificate`: makes the certificate of a server, an operator, a monitor or an auditor.
//!
//! It needs no running cluster, only the data folder with the authority's key: that of `strongroom dev` for servers (in
//! other clusters they join with tokens), that of a metadata server for operators and monitors. No running server makes
//! operators: otherwise one operator could make himself a second one, where two have to agree. The metadata server that
//! owns the folder reports the certificate to the cluster, which admits only certificates that it knows once a metadata
//! server was removed.

use super::write_line;
use crate::dev::authority::DevAuthority;
use crate::dev::settings::ClusterSettings;
use crate::files::{self, FileAccess};
use crate::role::metadata::load_authority;
use crate::root_key::{self, Patience};
use crate::server_folder::ServerFolder;
use anyhow::{Context, Result, bail};
use ca::{CertificateAndKey, Identity, PeerCertificate, Role};
use clap::ValueEnum;
use metadata::server_secrets::ServerSecrets;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::path::PathBuf;
use types::NodeId;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The data folder with the cluster's authority; for an operator, a monitor or an auditor, that of a metadata server
    #[arg(
        long,
        value_name = "DIR",
        env = "STRONGROOM_DATA",
        default_value = "strongroom-data"
    )]
    data: PathBuf,
    /// The role of its holder
    #[arg(long, value_name = "ROLE")]
    role: IssuedRole,
    /// The server's id from `strongroom node add`; or the number of the operator, where the first one has 1, or of the
    /// monitor or auditor
    #[arg(long, value_name = "N")]
    node: NodeId,
    /// A name or IP address that operators or S3 clients use for the server; can be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    name: Vec<String>,
    /// Days for which the certificate of an operator, a monitor or an auditor is valid; commands renew an operator's in time
    #[arg(long, value_name = "DAYS", default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=825))]
    days: u32,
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

pub(crate) fn run(options: Options) -> Result<()> {
    let node = options.node;
    let (role, pem) = match options.role {
        IssuedRole::Storage => (
            Role::Storage,
            server_certificate(&options, Role::Storage, node)?,
        ),
        IssuedRole::Gateway => (
            Role::Gateway,
            server_certificate(&options, Role::Gateway, node)?,
        ),
        IssuedRole::Operator => (
            Role::Operator,
            person_certificate(&options, Role::Operator)?,
        ),
        IssuedRole::Monitor => (Role::Monitor, person_certificate(&options, Role::Monitor)?),
        IssuedRole::Auditor => (Role::Auditor, person_certificate(&options, Role::Auditor)?),
    };
    files::write(&options.out, pem.as_bytes(), FileAccess::Private)?;
    let (out, node) = (options.out.display(), node.number());
    write_line(&format!(
        "{out} has the key and the certificate of {role} {node}"
    ))
}

fn server_certificate(options: &Options, role: Role, node: NodeId) -> Result<String> {
    let data = &options.data;
    let settings = ClusterSettings::load(data)?;
    if !data.join("ca.pem").exists() {
        bail!(
            "{} has no ca.pem; start `strongroom dev` once",
            data.display()
        );
    }
    let authority = DevAuthority::load(data, settings.cluster)?;
    let pem = authority.server_pem(role, node, &options.name);
    pem.context("making the certificate")
}

fn person_certificate(options: &Options, role: Role) -> Result<String> {
    let home = ServerFolder::at(&options.data)?;
    let issued = issue(&home, role, options.node, options.days)?;
    // The server that owns this folder finds the certificate there and reports it.
    let made = home.certificates();
    files::make_folder(&made)?;
    let own = CertificateDer::from_pem_slice(issued.certificate_pem.as_bytes())?;
    let name = format!(
        "{role}-{}-{}.pem",
        options.node.number(),
        PeerCertificate::parse(&own)?.key
    );
    let certificate = issued.certificate_pem.as_bytes();
    files::write(&made.join(name), certificate, FileAccess::Public)?;
    Ok(format!("{}{}", issued.key_pem, issued.certificate_pem))
}

/// Issues the certificate of an operator, a monitor or an auditor.
fn issue(home: &ServerFolder, role: Role, number: NodeId, days: u32) -> Result<CertificateAndKey> {
    let keys = crate::role::block_on(root_key::open(home, Patience::Command))?;
    let provider = seal::provider::default();
    let owner = ServerSecrets::owner(&keys.slot)?;
    let secrets = ServerSecrets::open(&keys, &*provider, owner.cluster, owner.node)?;
    let holder = Identity::server(owner.cluster, role, number);
    Ok(load_authority(home, &secrets)?.client_files(&holder, days)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::role::credentials;
    use crate::role::metadata::write_server_secrets;
    use metadata::server_secrets::AuthorityKey;
    use types::ClusterId;

    /// Operators that are made in a metadata server's folder have numbers, which tell them apart.
    #[test]
    fn operators_have_numbers() {
        let folder = tempfile::tempdir().unwrap();
        let home = ServerFolder::at(folder.path()).unwrap();
        let made = ca::Authority::generate().unwrap();
        files::write(
            &home.ca(),
            made.certificate_pem.as_bytes(),
            FileAccess::Public,
        )
        .unwrap();
        let key = ca::Authority::load(&made).unwrap().key();
        let slot = ServerSecrets {
            authority: Some(AuthorityKey::new(key)),
            ..ServerSecrets::random()
        };
        let cluster = ClusterId::new([7; 16]);
        let server = Identity::server(cluster, Role::Metadata, NodeId::new(1));
        write_server_secrets(&home, &server, slot).unwrap();

        let out = folder.path().join("second.pem");
        let made = issue(&home, Role::Operator, NodeId::new(2), 90).unwrap();
        files::write_pair(&out, &made.key_pem, &made.certificate_pem).unwrap();
        let held = credentials(&out, &out, &home.ca()).unwrap();
        let holder = Identity::from_certificate(&held.certificate()).unwrap();
        assert_eq!(holder.uri(), format!("strongroom://{cluster}/operator/2"));
    }
}
