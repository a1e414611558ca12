//! `strongroom operator`: lists the certificates of operators, monitors and auditors, and revokes them. `strongroom certificate`
//! makes them.

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::output::display::{date, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::AdminService;
use messages::certificates::{CertificateInfo, CertificateRole};

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// List the certificates of operators, monitors and auditors
    Ls,
    /// Revoke all certificates that an operator has now
    Rm {
        /// The operator's number, as `operator ls` shows it
        number: u64,
        /// The number is a monitor's
        #[arg(long)]
        monitor: bool,
        /// The number is an auditor's
        #[arg(long, conflicts_with = "monitor")]
        auditor: bool,
    },
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    match options.action {
        Action::Ls => {
            let known = cluster.ask(list)?;
            if cluster.json {
                return write_json(&known);
            }
            let heading = ["role", "number", "since", "valid until", "key", ""].map(str::to_owned);
            let mut rows = vec![heading.to_vec()];
            rows.extend(known.iter().map(row));
            write_line(&table(&rows))
        }
        Action::Rm {
            number,
            monitor,
            auditor,
        } => {
            let (role, name) = match (monitor, auditor) {
                (true, _) => (CertificateRole::Monitor, "monitor"),
                (_, true) => (CertificateRole::Auditor, "auditor"),
                _ => (CertificateRole::Operator, "operator"),
            };
            let is_known = cluster.ask(async |servers: &RemoteMetadata| {
                let known = list(servers).await?;
                let withdrawn = servers.withdraw_operator(role, number).await;
                withdrawn
                    .with_context(|| format!("revoking the certificates of {name} {number}"))?;
                Ok(known
                    .iter()
                    .any(|it| (it.role, it.number) == (role, number)))
            })?;
            // Certificates that earlier builds made are not known until they are used, so this is no error.
            if !is_known {
                eprintln!(
                    "note: the cluster knew no certificate of {name} {number}; check the number with `strongroom operator ls`"
                );
            }
            write_line(&format!("all certificates of {name} {number} are revoked"))
        }
    }
}

pub async fn list(servers: &RemoteMetadata) -> Result<Vec<CertificateInfo>> {
    let known = servers.operators().await;
    known.context("asking for the operators")
}

fn row(known: &CertificateInfo) -> Vec<String> {
    let role = match known.role {
        CertificateRole::Monitor => "monitor",
        CertificateRole::Auditor => "auditor",
        _ => "operator",
    };
    let withdrawn = known.withdrawn.map(|at| format!("withdrawn {}", date(at)));
    let key = known.key.to_string();
    vec![
        role.to_owned(),
        known.number.to_string(),
        date(known.noted),
        date(known.expires),
        key[..12].to_owned(),
        withdrawn.unwrap_or_default(),
    ]
}
