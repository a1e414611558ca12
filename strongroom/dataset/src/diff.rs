//! `strongroom dataset diff`.

use super::spool::Spool;
use super::{Version, versions};
use anyhow::Context;
use anyhow::Result;
use cli::client::s3_client::S3Client;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use types::name::split_version;

/// Up to this difference of two versions' numbers, the list of all versions costs more than it can save.
const NEAR_VERSIONS: u32 = 2;

#[derive(Deserialize)]
struct Page {
    changes: Vec<Change>,
    next: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Change {
    change: String,
    key: String,
    /// Of a changed object: its bytes, metadata or tags.
    #[serde(default)]
    what: Vec<String>,
}

/// The gateway is usually fastest in an order of its own, so the keys are sorted here.
pub(super) fn print(
    client: &S3Client,
    bucket: &str,
    (from, to): (&str, &str),
    as_json: bool,
) -> Result<()> {
    let order = match is_listing_cheaper(client, bucket, (from, to)) {
        true => "key",
        false => "any",
    };
    let (mut spool, mut next) = (Spool::new()?, Some(String::new()));
    while let Some(after) = next {
        let query = [
            ("dataset", to),
            ("since", from),
            ("order", order),
            ("after", &after),
        ];
        let answer = client
            .request(&Method::GET, bucket, &query)
            .with_context(|| format!("comparing {from} and {to} of {bucket}"))?;
        let page: Page = serde_json::from_slice(&answer)?;
        page.changes
            .into_iter()
            .try_for_each(|change| spool.push(change.key.clone(), &change))?;
        next = page.next;
    }
    if from.starts_with('t') {
        eprintln!(
            "deletions may be missing: {from} is a transfer, and deleted names go with its version"
        );
    }
    let sorted = spool.finish()?;
    let mut changes = sorted
        .iter()?
        .map(|record| record.map(|(_, change)| change));
    if as_json {
        return write_json(&changes.collect::<Result<Vec<Change>>>()?);
    }
    changes.try_for_each(|found| {
        let Change { change, key, what } = found?;
        let only = match what.is_empty() || what.iter().any(|part| part == "bytes") {
            true => String::new(),
            false => format!("  (only {})", what.join(" and ")),
        };
        write_line(&format!(
            "{change:7}  {}{only}",
            types::wording::printable(&key)
        ))
    })
}

/// In any order, the gateway also reads the changes that later versions have replaced again. That may cost more than a
/// listing of both versions. All pages need the same order, so the gateway cannot choose.
fn is_listing_cheaper(client: &S3Client, bucket: &str, (from, to): (&str, &str)) -> bool {
    let number = |text: &str| text.trim_start_matches(['v', 'V']).parse::<u32>().ok();
    let far_apart = number(from).zip(number(to));
    let far_apart = far_apart.filter(|(from, to)| from.abs_diff(*to) > NEAR_VERSIONS);
    // The comparison needs no list of versions, and reports its own errors.
    far_apart.is_some_and(|pair| {
        versions(client, bucket).is_ok_and(|all| has_more_changes_than_objects(&all, pair))
    })
}

/// Whether more objects were replaced or deleted between two versions than both have. `all` has the oldest first.
fn has_more_changes_than_objects(all: &[Version], (from, to): (u32, u32)) -> bool {
    let find = |number: u32| {
        let has_number = |it: &Version| split_version(&it.name).is_some_and(|it| it.1 == number);
        let at = all.iter().position(has_number)?;
        Some((at, all[at].own_objects + all[at].shared_objects?))
    };
    let (Some((from, objects_before)), Some((to, objects_now))) = (find(from), find(to)) else {
        return false;
    };
    let between = all[from.min(to)..from.max(to)].iter();
    between.map(|it| it.own_objects).sum::<u64>() > objects_before + objects_now
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Method: nine versions of 100 objects. Each has replaced the same number.
    #[test]
    fn versions_are_listed_only_after_many_changes() {
        for (replaced, shared, pair, is_listed) in [
            (100, Some(0), (1, 9), true),
            (100, Some(0), (9, 1), true),
            (100, Some(0), (4, 6), false),
            (10, Some(90), (1, 9), false),
            (100, None, (1, 9), false),
            (100, Some(0), (1, 10), false),
        ] {
            let version = |number| {
                json!({
                    "name": format!("corpus--v{number}"), "created": "",
                    "own_objects": replaced, "own_bytes": 0, "shared_objects": shared,
                })
            };
            let all: Vec<Version> = serde_json::from_value((1..=9).map(version).collect()).unwrap();
            let found = has_more_changes_than_objects(&all, pair);
            assert_eq!(found, is_listed, "{replaced} {pair:?}");
        }
    }
}
