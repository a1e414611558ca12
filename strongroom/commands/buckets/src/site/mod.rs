//! `strongroom site`: other clusters, and what may leave for them.

mod introduction;

use super::destroy::begin_command;
use anyhow::Context;
use anyhow::{Result, ensure};
use cli::arguments::names::bucket_name;
use cli::client::buckets::{all_buckets, find_bucket};
use cli::client::cluster::Cluster;
use cli::client::label_names::{LabelArg, names_at};
use cli::output::display::table;
use cli::output::json_text::{write_done, write_json};
use client::RemoteMetadata;
use cluster_status::sites::{contact_text, lag_size};
use host::duration::{exact_duration, parse_duration, readable_duration};
use host::stdout::write_line;
use introduction::Introduction;
use messages::destruction::DestructionTarget;
use messages::metadata::Bucket;
use messages::sites::{
    ExportApproval, ExportScope, LabelPair, RequestedErasure, Site, SitesReport,
};
use messages::{MetadataService, Sites};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;
use types::{BucketId, BucketName, LabelCatalogue};

/// A takedown list makes thousands.
const MAX_SHOWN_REQUESTS: usize = 20;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Print the file that introduces this cluster to another site; its fingerprint goes to standard error
    Show,
    /// Add a site, or change one; two operators run the same
    Add {
        /// What you call it, such as hall-b
        name: String,
        /// Its introduction, from `strongroom site show` there
        file: PathBuf,
        /// A label here and its equal there, such as SECRET=GEHEIM or 0=0. Repeat it for each label that may travel
        #[arg(long, required = true, value_name = "HERE=THERE")]
        label: Vec<String>,
        /// How long a mirror keeps a replicated state after the next one has arrived
        #[arg(long, value_name = "TIME", default_value = "7d", value_parser = parse_duration)]
        keep: u64,
    },
    /// List the sites, what may leave for them, how far they lag, what they ask you to erase, and what they have not answered
    Ls,
    /// Remove a site: nothing leaves for it, and nothing is taken from it
    Rm {
        /// Its name
        name: String,
    },
    /// Let a version leave for a site, or let a bucket be replicated; two operators run the same
    Approve {
        /// The site
        site: String,
        #[command(flatten)]
        bucket: BucketChoice,
        /// The version, such as v3
        #[arg(required_unless_present = "replicate", conflicts_with = "replicate")]
        version: Option<String>,
        /// All that the bucket has and will have
        #[arg(long)]
        replicate: bool,
    },
    /// Withdraw all approvals of a bucket for a site; this ends its replication
    Withdraw {
        /// The site
        site: String,
        #[command(flatten)]
        bucket: BucketChoice,
    },
    /// Take transfers again of a mirror or a data set version that was destroyed here; two operators run the same
    Admit {
        /// The id that it had, as the refusal of the transfer gives it
        id: BucketId,
    },
    /// Decline the record erasures that another site asks for in a bucket
    Decline(BucketChoice),
    /// Replace this cluster's site key, so that no medium that was made for it opens any more
    NewKey,
}

#[derive(clap::Args)]
struct BucketChoice {
    /// The bucket
    #[arg(value_parser = bucket_name)]
    bucket: BucketName,
    /// Its id, if buckets at several labels have the name
    #[arg(long)]
    id: Option<BucketId>,
}

impl BucketChoice {
    async fn find(&self, servers: &RemoteMetadata) -> Result<Bucket> {
        Ok(find_bucket(servers, &self.bucket, self.id).await?.bucket)
    }
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    match options.action {
        Action::Show => {
            let own = Introduction::own(cluster)?;
            eprintln!("fingerprint {}", own.fingerprint());
            host::stdout::write_exact(&serde_json::to_string_pretty(&own)?)
        }
        Action::Add {
            name,
            file,
            label,
            keep,
        } => add(cluster, &name, &Introduction::read(&file)?, &label, keep),
        Action::Ls => list(cluster),
        Action::Rm { name } => {
            cluster.ask(async |servers: &RemoteMetadata| {
                servers
                    .remove_site(name.clone())
                    .await
                    .with_context(|| format!("removing the site {name}"))
            })?;
            write_done(
                cluster.json,
                "removed",
                &name,
                &format!("removed the site {name}"),
            )
        }
        Action::Approve {
            site,
            bucket,
            version,
            ..
        } => approve(cluster, &site, &bucket, version.as_deref()),
        Action::Withdraw { site, bucket } => {
            cluster.ask(async |servers: &RemoteMetadata| {
                ensure!(
                    servers
                        .sites()
                        .await?
                        .sites
                        .iter()
                        .any(|it| it.name == site),
                    "there is no site {site}; `strongroom site ls` lists them"
                );
                Ok(servers
                    .withdraw_exports(bucket.find(servers).await?.id, site.clone())
                    .await?)
            })?;
            write_done(
                cluster.json,
                "withdrawn",
                &site,
                &format!("no approval of {} for {site} is left", bucket.bucket),
            )
        }
        Action::Admit { id } => {
            let is_admitted = cluster
                .ask(async |servers: &RemoteMetadata| Ok(servers.admit_destroyed(id).await?))?;
            let about = format!(
                "the other site may send again what was destroyed here as #{}",
                id.get()
            );
            waiting_or_done(cluster, is_admitted, &about, "it is admitted")
        }
        Action::Decline(bucket) => {
            cluster.ask(async |servers: &RemoteMetadata| {
                Ok(servers
                    .decline_erasures(bucket.find(servers).await?.id)
                    .await?)
            })?;
            write_done(
                cluster.json,
                "declined",
                bucket.bucket.as_str(),
                &format!(
                    "all requests to erase in {} are declined; the next transfer or round of replication tells the other site",
                    bucket.bucket
                ),
            )
        }
        Action::NewKey => {
            let new = cluster.ask(async |servers: &RemoteMetadata| {
                Ok(servers
                    .replace_site_key(servers.site_identity().await?.key)
                    .await?)
            })?;
            let text = "the site key is new. Every other site adds this one again, from `strongroom site show`. Backups have the old key until the next destruction";
            write_done(cluster.json, "site_key", &new.key.id().to_string(), text)
        }
    }
}

