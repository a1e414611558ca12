//! The beginning of a file, and the members of a shard. Only what is shown is read.

use super::s3;
use anyhow::{Context, Result, ensure};
use axum::http::Method;
use bytes::Bytes;
use cli::arguments::csv_rows::{SEPARATORS, records};
use host::text::decode_text;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::io::{self, Read, Seek, SeekFrom};
use types::BucketName;

const MAX_MEDIA_BYTES: u64 = 32 << 20;
const TEXT_BYTES: u64 = 64 << 10;
const ROWS: usize = 50;
const COLUMNS: usize = 50;
const MEMBERS: usize = 24;
const TAR_BLOCK: u64 = 512;
/// A header with its extension.
const HEADER_BYTES: u64 = 3 * TAR_BLOCK;
/// For one page of members. The reader of tars holds a name of any length in memory.
const MAX_HEADER_READS: usize = 8 * MEMBERS;

/// An object, or a part of it.
#[derive(Deserialize)]
pub(super) struct Extent {
    bucket: BucketName,
    key: String,
    #[serde(default)]
    offset: u64,
    size: u64,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Form {
    Text,
    Csv,
    Lines,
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
        beginning(&self.read(0, TEXT_BYTES)?, self.size > TEXT_BYTES, form)
    }

    /// The extent begins with a header. Offsets in the answer count from there.
    pub(super) fn members(&self) -> Result<Value> {
        members(self.size, |at| self.read(at, HEADER_BYTES))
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

/// A table that is damaged is shown as text.
fn beginning(bytes: &[u8], is_cut: bool, form: Form) -> Result<Value> {
    // The cut may go through a character.
    let mut ends = (0..if is_cut { 4 } else { 1 }).map(|cut| bytes.len().saturating_sub(cut));
    let decoded = ends.find_map(|end| decode_text(&bytes[..end]).ok());
    // Excel saves in a code page that the file does not name. All but the letters beyond ASCII can be shown.
    let is_lossy = decoded.is_none();
    let text = decoded.unwrap_or_else(|| String::from_utf8_lossy(bytes).into_owned());
    ensure!(!text.contains('\0'), "it is no text");
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let rows = match form {
        Form::Text => Ok(Vec::new()),
        Form::Csv => csv(&text, is_cut),
        Form::Lines => json_lines(&text, is_cut),
    };
    Ok(match rows {
        Ok(mut rows) if !rows.is_empty() => {
            let is_cut =
                is_cut || rows.len() > ROWS + 1 || rows.iter().any(|it| it.len() > COLUMNS);
            rows.truncate(ROWS + 1);
            rows.iter_mut().for_each(|row| row.truncate(COLUMNS));
            json!({ "rows": rows, "is_cut": is_cut, "is_lossy": is_lossy })
        }
        rows => {
            json!({ "text": text, "is_cut": is_cut, "is_lossy": is_lossy, "damage": rows.err().map(|it| it.to_string()) })
        }
    })
}

fn csv(text: &str, is_cut: bool) -> Result<Vec<Vec<String>>> {
    let heading = text
        .lines()
        .find(|it| !it.trim().is_empty())
        .unwrap_or_default();
    let width = |separator: &u8| {
        records(heading, *separator)
            .ok()?
            .pop()
            .map(|it| it.1.len())
    };
    let separator = SEPARATORS
        .into_iter()
        .rev()
        .max_by_key(width)
        .unwrap_or(b',');
    let mut rows = records(text, separator)?;
    rows.pop_if(|_| is_cut);
    Ok(rows.into_iter().map(|it| it.1).collect())
}

/// The first row has the names of all fields.
fn json_lines(text: &str, is_cut: bool) -> Result<Vec<Vec<String>>> {
    let mut lines = Vec::from_iter((1..).zip(text.split('\n')));
    lines.pop_if(|_| is_cut);
    let (mut objects, mut names) = (Vec::new(), Vec::new());
    for (number, line) in lines
        .into_iter()
        .filter(|it| !it.1.trim().is_empty())
        .take(ROWS + 1)
    {
        let object: Map<String, Value> = serde_json::from_str(line)
            .with_context(|| format!("line {number} is no JSON object"))?;
        for name in object.keys() {
            if names.len() <= COLUMNS && !names.contains(name) {
                names.push(name.clone());
            }
        }
        objects.push(object);
    }
    let cell = |it: &Value| it.as_str().map_or_else(|| it.to_string(), str::to_owned);
    let rows = objects.iter().map(|it| {
        names
            .iter()
            .map(|name| it.get(name).map(cell).unwrap_or_default())
            .collect()
    });
    Ok(objects
        .first()
        .map(|_| names.clone())
        .into_iter()
        .chain(rows)
        .collect())
}

fn members(size: u64, fetch: impl FnMut(u64) -> Result<Bytes>) -> Result<Value> {
    let mut headers = Headers {
        fetch,
        at: 0,
        held: Bytes::new(),
        reads: 0,
        failure: None,
    };
    let (mut files, mut end, mut seen) = (Vec::new(), 0, 0);
    let mut read = || {
        for entry in tar::Archive::new(&mut headers)
            .entries_with_seek()?
            .take(MEMBERS)
        {
            let entry = entry?;
            let (offset, kind) = (entry.raw_file_position(), entry.header().entry_type());
            let stored = if kind.is_gnu_sparse() {
                entry.header().entry_size()?
            } else {
                entry.size()
            };
            ensure!(offset.saturating_add(stored) <= size);
            (end, seen) = ((offset + stored).next_multiple_of(TAR_BLOCK), seen + 1);
            if !kind.is_dir() && !kind.is_pax_global_extensions() {
                let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
                files.push(json!({ "member": name, "offset": offset, "size": stored, "is_special": !kind.is_file() }));
            }
        }
        Ok(())
    };
    let damage = read().is_err();
    headers.failure.map_or(Ok(()), Err)?;
    Ok(json!({ "files": files, "next": (seen == MEMBERS).then_some(end), "is_damaged": damage }))
}

/// A shard, for a reader that seeks past the contents.
struct Headers<F> {
    fetch: F,
    at: u64,
    /// From `at` on.
    held: Bytes,
    reads: usize,
    /// A refused request is no damage.
    failure: Option<anyhow::Error>,
}

impl<F: FnMut(u64) -> Result<Bytes>> Read for Headers<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.held.is_empty() {
            self.reads += 1;
            let fetched = (self.reads <= MAX_HEADER_READS).then(|| (self.fetch)(self.at));
            let fetched =
                fetched.and_then(|it| it.map_err(|error| self.failure = Some(error)).ok());
            self.held = fetched.ok_or(io::ErrorKind::Other)?;
        }
        let piece = self.held.split_to(buffer.len().min(self.held.len()));
        buffer[..piece.len()].copy_from_slice(&piece);
        self.at += piece.len() as u64;
        Ok(piece.len())
    }
}

