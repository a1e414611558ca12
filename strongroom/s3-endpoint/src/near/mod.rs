//! Divides ranges of objects among the gateways that stand beside their bytes (`docs/design/near-reads.md`).
//!
//! A hint only chooses a gateway. Whatever it says, the spans cover exactly the wanted bytes, and a failure to get it is
//! no error.

mod cache;
mod window;

pub(crate) use cache::HintCache;

use crate::{S3Answer, S3Endpoint};
use anyhow::Result;
use cache::{Claim, WindowKey};
use futures::future::join_all;
use messages::near::{GatewayId, Hint, MIN_HINTED_BYTES, WINDOW_BYTES};
use reqwest::Method;
use serde_json::json;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::time::{Duration, Instant};
use window::Window;

/// The first bytes of an object do not wait for a hint.
const FIRST_BYTES: u64 = 256 << 10;
/// The gateway takes so many lines.
const MAX_LINES: usize = 256;
const MAX_ANSWER_BYTES: usize = 16 << 20;
const HINT_TIMEOUT: Duration = Duration::from_secs(5);

pub struct WantedBytes<'a> {
    pub key: &'a str,
    /// Of the whole object.
    pub size: u64,
    pub range: Range<u64>,
}

/// Bytes of an object, and whom to ask for them. `None`: any gateway.
pub type Span = (Range<u64>, Option<GatewayId>);

impl S3Endpoint {
    /// If not, [`Self::divide`] would divide nothing.
    pub fn has_near_gateways(&self) -> bool {
        !self.balancer.near_gateways().is_empty()
    }

    /// The spans of each range, in order. Each range has at least one.
    pub async fn divide(&self, bucket: &str, wanted: &[WantedBytes<'_>]) -> Vec<Vec<Span>> {
        let (usable, mut claims) = (self.balancer.near_gateways(), Vec::new());
        let mut awaited = Vec::with_capacity(wanted.len());
        for WantedBytes { key, size, range } in wanted {
            let is_hinted =
                !usable.is_empty() && *size >= MIN_HINTED_BYTES && range.end > FIRST_BYTES;
            let parts = by_windows(range.clone()).filter(|_| is_hinted).map(|part| {
                let window = WindowKey::new(bucket, key, part.start / WINDOW_BYTES);
                let (hint, claim) = self.hints.find(window, Instant::now());
                claims.extend(
                    claim.map(|claim| (json!({"key": key, "range": [part.start, 1]}), claim)),
                );
                (part, hint)
            });
            awaited.push(Vec::from_iter(parts));
        }
        let mut requests = Vec::new();
        while !claims.is_empty() {
            let some = claims.split_off(claims.len().saturating_sub(MAX_LINES));
            requests.push(self.settle(bucket, some, &usable));
        }
        join_all(requests).await;
        let mut all = Vec::with_capacity(wanted.len());
        for (parts, one) in awaited.into_iter().zip(wanted) {
            let mut spans = Vec::new();
            for (part, hint) in parts {
                match hint.await {
                    Ok(window) => spans.extend(window.spans(part, &usable)),
                    Err(_) => spans.push((part, None)),
                }
            }
            if spans.is_empty() {
                spans.push((one.range.clone(), None));
            }
            all.push(spans);
        }
        all
    }

    async fn settle(
        &self,
        bucket: &str,
        claims: Vec<(serde_json::Value, Claim)>,
        usable: &[GatewayId],
    ) {
        // The readers of an object all ask one gateway, which can so tell a crowd.
        let hash =
            BuildHasherDefault::<DefaultHasher>::default().hash_one(claims[0].0["key"].as_str());
        let asked = usize::try_from(hash % usable.len() as u64).expect("it is a place");
        let lines: String = claims.iter().map(|(line, _)| format!("{line}\n")).collect();
        let hints = self.ask_for_hints(usable[asked], bucket, lines).await;
        let hints = hints.inspect_err(|_| tracing::debug!("hints are asked for again later"));
        let mut hints = hints.unwrap_or_default().into_iter();
        for (_, claim) in claims {
            claim.settle(Window::new(
                hints.next().unwrap_or_default(),
                Instant::now(),
            ));
        }
    }

    async fn ask_for_hints(
        &self,
        gateway: GatewayId,
        bucket: &str,
        lines: String,
    ) -> Result<Vec<Hint>> {
        let (query, body) = (
            [("near", ""), ("missing", "mark")],
            (lines.into(), HINT_TIMEOUT),
        );
        let response = self.open_near(Some(gateway), &Method::POST, bucket, &query, &[], body);
        let answer = S3Answer::read(response.await?, Some(MAX_ANSWER_BYTES)).await?;
        Ok(serde_json::from_slice(&answer.body)?)
    }
}

/// The parts of a range that each lie in one window.
fn by_windows(mut range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    std::iter::from_fn(move || {
        let end = (range.start / WINDOW_BYTES + 1).saturating_mul(WINDOW_BYTES);
        let part = range.start..end.min(range.end);
        range.start = part.end;
        (!part.is_empty()).then_some(part)
    })
}
