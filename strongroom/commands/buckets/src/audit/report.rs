//! Who did what: selects records and prints them as a table, JSON or CSV.

use super::checkpoints::Checkpoints;
use super::owner_report::{ask_gateway, is_read};
use super::reader::{Purpose, read_trails};
use super::{person, related};
use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use cli::client::label_names::names_at;
use cli::client::s3_client::S3Client;
use cli::output::csv_text::csv_line;
use cli::output::display::{size, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::date::parse_moment;
use host::stdout::{write_data, write_line};
use messages::metadata::WallTime;
use messages::trail::{AuditFilter, AuditRecord, AuditRow, GapCause, GapRow, parse_time};
use metadata::raft::time::wall_now;
use s3_endpoint::S3Endpoint;
use types::lifecycle::DAY_MS;

#[derive(clap::Args)]
pub(super) struct ReportArgs {
    /// Only this object; also as versions of data sets show it
    #[arg(long, value_name = "BUCKET/KEY")]
    object: Option<String>,
    /// Only this user, person, role, session of a role, or access key: `ada`, `corp:ann`, `trainer`, `trainer/job-17`,
    /// `operator 1`. A user includes the roles that they have assumed
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Only this bucket with its data set versions, or only one version: `corpus`, `corpus--v3`
    #[arg(long, visible_alias = "bucket", value_name = "NAME")]
    dataset: Option<String>,
    /// Only from then on: `2026-12-24`, `2026-12-24T18:00:00Z`, or how long ago: `90m`, `12h`, `30d`
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only before then, written like --since; a date includes that day
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Only reads: objects, listings, tags, and the sources of copies
    #[arg(long)]
    reads: bool,
    /// Ask a gateway as the owner of the bucket, with the access key and the endpoint that AWS clients use [default: if
    /// there is no connection file]
    #[arg(long)]
    as_owner: bool,
    /// Read and verify every record, and trust no server's index
    #[arg(long, conflicts_with = "as_owner")]
    full: bool,
    /// Print the records as CSV
    #[arg(long)]
    csv: bool,
}

/// Prints the report, and what it cannot cover.
pub(super) fn run(cluster: &Cluster, arguments: &ReportArgs) -> Result<()> {
    ensure!(!(cluster.json && arguments.csv), "choose --json or --csv");
    let mut filter = arguments.filter(wall_now())?;
    let is_owner = arguments.as_owner || (!cluster.file().exists() && S3Endpoint::is_configured());
    if let Some(user) = &mut filter.user {
        *user = person::recorded_name((!is_owner).then_some(cluster), user);
    }
    if is_owner {
        ensure!(
            !arguments.full,
            "--full needs the certificate of an operator or an auditor; name its connection file with --cluster"
        );
        let (client, mut rows) = (S3Client::from_environment()?, Vec::new());
        let gaps = ask_gateway(&client, &filter, usize::MAX, |all| rows = all)?;
        print(cluster, arguments, rows, &gaps)?;
        eprintln!(
            "this report has only requests whose label your access key covers, and no commands of operators. The \
             servers have found them by their index"
        );
        let failures = [GapCause::NoAnswer, GapCause::Damaged].map(|cause| cause.to_string());
        ensure!(
            !gaps.iter().any(|gap| failures.contains(&gap.why)),
            "a trail could not be read to its end, so the report may lack requests"
        );
        return Ok(());
    }
    let mut related = related::Related::default();
    if arguments.reads && !filter.buckets.is_empty() {
        match cluster.ask(async |servers: &RemoteMetadata| related::find(servers, &filter).await) {
            Ok(found) => related = found,
            Err(error) => eprintln!(
                "not covered: the readers of any copies and forks. The search for them failed: {error:#}"
            ),
        }
    }
    let filters = [vec![filter.clone()], related.filters].concat();
    let purposes = match arguments.full {
        true => vec![Purpose::Scan(&filters)],
        false => filters.iter().map(Purpose::Search).collect(),
    };
    let (names, mut rows, mut searches) = (cluster.ask(names_at)?, Vec::new(), Vec::new());
    for purpose in purposes {
        let trails = searches.push_mut(read_trails(cluster, &Checkpoints::new(), purpose)?);
        rows.extend(std::mem::take(&mut trails.found).into_rows(&names));
    }
    if filters.len() > 1 {
        rows.retain(|row| {
            let (bucket, object, time) = (row.bucket.clone(), row.object.clone(), filter.since);
            let record = AuditRecord {
                bucket,
                object,
                time,
                ..AuditRecord::default()
            };
            related.versions.contains(&row.version)
                || AuditFilter {
                    user: None,
                    ..filter.clone()
                }
                .wants(&record)
        });
    }
    rows.sort_by_cached_key(|row| parse_time(&row.time));
    let trails = &searches[0];
    let gaps = trails.gaps.iter().filter(|gap| filter.suffers_from(gap));
    print(
        cluster,
        arguments,
        rows,
        &Vec::from_iter(gaps.map(GapRow::from)),
    )?;
    match trails.counts() {
        (read, 0) => eprintln!("checked: all {read} records were read"),
        (read, skipped) => eprintln!(
            "checked: {read} records were read. The servers' index says that {skipped} others do not match; --full \
             reads and verifies those, too"
        ),
    }
    searches.iter().try_for_each(|it| it.refuse_broken())
}

impl ReportArgs {
    fn filter(&self, now: WallTime) -> Result<AuditFilter> {
        let object = self.object.as_deref().map(|object| {
            let object = object.strip_prefix("s3://").unwrap_or(object);
            let (bucket, key) = object.split_once('/').context("--object is BUCKET/KEY")?;
            ensure!(!key.is_empty(), "--object is BUCKET/KEY");
            Ok((bucket.to_owned(), key.to_owned()))
        });
        let (bucket, object) = object.transpose()?.unzip();
        let time = |option: &str, text: &Option<String>, into_day_ms| {
            let time = text.as_deref().map(|text| {
                parse_moment(text, now, into_day_ms).with_context(|| {
                    format!("{option} {text} is not a time; write one such as 2026-12-24 or 30d")
                })
            });
            time.transpose()
        };
        let since = time("--since", &self.since, 0)?.unwrap_or_default();
        let until = time("--until", &self.until, DAY_MS)?;
        ensure!(
            until.is_none_or(|until| until > since),
            "--until must be later than --since"
        );
        let dataset = self.dataset.as_deref();
        let dataset = dataset.map(|name| name.trim_start_matches("s3://").trim_end_matches('/'));
        let buckets: Vec<String> = bucket
            .into_iter()
            .chain(dataset.map(str::to_owned))
            .collect();
        for name in &buckets {
            // An empty report would read as "nobody has read it".
            let is_name = types::BucketName::try_from(name.clone()).is_ok();
            ensure!(is_name, "no bucket can have the name {name:?}");
        }
        Ok(AuditFilter {
            buckets,
            object,
            user: self.user.clone(),
            since,
            until,
        })
    }
}

/// Programs read JSON and CSV, so there the gaps go to standard error.
fn print(
    cluster: &Cluster,
    arguments: &ReportArgs,
    mut rows: Vec<AuditRow>,
    gaps: &[GapRow],
) -> Result<()> {
    if let Some(user) = arguments.user.as_ref().filter(|_| rows.is_empty()) {
        person::explain_empty_report(user);
    }
    if arguments.reads {
        rows.retain(is_read);
    }
    if cluster.json {
        write_json(&rows)?;
    } else if arguments.csv {
        write_data(&csv_line(AuditRow::FIELDS))?;
        for row in &rows {
            write_data(&csv_line(row.cells().iter().map(String::as_str)))?;
        }
    } else {
        let heading = [
            "time",
            "user",
            "from",
            "operation",
            "object",
            "bytes",
            "result",
            "detail",
        ];
        let mut lines = vec![heading.map(str::to_owned).to_vec()];
        lines.extend(rows.into_iter().map(line));
        write_line(&table(&lines))?;
    }
    for gap in gaps {
        match cluster.json || arguments.csv {
            true => eprintln!("{gap}"),
            false => write_line(&gap.to_string())?,
        }
    }
    Ok(())
}

/// A row for people.
fn line(row: AuditRow) -> Vec<String> {
    let object = match row.object.is_empty() {
        true => row.bucket,
        false => format!("{}/{}", row.bucket, row.object),
    };
    let user = match row.via.is_empty() {
        true => row.user,
        false if row.user == AuditRow::NOT_KNOWN => format!("{} (name: {})", row.user, row.via),
        false => format!("{} as {}", row.via, row.user),
    };
    let bytes = row.bytes.map_or_else(String::new, size);
    vec![
        row.time,
        user,
        row.address,
        row.operation,
        object,
        bytes,
        row.result,
        row.detail,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read() {
        let now = WallTime(1_800_000_000_000);
        for (text, expected) in [
            ("2026-12-24", Some(1_798_070_400_000)),
            ("2026-12-24T18:00:00Z", Some(1_798_135_200_000)),
            ("2026-12-24T18:00:00+01:00", Some(1_798_131_600_000)),
            ("90m", Some(1_799_994_600_000)),
            ("1d", Some(1_799_913_600_000)),
            ("", None),
            ("d", None),
            ("-1d", None),
            ("99999999999999999999d", None),
            ("5 days", None),
            ("2026-13-01", None),
        ] {
            assert_eq!(parse_moment(text, now, 0), expected.map(WallTime), "{text}");
        }
        let end = parse_moment("2026-12-23", now, DAY_MS);
        assert_eq!(end, Some(WallTime(1_798_070_400_000)));
    }
}
