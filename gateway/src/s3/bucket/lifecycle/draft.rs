//! Lifecycle rules as a document has them, and the checks that make [`LifecycleRules`] out of them.

use super::transitions::{self, TransitionDraft};
use crate::xml::documents::set;
use s3s::xml::{DeError, DeResult, Deserialize, Deserializer};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use std::collections::HashSet;
use time::format_description::well_known::Iso8601;
use time::{Date, OffsetDateTime, PrimitiveDateTime, Time};
use types::lifecycle::{
    DAY_MS, Expiration, FilterForm, LifecycleRule, LifecycleRules, MAX_RULES, OldVersionExpiration,
    RuleFilter,
};

/// Characters of a rule's name.
const MAX_ID_LENGTH: usize = 255;
/// Most old versions that a rule keeps.
const MAX_KEPT: i64 = 100;

/// The rules of a document, as they are written.
pub(super) struct RuleDrafts(Vec<RuleDraft>);

#[derive(Default)]
struct RuleDraft {
    id: Option<String>,
    status: Option<String>,
    prefix: Option<String>,
    filter: Option<FilterDraft>,
    expiration: Option<ExpirationDraft>,
    old_versions: Option<OldVersionDraft>,
    abort_uploads: Option<Option<i64>>,
    transitions: Vec<TransitionDraft>,
}

#[derive(Default)]
struct FilterDraft {
    conditions: RuleFilter,
    /// How many elements `Filter` has.
    elements: usize,
}

#[derive(Default)]
struct ExpirationDraft {
    days: Option<i64>,
    date: Option<String>,
    delete_markers: Option<bool>,
}

#[derive(Default)]
struct OldVersionDraft {
    days: Option<i64>,
    keep: Option<i64>,
}

impl<'xml> Deserialize<'xml> for RuleDrafts {
    fn deserialize(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        xml.named_element("LifecycleConfiguration", |xml| {
            let mut rules = Vec::new();
            xml.for_each_element(|xml, name| match name {
                b"Rule" => {
                    rules.push(read_rule(xml)?);
                    Ok(())
                }
                _ => Err(DeError::UnexpectedTagName),
            })?;
            Ok(Self(rules))
        })
    }
}

fn read_rule(xml: &mut Deserializer<'_>) -> DeResult<RuleDraft> {
    let mut rule = RuleDraft::default();
    xml.for_each_element(|xml, name| match name {
        b"ID" => set(&mut rule.id, read_text(xml)?),
        b"Status" => set(&mut rule.status, read_text(xml)?),
        b"Prefix" => set(&mut rule.prefix, read_text(xml)?),
        b"Filter" => set(&mut rule.filter, read_filter(xml)?),
        b"Expiration" => set(&mut rule.expiration, read_expiration(xml)?),
        b"NoncurrentVersionExpiration" => set(&mut rule.old_versions, read_old_versions(xml)?),
        b"AbortIncompleteMultipartUpload" => {
            let mut days = None;
            xml.for_each_element(|xml, name| match name {
                b"DaysAfterInitiation" => set(&mut days, read_number(xml)?),
                _ => Err(DeError::UnexpectedTagName),
            })?;
            set(&mut rule.abort_uploads, days)
        }
        b"Transition" | b"NoncurrentVersionTransition" => {
            let old = name != b"Transition";
            rule.transitions.push(TransitionDraft::read(xml, old)?);
            Ok(())
        }
        _ => Err(DeError::UnexpectedTagName),
    })?;
    Ok(rule)
}

fn read_filter(xml: &mut Deserializer<'_>) -> DeResult<FilterDraft> {
    let mut filter = FilterDraft::default();
    xml.for_each_element(|xml, name| {
        filter.elements += 1;
        let conditions = &mut filter.conditions;
        if name != b"And" {
            return read_condition(xml, name, conditions);
        }
        conditions.form = FilterForm::And;
        xml.for_each_element(|xml, name| read_condition(xml, name, conditions))
    })?;
    Ok(filter)
}

fn read_condition(
    xml: &mut Deserializer<'_>,
    name: &[u8],
    conditions: &mut RuleFilter,
) -> DeResult {
    match name {
        b"Prefix" => set(&mut conditions.prefix, read_text(xml)?),
        b"ObjectSizeGreaterThan" => set(&mut conditions.larger_than, read_size(xml)?),
        b"ObjectSizeLessThan" => set(&mut conditions.smaller_than, read_size(xml)?),
        b"Tag" => {
            let (mut key, mut value) = (None, None);
            xml.for_each_element(|xml, name| match name {
                b"Key" => set(&mut key, read_text(xml)?),
                b"Value" => set(&mut value, read_text(xml)?),
                _ => Err(DeError::UnexpectedTagName),
            })?;
            let tag = key.zip(value).ok_or(DeError::MissingField)?;
            conditions.tags.push(tag);
            Ok(())
        }
        _ => Err(DeError::UnexpectedTagName),
    }
}

