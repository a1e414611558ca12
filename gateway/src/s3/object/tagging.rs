//! Tags of objects and buckets.
//!
//! A set of tags is checked when it arrives, in a header or a document, and stored in the order of the names. So it is
//! always shown in the same order.

use crate::auth::action::{
    DELETE_OBJECT_TAGGING, DELETE_OBJECT_VERSION_TAGGING, GET_BUCKET_TAGGING, GET_OBJECT_TAGGING,
    GET_OBJECT_VERSION_TAGGING, PUT_BUCKET_TAGGING, PUT_OBJECT_TAGGING, PUT_OBJECT_VERSION_TAGGING,
    versioned,
};
use crate::events::object_events::ObjectChange;
use crate::query::{percent_decode_bytes, percent_encode};
use crate::s3::access::InDocument;
use crate::s3::error::{ToS3, invalid_argument};
use crate::s3::request::document::{self, Document};
use crate::s3::version::{parse_version, version_in, version_text};
use crate::s3::{Adapter, object_key};
use client::{GetError, PutError};
use s3s::dto::{
    DeleteBucketTaggingInput, DeleteBucketTaggingOutput, DeleteObjectTaggingInput,
    DeleteObjectTaggingOutput, GetBucketTaggingInput, GetBucketTaggingOutput,
    GetObjectTaggingInput, GetObjectTaggingOutput, Tag, Tagging,
};
use s3s::{S3Error, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use std::collections::HashSet;
use types::ObjectKey;
use types::wire::metadata::{Bucket, ObjectVersion, Tags, VersionTags, Versioning};

/// Tags of one object, as on S3.
const MAX_OBJECT_TAGS: usize = 10;
/// Tags of one bucket, as on S3.
const MAX_BUCKET_TAGS: usize = 50;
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
pub(in crate::s3) fn parse_header(header: Option<&str>) -> S3Result<Tags> {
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
pub(in crate::s3) fn document_to_header(document: &str) -> S3Result<String> {
    let tags = parse_document(
        document::parse_document(document.as_bytes())?,
        MAX_OBJECT_TAGS,
    )?;
    let tags = tags.0.iter();
    let pairs = tags.map(|(name, value)| {
        let (name, value) = (percent_encode(name, ""), percent_encode(value, ""));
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
fn parse_document(tagging: Tagging, max_tags: usize) -> S3Result<Tags> {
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

fn tag_set(tags: Tags) -> Vec<Tag> {
    let tag = |(key, value)| Tag {
        key: Some(key),
        value: Some(value),
    };
    tags.0.into_iter().map(tag).collect()
}

/// The tags of a version of an object. `None`: of the current one.
pub(in crate::s3) async fn read_tags(
    adapter: &Adapter,
    bucket: &Bucket,
    key: &ObjectKey,
    version: Option<ObjectVersion>,
) -> Result<VersionTags, GetError> {
    if bucket.versioning != Versioning::Unversioned {
        return adapter.client.version_tags(bucket, key, version).await;
    }
    let tags = adapter.client.tags(bucket, key).await?;
    Ok(VersionTags {
        version: None,
        tags,
    })
}

/// Replaces the tags of the version that a request names, or of the current one. Returns the version that has them.
async fn replace_tags(
    adapter: &Adapter,
    bucket: &Bucket,
    key: ObjectKey,
    named: Option<ObjectVersion>,
    tags: Tags,
) -> S3Result<Option<ObjectVersion>> {
    let version = version_in(bucket, named)?;
    let replaced: Result<_, PutError> = match bucket.versioning {
        Versioning::Unversioned => {
            let replaced = adapter.client.set_tags(bucket, key, tags).await;
            replaced.map(|()| None)
        }
        _ => {
            let client = &adapter.client;
            client.set_version_tags(bucket, key, version, tags).await
        }
    };
    replaced.map_err(|error| error.to_s3_for(version))
}

/// PutObjectTagging. Returns the version that has the tags.
pub(in crate::s3) async fn put_object(
    adapter: &Adapter,
    document: &Document,
) -> S3Result<Option<ObjectVersion>> {
    let version = parse_version(document.query("versionId").as_deref())?;
    let key = object_key(document.key.clone().unwrap_or_default())?;
    let tags = parse_document(document.parse()?, MAX_OBJECT_TAGS)?;
    let action = versioned(PUT_OBJECT_TAGGING, PUT_OBJECT_VERSION_TAGGING, version);
    let in_document = InDocument {
        tags: Some(&tags),
        ..InDocument::default()
    };
    let (extensions, bucket) = (&document.extensions, &document.bucket);
    adapter
        .authorize(extensions, bucket, action.on(key.as_str()), in_document)
        .await?;
    let events = adapter.object_events(extensions.get(), bucket, &key);
    let events = events.await?;
    let version = replace_tags(adapter, bucket, key, version, tags).await?;
    events.report(ObjectChange::TagsSet(version)).await?;
    Ok(version)
}

/// Reads the tags that CreateBucket gives to the new bucket.
///
/// # Errors
/// As [`parse_document`].
pub(in crate::s3) fn parse_new_bucket(tag_set: Vec<Tag>) -> S3Result<Tags> {
    parse_document(Tagging { tag_set }, MAX_BUCKET_TAGS)
}

/// PutBucketTagging.
pub(in crate::s3) async fn put_bucket(adapter: &Adapter, document: &Document) -> S3Result<()> {
    let tags = parse_document(document.parse()?, MAX_BUCKET_TAGS)?;
    adapter
        .client
        .set_bucket_tags(&document.bucket, Some(tags))
        .await
        .map_err(ToS3::to_s3)
}

pub(in crate::s3) async fn get_object(
    adapter: &Adapter,
    request: S3Request<GetObjectTaggingInput>,
) -> S3Result<S3Response<GetObjectTaggingOutput>> {
    let input = request.input;
    let version = parse_version(input.version_id.as_deref())?;
    let key = object_key(input.key)?;
    let bucket = adapter
        .bucket(
            &request.extensions,
            versioned(GET_OBJECT_TAGGING, GET_OBJECT_VERSION_TAGGING, version).on(key.as_str()),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let version = version_in(&bucket, version)?;
    let found = read_tags(adapter, &bucket, &key, version).await;
    let found = found.map_err(|error| error.to_s3_for(version))?;
    Ok(S3Response::new(GetObjectTaggingOutput {
        tag_set: tag_set(found.tags),
        version_id: found.version.map(version_text),
    }))
}

pub(in crate::s3) async fn delete_object(
    adapter: &Adapter,
    request: S3Request<DeleteObjectTaggingInput>,
) -> S3Result<S3Response<DeleteObjectTaggingOutput>> {
    let input = request.input;
    let version = parse_version(input.version_id.as_deref())?;
    let key = object_key(input.key)?;
    let bucket = adapter
        .bucket(
            &request.extensions,
            versioned(
                DELETE_OBJECT_TAGGING,
                DELETE_OBJECT_VERSION_TAGGING,
                version,
            )
            .on(key.as_str()),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let context = request.extensions.get();
    let events = adapter.object_events(context, &bucket, &key).await?;
    let version = replace_tags(adapter, &bucket, key, version, Tags::default()).await?;
    events.report(ObjectChange::TagsRemoved(version)).await?;
    Ok(S3Response::new(DeleteObjectTaggingOutput {
        version_id: version.map(version_text),
    }))
}

pub(in crate::s3) async fn get_bucket(
    adapter: &Adapter,
    request: S3Request<GetBucketTaggingInput>,
) -> S3Result<S3Response<GetBucketTaggingOutput>> {
    let input = request.input;
    let bucket = adapter
        .bucket(
            &request.extensions,
            GET_BUCKET_TAGGING.on_bucket(),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let tags = adapter.client.bucket_tags(&bucket).await;
    match tags.map_err(ToS3::to_s3)? {
        Some(tags) => Ok(S3Response::new(GetBucketTaggingOutput {
            tag_set: tag_set(tags),
        })),
        None => Err(no_tag_set()),
    }
}

pub(in crate::s3) async fn delete_bucket(
    adapter: &Adapter,
    request: S3Request<DeleteBucketTaggingInput>,
) -> S3Result<S3Response<DeleteBucketTaggingOutput>> {
    let input = request.input;
    let bucket = adapter
        .bucket(
            &request.extensions,
            PUT_BUCKET_TAGGING.on_bucket(),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    adapter
        .client
        .set_bucket_tags(&bucket, None)
        .await
        .map_err(ToS3::to_s3)?;
    Ok(S3Response::new(DeleteBucketTaggingOutput {}))
}

fn no_tag_set() -> S3Error {
    s3_error!(NoSuchTagSet, "The TagSet does not exist")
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
