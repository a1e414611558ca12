//! Ids. An id that the cluster allocates is 64 bits and is never used twice:
//!
//! ```text
//! incarnation 8 | namespace shard 8 | counter 48
//! ```
//!
//! Every restore from a backup raises the incarnation. So an id that was allocated after the backup was taken is never
//! allocated again.
//!
//! An allocated id has one name: its kind and decimal number, such as `disk17`. Logs, tables, JSON and messages show
//! it, and every command accepts it. The name of an id that was allocated after a restore also contains the restore:
//! `disk18r1`. Where the kind is clear, the number is enough: `17`, `18r1`. The 64 bits as one decimal number are
//! accepted as well.
//!
//! Names are for people. Stored, sent and certified data contains the 64 bits.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The largest value of an allocated id's counter.
pub const MAX_COUNTER: u64 = (1 << 48) - 1;

/// Composes an allocated id. `None` if the counter exceeds its 48 bits.
pub fn compose(incarnation: u8, namespace_shard: u8, counter: u64) -> Option<u64> {
    (counter <= MAX_COUNTER)
        .then(|| u64::from(incarnation) << 56 | u64::from(namespace_shard) << 48 | counter)
}

/// Incarnation, namespace shard and counter of an allocated id. `None` if the number was never allocated: counters
/// begin at 1.
pub fn decompose(id: u64) -> Option<(u8, u8, u64)> {
    let [incarnation, shard, ..] = id.to_be_bytes();
    let counter = id & MAX_COUNTER;
    (counter > 0).then_some((incarnation, shard, counter))
}

/// Why a text is not an id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdError {
    /// It has none of the allowed forms.
    #[error("expected the number of a {kind}, like 17 or {kind}17")]
    NotANumber {
        /// The expected kind.
        kind: &'static str,
    },
}

/// The name of an id without its kind.
fn number(id: u64) -> String {
    match decompose(id) {
        Some((restore @ 1.., 0, counter)) => format!("{counter}r{restore}"),
        _ => id.to_string(),
    }
}

/// Parses what [`number`] returns, and the 64 bits as a decimal number.
fn parse_number(text: &str) -> Option<u64> {
    // `parse` alone would accept a sign.
    let decimal = |text: &str| {
        let digits = text.bytes().all(|byte| byte.is_ascii_digit());
        digits.then(|| text.parse::<u64>().ok()).flatten()
    };
    match text.split_once('r') {
        None => decimal(text),
        Some((counter, restore)) => {
            let counter = decimal(counter).filter(|counter| *counter > 0)?;
            let restore = u8::try_from(decimal(restore)?).ok()?;
            compose(restore, 0, counter)
        }
    }
}

/// Parses an id of a kind, with or without the kind before its number.
fn parse_id(kind: &'static str, text: &str) -> Result<u64, IdError> {
    parse_number(text.strip_prefix(kind).unwrap_or(text)).ok_or(IdError::NotANumber { kind })
}

