//! The members of a tar shard. Only their headers are read.

use anyhow::{Result, ensure};
use bytes::Bytes;
use serde_json::{Value, json};
use std::io::{self, Read, Seek, SeekFrom};

/// A page of the browser, and one more, which shows that another page follows.
const MEMBERS: usize = 25;
const TAR_BLOCK: u64 = 512;
/// A header with its extension.
pub(super) const HEADER_BYTES: u64 = 3 * TAR_BLOCK;
/// For one page of members. The reader of tars holds a name of any length in memory.
const MAX_HEADER_READS: usize = 8 * MEMBERS;

pub(super) fn members(size: u64, fetch: impl FnMut(u64) -> Result<Bytes>) -> Result<Value> {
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
    // The reader also accepts a tar that is cut between members. A whole tar ends with zeros.
    let damage = read().is_err() || (seen < MEMBERS && end + TAR_BLOCK > size);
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
        let between_members = 512 + 5120;
        for (tar, files) in [
            (&tar[..], 2),
            (&tar[..8000], 1),
            (&tar[..between_members], 1),
            (&tar[600..], 0),
        ] {
            let (page, _) = page(tar);
            assert_eq!(
                (page["files"].as_array().unwrap().len(), &page["is_damaged"]),
                (files, &json!(true))
            );
        }
    }
}
