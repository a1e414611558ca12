//! ListObjectVersions at any S3 store, key by key.

use crate::source::SourceFile;
use anyhow::{Context, Result, ensure};
use cli::client::s3_client::S3Client;
use reqwest::Method;
use s3_endpoint::{listed_key, parse_document};
use serde::Deserialize;
use std::collections::VecDeque;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The versions and delete markers of a key, the oldest first.
#[derive(Default)]
pub(super) struct History {
    pub(super) key: String,
    pub(super) versions: Vec<ListedVersion>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ListedVersion {
    pub(super) key: String,
    pub(super) version_id: String,
    pub(super) is_latest: bool,
    last_modified: String,
    /// `None` for a delete marker.
    e_tag: Option<String>,
    #[serde(default)]
    size: u64,
}

/// Stores differ in whether they list delete markers among the versions or after them.
#[derive(Deserialize)]
struct Page {
    #[serde(rename = "$value")]
    elements: Vec<Element>,
}

#[derive(Deserialize)]
enum Element {
    Version(ListedVersion),
    DeleteMarker(ListedVersion),
    IsTruncated(bool),
    EncodingType(String),
    NextKeyMarker(String),
    NextVersionIdMarker(String),
    #[serde(other)]
    Other,
}

pub(super) struct Histories<'a> {
    client: &'a S3Client,
    bucket: &'a str,
    prefix: &'a str,
    listed: VecDeque<ListedVersion>,
    /// The markers of the next page.
    next: Option<(String, String)>,
}

impl ListedVersion {
    pub(super) fn is_marker(&self) -> bool {
        self.e_tag.is_none()
    }

    /// `None` for a delete marker.
    pub(super) fn file(&self) -> Option<SourceFile> {
        Some(SourceFile {
            name: self.key.clone(),
            length: self.size,
            revision: format!("{} {}", self.e_tag.as_ref()?, self.last_modified),
            version: Some(self.version_id.clone()),
        })
    }

    /// What a copy has in common with it. Some stores list whole seconds.
    pub(super) fn likeness(&self) -> (Option<String>, u64, Option<i64>) {
        let etag = self
            .e_tag
            .as_ref()
            .map(|it| it.trim_matches('"').to_owned());
        (
            etag,
            self.size,
            self.date().map(OffsetDateTime::unix_timestamp),
        )
    }

    fn date(&self) -> Option<OffsetDateTime> {
        OffsetDateTime::parse(&self.last_modified, &Rfc3339).ok()
    }
}

impl<'a> Histories<'a> {
    pub(super) fn of(client: &'a S3Client, bucket: &'a str, prefix: &'a str) -> Self {
        Self {
            client,
            bucket,
            prefix,
            listed: VecDeque::new(),
            next: Some(Default::default()),
        }
    }

    fn next_history(&mut self) -> Result<Option<History>> {
        // A key is whole once another one follows it.
        while self.listed.front().map(|it| &it.key) == self.listed.back().map(|it| &it.key)
            && let Some(markers) = self.next.take()
        {
            self.read_page(&markers).with_context(|| {
                format!(
                    "listing the versions of {} at {}",
                    self.bucket,
                    self.client.address()
                )
            })?;
        }
        let Some(key) = self.listed.front().map(|it| it.key.clone()) else {
            return Ok(None);
        };
        let count = self.listed.iter().take_while(|it| it.key == key).count();
        let mut versions: Vec<_> = self.listed.drain(..count).rev().collect();
        versions.sort_by_cached_key(|it| (it.is_latest, it.date()));
        Ok(Some(History { key, versions }))
    }

    fn read_page(&mut self, markers: &(String, String)) -> Result<()> {
        let mut query = vec![
            ("versions", ""),
            ("encoding-type", "url"),
            ("prefix", self.prefix),
        ];
        // The versions of one key are asked for often, and are few.
        if !self.prefix.is_empty() {
            query.push(("max-keys", "20"));
        }
        let given = [
            ("key-marker", &*markers.0),
            ("version-id-marker", &*markers.1),
        ];
        query.extend(given.into_iter().filter(|(_, value)| !value.is_empty()));
        let answer = self
            .client
            .prepare(Method::GET, self.bucket)
            .query(&query)
            .persistent()
            .send()?;
        let (mut listed, mut is_truncated, mut encoding) = (Vec::new(), false, None);
        let (mut key, mut version) = Default::default();
        for element in parse_document::<Page>(&answer.body)?.elements {
            match element {
                Element::Version(it) => listed.push(it),
                Element::DeleteMarker(it) => listed.push(ListedVersion { e_tag: None, ..it }),
                Element::IsTruncated(it) => is_truncated = it,
                Element::EncodingType(it) => encoding = Some(it),
                Element::NextKeyMarker(it) => key = it,
                Element::NextVersionIdMarker(it) => version = it,
                Element::Other => {}
            }
        }
        for version in &mut listed {
            version.key = listed_key(std::mem::take(&mut version.key), encoding.as_deref())?;
        }
        listed.sort_by(|one, other| one.key.cmp(&other.key));
        self.listed.extend(listed);
        let next = (listed_key(key, encoding.as_deref())?, version);
        ensure!(
            !is_truncated || !next.0.is_empty() && next != *markers,
            "the listing does not go on"
        );
        self.next = is_truncated.then_some(next);
        Ok(())
    }
}

impl Iterator for Histories<'_> {
    type Item = Result<History>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_history().transpose()
    }
}
