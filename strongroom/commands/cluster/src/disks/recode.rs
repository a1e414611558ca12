//! `strongroom recode`: gives stored objects another coding, or moves them to another class of disks.

use anyhow::{Context, Result, ensure};
use cli::arguments::names::bucket_name;
use cli::client::buckets::{all_buckets, buckets_among, find_bucket};
use cli::client::cluster::Cluster;
use cli::output::display::{date, size, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use cluster_status::recoding;
use host::stdout::write_line;
use messages::Recodings;
use messages::recoding::{RecodeGoal, Recoding, RecodingStatus};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use types::profile::{Cut, DiskClass};
use types::server_names::ServerNames;
use types::{BucketId, BucketName, Profile};

/// Between two looks at a recoding that is waited for.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Recode the objects of a bucket, or of all buckets, in the background; new uploads get the new coding at once
    Start {
        #[command(flatten)]
        buckets: Buckets,
        #[command(flatten)]
        goal: Goal,
        /// Wait until every object is recoded; fail if some cannot be
        #[arg(long)]
        wait: bool,
    },
    /// Show the bytes left, the rate and the time left, and which old shards are kept for backups
    Status,
    /// Stop a recoding; what is recoded stays so, and the bucket keeps the new coding for new uploads
    Stop {
        #[command(flatten)]
        buckets: Buckets,
    },
}

#[derive(clap::Args)]
struct Buckets {
    /// The name of the bucket
    #[arg(value_parser = bucket_name, required_unless_present = "all")]
    name: Option<BucketName>,
    /// The id, as `bucket stat` shows it, if buckets at several labels have this name
    #[arg(long)]
    id: Option<BucketId>,
    /// Every bucket
    #[arg(long, conflicts_with_all = ["name", "id"])]
    all: bool,
}

#[derive(clap::Args)]
#[group(required = true, multiple = true)]
struct Goal {
    /// The new coding, such as 8+3 [default: each object keeps its own]
    #[arg(long, value_name = "K+M")]
    profile: Option<Profile>,
    /// The disks to move the objects to [default: each object stays on its kind of disk]
    #[arg(long, value_name = "flash|spinning")]
    class: Option<DiskClass>,
    /// Where shards of objects up to 1 MiB are cut on flash; even takes less space, and more disk reads [default: each object keeps its cut]
    #[arg(long, value_name = "even|segments")]
    cut: Option<Cut>,
}

pub fn run(options: Options) -> Result<()> {
    let Options { cluster, action } = options;
    // JSON has ids.
    let names = (!cluster.json)
        .then(|| cluster.server_names())
        .transpose()?;
    let names = names.as_ref();
    cluster.ask(async |servers: &RemoteMetadata| match action {
        Action::Start {
            buckets,
            goal,
            wait,
        } => start(servers, names, &buckets, goal.parsed()?, wait).await,
        Action::Status => write_status(names, &status(servers).await?),
        Action::Stop { buckets } => {
            let stopped = servers.stop_recoding(buckets.under_way(servers).await?).await;
            match (stopped.context("stopping to recode")?, cluster.json) {
                (stopped, true) => write_json(&json!({ "stopped": stopped })),
                (0, _) => write_line("nothing was changed: no such recoding is under way"),
                (stopped, _) => write_line(&format!(
                    "stopped recodings: {stopped}. What is recoded stays so, and new uploads keep the new coding"
                )),
            }
        }
    })
}