/// A bare number is a level.
fn paired_label(text: &str) -> Result<LabelArg> {
    Ok(match text.trim().parse::<u8>() {
        Ok(level) => format!("level {level}").parse()?,
        Err(_) => text.trim().parse()?,
    })
}

fn add(
    cluster: &Cluster,
    name: &str,
    introduction: &Introduction,
    labels: &[String],
    keep_ms: u64,
) -> Result<()> {
    let (mut site, theirs) = (
        introduction.site(name.to_owned(), keep_ms)?,
        introduction.names()?,
    );
    let (is_added, pairs) = cluster.ask(async |servers: &RemoteMetadata| {
        let ours = names_at(servers).await?;
        for pair in labels {
            let (here, there) = pair
                .split_once('=')
                .with_context(|| format!("write --label {pair} as HERE=THERE"))?;
            site.labels.push(LabelPair {
                here: paired_label(here)?
                    .resolve(&ours)
                    .context("the label here")?,
                there: paired_label(there)?
                    .resolve(&theirs)
                    .context("the label there")?,
            });
        }
        let pairs = pairs_text(&site, &ours, &theirs);
        Ok((
            servers
                .add_site(site)
                .await
                .with_context(|| format!("adding the site {name}"))?,
            pairs,
        ))
    })?;
    let about = format!(
        "fingerprint {}\nlabels      {pairs}",
        introduction.fingerprint()
    );
    waiting_or_done(
        cluster,
        is_added,
        &about,
        &format!("the site {name} is added"),
    )
}

fn approve(
    cluster: &Cluster,
    site: &str,
    bucket: &BucketChoice,
    version: Option<&str>,
) -> Result<()> {
    let (is_approved, label) = cluster.ask(async |servers: &RemoteMetadata| {
        let found = bucket.find(servers).await?;
        let mut scope = ExportScope {
            bucket: found.id,
            site: site.to_owned(),
            label: found.label.clone(),
            version: None,
        };
        if let Some(text) = version {
            let number = cli::arguments::names::parse_number(text)?;
            let dataset = servers
                .datasets(found.id)
                .await?
                .into_iter()
                .find(|it| it.name.version_number() == Some(number));
            scope.version = Some((
                dataset
                    .with_context(|| format!("{} has no version {text}", found.name))?
                    .id,
                number,
            ));
        }
        Ok((
            servers
                .approve_export(scope)
                .await
                .context("approving the export")?,
            names_at(servers).await?.text(&found.label),
        ))
    })?;
    let what = format!(
        "{} of {}, with the label {label}, for {site}",
        version.unwrap_or("replication"),
        bucket.bucket
    );
    waiting_or_done(cluster, is_approved, &what, "approved by two operators")
}

fn waiting_or_done(cluster: &Cluster, is_done: bool, about: &str, done: &str) -> Result<()> {
    match (cluster.json, is_done) {
        (true, _) => write_json(&json!({ "waiting": !is_done })),
        (false, true) => write_line(&format!("{about}\n{done}")),
        (false, false) => write_line(&format!(
            "{about}\nnothing is changed yet. Another operator runs the same within a day"
        )),
    }
}

fn pairs_text(site: &Site, ours: &LabelCatalogue, theirs: &LabelCatalogue) -> String {
    let pairs = site
        .labels
        .iter()
        .map(|pair| format!("{} = {}", ours.text(&pair.here), theirs.text(&pair.there)));
    pairs.collect::<Vec<_>>().join(", ")
}

