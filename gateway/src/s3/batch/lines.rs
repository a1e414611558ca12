//! The lines of a batch: one JSON object for each item.
//!
//! All lines are checked before anything is looked up, so that a mistake in the last one is reported at once. They are
//! kept as they were sent, and parsed again when it is their turn: parsed, they would take several times the memory.

use crate::s3::protocol::version::parse_version;
use crate::xml;
use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use messages::metadata::{DatasetIdentity, LookupPurpose, LookupRange, ObjectVersion};
use messages::near::MAX_RANGES;
use s3s::{S3Error, S3ErrorCode};
use serde::Deserialize;
use std::ops::Range;
use types::size::{ByteCount, ByteOffset};
use types::{BucketName, ObjectKey, VersionId};

/// What precedes the first line if an editor has saved the list.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// One item of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Item {
    /// The number of its line. The first is 1.
    pub(super) line: usize,
    /// `None`: the bucket of the request.
    pub(super) bucket: Option<BucketName>,
    pub(super) key: ObjectKey,
    pub(super) version: Option<ObjectVersion>,
    pub(super) wanted: Wanted,
    /// If it names several ranges: they ascend, and `wanted` reaches from the first to the last.
    pub(super) pieces: Vec<Range<u64>>,
    /// The ETag that the object must have, or have had before members were erased from it.
    etag: Option<String>,
    /// The ETag that the object must have now.
    current_etag: Option<String>,
    /// The [`pin`] that the object must have.
    pin: Option<String>,
    /// The data set version that the bucket must be.
    identity: Option<DatasetIdentity>,
    name: Option<String>,
}

/// What an item names of its object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    Range(LookupRange),
    /// A member of the tar shard that the object is.
    Member(String),
}

/// The lines that are still to be read. Each one was checked.
pub(super) struct Lines {
    bytes: Bytes,
    /// Where the next line begins.
    next: usize,
    line: usize,
}

/// A line as clients write it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    bucket: Option<String>,
    key: String,
    version: Option<String>,
    range: Option<[u64; 2]>,
    ranges: Option<Vec<[u64; 2]>>,
    member: Option<String>,
    pin: Option<String>,
    etag: Option<String>,
    current_etag: Option<String>,
    identity: Option<String>,
    name: Option<String>,
}

impl Lines {
    /// Checks all lines of a request, which may have `most`.
    ///
    /// # Errors
    /// `InvalidRequest`. The message names the line and what is wrong with it, or the limit that is exceeded.
    pub(super) fn check(bytes: Bytes, most: usize) -> Result<Self, S3Error> {
        let start = match bytes.starts_with(BYTE_ORDER_MARK) {
            true => BYTE_ORDER_MARK.len(),
            false => 0,
        };
        let mut lines = Self {
            bytes,
            next: start,
            line: 0,
        };
        let mut count = 0;
        while let Some(item) = lines.parse_next() {
            count += item?.weight();
            if count > most {
                let text =
                    format!("A batch has at most {most} lines. Each of `ranges` counts as one.");
                return Err(invalid(text));
            }
        }
        if count == 0 {
            return Err(invalid("The batch has no lines."));
        }
        (lines.next, lines.line) = (start, 0);
        Ok(lines)
    }

    /// The next line that is not empty.
    fn parse_next(&mut self) -> Option<Result<Item, S3Error>> {
        loop {
            let rest = self
                .bytes
                .get(self.next..)
                .filter(|rest| !rest.is_empty())?;
            let end = rest.iter().position(|byte| *byte == b'\n');
            let line = &rest[..end.unwrap_or(rest.len())];
            self.next += line.len() + 1;
            self.line += 1;
            if !line.trim_ascii().is_empty() {
                let number = self.line;
                let wrong = |why| invalid(format!("Line {number}: {why}"));
                return Some(Item::parse(line, number).map_err(wrong));
            }
        }
    }
}

impl Iterator for Lines {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        self.parse_next()?.ok()
    }
}

impl Item {
    /// `Err`: what is wrong.
    fn parse(line: &[u8], number: usize) -> Result<Self, String> {
        let line: Line = serde_json::from_slice(line).map_err(|error| {
            // The position within the line. Its number is added to every message.
            error.to_string().replace(" at line 1 column", " at column")
        })?;
        let version = parse_version(line.version.as_deref());
        let pieces = line.ranges.map_or(Ok(Vec::new()), pieces)?;
        let around = pieces.first().zip(pieces.last());
        let around = around.map(|(first, last)| [first.start, last.end - first.start]);
        if around.is_some() && line.range.is_some() {
            return Err("name a range or ranges, not both".to_owned());
        }
        let wanted = match (line.range.or(around), line.member) {
            (Some(_), Some(_)) => return Err("name a range or a member, not both".to_owned()),
            (None, Some(member)) if member.is_empty() => {
                return Err("the name of the member is empty".to_owned());
            }
            (None, Some(member)) => Wanted::Member(member),
            (Some([first, length]), None) => Wanted::Range(range(first, length)?),
            (None, None) => Wanted::Range(LookupRange::All),
        };
        if line.name.as_ref().is_some_and(String::is_empty) {
            return Err("the name is empty".to_owned());
        }
        if line.etag.is_some() && line.current_etag.is_some() {
            return Err("name an etag or a current_etag, not both".to_owned());
        }
        Ok(Self {
            line: number,
            bucket: line
                .bucket
                .map(BucketName::try_from)
                .transpose()
                .map_err(|error| error.to_string())?,
            key: ObjectKey::try_from(line.key).map_err(|error| error.to_string())?,
            version: version.map_err(|_| "no version has this id".to_owned())?,
            wanted,
            pieces,
            pin: line.pin,
            etag: line.etag,
            current_etag: line.current_etag,
            identity: line.identity.as_deref().map(identity).transpose()?,
            name: line.name,
        })
    }

