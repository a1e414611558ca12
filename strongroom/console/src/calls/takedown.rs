//! What a takedown list comes to, as far as its steward may see, and the check of a receipt.
//!
//! The saved list has every line, matched or not: operators also reach higher labels, and ask other sites.

use super::{DroppedFile, s3};
use anyhow::{Context, Result};
use axum::http::Method;
use bucket_commands::destroy::list_file;
use bucket_commands::destroy::receipt::{MAX_RECEIPT_BYTES, verified_text};
use bucket_commands::resolution::Resolution;
use futures::FutureExt;
use host::files::{read_certificate, text_of};
use host::terminal::printable_lines;
use messages::resolution::{NamedBucket, Purpose, ResolveStep, ResolvedPage};
use serde_json::{Value, json};
use std::future::ready;
use std::path::Path;
use types::BucketName;

/// The operators' default. A lock that ends before it keeps nothing.
const WAITING_TIME_MS: u64 = 24 * 3_600_000;

pub(super) fn verify(receipt: &DroppedFile, ca: &str) -> Result<Value> {
    let ca = read_certificate(Path::new(ca))?;
    let text = text_of(&receipt.bytes()?[..], MAX_RECEIPT_BYTES).context("reading the file")?;
    let claims = verified_text(&text, &ca).context("verifying the file")?;
    Ok((printable_lines(&claims) + "\n").into())
}

pub(super) fn preview(
    bucket: &BucketName,
    list: &DroppedFile,
    with_related: bool,
) -> Result<Value> {
    let within = NamedBucket {
        name: bucket.clone(),
        id: None,
        label: None,
    };
    let lines = list_file::read(&list.bytes()?[..], Some(&within))?;
    let purpose = Purpose::Select {
        after_ms: WAITING_TIME_MS,
        with_related,
    };
    // Each step blocks, so the future never waits.
    let fetched = Resolution::fetch(purpose, &lines, |step| ready(send(bucket, &step)));
    let resolution = fetched
        .now_or_never()
        .context("the preview has stopped")??;
    let file = resolution
        .check()
        .and_then(|()| list_file::write(&resolution.lines));
    let mut page = resolution.to_page();
    page["refusal"] = json!(file.as_ref().err().map(|it| format!("{it:#}")));
    page["file"] = json!(file.ok());
    Ok(page)
}

fn send(bucket: &BucketName, step: &ResolveStep) -> Result<ResolvedPage> {
    let request = s3()?
        .prepare(Method::POST, bucket.as_str())
        .query(&[("takedown", "")]);
    let answer = request.body(serde_json::to_vec(step)?).send()?;
    Ok(serde_json::from_slice(&answer.body)?)
}
