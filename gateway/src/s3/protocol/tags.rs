//! Tags of objects and buckets.
//!
//! A set of tags is checked when it arrives, in a header or a document, and stored in the order of the names. So it is
//! always shown in the same order.

use crate::error_details::invalid_argument;
use crate::query::{percent_decode_bytes, percent_encode};
use messages::metadata::Tags;
use s3s::dto::{Tag, Tagging};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use std::collections::HashSet;

/// Tags of one object, as on S3.
pub(crate) const MAX_OBJECT_TAGS: usize = 10;
/// Tags of one bucket, as on S3.
pub(crate) const MAX_BUCKET_TAGS: usize = 50;
/// UTF-16 code units of a name.
const MAX_NAME_UNITS: usize = 128;
/// UTF-16 code units of a value.
const MAX_VALUE_UNITS: usize = 256;
/// Characters that are allowed besides letters, digits and spaces.
const ALLOWED_SIGNS: &str = "_.:/=+-@";
/// S3 reserves names that begin so.
const RESERVED_PREFIX: &str = "aws:";

/// Reads `x-amz-tagging`: names and values, encoded as in a query.
///
/// # Errors
/// `InvalidArgument`: the text is not UTF-8, or names a tag twice. `InvalidTag`: a tag is not allowed, or there are too
/// many.
pub(crate) fn parse_header(header: Option<&str>) -> S3Result<Tags> {
    let pairs = header.unwrap_or_default().split('&');
    let pairs = pairs.filter(|pair| !pair.is_empty());
    let tags: S3Result<Vec<_>> = pairs
        .map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((decode_form(name)?, decode_form(value)?))
        })
        .collect();
    let tags = tags?;
    let names: HashSet<&String> = tags.iter().map(|(name, _)| name).collect();
    if names.len() < tags.len() {
        return Err(malformed_header());
    }
    check_tags(tags, MAX_OBJECT_TAGS)
}

fn malformed_header() -> S3Error {
    invalid_argument(
        "x-amz-tagging",
        "The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name duplicates.",
    )
}

/// The tags in a document, as `x-amz-tagging` has them. Forms send them so.
///
/// # Errors
/// As [`parse_document`].
pub(crate) fn document_to_header(document: &str) -> S3Result<String> {
    let tags = parse_document(
        super::document::parse_document(document.as_bytes())?,
        MAX_OBJECT_TAGS,
    )?;
    let tags = tags.0.iter();
    let pairs = tags.map(|(name, value)| {
        let (name, value) = (percent_encode(name), percent_encode(value));
        format!("{name}={value}")
    });
    Ok(pairs.collect::<Vec<_>>().join("&"))
}

/// Decodes a name or value of a query, in which a plus is a space.
fn decode_form(text: &str) -> S3Result<String> {
    let bytes = percent_decode_bytes(&text.replace('+', " "));
    String::from_utf8(bytes).map_err(|_| malformed_header())
}

/// Reads the tags in a document.
///
/// # Errors
/// `MalformedXML`: a tag has no name or no value. `InvalidTag`: as in [`parse_header`].
pub(crate) fn parse_document(tagging: Tagging, max_tags: usize) -> S3Result<Tags> {
    let both = |tag: Tag| tag.key.zip(tag.value);
    let tags: Option<Vec<_>> = tagging.tag_set.into_iter().map(both).collect();
    check_tags(tags.ok_or(S3ErrorCode::MalformedXML)?, max_tags)
}

/// Checks and sorts a set of tags.
fn check_tags(mut tags: Vec<(String, String)>, max_tags: usize) -> S3Result<Tags> {
    if tags.len() > max_tags {
        return Err(s3_error!(
            InvalidTag,
            "There can be {max_tags} tags at most."
        ));
    }
    for (name, value) in &tags {
        if !(1..=MAX_NAME_UNITS).contains(&utf16_length(name)) || !is_allowed(name) {
            return Err(s3_error!(
                InvalidTag,
                "The TagKey you have provided is invalid"
            ));
        }
        if name.starts_with(RESERVED_PREFIX) {
            return Err(s3_error!(
                InvalidTag,
                "System tags cannot be added/updated by requester"
            ));
        }
        if utf16_length(value) > MAX_VALUE_UNITS || !is_allowed(value) {
            return Err(s3_error!(
                InvalidTag,
                "The TagValue you have provided is invalid"
            ));
        }
    }
    tags.sort();
    if tags.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return Err(s3_error!(
            InvalidTag,
            "Cannot provide multiple Tags with the same key"
        ));
    }
    Ok(Tags(tags))
}

