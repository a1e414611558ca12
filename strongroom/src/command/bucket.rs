//! `strongroom bucket`: usage, quotas, encryption keys and labels of buckets. Buckets are created and deleted over S3.

use super::quota::{self, QuotaArgs, row};
use super::{bucket_release, relabel, write_json, write_line};
use crate::command::client::admin_client::{AdminClient, percent_encode};
use crate::command::client::cluster::Cluster;
use crate::command::client::label_names::{LabelArg, shown_names};
use crate::command::output::display;
use crate::command::output::json_text::write_json_with_names;
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use types::wire::accounts::User;
use types::wire::metadata::{Bucket, Dataset};
use types::wire::usage::{BucketKeyVersions, BucketUsage, LifecycleUsage, Quota};
use types::{BucketId, BucketName};

#[derive(clap::Args)]
pub(crate) struct Options {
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
    /// Give a bucket another label. If others may read it then, a second operator runs the same within a day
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
        /// Why; needed if others may read the bucket then
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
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

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    let api = cluster.api()?;
    match action {
        Action::Ls => list(&api, &cluster).context("listing the buckets"),
        Action::Stat { name } => {
            stat(&api, &cluster, &name).with_context(|| format!("reading bucket {name}"))
        }
        Action::Quota { name, id, change } => set(&api, &cluster, &name, id, &change)
            .with_context(|| format!("setting the quota of bucket {name}")),
        Action::RotateKey { name, id } => rotate(&api, &cluster, &name, id)
            .with_context(|| format!("replacing the key of bucket {name}")),
        Action::Relabel {
            name,
            label,
            id,
            reason,
        } => find_bucket(&api, &name, id)
            .and_then(|of| relabel::run(&cluster, &of.bucket, &label, reason))
            .with_context(|| format!("changing the label of bucket {name}")),
        Action::Release { name: None, .. } => bucket_release::run(&cluster, all_buckets(&api)?),
        Action::Release {
            name: Some(name),
            id,
            ..
        } => find_bucket(&api, &name, id)
            .with_context(|| format!("finding bucket {name}"))
            .and_then(|of| bucket_release::run(&cluster, vec![of.bucket])),
    }
}

fn list(api: &AdminClient, cluster: &Cluster) -> Result<()> {
    let buckets: Vec<BucketUsage> = api.get("/buckets")?;
    let (owners, names) = (OwnerNames::ask(api), shown_names(api));
    if cluster.json {
        return write_json_with_names(&owners.to_json(&buckets), &names);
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
    } in &buckets
    {
        let [objects, bytes] = quota::usage_text(usage);
        rows.push(vec![
            bucket.name.to_string(),
            bucket.tenant.number(),
            names.text(&bucket.label),
            objects,
            bytes,
            quota::quota_text(quota),
            display::date(bucket.created),
            owners.name(bucket).to_owned(),
            bucket.id.number(),
        ]);
    }
    write_line(&display::table(&rows))?;
    let closed = buckets.iter().filter(|of| of.bucket.owner_only);
    closed
        .map(|of| bucket_release::notice(&of.bucket))
        .try_for_each(|line| write_line(&line))
}

fn stat(api: &AdminClient, cluster: &Cluster, name: &BucketName) -> Result<()> {
    let buckets = buckets_named(api, name)?;
    let (owners, names) = (OwnerNames::ask(api), shown_names(api));
    let versions = |of: &BucketUsage| data_set_versions(api, &of.bucket);
    if cluster.json {
        let mut values = owners.to_json(&buckets);
        for (value, of) in values.iter_mut().zip(&buckets) {
            value["datasets"] = json!(versions(of));
        }
        return write_json_with_names(&values, &names);
    }
    let table = |of: &BucketUsage| {
        let label = names.text(&of.bucket.label);
        let table = table(of, owners.name(&of.bucket), &label);
        let versions = match versions(of) {
            Some(versions) => versions.iter().map(version_text).collect(),
            None => vec!["data set versions are unknown".to_owned()],
        };
        [vec![table], versions].concat().join("\n")
    };
    let tables: Vec<String> = buckets.iter().map(table).collect();
    write_line(&tables.join("\n\n"))
}

