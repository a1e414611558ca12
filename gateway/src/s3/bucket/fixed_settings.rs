//! Settings of S3 that have one state here. Setting one to that state succeeds, and everything else is refused: the
//! message says what is off, and what to use instead.

use crate::s3::protocol::document::Document;
use crate::xml::documents::{AbacStatus, DefaultStorageClass};
use s3s::dto::{
    AccelerateConfiguration, BucketLoggingStatus, ReplicationConfiguration,
    RequestPaymentConfiguration, WebsiteConfiguration,
};
use s3s::{S3Error, S3ErrorCode, S3Result};

const TIERING_IS_OFF: &str =
    "Intelligent tiering is off. Lifecycle rules move objects to spinning disks.";

/// Accepts `Disabled`.
pub(crate) fn check_abac(document: &Document) -> S3Result<()> {
    let AbacStatus(status) = document.parse()?;
    accept(
        only(Some(&status), "Disabled", "Enabled")?,
        "Access by the tags of a bucket is off. Name the bucket itself in policies.",
    )
}

/// Accepts `Suspended`.
pub(crate) fn check_acceleration(document: &Document) -> S3Result<()> {
    let asked: AccelerateConfiguration = document.parse()?;
    let status = asked.status.as_ref().map(|status| status.as_str());
    accept(
        only(status, "Suspended", "Enabled")?,
        "Transfer acceleration is off. Send requests to the gateway that is nearest to you.",
    )
}

/// Accepts `STANDARD`.
pub(crate) fn check_default_class(document: &Document) -> S3Result<()> {
    let DefaultStorageClass(class) = document.parse()?;
    accept(
        only(Some(&class), "STANDARD", "INTELLIGENT_TIERING")?,
        TIERING_IS_OFF,
    )
}

/// Accepts a document without a target.
pub(crate) fn check_logging(document: &Document) -> S3Result<()> {
    let asked: BucketLoggingStatus = document.parse()?;
    accept(
        asked.logging_enabled.is_none(),
        "Access logs in buckets are off. Use event notifications to learn about changes of objects.",
    )
}

/// Accepts `BucketOwner`.
pub(crate) fn check_request_payment(document: &Document) -> S3Result<()> {
    let asked: RequestPaymentConfiguration = document.parse()?;
    accept(
        only(Some(asked.payer.as_str()), "BucketOwner", "Requester")?,
        "Requester pays is off, because nobody is billed for requests. Use BucketOwner.",
    )
}

/// Accepts nothing: a replication has at least one rule.
pub(crate) fn refuse_replication(document: &Document) -> S3Result<()> {
    document.parse::<ReplicationConfiguration>()?;
    accept(
        false,
        "Replication to other buckets is off. Copy the bucket with a client, for example with `aws s3 sync`.",
    )
}

/// Accepts nothing: a website has at least one page.
pub(crate) fn refuse_website(document: &Document) -> S3Result<()> {
    document.parse::<WebsiteConfiguration>()?;
    accept(
        false,
        "Websites are off. Put a web server in front that reads the objects over S3.",
    )
}

/// Accepts nothing.
pub(crate) fn refuse_analytics(_: &Document) -> S3Result<()> {
    accept(
        false,
        "Storage class analysis is off, and is not implemented.",
    )
}

/// Accepts nothing.
pub(crate) fn refuse_inventory(_: &Document) -> S3Result<()> {
    accept(
        false,
        "Inventories are off. List the objects with ListObjectsV2 or ListObjectVersions.",
    )
}

/// Accepts nothing.
pub(crate) fn refuse_metrics(_: &Document) -> S3Result<()> {
    accept(
        false,
        "Request metrics of buckets are off. The operator's monitoring has those of each gateway.",
    )
}

/// Accepts nothing.
pub(crate) fn refuse_tiering(_: &Document) -> S3Result<()> {
    accept(false, TIERING_IS_OFF)
}

/// Whether a value is the one that holds here. `other` is the other value of S3.
fn only(value: Option<&str>, holds: &str, other: &str) -> S3Result<bool> {
    match value {
        Some(value) if value == holds => Ok(true),
        Some(value) if value == other => Ok(false),
        _ => Err(S3ErrorCode::MalformedXML.into()),
    }
}

fn accept(holds: bool, message: &'static str) -> S3Result<()> {
    match holds {
        true => Ok(()),
        false => Err(S3Error::with_message(S3ErrorCode::NotImplemented, message)),
    }
}
