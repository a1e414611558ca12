//! Transfers between sites: requests of our own, signed like any of S3's (`docs/design/transfers.md`).
//!
//! ```text
//! sender      plan.rs      changes --> the entries of a pack
//!             send.rs      entries and their bytes --> a sealed pack, or a digest
//!             runs.rs      reads small objects together
//!             left_out.rs  what replication goes on without
//! format      pack.rs
//! receiver    receive.rs   a sealed pack --> entries
//!             arrival.rs   keeps erased records out, and named keys as they were
//!             write_queue.rs  stores small entries while the next are read
//!             store.rs     an entry --> the mirror
//!             settle.rs    sets a mirror back to a version
//! ```
//!
//! The caller is only a carrier, and sees no plaintext. Yet each object passes the gate in the caller's name, as a GET
//! or a PUT would.

mod arrival;
mod left_out;
mod pack;
mod plan;
mod receive;
mod runs;
mod send;
mod settle;
mod store;
mod write_queue;

pub(crate) use arrival::erased_keys;
pub(crate) use receive::put_pack;
pub(crate) use send::{get_pack, plan_pack, proof};

use crate::auth::action::{LIST_BUCKET_VERSIONS, PUT_BUCKET_VERSIONING};
use crate::checksum::DeclaredChecksum;
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, Payload};
use crate::s3::dataset::{parse_number, to_json};
use crate::s3::gate::{Access, Permit, Whole};
use crate::s3::protocol::error::transfer_refused;
use crate::s3::protocol::error_message::message;
use crate::s3::protocol::headers::{document_date, timestamp};
use crate::s3::protocol::response::{self, Response};
use messages::metadata::{
    BucketTransfers, ExportRecord, LeftOutObject, LeftOutSummary, MAX_HEADER_BYTES, MirrorStatus,
    ReplicationLag, ReplicationRound, WallTime, WantedExport,
};
use s3s::{S3Error, S3Result, s3_error};
use serde::Deserialize;
use serde_json::{Value, json};

/// Transfers name versions, so they take the permission for that.
async fn permit_transfer(call: &Call) -> S3Result<Permit<Whole>> {
    call.permit(Access::new(PUT_BUCKET_VERSIONING, Whole)).await
}

fn refused(why: impl Into<String>) -> S3Error {
    transfer_refused(why.into())
}

fn prefixed(what: impl std::fmt::Display, mut error: S3Error) -> S3Error {
    let text = message(&error);
    error.set_message(format!("{what}: {text}"));
    error
}

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(LIST_BUCKET_VERSIONS, Whole))
        .await?;
    let BucketTransfers {
        exports,
        replications,
        mirror,
        protection,
        current,
        left_out,
        unanswered_erasures,
    } = permit.transfers().await?;
    let object =
        |it: &LeftOutObject| json!({ "key": it.key.as_str(), "reason": it.reason.to_string() });
    let lag = |lag: &ReplicationLag| {
        let none = LeftOutSummary::default();
        let left_out = left_out
            .iter()
            .find(|it| it.site == lag.site)
            .unwrap_or(&none);
        json!({
            "site": lag.site, "lag_seconds": lag.seconds, "lag_bytes": lag.bytes, "lacks_more": lag.lacks_more,
            "contact_seconds": lag.contact_seconds, "mirror_lost": lag.is_lost,
            "left_out": left_out.count, "first_left_out": left_out.first.iter().map(object).collect::<Vec<_>>(),
        })
    };
    let status = |it: MirrorStatus| {
        json!({
            "site": it.site, "shows": it.shown.as_ref().map(to_json), "receiving": it.is_receiving,
            "demoted": it.is_demoted, "sender_protection": it.sender,
        })
    };
    Ok(response::json(&json!({
        "exports": exports.iter().map(record_json).collect::<Vec<_>>(),
        "replications": replications.iter().map(lag).collect::<Vec<_>>(),
        "mirror": mirror.map(status),
        "protection": protection,
        "unanswered_erasures": unanswered_erasures,
        "current": current.iter().map(ToString::to_string).collect::<Vec<_>>(),
    })))
}

