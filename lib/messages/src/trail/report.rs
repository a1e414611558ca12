//! Reports: which records are wanted, and what no trail covers.

use super::{AuditRecord, AuditRow, shown_time};
use crate::metadata::WallTime;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::{BucketId, NodeId};
use types::label::Label;
use types::spelling::{any_form, folded_person};

/// Which records are wanted. Each field that is set narrows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditFilter {
    /// Names of buckets or data set versions, each of which has to match. A bucket includes its versions.
    pub buckets: Vec<String>,
    /// The key of an object, in either Unicode form.
    pub object: Option<String>,
    /// A user, a role, a session of a role, who assumed a role, an access key, or an operator. Also a
    /// [person](Self::person).
    pub user: Option<String>,
    /// From this time on.
    pub since: WallTime,
    /// Before this time.
    pub until: Option<WallTime>,
}

impl AuditFilter {
    /// Whether a record is wanted.
    pub fn wants(&self, record: &AuditRecord) -> bool {
        let of_bucket = |name: &String| {
            is_of(&record.bucket, name) || (record.covers_all && is_of(name, &record.bucket))
        };
        let is_object = |key: &String| {
            any_form(key, |key| match record.covers_all {
                true => key.starts_with(&record.object),
                false => key == record.object,
            })
        };
        let origin = &record.origin;
        let is_user = |name: &String| {
            let of_role = origin.user.strip_prefix(name);
            origin.key == *name
                || origin.via == *name
                || of_role.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
                || (origin.user.is_empty() && record.caller == *name)
                || Self::person(&origin.via).is_some_and(|it| Some(it) == Self::person(name))
        };
        self.overlaps(record.time, Some(record.time))
            && self.buckets.iter().all(of_bucket)
            && self.object.as_ref().is_none_or(is_object)
            && self.user.as_ref().is_none_or(is_user)
    }

    /// If a name is `DIRECTORY:NAME`: what all spellings of that person have in common. No user's name has a colon.
    /// The name of an identity provider is an address, and its subjects are compared exactly, as in policies.
    pub fn person(name: &str) -> Option<String> {
        let (source, _) = name.split_once(':')?;
        (!source.contains(['.', '/'])).then(|| folded_person(name))
    }

    /// Whether wanted records may be missing because of a gap.
    pub fn suffers_from(&self, gap: &AuditGap) -> bool {
        self.overlaps(gap.from, gap.until)
    }

    /// Whether a time from `first` to `last` is wanted. `None`: it has no end.
    pub fn overlaps(&self, first: WallTime, last: Option<WallTime>) -> bool {
        last.is_none_or(|last| last >= self.since) && self.until.is_none_or(|until| first < until)
    }
}

/// Whether a bucket is `name`, or a data set version of it.
fn is_of(bucket: &str, name: &str) -> bool {
    let Some(rest) = bucket.strip_prefix(name) else {
        return false;
    };
    let version = rest.strip_prefix("--v");
    rest.is_empty()
        || version.is_some_and(|number| {
            !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
        })
}

/// A time in which a metadata server may have answered requests that a report does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditGap {
    /// The server. For [`GapCause::Restored`], the one that was made from the backup.
    pub server: NodeId,
    /// When it begins. 0: with the cluster.
    pub from: WallTime,
    /// When it ends. `None`: it lasts, or its end is not known.
    pub until: Option<WallTime>,
    /// Why.
    pub cause: GapCause,
}

/// Why records are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum GapCause {
    /// The audit was off.
    Off,
    /// The server is no member, and neither the data disks nor a member have its records.
    NotHandedOver,
    /// The server is a member, and does not answer.
    NoAnswer,
    /// The records were old enough to be removed.
    Expired,
    /// The trail is not whole.
    Damaged,
    /// The metadata was restored. Servers that had joined after its state are not known.
    Restored,
    /// An earlier build has recorded the requests. Only the report for a bucket's owner lacks them.
    NoLabels,
}

impl fmt::Display for GapCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Off => "its audit was off",
            Self::NotHandedOver => "it is no member, and no record of that time has survived it",
            Self::NoAnswer => "it does not answer, or cannot read its trail",
            Self::Expired => "its records were older than audit_days, and are removed",
            Self::Damaged => "its trail is not whole",
            Self::Restored => {
                "the metadata was restored, and knows no server that joined in that time"
            }
            Self::NoLabels => {
                "an earlier build did not record the labels of readers; ask an auditor"
            }
        })
    }
}

/// A gap as programs get it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GapRow {
    /// The metadata server. `None`: all.
    pub server: Option<NodeId>,
    /// When it begins. `None`: with the cluster.
    pub from: Option<String>,
    /// When it ends. `None`: it lasts, or its end is not known.
    pub until: Option<String>,
    /// Why, for people.
    pub why: String,
}

impl From<&AuditGap> for GapRow {
    fn from(gap: &AuditGap) -> Self {
        Self {
            server: (gap.cause != GapCause::Restored).then_some(gap.server),
            from: (gap.from.0 > 0).then(|| shown_time(gap.from)),
            until: gap.until.map(shown_time),
            why: gap.cause.to_string(),
        }
    }
}

