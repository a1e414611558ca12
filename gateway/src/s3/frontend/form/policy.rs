//! The policy of a form: until when it may be sent, and what its fields and its file may be.
//!
//! ```json
//! {"expiration": "2027-01-01T00:00:00Z", "conditions": [
//!     {"bucket": "uploads"},
//!     ["eq", "$acl", "private"],
//!     ["starts-with", "$key", "user/"],
//!     ["content-length-range", 1, 1048576]
//! ]}
//! ```
//!
//! Every condition must hold, and every field must have one, except those in [`is_exempt`]. So whoever signed the
//! policy has agreed to everything in the form.

use super::fields::Form;
use crate::s3::call::{LengthRange, MAX_BODY_LENGTH};
use crate::xml;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Error, S3Result, s3_error};
use serde::Deserialize;
use serde_json::Value;
use std::time::SystemTime;
use types::size::ByteCount;

/// The range without a policy.
pub(super) const ANY_LENGTH: LengthRange = LengthRange {
    min: ByteCount::ZERO,
    max: ByteCount::new(MAX_BODY_LENGTH),
};

/// A parsed policy.
#[derive(Debug)]
pub(super) struct Policy {
    expiration: Timestamp,
    conditions: Vec<Condition>,
}

#[derive(Debug, PartialEq)]
enum Condition {
    Field {
        operator: Operator,
        /// In lower case.
        name: String,
        value: String,
    },
    Length {
        min: u64,
        max: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Operator {
    Equals,
    StartsWith,
}

#[derive(Deserialize)]
struct Document {
    expiration: Option<Value>,
    conditions: Option<Value>,
}

impl Policy {
    /// Parses the text of the field `policy`: JSON in base64.
    ///
    /// # Errors
    /// `InvalidPolicyDocument`: it is not a policy.
    pub(super) fn parse(encoded: &str) -> S3Result<Self> {
        let encoded: String = encoded.split_ascii_whitespace().collect();
        let text = STANDARD.decode(encoded).ok();
        let text = text.and_then(|text| String::from_utf8(text).ok());
        let text = text.ok_or_else(|| invalid("It is not JSON in base64."))?;
        let text = text.trim_start_matches('\u{feff}');
        let document: Document =
            serde_json::from_str(&plain_escapes(text)).map_err(|_| invalid("Invalid JSON."))?;
        let expiration = document
            .expiration
            .ok_or_else(|| invalid("Policy missing expiration."))?;
        let expiration = expiration.as_str().and_then(parse_time);
        let Some(Value::Array(conditions)) = document.conditions else {
            return Err(invalid("Policy missing conditions."));
        };
        Ok(Self {
            expiration: expiration.ok_or_else(|| invalid("Invalid 'expiration' value."))?,
            conditions: conditions
                .iter()
                .map(Condition::parse)
                .collect::<S3Result<_>>()?,
        })
    }

    /// Compares a form with the policy. Returns which lengths its file may have. `bucket` is the one to which the form
    /// was sent.
    ///
    /// # Errors
    /// `AccessDenied`: the policy has expired, a condition does not hold, or a field has none.
    pub(super) fn check(
        &self,
        form: &Form,
        bucket: &str,
        now: SystemTime,
    ) -> S3Result<LengthRange> {
        if Timestamp::from(now) > self.expiration {
            return Err(denied("Policy expired."));
        }
        // A signature covers all buckets of its user, so the policy must name the one that is meant.
        let field = |name: &str| match name {
            "bucket" => Some(bucket),
            name => form.get(name),
        };
        let mut length = ANY_LENGTH;
        for condition in &self.conditions {
            match condition {
                Condition::Field {
                    operator,
                    name,
                    value,
                } => {
                    // A condition that allows any value also allows none. S3 wants an empty field then.
                    let allows_any = *operator == Operator::StartsWith && value.is_empty();
                    if !field(name).map_or(allows_any, |sent| operator.holds(name, sent, value)) {
                        return Err(failed(*operator, name, value));
                    }
                }
                Condition::Length { min, max } => {
                    length.min = length.min.max(ByteCount::new(*min));
                    length.max = length.max.min(ByteCount::new(*max));
                }
            }
        }
        if form.get("bucket").is_some_and(|sent| sent != bucket) {
            return Err(denied("The field 'bucket' names another bucket."));
        }
        let mut extra: Vec<&str> = Vec::new();
        for name in form.fields().map(|(name, _)| name).chain(["bucket"]) {
            if !self.covers(name) && !extra.contains(&name) {
                extra.push(name);
            }
        }
        match extra.is_empty() {
            true => Ok(length),
            false => Err(denied(&format!("Extra input fields: {}", extra.join(", ")))),
        }
    }

    fn covers(&self, field: &str) -> bool {
        let mut conditions = self.conditions.iter();
        is_exempt(field)
            || conditions.any(
                |condition| matches!(condition, Condition::Field { name, .. } if name == field),
            )
    }
}

/// Whether a field needs no condition: it is the signature, or has no effect. Unlike on S3, a checksum needs none
/// either. Only the sender can know it, and it can only make an upload fail.
fn is_exempt(field: &str) -> bool {
    matches!(
        field,
        "policy" | "x-amz-signature" | "signature" | "awsaccesskeyid"
    ) || field.starts_with("x-ignore-")
        || field.starts_with("x-amz-checksum-")
}

impl Operator {
    fn holds(self, name: &str, sent: &str, wanted: &str) -> bool {
        match self {
            Self::Equals => sent == wanted,
            // Several types can be sent in a list. The condition is for each.
            Self::StartsWith if name == "content-type" => {
                let mut kinds = sent.split(',');
                kinds.all(|kind| kind.trim_start().starts_with(wanted))
            }
            Self::StartsWith => sent.starts_with(wanted),
        }
    }
}

impl Condition {
    fn parse(condition: &Value) -> S3Result<Self> {
        match condition {
            Value::Object(pairs) => {
                let mut pairs = pairs.iter();
                let (Some((name, value)), None) = (pairs.next(), pairs.next()) else {
                    return Err(invalid(
                        "Invalid Simple-Condition: Simple-Conditions must have exactly one property specified.",
                    ));
                };
                let value = value.as_str();
                Ok(Self::Field {
                    operator: Operator::Equals,
                    name: name.to_ascii_lowercase(),
                    value: value
                        .ok_or_else(|| {
                            invalid("Invalid Simple-Condition: value must be a string.")
                        })?
                        .to_owned(),
                })
            }
            Value::Array(parts) => Self::parse_list(parts),
            _ => Err(invalid("A condition must be an object or a list.")),
        }
    }

    fn parse_list(parts: &[Value]) -> S3Result<Self> {
        let [operator, first, second] = parts else {
            return Err(invalid("A condition has an operator and two values."));
        };
        let operator = operator.as_str().unwrap_or_default().to_ascii_lowercase();
        let operator = match operator.as_str() {
            "content-length-range" => {
                let lengths = length(first).zip(length(second));
                let lengths = lengths.filter(|(min, max)| min <= max);
                let (min, max) = lengths.ok_or_else(|| {
                    invalid("Invalid content-length-range: a lower and an upper bound are needed.")
                })?;
                return Ok(Self::Length { min, max });
            }
            "eq" => Operator::Equals,
            "starts-with" => Operator::StartsWith,
            _ => {
                return Err(invalid(
                    "The operator of a condition is eq, starts-with or content-length-range.",
                ));
            }
        };
        let name = first.as_str().and_then(|name| name.strip_prefix('$'));
        let (name, value) = name.zip(second.as_str()).ok_or_else(|| {
            invalid("A condition compares a field, such as \"$key\", with a string.")
        })?;
        Ok(Self::Field {
            operator,
            name: name.to_ascii_lowercase(),
            value: value.to_owned(),
        })
    }
}

/// The error for a form whose field does not satisfy this condition.
fn failed(operator: Operator, name: &str, value: &str) -> S3Error {
    let operator = match operator {
        Operator::Equals => "eq",
        Operator::StartsWith => "starts-with",
    };
    let name = format!("${name}");
    let condition = Value::from(vec![operator, name.as_str(), value]);
    denied(&format!("Policy Condition failed: {condition}"))
}

/// A number, or its digits in a string, as some programs write it.
fn length(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// `2027-01-01T00:00:00Z`, with or without fractions of a second.
fn parse_time(text: &str) -> Option<Timestamp> {
    let has_form = text.get(10..11) == Some("T") && text.ends_with('Z');
    let time = Timestamp::parse(TimestampFormat::DateTime, text).ok();
    time.filter(|_| has_form)
}

/// Replaces the escape sequences that policies have and JSON does not: `\$` and `\v`.
fn plain_escapes(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(c) = characters.next() {
        match (c, (c == '\\').then(|| characters.next()).flatten()) {
            (_, Some('$')) => plain.push('$'),
            (_, Some('v')) => plain.push_str("\\u000b"),
            (_, Some(escaped)) => plain.extend([c, escaped]),
            (_, None) => plain.push(c),
        }
    }
    plain
}

fn denied(reason: &str) -> S3Error {
    let reason = xml::mask_control_characters(reason.to_owned());
    s3_error!(AccessDenied, "Invalid according to Policy: {reason}")
}

fn invalid(reason: &str) -> S3Error {
    s3_error!(InvalidPolicyDocument, "Invalid Policy: {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::time::{Duration, UNIX_EPOCH};

    /// 2026-01-01.
    const NOW: Duration = Duration::from_secs(1_767_225_600);

    fn check_at(document: &str, fields: &[(&str, &str)], now: SystemTime) -> Result<u64, String> {
        let policy = Policy::parse(&STANDARD.encode(document));
        let checked = policy.and_then(|policy| policy.check(&Form::of(fields), "b", now));
        let text = |error: S3Error| {
            let message = error.message().unwrap_or_default();
            format!("{}: {message}", error.code().as_str())
        };
        checked.map(|length| length.max.get()).map_err(text)
    }

    fn check(document: &str, fields: &[(&str, &str)]) -> Result<u64, String> {
        check_at(document, fields, UNIX_EPOCH + NOW)
    }

    fn with(conditions: &str) -> String {
        format!(
            r#"{{"expiration": "2026-01-01T00:10:00.000Z", "conditions": [{{"bucket": "b"}}, {conditions}]}}"#
        )
    }

    /// A form must satisfy each condition, and each of its fields must have one.
    /// Method: a table of conditions and fields, with the documented errors.
    #[test]
    fn conditions_decide() {
        let denied = |reason: &str| {
            Err(format!(
                "AccessDenied: Invalid according to Policy: {reason}"
            ))
        };
        let any = Ok(MAX_BODY_LENGTH);
        let failed = |condition: &str| denied(&format!("Policy Condition failed: {condition}"));
        for (conditions, fields, expected) in [
            (r#"{"key": "a"}"#, &[("key", "a")][..], any.clone()),
            (r#"{"KeY": "a"}"#, &[("key", "a")], any.clone()),
            (
                r#"{"key": "a"}"#,
                &[("key", "A")],
                failed(r#"["eq","$key","a"]"#),
            ),
            (r#"["Eq", "$Key", "a"]"#, &[("key", "a")], any.clone()),
            (
                r#"["StArTs-WiTh", "$KeY", "a/"]"#,
                &[("key", "a/b")],
                any.clone(),
            ),
            (
                r#"["starts-with", "$key", "a/"]"#,
                &[("key", "b")],
                failed(r#"["starts-with","$key","a/"]"#),
            ),
            (
                r#"["starts-with", "$key", ""]"#,
                &[("key", "")],
                any.clone(),
            ),
            (
                r#"["starts-with", "$key", ""], ["starts-with", "$acl", ""]"#,
                &[("key", "")],
                any.clone(),
            ),
            (
                r#"["starts-with", "$key", ""], ["starts-with", "$acl", "p"]"#,
                &[("key", "")],
                failed(r#"["starts-with","$acl","p"]"#),
            ),
            (
                r#"{"key": "a"}"#,
                &[("key", "a"), ("x-amz-checksum-crc32", "AAAAAA==")],
                any.clone(),
            ),
            (
                r#"["starts-with", "$key", ""]"#,
                &[("key", "a"), ("acl", "private"), ("x-amz-meta-a", "")],
                denied("Extra input fields: acl, x-amz-meta-a"),
            ),
            (
                r#"{"key": "a"}"#,
                &[
                    ("key", "a"),
                    ("policy", "x"),
                    ("x-amz-signature", "x"),
                    ("signature", "x"),
                    ("awsaccesskeyid", "x"),
                    ("x-ignore-this", "x"),
                ],
                any.clone(),
            ),
            (
                r#"["starts-with", "$Content-Type", "image/"]"#,
                &[("content-type", "image/jpg, image/png,image/gif")],
                any.clone(),
            ),
            (
                r#"["starts-with", "$Content-Type", "image/"]"#,
                &[("content-type", "image/jpg,text/plain")],
                failed(r#"["starts-with","$content-type","image/"]"#),
            ),
            (
                r#"{"key": "a"}"#,
                &[("key", "a"), ("bucket", "c")],
                denied("The field 'bucket' names another bucket."),
            ),
            (r#"["content-length-range", 1, 9]"#, &[], Ok(9)),
            (r#"["content-length-range", "1", "9"]"#, &[], Ok(9)),
            (
                r#"["content-length-range", 0, 5], ["content-length-range", 1, 9]"#,
                &[],
                Ok(5),
            ),
            // `\$` is a dollar sign, and `\\$` a backslash with one.
            (r#"{"key": "\$a"}"#, &[("key", "$a")], any.clone()),
            (r#"{"key": "\\$a"}"#, &[("key", r"\$a")], any.clone()),
            (r#"{"key": "\u00e4"}"#, &[("key", "ä")], any.clone()),
        ] {
            assert_eq!(check(&with(conditions), fields), expected, "{conditions}");
        }
    }

    /// A policy without a condition for the bucket allows nothing: its signature is valid for all buckets.
    #[test]
    fn the_bucket_is_named() {
        let time = r#""expiration": "2027-01-01T00:00:00Z""#;
        for (conditions, fields, reason) in [
            ("", &[][..], "Extra input fields: bucket"),
            (
                "",
                &[("bucket", "b"), ("key", "a")],
                "Extra input fields: bucket, key",
            ),
            (
                r#"{"bucket": "c"}"#,
                &[],
                r#"Policy Condition failed: ["eq","$bucket","c"]"#,
            ),
        ] {
            let document = format!(r#"{{{time}, "conditions": [{conditions}]}}"#);
            let error = check(&document, fields).expect_err("denied");
            assert!(error.ends_with(reason), "{error}");
        }
    }

    /// A policy ends with the second that it names.
    /// Method: times around it.
    #[test]
    fn policies_expire() {
        let document = with(r#"{"key": "a"}"#);
        let end = UNIX_EPOCH + NOW + Duration::from_secs(600);
        let fields = [("key", "a")];
        assert!(check_at(&document, &fields, end).is_ok());
        let late = check_at(&document, &fields, end + Duration::from_secs(1));
        let expired = "AccessDenied: Invalid according to Policy: Policy expired.";
        assert_eq!(late, Err(expired.to_owned()));
    }

    /// What is not a policy is refused as such.
    /// Method: a table of documents, and text that is not base64.
    #[test]
    fn other_documents_are_invalid() {
        let time = r#""expiration": "2027-01-01T00:00:00Z""#;
        let listed = |condition: &str| format!(r#"{{{time}, "conditions": [{condition}]}}"#);
        for document in [
            String::new(),
            "{".into(),
            "[]".into(),
            r#"{"conditions": []}"#.into(),
            r#"{"EXPIRATION": "2027-01-01T00:00:00Z", "conditions": []}"#.into(),
            format!(r#"{{{time}}}"#),
            format!(r#"{{{time}, "CONDITIONS": []}}"#),
            format!(r#"{{{time}, "conditions": {{}}}}"#),
            r#"{"expiration": "2027-01-01 00:00:00+00:00", "conditions": []}"#.into(),
            r#"{"expiration": 1800000000, "conditions": []}"#.into(),
            listed("{}"),
            listed(r#"{"a": "b", "c": "d"}"#),
            listed(r#"{"a": 5}"#),
            listed("[]"),
            listed("5"),
            listed(r#"["eq", "key", "a"]"#),
            listed(r#"["ends-with", "$key", "a"]"#),
            listed(r#"["content-length-range", 0]"#),
            listed(r#"["content-length-range", -1, 0]"#),
            listed(r#"["content-length-range", 5, 4]"#),
        ] {
            let error = check(&document, &[]).expect_err("invalid");
            assert!(error.starts_with("InvalidPolicyDocument"), "{document}");
        }
        assert!(Policy::parse("not base64!").is_err());
    }

    /// A document means the same however it was saved.
    /// Method: a byte-order mark, line ends of Windows and indentation; base64 in lines.
    #[test]
    fn spacing_has_no_meaning() {
        let fields = [("key", "a")];
        let document = with(r#"{"key": "a"}"#);
        let spaced = format!("\u{feff}{}\r\n", document.replace(' ', "\r\n\t "));
        assert_eq!(check(&spaced, &fields), check(&document, &fields));
        let lines = STANDARD.encode(&document);
        let lines = format!("{}\r\n{}\n", &lines[..76], &lines[76..]);
        assert!(Policy::parse(&lines).is_ok());
    }

    proptest! {
        /// A form passes exactly if every condition holds and every field has one.
        /// Method: random fields and conditions over few names and values, against the rule in its simplest form.
        #[test]
        fn a_form_passes_only_if_all_holds(
            fields in proptest::collection::btree_map("[a-c]", "[xy]{0,2}", 0..4),
            conditions in proptest::collection::vec(("[a-c]", "[xy]{0,1}", any::<bool>()), 0..5),
        ) {
            let listed = conditions.iter().map(|(name, value, exact)| {
                let operator = if *exact { "eq" } else { "starts-with" };
                format!(r#"["{operator}", "${name}", "{value}"]"#)
            });
            let all: Vec<String> = listed.chain([r#"{"bucket": "b"}"#.to_owned()]).collect();
            let sent: Vec<(&str, &str)> = fields.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
            let holds = conditions.iter().all(|(name, value, exact)| {
                fields.get(name).map_or(!exact && value.is_empty(), |sent| if *exact { sent == value } else { sent.starts_with(value) })
            });
            let covered = fields.keys().all(|name| conditions.iter().any(|(known, ..)| known == name));
            prop_assert_eq!(check(&with(&all.join(",")), &sent).is_ok(), holds && covered);
        }

        /// No text makes the parser panic.
        #[test]
        fn any_text_is_parsed_or_refused(text in any::<String>()) {
            let _ = Policy::parse(&STANDARD.encode(&text));
            let _ = Policy::parse(&text);
        }
    }
}
