//! `strongroom token`: the tokens that servers join with.

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use cli::client::cluster::Cluster;
use cli::client::label_names::{LabelArg, names_at};
use cli::client::server_names::{named, server_cell};
use cli::output::display::{key_scope, table};
use cli::output::json_text::{write_json, write_json_with_names};
use client::RemoteMetadata;
use host::files::{self, FileAccess};
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::{ServerRole, TokenInfo};
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Make a token for one server, which can join with it once
    Create {
        /// The role of the server
        #[arg(long, value_name = "ROLE")]
        role: JoiningRole,
        /// For a gateway: the highest label whose keys it gets, such as "level 2 compartments 3,5 released to 7"
        /// [default: keys at every label]
        #[arg(long, value_name = "LABEL")]
        label: Option<LabelArg>,
        /// Minutes for which the token is valid, while the cluster runs
        #[arg(long, value_name = "MINUTES", default_value_t = 60)]
        minutes: u64,
        /// A file for the token, which only its owner can read [default: the token is printed]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// List tokens that have not expired
    Ls,
    /// Withdraw a token
    Rm {
        /// Its number
        number: u64,
    },
}

/// The roles that join.
#[derive(Clone, Copy, ValueEnum)]
enum JoiningRole {
    Metadata,
    Storage,
    Gateway,
}

impl From<JoiningRole> for ServerRole {
    fn from(role: JoiningRole) -> Self {
        match role {
            JoiningRole::Metadata => Self::Metadata,
            JoiningRole::Storage => Self::Storage,
            JoiningRole::Gateway => Self::Gateway,
        }
    }
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    match options.action {
        Action::Create {
            role,
            label,
            minutes,
            out,
        } => {
            let role = role.into();
            ensure!(
                label.is_none() || role == ServerRole::Gateway,
                "--label is for gateways only"
            );
            let made = cluster.ask(async |servers: &RemoteMetadata| {
                let seconds = 60 * minutes;
                let made = match &label {
                    Some(label) => {
                        servers.create_gateway_token(label.resolve_at(servers).await?, seconds)
                    }
                    None => servers.create_token(role, seconds),
                };
                made.await.context("making the token")
            })?;
            if let Some(out) = out {
                files::write(&out, made.text.expose().as_bytes(), FileAccess::Private)?;
                return write_line(&format!("token {} is in {}", made.number, out.display()));
            }
            if cluster.json {
                return write_json(&made);
            }
            write_line(made.text.expose())
        }
        Action::Ls => {
            let (tokens, names) = cluster.ask(async |servers: &RemoteMetadata| {
                let tokens = servers.tokens().await.context("asking for the tokens")?;
                Ok((tokens, names_at(servers).await?))
            })?;
            if cluster.json {
                return write_json_with_names(&tokens, &names);
            }
            let heading = ["token", "role", "keys", "expires in", "used by"].map(str::to_owned);
            let mut rows = vec![heading.to_vec()];
            for token in tokens {
                let used = token.used_by.map(server_cell);
                rows.push(vec![
                    token.number.to_string(),
                    ca::Role::from(token.role).to_string(),
                    key_scope(Some(token.role), token.label.as_ref(), &names),
                    format!("{} s", token.expires_in_ms / 1000),
                    used.unwrap_or_default(),
                ]);
            }
            write_line(&table(&rows))
        }
        Action::Rm { number } => {
            let token = cluster.ask(async |servers: &RemoteMetadata| {
                let tokens = servers.tokens().await.context("asking for the tokens")?;
                let removed = servers.remove_token(number).await;
                removed.with_context(|| format!("withdrawing token {number}"))?;
                Ok(tokens.into_iter().find(|token| token.number == number))
            })?;
            match token {
                _ if cluster.json => Ok(()),
                Some(TokenInfo {
                    used_by: Some(node),
                    ..
                }) => write_line(&named(&format!(
                    "{node} has joined with this token, and stays; to remove it: strongroom server rm {node}"
                ))),
                Some(_) => write_line(&format!("token {number} is withdrawn")),
                None => write_line(&format!("there is no token {number}")),
            }
        }
    }
}
