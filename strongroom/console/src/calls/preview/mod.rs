//! What is in a file: its first text or rows, the members of a shard, and how two texts differ.
//!
//! Values are shown as they are written, and a part says that it is a part. Each reader has a limit on what it fetches
//! and unpacks. Nothing is written to a disk.

mod compression;
mod difference;
mod parquet_pages;
mod parquet_rows;
mod shard;
mod tables;
mod text;

use super::s3;
use anyhow::{Result, bail, ensure};
use axum::http::Method;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};
pub(super) use tables::Form;
use text::{Content, Text};
use types::BucketName;

const MAX_MEDIA_BYTES: u64 = 32 << 20;
const TEXT_BYTES: u64 = 64 << 10;
const COMPARED_BYTES: u64 = 8 << 20;
const COMPARISON_TIME: Duration = Duration::from_secs(3);
const ROWS: usize = 50;
const COLUMNS: usize = 50;
/// Of a value in a Parquet file, and of a line in a difference.
const VALUE_BYTES: usize = 2000;

/// An object, or a part of it.
#[derive(Clone, Deserialize)]
pub(super) struct Extent {
    bucket: BucketName,
    key: String,
    #[serde(default)]
    offset: u64,
    size: u64,
}

impl Extent {
    pub(super) fn bytes(&self) -> Result<Bytes> {
        ensure!(
            self.size <= MAX_MEDIA_BYTES,
            "it is too large for a preview"
        );
        self.read(0, self.size)
    }

    pub(super) fn text(&self, form: Form) -> Result<Value> {
        match self.beginning(TEXT_BYTES)? {
            Content::Text(it) => Ok(json!({
                "table": tables::table(&it.text, it.is_cut, form),
                "text": it.text,
                "is_cut": it.is_cut,
                "is_escaped": it.is_escaped,
                "damage": it.damage,
            })),
            Content::Parquet => {
                let file = self.clone();
                let fetch = Arc::new(move |at: u64, most: u64| file.read(at, most));
                Ok(json!({ "table": parquet_rows::table(self.size, fetch)? }))
            }
            Content::Other(what) => bail!("it is {what}"),
        }
    }

    /// The extent begins with a header. Offsets in the answer count from there.
    pub(super) fn members(&self) -> Result<Value> {
        shard::members(self.size, |at| self.read(at, shard::HEADER_BYTES))
    }

    /// `null`: one of the two is no text.
    pub(super) fn difference(&self, new: &Self) -> Result<Value> {
        let Some(old) = self.compared_text()? else {
            return Ok(Value::Null);
        };
        let Some(new) = new.compared_text()? else {
            return Ok(Value::Null);
        };
        let deadline = Instant::now() + COMPARISON_TIME;
        Ok(json!(difference::between(&old, &new, deadline)))
    }

    fn compared_text(&self) -> Result<Option<Text>> {
        // The first bytes show whether the others are needed.
        let mut content = self.beginning(TEXT_BYTES)?;
        if matches!(&content, Content::Text(it) if it.is_cut) {
            content = self.beginning(COMPARED_BYTES)?;
        }
        Ok(match content {
            Content::Text(it) => Some(it),
            Content::Parquet | Content::Other(_) => None,
        })
    }

    fn beginning(&self, most: u64) -> Result<Content> {
        text::beginning(self.size, most, |length| self.read(0, length))
    }

    fn read(&self, at: u64, most: u64) -> Result<Bytes> {
        let (first, length) = (
            self.offset.saturating_add(at),
            most.min(self.size.saturating_sub(at)),
        );
        if length == 0 {
            return Ok(Bytes::new());
        }
        let path = format!("{}/{}", self.bucket, self.key);
        let range = format!("bytes={first}-{}", first.saturating_add(length - 1));
        let request = s3()?
            .prepare(Method::GET, &path)
            .headers([("range", range.as_str())]);
        Ok(request.limit(length.try_into()?).send()?.body)
    }
}
