//! Writes lifecycle rules as clients read them.

use crate::xml;
use time::{Date, OffsetDateTime};
use types::lifecycle::{
    Expiration, FilterForm, LifecycleRule, OldVersionExpiration, RuleFilter, Transition,
    TransitionTime,
};

/// Writes a rule as an element.
pub(super) fn write_rule(xml: &mut String, rule: &LifecycleRule) {
    xml.push_str("<Rule>");
    element(xml, "ID", &rule.id);
    write_filter(xml, &rule.filter);
    let status = if rule.disabled { "Disabled" } else { "Enabled" };
    element(xml, "Status", status);
    if let Some(expiration) = rule.expiration {
        xml.push_str("<Expiration>");
        match expiration {
            Expiration::Days(days) => element(xml, "Days", &days.to_string()),
            Expiration::Date(date) => element(xml, "Date", &date_text(date)),
            Expiration::DeleteMarkers(removed) => {
                element(xml, "ExpiredObjectDeleteMarker", &removed.to_string());
            }
        }
        xml.push_str("</Expiration>");
    }
    if let Some(old) = rule.old_versions {
        xml.push_str("<NoncurrentVersionExpiration>");
        write_old_versions(xml, old);
        xml.push_str("</NoncurrentVersionExpiration>");
    }
    if let Some(days) = rule.abort_uploads {
        xml.push_str("<AbortIncompleteMultipartUpload>");
        element(xml, "DaysAfterInitiation", &days.to_string());
        xml.push_str("</AbortIncompleteMultipartUpload>");
    }
    for transition in &rule.transitions {
        write_transition(xml, *transition);
    }
    xml.push_str("</Rule>");
}

fn write_transition(xml: &mut String, Transition { when, to }: Transition) {
    let name = match when {
        TransitionTime::Old(_) => "NoncurrentVersionTransition",
        _ => "Transition",
    };
    xml.extend(["<", name, ">"]);
    match when {
        TransitionTime::Days(days) => element(xml, "Days", &days.to_string()),
        TransitionTime::Date(date) => element(xml, "Date", &date_text(date)),
        TransitionTime::Old(old) => write_old_versions(xml, old),
    }
    element(xml, "StorageClass", to.name());
    xml.extend(["</", name, ">"]);
}

fn write_old_versions(xml: &mut String, old: OldVersionExpiration) {
    element(xml, "NoncurrentDays", &old.days.to_string());
    if let Some(keep) = old.keep {
        element(xml, "NewerNoncurrentVersions", &keep.to_string());
    }
}

fn write_filter(xml: &mut String, filter: &RuleFilter) {
    let (begin, end) = match filter.form {
        FilterForm::Rule => ("", ""),
        FilterForm::Filter => ("<Filter>", "</Filter>"),
        FilterForm::And => ("<Filter><And>", "</And></Filter>"),
    };
    xml.push_str(begin);
    if let Some(prefix) = &filter.prefix {
        element(xml, "Prefix", prefix);
    }
    if let Some(size) = filter.larger_than {
        element(xml, "ObjectSizeGreaterThan", &size.to_string());
    }
    if let Some(size) = filter.smaller_than {
        element(xml, "ObjectSizeLessThan", &size.to_string());
    }
    for (key, value) in &filter.tags {
        xml.push_str("<Tag>");
        element(xml, "Key", key);
        element(xml, "Value", value);
        xml.push_str("</Tag>");
    }
    xml.push_str(end);
}

/// Writes an element with this text.
fn element(document: &mut String, name: &str, text: &str) {
    document.push_str(&xml::element(name, text));
}

/// `2030-01-31T00:00:00.000Z`.
pub(super) fn date_text(ms: u64) -> String {
    let seconds = i64::try_from(ms / 1000).unwrap_or(i64::MAX);
    let date = OffsetDateTime::from_unix_timestamp(seconds).map_or(Date::MAX, OffsetDateTime::date);
    format!("{date}T00:00:00.000Z")
}
