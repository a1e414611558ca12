//! The report on one bucket, which its owner gets from a gateway with an access key.

use anyhow::{Context, Result};
use cli::client::s3_client::S3Client;
use messages::trail::{
    AuditFilter, AuditRow, BucketReportPage, GapRow, merge_requests, parse_time, shown_time,
};
use reqwest::Method;

/// An operator's report asks for the transfers itself, so that does not count.
pub fn is_read(row: &AuditRow) -> bool {
    row.access == AuditRow::READ && row.operation != "bucket_transfers"
}

/// Asks for all pages. Returns the rows in the order of their times, and what is not covered.
pub fn ask_gateway(
    client: &S3Client,
    filter: &AuditFilter,
) -> Result<(Vec<AuditRow>, Vec<GapRow>)> {
    // Of `corpus` and `corpus--v3`, the version is the narrower one.
    let bucket = filter.buckets.iter().max_by_key(|name| name.len());
    let bucket = bucket.context(
        "an access key gets the report on one bucket: name it with --dataset or --object",
    )?;
    let (since, until) = (shown_time(filter.since), filter.until.map(shown_time));
    let (mut rows, mut gaps, mut after) = (Vec::new(), Vec::new(), None::<String>);
    loop {
        let query = [
            ("audit", Some("")),
            ("key", filter.object.as_deref()),
            ("user", filter.user.as_deref()),
            ("since", Some(since.as_str())),
            ("until", until.as_deref()),
            ("after", after.as_deref()),
        ];
        let query = query
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        let page = client.request(&Method::GET, bucket, &query.collect::<Vec<_>>());
        let page = page.with_context(|| format!("asking for the report on {bucket}"))?;
        let page: BucketReportPage = serde_json::from_slice(&page)
            .context("the gateway's answer is no report; does it run an earlier build?")?;
        rows.extend(page.rows);
        gaps.extend(page.not_covered);
        after = page.next;
        if after.is_none() {
            rows.sort_by_cached_key(|row| parse_time(&row.time));
            // The calls of one request may be in several trails, and so in several pages.
            return Ok((merge_requests(rows), gaps));
        }
    }
}
