//! Fair shares across gateways: weights and ceilings, what gateways report, and who uses what.
//!
//! ```text
//! operator --ShareChange--> the log --> ShareRule
//! gateway  --UserReport---> the leader's memory --Allotments--> gateway
//!                                  `--ShareOverview--> `strongroom top`, metrics
//! ```
//!
//! The calls belong to [`UsageService`](super::UsageService). docs/design/data-path.md#fair-shares explains the whole.

use super::usage::LimitChange;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::{AddAssign, Index, IndexMut};
use std::time::Duration;
use types::id::{BucketId, TenantId};
use types::name::BucketName;

pub const MAX_WEIGHT: u32 = 1000;
/// The lowest ceiling of bytes: one piece of a body a second.
pub const MIN_BYTES_CEILING: u64 = 64 << 10;
/// In bytes.
pub const MAX_JOB_NAME: usize = 64;
/// How often a busy gateway reports.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(1);
pub const MAX_REPORTED_USERS: usize = 256;
/// Rows of all users in one report.
pub const MAX_REPORTED_ROWS: usize = 1024;
/// People of all roles in one report.
pub const MAX_REPORTED_PEOPLE: usize = 2048;
/// In bytes. OpenID Connect allows 255 for a subject, and the name of its provider comes before it.
pub const MAX_PERSON_NAME: usize = 512;
/// The time that [`TrafficRow::recent`] covers.
pub const RECENT: Duration = Duration::from_secs(5);

/// Whether a text is allowed as the name of a job: up to 64 printable ASCII characters. Empty: there is no name.
pub fn is_job_name(name: &str) -> bool {
    name.len() <= MAX_JOB_NAME && name.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

/// Whether a text is allowed as the name of a person in a report. Empty: the role's other sessions together.
pub fn is_person_name(name: &str) -> bool {
    name.len() <= MAX_PERSON_NAME && !name.contains(char::is_control)
}

/// Who has a weight and ceilings. All but a tenant are users within a tenant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ShareHolder {
    Tenant(TenantId),
    User(String),
    /// All sessions of the role together.
    Role(String),
    /// All requests without a signature to the buckets of the tenant.
    Anonymous(TenantId),
}

/// What a ceiling limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Bytes of objects, read and written together.
    Bytes,
    Requests,
}

/// A value for each [`Measure`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measures<T> {
    pub bytes: T,
    pub requests: T,
}

/// What operators have set for a holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareRule {
    /// Of a tenant among tenants, or of a user within its tenant.
    pub weight: u32,
    /// The most in a second, at all gateways together.
    pub ceilings: Measures<Option<u64>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareChange {
    /// `None`: it stays.
    pub weight: Option<u32>,
    pub ceilings: Measures<LimitChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a weight is 1 to {MAX_WEIGHT}, and a rate limit is at least 1 request or {} KiB per second",
    MIN_BYTES_CEILING >> 10
)]
pub struct ShareOutOfRange;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrafficCounts {
    pub read_bytes: u64,
    pub written_bytes: u64,
    /// Without the refused ones. Each item of a batch is one more.
    pub requests: u64,
    /// Requests that a ceiling has refused.
    pub refused: u64,
}

/// What one user has done at one gateway since the last report about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserReport {
    pub user: ShareHolder,
    pub tenant: TenantId,
    pub elapsed_ms: u64,
    /// Whether it had to wait for memory, a disk or a link.
    pub waited: bool,
    /// Whether the gateway's part of the user's ceiling was too small.
    pub held_back: Measures<bool>,
    /// The same for the ceiling of its tenant.
    pub tenant_held_back: Measures<bool>,
    pub rows: Vec<ReportedRow>,
    /// The same traffic by person, if the user is a role with people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub people: Vec<PersonReport>,
}

/// One person's part of the [`UserReport`] about a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PersonReport {
    /// `DIRECTORY:NAME` or `PROVIDER:SUBJECT`, as [`is_person_name`] allows it.
    pub name: String,
    pub counts: TrafficCounts,
    pub waited: bool,
    /// Whether the person's portion of the role's ceiling was too small.
    pub held_back: Measures<bool>,
    /// The same for the ceiling of the tenant.
    pub tenant_held_back: Measures<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedRow {
    /// `None`: the requests have found no bucket, or the user has too many rows.
    pub bucket: Option<BucketId>,
    /// As [`is_job_name`] allows it.
    pub job: String,
    pub counts: TrafficCounts,
}

/// The answer to a gateway's report. It has no names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allotments {
    /// In the order of the report.
    pub users: Vec<UserAllotment>,
    /// The weight of the gateway among those at which anybody waits, in millionths.
    pub gateway_weight: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserAllotment {
    pub user: Allotment,
    pub tenant: Allotment,
    /// In the order of [`UserReport::people`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub people: Vec<Allotment>,
    /// The role's weight at this gateway by the people who wait here, in millionths. `None`: it is spread evenly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight_here: Option<u64>,
}

