//! `strongroom user policy`: policies of users and groups.

use super::super::{write_done, write_json, write_line};
use crate::command::client::admin_client::{AdminClient, percent_encode};
use crate::command::client::cluster::Cluster;
use crate::command::output::display;
use anyhow::{Context, Result};
use clap::Subcommand;
use std::io::Read;
use std::path::{Path, PathBuf};
use types::wire::policies::HeldPolicy;

#[derive(clap::Args)]
pub(crate) struct Holder {
    /// The name of the user
    holder: String,
    /// The name is that of a group
    #[arg(long)]
    group: bool,
}

#[derive(Subcommand)]
pub(crate) enum Action {
    /// Create or replace a policy
    Set {
        #[command(flatten)]
        holder: Holder,
        /// The name of the policy
        name: String,
        /// The file with the document, or - for the standard input
        file: PathBuf,
    },
    /// Show the document of a policy
    Get {
        #[command(flatten)]
        holder: Holder,
        /// The name of the policy
        name: String,
    },
    /// List the policies
    Ls {
        #[command(flatten)]
        holder: Holder,
    },
    /// Remove a policy
    Rm {
        #[command(flatten)]
        holder: Holder,
        /// The name of the policy
        name: String,
    },
}

impl Holder {
    fn path(&self) -> String {
        let kind = if self.group { "group" } else { "user" };
        format!("/policies/{kind}/{}", percent_encode(&self.holder))
    }

    fn path_of(&self, name: &str) -> String {
        format!("{}/{}", self.path(), percent_encode(name))
    }
}

/// Runs the command.
pub(crate) fn run(api: &AdminClient, cluster: &Cluster, action: Action) -> Result<()> {
    match action {
        Action::Set { holder, name, file } => {
            let document = read(&file)?;
            api.put(&holder.path_of(&name), &document)
                .with_context(|| format!("setting policy {name}"))?;
            done(cluster, "set", &name)
        }
        Action::Get { holder, name } => {
            let policies: Vec<HeldPolicy> = api.get(&holder.path())?;
            let found = policies.into_iter().find(|policy| policy.name == name);
            let found = found.with_context(|| {
                format!("there is no policy {name}: list them with `strongroom user policy ls`")
            })?;
            match cluster.json {
                true => write_json(&found),
                false => write_line(found.document.trim_end()),
            }
        }
        Action::Ls { holder } => list(cluster, api.get(&holder.path())?),
        Action::Rm { holder, name } => {
            api.delete(&holder.path_of(&name))
                .with_context(|| format!("removing policy {name}"))?;
            done(cluster, "removed", &name)
        }
    }
}

fn read(file: &Path) -> Result<String> {
    if file == Path::new("-") {
        let mut bytes = Vec::new();
        let mut read = || -> Result<String> {
            std::io::stdin().read_to_end(&mut bytes)?;
            Ok(gateway::decode_text(&bytes)?)
        };
        return read().context("reading the standard input");
    }
    crate::files::read_text(file)
}

fn done(cluster: &Cluster, what: &str, name: &str) -> Result<()> {
    write_done(cluster.json, what, name, &format!("{what} policy {name}"))
}

fn list(cluster: &Cluster, policies: Vec<HeldPolicy>) -> Result<()> {
    if cluster.json {
        return write_json(&policies);
    }
    let mut rows = vec![
        ["NAME", "CHANGED", "BYTES", "FROM"]
            .map(str::to_owned)
            .to_vec(),
    ];
    rows.extend(policies.into_iter().map(|policy| {
        let from = if policy.attached { "attached" } else { "own" };
        vec![
            policy.name,
            display::date(policy.changed),
            policy.document.len().to_string(),
            from.to_owned(),
        ]
    }));
    write_line(&display::table(&rows))
}