/// The data set versions of a bucket. `None`: the gateway does not tell them, like earlier builds.
pub(super) fn data_set_versions(api: &AdminClient, bucket: &Bucket) -> Option<Vec<Dataset>> {
    api.get(&format!("/buckets/{}/datasets", bucket.id.get()))
        .ok()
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

/// The names of users: a bucket has only the id of its owner.
struct OwnerNames(Vec<User>);

impl OwnerNames {
    /// If the server does not list users, ids are shown.
    fn ask(api: &AdminClient) -> Self {
        Self(api.get("/users").unwrap_or_default())
    }

    /// The owner's name, or the id if it is unknown.
    fn name<'a>(&'a self, bucket: &'a Bucket) -> &'a str {
        let owner = self.0.iter().find(|user| user.id == bucket.owner);
        owner.map_or(&bucket.owner, |user| &user.name)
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

fn table(of: &BucketUsage, owner: &str, label: &str) -> String {
    let BucketUsage {
        bucket,
        usage,
        quota,
        key,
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
        row("created", &display::date(bucket.created)),
    ];
    if bucket.owner_only {
        rows.push(row("open to", "its owner alone, since a restore"));
    }
    rows.extend(quota::usage_rows(usage));
    rows.push(row("quota", &quota::quota_text(quota)));
    rows.push(row("key", &key_versions_text(key)));
    if let Some(lifecycle) = lifecycle {
        rows.push(row("lifecycle", &lifecycle_text(lifecycle)));
    }
    display::table(&rows)
}

/// `carried out 2026-01-31T02:00:07Z, 1200 removed, 34.5 GiB deleted`.
fn lifecycle_text(lifecycle: &LifecycleUsage) -> String {
    let finished = match lifecycle.finished {
        Some(finished) => format!("carried out {}", display::date(finished)),
        None => "not carried out yet".to_owned(),
    };
    let (removed, bytes) = (lifecycle.removed, display::size(lifecycle.bytes));
    format!("{finished}, {removed} removed, {bytes} deleted")
}

fn set(
    api: &AdminClient,
    cluster: &Cluster,
    name: &BucketName,
    id: Option<BucketId>,
    change: &QuotaArgs,
) -> Result<()> {
    let bucket = find_bucket(api, name, id)?.bucket.id.get();
    let path = format!("/buckets/{bucket}/quota");
    let quota: Quota = api.put_for_answer(&path, &change.to_change())?;
    if cluster.json {
        return write_json(&quota);
    }
    write_line(&format!(
        "bucket {name}: quota {}",
        quota::quota_text(&quota)
    ))
}

fn rotate(
    api: &AdminClient,
    cluster: &Cluster,
    name: &BucketName,
    id: Option<BucketId>,
) -> Result<()> {
    let of = find_bucket(api, name, id)?;
    let path = format!("/buckets/{}/key", of.bucket.id.get());
    let asked = serde_json::json!({ "from": of.key.present });
    let key: BucketKeyVersions = api.put_for_answer(&path, &asked)?;
    if cluster.json {
        return write_json(&key);
    }
    write_line(&format!("bucket {name}: key {}", key_versions_text(&key)))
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

/// Finds one bucket.
fn find_bucket(api: &AdminClient, name: &BucketName, id: Option<BucketId>) -> Result<BucketUsage> {
    let mut buckets = buckets_named(api, name)?;
    if let Some(id) = id {
        buckets.retain(|of| of.bucket.id == id);
    }
    match (buckets.pop(), buckets.is_empty()) {
        (Some(of), true) => Ok(of),
        (None, _) => bail!(
            "no bucket of that name has that id; `strongroom bucket stat {name}` shows the ids"
        ),
        _ => bail!(
            "buckets at several labels have that name; choose one with --id, as `strongroom bucket stat {name}` shows it"
        ),
    }
}

/// All buckets.
pub(super) fn all_buckets(api: &AdminClient) -> Result<Vec<Bucket>> {
    let buckets: Vec<BucketUsage> = api.get("/buckets").context("listing the buckets")?;
    Ok(buckets.into_iter().map(|of| of.bucket).collect())
}

/// All buckets of a name. Fails if there is none.
fn buckets_named(api: &AdminClient, name: &BucketName) -> Result<Vec<BucketUsage>> {
    let path = format!("/buckets?name={}", percent_encode(name.as_str()));
    let buckets: Vec<BucketUsage> = api.get(&path)?;
    if buckets.is_empty() {
        bail!("there is no bucket of that name; list them with `strongroom bucket ls`");
    }
    Ok(buckets)
}

fn bucket_name(text: &str) -> Result<BucketName, String> {
    BucketName::try_from(text.to_owned()).map_err(|error| error.to_string())
}
