//! `strongroom dataset replicate`: a carrier with an access key at each site.
//!
//! It keeps no state, so it goes on after any outage, also on another machine. Each bucket has its own rounds, so a large
//! one holds up no other.

use super::mirror::Transfers;
use super::round::{Link, Round};
use super::sides::{self, Consent};
use crate::pace;
use crate::workers::run_all;
use anyhow::{Context, Result, bail, ensure};
use cli::arguments::quota;
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, refusal};
use messages::usage::LimitChange;
use parking_lot::Mutex;
use reqwest::Method;
use s3_endpoint::{Endpoints, ForeignStore, S3Endpoint, parse_document};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::thread::ScopedJoinHandle;
use std::time::Duration;
use types::BucketName;

/// Buckets that `--once` carries at the same time.
const BUCKETS_AT_ONCE: usize = 4;
/// `--all` looks for newly approved buckets at most this often.
const SEARCH_EVERY: Duration = Duration::from_secs(10);

/// The bucket at the other site.
#[derive(clap::Args)]
pub(crate) struct FarSide {
    /// The address of a gateway of the other site; several are separated by commas
    #[arg(long, value_name = "URL")]
    target_endpoint: Endpoints,
    /// The AWS profile with your key at the other site
    #[arg(long, value_name = "NAME")]
    target_profile: String,
    /// The certificate of that site's authority, if the system does not trust it
    #[arg(long, value_name = "FILE")]
    target_ca: Option<PathBuf>,
    /// The mirror, if it has another name than the bucket
    #[arg(long, value_name = "BUCKET")]
    target: Option<Location>,
}

#[derive(clap::Args)]
#[group(id = "replicate")]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Options {
    /// The buckets, such as s3://corpus
    #[arg(required_unless_present = "all", value_name = "SOURCE")]
    sources: Vec<Location>,
    /// Every bucket that your key sees and that is approved for replication to the site, also later ones
    #[arg(long, conflicts_with_all = ["sources", "target"])]
    all: bool,
    /// The site that receives it, as `strongroom site ls` names it
    #[arg(long, value_name = "SITE")]
    to: String,
    #[command(flatten)]
    far: FarSide,
    /// The most bytes to send per second, such as 50MiB
    #[arg(long, value_name = "RATE", value_parser = quota::bytes)]
    bandwidth: Option<LimitChange>,
    /// The pause after each state, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    interval: u64,
    /// End when the mirror has what the bucket had at the start, and at any lasting error
    #[arg(long)]
    once: bool,
    /// Let the mirror lose what only it has, after this cluster was restored from a backup
    #[arg(long, requires = "once")]
    go_back: bool,
    /// Also store what the other site's operators have erased there; otherwise it is named and left out
    #[arg(long, requires = "once")]
    bring_back_erased: bool,
}

impl FarSide {
    pub(super) fn open(&self, source: &Location) -> Result<(S3Client, Location)> {
        Ok((self.client()?, self.mirror_of(source)?))
    }

    fn client(&self) -> Result<S3Client> {
        let store = ForeignStore {
            endpoint: Some(&self.target_endpoint),
            profile: &self.target_profile,
            region: None,
            ca: self.target_ca.as_deref(),
        };
        S3Client::new(S3Endpoint::of_foreign(&store)?)
    }

    fn mirror_of(&self, source: &Location) -> Result<Location> {
        let mirror = self.target.as_ref().unwrap_or(source);
        mirror.whole_bucket()?;
        Ok(mirror.clone())
    }
}

pub(crate) fn replicate(near: &S3Client, options: &Options, as_json: bool) -> Result<()> {
    ensure!(
        options.far.target.is_none() || options.sources.len() == 1,
        "--target is the mirror of one bucket"
    );
    for source in &options.sources {
        source.whole_bucket()?;
        options.far.mirror_of(source)?;
    }
    let link = Link {
        near,
        far: options.far.client()?,
        site: &options.to,
        pace: sides::pace(pace::rate(options.bandwidth)?)?,
        consent: Consent {
            goes_back: options.go_back,
            brings_back: options.bring_back_erased,
        },
        as_json,
        letters_due: Mutex::default(),
    };
    match options.once {
        true => once(&link, options),
        false => for_ever(&link, options),
    }
}

