//! `strongroom init`: makes a new cluster with its first metadata server.
//!
//! It makes the cluster's id, authority and keys, initialises Raft with this one server, and ends. The authority's key
//! and the ring key are only in the server's `slot`, encrypted under its root key. The recovery key is written
//! before the cluster gets its public half, so the cluster never depends on a key that nobody has.

use super::first_server::{self, FirstServer};
use crate::keys::recovery_key::{self, is_stream};
use anyhow::{Context, Result, ensure};
use ca::Authority;
use host::server_folder::ServerFolder;
use host::stdout::write_line;
use messages::admin::ServerSettings;
use metadata::server_secrets::{AuthorityKey, ServerSecrets};
use root_key::write_server_secrets;
use seal::recovery::RecoveryKey;
use server::role::metadata::{RunningMetadataServer, SharedProcess};
use server::role::metadata_args::MetadataArgs;
use server::role::metadata_settings::MetadataSettings;
use server::role::random_cluster_id;
use std::fs;
use std::path::{Path, PathBuf};
use types::{NodeId, Profile};

/// The first id that the metadata issues.
const FIRST_NODE: NodeId = NodeId::new(1);

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    first: first_server::Options,
    /// A new file for the recovery key, outside the server's folder; `-` prints the key
    #[arg(
        long,
        value_name = "FILE",
        required_unless_present = "recovery_key_later"
    )]
    recovery_key: Option<PathBuf>,
    /// Leave that to `strongroom recovery new-key`, so that the key is never on this machine. `deploy` does so
    #[arg(long, conflicts_with = "recovery_key")]
    recovery_key_later: bool,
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
    let (recovery_key, file) = (RecoveryKey::random(), options.recovery_key.as_deref());
    if let Some(file) = file {
        ensure_outside(file, &home)?;
        let fingerprint = ca::fingerprint(authority.certificate());
        recovery_key::write(file, &recovery_key, Some(&fingerprint))?;
    }
    let made = make_server(&options, &first, file.map(|_| &recovery_key)).await;
    if let (Err(_), Some(file)) = (&made, file.filter(|file| !is_stream(file))) {
        // It opens nothing, and would stop the next attempt.
        drop(fs::remove_file(file));
    }
    let mut lines = Vec::from(first.write_operator_files(MetadataArgs::from_settings(made?))?);
    lines.push(match file {
        Some(_) => format!(
            "keep     recovery key {} away from this machine. With the data disks, it restores the cluster and opens all data",
            recovery_key.id()
        ),
        None => "then     strongroom recovery new-key, where the operator works".to_owned(),
    });
    if file.is_some_and(is_stream) {
        // Standard output has the key alone.
        eprintln!("{}", lines.join("\n"));
        return Ok(());
    }
    write_line(&lines.join("\n"))
}

fn ensure_outside(file: &Path, home: &ServerFolder) -> Result<()> {
    if is_stream(file) {
        return Ok(());
    }
    let path = std::path::absolute(file)?;
    let folder = fs::canonicalize(path.parent().unwrap_or(&path));
    let folder = folder.with_context(|| format!("finding the folder of {}", file.display()))?;
    ensure!(
        !folder.starts_with(fs::canonicalize(home.folder())?),
        "{} is in the server's folder, and would be lost with it: name another place with --recovery-key",
        file.display()
    );
    Ok(())
}

/// Writes the server's keys and its log.
async fn make_server(
    options: &Options,
    first: &FirstServer<'_>,
    recovery_key: Option<&RecoveryKey>,
) -> Result<ServerSettings> {
    let key = first.write_server_certificate()?;
    let secrets = ServerSecrets {
        authority: Some(AuthorityKey::new(first.authority.key())),
        ..ServerSecrets::random()
    };
    write_server_secrets(first.home, &first.identity(), secrets)?;
    let settings = ServerSettings {
        profile: options.profile,
        abandoned_after_seconds: options.abandoned_after_seconds,
        reclaim_after_seconds: options.reclaim_after_seconds,
    };
    initialize_raft(
        first.home.folder(),
        &options.first,
        settings,
        &key,
        recovery_key,
    )
    .await?;
    Ok(settings)
}

/// Initialises Raft with this one server, and stops it again.
async fn initialize_raft(
    folder: &Path,
    first: &first_server::Options,
    settings: ServerSettings,
    key: &[u8],
    recovery_key: Option<&RecoveryKey>,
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
    if let Some(key) = recovery_key {
        registrar.confirm_first_key(key.public().clone()).await?;
    }
    running.write_begun_marker()?;
    running.stop().await;
    Ok(())
}
