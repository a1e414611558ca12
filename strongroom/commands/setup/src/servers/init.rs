//! `strongroom init`: makes a new cluster with its first metadata server.
//!
//! It makes the cluster's id, authority and keys, initialises Raft with this one server, and ends. The authority's key
//! and the ring key are only in the server's `slot`, encrypted under its root key.

use super::first_server::{self, FirstServer};
use anyhow::{Result, ensure};
use ca::Authority;
use messages::admin::ServerSettings;
use metadata::server_secrets::{AuthorityKey, ServerSecrets};
use root_key::write_server_secrets;
use server::role::metadata::{RunningMetadataServer, SharedProcess};
use server::role::metadata_args::MetadataArgs;
use server::role::metadata_settings::MetadataSettings;
use server::role::random_cluster_id;
use std::path::Path;
use types::{NodeId, Profile};

/// The first id that the metadata issues.
const FIRST_NODE: NodeId = NodeId::new(1);

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    first: first_server::Options,
    /// How new buckets are coded; `group create` takes the closest profile that fits the servers
    #[arg(
        long,
        value_name = "K+M",
        env = "STRONGROOM_PROFILE",
        default_value = "4+2"
    )]
    profile: Profile,
    /// Seconds after which unfinished multipart uploads expire, while the cluster runs
    #[arg(long, value_name = "SECONDS", default_value_t = 7 * 24 * 3600)]
    abandoned_after_seconds: u64,
    /// Seconds after which deleted data leaves the disks, while the cluster runs
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    reclaim_after_seconds: u64,
}

pub fn run(options: Options) -> Result<()> {
    host::runtime::block_on(init(options))
}

async fn init(options: Options) -> Result<()> {
    let home = options.first.home()?;
    let made = Authority::generate()?;
    let authority = Authority::load(&made)?;
    let first = FirstServer {
        options: &options.first,
        home: &home,
        authority: &authority,
        ca: &made.certificate_pem,
        cluster: random_cluster_id()?,
        node: FIRST_NODE,
    };
    let key = first.write_server_certificate()?;
    let secrets = ServerSecrets {
        authority: Some(AuthorityKey::new(authority.key())),
        ..ServerSecrets::random()
    };
    write_server_secrets(&home, &first.identity(), secrets)?;

    let settings = ServerSettings {
        profile: options.profile,
        abandoned_after_seconds: options.abandoned_after_seconds,
        reclaim_after_seconds: options.reclaim_after_seconds,
    };
    initialize_raft(home.folder(), &options.first, settings, &key).await?;
    first.write_operator_files(MetadataArgs::from_settings(settings))
}

/// Initialises Raft with this one server, and stops it again.
async fn initialize_raft(
    folder: &Path,
    first: &first_server::Options,
    settings: ServerSettings,
    key: &[u8],
) -> Result<()> {
    let keys = MetadataArgs {
        data: Some(folder.to_owned()),
        listen: Some(first.listen.clone()),
        admin: Some(first.admin.clone()),
        ..MetadataArgs::from_settings(settings)
    };
    let config = MetadataSettings::read(None, keys)?;
    let running = RunningMetadataServer::open(&config, SharedProcess::default()).await?;
    let replica = &running.replica;
    replica.begin_alone(first.address()).await?;
    replica.node().leader().await?;
    let registrar = replica.registrar();
    let node = registrar
        .note_first(key, first.address().to_string())
        .await?;
    ensure!(node == FIRST_NODE, "the first server's id is {node}");
    registrar.keep_copy_on_disks().await?;
    running.write_begun_marker()?;
    running.stop().await;
    Ok(())
}
