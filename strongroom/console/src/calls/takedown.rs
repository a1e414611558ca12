//! What a takedown list matches in one data set, as far as its steward can see, and the check of a receipt.
//!
//! The saved list has every line, matched or not: operators also find old object versions, and ask other sites.

use super::in_process::{self, DroppedFile};
use super::s3;
use anyhow::{Context, Result, ensure};
use axum::http::Method;
use bucket_commands::destroy::list_file::{self, Line, Names, forms};
use cli::output::csv_text::csv_line;
use messages::metadata::ListedObject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use types::BucketName;
use types::text::decode_text;

/// More keys are found by a walk through all objects, as sums are.
const MAX_LOOKUPS: usize = 200;
/// Of the objects with one sum.
const MAX_NAMED: usize = 5;
const MD5_DIGITS: usize = 32;

#[derive(Default, Serialize)]
struct Entry {
    line: usize,
    bucket: String,
    key: Option<String>,
    member: Option<String>,
    sum: Option<String>,
    /// The bucket and the versions that have it.
    found_in: BTreeSet<String>,
    found_as: BTreeSet<String>,
    is_erased: bool,
}

#[derive(Deserialize)]
struct Digests {
    objects: Vec<ListedObject>,
    next: Option<String>,
}

pub(super) fn verify(receipt: &DroppedFile, ca: &str) -> Result<Value> {
    let verify = |path: &str| {
        in_process::text(
            bucket_commands::destroy::run,
            &["verify", path, &format!("--ca={ca}")],
        )
    };
    receipt.with_path(verify).map(Value::from)
}

pub(super) fn matches(bucket: &BucketName, list: &DroppedFile) -> Result<Value> {
    let mut entries = entries(&list.bytes()?, bucket.as_str())?;
    let (mut by_key, mut by_sum) = (HashMap::<_, Vec<_>>::new(), HashMap::<_, Vec<_>>::new());
    for (at, entry) in entries
        .iter()
        .enumerate()
        .filter(|it| it.1.bucket == bucket.as_str())
    {
        match &entry.sum {
            Some(sum) => by_sum.entry(sum.clone()).or_default().push(at),
            None => entry
                .key
                .iter()
                .flat_map(|it| forms(it))
                .for_each(|key| by_key.entry(key).or_default().push(at)),
        }
    }
    let [has_md5, has_sha256] =
        [true, false].map(|is| by_sum.keys().any(|it| (it.len() == MD5_DIGITS) == is));
    let versions: Value = serde_json::from_slice(&s3()?.request(
        &Method::GET,
        bucket.as_str(),
        &[("dataset", "")],
    )?)?;
    let versions = versions["versions"]
        .as_array()
        .context("the gateway lists no versions")?;
    let mut not_checked = 0_u64;
    for place in versions
        .iter()
        .filter_map(|it| it["name"].as_str())
        .chain([bucket.as_str()])
    {
        let mut look_at = |object: ListedObject| {
            let is_erased = object.erased.as_ref().is_some_and(|it| it.is_whole());
            let lacks_sum =
                has_sha256 && object.sha256.is_none() || has_md5 && object.etag.len() != MD5_DIGITS;
            not_checked += u64::from(lacks_sum && !is_erased);
            let summed = object
                .sha256
                .iter()
                .chain([&object.etag])
                .filter_map(|it| by_sum.get(it));
            for at in summed.chain(by_key.get(&object.key)).flatten() {
                let entry = &mut entries[*at];
                entry.is_erased |= is_erased;
                entry
                    .found_in
                    .extend((!is_erased).then(|| place.to_owned()));
                entry
                    .found_as
                    .extend((entry.found_as.len() < MAX_NAMED).then(|| object.key.clone()));
            }
        };
        if by_sum.is_empty() && by_key.len() <= MAX_LOOKUPS {
            for key in by_key.keys() {
                digests(place, &[("prefix", key), ("max-keys", "1")])?
                    .objects
                    .into_iter()
                    .for_each(&mut look_at);
            }
            continue;
        }
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = digests(place, &[("after", &after)])?;
            page.objects.into_iter().for_each(&mut look_at);
            next = page.next;
        }
    }
    let file = file(&entries);
    let not_saved = file.as_ref().err().map(ToString::to_string);
    Ok(
        json!({ "entries": entries, "not_checked": not_checked, "has_md5": has_md5, "file": file.ok(), "not_saved": not_saved }),
    )
}

fn digests(bucket: &str, query: &[(&str, &str)]) -> Result<Digests> {
    let page = s3()?.request(&Method::GET, bucket, &[query, &[("digests", "")]].concat());
    Ok(serde_json::from_slice(
        &page.with_context(|| format!("listing {bucket}"))?,
    )?)
}

/// As `--erase-list FILE --in BUCKET` reads them.
fn entries(list: &[u8], within: &str) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for Line {
        number: line,
        bucket,
        names,
    } in list_file::parse(&decode_text(list)?)?
    {
        let mut bucket = bucket
            .as_deref()
            .map_or(within, |it| {
                it.trim_start_matches("s3://").trim_end_matches('/')
            })
            .to_owned();
        match names {
            Names::Key(mut key, member) => {
                if let Some(path) = key.trim_start().strip_prefix("s3://") {
                    let (named, rest) = path
                        .split_once('/')
                        .with_context(|| format!("line {line} has no key"))?;
                    (bucket, key) = (named.to_owned(), rest.to_owned());
                }
                entries.push(Entry {
                    line,
                    bucket,
                    key: Some(key),
                    member,
                    ..Entry::default()
                });
            }
            Names::Sums(sums, key) => entries.extend(sums.into_iter().map(|sum| Entry {
                line,
                bucket: bucket.clone(),
                key: key.clone(),
                sum: Some(sum),
                ..Entry::default()
            })),
        }
    }
    Ok(entries)
}

/// Keys are written as URLs, so that none looks like a formula.
fn file(entries: &[Entry]) -> Result<String> {
    let mut file = "bucket,key,member,hash\r\n".to_owned();
    for Entry {
        line,
        bucket,
        key,
        member,
        sum,
        ..
    } in entries
    {
        let url =
            key.as_ref().map(
                |key| match sum.is_some() && key.trim_start().starts_with("s3://") {
                    true => key.trim_start().to_owned(),
                    false => format!("s3://{bucket}/{key}"),
                },
            );
        let cells = [Some(bucket), url.as_ref(), member.as_ref(), sum.as_ref()]
            .map(|it| it.map_or("", String::as_str));
        ensure!(
            !cells.into_iter().any(cli::output::csv_text::is_formula),
            "a spreadsheet would take a name in line {line} for a formula; give the operators your own file, and the bucket's name"
        );
        file += &(csv_line(cells) + "\r\n");
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_saved_list_names_the_same_in_any_bucket() {
        let list = format!(
            "Key;Member;MD5\n=1+1 ;;\ns3://other/a,b;;\nx.tar;1.jpg;\n;;{}",
            "a".repeat(32)
        );
        let read = entries(list.as_bytes(), "corpus").unwrap();
        let saved = file(&read).unwrap();
        assert!(saved.contains("corpus,s3://corpus/=1+1 ,,"), "{saved}");
        assert_eq!(
            json!(entries(saved.as_bytes(), "elsewhere").unwrap()),
            json!(read)
        );
        assert!(file(&entries(b"key,member\nx.tar,=1", "corpus").unwrap()).is_err());
    }
}
