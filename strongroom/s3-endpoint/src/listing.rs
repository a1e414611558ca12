//! A page of ListObjectsV2.

use super::response::parse_document;
use anyhow::Result;
use percent_encoding::percent_decode_str;
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Listing {
    #[serde(default)]
    pub contents: Vec<ListedObject>,
    #[serde(default)]
    pub common_prefixes: Vec<ListedPrefix>,
    pub is_truncated: bool,
    pub next_continuation_token: Option<String>,
    encoding_type: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedObject {
    pub key: String,
    pub size: u64,
    pub e_tag: String,
    pub last_modified: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedPrefix {
    pub prefix: String,
}

impl Listing {
    /// Reads a page, and decodes its keys and prefixes.
    pub fn parse(document: &[u8]) -> Result<Self> {
        let mut page: Self = parse_document(document)?;
        let keys = page.contents.iter_mut().map(|it| &mut it.key);
        let prefixes = page.common_prefixes.iter_mut().map(|it| &mut it.prefix);
        for key in keys.chain(prefixes) {
            *key = listed_key(std::mem::take(key), page.encoding_type.as_deref())?;
        }
        Ok(page)
    }
}

/// A key as a listing with this `EncodingType` means it.
pub fn listed_key(key: String, encoding: Option<&str>) -> Result<String> {
    Ok(match encoding {
        Some("url") if key.contains(['%', '+']) => percent_decode_str(&key.replace('+', " "))
            .decode_utf8()?
            .into_owned(),
        _ => key,
    })
}