pub(crate) async fn export(call: &Call, payload: Payload) -> S3Result<Response> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Mirror {
        known: Vec<String>,
        shown: Option<String>,
    }
    let (permit, request) = (permit_transfer(call).await?, &call.request);
    let site = request
        .text("site")?
        .ok_or_else(|| invalid_argument("site", "Name the site that receives it."))?;
    let open = request.parsed_parameter("open")?;
    let wanted = match request.text("version")? {
        None if open.is_some() => WantedExport::Open(open.unwrap_or_default()),
        Some(_) => WantedExport::Version {
            number: parse_number(request, "version")?,
            since: request
                .text("since")?
                .map(|_| parse_number(request, "since"))
                .transpose()?,
        },
        None => {
            let Mirror { known, shown } = serde_json::from_str(&read_text(call, payload).await?)
                .map_err(|_| {
                    s3_error!(
                        InvalidRequest,
                        "Name a version, or send the identities that the mirror has."
                    )
                })?;
            let skipped = request.text("skip")?.unwrap_or_default();
            let round = ReplicationRound {
                skipped: skipped.split_terminator(',').map(str::to_owned).collect(),
                is_fresh: is_set(call, "fresh")?,
            };
            WantedExport::Next {
                known,
                shown,
                round,
            }
        }
    };
    let export = permit.begin_export(site, wanted).await?;
    // A carrier of 0.5.0 reads `leaves_out`.
    Ok(response::json(
        &json!({ "transfer": export.as_ref().map(|it| record_json(&it.record)), "header": export.map(|it| it.header),
            "leaves_out": true }),
    ))
}

pub(crate) async fn confirm(call: &Call, payload: Payload) -> S3Result<Response> {
    let permit = permit_transfer(call).await?;
    let record = permit
        .confirm_export(read_text(call, payload).await?)
        .await?;
    Ok(response::json(&record_json(&record)))
}

/// Takes one step. The answer has a receipt, or the number of the pack to send, or neither: then the caller asks again.
pub(crate) async fn import(call: &Call, payload: Payload) -> S3Result<Response> {
    let permit = permit_transfer(call).await?;
    let header = read_text(call, payload).await?;
    let import = match is_set(call, "go-back")? {
        true => permit.open_older_import(header).await?,
        false => permit.open_import(header).await?,
    };
    let pack = match import.receipt {
        Some(_) => None,
        None => settle::step(call, &permit).await?,
    };
    Ok(response::json(&json!({
        "site": import.site, "number": import.number, "version": import.version, "erasures": import.erasures,
        "pack": pack, "receipt": import.receipt, "repeated": import.is_repeated, "older": import.is_older,
    })))
}

/// Takes one step. The caller asks again until the bucket is writable.
pub(crate) async fn promote(call: &Call) -> S3Result<Response> {
    let permit = permit_transfer(call).await?;
    let is_writable = permit.promote().await?;
    if !is_writable {
        settle::step(call, &permit).await?;
    }
    Ok(response::json(&json!({ "writable": is_writable })))
}

pub(crate) async fn demote(call: &Call) -> S3Result<Response> {
    permit_transfer(call).await?.demote().await?;
    Ok(response::no_content())
}

pub(crate) async fn recall(call: &Call) -> S3Result<Response> {
    let permit = permit_transfer(call).await?;
    let at = call.request.parsed_parameter("at")?;
    let at =
        at.ok_or_else(|| invalid_argument("at", "Name a time, in milliseconds since 1970."))?;
    Ok(response::json(&to_json(
        &permit.recall_state(WallTime(at)).await?,
    )))
}

pub(crate) async fn letters(call: &Call, payload: Payload) -> S3Result<Response> {
    let permit = permit_transfer(call).await?;
    let letters: Vec<String> = serde_json::from_str(&read_text(call, payload).await?)
        .map_err(|_| s3_error!(InvalidRequest, "Send a list of letters."))?;
    let written = permit.exchange_letters(letters).await?;
    Ok(response::json(&json!(written)))
}

fn is_set(call: &Call, parameter: &'static str) -> S3Result<bool> {
    Ok(call.request.parsed_parameter(parameter)?.unwrap_or(false))
}

async fn read_text(call: &Call, payload: Payload) -> S3Result<String> {
    let declared = DeclaredChecksum::from_headers(call.request.headers())?;
    let document = call
        .long_document(payload, declared, MAX_HEADER_BYTES)
        .await?;
    Ok(String::from_utf8_lossy(&document.bytes).into_owned())
}

fn record_json(record: &ExportRecord) -> Value {
    let date = |at| document_date(&timestamp(at));
    json!({
        "number": record.number, "id": record.id.to_string(), "site": record.site, "version": record.version,
        "identity": record.identity.to_string(), "since": record.since, "operators": record.operators,
        "exported": date(record.exported), "confirmed": record.confirmed.map(date), "replication": record.is_continuous,
        "outdated": record.is_outdated,
    })
}
