//! Retention and legal hold in headers and documents.

use super::headers::exact_wall_time;
use super::request::Request;
use crate::error_details::invalid_argument;
use crate::xml::documents::RequestedRetention;
use messages::metadata::{LegalHold, ObjectLock, Retention, RetentionMode};
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3ErrorCode, S3Result, s3_error};
use std::time::SystemTime;

pub(crate) const MODE: &str = "x-amz-object-lock-mode";
pub(crate) const UNTIL: &str = "x-amz-object-lock-retain-until-date";
pub(crate) const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
/// Asks to bypass retention in governance mode.
pub(crate) const BYPASS: &str = "x-amz-bypass-governance-retention";

/// The lock that a request asks for its new object.
///
/// # Errors
/// A value is unknown, the date has passed, or a retention has only one of mode and date.
pub(crate) fn requested_lock(request: &Request) -> S3Result<ObjectLock> {
    let retention = match (
        request.header(MODE)?,
        request.date(UNTIL, TimestampFormat::DateTime)?,
    ) {
        (None, None) => None,
        (Some(mode), Some(until)) => Some(Retention {
            mode: parse_mode(mode)
                .ok_or_else(|| invalid_argument(MODE, "Unknown wormMode directive."))?,
            until: exact_wall_time(&until),
        }),
        _ => {
            return Err(invalid_argument(
                UNTIL,
                format!("{UNTIL} and {MODE} must both be supplied"),
            ));
        }
    };
    check_date(retention)?;
    let unknown = || invalid_argument(LEGAL_HOLD, "Legal Hold must be either of 'ON' or 'OFF'");
    let legal_hold = request
        .header(LEGAL_HOLD)?
        .map(|name| parse_hold(name).ok_or_else(unknown));
    Ok(ObjectLock {
        retention,
        legal_hold: legal_hold.transpose()?,
    })
}

/// Reads the retention in a document. `None`: the document is empty.
pub(crate) fn parse_retention(document: &RequestedRetention) -> S3Result<Option<Retention>> {
    match document.event_hold.as_deref() {
        None | Some("OFF") => {}
        Some("ON") => {
            return Err(s3_error!(
                NotImplemented,
                "Event holds are not implemented. Use a legal hold."
            ));
        }
        Some(_) => return Err(S3ErrorCode::MalformedXML.into()),
    }
    let retention = match (&document.mode, &document.until) {
        // A document that only ends an event hold must not remove the retention.
        (None, None) if document.event_hold.is_none() => return Ok(None),
        (Some(mode), Some(until)) => parse_mode(mode).map(|mode| Retention {
            mode,
            until: exact_wall_time(until),
        }),
        _ => None,
    };
    let retention = Some(retention.ok_or(S3ErrorCode::MalformedXML)?);
    check_date(retention)?;
    Ok(retention)
}

pub(crate) fn parse_hold(name: &str) -> Option<LegalHold> {
    match name {
        "ON" => Some(LegalHold::On),
        "OFF" => Some(LegalHold::Off),
        _ => None,
    }
}

pub(crate) fn hold_name(hold: LegalHold) -> &'static str {
    match hold {
        LegalHold::On => "ON",
        LegalHold::Off => "OFF",
    }
}

/// The mode with this name in S3.
pub(crate) fn parse_mode(name: &str) -> Option<RetentionMode> {
    match name {
        "GOVERNANCE" => Some(RetentionMode::Governance),
        "COMPLIANCE" => Some(RetentionMode::Compliance),
        _ => None,
    }
}

/// The name of a mode in S3.
pub(crate) fn mode_name(mode: RetentionMode) -> &'static str {
    match mode {
        RetentionMode::Governance => "GOVERNANCE",
        RetentionMode::Compliance => "COMPLIANCE",
    }
}

/// Refuses a retention that has ended before it begins.
fn check_date(retention: Option<Retention>) -> S3Result<()> {
    let now = || exact_wall_time(&Timestamp::from(SystemTime::now()));
    match retention.is_some_and(|retention| retention.until <= now()) {
        true => Err(invalid_argument(
            UNTIL,
            "The retain until date must be in the future!",
        )),
        false => Ok(()),
    }
}