fn read_expiration(xml: &mut Deserializer<'_>) -> DeResult<ExpirationDraft> {
    let mut expiration = ExpirationDraft::default();
    xml.for_each_element(|xml, name| match name {
        b"Days" => set(&mut expiration.days, read_number(xml)?),
        b"Date" => set(&mut expiration.date, read_text(xml)?),
        b"ExpiredObjectDeleteMarker" => {
            let removed = match read_text(xml)?.trim() {
                "true" | "1" => true,
                "false" | "0" => false,
                _ => return Err(DeError::InvalidContent),
            };
            set(&mut expiration.delete_markers, removed)
        }
        _ => Err(DeError::UnexpectedTagName),
    })?;
    Ok(expiration)
}

fn read_old_versions(xml: &mut Deserializer<'_>) -> DeResult<OldVersionDraft> {
    let mut old = OldVersionDraft::default();
    xml.for_each_element(|xml, name| match name {
        b"NoncurrentDays" => set(&mut old.days, read_number(xml)?),
        b"NewerNoncurrentVersions" => set(&mut old.keep, read_number(xml)?),
        _ => Err(DeError::UnexpectedTagName),
    })?;
    Ok(old)
}

pub(super) fn read_text(xml: &mut Deserializer<'_>) -> DeResult<String> {
    xml.text(|text| Ok(text.to_owned()))
}

pub(super) fn read_number(xml: &mut Deserializer<'_>) -> DeResult<i64> {
    xml.text(|text| text.trim().parse().map_err(|_| DeError::InvalidContent))
}

fn read_size(xml: &mut Deserializer<'_>) -> DeResult<u64> {
    xml.text(|text| text.trim().parse().map_err(|_| DeError::InvalidContent))
}

impl RuleDrafts {
    /// The rules that a document asks for.
    ///
    /// # Errors
    /// They are malformed or contradictory, or ask for what is not implemented.
    pub(super) fn check(self) -> S3Result<LifecycleRules> {
        let Self(drafts) = self;
        if drafts.is_empty() {
            return Err(S3ErrorCode::MalformedXML.into());
        }
        if drafts.len() > MAX_RULES {
            return Err(s3_error!(
                InvalidRequest,
                "A bucket can have {MAX_RULES} lifecycle rules at most."
            ));
        }
        let mut ids = HashSet::new();
        for id in drafts.iter().filter_map(RuleDraft::given_id) {
            if id.chars().count() > MAX_ID_LENGTH {
                return Err(s3_error!(
                    InvalidArgument,
                    "ID length should not exceed allowed limit of {MAX_ID_LENGTH}"
                ));
            }
            if !ids.insert(id.to_owned()) {
                return Err(s3_error!(
                    InvalidArgument,
                    "Rule ID must be unique. Found same ID for more than one rule"
                ));
            }
        }
        let mut numbered = (1..).map(|number: u32| format!("rule-{number}"));
        let mut new_id = || {
            let free = numbered.find(|id| !ids.contains(id));
            free.expect("there are few rules")
        };
        let rules = drafts.into_iter().map(|draft| {
            let id = draft.given_id().map(str::to_owned);
            draft.check(id.unwrap_or_else(&mut new_id))
        });
        rules.collect::<S3Result<_>>().map(LifecycleRules)
    }
}

impl RuleDraft {
    fn given_id(&self) -> Option<&str> {
        self.id.as_deref().filter(|id| !id.is_empty())
    }

    fn check(self, id: String) -> S3Result<LifecycleRule> {
        let disabled = match self.status.as_deref().map(str::trim) {
            Some("Enabled") => false,
            Some("Disabled") => true,
            _ => return Err(S3ErrorCode::MalformedXML.into()),
        };
        let transitions = transitions::check(self.transitions)?;
        let filter = check_filter(self.prefix, self.filter)?;
        let has_tags = !filter.tags.is_empty();
        let has_sizes = filter.larger_than.is_some() || filter.smaller_than.is_some();
        let expiration = self.expiration.map(ExpirationDraft::check).transpose()?;
        if has_tags && matches!(expiration, Some(Expiration::DeleteMarkers(_))) {
            return Err(s3_error!(
                InvalidRequest,
                "ExpiredObjectDeleteMarker cannot be specified with Tags."
            ));
        }
        let old_versions = self.old_versions.map(OldVersionDraft::check).transpose()?;
        let abort_uploads = self.abort_uploads.map(|days| {
            if has_tags || has_sizes {
                return Err(s3_error!(
                    InvalidRequest,
                    "AbortIncompleteMultipartUpload cannot be specified with Tags or object sizes."
                ));
            }
            let days = days.ok_or(S3ErrorCode::MalformedXML)?;
            check_days(
                days,
                "DaysAfterInitiation",
                "AbortIncompleteMultipartUpload",
            )
        });
        let abort_uploads = abort_uploads.transpose()?;
        let removes = expiration.is_some() || old_versions.is_some() || abort_uploads.is_some();
        if !removes && transitions.is_empty() {
            return Err(s3_error!(
                InvalidRequest,
                "At least one action needs to be specified in a rule."
            ));
        }
        Ok(LifecycleRule {
            id,
            disabled,
            filter,
            expiration,
            old_versions,
            abort_uploads,
            transitions,
        })
    }
}

