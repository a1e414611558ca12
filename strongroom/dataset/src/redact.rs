//! `strongroom dataset redact`: has a gateway write a shard again, without the members that a destruction erases.

use anyhow::Context;
use anyhow::{Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

/// The leader goes on to the next member of the same shard within this time.
const NEXT_TARGET: Duration = Duration::from_secs(3);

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

pub(super) fn run(client: &S3Client, shard: &Location, as_json: bool) -> Result<()> {
    ensure!(
        !shard.prefix.is_empty(),
        "name the shard, such as s3://{}/train/1.tar",
        shard.bucket
    );
    let (path, mut read, mut rewritten, mut has_waited) = (shard.path_of(""), 0, 0, true);
    let mut obstacles = BTreeSet::new();
    loop {
        let answer = client
            .prepare(Method::POST, &path)
            .query(&[("redact", "")])
            .persistent()
            .send();
        let step: Step =
            serde_json::from_slice(&answer.with_context(|| format!("rewriting {shard}"))?.body)?;
        match (step.done, std::mem::replace(&mut has_waited, step.done)) {
            (true, true) => break,
            (true, false) => std::thread::sleep(NEXT_TARGET),
            (false, _) => {
                read += u32::from(!step.verified || read == 0);
                rewritten += u32::from(step.rewritten || step.verified && rewritten == 0);
                let other = step
                    .other_name
                    .map(|name| format!(". The other name is {name:?}"));
                obstacles.extend(step.obstacle.map(|why| why + &other.unwrap_or_default()));
            }
        }
    }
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