async fn start(
    servers: &RemoteMetadata,
    names: Option<&ServerNames>,
    buckets: &Buckets,
    goal: RecodeGoal,
    wait: bool,
) -> Result<()> {
    let only = buckets.one(servers).await?;
    let present = async || match &buckets.name {
        Some(name) => buckets_among(servers, &[name.as_str()].into()).await,
        None => all_buckets(servers).await,
    };
    let before = present().await?;
    let begun = match only {
        Some(bucket) => servers.recode_bucket(bucket, goal).await.map(|()| 1),
        None => servers.recode_all(goal).await,
    };
    let count = begun.context("starting to recode")?;
    let after = present().await?;
    let after: BTreeMap<BucketId, Profile> = after.iter().map(|it| (it.id, it.profile)).collect();
    let meant = before
        .iter()
        .filter(|it| only.is_none_or(|only| it.id == only));
    for warning in parity_warnings(meant.filter_map(|it| Some((it.profile, *after.get(&it.id)?)))) {
        eprintln!("WARNING: {warning}");
    }
    if names.is_some() {
        write_line(&match &buckets.name {
            Some(name) => format!("bucket {name} is being recoded to {goal}"),
            None => format!(
                "{count} buckets are being recoded to {goal}. New buckets get the setting `profile`, as before"
            ),
        })?;
    }
    let is_meant = |it: &&Recoding| only.is_none_or(|only| it.bucket == only);
    let mut shown = None;
    loop {
        let status = status(servers).await?;
        let meant = || status.recodings.iter().filter(is_meant);
        if !wait || meant().all(|it| it.has_ended) {
            write_status(names, &status)?;
            let failed: u64 = meant().map(|it| it.failed.blobs).sum();
            ensure!(
                !wait || failed == 0,
                "{failed} blobs could not be recoded; they stay as they are, and are tried again"
            );
            ensure!(
                !wait || count == 0 || meant().next().is_some(),
                "the recoding was stopped"
            );
            return Ok(());
        }
        if let Some(names) = names
            && shown.is_none_or(|at: Instant| at.elapsed() >= PROGRESS_INTERVAL)
        {
            shown = Some(Instant::now());
            eprintln!(
                "{}",
                names.in_text(&recoding::lines(&status.summary).join("\n"))
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// One for each change of a bucket's profile after which fewer disks may fail.
fn parity_warnings(changes: impl Iterator<Item = (Profile, Profile)>) -> Vec<String> {
    let weaker = changes.filter(|(old, new)| new.parity_shards() < old.parity_shards());
    let warning = |(old, new): (Profile, Profile)| {
        format!(
            "{new} has less parity than {old}: objects then survive the loss of {} disks, not of {}. To go back, recode to {old}",
            new.parity_shards(),
            old.parity_shards()
        )
    };
    BTreeSet::from_iter(weaker)
        .into_iter()
        .map(warning)
        .collect()
}

async fn status(servers: &RemoteMetadata) -> Result<RecodingStatus> {
    let status = servers.recoding_status().await;
    status.context("asking for the progress of recoding")
}

/// As JSON if there are no names.
fn write_status(names: Option<&ServerNames>, status: &RecodingStatus) -> Result<()> {
    let Some(names) = names else {
        return write_json(status);
    };
    let mut lines = Vec::new();
    if !status.recodings.is_empty() {
        let heading = [
            "BUCKET", "TO", "STATE", "DONE", "LEFT", "FAILED", "BEGAN", "ID",
        ];
        let mut rows = vec![heading.map(str::to_owned).to_vec()];
        rows.extend(status.recodings.iter().map(row));
        lines.push(table(&rows));
    }
    let summary = recoding::lines(&status.summary);
    lines.extend(summary.iter().map(|line| names.in_text(line)));
    lines.extend(status.failures.iter().map(|it| {
        let (blob, bucket) = (it.blob, it.bucket.number());
        format!(
            "         {blob} of the bucket with id {bucket}: {}",
            it.failure
        )
    }));
    match lines.is_empty() {
        true => write_line("nothing is being recoded"),
        false => write_line(&lines.join("\n")),
    }
}

fn row(recoding: &Recoding) -> Vec<String> {
    let state = match (recoding.has_ended, recoding.failed.blobs) {
        (false, _) => "running",
        (true, 0) => "done",
        (true, _) => "incomplete",
    };
    vec![
        recoding.name.to_string(),
        recoding.goal.to_string(),
        state.to_owned(),
        size(recoding.done.bytes.get()),
        size(recoding.bytes_left.get()),
        size(recoding.failed.bytes.get()),
        date(recoding.began),
        recoding.bucket.number(),
    ]
}

impl Buckets {
    /// `None` for all of them.
    async fn one(&self, servers: &RemoteMetadata) -> Result<Option<BucketId>> {
        Ok(match &self.name {
            Some(name) => Some(find_bucket(servers, name, self.id).await?.bucket.id),
            None => None,
        })
    }

    /// The same, or a data set version as the status names it.
    async fn under_way(&self, servers: &RemoteMetadata) -> Result<Option<BucketId>> {
        let is_named = |it: &&Recoding| {
            self.name.as_ref() == Some(&it.name) && self.id.is_none_or(|id| id == it.bucket)
        };
        let recodings = status(servers).await?.recodings;
        match Vec::from_iter(recodings.iter().filter(is_named))[..] {
            [only] => Ok(Some(only.bucket)),
            _ => self.one(servers).await,
        }
    }
}

impl Goal {
    fn parsed(&self) -> Result<RecodeGoal> {
        let class = self.class.map(RecodeGoal::class);
        let parts = self.profile.map(RecodeGoal::coding).into_iter();
        let goal = parts
            .chain(class)
            .chain(self.cut.map(RecodeGoal::cut))
            .reduce(RecodeGoal::then);
        goal.context("give --profile, --class or --cut")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_less_parity_is_a_warning() {
        let changes = [
            ("4+2", "2+1"),
            ("4+2", "2+1"),
            ("4+2", "8+2"),
            ("4+2", "8+3"),
        ];
        let changes = changes.map(|(old, new)| (old.parse().unwrap(), new.parse().unwrap()));
        let warnings = parity_warnings(changes.into_iter());
        assert!(
            matches!(&warnings[..], [one] if one.starts_with("2+1 has less parity than 4+2")),
            "{warnings:?}"
        );
    }
}
