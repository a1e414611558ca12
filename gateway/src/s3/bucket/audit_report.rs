//! The audit's report on a bucket, for its owner: a request of our own, signed like any of S3's.
//!
//! ```text
//! GET /corpus?audit[&key=train/17.tar][&user=ada][&since=TIME][&until=TIME][&reads][&after=NEXT]
//! ```
//!
//! The answer is a [`BucketReportPage`](types::wire::trail::BucketReportPage) in JSON. The metadata servers leave out
//! every reader whose label the owner's access key does not dominate.

use crate::query::query_parameter;
use crate::s3::error::{ToS3, invalid_argument};
use client::{BucketError, Client};
use http::{HeaderValue, Uri, header};
use s3s::{Body, S3Response, S3Result, s3_error};
use types::Label;
use types::wire::metadata::{Bucket, MetadataError};
use types::wire::trail::{AuditFilter, AuditRow, BucketReport, parse_time};

/// What a request asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AuditQuery {
    filter: AuditFilter,
    only_reads: bool,
    after: Option<String>,
}

impl AuditQuery {
    /// Reads the parameters of a request.
    pub(crate) fn parse(uri: &Uri) -> S3Result<Self> {
        let text = |name| query_parameter(uri, name).filter(|text| !text.is_empty());
        let time = |name| {
            let wrong = || invalid_argument(name, "A time is written like 2026-12-24T18:00:00Z.");
            let time = text(name).map(|text| parse_time(&text).ok_or_else(wrong));
            time.transpose()
        };
        let (since, until) = (time("since")?.unwrap_or_default(), time("until")?);
        if until.is_some_and(|until| until <= since) {
            return Err(invalid_argument("until", "until must be later than since."));
        }
        let only_reads = match query_parameter(uri, "reads").as_deref() {
            None | Some("false") => false,
            Some("" | "true") => true,
            Some(_) => return Err(invalid_argument("reads", "reads is true or false.")),
        };
        Ok(Self {
            filter: AuditFilter {
                buckets: Vec::new(),
                object: text("key"),
                user: text("user"),
                since,
                until,
            },
            only_reads,
            after: text("after"),
        })
    }
}

/// Answers with a page of the report. The caller has decided that the request is of the bucket's owner, whose access key
/// has this label.
pub(crate) async fn audit_report(
    client: &Client,
    bucket: &Bucket,
    label: &Label,
    query: AuditQuery,
) -> S3Result<S3Response<Body>> {
    let request = BucketReport {
        bucket: bucket.id,
        label: label.clone(),
        filter: query.filter,
        after: query.after,
    };
    let mut page = match client.bucket_report(request).await {
        Ok(page) => page,
        Err(BucketError::Refused(MetadataError::Malformed(why))) => {
            return Err(invalid_argument("after", why));
        }
        Err(BucketError::Refused(MetadataError::NoSuchCall)) => {
            return Err(s3_error!(
                NotImplemented,
                "This cluster makes no reports: it is `strongroom dev`, or a metadata server runs an earlier build."
            ));
        }
        Err(error) => return Err(error.to_s3()),
    };
    if query.only_reads {
        page.rows.retain(|row| row.access == AuditRow::READ);
    }
    let page = serde_json::to_string(&page).expect("texts and numbers");
    let mut response = S3Response::new(Body::from(page));
    let json = HeaderValue::from_static("application/json");
    response.headers.insert(header::CONTENT_TYPE, json);
    Ok(response)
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
            let uri: Uri = format!("/corpus?audit&{query}").parse().expect("a URI");
            assert_eq!(AuditQuery::parse(&uri).is_ok(), is_taken, "{query}");
        }
    }
}