impl fmt::Display for GapRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.server {
            Some(server) => write!(f, "not covered: server {}", server.number())?,
            None => f.write_str("not covered: all servers")?,
        }
        let from = self.from.as_deref().unwrap_or("the beginning");
        let until = self.until.as_deref().unwrap_or("now");
        write!(f, ", from {from} until {until}: {}", self.why)
    }
}

/// Asks for a page of the report on one bucket, for its owner.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketReport {
    /// The bucket, which includes its data set versions, or one such version.
    pub bucket: BucketId,
    /// The label of the owner's access key. The report has nothing that it does not dominate.
    pub label: Label,
    /// Which of the bucket's records are wanted.
    pub filter: AuditFilter,
    /// [`BucketReportPage::next`] of the page before.
    pub after: Option<String>,
}

/// Names may be classified, so they are never printed.
impl fmt::Debug for BucketReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BucketReport")
            .field("bucket", &self.bucket)
            .finish_non_exhaustive()
    }
}

/// A page of the report on one bucket. It may be empty although more follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketReportPage {
    /// Rows in the order of the trails.
    pub rows: Vec<AuditRow>,
    /// What the report cannot cover. Each gap is in one page.
    pub not_covered: Vec<GapRow>,
    /// Where the next page begins. `None`: this is the last one.
    pub next: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::origin::RequestOrigin;

    /// A record counts for its object, also when it was read through a data set version, and for its user. What
    /// happens to a whole bucket counts for each of its objects and versions.
    #[test]
    fn records_are_selected() {
        let record = |bucket: &str, object: &str, user: &str| AuditRecord {
            time: WallTime(5),
            bucket: bucket.into(),
            object: object.into(),
            origin: RequestOrigin {
                user: user.into(),
                key: "AKIA".into(),
                via: "bob".into(),
                ..RequestOrigin::default()
            },
            caller: "operator 1".into(),
            ..AuditRecord::default()
        };
        let all = |bucket, prefix| AuditRecord {
            covers_all: true,
            ..record(bucket, prefix, "")
        };
        let object = |bucket: &str, key: &str| AuditFilter {
            buckets: vec![bucket.into()],
            object: Some(key.into()),
            ..AuditFilter::default()
        };
        let user = |name: &str| AuditFilter {
            user: Some(name.into()),
            ..AuditFilter::default()
        };
        let by = |via: &str| {
            let mut found = record("b", "", "staff/job");
            found.origin.via = via.into();
            found
        };
        let time = |since, until| AuditFilter {
            since: WallTime(since),
            until: Some(WallTime(until)),
            ..AuditFilter::default()
        };
        for (filter, found, expected) in [
            (object("corpus", "a"), record("corpus", "a", "x"), true),
            (object("corpus", "a"), record("corpus--v3", "a", "x"), true),
            (object("corpus", "a"), record("corpus--vx", "a", "x"), false),
            (object("corpus", "a"), record("corpus2", "a", "x"), false),
            (object("corpus--v3", "a"), record("corpus", "a", "x"), false),
            (object("corpus", "a"), record("corpus", "a/b", "x"), false),
            (object("corpus", "a"), record("corpus", "", "x"), false),
            (object("corpus", "a"), all("corpus", ""), true),
            (object("corpus--v3", "a"), all("corpus", ""), true),
            (object("corpus", "a/b"), all("corpus--v3", "a/"), true),
            (object("corpus", "b"), all("corpus--v3", "a/"), false),
            (object("corpus--v2", "a"), all("corpus--v3", ""), false),
            (user("ada"), record("b", "", "ada"), true),
            (user("trainer"), record("b", "", "trainer/job"), true),
            (user("bob"), record("b", "", "trainer/job"), true),
            (user("corp:ALee"), by("corp:alee"), true),
            (user("sso:jörg"), by("sso:JO\u{308}RG"), true),
            (user("corp:ALe"), by("corp:alee"), false),
            (user("idp.test:Ab"), by("idp.test:ab"), false),
            (user("Bob"), by("bob"), false),
            (object("b", "ä"), record("b", "a\u{308}", "x"), true),
            (object("b", "a\u{308}/1"), all("b", "ä/"), true),
            (object("b", "Ä"), record("b", "ä", "x"), false),
            (user("ad"), record("b", "", "ada"), false),
            (user("operator 1"), record("b", "", ""), true),
            (user("operator 1"), record("b", "", "ada"), false),
            (user("AKIA"), record("b", "", "ada"), true),
            (user("AKI"), record("b", "", "ada"), false),
            (time(5, 6), record("b", "", "x"), true),
            (time(6, 7), record("b", "", "x"), false),
            (time(4, 5), record("b", "", "x"), false),
        ] {
            assert_eq!(filter.wants(&found), expected, "{filter:?} {found:?}");
        }
    }
}
