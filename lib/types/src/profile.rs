//! Coding profiles: the number and length of shards, and the class of disks.

use crate::size::{ByteCount, KIB, MIB};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The highest k + m. The header of a shard record has a BLAKE3 digest of each shard, and 1 KiB in total.
pub const MAX_SHARDS: usize = 24;
/// The most segments of a shard that can be sent.
pub const MAX_SEGMENTS_PER_SHARD: usize = 64;

/// How k data shards become k + m shards. The meaning of a code id never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
#[non_exhaustive]
pub enum ErasureCode {
    /// Systematic Reed-Solomon over GF(2^8) with the polynomial 0x11d. The matrix is a Vandermonde matrix made
    /// systematic, as the crate `reed-solomon-erasure` builds it.
    ReedSolomon,
}

/// The kind of disk that a profile is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
#[non_exhaustive]
pub enum DiskClass {
    /// 16 segments per shard.
    Flash,
    /// 32 segments per shard, so that a disk seeks less often. With more, the longer shards of a fallback profile
    /// could not be sent.
    Spinning,
}

impl DiskClass {
    /// The fastest comes first.
    pub const ALL: [Self; 2] = [Self::Flash, Self::Spinning];
}

impl fmt::Display for DiskClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Flash => "flash",
            Self::Spinning => "spinning",
        })
    }
}

impl FromStr for DiskClass {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|it| it.to_string() == text);
        found.ok_or("the class of a disk is flash or spinning")
    }
}

/// Where one data shard of a small blob ends, and the next one begins.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Cut {
    /// Between two segments, so that a segment is read from one disk.
    #[default]
    Segments,
    /// So that they are equally long. Parity is as long as the longest, so this takes less space, and more reads.
    Even,
}

impl Cut {
    /// An even cut uses a further data shard for each so many bytes. Each shard costs a header and a part of a page.
    pub const EVEN_SHARD_BYTES: u64 = 16 * KIB;
    /// A longer blob would save little. A shorter one is a single chunk under every profile.
    pub const MAX_EVEN_BYTES: u64 = MIB;
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Segments => "segments",
            Self::Even => "even",
        })
    }
}

impl FromStr for Cut {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = [Self::Segments, Self::Even]
            .into_iter()
            .find(|it| it.to_string() == text);
        found.ok_or("the cut is even or segments")
    }
}

/// Code, k, m, S (segments per shard), disk class and cut. Each bucket has a profile, and each blob's row records its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "RawProfile", try_from = "RawProfile")]
pub struct Profile {
    code: ErasureCode,
    data: u8,
    parity: u8,
    segments_per_shard: u16,
    class: DiskClass,
    cut: Cut,
}

/// Why a profile is not valid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProfileError {
    /// The text is not `k+m`.
    #[error("profile {0:?} is not of the form k+m, such as 4+2")]
    Form(String),
    /// k and m are at least 1, k + m at most [`MAX_SHARDS`], S at least 1.
    #[error(
        "{data}+{parity} with {segments_per_shard} segments a shard: k, m and S are at least 1, k + m at most {MAX_SHARDS}"
    )]
    Range {
        /// k.
        data: u8,
        /// m.
        parity: u8,
        /// S.
        segments_per_shard: u16,
    },
    /// A code or disk class of a later build.
    #[error("id {0} of a code or disk class is not known to this build")]
    Unknown(u8),
}

impl Profile {
    /// A Reed-Solomon profile with the S of its disk class.
    ///
    /// # Errors
    /// When k or m is out of range.
    pub fn new(data: u8, parity: u8, class: DiskClass) -> Result<Self, ProfileError> {
        let segments_per_shard = match class {
            DiskClass::Flash => 16,
            DiskClass::Spinning => 32,
        };
        let raw = RawProfile {
            code: ErasureCode::ReedSolomon,
            data,
            parity,
            segments_per_shard,
            class,
            cut: Cut::Segments,
        };
        raw.try_into()
    }

    /// A profile from the fields of a record's header.
    ///
    /// # Errors
    /// When k, m or S is out of range.
    pub fn from_parts(
        code: ErasureCode,
        data: u8,
        parity: u8,
        segments_per_shard: u16,
        class: DiskClass,
    ) -> Result<Self, ProfileError> {
        let raw = RawProfile {
            code,
            data,
            parity,
            segments_per_shard,
            class,
            cut: Cut::Segments,
        };
        raw.try_into()
    }

    pub fn code(self) -> ErasureCode {
        self.code
    }

    /// k: data shards per chunk.
    pub fn data_shards(self) -> usize {
        usize::from(self.data)
    }