impl<F> Seek for Headers<F> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let SeekFrom::Current(ahead @ 0..) = to else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let skipped = usize::try_from(ahead)
            .unwrap_or(usize::MAX)
            .min(self.held.len());
        (self.held, self.at) = (
            self.held.slice(skipped..),
            self.at.saturating_add_signed(ahead),
        );
        Ok(self.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The page, and how many requests it has taken.
    fn page(tar: &[u8]) -> (Value, usize) {
        let mut reads = 0;
        let fetch = |at: u64| {
            reads += 1;
            Ok(tar
                .iter()
                .skip(at.try_into()?)
                .take(HEADER_BYTES.try_into()?)
                .copied()
                .collect())
        };
        (members(tar.len() as u64, fetch).unwrap(), reads)
    }

    fn shard(names: impl Iterator<Item = String>) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for name in names {
            let mut header = tar::Header::new_gnu();
            header.set_size(5000);
            builder
                .append_data(&mut header, name, &[7; 5000][..])
                .unwrap();
        }
        builder.into_inner().unwrap()
    }

    #[test]
    fn a_member_takes_one_request() {
        let name = |number| format!("{number:0120}");
        let tar = shard((0..MEMBERS + 2).map(name));
        let (first, reads) = page(&tar);
        assert_eq!(reads, MEMBERS);
        let (second, _) = page(&tar[first["next"].as_u64().unwrap().try_into().unwrap()..]);
        assert_eq!(second["files"][0]["member"], name(MEMBERS));
        assert!(second["next"].is_null() && second["is_damaged"] == false);
    }

    #[test]
    fn a_damaged_shard_shows_what_comes_before() {
        let tar = shard(["a".to_owned(), "b".to_owned(), "c".repeat(1 << 20)].into_iter());
        for (tar, files) in [(&tar[..], 2), (&tar[..8000], 1), (&tar[600..], 0)] {
            let (page, _) = page(tar);
            assert_eq!(
                (page["files"].as_array().unwrap().len(), &page["is_damaged"]),
                (files, &json!(true))
            );
        }
    }

    #[test]
    fn tables_are_read_as_people_save_them() {
        let wide = Vec::from_iter(
            "\u{feff}a\tb\r\n1\tä,\r\n"
                .encode_utf16()
                .flat_map(u16::to_le_bytes),
        );
        for (bytes, is_cut, form) in [
            ("a,b\n1,\"ä,\"".as_bytes(), false, Form::Csv),
            (
                "\u{feff}\r\na;b\r\n;\r\n1;ä,\r\n".as_bytes(),
                false,
                Form::Csv,
            ),
            (&wide, false, Form::Csv),
            (b"a|b\n1|\xc3\xa4,\n2|\xc3", true, Form::Csv),
            (
                "{\"a\":1,\"b\":\"ä,\"}\n\n{\"a".as_bytes(),
                true,
                Form::Lines,
            ),
        ] {
            assert_eq!(
                beginning(bytes, is_cut, form).unwrap()["rows"],
                json!([["a", "b"], ["1", "ä,"]])
            );
        }
        assert_eq!(
            beginning(b"{}\n{", false, Form::Lines).unwrap()["damage"],
            "line 2 is no JSON object"
        );
        assert_eq!(
            beginning(b"M\xfcller", false, Form::Csv).unwrap()["is_lossy"],
            true
        );
        assert!(beginning(b"\x89PNG\r\n\x1a\n\0", false, Form::Text).is_err());
    }
}
