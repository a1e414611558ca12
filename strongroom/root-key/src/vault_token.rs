//! Renews the Vault token of a running server, which needs it at its next start.
//!
//! The token's file is read again and again, so a token that takes its place is renewed, too.

use super::vault::VaultKey;
use anyhow::{Context, Result};
use jobs::{Failure, Job, Jobs, Outcome, Schedule, Turn};
use reqwest::Method;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::Backoff;
use zeroize::Zeroizing;

/// How often the token's file is read. No renewal follows another one sooner.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(60));
/// A token is renewed at least so often, so the log soon shows that it was revoked.
const LONGEST_WAIT: Duration = Duration::from_secs(3600);

/// Renews whichever token is in the file.
struct TokenRenewal {
    vault: VaultKey,
    /// The token of the last attempt.
    token: Option<Zeroizing<String>>,
    /// `None`: this token gets no further attempt.
    due: Option<Instant>,
    retry: Backoff,
}

pub(crate) fn start(vault: VaultKey, jobs: &Jobs) {
    let job = TokenRenewal {
        vault,
        token: None,
        due: Some(Instant::now()),
        retry: BACKOFF,
    };
    jobs.start_alone("token for Vault", Schedule::every(POLL_INTERVAL), job);
}

impl Job<()> for TokenRenewal {
    async fn step(&mut self, _: &Arc<()>, _: &Turn) -> Result<Outcome, Failure> {
        let token = self.vault.read_token().ok();
        if token == self.token && self.due.is_none_or(|due| Instant::now() < due) {
            return Ok(Outcome::NotDue);
        }
        self.token = token;
        let renewed = renew(&self.vault).await;
        // Each request reads the file, so the answers may be about two tokens.
        if renewed.is_err() && self.vault.read_token().ok() != self.token {
            self.due = Some(Instant::now());
            return Ok(Outcome::NotDue);
        }
        let wait = renewed.inspect_err(|error| {
            tracing::warn!(
                "the token for {} was not renewed, and this server cannot start again without a valid one: \
                 {error:#}",
                self.vault.describe()
            );
            self.due = Some(Instant::now() + self.retry.next_pause());
        })?;
        (self.retry, self.due) = (BACKOFF, wait.map(|wait| Instant::now() + wait));
        Ok(Outcome::Idle)
    }
}

/// Renews the token. Returns the time until the next renewal; `None`: this token gets no further one.
async fn renew(vault: &VaultKey) -> Result<Option<Duration>> {
    let answer = match vault.ask(Method::POST, "auth/token/renew-self", None).await {
        Ok(answer) => answer,
        Err(refusal) => return explain(vault, refusal).await.map(|()| None),
    };
    // Such as that the token nears its maximum lifetime.
    let warnings = answer["warnings"].as_array().into_iter().flatten();
    for warning in warnings.filter_map(Value::as_str) {
        tracing::warn!("{} warns about its token: {warning}", vault.describe());
    }
    let lease = answer["auth"]["lease_duration"].as_u64();
    let lease = lease.context("it gave no lease_duration")?;
    if answer["auth"]["num_uses"]
        .as_i64()
        .is_some_and(|uses| uses != 0)
    {
        warn_of_end(
            vault,
            "has a limit of uses, which renewals would spend",
            lease,
        );
        return Ok(None);
    }
    // Two thirds of the lease are left for a Vault that is away. A lease of 0 never ends.
    Ok((lease > 0).then(|| LONGEST_WAIT.min(Duration::from_secs(lease) / 3)))
}

/// Returns the error of a renewal, unless the token is of a kind that Vault never renews.
async fn explain(vault: &VaultKey, refusal: anyhow::Error) -> Result<()> {
    let Ok(found) = vault.ask(Method::GET, "auth/token/lookup-self", None).await else {
        return Err(refusal);
    };
    match found["data"]["ttl"].as_u64() {
        Some(0) if found["data"]["expire_time"].is_null() => {}
        Some(left) if found["data"]["renewable"] == false => {
            warn_of_end(vault, "is not renewable", left);
        }
        _ => return Err(refusal),
    }
    Ok(())
}

fn warn_of_end(vault: &VaultKey, why: &str, seconds: u64) {
    tracing::warn!(
        "the token for {} {why}, and expires in {seconds} s; this server cannot start after that, so write a periodic \
         token into its file",
        vault.describe()
    );
}
