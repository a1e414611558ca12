//! What guards a bucket's objects and does not travel with them. A promoted mirror has only its own.

use super::{BucketLock, BucketSetting, Versioning};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protection {
    pub versioning: Versioning,
    pub lock: Option<BucketLock>,
    /// The kinds of settings that the bucket has. Their contents name each site's own users and keys.
    pub settings: Vec<BucketSetting>,
    /// Object versions that are not current.
    pub older_versions: u64,
}

impl Protection {
    /// What a bucket with `other` lacks of this, for people.
    pub fn lacking_in(&self, other: &Self) -> Vec<String> {
        let mut lacking = Vec::new();
        if self.versioning == Versioning::Enabled && other.versioning != Versioning::Enabled {
            lacking.push("versioning".to_owned());
        }
        let retention = |of: &Self| of.lock.and_then(|lock| lock.default);
        if self.lock.is_some() && other.lock.is_none() {
            lacking.push("object lock".to_owned());
        }
        if let Some(wanted) = retention(self).filter(|it| Some(*it) != retention(other)) {
            let (mode, days) = (wanted.mode, wanted.period.days());
            let mode = format!("{mode:?}").to_lowercase();
            lacking.push(format!("the default retention ({mode}, {days} days)"));
        }
        let missing = self.older_versions.saturating_sub(other.older_versions);
        if missing > 0 {
            let locked = self.lock.map_or("", |_| ", which may be locked");
            lacking.push(format!("older object versions{locked}: at least {missing}"));
        }
        let settings = self.settings.iter();
        let settings = settings.filter(|kind| !other.settings.contains(kind));
        lacking.extend(settings.map(|kind| setting_text(*kind).to_owned()));
        lacking
    }

    /// Whether both have the same settings. The number of versions changes with ordinary writes.
    pub fn is_set_like(&self, other: &Self) -> bool {
        (self.versioning, self.lock, &self.settings)
            == (other.versioning, other.lock, &other.settings)
    }
}

fn setting_text(kind: BucketSetting) -> &'static str {
    match kind {
        BucketSetting::Acl => "the access control list",
        BucketSetting::Cors => "CORS rules",
        BucketSetting::Encryption => "the default key",
        BucketSetting::Lifecycle => "lifecycle rules",
        BucketSetting::Notification => "notifications",
        BucketSetting::Ownership => "ownership controls",
        BucketSetting::Policy | BucketSetting::PolicyAuthor => "the bucket policy",
        BucketSetting::PublicAccessBlock => "the block of public access",
    }
}
