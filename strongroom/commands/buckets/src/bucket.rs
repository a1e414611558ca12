//! `strongroom bucket`: usage, quotas, disks, encryption keys and labels of buckets. Buckets are created and deleted over S3.

use super::{bucket_release, relabel};
use anyhow::{Context, Result};
use cli::arguments::names::bucket_name;
use cli::arguments::quota::{self, QuotaArgs, row};
use cli::client::buckets::{all_buckets, buckets_named, find_bucket};
use cli::client::cluster::Cluster;
use cli::client::label_names::{LabelArg, names_at};
use cli::output::display;
use cli::output::json_text::{to_json, write_done, write_json};
use client::RemoteMetadata;
use host::duration::{exact_duration, parse_duration};
use host::stdout::{write_exact, write_line};
use messages::Sites;
use messages::accounts::Selection;
use messages::metadata::{Bucket, BucketTransfers, Dataset};
use messages::recoding::BucketSpace;
use messages::usage::{
    BucketKeyVersions, BucketUsage, LifecycleUsage, QuotaHolder, ResealProgress,
};
use messages::{AccountService, AdminService, MetadataService, Recodings, UsageService};
use serde_json::{Value, json};
use types::profile::{Cut, DiskClass};
use types::{BucketId, BucketName, LabelCatalogue};

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// List all buckets
    Ls,
    /// Show the usage of a bucket in detail
    Stat {
        /// The name; buckets at different labels can have the same one
        #[arg(value_parser = bucket_name)]
        name: BucketName,
    },
    /// Limit the size of a bucket. Limits that are not named stay, and so does existing data
    Quota {
        /// The name
        #[arg(value_parser = bucket_name)]
        name: BucketName,
        /// The id, as `bucket stat` shows it, if buckets at several labels have this name
        #[arg(long)]
        id: Option<BucketId>,
        #[command(flatten)]
        change: QuotaArgs,
    },
    /// Put a bucket's new objects on flash or on spinning disks. Objects with a storage class other than STANDARD stay
    /// where that says
    Class {
        /// The name
        #[arg(value_parser = bucket_name)]
        name: BucketName,
        /// The kind of disk
        #[arg(value_name = "flash|spinning")]
        class: DiskClass,
        /// Move its existing objects too, in the background
        #[arg(long = "move")]
        moves: bool,
        /// The id, as `bucket stat` shows it, if buckets at several labels have this name
        #[arg(long)]
        id: Option<BucketId>,
    },
    /// Give a bucket a new encryption key. Its data stays readable. The old key is destroyed when nothing uses it any
    /// more, after six hours at the earliest
    RotateKey {
        /// The name
        #[arg(value_parser = bucket_name)]
        name: BucketName,
        /// The id, as `bucket stat` shows it, if buckets at several labels have this name
        #[arg(long)]
        id: Option<BucketId>,
    },
    /// Give a bucket another label. If more people may then read it, a second operator must run the same command within a day
    Relabel {
        /// The name
        #[arg(value_parser = bucket_name)]
        name: BucketName,
        /// The new label, such as "SECRET//CRYPTO REL DEU" or "level 2 compartments 3"
        #[arg(value_name = "LABEL")]
        label: LabelArg,
        /// The id, as `bucket stat` shows it, if buckets at several labels have this name
        #[arg(long)]
        id: Option<BucketId>,
        /// The reason; required if more people may then read the bucket
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
    /// Let imports into a bucket keep the dates and ETags that its objects have at another store
    CarryOver {
        /// The name
        #[arg(value_parser = bucket_name)]
        name: BucketName,
        /// For how long from now, such as 30d; 0d ends it
        #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
        for_ms: u64,
        /// The id, as `bucket stat` shows it, if buckets at several labels have this name
        #[arg(long)]
        id: Option<BucketId>,
    },
    /// Let others use a bucket again that a restore has left open to its owner alone
    Release {
        /// The name
        #[arg(value_parser = bucket_name, required_unless_present = "all")]
        name: Option<BucketName>,
        /// The id, as `bucket stat` shows it, if buckets at several labels have this name
        #[arg(long)]
        id: Option<BucketId>,
        /// Release all such buckets
        #[arg(long, conflicts_with_all = ["name", "id"])]
        all: bool,
    },
}

pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    cluster.ask(async |servers: &RemoteMetadata| act(servers, cluster.json, action).await)
}

async fn act(servers: &RemoteMetadata, json: bool, action: Action) -> Result<()> {
    match action {
        Action::Ls => show_all(json, &list(servers).await?),
        Action::Stat { name } => show_details(json, &stat(servers, &name).await?),
        Action::Quota { name, id, change } => {
            let bucket = QuotaHolder::Bucket(find_bucket(servers, &name, id).await?.bucket.id);
            let quota = servers.set_quota(bucket, change.to_change()).await;
            let quota = quota.with_context(|| format!("setting the quota of bucket {name}"))?;
            quota::write_quota(json, &format!("bucket {name}"), &quota)
        }
        Action::CarryOver { name, for_ms, id } => {
            let bucket = find_bucket(servers, &name, id).await?.bucket.id;
            let allowed = servers.allow_carry_over(bucket, for_ms).await;
            allowed.with_context(|| format!("setting what imports into {name} keep"))?;
            let text = match for_ms {
                0 => format!("bucket {name}: new objects get their own dates and ETags"),
                _ => format!(
                    "bucket {name}: for {}, whoever may write to it may set the dates and ETags of new objects",
                    exact_duration(for_ms)
                ),
            };
            write_done(json, "carry_over", name.as_str(), &text)
        }
        Action::Class {
            name,
            class,
            moves,
            id,
        } => {
            let bucket = find_bucket(servers, &name, id).await?.bucket.id;
            let profile = servers.set_bucket_class(bucket, class, moves).await;
            let profile =
                profile.with_context(|| format!("changing the disks of bucket {name}"))?;
            let existing = match moves {
                true => "Existing objects follow; `strongroom recode status` shows how far",
                false => "Existing objects stay where they are, unless you add --move",
            };
            match json {
                true => write_json(&json!({ "id": bucket, "profile": profile, "moves": moves })),
                false => write_line(&format!(
                    "bucket {name}: new objects go to {class} disks, at {profile}. {existing}"
                )),
            }
        }
        Action::RotateKey { name, id } => {
            let of = find_bucket(servers, &name, id).await?;
            let key = servers.rotate_key(of.bucket.id, of.key.present).await;
            let key = key.with_context(|| format!("replacing the key of bucket {name}"))?;
            match json {
                true => write_json(&key),
                false => write_line(&format!("bucket {name}: key {}", key_versions_text(&key))),
            }
        }
        Action::Relabel {
            name,
            label,
            id,
            reason,
        } => {
            let bucket = find_bucket(servers, &name, id).await?.bucket;
            let relabelled = relabel::run(servers, json, &bucket, &label, reason).await;
            relabelled.with_context(|| format!("changing the label of bucket {name}"))
        }
        Action::Release { name, id, .. } => {
            let buckets = match name {
                Some(name) => vec![find_bucket(servers, &name, id).await?.bucket],
                None => all_buckets(servers).await?,
            };
            bucket_release::run(servers, json, buckets).await
        }
    }
}

/// Buckets with their usage.
pub struct BucketReport {
    buckets: Vec<BucketUsage>,
    /// For each bucket. Empty in a list of all buckets.
    details: Vec<BucketDetails>,
    owners: OwnerNames,
    names: LabelCatalogue,
}

struct BucketDetails {
    versions: Vec<Dataset>,
    transfers: BucketTransfers,
    space: BucketSpace,
}

impl BucketReport {
    async fn of(servers: &RemoteMetadata, buckets: Vec<BucketUsage>) -> Result<Self> {
        Ok(Self {
            owners: OwnerNames::ask(servers, &buckets).await?,
            names: names_at(servers).await?,
            details: Vec::new(),
            buckets,
        })
    }

    pub fn to_json(&self) -> Result<String> {
        let mut values = self.owners.to_json(&self.buckets);
        for (value, details) in values.iter_mut().zip(&self.details) {
            value["datasets"] = details.versions.iter().map(version_json).collect();
            value["transfers"] = transfers_json(&details.transfers);
            value["space"] = json!(details.space);
        }
        to_json(&values, &self.names)
    }
}

