//! The signed list of the objects in a data set version. Somebody keeps it in a file, and verifies it later.
//!
//! ```text
//! {"list":"corpus--v3","id":1766…,"made":1766…,"after":null}      a page begins
//! {"key":"a","bytes":5,"etag":"…","checksums":{"CRC64NVME":"…"}}   its objects, in order
//! {"until":null,"signed":1766…}                                     it ends; `null`: the list, too
//! {"certificate":"…","signature":"…"}                               of all lines of the page above
//! ```
//!
//! A version never changes. So pages that begin where others end are one list, whoever has signed them and when.

use serde::{Deserialize, Serialize};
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListStart {
    /// The name of the version.
    pub list: String,
    /// Tells it from earlier and later versions with this name: when it was made, in milliseconds. Its bucket's id would
    /// say how many buckets there are at all labels.
    pub id: u64,
    /// When it was made, in seconds since 1970.
    pub made: u64,
    /// Only keys that begin with this belong to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The last key of the page before. `None`: this is the first one.
    pub after: Option<String>,
}

/// An object, as S3 clients see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
}

/// Where a page ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListEnd {
    /// Its last key. `None`: the list ends here.
    pub until: Option<String>,
    /// When it was signed, in seconds since 1970.
    pub signed: u64,
}

/// The signature of a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListSignature {
    /// The certificate of the metadata server that has signed, in hex.
    pub certificate: String,
    /// The signature, in hex.
    pub signature: String,
}

impl ListLine {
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
                prefix: None,
                after: key(),
            }),
            ListLine::Object(ListedObject {
                key: "until".to_owned(),
                bytes: 0,
                etag: String::new(),
                checksums: BTreeMap::new(),
            }),
            ListLine::End(ListEnd {
                until: None,
                signed: 2,
            }),
            ListLine::End(ListEnd {
                until: key(),
                signed: 2,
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
