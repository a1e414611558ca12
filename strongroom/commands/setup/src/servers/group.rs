//! `strongroom group` and `strongroom node`: the first steps of a cluster of processes.

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use gateway::{AddedNode, GroupCount};
use host::stdout::write_line;
use messages::AdminService;
use types::Profile;
use types::profile::DiskClass;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Lay out the groups over all admitted disks, once for each class; later disks get their share by themselves
    Create {
        /// How they are coded [default: the profile of `init`, or the closest one that fits the servers]
        #[arg(long, value_name = "K+M")]
        profile: Option<Profile>,
        /// The disks for that profile
        #[arg(long, value_name = "flash|spinning", requires = "profile", default_value_t = DiskClass::Flash)]
        class: DiskClass,
    },
}

#[derive(clap::Args)]
pub struct NodeOptions {
    #[command(subcommand)]
    action: NodeAction,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum NodeAction {
    /// Allocate an id for a new server; no id is used twice
    Add,
}

pub fn run(options: Options) -> Result<()> {
    match options.action {
        Action::Create { profile, class } => {
            let profile = profile.map(|profile| profile.on(class));
            let created =
                create_groups(&options.cluster, profile).context("laying out the groups")?;
            if options.cluster.json {
                return write_json(&created);
            }
            write_line(&format!("{} groups", created.groups))
        }
    }
}

fn create_groups(cluster: &Cluster, profile: Option<Profile>) -> Result<GroupCount> {
    let groups =
        cluster.ask(async |servers: &RemoteMetadata| Ok(servers.create_groups(profile).await?))?;
    Ok(GroupCount {
        groups: usize::try_from(groups)?,
    })
}

pub fn run_node(options: NodeOptions) -> Result<()> {
    match options.action {
        NodeAction::Add => {
            let server = options.cluster.first_listed(Ok)?;
            let added: AddedNode = server.post("/nodes", &()).context("asking for an id")?;
            if options.cluster.json {
                return write_json(&added);
            }
            write_line(&added.node.number())
        }
    }
}
