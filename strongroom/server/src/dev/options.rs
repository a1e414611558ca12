//! The flags of `strongroom dev`: those of the three roles, with defaults for one host, and a few of its own.

use crate::role::gateway::GatewayArgs;
use crate::role::metadata_args::MetadataArgs;
use crate::role::storage_part::UpkeepArgs;
use clap::builder::RangedU64ValueParser;

/// The flags that `-h` shows. `--help` shows all.
const FIRST_FLAGS: [&str; 7] = [
    "trial", "data", "disks", "profile", "metadata", "s3", "s3_tls",
];

#[derive(clap::Args)]
#[command(
    mut_arg("data", |flag| flag.help("The data folder").default_value("strongroom-data")),
    mut_arg("s3", |flag| flag.help("Address of S3 over http; port 0 picks a free one").default_value("127.0.0.1:9000")),
    mut_arg("s3_tls", |flag| flag.help("Address of S3 over https").default_value("127.0.0.1:9443")),
    mut_arg("s3_cert", |flag| flag.requires("s3_key")),
    mut_arg("s3_key", |flag| flag.requires("s3_cert")),
    mut_arg("admin", |flag| flag.help("Address of the operator's API, over mutual TLS").default_value("127.0.0.1:9001")),
    mut_arg("read_cache_mib", |flag| flag.help("Memory for data that clients read again, in MiB").default_value("0")),
    mut_arg("audit", |flag| flag.num_args(0..=1).default_missing_value("true")),
    mut_arg("profile", |flag| {
        flag.help("How objects are coded; fixed at the first start [default: 4+2, or what fits fewer disks]")
    }),
    mut_arg("listen", |flag| {
        flag.long("metadata-listen").env("STRONGROOM_METADATA_LISTEN").help(
            "Address of the first metadata server; each further one has the next port. Other processes find them in \
             DIR/metadata.toml [default: free ports]",
        )
    }),
    mut_args(|flag| {
        let is_first = FIRST_FLAGS.contains(&flag.get_id().as_str());
        flag.hide_short_help(!is_first)
    })
)]
pub struct Options {
    /// Make a cluster that is only for trying: a second operator, and a destruction that ends within a minute; fixed at
    /// the first start
    #[arg(long, env = "STRONGROOM_TRIAL")]
    pub(super) trial: bool,
    /// Number of disks, each a folder, 2 to 1000; fixed at the first start. 0: disks and S3 are in processes of their own
    /// [default: 6]
    #[arg(long, value_name = "N", env = "STRONGROOM_DISKS", value_parser = RangedU64ValueParser::<u16>::new().range(0..=1000))]
    pub(super) disks: Option<u16>,
    /// Number of metadata servers, 1 or 3; fixed at the first start [default: 1]
    #[arg(long, value_name = "N", env = "STRONGROOM_METADATA", value_parser = one_or_three)]
    pub(super) metadata: Option<u16>,
    /// A webhook that buckets can choose for their event notifications; can be repeated
    #[arg(long, value_name = "NAME=ADDRESS", env = "STRONGROOM_WEBHOOK")]
    pub(super) webhook: Vec<String>,
    /// The label of a webhook, such as "indexer=level 2"; can be repeated [default: level 0]
    #[arg(long, value_name = "NAME=LABEL", env = "STRONGROOM_WEBHOOK_LABEL")]
    pub(super) webhook_label: Vec<String>,
    #[command(flatten)]
    pub(super) keys: MetadataArgs,
    #[command(flatten, next_help_heading = "Gateway")]
    pub(super) gateway: GatewayArgs,
    #[command(flatten, next_help_heading = "Disks")]
    pub(super) upkeep: UpkeepArgs,
}

fn one_or_three(text: &str) -> Result<u16, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        _ => Err("1 or 3".to_owned()),
    }
}
