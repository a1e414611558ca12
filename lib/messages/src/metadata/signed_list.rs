//! The signed list of the objects in a data set version. Somebody keeps it in a file, and verifies it later.
//!
//! ```text
//! {"list":"corpus--v3","id":1766…,"made":1766…,"after":null,"identity":"…"}   a page begins
//! {"key":"a","bytes":5,"etag":"…","sha256":"…","sha256_by":"cluster"}         its objects, in order
//! {"until":null,"signed":1766…,"lines":"…"}                                   it ends; `null`: the list, too
//! {"certificate":"…","signature":"…"}                                         of all lines of the page above
//! ```
//!
//! A version never changes. So pages that begin where others end are one list, whoever has signed them and when.

use super::{DatasetDescription, DatasetIdentity, WallTime};
use crate::metadata::Erasure;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ListLine {
    /// The first line of a page.
    Start(ListStart),
    Object(ListedObject),
    /// The last signed line of a page.
    End(ListEnd),
    Signature(ListSignature),
}

/// Which list a page belongs to, and where it begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListStart {
    /// The name of the version.
    pub list: String,
    /// When it was made, in milliseconds.
    pub id: u64,
    /// When it was made, in seconds since 1970.
    pub made: u64,
    /// Only keys that begin with this belong to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The last key of the page before. `None`: this is the first one.
    pub after: Option<String>,
    /// In hex. Earlier builds have written none: see [`Self::shown_identity`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// The label of its bucket when the page was signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// In the first page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<Box<DatasetDescription>>,
}

/// An object, as S3 clients see it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedObject {
    pub key: String,
    /// Its length.
    pub bytes: u64,
    /// Its ETag, without quotes.
    pub etag: String,
    /// Its checksums in base64, by S3's names of the algorithms. With the number of parts behind them, they are those
    /// of its parts' checksums.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checksums: BTreeMap<String, String>,
    /// Of all its bytes, in hex. `None`: nobody has computed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256_by: Option<DigestAuthor>,
    /// Present if it was erased, or members of it. An erased object keeps its ETag and its length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub erased: Option<Erasure>,
}

/// Who has computed the SHA-256 of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DigestAuthor {
    /// A gateway, from the bytes that it has stored.
    Cluster,
    /// Whoever has completed the multipart upload. Parts arrive at any gateway in any order, so none sees all bytes.
    Uploader,
}

/// Where a page ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListEnd {
    /// Its last key. `None`: the list ends here.
    pub until: Option<String>,
    /// When it was signed, in seconds since 1970.
    pub signed: u64,
    /// The [marks](ListLine::mark) of the page's lines before this one, joined. They find an edited line; the signature
    /// alone proves that there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<String>,
}

/// The signature of a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListSignature {
    /// The certificate of the metadata server that has signed, in hex.
    pub certificate: String,
    /// The signature, in hex.
    pub signature: String,
}

impl ListStart {
    /// The identity of the version in hex, also in a manifest that has none.
    pub fn shown_identity(&self) -> String {
        let derived = || DatasetIdentity::derived(&self.list, WallTime(self.id)).to_string();
        self.identity.clone().unwrap_or_else(derived)
    }
}

impl ListLine {
    /// The length of a [mark](Self::mark).
    pub const MARK_LENGTH: usize = 8;

    /// A short digest of a line without its end.
    pub fn mark(line: &str) -> String {
        let digest = Sha256::digest(line);
        let start = digest.first_chunk().expect("SHA-256 has 32 bytes");
        format!("{:08x}", u32::from_be_bytes(*start))
    }

    /// The line as text, with its end.
    pub fn to_text(&self) -> String {
        let mut text = serde_json::to_string(self).expect("text and numbers have a form in JSON");
        text.push('\n');
        text
    }

    /// Reads a line.
    ///
    /// # Errors
    /// When it has another form.
    pub fn parse(line: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each kind of line is read as what it was written.
    #[test]
    fn lines_keep_their_kind() {
        let key = || Some("a\n\"ä".to_owned());
        let lines = [
            ListLine::Start(ListStart {
                list: "corpus--v3".to_owned(),
                id: 12,
                made: 1,
                after: key(),
                description: Some(Box::default()),
                ..ListStart::default()
            }),
            ListLine::Object(ListedObject {
                key: "until".to_owned(),
                ..ListedObject::default()
            }),
            ListLine::End(ListEnd {
                until: None,
                signed: 2,
                lines: None,
            }),
            ListLine::End(ListEnd {
                until: key(),
                signed: 2,
                lines: None,
            }),
            ListLine::Signature(ListSignature {
                certificate: "00".to_owned(),
                signature: "ff".to_owned(),
            }),
        ];
        for line in lines {
            let text = line.to_text();
            assert_eq!(text.matches('\n').count(), 1);
            assert_eq!(ListLine::parse(&text).unwrap(), line);
        }
        for other in ["", "{}", "[]", r#"{"until":null}"#, r#"{"key":"a"}"#] {
            assert!(ListLine::parse(other).is_err(), "{other}");
        }
    }
}
