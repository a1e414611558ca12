//! Other clusters with which this one exchanges data sets, as operators introduce them and approve exports.

use super::service::service;
use crate::destruction::DestructionTarget;
use crate::metadata::{Bucket, ReplicationLag};
use crate::recovery::RecoveryPublicKey;
use serde::{Deserialize, Serialize};
use types::id::ErasureRequestId;
use types::id::{BucketId, ClusterId};
use types::label::Label;

/// The most sites of a cluster.
pub const MAX_SITES: usize = 64;
/// The most pairs of labels of one site.
pub const MAX_LABEL_PAIRS: usize = 64;
/// The longest time for which a mirror keeps earlier states.
pub const MAX_KEEP_MS: u64 = 3650 * 24 * 3_600_000;

/// What another site needs to know to seal transfers for this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteIdentity {
    pub cluster: ClusterId,
    /// A site key is a key pair of the same kind as a recovery key.
    pub key: RecoveryPublicKey,
}

/// Another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// What people here call it.
    pub name: String,
    pub identity: SiteIdentity,
    /// The certificate of its authority, which has signed those of its metadata servers.
    pub authority: CaCertificate,
    /// Only buckets with one of these labels go there, or come from there.
    pub labels: Vec<LabelPair>,
    /// How long a mirror keeps a state from there after the next one has arrived.
    pub keep_ms: u64,
}

/// In DER.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CaCertificate(#[serde(with = "serde_bytes")] pub Vec<u8>);

/// The audit gets a digest.
impl std::fmt::Debug for CaCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        use sha2::Digest;
        write!(f, "SHA-256 {}", hex::encode(sha2::Sha256::digest(&self.0)))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelPair {
    pub here: Label,
    pub there: Label,
}

impl Site {
    /// # Errors
    /// Something is missing or too long. The text says what.
    pub fn check(&self) -> Result<(), String> {
        let is_plain =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        let is_repeated = |(at, pair): (usize, &LabelPair)| self.labels[..at].contains(pair);
        if !(1..=32).contains(&self.name.len())
            || !self.name.bytes().all(is_plain)
            || self.name.starts_with('-')
        {
            Err("the name of a site has 1 to 32 small letters, digits and hyphens".to_owned())
        } else if !(1..=MAX_LABEL_PAIRS).contains(&self.labels.len())
            || self.labels.iter().enumerate().any(is_repeated)
        {
            Err(format!(
                "a site has 1 to {MAX_LABEL_PAIRS} different pairs of labels"
            ))
        } else if self.keep_ms > MAX_KEEP_MS {
            Err("earlier states are kept for at most 3650 days".to_owned())
        } else if types::codec::encode(self).len() > 64 << 10 {
            Err("the site's certificate and labels are longer than 64 KiB".to_owned())
        } else {
            Ok(())
        }
    }

    /// The label that a bucket must have there. The first pair counts.
    pub fn label_there(&self, here: &Label) -> Option<&Label> {
        let pair = self.labels.iter().find(|pair| pair.here == *here);
        pair.map(|pair| &pair.there)
    }

    /// The label that a bucket from there must have here. The first pair counts.
    pub fn label_here(&self, there: &Label) -> Option<&Label> {
        let pair = self.labels.iter().find(|pair| pair.there == *there);
        pair.map(|pair| &pair.here)
    }
}

/// What two operators allow to leave for a site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportScope {
    pub bucket: BucketId,
    pub site: String,
    /// The approval is void while the bucket has another label.
    pub label: Label,
    /// One version, by its id and its number. `None`: all that the bucket has and will have.
    pub version: Option<(BucketId, u32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportApproval {
    pub scope: ExportScope,
    pub operators: [u64; 2],
    /// In cluster time.
    pub since_ms: u64,
}

/// An erasure that another site asks the operators here to follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestedErasure {
    pub site: String,
    /// What a destruction here has to name. It has no versions if the site has named only a key.
    pub target: DestructionTarget,
    /// The number of the destruction there.
    pub destruction: u64,
    /// If the site has named only a key: destructions here up to this number are too early to have followed it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub after: u64,
}

/// An erasure here that another site has neither followed nor declined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutstandingErasure {
    pub site: String,
    pub target: DestructionTarget,
    pub destruction: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SitesReport {
    pub sites: Vec<Site>,
    pub approvals: Vec<ExportApproval>,
    /// The buckets of the approvals, as far as they exist. Servers of 0.5.0 send none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buckets: Vec<Bucket>,
    pub lags: Vec<ReplicationLag>,
    /// Those that no destruction here names yet.
    pub erasures: Vec<RequestedErasure>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outstanding: Vec<OutstandingErasure>,
    /// Further requests without an answer, which are too many to list.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub more_erasures: usize,
}

/// What `status` says about other sites. It names no bucket, since monitors read it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SitesHealth {
    pub lags: Vec<ReplicationLag>,
    pub requested_erasures: usize,
}

/// The exports of a bucket to a site, as the receipt of a destruction cites them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutstandingExports {
    pub site: String,
    pub bucket: BucketId,
    /// Their numbers in the ledger.
    pub transfers: Vec<u64>,
    /// That of the bucket, unless it is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<types::BucketName>,
}

service! {
    /// Introduces other sites, and approves what leaves for them and what comes from other stores.
    pub trait Sites at "/members/sites/" in site_calls {
        /// This cluster's id and site key. The first call makes the key.
        #[call(Idempotent, by: Operator, audit: Routine, scope: none)]
        fn site_identity() -> SiteIdentity;

        /// Makes a new site key, unless `old` is replaced already. No transfer for the old key opens any more.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn replace_site_key(old: RecoveryPublicKey) -> SiteIdentity;

        /// Adds or changes a site as one of two operators. Returns whether both have.
        #[call(Idempotent, by: Operator, audit: Approval, scope: none)]
        fn add_site(site: Site) -> bool;

        /// Removes a site with all approvals for it.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn remove_site(name: String) -> ();

        /// Approves exports as one of two operators. Returns whether both have.
        #[call(Idempotent, by: Operator, audit: Approval, scope: none)]
        fn approve_export(scope: ExportScope) -> bool;

        /// Takes transfers again of the destroyed mirror or version that had this id, as one of two operators. Returns
        /// whether both have. Needs feature level 11.
        #[call(Idempotent, by: Operator, audit: Approval, scope: none)]
        fn admit_destroyed(id: BucketId) -> bool;

        /// Withdraws all approvals of a bucket for a site.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn withdraw_exports(bucket: BucketId, site: String) -> ();

        /// Some of the exact erasures that other sites ask for in a bucket, and where to go on.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn requested_erasures(bucket: BucketId, from: Option<ErasureRequestId>) -> (Vec<RequestedErasure>, Option<ErasureRequestId>);

        /// Declines the erasures that other sites have asked for in a bucket. The next letter tells them.
        #[call(Idempotent, by: Operator, audit: BucketCommand("declines the erasures that another site asks for"), scope: none)]
        fn decline_erasures(bucket: BucketId) -> ();

        /// Lets imports into a bucket keep the dates and ETags of another store, for this long from now. 0 ends that.
        #[call(Idempotent, by: Operator, audit: BucketCommand("sets how long imports may keep dates and ETags"), scope: none)]
        fn allow_carry_over(bucket: BucketId, for_ms: u64) -> ();

        /// All sites, what may leave for them, and what they ask for.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn sites() -> SitesReport;
    }
}
