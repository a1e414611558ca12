//! The exact object versions that an erasure takes, and what was found afterwards.

use super::destruction::DestructionTarget;
use super::letters::ErasureAnswer;
use super::metadata::{ErasureObstacle, WallTime};
use crate::resolution::ResolvedName;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::{BucketId, VersionId};
use types::name::BucketName;

/// Most object versions that a record of a list names, or all records of another destruction. Their copies do not count.
pub const MAX_RECORD_VERSIONS: usize = 1000;

/// Stands for what other sites have under a key that has nothing here any more.
pub const ELSEWHERE: VersionId = VersionId::new([0; 16]);

/// A content that a key has, or has had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordVersion {
    pub version: VersionId,
    pub state: RecordState,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordState {
    Stored {
        length: u64,
        modified: WallTime,
        /// If not, only data set versions keep it.
        is_in_bucket: bool,
        datasets: Vec<BucketName>,
    },
    /// These data set versions have a note in its place.
    Erased { datasets: Vec<BucketName> },
    /// Copies of it remain. `successors` are the versions of the same key that are whole copies or rewrites of it.
    Gone { successors: Vec<VersionId> },
    /// It stands for another shard that one destruction below feature level 9 has rewritten with this one. That may be a
    /// copy, or unrelated.
    Guessed,
}

/// What was verified about one target of a destruction, after its deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetFinding {
    pub target: DestructionTarget,
    pub outcome: TargetOutcome,
    /// Of a record: how many object versions it was erased from, copies included.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub erased_versions: u64,
    /// Of a record: how many object versions still have it, or may have it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub remaining_versions: u64,
    /// The first of those.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remaining: Vec<RemainingVersion>,
    /// The other sites that were asked to erase it, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<SiteFinding>,
    /// From feature level 11 on: the copies that were erased under other names, and what stays.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<ResolvedName>,
    /// There were more of those than fit.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub has_more_names: bool,
}

/// About this cluster. [`TargetFinding::sites`] is about the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TargetOutcome {
    Erased,
    /// No version of the shard had the member, or the record is only [`ELSEWHERE`], so nothing was erased.
    NotFound,
    Outstanding,
    /// All that was approved is erased, but an object of the record's length could not be compared with it.
    NotChecked,
}

impl fmt::Display for TargetOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Erased => "erased",
            Self::NotFound => "NOT FOUND",
            Self::Outstanding => "OUTSTANDING",
            Self::NotChecked => "NOT CHECKED",
        })
    }
}

/// An object version from which a record could not be erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemainingVersion {
    pub bucket: BucketId,
    #[serde(with = "version_text")]
    pub version: VersionId,
    pub obstacle: ErasureObstacle,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SiteFinding {
    pub site: String,
    /// What that site has signed. `None`: the request is outstanding.
    pub answer: Option<ErasureAnswer>,
}

/// A version id as S3 shows it, so that people can read receipts.
mod version_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use types::id::VersionId;

    pub(super) fn serialize<S: Serializer>(id: &VersionId, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&id.to_string())
    }

    pub(super) fn deserialize<'d, D: Deserializer<'d>>(from: D) -> Result<VersionId, D::Error> {
        VersionId::parse(&String::deserialize(from)?).ok_or_else(|| Error::custom("no version id"))
    }
}

/// The same for a list.
pub(super) mod version_texts {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use types::id::VersionId;

    pub(crate) fn serialize<S: Serializer>(ids: &[VersionId], to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(ids.iter().map(VersionId::to_string))
    }

    pub(crate) fn deserialize<'d, D: Deserializer<'d>>(
        from: D,
    ) -> Result<Vec<VersionId>, D::Error> {
        let texts = Vec::<String>::deserialize(from)?;
        let ids: Option<_> = texts.iter().map(|text| VersionId::parse(text)).collect();
        ids.ok_or_else(|| Error::custom("no version id"))
    }
}