macro_rules! allocated_id {
    ($($(#[$doc:meta])* $name:ident, $kind:literal;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(u64);

        impl $name {
            /// Wraps an allocated value, for example a stored one.
            pub const fn new(raw: u64) -> Self {
                Self(raw)
            }

            /// The 64 bits.
            pub const fn get(self) -> u64 {
                self.0
            }

            /// The 64 bits in big-endian order, as in keys, associated data and checksums.
            pub const fn to_be_bytes(self) -> [u8; 8] {
                self.0.to_be_bytes()
            }

            /// Its name without the kind, for a table whose heading names the kind.
            pub fn number(self) -> String {
                number(self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}{}", $kind, self.number())
            }
        }

        impl FromStr for $name {
            type Err = IdError;

            fn from_str(text: &str) -> Result<Self, IdError> {
                parse_id($kind, text).map(Self)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )*};
}

allocated_id! {
    /// The bytes of one upload, under one data key.
    BlobId, "blob";
    /// One bucket, whatever its name.
    BucketId, "bucket";
    /// One chunk. It is written once, within a write lease.
    ChunkId, "chunk";
    /// One disk. The id is written on the disk; an erased disk gets a new one.
    DiskId, "disk";
    /// A placement group.
    GroupId, "group";
    /// A gateway's range of chunk ids.
    LeaseId, "lease";
    /// One server process of any role.
    NodeId, "server";
    /// A gateway's session with the metadata service.
    SessionId, "session";
    /// The owner of users and buckets.
    TenantId, "tenant";
}

impl ChunkId {
    /// The id that is `count` higher. The ids of one run are consecutive.
    ///
    /// # Panics
    /// When the sum exceeds 64 bits. That never happens within a lease.
    pub fn plus(self, count: u64) -> Self {
        Self(
            self.0
                .checked_add(count)
                .expect("a run stays inside its lease"),
        )
    }
}

/// A request of one session. The gateway numbers them from 1, and each takes effect at most once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    pub session: SessionId,
    /// The number of the request within the session.
    pub sequence: u64,
    /// The gateway has the answers to all requests below this number. The service may forget them.
    pub answered_below: u64,
}

macro_rules! random_id {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(#[serde(with = "serde_bytes")] [u8; 16]);

        impl $name {
            /// Wraps 16 random bytes.
            pub const fn new(raw: [u8; 16]) -> Self {
                Self(raw)
            }

            /// The 16 bytes.
            pub const fn as_bytes(&self) -> &[u8; 16] {
                &self.0
            }

            /// Parses 32 hex digits, as `Display` prints them.
            pub fn parse(text: &str) -> Option<Self> {
                let mut raw = [0; 16];
                hex::decode_to_slice(text, &mut raw).ok().map(|()| Self(raw))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&hex::encode(self.0))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )*};
}

random_id! {
    /// One cluster. Every disk and server carries the id, so that none serves the data of another cluster.
    ClusterId;
    /// One version of one object. The id is random, and never used again.
    VersionId;
    /// A transfer of a data set version to another site. Its media show this, and nothing else about it.
    TransferId;
    /// One site's request that another site erase one record.
    ErasureRequestId;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allocated_ids_keep_their_three_parts_apart() {
        assert_eq!(compose(1, 2, 3), Some(0x0102_0000_0000_0003));
        assert_eq!(compose(255, 255, MAX_COUNTER), Some(u64::MAX));
        assert_eq!(compose(0, 0, MAX_COUNTER + 1), None);
    }

    /// Every displayed id is parsed as the same id, also after a restore.
    #[test]
    fn displayed_ids_are_parsed_as_the_same_id() {
        let restored = compose(1, 0, 18).unwrap();
        for (id, shown, number) in [
            (17, "disk17", "17"),
            (restored, "disk18r1", "18r1"),
            (0, "disk0", "0"),
            (1 << 48, "disk281474976710656", "281474976710656"),
            (u64::MAX, "disk18446744073709551615", "18446744073709551615"),
        ] {
            let disk = DiskId::new(id);
            assert_eq!(
                (disk.to_string(), disk.number()),
                (shown.into(), number.into())
            );
            for text in [shown, number, &id.to_string()] {
                assert_eq!(text.parse(), Ok(disk), "{text}");
            }
        }
    }

    /// A text that could mean another disk is refused.
    #[test]
    fn other_texts_are_refused() {
        let refused = |text: &str| text.parse::<DiskId>().unwrap_err().to_string();
        for text in [
            "",
            "disk",
            "+17",
            "-17",
            "1f",
            "disk 17",
            "server17",
            "node-11",
            "0r1",
            "3r",
            "3r256",
            "r1",
            "3r1r1",
            "disk-",
            "disk-11",
            "18446744073709551616",
        ] {
            let message = refused(text);
            assert_eq!(
                message, "expected the number of a disk, like 17 or disk17",
                "{text}"
            );
        }
    }

    #[test]
    fn random_ids_print_and_parse() {
        let id = VersionId::new([0xab; 16]);
        assert_eq!(VersionId::parse(&id.to_string()), Some(id));
        assert_eq!(VersionId::parse("ab"), None);
    }
}
