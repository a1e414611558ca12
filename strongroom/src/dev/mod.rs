//! `strongroom dev`: a whole cluster in one process, kept in one folder.
//!
//! ```text
//! DIR/lock            held while it runs
//! DIR/cluster.toml    identity and shape of the cluster, fixed at the first start
//! DIR/root.key        the root of every key
//! DIR/credentials     the first access key, of user root
//! DIR/ca.pem, tls/    the cluster's authority
//! DIR/profile.toml    the profile that commands read
//! DIR/metadata-0/ …   each metadata server's keys, log, snapshots, cache
//! DIR/metadata.toml   addresses of three metadata servers, if --metadata-listen set them
//! DIR/metadata.begun  three metadata servers have run: none of their logs may be missing
//! DIR/disks.toml      which disk is in which folder
//! DIR/disk-0/ …       stamp, volumes
//! DIR/gateway.events  events that wait for webhooks
//! ```
//!
//! It prints its endpoints and `ready`, and runs until SIGINT or SIGTERM. Then it drains and stops. A second signal
//! stops it at once, which loses nothing that was acknowledged.

pub(crate) mod authority;
mod bootstrap;
mod cluster;
mod metadata_files;
mod metadata_servers;
pub(crate) mod root_user;
pub(crate) mod settings;

use crate::certificates::s3_certificate::CertificateFiles;
use crate::dev::cluster::{DevCluster, DevConfig};
use crate::listen_address::parse_listen_address;
use crate::shutdown_signal::ShutdownSignal;
use crate::stdout::write_endpoints;
use anyhow::{Context, Result, bail};
use clap::builder::RangedU64ValueParser;
use gateway::{IdentityProvider, SharingConfig};
use std::net::SocketAddr;
use std::path::PathBuf;
use types::size::MIB;
use types::{ByteCount, Profile};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The data folder
    #[arg(
        long,
        value_name = "DIR",
        env = "STRONGROOM_DATA",
        default_value = "strongroom-data"
    )]
    data: PathBuf,
    /// Address of S3 over http; port 0 picks a free one
    #[arg(
        long,
        value_name = "ADDRESS",
        env = "STRONGROOM_S3",
        default_value = "127.0.0.1:9000",
        value_parser = parse_listen_address
    )]
    s3: SocketAddr,
    /// Address of S3 over https
    #[arg(
        long,
        value_name = "ADDRESS",
        env = "STRONGROOM_S3_TLS",
        default_value = "127.0.0.1:9443",
        value_parser = parse_listen_address
    )]
    s3_tls: SocketAddr,
    /// The certificate chain of S3 over https, in PEM; read again when it changes [default: one of the cluster's own
    /// authority]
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
    /// A domain below which BUCKET.NAME names a bucket; can be repeated
    #[arg(
        long,
        value_name = "NAME",
        env = "STRONGROOM_S3_DOMAIN",
        value_delimiter = ','
    )]
    s3_domain: Vec<String>,
    /// The region that requests must be signed for, and that buckets are in [default: whichever a client names]
    #[arg(long, value_name = "NAME", env = "STRONGROOM_S3_REGION")]
    s3_region: Option<String>,
    /// Accept requests, presigned URLs and forms that are signed with Signature Version 2
    #[arg(long, env = "STRONGROOM_S3_SIGNATURE_V2")]
    s3_signature_v2: bool,
    /// Accept uploads by form that are signed with Signature Version 2
    #[arg(long, env = "STRONGROOM_S3_SIGNATURE_V2_FORMS")]
    s3_signature_v2_forms: bool,
    /// An identity provider (OpenID Connect) whose tokens may assume roles, and where its keys are: a file, or an address
    /// that begins with https://; can be repeated
    #[arg(
        long,
        value_name = "ISSUER=KEYS",
        env = "STRONGROOM_IDENTITY_PROVIDER",
        value_delimiter = ','
    )]
    identity_provider: Vec<IdentityProvider>,
    /// Let users share buckets with everybody, also without a signature
    #[arg(long, env = "STRONGROOM_PUBLIC_BUCKETS")]
    public_buckets: bool,
    /// Let access control lists count in new buckets, as on S3 before 2023
    #[arg(long, env = "STRONGROOM_S3_ACLS")]
    s3_acls: bool,
    /// A webhook that buckets can choose for their event notifications; can be repeated
    #[arg(long, value_name = "NAME=ADDRESS", env = "STRONGROOM_WEBHOOK")]
    webhook: Vec<String>,
    /// The label of a webhook, such as "indexer=level 2"; can be repeated [default: level 0]
    #[arg(long, value_name = "NAME=LABEL", env = "STRONGROOM_WEBHOOK_LABEL")]
    webhook_label: Vec<String>,
    /// Address of the operator's API, over mutual TLS
    #[arg(
        long,
        value_name = "ADDRESS",
        env = "STRONGROOM_ADMIN",
        default_value = "127.0.0.1:9001",
        value_parser = parse_listen_address
    )]
    admin: SocketAddr,
    /// Number of disks, each a folder; fixed at the first start. 0: disks and S3 are in processes of their own
    /// [default: 6]
    #[arg(long, value_name = "N", env = "STRONGROOM_DISKS", value_parser = RangedU64ValueParser::<u16>::new().range(0..=1000))]
    disks: Option<u16>,
    /// How objects are coded, k+m; fixed at the first start [default: 4+2, or what fits fewer disks]
    #[arg(long, value_name = "K+M", env = "STRONGROOM_PROFILE")]
    profile: Option<Profile>,
    /// Number of metadata servers, 1 or 3; fixed at the first start [default: 1]
    #[arg(long, value_name = "N", env = "STRONGROOM_METADATA", value_parser = one_or_three)]
    metadata: Option<u16>,
    /// Address of the first of three metadata servers; each further one has the next port. Other processes find them in
    /// DIR/metadata.toml [default: free ports]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_METADATA_LISTEN", value_parser = parse_listen_address)]
    metadata_listen: Option<SocketAddr>,
    /// Memory for data that clients read again, in MiB
    #[arg(
        long,
        value_name = "MIB",
        env = "STRONGROOM_READ_CACHE_MIB",
        default_value_t = 0,
        value_parser = RangedU64ValueParser::<u64>::new().range(0..=1 << 30)
    )]
    read_cache_mib: u64,
}

