//! The compact encoding: a frequent name is stored as its number.
//!
//! Names are about a third of the rows of a small object. Leaving them out would save a little more, but then the order of
//! a struct's fields would be part of the format.

use super::decoder::Decoder;

/// A name's number is its place. Rows are compared by their bytes, so any change needs another version and feature level.
#[rustfmt::skip]
pub(super) const NAMES: [&str; 77] = [
    "born", "length", "blob", "version", "modified", "attributes", "extents", "offset", "part", "wrap", "superseded",
    "references", "generation", "place", "Inline", "Runs", "profile", "runs", "code", "k", "m", "s", "class", "cut",
    "group", "first_chunk", "chunks", "first_index", "missing", "first", "shows_id", "manifest", "tag_count", "lock",
    "since", "storage_class", "began", "superseded_ms", "kept", "condemned", "queued_as", "Object", "DeleteMarker", "head",
    "pieces", "sealed", "entries", "parts", "asked", "reply", "used", "objects", "bytes", "versions", "expires_ms",
    "answered_below",
    // In sealed attributes.
    "etag", "content", "cache_control", "disposition", "encoding", "language", "media_type", "expires", "website_redirect",
    "user", "checksums", "algorithm", "value", "Crc32", "Crc32c", "Crc64Nvme", "Sha256", "encryption", "owner",
    "declared_sha256", "source_stamp",
];

/// Turns what [`encode`](super::encode) returns into the compact form. A value without such names stays as it is.
///
/// # Panics
/// When `encoded` is something else.
pub fn compact(encoded: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(encoded.len());
    out.push(super::VERSION);
    let mut tokens = Decoder::new(&encoded[1..], &[]);
    while let Some((whole, text)) = tokens.next_raw().expect("it was just encoded") {
        let mut names = (0..).zip(&NAMES);
        match text.and_then(|text| names.find(|(_, name)| name.as_bytes() == text)) {
            Some((number, _)) => {
                out[0] = super::COMPACT;
                out.push(number);
            }
            None => out.extend_from_slice(whole),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};
    use crate::manifest::BlobLocation;
    use std::collections::BTreeMap;

    /// A user's text may equal a name, and numbers or bytes may look like one.
    #[test]
    fn values_survive() {
        let texts = NAMES
            .into_iter()
            .chain(["", "bor", "borne"])
            .map(String::from);
        let place = |text| BlobLocation::Inline {
            sealed: encode(&text).into(),
        };
        let entry = |(number, text): (u8, String)| {
            (text.clone(), (number, Some(text.clone()), place(text)))
        };
        let value = BTreeMap::from_iter((0..).zip(texts).map(entry));
        assert_eq!(decode(&compact(&encode(&value))).ok(), Some(value));
        assert_eq!(compact(&encode(&"length")), [2, 1]);
        assert!(decode::<String>(&[1, 1]).is_err() && decode::<String>(&[2, 77]).is_err());
        assert_eq!(compact(&encode(&10)), encode(&10));
    }

    #[test]
    fn the_names_stay_the_same() {
        let digest = crate::sha256::of(NAMES.join(" ").as_bytes());
        assert_eq!(hex::encode(&digest[..8]), "dc150d1074d15e96");
    }
}
