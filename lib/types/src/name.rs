//! Names of buckets and objects. They are checked once, when they enter the system.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Why a name is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// Not an S3 bucket name.
    #[error(
        "a bucket name has 3 to 63 lower-case letters, digits, dots and hyphens, begins and ends with a letter or digit, and is no IP address"
    )]
    Bucket,
    /// Keys have 1 to 1024 bytes.
    #[error("an object key has 1 to 1024 bytes of UTF-8")]
    KeyLength,
}

/// A bucket's name, by S3's rules for general-purpose buckets.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BucketName(String);

/// An object's key: any UTF-8 of 1 to 1024 bytes. It is not a path, so that `..` and `//` have no meaning.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ObjectKey(String);

impl BucketName {
    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl ObjectKey {
    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn is_folder(&self) -> bool {
        self.0.ends_with('/')
    }
}

/// Whether a text has 1 to `most` bytes, and only ASCII letters, digits and these other characters.
pub fn is_plain_name(text: &str, most: usize, others: &[u8]) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || others.contains(&byte);
    (1..=most).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// What stands between the name of a bucket and the number of its version.
const SEPARATOR: &str = "--v";

impl BucketName {
    /// The name of a version of this bucket. `None` if it would be too long.
    pub fn of_version(&self, number: u32) -> Option<Self> {
        Self::try_from(format!("{self}{SEPARATOR}{number}")).ok()
    }

    /// The number of the version, if the name has the form of one: `corpus--v3`.
    pub fn version_number(&self) -> Option<u32> {
        split_version(self.as_str()).map(|(_, number)| number)
    }
}

/// The bucket and the number, if a name has the form of a version.
pub fn split_version(name: &str) -> Option<(&str, u32)> {
    let (bucket, number) = name.rsplit_once(SEPARATOR)?;
    let is_plain = !number.starts_with('0') && number.bytes().all(|byte| byte.is_ascii_digit());
    Some((bucket, number.parse().ok().filter(|_| is_plain)?))
}

impl TryFrom<String> for BucketName {
    type Error = NameError;

    fn try_from(name: String) -> Result<Self, NameError> {
        let edge = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
        let bytes = name.as_bytes();
        let well_formed = (3..=63).contains(&bytes.len())
            && bytes
                .iter()
                .all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'))
            && edge(bytes.first())
            && edge(bytes.last())
            && !name.contains("..")
            && name.parse::<std::net::Ipv4Addr>().is_err();
        if well_formed {
            Ok(Self(name))
        } else {
            Err(NameError::Bucket)
        }
    }
}

impl TryFrom<String> for ObjectKey {
    type Error = NameError;

    fn try_from(key: String) -> Result<Self, NameError> {
        if (1..=1024).contains(&key.len()) {
            Ok(Self(key))
        } else {
            Err(NameError::KeyLength)
        }
    }
}

impl From<BucketName> for String {
    fn from(name: BucketName) -> String {
        name.0
    }
}

impl From<ObjectKey> for String {
    fn from(key: ObjectKey) -> String {
        key.0
    }
}

impl fmt::Display for BucketName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Names may be classified higher than the readers of a log, so they are never printed by accident.
impl fmt::Debug for BucketName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BucketName(..)")
    }
}

impl fmt::Debug for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ObjectKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_names_follow_s3() {
        for good in ["abc", "a.b-c", "1bucket", &"a".repeat(63)] {
            assert!(BucketName::try_from(good.to_owned()).is_ok(), "{good}");
        }
        for bad in [
            "",
            "ab",
            "Abc",
            "-abc",
            "abc-",
            "a..b",
            "a_b",
            "192.168.0.1",
            "a/b",
            &"a".repeat(64),
        ] {
            assert!(BucketName::try_from(bad.to_owned()).is_err(), "{bad}");
        }
    }

    #[test]
    fn keys_are_any_text_of_1_to_1024_bytes() {
        for good in ["a", "../..//\0", "ä/∞", &"x".repeat(1024)] {
            assert!(ObjectKey::try_from(good.to_owned()).is_ok());
        }
        for bad in ["", &"x".repeat(1025)] {
            assert!(ObjectKey::try_from(bad.to_owned()).is_err());
        }
    }

    /// Only names with a plain number at the end are names of versions.
    #[test]
    fn names_of_versions_are_recognised() {
        for (name, number) in [
            ("corpus--v3", Some(3)),
            ("a--v1--v20", Some(20)),
            ("imagenet-v2", None),
            ("corpus--v", None),
            ("corpus--v03", None),
            ("corpus--v0", None),
            ("corpus--v3a", None),
            ("corpus--v99999999999", None),
        ] {
            let parsed = BucketName::try_from(name.to_owned());
            let found = parsed.ok().and_then(|name| name.version_number());
            assert_eq!(found, number, "{name}");
        }
        let name = BucketName::try_from("corpus".to_owned()).unwrap();
        assert_eq!(name.of_version(3).unwrap().as_str(), "corpus--v3");
        let long = BucketName::try_from("a".repeat(60)).unwrap();
        assert_eq!(long.of_version(3), None);
    }
}