pub async fn list(servers: &RemoteMetadata) -> Result<BucketReport> {
    let listed = async { BucketReport::of(servers, servers.bucket_usages(None).await?).await };
    listed.await.context("listing the buckets")
}

/// All buckets of this name, in detail.
pub async fn stat(servers: &RemoteMetadata, name: &BucketName) -> Result<BucketReport> {
    let read = async {
        let mut report = BucketReport::of(servers, buckets_named(servers, name).await?).await?;
        for of in &report.buckets {
            report.details.push(BucketDetails {
                versions: servers.datasets(of.bucket.id).await?,
                transfers: servers.bucket_transfers(of.bucket.id).await?,
                space: servers.bucket_space(of.bucket.id).await?,
            });
        }
        anyhow::Ok(report)
    };
    read.await.with_context(|| format!("reading bucket {name}"))
}

fn show_all(json: bool, report: &BucketReport) -> Result<()> {
    if json {
        return write_exact(&report.to_json()?);
    }
    let heading = [
        "BUCKET", "TENANT", "LABEL", "OBJECTS", "BYTES", "QUOTA", "CREATED", "OWNER", "ID",
    ];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    for BucketUsage {
        bucket,
        usage,
        quota,
        ..
    } in &report.buckets
    {
        let [objects, bytes] = quota::usage_text(usage);
        rows.push(vec![
            bucket.name.to_string(),
            bucket.tenant.number(),
            report.names.text(&bucket.label),
            objects,
            bytes,
            quota::quota_text(quota),
            display::date(bucket.created),
            report.owners.name(bucket).to_owned(),
            bucket.id.number(),
        ]);
    }
    write_line(&display::table(&rows))?;
    let closed = report.buckets.iter().filter(|of| of.bucket.owner_only);
    closed
        .map(|of| bucket_release::notice(&of.bucket))
        .try_for_each(|line| write_line(&line))
}

fn show_details(json: bool, report: &BucketReport) -> Result<()> {
    if json {
        return write_exact(&report.to_json()?);
    }
    let mut tables = Vec::new();
    for (of, details) in report.buckets.iter().zip(&report.details) {
        let owner = report.owners.name(&of.bucket);
        let label = report.names.text(&of.bucket.label);
        let mut lines = vec![table(of, owner, &label, details.space)];
        lines.extend(details.versions.iter().map(version_text));
        tables.push(lines.join("\n"));
    }
    write_line(&tables.join("\n\n"))
}

fn version_json(version: &Dataset) -> Value {
    let mut value = json!(version);
    value["identity"] = version.shown_identity().to_string().into();
    value
}

/// Where a bucket's versions were sent, and what other sites lack of it.
fn transfers_json(transfers: &BucketTransfers) -> Value {
    let exports = transfers.exports.iter().map(|it| {
        json!({ "number": it.number, "site": it.site, "version": it.version, "exported": it.exported, "confirmed": it.confirmed })
    });
    let lags = transfers
        .replications
        .iter()
        .map(|it| json!({ "site": it.site, "lag_seconds": it.seconds, "lag_bytes": it.bytes, "lacks_more": it.lacks_more }));
    json!({
        "exports": exports.collect::<Vec<_>>(),
        "replications": lags.collect::<Vec<_>>(),
        "mirror": transfers.mirror.as_ref().map(|it| json!({ "site": it.site })),
    })
}

/// `corpus--v3, 2026-01-31 02:00 UTC, keeps 34.5 GiB`.
fn version_text(version: &Dataset) -> String {
    let (made, kept) = (
        display::date(version.created),
        display::size(version.own.bytes),
    );
    format!(
        "data set version {}, made {made}, keeps {kept}",
        version.name
    )
}

/// The names of users and roles by their ids: a bucket has only the id of its owner.
struct OwnerNames(std::collections::HashMap<String, String>);

