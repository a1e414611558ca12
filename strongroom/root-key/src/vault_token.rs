//! Renews the Vault token of a running server, which needs it at its next start.
//!
//! The token's file is read again and again, so a token that takes its place is renewed, too.

use super::vault::VaultKey;
use anyhow::{Context, Result};
use reqwest::Method;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often the token's file is read. No renewal follows another one sooner.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The wait after a failure doubles from [`POLL_INTERVAL`] up to this.
const LONGEST_RETRY: Duration = Duration::from_secs(60);
/// A token is renewed at least so often, so the log soon shows that it was revoked.
const LONGEST_WAIT: Duration = Duration::from_secs(3600);

/// Renews whichever token is in the file. Does not return.
pub(super) async fn keep_alive(vault: VaultKey) {
    let mut retry = POLL_INTERVAL;
    loop {
        let token = vault.read_token().ok();
        let wait = match renew(&vault).await {
            Ok(wait) => {
                retry = POLL_INTERVAL;
                wait
            }
            Err(error) => {
                tracing::warn!(
                    "the token for {} was not renewed, and this server cannot start again without a valid one: \
                     {error:#}",
                    vault.describe()
                );
                retry = LONGEST_RETRY.min(retry * 2);
                Some(retry)
            }
        };
        let began = Instant::now();
        loop {
            sleep(POLL_INTERVAL).await;
            if wait.is_some_and(|wait| began.elapsed() >= wait) || vault.read_token().ok() != token
            {
                break;
            }
        }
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
