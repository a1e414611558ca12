//! Judges whether a write may happen, by the version that it would replace.
//!
//! Only a server can do this, because ETags are sealed and `apply` opens nothing. The server puts the version that it
//! has seen into the command as [`ExpectedVersion`], and `apply` compares it. If several writers expect the same
//! version, only one finds it.
//!
//! An unsealed digest of the ETag would save the read, but would tell anyone who sees the rows which known file an object
//! is.

use messages::metadata::{EtagMatch, MetadataError, WallTime, WriteCondition};
use metadata_state::command::ExpectedVersion;
use types::id::VersionId;
use types::size::ByteCount;

/// The version that a key shows, with everything that conditions look at.
#[derive(Clone, Copy)]
pub struct CurrentVersion<'a> {
    pub version: VersionId,
    /// Its ETag, without quotes.
    pub etag: &'a str,
    /// When it was committed.
    pub modified: WallTime,
    pub length: ByteCount,
}

/// Why a condition does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionFailure {
    /// It requires a version, and there is none.
    NoVersion,
    /// The version does not match.
    Differs,
}

impl From<ConditionFailure> for MetadataError {
    fn from(unmet: ConditionFailure) -> Self {
        match unmet {
            ConditionFailure::NoVersion => Self::NoSuchObject,
            ConditionFailure::Differs => Self::ConditionFailed,
        }
    }
}

/// Judges a condition. If it holds, returns what the write must still find.
///
/// # Errors
/// When it does not hold. A missing version comes first: S3 answers 404 to an If-Match without an object, whatever the
/// other conditions are.
pub fn evaluate(
    condition: &WriteCondition,
    current: Option<CurrentVersion<'_>>,
) -> Result<ExpectedVersion, ConditionFailure> {
    let WriteCondition {
        matches,
        differs,
        modified,
        length,
        version,
    } = condition;
    let Some(current) = current else {
        let of_a_version =
            matches.is_some() || modified.is_some() || length.is_some() || version.is_some();
        return if of_a_version {
            Err(ConditionFailure::NoVersion)
        } else {
            Ok(ExpectedVersion::Absent)
        };
    };
    let means_it = |etags: &EtagMatch| etags.includes(current.etag);
    let holds = matches.as_ref().is_none_or(means_it)
        && !differs.as_ref().is_some_and(means_it)
        && modified.is_none_or(|modified| seconds(modified) == seconds(current.modified))
        && length.is_none_or(|length| length == current.length)
        && version.is_none_or(|version| version == current.version);
    if holds {
        Ok(ExpectedVersion::Version(current.version))
    } else {
        Err(ConditionFailure::Differs)
    }
}

/// HTTP dates have no milliseconds.
fn seconds(time: WallTime) -> u64 {
    time.0 / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION: VersionId = VersionId::new([7; 16]);

    fn etags(etags: &[&str]) -> Option<EtagMatch> {
        let etags = etags.iter().map(|etag| (*etag).to_owned());
        Some(EtagMatch::OneOf(etags.collect()))
    }

    /// Each condition alone and combined, with a version and without. All must hold, and a missing version comes before
    /// a mismatch.
    #[test]
    fn conditions_hold_as_s3_has_it() {
        let any = || Some(EtagMatch::Any);
        let at = |ms| Some(WallTime(ms));
        let long = |bytes| Some(ByteCount::new(bytes));
        let present = Ok(ExpectedVersion::Version(VERSION));
        let absent = Ok(ExpectedVersion::Absent);
        let (none, differs) = (
            Err(ConditionFailure::NoVersion),
            Err(ConditionFailure::Differs),
        );
        // If-Match, If-None-Match, time, length; over ETag "e", 5.999 s, 10 bytes; over nothing
        for (row, (matches, not, modified, length, with, without)) in [
            (None, None, None, None, present, absent),
            (any(), None, None, None, present, none),
            (etags(&["e"]), None, None, None, present, none),
            (etags(&["d", "e"]), None, None, None, present, none),
            (etags(&["d"]), None, None, None, differs, none),
            (etags(&[]), None, None, None, differs, none),
            (None, any(), None, None, differs, absent),
            (None, etags(&["e"]), None, None, differs, absent),
            (None, etags(&["d"]), None, None, present, absent),
            (None, etags(&[]), None, None, present, absent),
            (etags(&["e"]), etags(&["d"]), None, None, present, none),
            (etags(&["e"]), any(), None, None, differs, none),
            (etags(&["d"]), etags(&["d"]), None, None, differs, none),
            (None, None, at(5000), None, present, none),
            (None, None, at(5999), None, present, none),
            (None, None, at(6000), None, differs, none),
            (None, None, None, long(10), present, none),
            (None, None, None, long(11), differs, none),
            (any(), None, at(5001), long(10), present, none),
            (any(), None, at(5001), long(9), differs, none),
            (etags(&["d"]), None, at(5001), long(10), differs, none),
            (None, any(), at(5001), long(10), differs, none),
        ]
        .into_iter()
        .enumerate()
        {
            let condition = WriteCondition {
                matches,
                differs: not,
                modified,
                length,
                version: None,
            };
            let current = CurrentVersion {
                version: VERSION,
                etag: "e",
                modified: WallTime(5999),
                length: ByteCount::new(10),
            };
            assert_eq!(evaluate(&condition, Some(current)), with, "row {row}");
            assert_eq!(evaluate(&condition, None), without, "row {row}, absent");
        }
    }

    /// Each version is distinguished from similar ones.
    #[test]
    fn a_version_is_told_from_its_likes() {
        let current = |version| CurrentVersion {
            version,
            etag: "e",
            modified: WallTime(5999),
            length: ByteCount::new(10),
        };
        let condition = WriteCondition {
            version: Some(VERSION),
            ..WriteCondition::default()
        };
        let same = evaluate(&condition, Some(current(VERSION)));
        assert_eq!(same, Ok(ExpectedVersion::Version(VERSION)));
        let other = current(VersionId::new([8; 16]));
        assert_eq!(
            evaluate(&condition, Some(other)),
            Err(ConditionFailure::Differs)
        );
        assert_eq!(evaluate(&condition, None), Err(ConditionFailure::NoVersion));
    }
}
