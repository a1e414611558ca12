//! The report on one bucket, which its owner gets from a gateway with an access key.

use anyhow::{Context, Result};
use cli::client::s3_client::S3Client;
use messages::metadata::WallTime;
use messages::trail::{
    AuditFilter, AuditRow, BucketReportPage, GapRow, merge_requests, parse_time, shown_time,
};
use reqwest::Method;
use std::collections::HashSet;

/// A request with a call so shortly before the end of a period may have another one after it.
const OPEN_MS: u64 = 10_000;

/// An operator's report asks for the transfers itself, so that does not count.
pub fn is_read(row: &AuditRow) -> bool {
    row.access == AuditRow::READ && row.operation != "bucket_transfers"
}

/// Passes the rows to `take` by periods, each in the order of their times. Returns what is not covered.
///
/// A period has about `most` rows or fewer. A long request across the end of a period has a row in both.
pub fn ask_gateway(
    client: &S3Client,
    filter: &AuditFilter,
    most: usize,
    take: impl FnMut(Vec<AuditRow>),
) -> Result<Vec<GapRow>> {
    by_periods(
        filter,
        most,
        |filter, after| page(client, filter, after),
        take,
    )
}

/// The calls of one request may be in several trails, which come one after the other. So pages cannot be merged alone.
fn by_periods(
    whole: &AuditFilter,
    most: usize,
    page: impl Fn(&AuditFilter, Option<&str>) -> Result<BucketReportPage>,
    mut take: impl FnMut(Vec<AuditRow>),
) -> Result<Vec<GapRow>> {
    let time = |row: &AuditRow| parse_time(&row.time).unwrap_or_default();
    let (mut period, mut after) = (whole.clone(), None);
    let (mut rows, mut open, mut gaps) = (Vec::new(), Vec::new(), Vec::new());
    loop {
        let mut page = page(&period, after.as_deref())?;
        page.not_covered.retain(|it| !gaps.contains(it));
        gaps.extend(page.not_covered);
        rows.extend(page.rows);
        if rows.len() > most {
            rows.sort_by_cached_key(time);
            let end = Some(WallTime(time(&rows[most / 4]).0 + 1));
            // A row may include calls after that end, so the period begins again.
            if end != period.until {
                (period.until, after, rows) = (end, None, Vec::new());
                continue;
            }
        }
        after = page.next;
        if after.is_some() {
            continue;
        }
        rows.append(&mut open);
        rows.sort_by_cached_key(time);
        let Some(end) = period.until.filter(|_| period.until != whole.until) else {
            take(merge_requests(rows));
            return Ok(gaps);
        };
        let last = rows
            .iter()
            .rev()
            .take_while(|it| time(it).0 + OPEN_MS >= end.0);
        let last: HashSet<_> = last.map(|it| it.request.clone()).collect();
        open.extend(rows.extract_if(.., |it| {
            !it.request.is_empty() && last.contains(&it.request)
        }));
        take(merge_requests(std::mem::take(&mut rows)));
        (period.since, period.until) = (end, whole.until);
    }
}

fn page(client: &S3Client, filter: &AuditFilter, after: Option<&str>) -> Result<BucketReportPage> {
    // Of `corpus` and `corpus--v3`, the version is the narrower one.
    let bucket = filter.buckets.iter().max_by_key(|name| name.len());
    let bucket = bucket.context(
        "an access key gets the report on one bucket: name it with --dataset or --object",
    )?;
    let (since, until) = (shown_time(filter.since), filter.until.map(shown_time));
    let query = [
        ("audit", Some("")),
        ("key", filter.object.as_deref()),
        ("user", filter.user.as_deref()),
        ("since", Some(since.as_str())),
        ("until", until.as_deref()),
        ("after", after),
    ];
    let query = query
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let page = client.request(&Method::GET, bucket, &query.collect::<Vec<_>>());
    let page = page.with_context(|| format!("asking for the report on {bucket}"))?;
    serde_json::from_slice(&page).context("the gateway's answer is no report")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: a request each second reads one byte at each of three servers.
    #[test]
    fn short_periods_give_the_rows_of_one_long_period() {
        let call = |server: u64, request: u64| AuditRow {
            time: shown_time(WallTime(1000 * request + 700 * server)),
            request: request.to_string(),
            bucket: "corpus".to_owned(),
            first_byte: Some(server),
            bytes: Some(1),
            ..AuditRow::default()
        };
        let page = |filter: &AuditFilter, after: Option<&str>| {
            let first: u64 = after.map_or(0, |it| it.parse().unwrap());
            let period = filter.since..filter.until.unwrap_or(WallTime(u64::MAX));
            let rows = (first..first + 10).map(|it| call(it / 300, it % 300));
            Ok(BucketReportPage {
                rows: rows
                    .filter(|it| period.contains(&parse_time(&it.time).unwrap()))
                    .collect(),
                not_covered: Vec::new(),
                next: (first < 890).then(|| (first + 10).to_string()),
            })
        };
        let [long, short] = [usize::MAX, 60].map(|most| {
            let mut periods = Vec::new();
            by_periods(&AuditFilter::default(), most, page, |it| periods.push(it)).unwrap();
            periods
        });
        assert_eq!(
            long.concat()
                .iter()
                .filter(|it| it.bytes == Some(3))
                .count(),
            300
        );
        assert!(short.iter().all(|it| it.len() <= 60));
        assert_eq!([short.concat()], *long);
    }
}
