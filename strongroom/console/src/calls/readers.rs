//! The owner's report, summed up by day and person.

use super::s3;
use anyhow::Result;
use bucket_commands::audit::owner_report::{ask_gateway, is_read};
use cli::output::csv_text::csv_line;
use messages::metadata::WallTime;
use messages::trail::{AuditFilter, AuditRow};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;
use types::BucketName;
use types::lifecycle::DAY_MS;

const HEADINGS: [&str; 6] = ["day", "person", "reads", "bytes", "lookups", "refused"];
/// They take about 200 MB.
const MOST_ROWS: usize = 200_000;

/// Of today and the days before, in UTC.
pub(super) fn report(bucket: &BucketName, days: u32) -> Result<Value> {
    let tomorrow = UNIX_EPOCH.elapsed()?.as_secs() * 1000 / DAY_MS + 1;
    let filter = AuditFilter {
        buckets: vec![bucket.to_string()],
        since: WallTime(tomorrow.saturating_sub(days.into()) * DAY_MS),
        ..AuditFilter::default()
    };
    let mut sums = BTreeMap::<_, [u64; 4]>::new();
    let mut add = |row: AuditRow| {
        let person = match row.via.is_empty() {
            true => row.user,
            // Without the name of the session.
            false => format!(
                "{} as {}",
                row.via,
                row.user.split('/').next().unwrap_or_default()
            ),
        };
        let day = String::from_iter(row.time.chars().take("2030-01-31".len()));
        let [reads, bytes, lookups, refused] = sums.entry((day, person)).or_default();
        match (
            row.result.starts_with(AuditRow::DONE) || row.result == AuditRow::NOT_KNOWN,
            row.bytes,
        ) {
            (false, _) => *refused += 1,
            (true, Some(read @ 1..)) => (*reads, *bytes) = (*reads + 1, *bytes + read),
            // A copy hands out no bytes, and gives all of them away.
            (true, _) if row.operation.contains("Copy") && row.call != "list" => *reads += 1,
            (true, _) => *lookups += 1,
        }
    };
    let gaps = ask_gateway(s3()?, &filter, MOST_ROWS, |rows| {
        rows.into_iter().filter(is_read).for_each(&mut add);
    })?;
    let (mut csv, mut rows) = (csv_line(HEADINGS) + "\r\n", Vec::new());
    for ((day, person), sums @ [reads, bytes, lookups, refused]) in sums {
        let numbers = sums.map(|it| it.to_string());
        csv += &(csv_line(
            [&day, &person]
                .into_iter()
                .chain(&numbers)
                .map(String::as_str),
        ) + "\r\n");
        rows.push(json!({ "day": day, "person": person, "reads": reads, "bytes": bytes, "lookups": lookups, "refused": refused }));
    }
    let gaps = Vec::from_iter(gaps.iter().map(ToString::to_string));
    csv.extend(gaps.iter().map(|it| csv_line([it.as_str()]) + "\r\n"));
    Ok(json!({ "rows": rows, "csv": csv, "gaps": gaps }))
}