fn one_or_three(text: &str) -> Result<u16, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        _ => Err("1 or 3".to_owned()),
    }
}

/// Runs the cluster to its end.
pub(crate) fn run(options: Options) -> Result<()> {
    crate::role::run_server("dev", serve(options))
}

async fn serve(options: Options) -> Result<()> {
    // First, so that a signal during the start is not lost.
    let mut stop = ShutdownSignal::new()?;
    let certificate = options.s3_cert.zip(options.s3_key);
    let config = DevConfig {
        data: options.data,
        certificate: certificate.map(|(certificate, key)| CertificateFiles { certificate, key }),
        domains: options.s3_domain,
        region: options.s3_region,
        signature_v2: options.s3_signature_v2,
        signature_v2_forms: options.s3_signature_v2_forms,
        identity_providers: options.identity_provider,
        sharing: SharingConfig {
            public_buckets: options.public_buckets,
            acls: options.s3_acls,
        },
        webhooks: options.webhook,
        webhook_labels: options.webhook_label,
        s3: options.s3,
        s3_tls: options.s3_tls,
        admin: options.admin,
        disks: options.disks,
        profile: options.profile,
        metadata: options.metadata,
        metadata_listen: options.metadata_listen,
        read_cache: ByteCount::new(options.read_cache_mib * MIB),
    };
    let cluster = tokio::select! {
        started = DevCluster::start(config) => started.context("starting the cluster")?,
        () = stop.received() => return Ok(()),
    };
    write_endpoints(&cluster.endpoints())?;

    tokio::select! {
        () = stop.received() => {}
        why = cluster.failed() => bail!("the metadata server has stopped: {why}"),
    }
    stop.wait_for(cluster.stop()).await;
    Ok(())
}
