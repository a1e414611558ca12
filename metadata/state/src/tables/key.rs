//! Row keys. Their byte order is the order that scans need.

use serde::{Deserialize, Serialize};
use types::id::{
    BlobId, BucketId, ChunkId, DiskId, GroupId, LeaseId, NodeId, SessionId, TenantId, VersionId,
};
use types::name::{BucketName, ObjectKey};
use types::placement::Slot;
use types::profile::Profile;

/// Ids that the cluster half allocates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ClusterIdKind {
    /// Servers.
    Node = 1,
    Disk = 2,
    /// Placement groups.
    Group = 3,
    Token = 4,
    /// Requests for approval.
    Approval = 5,
}

impl ClusterIdKind {
    /// All of them.
    pub(crate) const ALL: [Self; 5] = [
        Self::Node,
        Self::Disk,
        Self::Group,
        Self::Token,
        Self::Approval,
    ];
}

/// Ids that the namespace half allocates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum NamespaceIdKind {
    Session = 1,
    Lease = 2,
    /// Chunks: all groups share one counter.
    Chunk = 3,
    Blob = 4,
    Bucket = 5,
}

impl NamespaceIdKind {
    /// All of them.
    pub(crate) const ALL: [Self; 5] = [
        Self::Session,
        Self::Lease,
        Self::Chunk,
        Self::Blob,
        Self::Bucket,
    ];
}

/// Why parts are dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[repr(u8)]
pub enum SweepKind {
    /// Nobody can read them: their upload was aborted, or completed without them.
    Abandoned = 1,
    /// Their version was replaced or deleted. Requests that read it may go on for a while.
    Superseded = 2,
}

/// A row's key, after the byte that names the table.
pub trait TableKey {
    /// Appends the encoded key.
    fn write(&self, out: &mut Vec<u8>);

    /// The encoded key alone.
    fn bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.write(&mut bytes);
        bytes
    }
}

/// A key that can be read back from a row.
pub trait ReadKey: TableKey + Sized {
    /// Decodes the key at the front of `bytes`, and removes its bytes there. `None` when they are no such key.
    fn read(bytes: &mut &[u8]) -> Option<Self>;
}

impl TableKey for () {
    fn write(&self, _: &mut Vec<u8>) {}
}

/// A number in a row's key. Higher numbers come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descending(pub u64);

impl TableKey for Descending {
    fn write(&self, out: &mut Vec<u8>) {
        (!self.0).write(out);
    }
}

impl ReadKey for Descending {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        u64::read(bytes).map(|number| Self(!number))
    }
}

macro_rules! integer_keys {
    ($($type:ty),*) => {$(
        impl TableKey for $type {
            fn write(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }
        }
    )*};
}

macro_rules! read_ids {
    ($($type:ty),*) => {$(
        impl ReadKey for $type {
            fn read(bytes: &mut &[u8]) -> Option<Self> {
                u64::read(bytes).map(Self::new)
            }
        }
    )*};
}

impl ReadKey for u32 {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        bytes
            .split_off(..4)?
            .try_into()
            .ok()
            .map(Self::from_be_bytes)
    }
}

impl ReadKey for u64 {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        bytes
            .split_off(..8)?
            .try_into()
            .ok()
            .map(Self::from_be_bytes)
    }
}

read_ids!(
    BlobId, BucketId, ChunkId, DiskId, GroupId, LeaseId, NodeId, SessionId, TenantId
);

integer_keys!(
    u32, u64, BlobId, BucketId, ChunkId, DiskId, GroupId, LeaseId, NodeId, SessionId, TenantId
);

impl TableKey for ClusterIdKind {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }
}

impl TableKey for NamespaceIdKind {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }
}

impl TableKey for SweepKind {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }
}

impl ReadKey for SweepKind {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let byte = bytes.split_off_first()?;
        [Self::Abandoned, Self::Superseded]
            .into_iter()
            .find(|kind| *kind as u8 == *byte)
    }
}

impl TableKey for Slot {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(self.0);
    }
}

impl ReadKey for Slot {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        bytes.split_off_first().copied().map(Self)
    }
}

impl TableKey for VersionId {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_bytes());
    }
}

impl ReadKey for VersionId {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        bytes.split_off(..16)?.try_into().ok().map(Self::new)
    }
}

impl TableKey for [u8; 32] {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }
}

/// Code 1, k 1, m 1, S 2, disk class 1.
impl TableKey for Profile {
    fn write(&self, out: &mut Vec<u8>) {
        let count = |shards| u8::try_from(shards).expect("a profile has few shards");
        let segments = u16::try_from(self.segments_per_shard()).expect("it is kept in 16 bits");
        out.extend([
            self.code().into(),
            count(self.data_shards()),
            count(self.parity_shards()),
        ]);
        out.extend(segments.to_be_bytes());
        out.push(self.class().into());
    }
}

