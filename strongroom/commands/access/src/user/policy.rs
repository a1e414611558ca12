//! `strongroom user policy`: policies of users and groups.

use anyhow::{Context, Result};
use clap::Subcommand;
use cli::output::display;
use cli::output::json_text::{write_done, write_json};
use client::RemoteMetadata;
use host::stdout::{write_exact, write_line};
use messages::AccountService;
use messages::policies::{HeldPolicy, PolicyChange, PolicyHolder};
use std::path::{Path, PathBuf};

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

impl From<Holder> for PolicyHolder {
    fn from(Holder { holder, group }: Holder) -> Self {
        match group {
            true => Self::Group(holder),
            false => Self::User(holder),
        }
    }
}

pub(crate) async fn run(servers: &RemoteMetadata, json: bool, action: Action) -> Result<()> {
    let set = |holder: Holder, name: &str, document| {
        let (holder, name) = (holder.into(), name.to_owned());
        servers.change_policies(PolicyChange::SetPolicy {
            holder,
            name,
            document,
        })
    };
    let held = async |holder: Holder| {
        let policies = servers.policies(holder.into(), None).await;
        policies.context("listing the policies")
    };
    match action {
        Action::Set { holder, name, file } => {
            let document = read(&file)?;
            let setting = || format!("setting policy {name}");
            gateway::check_user_policy(&document).with_context(setting)?;
            set(holder, &name, Some(document))
                .await
                .with_context(setting)?;
            done(json, "set", &name)
        }
        Action::Get { holder, name } => {
            let policies = held(holder).await?;
            let found = policies.into_iter().find(|policy| policy.name == name);
            let found = found.with_context(|| {
                format!("there is no policy {name}: list them with `strongroom user policy ls`")
            })?;
            match json {
                true => write_json(&found),
                false => write_exact(found.document.trim_end()),
            }
        }
        Action::Ls { holder } => list(json, held(holder).await?),
        Action::Rm { holder, name } => {
            set(holder, &name, None)
                .await
                .with_context(|| format!("removing policy {name}"))?;
            done(json, "removed", &name)
        }
    }
}

fn read(file: &Path) -> Result<String> {
    if file == Path::new("-") {
        let read = host::files::text_of(std::io::stdin(), host::files::MAX_TEXT_BYTES);
        return read.context("reading the standard input");
    }
    host::files::read_text(file)
}

fn done(json: bool, what: &str, name: &str) -> Result<()> {
    write_done(json, what, name, &format!("{what} policy {name}"))
}

fn list(json: bool, policies: Vec<HeldPolicy>) -> Result<()> {
    if json {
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