    /// m: parity shards per chunk.
    pub fn parity_shards(self) -> usize {
        usize::from(self.parity)
    }

    /// k + m.
    pub fn total_shards(self) -> usize {
        self.data_shards() + self.parity_shards()
    }

    /// S: segments in a full shard.
    pub fn segments_per_shard(self) -> usize {
        usize::from(self.segments_per_shard)
    }

    /// k × S: segments in a full chunk.
    pub fn segments_per_chunk(self) -> usize {
        self.data_shards() * self.segments_per_shard()
    }

    /// Whether a chunk with this many segments has bytes in a shard. Short chunks leave some data shards empty.
    pub fn has_bytes(self, segments: usize, shard: u8) -> bool {
        let (shard, rows) = (usize::from(shard), segments.div_ceil(self.data_shards()));
        shard >= self.data_shards() || shard * rows < segments
    }

    /// The class of disks that it is for.
    pub fn class(self) -> DiskClass {
        self.class
    }

    pub fn cut(self) -> Cut {
        self.cut
    }

    /// Spinning disks keep their cut: each further shard would cost them a seek.
    #[must_use]
    pub fn with_cut(self, cut: Cut) -> Self {
        match self.class {
            DiskClass::Flash => Self { cut, ..self },
            DiskClass::Spinning => self,
        }
    }

    /// As groups and shard records have it. They hold chunks of both cuts.
    #[must_use]
    pub fn without_cut(self) -> Self {
        Self {
            cut: Cut::Segments,
            ..self
        }
    }

    /// As a blob of this length has it. Only small blobs are cut evenly.
    #[must_use]
    pub fn for_length(self, length: ByteCount) -> Self {
        match (Cut::EVEN_SHARD_BYTES + 1..=Cut::MAX_EVEN_BYTES).contains(&length.get()) {
            true => self,
            false => self.without_cut(),
        }
    }

    /// The same k and m for a class of disks.
    ///
    /// # Panics
    /// Never: k and m are those of a profile.
    #[must_use]
    pub fn on(self, class: DiskClass) -> Self {
        Self::new(self.data, self.parity, class).expect("k and m of a profile")
    }

    /// A profile with these k and m whose chunks are as long as this one's, so that one blob may have chunks of both.
    /// `None` if k or m is out of range, or the shards would have different lengths or be too long.
    pub fn with_shard_counts(self, data: usize, parity: usize) -> Option<Self> {
        let segments = self.segments_per_chunk();
        let segments_per_shard = segments.checked_div(data)?;
        if segments_per_shard * data != segments || segments_per_shard > MAX_SEGMENTS_PER_SHARD {
            return None;
        }
        let (data, parity) = (u8::try_from(data).ok()?, u8::try_from(parity).ok()?);
        let segments_per_shard = u16::try_from(segments_per_shard).ok()?;
        Self::from_parts(self.code, data, parity, segments_per_shard, self.class).ok()
    }

    /// Whether it is a fallback for another profile: its chunks can replace those of the other profile in a blob. They
    /// have the same length, and fewer data shards on the same class of disks.
    pub fn is_fallback_for(self, other: Self) -> bool {
        self.data_shards() < other.data_shards()
            && other.with_shard_counts(self.data_shards(), self.parity_shards()) == Some(self)
    }

    /// How many shards must be durable before a chunk counts as written: the larger of k + 1 and k + m - 1.
    pub fn write_quorum(self) -> usize {
        self.min_write_quorum().max(self.total_shards() - 1)
    }

    /// How many durable shards are enough if no group can store more: k + 1.
    pub fn min_write_quorum(self) -> usize {
        self.data_shards() + 1
    }

    /// How many disks of a group may be unavailable while it still accepts chunks: m - 1.
    pub fn max_disks_away(self) -> usize {
        self.total_shards() - self.min_write_quorum()
    }
}

impl FromStr for Profile {
    type Err = ProfileError;

    /// Parses `k+m` for flash.
    fn from_str(text: &str) -> Result<Self, ProfileError> {
        let form = || ProfileError::Form(text.to_owned());
        let (data, parity) = text.split_once('+').ok_or_else(form)?;
        let data = data.parse().map_err(|_| form())?;
        let parity = parity.parse().map_err(|_| form())?;
        Self::new(data, parity, DiskClass::Flash)
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.data, self.parity)
    }
}

#[derive(Serialize, Deserialize)]
struct RawProfile {
    code: ErasureCode,
    #[serde(rename = "k")]
    data: u8,
    #[serde(rename = "m")]
    parity: u8,
    #[serde(rename = "s")]
    segments_per_shard: u16,
    class: DiskClass,
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    cut: Cut,
}