impl ReadKey for Profile {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let [code, data, parity, high, low, class] = bytes.split_off(..6)?.try_into().ok()?;
        let (code, class) = (code.try_into().ok()?, class.try_into().ok()?);
        Self::from_parts(code, data, parity, u16::from_be_bytes([high, low]), class).ok()
    }
}

/// A bucket's name contains no zero byte. Here a zero byte ends it.
impl TableKey for BucketName {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_str().as_bytes());
        out.push(0);
    }
}

impl TableKey for ObjectKey {
    fn write(&self, out: &mut Vec<u8>) {
        escape(self.as_str(), out);
        out.extend_from_slice(&KEY_END);
    }
}

impl ReadKey for ObjectKey {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        decode_object_key(split_escaped(bytes)?)
    }
}

/// A user's name or an access key's id, encoded as an object's key is.
impl TableKey for String {
    fn write(&self, out: &mut Vec<u8>) {
        escape(self, out);
        out.extend_from_slice(&KEY_END);
    }
}

impl ReadKey for String {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        unescape(split_escaped(bytes)?)
    }
}

impl<A: ReadKey, B: ReadKey> ReadKey for (A, B) {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some((A::read(bytes)?, B::read(bytes)?))
    }
}

impl<A: ReadKey, B: ReadKey, C: ReadKey> ReadKey for (A, B, C) {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some((A::read(bytes)?, B::read(bytes)?, C::read(bytes)?))
    }
}

impl<A: TableKey, B: TableKey> TableKey for (A, B) {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
        self.1.write(out);
    }
}

impl<A: TableKey, B: TableKey, C: TableKey> TableKey for (A, B, C) {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
        self.1.write(out);
        self.2.write(out);
    }
}

/// Ends an object's key.
pub const KEY_END: [u8; 2] = [0x00, 0x01];

/// Appends the beginning of an object's key: 00 becomes 00 FF. Exactly the keys that begin with the text begin with
/// these bytes.
pub fn escape(text: &str, out: &mut Vec<u8>) {
    for byte in text.bytes() {
        out.push(byte);
        if byte == 0 {
            out.push(0xff);
        }
    }
}

/// Decodes an object key, including its ending. `None` when the bytes are no object key.
pub fn decode_object_key(escaped: &[u8]) -> Option<ObjectKey> {
    unescape(escaped)?.try_into().ok()
}

/// Splits an escaped text off the front of `bytes`, including its ending.
fn split_escaped<'b>(bytes: &mut &'b [u8]) -> Option<&'b [u8]> {
    let end = bytes.windows(2).position(|pair| pair == KEY_END)?;
    bytes.split_off(..end + KEY_END.len())
}

/// The text that `escaped`, including its ending, stands for.
fn unescape(escaped: &[u8]) -> Option<String> {
    let body = escaped.strip_suffix(&KEY_END)?;
    let mut text = Vec::with_capacity(body.len());
    let mut bytes = body.iter();
    while let Some(byte) = bytes.next() {
        if *byte == 0 && bytes.next() != Some(&0xff) {
            return None;
        }
        text.push(*byte);
    }
    String::from_utf8(text).ok()
}

/// The least key above all that begin with `prefix`. `None` if the prefix consists of FF only.
pub fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let end = prefix.iter().rposition(|byte| *byte != 0xff)?;
    let mut after = prefix[..=end].to_vec();
    after[end] += 1;
    Some(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(key: &str) -> Vec<u8> {
        ObjectKey::try_from(key.to_owned()).unwrap().bytes()
    }

    /// Byte order of table keys is byte order of object keys, whatever they hold.
    #[test]
    fn escaped_keys_keep_their_order_and_come_back() {
        let keys = [
            "\0",
            "\0\0",
            "\0\u{1}",
            "\u{1}",
            "a",
            "a\0",
            "a\0b",
            "a\u{1}",
            "ab",
            "ÿ",
            "\u{10ffff}",
        ];
        let mut sorted = keys.to_vec();
        sorted.sort_by_key(|key| key.as_bytes().to_vec());
        let mut by_row = keys.to_vec();
        by_row.sort_by_key(|key| head(key));
        assert_eq!(sorted, by_row);
        for key in keys {
            assert_eq!(decode_object_key(&head(key)).unwrap().as_str(), key);
            let row_key = (
                BucketId::new(7),
                ObjectKey::try_from(key.to_owned()).unwrap(),
                9_u64,
            );
            let bytes = row_key.bytes();
            let mut rest = &bytes[..];
            assert_eq!(ReadKey::read(&mut rest), Some(row_key));
            assert!(rest.is_empty());
        }
        for bad in [&b"a"[..], b"\0\x01", b"a\0b\0\x01", b"\xff\0\x01"] {
            assert_eq!(decode_object_key(bad), None);
        }
    }

    #[test]
    fn after_all_carries_over_ff() {
        assert_eq!(prefix_end(&[1, 2]), Some(vec![1, 3]));
        assert_eq!(prefix_end(&[1, 0xff, 0xff]), Some(vec![2]));
        assert_eq!(prefix_end(&[0xff, 0xff]), None);
    }
}
