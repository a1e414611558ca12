//! A record of the audit trail as reports and other programs get it.

use super::plain_words::plain_words;
use super::{AuditKind, AuditRecord};
use crate::metadata::WallTime;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use types::LabelCatalogue;

/// Calls that only prepare what a request is for.
pub(super) const PREPARING_CALLS: [&str; 2] = ["issue_blobs", "named_key"];

/// A record. What is not known is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditRow {
    /// When, as [`shown_time`] writes it.
    pub time: String,
    /// The user, the session of a role, or else who called.
    pub user: String,
    /// The id of the access key.
    pub access_key: String,
    /// The address of the client.
    pub address: String,
    /// The S3 operation, or else the call.
    pub operation: String,
    /// The name of the bucket, or of the data set version.
    pub bucket: String,
    /// The key of the object, or a prefix.
    pub object: String,
    /// The version of the object.
    pub version: String,
    /// Where the range that was handed out begins.
    pub first_byte: Option<u64>,
    /// How many bytes were handed out.
    pub bytes: Option<u64>,
    /// The label of the bucket, or that a sign-in has given.
    pub label: String,
    /// [`Self::DONE`], [`Self::NOT_KNOWN`], or why it was not done.
    pub result: String,
    /// The id of the request.
    pub request: String,
    /// Other arguments, in plain words, and the identity of a data set version.
    pub detail: String,
    /// The gateway or operator that called.
    pub caller: String,
    /// The metadata server.
    pub server: u64,
    /// Who assumed the role.
    pub via: String,
    /// [`Self::READ`] for what reads from a bucket, and [`Self::CHANGE`] for what changes anything.
    pub access: String,
    /// The call to the metadata server.
    pub call: String,
}

impl AuditRow {
    /// The result of what was carried out.
    pub const DONE: &str = "done";
    /// The result of a command whose server failed before it recorded the outcome.
    pub const NOT_KNOWN: &str = "not known";
    /// The access of a read.
    pub const READ: &str = "read";
    /// The access of a change.
    pub const CHANGE: &str = "change";
    /// How the detail begins if the bytes of a read are not consecutive. The number of the byte behind the last follows.
    pub const IN_PIECES: &str = "in pieces, before byte ";

    /// The names of its fields, in the order of a CSV file.
    pub const FIELDS: [&str; 19] = [
        "time",
        "user",
        "access_key",
        "address",
        "operation",
        "bucket",
        "object",
        "version",
        "first_byte",
        "bytes",
        "label",
        "result",
        "request",
        "detail",
        "caller",
        "server",
        "via",
        "access",
        "call",
    ];

    /// The record of a server. An empty `result` means that it was done.
    pub fn new(server: u64, record: &AuditRecord, result: &str, names: &LabelCatalogue) -> Self {
        let origin = &record.origin;
        let operation = match origin.operation.is_empty() {
            true => &record.call,
            false => &origin.operation,
        };
        let user = match origin.user.is_empty() {
            // Refused before anybody was known to have sent it.
            true if record.call == AuditRecord::REFUSAL => Self::NOT_KNOWN,
            true if record.call == AuditRecord::SIGN_IN => Self::NOT_KNOWN,
            true => &record.caller,
            false => &origin.user,
        };
        let version = record.version.map(|version| version.to_string());
        Self {
            time: shown_time(record.time),
            user: user.to_owned(),
            access_key: origin.key.clone(),
            address: origin.address.clone(),
            operation: operation.clone(),
            bucket: record.bucket.clone(),
            object: record.object.clone(),
            version: version.unwrap_or_default(),
            first_byte: record.range.map(|(first, _)| first),
            bytes: record.range.map(|(_, count)| count),
            label: match record.bucket_id {
                Some(_) => names.text(&record.label),
                None if record.call == AuditRecord::SIGN_IN => {
                    origin.label.iter().map(|it| names.text(it)).collect()
                }
                None => String::new(),
            },
            result: if result.is_empty() {
                Self::DONE
            } else {
                result
            }
            .to_owned(),
            request: origin.request.clone(),
            detail: detail(record, names),
            caller: record.caller.clone(),
            server,
            via: origin.via.clone(),
            access: access(record).to_owned(),
            call: record.call.clone(),
        }
    }

    /// The values of its fields.
    pub fn cells(&self) -> [String; Self::FIELDS.len()] {
        let mut fields = serde_json::to_value(self).expect("texts and numbers");
        Self::FIELDS.map(|name| match fields[name].take() {
            Value::String(text) => text,
            Value::Null => String::new(),
            number => number.to_string(),
        })
    }
}

fn access(record: &AuditRecord) -> &'static str {
    let call = record.call.as_str();
    if call == AuditRecord::REFUSAL {
        let verbs = ["Get", "Head", "List", "BatchGet", "GET", "HEAD"];
        let operation = &record.origin.operation;
        return match verbs.iter().any(|verb| operation.starts_with(verb)) {
            _ if operation.is_empty() => "",
            _ if record.subject == AuditRecord::COPY_SOURCE => AuditRow::READ,
            true => AuditRow::READ,
            false => AuditRow::CHANGE,
        };
    }
    match record.kind {
        _ if PREPARING_CALLS.contains(&call) => "",
        AuditKind::Read if record.bucket.is_empty() || call == "bucket_report" => "",
        AuditKind::Read => AuditRow::READ,
        AuditKind::Command if record.subject == AuditRecord::COPY_SOURCE => AuditRow::READ,
        AuditKind::Command | AuditKind::Outcome => AuditRow::CHANGE,
    }
}

/// To the millisecond, in UTC, as RFC 3339 writes it.
pub fn shown_time(time: WallTime) -> String {
    let nanos = i128::from(time.0) * 1_000_000;
    let time = OffsetDateTime::from_unix_timestamp_nanos(nanos);
    let shown = time.ok().and_then(|time| time.format(&Rfc3339).ok());
    shown.unwrap_or_else(|| "?".to_owned())
}

/// A moment from 1970 on, as RFC 3339 writes it.
pub fn parse_time(text: &str) -> Option<WallTime> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    let millis = time.unix_timestamp_nanos() / 1_000_000;
    u64::try_from(millis).ok().map(WallTime)
}

fn detail(record: &AuditRecord, names: &LabelCatalogue) -> String {
    let words = plain_words(&record.subject, record.bucket_id, names);
    match record.dataset_identity {
        Some(identity) if words.is_empty() => format!("identity {identity}"),
        Some(identity) => format!("{words}; identity {identity}"),
        None => words,
    }
}
