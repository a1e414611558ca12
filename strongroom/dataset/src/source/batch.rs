//! Reads from a Strongroom bucket by batches: many small objects in one request, or a long range from its near gateways.
//!
//! A batch only saves time, and judges no object. Whatever it does not deliver is read by a GET, which says what is
//! wrong.

use super::SourceFile;
use bytes::Bytes;
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use futures::future::join_all;
use messages::near::{GatewayId, MAX_RANGES};
use reqwest::Method;
use s3_endpoint::{S3Answer, TIMEOUT, WantedBytes};
use serde_json::json;
use std::collections::BTreeMap;
use std::io::Cursor;
use std::ops::Range;
use types::size::{KIB, MIB};

/// Longer objects have a request of their own.
const MAX_OBJECT_BYTES: u64 = 256 * KIB;
/// A batch ends at either of these.
const MAX_OBJECTS: usize = 256;
const MAX_BYTES: u64 = 4 * MIB;
/// More than the headers and the padding of an entry, and than the end of the tar.
const ENTRY_OVERHEAD: u64 = 4 * KIB;

/// Gathers jobs about small objects. Each other job stays alone.
pub(crate) fn gather<J, E>(
    mut jobs: impl Iterator<Item = Result<J, E>>,
    length_in_batch: impl Fn(&J) -> Option<u64>,
) -> impl Iterator<Item = Result<Vec<J>, E>> {
    let (mut small, mut bytes) = (Vec::new(), 0);
    std::iter::from_fn(move || {
        while small.len() < MAX_OBJECTS
            && bytes < MAX_BYTES
            && let Some(job) = jobs.next()
        {
            let length = job.as_ref().ok().and_then(&length_in_batch);
            match (job, length.filter(|length| *length <= MAX_OBJECT_BYTES)) {
                (Ok(job), Some(length)) => {
                    small.push(job);
                    bytes += length;
                }
                (job, _) => return Some(job.map(|job| vec![job])),
            }
        }
        bytes = 0;
        (!small.is_empty()).then(|| Ok(std::mem::take(&mut small)))
    })
}

/// The bytes of each of these current objects, as a GET with its listed ETag returns them.
pub(super) fn read(
    client: &S3Client,
    location: &Location,
    files: &[&SourceFile],
) -> Vec<Option<Bytes>> {
    let mut lines = String::new();
    for (number, file) in files.iter().enumerate() {
        let line = json!({
            "key": format!("{}{}", location.prefix, file.name),
            "current_etag": file.etag_and_date().0,
            "range": [0, file.length],
            "name": number.to_string(),
        });
        lines += &format!("{line}\n");
    }
    let longest: u64 = files.iter().map(|it| it.length + ENTRY_OVERHEAD).sum();
    let answer = client
        .prepare(Method::POST, &location.bucket)
        .query(&[("batch", ""), ("missing", "mark")])
        .body(lines)
        .limit(usize::try_from(longest).unwrap_or(usize::MAX))
        .send();
    let tar = answer.map(|answer| answer.body).unwrap_or_default();
    contents(&tar, files.iter().map(|file| file.length))
}