fn list(cluster: &Cluster) -> Result<()> {
    let (report, names) = cluster.ask(async |servers: &RemoteMetadata| {
        let mut report = servers.sites().await.context("asking for the sites")?;
        if report.buckets.is_empty() && !report.approvals.is_empty() {
            report.buckets = all_buckets(servers).await?;
        }
        Ok((report, names_at(servers).await?))
    })?;
    let sites: Vec<_> = report
        .sites
        .iter()
        .map(|it| {
            [
                it.name.clone(),
                it.identity.cluster.to_string(),
                exact_duration(it.keep_ms),
                pairs_text(it, &names, &LabelCatalogue::default()),
            ]
        })
        .collect();
    let approval = |ExportApproval {
                        scope,
                        operators: [first, second],
                        ..
                    }: &ExportApproval| {
        let bucket = report.buckets.iter().find(|it| it.id == scope.bucket)?;
        let lag = report
            .lags
            .iter()
            .find(|it| (it.bucket, &it.site) == (scope.bucket, &scope.site))
            .filter(|_| scope.version.is_none());
        let state = match lag {
            _ if bucket.label != scope.label => "void: the bucket has another label now".to_owned(),
            Some(lag) => format!(
                "lacks {} of the last {}{}",
                lag_size(lag.bytes, lag.lacks_more),
                readable_duration(lag.seconds * 1000),
                contact_text(lag.contact_seconds, lag.is_lost)
            ),
            None => String::new(),
        };
        let what = scope.version.map_or_else(
            || "replication".to_owned(),
            |(_, number)| format!("v{number}"),
        );
        Some([
            scope.site.clone(),
            format!("{}#{}", bucket.name, bucket.id.number()),
            what,
            format!("{first} and {second}"),
            state,
        ])
    };
    let approvals: Vec<_> = report.approvals.iter().filter_map(approval).collect();
    let request = |it: &RequestedErasure| {
        [
            it.site.clone(),
            it.destruction.to_string(),
            begin_command(86_400_000, std::slice::from_ref(&it.target)),
        ]
    };
    let most = if cluster.json {
        usize::MAX
    } else {
        MAX_SHOWN_REQUESTS
    };
    let erasures: Vec<_> = report.erasures.iter().take(most).map(request).collect();
    let outstanding = report.outstanding.iter().take(most);
    let outstanding = outstanding.map(|it| {
        [
            it.site.clone(),
            it.destruction.to_string(),
            it.target.to_string(),
        ]
    });
    let parts = [
        part(cluster.json, ["site", "cluster", "keep", "labels"], &sites),
        part(
            cluster.json,
            ["site", "bucket", "approved", "operators", "state"],
            &approvals,
        ),
        part(
            cluster.json,
            ["erased_at", "destruction", "to_follow"],
            &erasures,
        ),
        part(
            cluster.json,
            ["outstanding_at", "destruction", "erased_here"],
            &outstanding.collect::<Vec<_>>(),
        ),
    ];
    if cluster.json {
        let [sites, approvals, erasures, outstanding] = parts;
        return write_json(
            &json!({ "sites": sites, "approvals": approvals, "erasures": erasures, "more_erasures": report.more_erasures, "outstanding": outstanding, "lags": report.lags }),
        );
    }
    let mut tables: Vec<&str> = parts.iter().filter_map(Value::as_str).collect();
    let totals = totals(&report);
    tables.extend(totals.iter().map(String::as_str));
    if report.erasures.iter().any(|it| it.target.is_inexact()) {
        tables.push("A command with VERSION is from an earlier release, which names only the key. A corrected object may have that key by now. Ask the site which content it has erased, and find it with `strongroom dataset where`.");
    }
    write_line(&if tables.is_empty() {
        "there are no sites".to_owned()
    } else {
        tables.join("\n\n")
    })
}

/// For requests that are too many to take one by one.
fn totals(report: &SitesReport) -> Vec<String> {
    let option = |it: &RequestedErasure| match &it.target {
        DestructionTarget::Record { bucket, name, .. } if !it.target.is_inexact() => {
            Some(format!(" --follow {name}#{}", bucket.number()))
        }
        _ => None,
    };
    let options = String::from_iter(BTreeSet::from_iter(
        report.erasures.iter().filter_map(option),
    ));
    let (waiting, outstanding) = (
        report.erasures.len() + report.more_erasures,
        report.outstanding.len(),
    );
    let mut lines = Vec::new();
    if waiting > 1 && !options.is_empty() {
        lines.push(format!(
            "{waiting} requests wait. To follow all: {}{options}",
            begin_command(86_400_000, &[])
        ));
    }
    if outstanding > MAX_SHOWN_REQUESTS {
        lines.push(format!(
            "{outstanding} requests are outstanding; --json lists all"
        ));
    }
    lines
}

/// Objects for scripts, or the text of a table that has rows.
fn part<const N: usize>(as_json: bool, heading: [&str; N], rows: &[[String; N]]) -> Value {
    if as_json {
        return rows
            .iter()
            .map(|row| heading.into_iter().zip(row.clone()).collect::<Value>())
            .collect();
    }
    let heading = heading.map(|name| name.replace('_', " ").to_uppercase());
    let all: Vec<Vec<String>> = [&heading]
        .into_iter()
        .chain(rows)
        .map(|row| row.to_vec())
        .collect();
    (!rows.is_empty()).then(|| table(&all)).into()
}