/// What one holder gets at one gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allotment {
    /// Its weight in the whole cluster.
    pub weight: u32,
    /// At how many gateways it waits.
    pub waits_at: u32,
    /// The gateway's part of each ceiling, in thousandths a second.
    pub parts: Measures<Option<u64>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareOverview {
    /// Every rule that differs from the default.
    pub rules: Vec<(ShareHolder, ShareRule)>,
    /// The busiest first.
    pub rows: Vec<TrafficRow>,
    /// How many rows with recent traffic are left out.
    pub left_out: u64,
    /// The people with recent traffic, the busiest first. `rows` has their traffic too, as that of their roles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub people: Vec<PersonTraffic>,
    /// How many people with recent traffic are left out.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub people_left_out: u64,
}

/// What one person has done in one role in the last [`RECENT`], at all gateways together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PersonTraffic {
    pub role: ShareHolder,
    pub tenant: TenantId,
    /// As in [`PersonReport`].
    pub name: String,
    pub recent: TrafficCounts,
    pub waits: bool,
    pub is_held_back: bool,
}

/// What one job of one user does in one bucket, at all gateways together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrafficRow {
    pub user: ShareHolder,
    pub tenant: TenantId,
    /// The id of the user or role. `None`: it is anonymous, or was removed.
    pub user_id: Option<String>,
    pub bucket: Option<BucketId>,
    /// `None`: there is no bucket, or it was deleted.
    pub bucket_name: Option<BucketName>,
    pub job: String,
    /// Stands for the user's job where names must not be shown. The leader gives it.
    pub job_number: u64,
    /// Since the leader has known the row.
    pub total: TrafficCounts,
    /// In the last [`RECENT`].
    pub recent: TrafficCounts,
    /// Whether the user had to wait for memory, a disk or a link in that time.
    pub waits: bool,
    /// Whether a ceiling has slowed the user down in that time.
    pub is_held_back: bool,
}

impl fmt::Display for ShareHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tenant(tenant) => tenant.fmt(f),
            Self::User(name) => write!(f, "user {name}"),
            Self::Role(name) => write!(f, "role {name}"),
            Self::Anonymous(tenant) => write!(f, "anonymous of {tenant}"),
        }
    }
}

impl Measure {
    pub const ALL: [Self; 2] = [Self::Bytes, Self::Requests];
}

impl<T> Measures<T> {
    pub fn from_fn(mut value: impl FnMut(Measure) -> T) -> Self {
        Self {
            bytes: value(Measure::Bytes),
            requests: value(Measure::Requests),
        }
    }
}

impl<T> Index<Measure> for Measures<T> {
    type Output = T;

    fn index(&self, measure: Measure) -> &T {
        match measure {
            Measure::Bytes => &self.bytes,
            Measure::Requests => &self.requests,
        }
    }
}

impl<T> IndexMut<Measure> for Measures<T> {
    fn index_mut(&mut self, measure: Measure) -> &mut T {
        match measure {
            Measure::Bytes => &mut self.bytes,
            Measure::Requests => &mut self.requests,
        }
    }
}

impl Default for ShareRule {
    fn default() -> Self {
        Self {
            weight: 1,
            ceilings: Measures::default(),
        }
    }
}

impl ShareChange {
    /// The changed rule.
    ///
    /// # Errors
    /// When the weight or a ceiling is out of range.
    pub fn apply_to(self, before: ShareRule) -> Result<ShareRule, ShareOutOfRange> {
        let weight = self.weight.unwrap_or(before.weight);
        let ceilings = Measures::from_fn(|it| self.ceilings[it].apply_to(before.ceilings[it]));
        let is_allowed = (1..=MAX_WEIGHT).contains(&weight)
            && ceilings.bytes.is_none_or(|most| most >= MIN_BYTES_CEILING)
            && ceilings.requests != Some(0);
        match is_allowed {
            true => Ok(ShareRule { weight, ceilings }),
            false => Err(ShareOutOfRange),
        }
    }
}

impl TrafficCounts {
    /// What counts against a ceiling.
    pub fn used(&self, measure: Measure) -> u64 {
        match measure {
            Measure::Bytes => self.read_bytes.saturating_add(self.written_bytes),
            Measure::Requests => self.requests,
        }
    }

    /// One number to sort by. A request costs about as much as 64 KiB.
    pub fn load(&self) -> u64 {
        let requests = self.requests.saturating_add(self.refused);
        let bytes = self.used(Measure::Bytes);
        bytes.saturating_add(requests.saturating_mul(64 << 10))
    }
}

impl AddAssign for TrafficCounts {
    fn add_assign(&mut self, more: Self) {
        self.read_bytes = self.read_bytes.saturating_add(more.read_bytes);
        self.written_bytes = self.written_bytes.saturating_add(more.written_bytes);
        self.requests = self.requests.saturating_add(more.requests);
        self.refused = self.refused.saturating_add(more.refused);
    }
}

impl UserReport {
    /// The sum of its rows.
    pub fn counts(&self) -> TrafficCounts {
        let mut sum = TrafficCounts::default();
        self.rows.iter().for_each(|row| sum += row.counts);
        sum
    }
}
