//! The audit's report on a bucket, for its owner: a request of our own, signed like any of S3's.
//!
//! ```text
//! GET /corpus?audit[&key=train/17.tar][&user=ada][&since=TIME][&until=TIME][&reads][&after=NEXT]
//! ```
//!
//! The answer is a [`BucketReportPage`](messages::trail::BucketReportPage) in JSON. The metadata servers leave out
//! every reader whose label the owner's access key does not dominate.

use crate::auth::action::GET_BUCKET_LOGGING;
use crate::error_details::invalid_argument;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::request::Request;
use crate::s3::protocol::response::{Response, typed};
use client::BucketError;
use messages::metadata::MetadataError;
use messages::trail::{AuditFilter, AuditRow, parse_time};
use s3s::S3Result;

/// What a request asks for.
struct AuditQuery {
    filter: AuditFilter,
    only_reads: bool,
    after: Option<String>,
}

pub(crate) async fn get(call: &Call) -> S3Result<Response> {
    let query = AuditQuery::parse(&call.request)?;
    let access = Access::new(GET_BUCKET_LOGGING.for_owner(), Whole);
    let permit = call.permit(access).await?;
    let page = permit.report(query.filter, query.after).await;
    let mut page = page.map_err(|error| match error {
        BucketError::Refused(MetadataError::Malformed(why)) => invalid_argument("after", why),
        error => error.to_s3(),
    })?;
    if query.only_reads {
        page.rows.retain(|row| row.access == AuditRow::READ);
    }
    let page = serde_json::to_string(&page).expect("texts and numbers");
    Ok(typed("application/json", page))
}

impl AuditQuery {
    fn parse(request: &Request) -> S3Result<Self> {
        let text =
            |name| -> S3Result<_> { Ok(request.text(name)?.filter(|text| !text.is_empty())) };
        let time = |name| {
            let wrong = || invalid_argument(name, "A time is written like 2026-12-24T18:00:00Z.");
            let time = text(name)?.map(|text| parse_time(&text).ok_or_else(wrong));
            time.transpose()
        };
        let (since, until) = (time("since")?.unwrap_or_default(), time("until")?);
        if until.is_some_and(|until| until <= since) {
            return Err(invalid_argument("until", "until must be later than since."));
        }
        let only_reads = match request.parameter("reads")? {
            None | Some("false") => false,
            Some("" | "true") => true,
            Some(_) => return Err(invalid_argument("reads", "reads is true or false.")),
        };
        Ok(Self {
            filter: AuditFilter {
                buckets: Vec::new(),
                object: text("key")?,
                user: text("user")?,
                since,
                until,
            },
            only_reads,
            after: text("after")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A parameter that cannot be read is refused, so that no report is wider or narrower than was asked.
    #[test]
    fn wrong_parameters_are_refused() {
        for (query, is_taken) in [
            ("", true),
            ("key=a%2Fb&user=ada&reads&after=x", true),
            (
                "since=2026-12-24T00:00:00Z&until=2026-12-25T00:00:00%2B01:00",
                true,
            ),
            ("since=yesterday", false),
            (
                "since=2026-12-24T00:00:00Z&until=2026-12-23T00:00:00Z",
                false,
            ),
            ("reads=yes", false),
        ] {
            let request = Request::example(&format!("/corpus?audit&{query}"), &[]);
            assert_eq!(AuditQuery::parse(&request).is_ok(), is_taken, "{query}");
        }
    }
}
