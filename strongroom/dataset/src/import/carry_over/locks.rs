//! Gives an object version the retention and the legal hold of its source.
//!
//! They are asked for by their own calls. A GET leaves them out without an error if its caller may not see them.

use super::settings::{get_if_set, if_set, put_document};
use super::versions::ListedVersion;
use crate::findings::Kind;
use crate::import::target::Target;
use crate::source::bucket::SourceBucket;
use crate::source::failures::of_object;
use anyhow::Result;
use cli::client::s3_client::refusal;
use reqwest::Method;
use s3_endpoint::element;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

pub(super) fn copy(
    (source, theirs): (&SourceBucket, &ListedVersion),
    (target, ours): (&Target<'_>, &ListedVersion),
) -> Result<()> {
    let (from, to) = (
        source.location.path_of(&theirs.key),
        target.location.path_of(&ours.key),
    );
    for parameter in ["retention", "legal-hold"] {
        let query = |version| [(parameter, ""), ("versionId", version)];
        let wanted = source.ask("its lock", |time| {
            let request = source.client.prepare(Method::GET, &from);
            if_set(
                request
                    .query(&query(&theirs.version_id))
                    .persistent_for(time),
            )
        });
        let Some(wanted) = wanted.map_err(|error| of_object(error, "its lock"))? else {
            continue;
        };
        let held = get_if_set(target.client, &to, &query(&ours.version_id))?.unwrap_or_default();
        if is_due(&wanted, &held) {
            put_document(target.client, &to, &query(&ours.version_id), wanted).map_err(
                |error| match refusal(&error) {
                    Some(it) if it.status.is_client_error() => {
                        Kind::Refused.because(format!("its lock: {it}"))
                    }
                    _ => error,
                },
            )?;
        }
    }
    Ok(())
}

/// A retention is never shortened. A hold follows its source.
fn is_due(wanted: &str, held: &str) -> bool {
    let until = |text| OffsetDateTime::parse(&element(text, "RetainUntilDate")?, &Rfc3339).ok();
    let has = |text, name, value| element(text, name).is_some_and(|it| it == value);
    let Some(date) = until(wanted) else {
        return has(wanted, "Status", "ON") != has(held, "Status", "ON");
    };
    let held_until = until(held).map(OffsetDateTime::unix_timestamp);
    let is_stricter = has(wanted, "Mode", "COMPLIANCE") && !has(held, "Mode", "COMPLIANCE");
    date > OffsetDateTime::now_utc() && (is_stricter || Some(date.unix_timestamp()) > held_until)
}
