//! The tags of objects, at any S3 store.

use anyhow::Result;
use cli::client::s3_client::{S3Client, S3Request};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quick_xml::escape::escape;
use reqwest::Method;
use s3_endpoint::parse_document;
use serde::Deserialize;

const TAGGING: [(&str, &str); 1] = [("tagging", "")];
/// Far more than any list of tags.
const MAX_DOCUMENT_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Tag {
    pub(super) key: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tagging {
    #[serde(default)]
    tag_set: TagSet,
}

#[derive(Default, Deserialize)]
struct TagSet {
    #[serde(default, rename = "Tag")]
    tags: Vec<Tag>,
}

/// The tags of `BUCKET/KEY`, in order.
pub(super) fn get(
    client: &S3Client,
    path: &str,
    version: Option<(&str, &str)>,
) -> Result<Vec<Tag>> {
    parse(&request(client, path, version).persistent().send()?.body)
}

pub(super) fn request<'a>(
    client: &'a S3Client,
    path: &'a str,
    version: Option<(&'a str, &'a str)>,
) -> S3Request<'a> {
    let request = client.prepare(Method::GET, path).limit(MAX_DOCUMENT_BYTES);
    request.query(&TAGGING).query(version.as_slice())
}

/// The tags in the answer to a [`request`], in order.
pub(super) fn parse(document: &[u8]) -> Result<Vec<Tag>> {
    let mut tags = parse_document::<Tagging>(document)?.tag_set.tags;
    tags.sort();
    Ok(tags)
}

pub(super) fn put(client: &S3Client, path: &str, tags: &[Tag]) -> Result<()> {
    let element = |tag: &Tag| {
        format!(
            "<Tag><Key>{}</Key><Value>{}</Value></Tag>",
            escape(&tag.key),
            escape(&tag.value)
        )
    };
    let tags: String = tags.iter().map(element).collect();
    let body = format!("<Tagging><TagSet>{tags}</TagSet></Tagging>");
    let request = client.prepare(Method::PUT, path).query(&TAGGING).body(body);
    request.persistent().send().map(drop)
}

/// The value of `x-amz-tagging`.
pub(super) fn header(tags: &[Tag]) -> String {
    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
    let pairs: Vec<String> = tags
        .iter()
        .map(|tag| format!("{}={}", encode(&tag.key), encode(&tag.value)))
        .collect();
    pairs.join("&")
}