impl From<Profile> for RawProfile {
    fn from(p: Profile) -> Self {
        let Profile {
            code,
            data,
            parity,
            segments_per_shard,
            class,
            cut,
        } = p;
        Self {
            code,
            data,
            parity,
            segments_per_shard,
            class,
            cut,
        }
    }
}

impl TryFrom<RawProfile> for Profile {
    type Error = ProfileError;

    fn try_from(raw: RawProfile) -> Result<Self, ProfileError> {
        let RawProfile {
            code,
            data,
            parity,
            segments_per_shard,
            class,
            cut,
        } = raw;
        let shards = usize::from(data) + usize::from(parity);
        if data == 0 || parity == 0 || segments_per_shard == 0 || shards > MAX_SHARDS {
            return Err(ProfileError::Range {
                data,
                parity,
                segments_per_shard,
            });
        }
        Ok(Self {
            code,
            data,
            parity,
            segments_per_shard,
            class,
            cut,
        })
    }
}

impl From<ErasureCode> for u8 {
    fn from(code: ErasureCode) -> u8 {
        match code {
            ErasureCode::ReedSolomon => 1,
        }
    }
}

impl TryFrom<u8> for ErasureCode {
    type Error = ProfileError;
    fn try_from(id: u8) -> Result<Self, ProfileError> {
        match id {
            1 => Ok(Self::ReedSolomon),
            other => Err(ProfileError::Unknown(other)),
        }
    }
}

impl From<DiskClass> for u8 {
    fn from(class: DiskClass) -> u8 {
        match class {
            DiskClass::Flash => 1,
            DiskClass::Spinning => 2,
        }
    }
}

impl TryFrom<u8> for DiskClass {
    type Error = ProfileError;
    fn try_from(id: u8) -> Result<Self, ProfileError> {
        match id {
            1 => Ok(Self::Flash),
            2 => Ok(Self::Spinning),
            other => Err(ProfileError::Unknown(other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_quorums_of_common_profiles() {
        // profile, write quorum, minimum write quorum
        for (text, ack, minimum) in [
            ("4+2", 5, 5),
            ("8+3", 10, 9),
            ("10+4", 13, 11),
            ("2+1", 3, 3),
            ("1+2", 2, 2),
        ] {
            let profile: Profile = text.parse().unwrap();
            assert_eq!(
                (profile.write_quorum(), profile.min_write_quorum()),
                (ack, minimum),
                "{text}"
            );
            assert_eq!(profile.to_string(), text);
        }
    }

    /// Chunks of two profiles can be in one blob only if they have the same length.
    #[test]
    fn chunks_of_a_fallback_profile_have_the_same_length() {
        let profile: Profile = "4+2".parse().unwrap();
        for (data, parity, segments) in [(2, 2, 32), (1, 1, 64), (4, 1, 16), (8, 2, 8)] {
            let recoded = profile.with_shard_counts(data, parity).unwrap();
            assert_eq!(recoded.segments_per_shard(), segments);
            assert_eq!(recoded.segments_per_chunk(), profile.segments_per_chunk());
            assert_eq!(recoded.is_fallback_for(profile), data < 4);
            assert_eq!(profile.is_fallback_for(recoded), data > 4);
        }
        assert_eq!(
            profile.with_shard_counts(3, 2),
            None,
            "64 is no multiple of 3"
        );
        assert_eq!(profile.with_shard_counts(0, 2), None);
        let wide: Profile = "8+3".parse().unwrap();
        assert_eq!(
            wide.with_shard_counts(1, 1),
            None,
            "its shards would be too long"
        );
        let others = ["4+2", "2+2", "8+3"].map(|text| text.parse::<Profile>().unwrap());
        assert!(others.iter().all(|other| !other.is_fallback_for(profile)));
    }

    #[test]
    fn spinning_profiles_have_fallback_profiles() {
        for (text, data, parity) in [("4+2", 2, 2), ("8+3", 4, 3), ("2+1", 1, 1), ("9+3", 6, 3)] {
            let profile = text.parse::<Profile>().unwrap().on(DiskClass::Spinning);
            let fallback = profile.with_shard_counts(data, parity).unwrap();
            assert!(fallback.is_fallback_for(profile), "{text}");
            assert!(!fallback.is_fallback_for(profile.on(DiskClass::Flash)));
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in ["", "4", "4+", "+2", "0+2", "4+0", "20+5", "4+2+1", "-1+2"] {
            assert!(text.parse::<Profile>().is_err(), "{text}");
        }
    }
}
