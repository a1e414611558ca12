//! Usage and quotas in the output and the arguments of `bucket` and `tenant`.

use crate::output::display::size;
use crate::output::json_text::write_json;
use anyhow::Result;
use host::stdout::write_line;
use messages::usage::{LimitChange, Quota, QuotaChange, Usage, UsageCount};
use serde_json::Value;
use types::ByteCount;

/// The quota arguments.
#[derive(clap::Args)]
#[group(required = true, multiple = true)]
pub struct QuotaArgs {
    /// Largest number of bytes, in objects and unfinished uploads; a size such as 10TB or 1.5TiB; or none
    #[arg(long, value_name = "N", value_parser = bytes)]
    bytes: Option<LimitChange>,
    /// Largest number of objects, where each version counts; or none
    #[arg(long, value_name = "N", value_parser = objects)]
    objects: Option<LimitChange>,
    /// No limit at all
    #[arg(long, conflicts_with_all = ["bytes", "objects"])]
    none: bool,
}

impl QuotaArgs {
    /// The change. Limits that are not named stay.
    pub fn to_change(&self) -> QuotaChange {
        let unnamed = if self.none {
            LimitChange::Unlimited
        } else {
            LimitChange::Keep
        };
        QuotaChange {
            bytes: self.bytes.unwrap_or(unnamed),
            objects: self.objects.unwrap_or(unnamed),
        }
    }
}

/// Prints the quota that a bucket or tenant now has.
pub fn write_quota(json: bool, holder: &str, quota: &Quota) -> Result<()> {
    match json {
        true => write_json(quota),
        false => write_line(&format!("{holder}: quota {}", quota_text(quota))),
    }
}

/// A quota for people.
pub fn quota_text(quota: &Quota) -> String {
    let bytes = quota.bytes.map(|most| ByteCount::new(most).to_string());
    let objects = quota.objects.map(|most| format!("{most} objects"));
    let limits: Vec<String> = bytes.into_iter().chain(objects).collect();
    match limits.is_empty() {
        true => "none".to_owned(),
        false => limits.join(", "),
    }
}

/// Objects and bytes for people.
pub fn usage_text(usage: &UsageCount) -> [String; 2] {
    match usage {
        UsageCount::Counted(used) => [used.objects.to_string(), size(used.quota_bytes())],
        _ => ["counting", ""].map(str::to_owned),
    }
}

/// Adds usage and quota for programs: numbers, or null while they are being counted.
pub fn with_usage(mut value: Value, usage: &UsageCount, quota: &Quota) -> Value {
    let used = match usage {
        UsageCount::Counted(used) => Some(used),
        _ => None,
    };
    value["objects"] = used.map(|used| used.objects).into();
    value["bytes"] = used.map(Usage::quota_bytes).into();
    value["quota_text"] = quota_text(quota).into();
    value
}

/// Every part of the usage, a row each.
pub fn usage_rows(usage: &UsageCount) -> Vec<Vec<String>> {
    let UsageCount::Counted(used) = usage else {
        return vec![row("objects", "counting")];
    };
    let Usage {
        objects,
        versions,
        delete_markers,
        bytes,
        uploads,
        upload_bytes,
        kept_versions,
        kept_bytes,
    } = *used;
    let counted = |name, count: u64| row(name, &count.to_string());
    let measured = |name, bytes| row(name, &format!("{bytes} ({})", size(bytes)));
    vec![
        counted("objects", objects),
        counted("versions", versions),
        counted("delete markers", delete_markers),
        measured("bytes", bytes),
        counted("uploads", uploads),
        measured("upload bytes", upload_bytes),
        counted("versions kept by data sets", kept_versions),
        measured("bytes kept by data sets", kept_bytes),
    ]
}

/// A row with a name and a value.
pub fn row(name: &str, value: &str) -> Vec<String> {
    vec![name.to_owned(), value.to_owned()]
}

/// How people write that there is no limit.
pub const NO_LIMIT: &str = "none";

/// A size, or no limit.
pub fn bytes(text: &str) -> Result<LimitChange, String> {
    if text == NO_LIMIT {
        return Ok(LimitChange::Unlimited);
    }
    let bytes = host::size::parse(text).map_err(|why| format!("{why}; or {NO_LIMIT}"))?;
    Ok(LimitChange::AtMost(bytes))
}

fn objects(text: &str) -> Result<LimitChange, String> {
    limit(text).ok_or_else(|| "give a number of objects, or none".to_owned())
}

pub fn limit(text: &str) -> Option<LimitChange> {
    if text == NO_LIMIT {
        return Some(LimitChange::Unlimited);
    }
    // `parse` would accept a sign.
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let number = digits.then(|| text.parse().ok()).flatten();
    number.map(LimitChange::AtMost)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Limits are read exactly, or refused.
    /// Method: a table of texts.
    #[test]
    fn limits_are_read() {
        for (text, meant) in [
            ("0", Some(LimitChange::AtMost(0))),
            ("1024", Some(LimitChange::AtMost(1024))),
            ("1KiB", Some(LimitChange::AtMost(1024))),
            ("10 GiB", Some(LimitChange::AtMost(10 << 30))),
            ("3TiB", Some(LimitChange::AtMost(3 << 40))),
            ("2PiB", Some(LimitChange::AtMost(2 << 50))),
            ("none", Some(LimitChange::Unlimited)),
            ("", None),
            ("+1", None),
            ("-1", None),
            ("1.5GiB", Some(LimitChange::AtMost(3 << 29))),
            ("10GB", Some(LimitChange::AtMost(10_000_000_000))),
            ("noneKiB", None),
            ("99999999PiB", None),
        ] {
            assert_eq!(bytes(text).ok(), meant, "{text:?}");
        }
        assert_eq!(objects("7"), Ok(LimitChange::AtMost(7)));
        assert_eq!(objects("none"), Ok(LimitChange::Unlimited));
        assert!(objects("7KiB").is_err());
    }

    /// Quotas and usage are shown completely.
    #[test]
    fn quotas_are_shown() {
        let quota = |bytes, objects| quota_text(&Quota { bytes, objects });
        assert_eq!(quota(None, None), "none");
        assert_eq!(quota(Some(10 << 30), None), "10 GiB");
        assert_eq!(quota(Some(5), Some(7)), "5 B, 7 objects");
        assert_eq!(usage_text(&UsageCount::Counting)[0], "counting");
        let used = Usage {
            objects: 2,
            bytes: 1 << 20,
            upload_bytes: 1 << 19,
            ..Usage::default()
        };
        assert_eq!(usage_text(&UsageCount::Counted(used)), ["2", "1.5 MiB"]);
        assert_eq!(
            usage_rows(&UsageCount::Counted(used))[3],
            ["bytes", "1048576 (1.0 MiB)"]
        );
    }
}
