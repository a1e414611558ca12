//! Lineage: what a data set version was made from, and what was made from it (`docs/design/lineage.md`).
//!
//! A version keeps only the identity and a digest of each input. Names are looked up when somebody asks.

use super::{Bucket, DatasetIdentity, DatasetObjects};
use serde::{Deserialize, Serialize};
use types::codec::is_default;
use types::id::BucketId;
use types::name::{BucketName, ObjectKey};

/// Versions have inputs from this feature level on.
pub const LINEAGE_LEVEL: u32 = 11;
/// Most inputs of a version. One command writes a row for each.
pub const MAX_INPUTS: usize = 500;
/// Most records of runs that are read for a version.
pub const MAX_RUN_RECORDS: usize = 10_000;
/// The last part of the key of a run's record.
pub const RUN_RECORD_NAME: &str = ".srinputs";

/// A version that another one was made from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Input {
    #[serde(with = "hex_in_text")]
    pub identity: DatasetIdentity,
    /// `None`: whoever named the version could not read this input.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<DescriptionDigest>,
    pub how: Declaration,
}

/// How the cluster has learnt of an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Declaration {
    /// Whoever named the version has stated it.
    Stated,
    /// The record of a run in the version has it.
    Run,
    /// A fork or an import has copied it into the bucket.
    Copied,
    /// Nothing was declared, and the parent has it.
    Inherited,
}

/// See [`DatasetDescription::digest`](super::DatasetDescription::digest).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DescriptionDigest(#[serde(with = "hex_in_text")] pub [u8; 32]);

/// Which versions are asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Relation {
    /// Those with these identities.
    Named(Vec<DatasetIdentity>),
    /// Of the data set version.
    Ancestors,
    /// Of the data set version, or of all versions that the bucket has or had.
    Descendants,
}

/// The nearest first.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relatives {
    pub versions: Vec<Relative>,
    /// There were more than fit.
    pub is_cut_short: bool,
}

/// A version that exists.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relative {
    /// Its read-only bucket.
    pub version: Bucket,
    /// `None`: it is too large to count.
    pub size: Option<DatasetObjects>,
    /// 1 for an input, and for a version that was made directly from the one asked about.
    pub distance: u32,
    pub inputs: Vec<DatasetIdentity>,
    /// How many of its objects were erased, in whole or in part.
    #[serde(default, skip_serializing_if = "is_default")]
    pub erasures: u64,
    /// Descendants have neither this nor the following fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<DescriptionDigest>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub card: Option<String>,
    /// As in [`DatasetDescription`](super::DatasetDescription), like the next one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unversioned: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub incomplete: bool,
}

/// A version that was made from something that a takedown or a raise concerns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DerivedVersion {
    pub name: BucketName,
    /// The bucket that it belongs to.
    pub bucket: BucketId,
    #[serde(with = "hex_in_text")]
    pub identity: DatasetIdentity,
}

/// Cards may be classified, so they are never printed.
impl std::fmt::Debug for Relatives {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Relatives(..)")
    }
}

pub fn is_run_record(key: &ObjectKey) -> bool {
    key.as_str().rsplit('/').next() == Some(RUN_RECORD_NAME)
}

/// Bytes are hex digits in JSON, and stay bytes in rows and messages.
pub(super) mod hex_in_text {
    use serde::{Deserializer, Serializer};

    pub(in crate::metadata) fn serialize<S: Serializer>(
        bytes: &impl AsRef<[u8]>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match serializer.is_human_readable() {
            true => serializer.serialize_str(&hex::encode(bytes)),
            false => serializer.serialize_bytes(bytes.as_ref()),
        }
    }

    pub(in crate::metadata) fn deserialize<'de, D, T, const N: usize>(
        from: D,
    ) -> Result<T, D::Error>
    where
        D: Deserializer<'de>,
        T: FromBytes<N>,
    {
        if !from.is_human_readable() {
            return serde_bytes::deserialize(from).map(T::from_bytes);
        }
        let (text, mut bytes): (String, _) = (serde::Deserialize::deserialize(from)?, [0; N]);
        hex::decode_to_slice(text, &mut bytes).map_err(serde::de::Error::custom)?;
        Ok(T::from_bytes(bytes))
    }

    pub(in crate::metadata) trait FromBytes<const N: usize> {
        fn from_bytes(bytes: [u8; N]) -> Self;
    }

    impl<const N: usize> FromBytes<N> for [u8; N] {
        fn from_bytes(bytes: Self) -> Self {
            bytes
        }
    }

    impl FromBytes<16> for super::DatasetIdentity {
        fn from_bytes(bytes: [u8; 16]) -> Self {
            Self(bytes)
        }
    }
}