fn once(link: &Link<'_>, options: &Options) -> Result<()> {
    let (buckets, errors) = (chosen(link, options)?, Mutex::new(Vec::new()));
    ensure!(
        !buckets.is_empty(),
        "your key sees no bucket that is approved for replication to {}",
        link.site
    );
    run_all(buckets.into_iter().map(Ok), BUCKETS_AT_ONCE, |bucket| {
        let error = round(link, options, &bucket).err();
        errors
            .lock()
            .extend(error.map(|error| format!("{error:#}")));
        Ok(())
    })?;
    match &errors.lock()[..] {
        [] => Ok(()),
        errors => bail!("{}", errors.join("\n")),
    }
}

fn for_ever(link: &Link<'_>, options: &Options) -> Result<()> {
    let (wanted, pause) = (
        &Mutex::new(BTreeSet::new()),
        Duration::from_secs(options.interval),
    );
    let carry = |bucket: String| {
        let mut news = News::default();
        while wanted.lock().contains(&bucket) {
            news.tell(
                &format!("replication of {bucket}"),
                round(link, options, &bucket),
            );
            std::thread::sleep(pause);
        }
    };
    std::thread::scope(|scope| {
        let (mut running, mut news) = (BTreeMap::new(), News::default());
        loop {
            let found = chosen(link, options).map(|buckets| *wanted.lock() = buckets);
            news.tell("the search for buckets", found);
            // The scope would keep a panic until it ends, which it never does.
            for (_, thread) in
                running.extract_if(.., |_, it: &mut ScopedJoinHandle<'_, ()>| it.is_finished())
            {
                if thread.join().is_err() {
                    host::process_end::at_once(101);
                }
            }
            for bucket in wanted.lock().clone() {
                running
                    .entry(bucket.clone())
                    .or_insert_with(|| scope.spawn(move || carry(bucket)));
            }
            std::thread::sleep(pause.max(SEARCH_EVERY));
        }
    })
}

fn round(link: &Link<'_>, options: &Options, bucket: &str) -> Result<()> {
    let mirror = options.far.mirror_of(&Location {
        bucket: bucket.to_owned(),
        prefix: String::new(),
    })?;
    Round::run(link, bucket, &mirror)
        .with_context(|| format!("replicating {bucket} to {}", link.site))
}

fn chosen(link: &Link<'_>, options: &Options) -> Result<BTreeSet<String>> {
    let mut chosen: BTreeSet<_> = options.sources.iter().map(|it| it.bucket.clone()).collect();
    if !options.all {
        return Ok(chosen);
    }
    for name in own_buckets(link.near)? {
        match Transfers::of(link.near, &name) {
            Err(error)
                if refusal(&error).is_some_and(|it| [403, 404].contains(&it.status.as_u16())) => {}
            found => {
                if found?.replications.iter().any(|it| it.site == link.site) {
                    chosen.insert(name);
                }
            }
        }
    }
    Ok(chosen)
}

/// Without data set versions.
pub(crate) fn own_buckets(client: &S3Client) -> Result<Vec<String>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Listed {
        buckets: Buckets,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Buckets {
        #[serde(default)]
        bucket: Vec<Bucket>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Bucket {
        name: String,
    }
    let listed = client.prepare(Method::GET, "").persistent().send();
    let listed: Listed = parse_document(&listed.context("listing the buckets")?.body)?;
    let is_version = |name: &String| {
        BucketName::try_from(name.clone()).is_ok_and(|it| it.version_number().is_some())
    };
    Ok(listed
        .buckets
        .bucket
        .into_iter()
        .map(|it| it.name)
        .filter(|it| !is_version(it))
        .collect())
}

/// Says when something that is tried again and again begins to fail, fails otherwise, or works again.
#[derive(Default)]
struct News(Option<String>);

impl News {
    fn tell(&mut self, what: &str, outcome: Result<()>) {
        let error = outcome.err().map(|error| format!("{error:#}"));
        match &error {
            _ if error == self.0 => {}
            Some(error) => eprintln!("strongroom: {error}; it is tried again"),
            None => eprintln!("strongroom: {what} goes on"),
        }
        self.0 = error;
    }
}