/// S3 measures text as Java does.
fn utf16_length(text: &str) -> usize {
    text.encode_utf16().count()
}

fn is_allowed(text: &str) -> bool {
    text.chars().all(|c| {
        c.is_alphanumeric() || ALLOWED_SIGNS.contains(c) || (c.is_whitespace() && !c.is_control())
    })
}

/// Tags as documents show them.
pub(crate) fn tag_set(tags: Tags) -> Vec<Tag> {
    let tag = |(key, value)| Tag {
        key: Some(key),
        value: Some(value),
    };
    tags.0.into_iter().map(tag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(result: S3Result<Tags>) -> Result<Vec<(String, String)>, String> {
        result
            .map(|tags| tags.0)
            .map_err(|error| error.code().as_str().to_owned())
    }

    fn pairs(tags: &[(&str, &str)]) -> Vec<(String, String)> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        tags.iter().map(owned).collect()
    }

    /// A header has names and values, encoded as in a query. Other text is refused.
    /// Method: a table of headers.
    #[test]
    fn headers_become_tags() {
        for (header, expected) in [
            ("", Ok(pairs(&[]))),
            ("foo=bar&bar", Ok(pairs(&[("bar", ""), ("foo", "bar")]))),
            ("a=1&&b=", Ok(pairs(&[("a", "1"), ("b", "")]))),
            ("a+b=c%2Bd", Ok(pairs(&[("a b", "c+d")]))),
            ("%C3%A4=%F0%9D%90%80", Ok(pairs(&[("ä", "𝐀")]))),
            ("a=b=c", Ok(pairs(&[("a", "b=c")]))),
            ("=x", Err("InvalidTag")),
            ("a=1&a=2", Err("InvalidArgument")),
            ("aws:a=1", Err("InvalidTag")),
            ("a=%0A", Err("InvalidTag")),
            ("a%3Cb=1", Err("InvalidTag")),
            ("a=%FF", Err("InvalidArgument")),
            ("a&b&c&d&e&f&g&h&i&j&k", Err("InvalidTag")),
        ] {
            let expected = expected.map_err(str::to_owned);
            assert_eq!(outcome(parse_header(Some(header))), expected, "{header}");
        }
        assert_eq!(outcome(parse_header(None)), Ok(pairs(&[])));
    }

    /// The number and length of tags have the limits of S3, counted in UTF-16 code units.
    /// Method: each limit, and one above it; a letter of two code units.
    #[test]
    fn tags_are_bounded() {
        let one = |name: &str, value: &str| outcome(check_tags(pairs(&[(name, value)]), 1)).is_ok();
        assert!(one(
            &"n".repeat(MAX_NAME_UNITS),
            &"v".repeat(MAX_VALUE_UNITS)
        ));
        assert!(!one(&"n".repeat(MAX_NAME_UNITS + 1), ""));
        assert!(!one("n", &"v".repeat(MAX_VALUE_UNITS + 1)));
        assert!(one(
            &"𝐀".repeat(MAX_NAME_UNITS / 2),
            &"𝐀".repeat(MAX_VALUE_UNITS / 2)
        ));
        assert!(!one(&"𝐀".repeat(MAX_NAME_UNITS / 2 + 1), ""));
        assert!(!one("n", &"𝐀".repeat(MAX_VALUE_UNITS / 2 + 1)));
        for most in [MAX_OBJECT_TAGS, MAX_BUCKET_TAGS] {
            let tags = |count: usize| (0..count).map(|n| (n.to_string(), String::new())).collect();
            assert!(check_tags(tags(most), most).is_ok());
            assert!(check_tags(tags(most + 1), most).is_err());
        }
    }

    /// A tag in a document has a name and a value.
    /// Method: tags without one of them.
    #[test]
    fn documents_are_complete() {
        let tag = |key: Option<&str>, value: Option<&str>| Tag {
            key: key.map(str::to_owned),
            value: value.map(str::to_owned),
        };
        for (tag, expected) in [
            (tag(Some("a"), Some("")), Ok(pairs(&[("a", "")]))),
            (tag(Some("a"), None), Err("MalformedXML".to_owned())),
            (tag(None, Some("a")), Err("MalformedXML".to_owned())),
        ] {
            let tagging = Tagging { tag_set: vec![tag] };
            assert_eq!(outcome(parse_document(tagging, 1)), expected);
        }
    }
}