impl OwnerNames {
    async fn ask(servers: &RemoteMetadata, buckets: &[BucketUsage]) -> Result<Self> {
        let owners = buckets.iter().map(|of| of.bucket.owner.clone());
        let owners = Some(Selection::WithIds(owners.collect()));
        let users = servers.users(owners.clone()).await?;
        let users = users.into_iter().map(|it| (it.id, it.name));
        let roles = servers.roles(None, owners).await?.into_iter();
        Ok(Self(
            users
                .chain(roles.map(|it| (it.id, format!("role/{}", it.name))))
                .collect(),
        ))
    }

    /// The owner's name, or the id if it is unknown.
    fn name<'a>(&'a self, bucket: &'a Bucket) -> &'a str {
        self.0.get(&bucket.owner).unwrap_or(&bucket.owner)
    }

    /// The buckets for programs.
    fn to_json(&self, buckets: &[BucketUsage]) -> Vec<Value> {
        let values = buckets.iter().map(|of| {
            let mut value = quota::with_usage(json!(of), &of.usage, &of.quota);
            value["bucket"]["owner_text"] = self.name(&of.bucket).into();
            value
        });
        values.collect()
    }
}

fn table(of: &BucketUsage, owner: &str, label: &str, space: BucketSpace) -> String {
    let BucketUsage {
        bucket,
        usage,
        quota,
        key,
        resealing,
        lifecycle,
    } = of;
    let mut rows = vec![
        row("bucket", bucket.name.as_str()),
        row("id", &bucket.id.number()),
        row("tenant", &bucket.tenant.number()),
        row("owner", owner),
        row("owner id", &bucket.owner),
        row("label", label),
        row("profile", &bucket.profile.to_string()),
        row("disks", &bucket.profile.class().to_string()),
        row("created", &display::date(bucket.created)),
    ];
    if bucket.owner_only {
        rows.push(row("open to", "its owner alone, since a restore"));
    }
    if bucket.profile.cut() == Cut::Even {
        rows.push(row("cut", "even"));
    }
    rows.extend(quota::usage_rows(usage));
    if space.counted.blobs > 0 {
        rows.push(row("overhead", &overhead_text(space)));
    }
    rows.push(row("quota", &quota::quota_text(quota)));
    rows.push(row("key", &key_versions_text(key)));
    if let Some(progress) = resealing {
        rows.push(row("new key", &resealing_text(progress)));
    }
    if let Some(lifecycle) = lifecycle {
        rows.push(row("lifecycle", &lifecycle_text(lifecycle)));
    }
    display::table(&rows)
}

/// `2.31 times: 1.0 GiB take 2.3 GiB on disks`.
fn overhead_text(space: BucketSpace) -> String {
    let (bytes, stored) = (space.counted.bytes.get(), space.stored.get());
    let (times, part) = (
        stored as f64 / bytes as f64,
        if space.is_complete { "" } else { "the first " },
    );
    format!(
        "{times:.2} times: {part}{} take {} on disks",
        display::size(bytes),
        display::size(stored)
    )
}

/// `carried out 2026-01-31T02:00:07Z, 1200 removed, 34.5 GiB deleted`.
fn lifecycle_text(lifecycle: &LifecycleUsage) -> String {
    let finished = match lifecycle.finished {
        Some(finished) => format!("carried out {}", display::date(finished)),
        None => "not carried out yet".to_owned(),
    };
    let (removed, bytes) = (lifecycle.removed, display::size(lifecycle.bytes));
    let under_way = |walk| format!("; under way: {walk}");
    let under_way = lifecycle.walk.map_or_else(String::new, under_way);
    format!("{finished}, {removed} removed, {bytes} deleted{under_way}")
}

/// `pass 1 over its rows: 41 %, 2 h 5 min left`.
fn resealing_text(ResealProgress { pass, walk }: &ResealProgress) -> String {
    format!("pass {pass} over its rows: {walk}")
}

/// The present version and older ones that are still needed: `2 (1 is still in use)`.
fn key_versions_text(key: &BucketKeyVersions) -> String {
    let BucketKeyVersions { present, older } = key;
    if older.is_empty() {
        return present.to_string();
    }
    let older: Vec<String> = older.iter().map(u32::to_string).collect();
    let older = older.join(", ");
    match older.contains(',') {
        true => format!("{present} ({older} are still in use)"),
        false => format!("{present} ({older} is still in use)"),
    }
}