    /// How many lines it counts as.
    pub(super) fn weight(&self) -> usize {
        self.pieces.len().max(1)
    }

    pub(super) fn purpose(&self) -> LookupPurpose {
        match self.pieces.iter().map(|it| it.end - it.start).sum::<u64>() {
            bytes if self.pieces.len() > 1 => LookupPurpose::Pieces(ByteCount::new(bytes)),
            _ => LookupPurpose::Read,
        }
    }

    /// Whether this is the object that is meant. It had `former_etags` before members were erased from it.
    pub(super) fn accepts(&self, version: VersionId, etag: &str, former_etags: &[String]) -> bool {
        let was_meant = |etag: &str| fits(self.etag.as_deref(), etag);
        (was_meant(etag) || former_etags.iter().any(|it| was_meant(it)))
            && fits(self.current_etag.as_deref(), etag)
            && self.pin.as_ref().is_none_or(|it| *it == pin(version, etag))
    }

    /// Whether a bucket with this identity is the one that is meant.
    pub(super) fn accepts_identity(&self, identity: Option<DatasetIdentity>) -> bool {
        self.identity.is_none() || self.identity == identity
    }

    /// A reader who names the current ETag of a rewritten shard gets its bytes as a GET returns them, with the zeros in
    /// place of an erased member.
    pub(super) fn wants_fillers(&self) -> bool {
        self.current_etag.is_some() && matches!(self.wanted, Wanted::Range(_))
    }

    /// Its name in the answer.
    pub(super) fn name(&self) -> &str {
        let member = match &self.wanted {
            Wanted::Member(member) => Some(member.as_str()),
            Wanted::Range(_) => None,
        };
        let name = self.name.as_deref().or(member);
        name.unwrap_or_else(|| self.key.as_str())
    }
}

/// Names one content of an object. An ETag alone may be given to other bytes, and a version keeps its id when a member is
/// erased from it.
pub(super) fn pin(version: VersionId, etag: &str) -> String {
    let both = [&version.as_bytes()[..], etag.as_bytes()].concat();
    hex::encode(&digest(&SHA256, &both).as_ref()[..16])
}

fn pieces(ranges: Vec<[u64; 2]>) -> Result<Vec<Range<u64>>, String> {
    if !(1..=MAX_RANGES).contains(&ranges.len()) {
        return Err(format!("an item has 1 to {MAX_RANGES} ranges"));
    }
    let mut pieces: Vec<Range<u64>> = Vec::with_capacity(ranges.len());
    for [first, length] in ranges {
        range(first, length)?;
        if length == 0 || pieces.last().is_some_and(|earlier| first < earlier.end) {
            return Err("the ranges must ascend, and may neither overlap nor be empty".to_owned());
        }
        pieces.push(first..first + length);
    }
    Ok(pieces)
}

/// Quotes do not count.
fn fits(wanted: Option<&str>, etag: &str) -> bool {
    wanted.is_none_or(|wanted| wanted.trim_matches('"') == etag.trim_matches('"'))
}

fn identity(text: &str) -> Result<DatasetIdentity, String> {
    let mut identity = DatasetIdentity([0; 16]);
    let decoded = hex::decode_to_slice(text, &mut identity.0);
    decoded.map_err(|_| "an identity has 32 hexadecimal digits".to_owned())?;
    Ok(identity)
}

/// `length` bytes from `first` on.
fn range(first: u64, length: u64) -> Result<LookupRange, String> {
    match first.checked_add(length) {
        Some(_) => Ok(LookupRange::Range(
            ByteOffset::new(first),
            ByteCount::new(length),
        )),
        None => Err("the range ends after the longest object".to_owned()),
    }
}

fn invalid(text: impl Into<String>) -> S3Error {
    let text = xml::mask_control_characters(text.into());
    S3Error::with_message(S3ErrorCode::InvalidRequest, text)
}

#[cfg(test)]
mod tests {
    use super::super::MAX_LINES;
    use super::*;

    fn items(text: &str) -> Result<Vec<Item>, String> {
        let lines = Lines::check(Bytes::copy_from_slice(text.as_bytes()), MAX_LINES);
        let message = |error: S3Error| error.message().unwrap_or_default().to_owned();
        lines.map(Iterator::collect).map_err(message)
    }