/// A range of a current object, from the gateways beside its bytes. `None` also if no gateway is near them.
pub(super) fn read_near(
    client: &S3Client,
    location: &Location,
    file: &SourceFile,
    range: Range<u64>,
) -> Option<Bytes> {
    let (endpoint, key) = (
        client.endpoint(),
        format!("{}{}", location.prefix, file.name),
    );
    let length = usize::try_from(range.end - range.start).ok()?;
    let wanted = [WantedBytes {
        key: &key,
        size: file.length,
        range,
    }];
    let spans = client
        .block_on(endpoint.divide(&location.bucket, &wanted))
        .pop()?;
    let mut shares = BTreeMap::<_, Vec<[u64; 2]>>::new();
    for (bytes, gateway) in &spans {
        shares
            .entry(*gateway)
            .or_default()
            .push([bytes.start, bytes.end - bytes.start]);
    }
    if shares.keys().all(Option::is_none) || shares.values().any(|it| it.len() > MAX_RANGES) {
        return None;
    }
    let read = async |(gateway, ranges): (Option<GatewayId>, Vec<[u64; 2]>)| {
        let length: u64 = ranges.iter().map(|[_, length]| length).sum();
        let line = json!({"key": key, "current_etag": file.etag_and_date().0, "ranges": ranges, "name": "0"});
        let (query, body) = ([("batch", "")], (line.to_string().into(), TIMEOUT));
        let response =
            endpoint.open_near(gateway, &Method::POST, &location.bucket, &query, &[], body);
        let limit = usize::try_from(length + ENTRY_OVERHEAD).ok();
        let tar = S3Answer::read(response.await.ok()?, limit).await.ok()?.body;
        Some((gateway, contents(&tar, [length].into_iter()).pop()??))
    };
    let shares = client.block_on(join_all(shares.into_iter().map(read)));
    let mut shares: BTreeMap<_, Bytes> = shares.into_iter().collect::<Option<_>>()?;
    let mut joined = Vec::with_capacity(length);
    for (bytes, gateway) in spans {
        let length = usize::try_from(bytes.end - bytes.start).ok()?;
        joined.extend_from_slice(&shares.get_mut(&gateway)?.split_to(length));
    }
    Some(joined.into())
}

/// An entry counts only if it is complete, has no mark, and has the expected number and length.
fn contents(tar: &Bytes, lengths: impl Iterator<Item = u64>) -> Vec<Option<Bytes>> {
    let mut archive = tar::Archive::new(Cursor::new(tar));
    let mut entries = archive.entries_with_seek().into_iter().flatten();
    let content = |(number, length): (usize, u64)| {
        let mut entry = entries.next()?.ok()?;
        let is_expected = entry.pax_extensions().ok()?.is_none()
            && *entry.path_bytes() == *number.to_string().as_bytes()
            && entry.size() == length;
        let begins = usize::try_from(entry.raw_file_position()).ok()?;
        let ends = begins.checked_add(usize::try_from(length).ok()?)?;
        (is_expected && ends <= tar.len()).then(|| tar.slice(begins..ends))
    };
    lengths.enumerate().map(content).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each job is in one batch, and small objects need few requests.
    #[test]
    fn small_objects_travel_together() {
        let sizes = |lengths: Vec<Option<u64>>| {
            let batches = gather(lengths.into_iter().map(Ok::<_, ()>), |length| *length);
            Vec::from_iter(batches.map(|batch| batch.unwrap().len()))
        };
        assert_eq!(sizes(vec![Some(9); 600]), [256, 256, 88]);
        assert_eq!(sizes(vec![Some(MAX_OBJECT_BYTES); 20]), [16, 4]);
        assert_eq!(sizes(vec![Some(0), Some(MIB), None, Some(0)]), [1, 1, 2]);
    }

    /// A marked entry is empty, and does not pass for an empty object. Neither does a part pass for a whole one.
    #[test]
    fn only_whole_entries_count() {
        let mut tar = tar::Builder::new(Vec::new());
        for (name, length) in [("0", 0), ("1", 0), ("2", 6), ("9", 5), ("4", 5), ("5", 700)] {
            if name == "1" {
                let mark = [("STRONGROOM.error", &b"NoSuchKey"[..])];
                tar.append_pax_extensions(mark).unwrap();
            }
            let mut header = tar::Header::new_ustar();
            header.set_size(length as u64);
            tar.append_data(&mut header, name, &vec![7; length][..])
                .unwrap();
        }
        let tar = tar.into_inner().unwrap();
        let cut = Bytes::copy_from_slice(&tar[..tar.len() - 3 * 512]);
        let found = contents(&cut, [0, 0, 5, 5, 5, 700, 0].into_iter());
        let found = Vec::from_iter(found.iter().map(|it| it.as_ref().map(Bytes::len)));
        assert_eq!(found, [Some(0), None, None, None, Some(5), None, None]);
    }
}