/// A rule has either a `Filter` or, in the older form, a `Prefix`.
fn check_filter(prefix: Option<String>, filter: Option<FilterDraft>) -> S3Result<RuleFilter> {
    let filter = match (prefix, filter) {
        (Some(prefix), None) => RuleFilter {
            form: FilterForm::Rule,
            prefix: Some(prefix),
            ..RuleFilter::default()
        },
        (None, Some(filter)) if filter.elements <= 1 => filter.conditions,
        _ => return Err(S3ErrorCode::MalformedXML.into()),
    };
    let mut names = HashSet::new();
    if !filter.tags.iter().all(|(name, _)| names.insert(name)) {
        return Err(s3_error!(
            InvalidRequest,
            "Duplicate Tag Keys are not allowed."
        ));
    }
    if let (Some(larger), Some(smaller)) = (filter.larger_than, filter.smaller_than)
        && smaller <= larger
    {
        return Err(s3_error!(
            InvalidRequest,
            "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'."
        ));
    }
    Ok(filter)
}

impl ExpirationDraft {
    fn check(self) -> S3Result<Expiration> {
        match (self.days, self.date, self.delete_markers) {
            (Some(days), None, None) => {
                check_days(days, "Days", "Expiration").map(Expiration::Days)
            }
            (None, Some(date), None) => parse_date(date.trim()).map(Expiration::Date),
            (None, None, Some(removed)) => Ok(Expiration::DeleteMarkers(removed)),
            _ => Err(S3ErrorCode::MalformedXML.into()),
        }
    }
}

impl OldVersionDraft {
    fn check(self) -> S3Result<OldVersionExpiration> {
        let days = self.days.ok_or(S3ErrorCode::MalformedXML)?;
        let days = check_days(days, "NoncurrentDays", "NoncurrentVersionExpiration")?;
        let keep = check_kept(self.keep, "NoncurrentVersionExpiration")?;
        Ok(OldVersionExpiration { days, keep })
    }
}

pub(super) fn check_kept(keep: Option<i64>, action: &str) -> S3Result<Option<u32>> {
    let keep = keep.map(|keep| match u32::try_from(keep) {
        Ok(kept) if (1..=MAX_KEPT).contains(&keep) => Ok(kept),
        _ => Err(s3_error!(
            InvalidArgument,
            "'NewerNoncurrentVersions' for {action} action must be between 1 and {MAX_KEPT}"
        )),
    });
    keep.transpose()
}

fn check_days(days: i64, element: &str, action: &str) -> S3Result<u32> {
    match u32::try_from(days) {
        Ok(days) if days > 0 && i32::try_from(days).is_ok() => Ok(days),
        _ => Err(s3_error!(
            InvalidArgument,
            "'{element}' for {action} action must be a positive integer"
        )),
    }
}

/// Reads a date in any form of ISO 8601 with hyphens. Without an offset it is in UTC. Returns milliseconds since 1970.
pub(super) fn parse_date(text: &str) -> S3Result<u64> {
    let format = &Iso8601::PARSING;
    let utc = |date: PrimitiveDateTime| date.assume_utc();
    let parsed = OffsetDateTime::parse(text, format)
        .or_else(|_| PrimitiveDateTime::parse(text, format).map(utc))
        .or_else(|_| Date::parse(text, format).map(|date| utc(date.with_time(Time::MIDNIGHT))));
    let parsed = parsed.ok().filter(|_| text.contains('-'));
    let parsed = parsed.ok_or_else(|| S3Error::from(S3ErrorCode::MalformedXML))?;
    let ms = parsed.unix_timestamp_nanos().div_euclid(1_000_000);
    if ms.rem_euclid(i128::from(DAY_MS)) != 0 || parsed.nanosecond() != 0 {
        return Err(s3_error!(InvalidArgument, "'Date' must be at midnight GMT"));
    }
    // Any date before 1970 is long past.
    Ok(u64::try_from(ms).unwrap_or(0))
}