    /// A list means the same however it was saved.
    /// Method: byte order mark, both ends of lines, empty lines, and a last line without an end.
    #[test]
    fn lists_are_read_as_people_save_them() {
        let plain = items("{\"key\":\"a\"}\n{\"key\":\"ä\"}\n").expect("valid");
        let keys: Vec<&str> = plain.iter().map(|item| item.key.as_str()).collect();
        assert_eq!(keys, ["a", "ä"]);
        for text in [
            "{\"key\":\"a\"}\n{\"key\":\"ä\"}",
            "\u{feff}{\"key\":\"a\"}\r\n{\"key\":\"ä\"}\r\n",
            " { \"key\" : \"a\" , \"name\":null}\n{\"key\":\"\\u00e4\"}\n\n \n",
        ] {
            assert_eq!(items(text).expect("valid"), plain, "{text:?}");
        }
        let later = items("\n\r\n{\"key\":\"a\"}").expect("valid");
        assert_eq!(later[0].line, 3);
    }

    /// Each field means what the documentation says, and gives the entry its name.
    /// Method: a table of lines.
    #[test]
    fn fields_say_what_is_wanted() {
        let part = LookupRange::Range(ByteOffset::new(512), ByteCount::new(10));
        for (line, name, wanted) in [
            (r#"{"key":"a/b"}"#, "a/b", Wanted::Range(LookupRange::All)),
            (
                r#"{"bucket":"other","key":"k","name":"n"}"#,
                "n",
                Wanted::Range(LookupRange::All),
            ),
            (r#"{"key":"k","range":[512,10]}"#, "k", Wanted::Range(part)),
            (
                r#"{"key":"k","member":"m.jpg"}"#,
                "m.jpg",
                Wanted::Member("m.jpg".to_owned()),
            ),
            (
                r#"{"key":"k","member":"m.jpg","name":"n"}"#,
                "n",
                Wanted::Member("m.jpg".to_owned()),
            ),
        ] {
            let item = &items(line).expect("valid")[0];
            assert_eq!((item.name(), &item.wanted), (name, &wanted), "{line}");
        }
        let item = &items(r#"{"key":"k","version":"null"}"#).expect("valid")[0];
        assert_eq!(item.version, Some(ObjectVersion::Null));
    }

    /// A wrong line is refused, and the message names its number and the mistake.
    /// Method: a table of lines, each after a valid and an empty one.
    #[test]
    fn wrong_lines_are_named() {
        for (line, about) in [
            ("{", "EOF"),
            ("[]", "length 0"),
            ("{\"key\":\"a\"} x", "trailing"),
            (r#"{"key":"a","size":5}"#, "size"),
            (r#"{"name":"a"}"#, "key"),
            (r#"{"key":""}"#, "1024"),
            (r#"{"key":"a","bucket":"No"}"#, "bucket name"),
            (r#"{"key":"a","version":"x"}"#, "version"),
            (r#"{"key":"a","range":[1]}"#, "length 1"),
            (r#"{"key":"a","range":[-1,5]}"#, "-1"),
            (r#"{"key":"a","range":[18446744073709551615,1]}"#, "longest"),
            (r#"{"key":"a","range":[0,1],"member":"b"}"#, "not both"),
            (r#"{"key":"a","ranges":[]}"#, "1 to 256"),
            (r#"{"key":"a","ranges":[[0,0]]}"#, "empty"),
            (r#"{"key":"a","ranges":[[0,5],[4,1]]}"#, "overlap"),
            (r#"{"key":"a","ranges":[[9,1],[4,1]]}"#, "ascend"),
            (
                r#"{"key":"a","ranges":[[18446744073709551615,1]]}"#,
                "longest",
            ),
            (r#"{"key":"a","ranges":[[0,1]],"range":[0,1]}"#, "not both"),
            (r#"{"key":"a","ranges":[[0,1]],"member":"b"}"#, "not both"),
            (r#"{"key":"a","member":""}"#, "member"),
            (r#"{"key":"a","name":""}"#, "name"),
            (r#"{"key":"a","identity":"0f"}"#, "32 hexadecimal"),
            (r#"{"key":"a","etag":"b","current_etag":"b"}"#, "not both"),
        ] {
            let message = items(&format!("{{\"key\":\"a\"}}\n\n{line}\n")).expect_err(line);
            assert!(message.starts_with("Line 3: "), "{line}: {message}");
            assert!(message.contains(about), "{line}: {message}");
        }
    }

    /// A list has at least one line, and at most the documented number.
    #[test]
    fn lists_have_a_limit() {
        assert!(items("\n\n").expect_err("empty").contains("no lines"));
        let line = "{\"key\":\"a\"}\n";
        let most = items(&line.repeat(MAX_LINES)).expect("valid");
        assert_eq!(most.len(), MAX_LINES);
        let message = items(&line.repeat(MAX_LINES + 1)).expect_err("too long");
        assert!(message.contains("100000 lines"), "{message}");
    }
}
