//! `strongroom dataset redact`: has a gateway write a shard again, without the members that a destruction erases.

use crate::transfer::replication::own_buckets;
use anyhow::Context;
use anyhow::{Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, refusal};
use cli::output::json_text::write_json;
use host::stdout::write_line;
use messages::takedown::WaitingShards;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use types::spelling::unicode_forms;

/// The leader goes on to the next member of the same shard within this time.
const NEXT_TARGET: Duration = Duration::from_secs(3);
/// How long nothing has to wait before the work on other people's lists counts as done.
const QUIET: Duration = Duration::from_secs(30);
/// How long the turn of the next shard may take.
const STALLED: Duration = Duration::from_secs(600);

#[derive(Deserialize)]
struct Step {
    done: bool,
    #[serde(default)]
    rewritten: bool,
    /// The version was written in this erasure, and has been read once more.
    #[serde(default)]
    verified: bool,
    /// Why the member stays, or may.
    obstacle: Option<String>,
    other_name: Option<String>,
}

/// Counts versions of shards.
#[derive(Default)]
struct Redaction {
    read: u32,
    rewritten: u32,
    obstacles: BTreeSet<String>,
}

impl Redaction {
    /// Returns whether there was anything to do.
    fn shard(&mut self, client: &S3Client, shard: &Location) -> Result<bool> {
        let mut has_worked = false;
        loop {
            let answer = client
                .prepare(Method::POST, &shard.path_of(""))
                .query(&[("redact", "")])
                .persistent()
                .send();
            let step: Step = serde_json::from_slice(
                &answer.with_context(|| format!("rewriting {shard}"))?.body,
            )?;
            if step.done {
                return Ok(has_worked);
            }
            has_worked = true;
            self.read += u32::from(!step.verified || self.read == 0);
            self.rewritten += u32::from(step.rewritten || step.verified && self.rewritten == 0);
            let other = step
                .other_name
                .map(|name| format!(". The other name is {name:?}"));
            if let Some(why) = &step.obstacle {
                eprintln!("strongroom: {shard}: {why}");
            }
            self.obstacles
                .extend(step.obstacle.map(|why| why + &other.unwrap_or_default()));
        }
    }

    /// A record's copies are rewritten before the next record, so this goes back and forth between buckets.
    fn all(&mut self, client: &S3Client, mut buckets: Vec<String>) -> Result<()> {
        let (mut last_work, mut is_named) = (Instant::now(), false);
        'next: loop {
            let mut has_more = false;
            for at in 0..buckets.len() {
                let waiting = waiting_shards(client, &buckets[at])?;
                (has_more, is_named) = (has_more || waiting.has_more, is_named || waiting.has_more);
                for key in waiting.keys {
                    if self.shard(
                        client,
                        &Location {
                            bucket: buckets[at].clone(),
                            prefix: key.into(),
                        },
                    )? {
                        last_work = Instant::now();
                        buckets[..=at].rotate_right(1);
                        continue 'next;
                    }
                }
            }
            let idle = last_work.elapsed();
            if !has_more && (is_named || self.read == 0 || idle > QUIET) {
                return Ok(());
            }
            ensure!(
                idle < STALLED,
                "shards are left, but the destruction waits for something else; an operator's `strongroom destroy status` names it. Then run this again"
            );
            std::thread::sleep(idle.min(NEXT_TARGET));
        }
    }
}

fn waiting_shards(client: &S3Client, bucket: &str) -> Result<WaitingShards> {
    match client
        .prepare(Method::POST, bucket)
        .query(&[("redact", "")])
        .persistent()
        .send()
    {
        Err(error)
            if refusal(&error).is_some_and(|it| [403, 404].contains(&it.status.as_u16())) =>
        {
            Ok(WaitingShards::default())
        }
        answer => Ok(serde_json::from_slice(
            &answer
                .with_context(|| format!("asking for the shards of {bucket}"))?
                .body,
        )?),
    }
}

pub(super) fn run(client: &S3Client, place: Option<&Location>, as_json: bool) -> Result<()> {
    let mut done = Redaction::default();
    let shard = match place.filter(|it| !it.prefix.is_empty()) {
        Some(shard) => {
            for prefix in unicode_forms(&shard.prefix) {
                let bucket = shard.bucket.clone();
                let form = Location { bucket, prefix };
                while done.shard(client, &form)? {
                    std::thread::sleep(NEXT_TARGET);
                }
            }
            shard.to_string()
        }
        None => {
            done.all(
                client,
                place
                    .map(|it| it.bucket.clone())
                    .into_iter()
                    .chain(own_buckets(client)?)
                    .collect(),
            )?;
            "your shards".to_owned()
        }
    };
    let Redaction {
        read,
        rewritten,
        obstacles,
    } = done;
    ensure!(
        read > 0,
        "no destruction waits for {shard} now; an operator's `strongroom destroy status` says when one does"
    );
    match as_json {
        true => {
            write_json(&json!({ "read": read, "rewritten": rewritten, "obstacles": obstacles }))?
        }
        false => write_line(&format!(
            "versions of {shard} that were read: {read}; written again without the member: {rewritten}"
        ))?,
    }
    ensure!(
        obstacles.is_empty(),
        "the member is NOT erased from every version, and the receipt will say so; tell the operators: {}",
        Vec::from_iter(obstacles).join("; ")
    );
    ensure!(
        rewritten > 0,
        "NO version of the shard has a member with that name, so nothing of it is erased; tell the operators"
    );
    Ok(())
}
