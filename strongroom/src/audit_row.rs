//! A record of the audit trail as reports and other programs get it.

use serde::Serialize;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use types::LabelCatalogue;
use types::wire::metadata::WallTime;
use types::wire::trail::AuditRecord;

/// A record. What is not known is empty.
#[derive(Debug, Serialize)]
pub(crate) struct AuditRow {
    pub(crate) time: String,
    pub(crate) user: String,
    pub(crate) access_key: String,
    pub(crate) address: String,
    pub(crate) operation: String,
    pub(crate) bucket: String,
    pub(crate) object: String,
    pub(crate) version: String,
    /// Where the range that was handed out begins.
    pub(crate) first_byte: Option<u64>,
    pub(crate) bytes: Option<u64>,
    pub(crate) label: String,
    pub(crate) result: String,
    pub(crate) request: String,
    pub(crate) detail: String,
    pub(crate) caller: String,
    pub(crate) server: u64,
}

impl AuditRow {
    /// The names of its fields, in the order of a CSV file.
    pub(crate) const FIELDS: [&str; 16] = [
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
    ];

    /// The record of a server. An empty `result` means that it was done.
    pub(crate) fn new(
        server: u64,
        record: &AuditRecord,
        result: &str,
        names: &LabelCatalogue,
    ) -> Self {
        let origin = &record.origin;
        let operation = match origin.operation.is_empty() {
            true => &record.call,
            false => &origin.operation,
        };
        let user = match origin.user.is_empty() {
            // Refused before anybody was known to have sent it.
            true if record.call == "note_refused" => "not known",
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
                None => String::new(),
            },
            result: if result.is_empty() { "done" } else { result }.to_owned(),
            request: origin.request.clone(),
            detail: record.subject.clone(),
            caller: record.caller.clone(),
            server,
        }
    }

    /// The values of its fields.
    pub(crate) fn cells(&self) -> [String; Self::FIELDS.len()] {
        let mut fields = serde_json::to_value(self).expect("texts and numbers");
        Self::FIELDS.map(|name| match fields[name].take() {
            Value::String(text) => text,
            Value::Null => String::new(),
            number => number.to_string(),
        })
    }
}

/// To the millisecond, in UTC.
pub(crate) fn shown_time(time: WallTime) -> String {
    let nanos = i128::from(time.0) * 1_000_000;
    let time = OffsetDateTime::from_unix_timestamp_nanos(nanos);
    let shown = time.ok().and_then(|time| time.format(&Rfc3339).ok());
    shown.unwrap_or_else(|| "?".to_owned())
}
