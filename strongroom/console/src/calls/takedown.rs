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
    #[serde(flatten)]
    found: Found,
    /// Objects that the line seems to mean, and that it does not erase.
    missed: Vec<String>,
}

#[derive(Clone, Default, Serialize)]
struct Found {
    /// The bucket and the versions that have it.
    found_in: BTreeSet<String>,
    found_as: BTreeSet<String>,
    is_erased: bool,
}

/// What the data set has of the keys and sums of a list.
#[derive(Default)]
struct Search {
    by_key: HashMap<String, Found>,
    by_sum: HashMap<String, Found>,
    /// Those of `by_key` that have one of the sums.
    summed_keys: BTreeSet<String>,
    has_md5: bool,
    has_sha256: bool,
    not_checked: u64,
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
    let bucket = bucket.as_str();
    let (mut entries, mut search) = (entries(&list.bytes()?, bucket)?, Search::default());
    let own = Vec::from_iter(entries.iter_mut().filter(|it| it.bucket == bucket));
    own.iter().for_each(|it| search.want(it));
    let versions: Value =
        serde_json::from_slice(&s3()?.request(&Method::GET, bucket, &[("dataset", "")])?)?;
    let versions = versions["versions"]
        .as_array()
        .context("the gateway lists no versions")?;
    for place in versions
        .iter()
        .filter_map(|it| it["name"].as_str())
        .chain([bucket])
    {
        search.look_through(place)?;
    }
    own.into_iter().for_each(|it| search.resolve(it));
    let file = file(&entries);
    Ok(json!({
        "entries": entries,
        "not_checked": search.not_checked,
        "has_md5": search.has_md5,
        "not_saved": file.as_ref().err().map(ToString::to_string),
        "file": file.ok(),
    }))
}

impl Search {
    fn want(&mut self, entry: &Entry) {
        self.by_key.extend(
            entry
                .key
                .iter()
                .flat_map(|it| forms(it))
                .map(|it| (it, Found::default())),
        );
        if let Some(sum) = &entry.sum {
            self.by_sum.insert(sum.clone(), Found::default());
            self.has_md5 |= sum.len() == MD5_DIGITS;
            self.has_sha256 |= sum.len() != MD5_DIGITS;
        }
    }

    fn look_through(&mut self, place: &str) -> Result<()> {
        if self.by_sum.is_empty() && self.by_key.len() <= MAX_LOOKUPS {
            for key in Vec::from_iter(self.by_key.keys().cloned()) {
                let page = digests(place, &[("prefix", &key), ("max-keys", "1")])?;
                page.objects.iter().for_each(|it| self.look_at(place, it));
            }
            return Ok(());
        }
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = digests(place, &[("after", &after)])?;
            page.objects.iter().for_each(|it| self.look_at(place, it));
            next = page.next;
        }
        Ok(())
    }

    fn look_at(&mut self, place: &str, object: &ListedObject) {
        let is_erased = object.erased.as_ref().is_some_and(|it| it.is_whole());
        let lacks_sum = self.has_sha256 && object.sha256.is_none()
            || self.has_md5 && object.etag.len() != MD5_DIGITS;
        self.not_checked += u64::from(lacks_sum && !is_erased);
        let note = |it: &mut Found| {
            it.is_erased |= is_erased;
            it.found_in.extend((!is_erased).then(|| place.to_owned()));
            it.found_as
                .extend((it.found_as.len() < MAX_NAMED).then(|| object.key.clone()));
        };
        let is_named = self.by_key.get_mut(&object.key).map(note).is_some();
        for sum in object.sha256.iter().chain([&object.etag]) {
            if self.by_sum.get_mut(sum).map(note).is_some() && is_named {
                self.summed_keys.insert(object.key.clone());
            }
        }
    }

    /// For operators, a sum goes before a key, and the first form of a key that exists before the others.
    fn resolve(&self, entry: &mut Entry) {
        let keys = entry.key.iter().flat_map(|it| forms(it));
        let keys = Vec::from_iter(keys.filter(|it| !self.by_key[it].found_as.is_empty()));
        let chosen = keys.first().filter(|_| entry.sum.is_none());
        let found = entry
            .sum
            .as_ref()
            .map(|it| &self.by_sum[it])
            .or(chosen.map(|it| &self.by_key[it]));
        entry.found = found.cloned().unwrap_or_default();
        let stays = |it: &&String| {
            Some(*it) != chosen
                && !self.summed_keys.contains(*it)
                && !self.by_key[*it].found_in.is_empty()
        };
        entry.missed = keys.iter().filter(stays).cloned().collect();
    }
}

fn digests(bucket: &str, query: &[(&str, &str)]) -> Result<Digests> {
    let page = s3()?.request(&Method::GET, bucket, &[query, &[("digests", "")]].concat());
    Ok(serde_json::from_slice(
        &page.with_context(|| format!("listing {bucket}"))?,
    )?)
}

/// As `--erase-list FILE --in BUCKET` reads them. A version of the data set stands for all of it.
fn entries(list: &[u8], within: &str) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    let of_data_set = |name: &str| match name.rsplit_once("--v") {
        Some((bucket, number)) if bucket == within && number.parse::<u32>().is_ok() => {
            within.to_owned()
        }
        _ => name.to_owned(),
    };
    for Line {
        number: line,
        bucket,
        names,
    } in list_file::parse(&decode_text(list)?)?
    {
        let mut bucket = of_data_set(
            bucket
                .as_deref()
                .map_or(within, |it| it.trim_start_matches("s3://")),
        );
        let (mut key, member, sums) = match names {
            Names::Key(key, member) => (Some(key), member, vec![None]),
            Names::Sums(sums, key) => (key, None, sums.into_iter().map(Some).collect()),
        };
        if let Some(path) = key
            .as_deref()
            .and_then(|it| it.trim_start().strip_prefix("s3://"))
        {
            let (named, rest) = path
                .split_once('/')
                .with_context(|| format!("line {line} has no key"))?;
            // A sum is searched here, wherever its file was.
            if sums == [None] || of_data_set(named) == bucket {
                (bucket, key) = (of_data_set(named), Some(rest.to_owned()));
            }
        }
        entries.extend(sums.into_iter().map(|sum| Entry {
            line,
            bucket: bucket.clone(),
            key: key.clone(),
            member: member.clone(),
            sum,
            ..Entry::default()
        }));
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
    fn what_a_line_does_not_erase_is_named() {
        let list = format!(
            "key,md5\n\u{e9},\ns3://corpus--v1/changed,{}",
            "a".repeat(32)
        );
        let (mut read, mut search) = (
            entries(list.as_bytes(), "corpus").unwrap(),
            Search::default(),
        );
        read.iter().for_each(|it| search.want(it));
        for (place, key) in [("v1", "\u{e9}"), ("v2", "e\u{301}"), ("v2", "changed")] {
            search.look_at(
                place,
                &ListedObject {
                    key: key.to_owned(),
                    ..ListedObject::default()
                },
            );
        }
        read.iter_mut().for_each(|it| search.resolve(it));
        let told = Vec::from_iter(read.iter().map(|it| (&it.found.found_in, &it.missed)));
        assert_eq!(
            json!(told),
            json!([[["v1"], ["e\u{301}"]], [[], ["changed"]]])
        );
    }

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
