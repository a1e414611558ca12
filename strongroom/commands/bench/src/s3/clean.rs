//! Removes the buckets of runs.
//!
//! Before a run creates its bucket, it starts a *cleaner*: a process that removes the
//! bucket when its input ends. The kernel ends that input however the run ends. If the cleaner is killed too, the objects
//! expire, and the next run removes the bucket.

use super::bucket::{Bucket, Store, has_code};
use anyhow::{Context, Result};
use cli::client::own_program::user_command;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Stdio};
use std::time::Duration;

/// A signed request is refused if the clocks of client and gateway differ by more.
pub(super) const CLOCK_SKEW: Duration = Duration::from_secs(15 * 60);
/// No run lasts so long, with all its waits and that difference.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);
/// Other hosts may still store an object after the last listing.
const MAX_EMPTY_ROUNDS: usize = 5;
const ROUND_PAUSE: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Remove this bucket, even if its run is not over [default: those that are older than an hour]
    bucket: Option<String>,
    /// Wait until standard input ends
    #[arg(long, hide = true, requires = "bucket")]
    after_input: bool,
}

pub(super) struct Cleaner(Child);

pub(crate) fn run(options: &Options, json: bool) -> Result<()> {
    let store = Store::of_user()?;
    let mut removed = Vec::new();
    if let Some(name) = &options.bucket {
        let bucket = store
            .bucket(name)
            .context("that is no bucket of `strongroom bench`, so it stays")?;
        if options.after_input {
            io::copy(&mut io::stdin(), &mut io::sink())?;
        }
        // A run can end before it has created its bucket.
        anyhow::ensure!(
            remove(&bucket)? || options.after_input,
            "there is no bucket {name}"
        );
        removed.push(name.clone());
    } else {
        for (bucket, age) in store.buckets()? {
            let name = bucket.name();
            if age < ABANDONED_AFTER {
                eprintln!(
                    "the run of {name} may not be over; if it is: strongroom bench clean {name}"
                );
            } else if remove(&bucket)? {
                removed.push(name.to_owned());
            }
        }
    }
    match (json, removed.is_empty()) {
        (true, _) => write_json(&serde_json::json!({ "removed": removed })),
        (false, true) => write_line("nothing was removed"),
        (false, false) => write_line(&format!("removed {}", removed.join(", "))),
    }
}

/// Removes the buckets of earlier runs. Returns what went wrong. Those of other users are none of this run's business.
pub(super) fn left_overs(store: &Store) -> Vec<String> {
    let buckets = store.buckets().unwrap_or_default().into_iter();
    let abandoned = buckets.filter(|(_, age)| *age >= ABANDONED_AFTER);
    let errors = abandoned.filter_map(|(bucket, _)| {
        eprintln!(
            "S3: removing the bucket {} of an earlier run",
            bucket.name()
        );
        remove(&bucket)
            .err()
            .filter(|error| !has_code(error, "AccessDenied"))
    });
    errors.map(|error| format!("{error:#}")).collect()
}

/// Creates a bucket that is removed when the cleaner is finished or dropped, or when this process ends.
pub(super) fn new_bucket(store: &Store) -> Result<(Bucket<'_>, Cleaner)> {
    let bucket = store.fresh_bucket()?;
    let mut command = user_command(&["bench", "clean", bucket.name(), "--after-input"]);
    // In a group of its own, Ctrl-C does not reach it. It gets no pipe for its messages, because nobody may be left to read them.
    command
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let cleaner = Cleaner(
        command
            .spawn()
            .context("starting the process that cleans up")?,
    );
    bucket.create()?;
    Ok((bucket, cleaner))
}

impl Cleaner {
    /// Waits until the bucket is removed. If the cleaner fails, this process tries too, and learns why.
    pub(super) fn finish(mut self, bucket: &Bucket<'_>) -> Result<()> {
        // Waiting closes its input.
        if self.0.wait()?.success() {
            return Ok(());
        }
        let name = bucket.name();
        let removed = remove(bucket).map(drop);
        removed
            .with_context(|| format!("a bucket is left; try `strongroom bench clean {name}` later"))
    }
}

/// Returns whether the bucket existed.
fn remove(bucket: &Bucket<'_>) -> Result<bool> {
    let mut empty_rounds = 0;
    let error = loop {
        let round = (|| {
            while bucket.remove_some()? {
                empty_rounds = 0;
            }
            bucket.remove_if_empty()
        })();
        match round {
            Ok(()) => return Ok(true),
            Err(error) if has_code(&error, "NoSuchBucket") => return Ok(false),
            Err(error) if has_code(&error, "BucketNotEmpty") && empty_rounds < MAX_EMPTY_ROUNDS => {
                empty_rounds += 1;
                std::thread::sleep(ROUND_PAUSE);
            }
            Err(error) if has_code(&error, "BucketNotEmpty") => {
                break error.context("it has objects that `bench` has not written, and these stay");
            }
            Err(error) => break error,
        }
    };
    Err(error.context(format!("removing the bucket {}", bucket.name())))
}
