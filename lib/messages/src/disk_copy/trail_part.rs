//! The name under which a disk keeps a part of a file of an audit trail.

use super::{CopyCall, CopyFileNameError, KeptName, digest};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

const PREFIX: &str = "audit";
/// File systems allow 255 bytes.
const MAX_NAME_BYTES: usize = 255;

/// The name fixes the content. Names sort by their file.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TrailPartName {
    /// Such as `server-1/trail-0000002a`: small letters, digits, `-` and `/`.
    pub file: String,
    /// The version of the ring key whose trail key seals the file.
    pub ring: u32,
    /// The file's length, sealed. It is the same in all parts, and differs each time a file is stored.
    pub header: Bytes,
    /// Counted from 0.
    pub part: u32,
    /// SHA-256 of the content.
    pub digest: [u8; 32],
}

impl TrailPartName {
    /// The name of a part with this content.
    pub fn of(file: &str, ring: u32, header: Bytes, part: u32, content: &[u8]) -> Self {
        Self {
            file: file.to_owned(),
            ring,
            header,
            part,
            digest: digest(content),
        }
    }
}

impl KeptName for TrailPartName {
    fn digest(&self) -> &[u8; 32] {
        &self.digest
    }

    fn write(&self, content: Bytes) -> CopyCall {
        CopyCall::WriteTrail(self.clone(), content)
    }

    fn read(&self) -> CopyCall {
        CopyCall::ReadTrail(self.clone(), None)
    }

    fn verify(&self) -> CopyCall {
        CopyCall::VerifyTrail(self.clone())
    }
}

impl fmt::Display for TrailPartName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (file, ring, part) = (self.file.replace('/', "_"), self.ring, self.part);
        let (header, digest) = (hex::encode(&self.header), hex::encode(self.digest));
        write!(f, "{PREFIX}.{file}.{ring}.{header}.{part}.{digest}")
    }
}

impl fmt::Debug for TrailPartName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Each name has one spelling, which is a name in a folder and no path.
impl FromStr for TrailPartName {
    type Err = CopyFileNameError;

    fn from_str(text: &str) -> Result<Self, CopyFileNameError> {
        let parse = || {
            let words: Vec<&str> = text.splitn(6, '.').collect();
            let [PREFIX, file, ring, header, part, digest] = words[..] else {
                return None;
            };
            let is_allowed = |c| matches!(c, 'a'..='z' | '0'..='9' | '-' | '_');
            if text.len() > MAX_NAME_BYTES || !file.chars().all(is_allowed) {
                return None;
            }
            Some(Self {
                file: file.replace('_', "/"),
                ring: ring.parse().ok()?,
                header: hex::decode(header).ok()?.into(),
                part: part.parse().ok()?,
                digest: hex::decode(digest).ok()?.try_into().ok()?,
            })
        };
        let name = parse().filter(|name| name.to_string() == text);
        name.ok_or(CopyFileNameError)
    }
}

impl TryFrom<String> for TrailPartName {
    type Error = CopyFileNameError;

    fn try_from(text: String) -> Result<Self, CopyFileNameError> {
        text.parse()
    }
}

impl From<TrailPartName> for String {
    fn from(name: TrailPartName) -> Self {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name is read back. Nothing else that lies on a disk is taken for one, and none leads out of the folder.
    #[test]
    fn names_have_one_spelling() {
        let name = TrailPartName::of("server-1/trail-0000002a", 2, "hd".into(), 3, b"abc");
        let text = name.to_string();
        assert!(
            text.starts_with("audit.server-1_trail-0000002a.2.6864.3."),
            "{text}"
        );
        assert!(name.names(b"abc") && !name.names(b"abd"));
        assert_eq!(text.parse(), Ok(name));
        for other in [
            text.replace('_', "/"),
            text.replace("server-1_", "../"),
            text.replace(".2.", ".02."),
            text.replace("server", &"s".repeat(200)),
            format!("{text}.new"),
            "stamp".to_owned(),
        ] {
            assert_eq!(other.parse::<TrailPartName>(), Err(CopyFileNameError));
        }
    }
}
