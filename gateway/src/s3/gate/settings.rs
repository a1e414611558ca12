//! What a bucket's settings say about access.

use super::setting_cache::SettingCache;
use crate::auth::decision::PublicAccess;
use crate::s3::protocol::document::{DELETED_SETTING, parse_document};
use crate::s3::protocol::ownership::ObjectOwnership;
use client::Client;
use messages::metadata::{Bucket, BucketSetting};
use policy::{Policy, PolicyKind};
use s3s::dto::PublicAccessBlockConfiguration;
use s3s::{S3ErrorCode, S3Result};
use std::sync::Arc;
use types::acl::{Acl, Grantee};

/// All of a bucket's settings that decisions look at.
pub(crate) struct AccessSettings {
    pub(crate) policy: Option<Arc<Policy>>,
    pub(crate) public: PublicAccess,
    pub(crate) ownership: ObjectOwnership,
    acl: Option<Arc<Acl>>,
}

/// The parsed settings of buckets.
pub(crate) struct AccessCaches {
    policies: SettingCache<Policy>,
    public_access: SettingCache<PublicAccess>,
    ownerships: SettingCache<ObjectOwnership>,
    acls: SettingCache<Acl>,
}

impl AccessSettings {
    /// Whether the bucket's policy allows anything to everybody.
    pub(crate) fn has_public_policy(&self) -> bool {
        self.policy.as_deref().is_some_and(Policy::is_public)
    }

    /// Whether access control lists count in the bucket.
    pub(crate) fn has_lists(&self) -> bool {
        self.ownership != ObjectOwnership::BucketOwnerEnforced
    }

    /// The bucket's access control list, if it counts. `None`: only the owner has a permission.
    pub(crate) fn bucket_list(&self) -> Option<&Acl> {
        self.acl.as_deref().filter(|_| self.has_lists())
    }

    /// Whether the bucket's list gives something to others than its owner.
    pub(crate) fn shares_by_acl(&self, bucket: &Bucket) -> bool {
        let owner = Grantee::User(bucket.owner.clone());
        let list = self.bucket_list();
        list.is_some_and(|acl| acl.0.iter().any(|(to, _)| *to != owner))
    }
}

impl Default for AccessCaches {
    fn default() -> Self {
        Self {
            policies: SettingCache::new(BucketSetting::Policy, parse_policy),
            public_access: SettingCache::new(BucketSetting::PublicAccessBlock, parse_block),
            ownerships: SettingCache::new(BucketSetting::Ownership, |text, _| {
                ObjectOwnership::of_setting(text).ok_or_else(|| unreadable("ownership"))
            }),
            acls: SettingCache::new(BucketSetting::Acl, |text, _| {
                serde_json::from_str(text).map_err(|_| unreadable("access control list"))
            }),
        }
    }
}

impl AccessCaches {
    /// The settings of a bucket. Asks the metadata service only for those that have changed. `public_buckets` is the
    /// operator's setting.
    pub(super) async fn get(
        &self,
        client: &Client,
        bucket: &Bucket,
        public_buckets: bool,
    ) -> S3Result<AccessSettings> {
        let public = match public_buckets {
            true => self
                .public_access
                .get(client, bucket)
                .await?
                .map_or(PublicAccess::OPEN, |block| *block),
            false => PublicAccess::BLOCKED,
        };
        Ok(AccessSettings {
            policy: self.policies.get(client, bucket).await?,
            public,
            ownership: self.ownership(client, bucket).await?,
            acl: self.acls.get(client, bucket).await?,
        })
    }

    /// Who owns the objects of a bucket.
    pub(super) async fn ownership(
        &self,
        client: &Client,
        bucket: &Bucket,
    ) -> S3Result<ObjectOwnership> {
        let set = self.ownerships.get(client, bucket).await?;
        Ok(set.map_or(ObjectOwnership::BucketOwnerEnforced, |set| *set))
    }
}

fn parse_policy(text: &str, bucket: &Bucket) -> S3Result<Policy> {
    // The policy of a data set version is that of its bucket.
    let source = bucket.dataset.as_ref().map(|source| &source.name);
    let name = source.unwrap_or(&bucket.name).as_str();
    Policy::parse(text, PolicyKind::Bucket { name }).map_err(|_| unreadable("policy"))
}

fn parse_block(text: &str, _: &Bucket) -> S3Result<PublicAccess> {
    if text == DELETED_SETTING {
        return Ok(PublicAccess::OPEN);
    }
    let block: S3Result<PublicAccessBlockConfiguration> = parse_document(text.as_bytes());
    let block = block.map_err(|_| unreadable("public access block"))?;
    Ok(PublicAccess {
        is_allowed: true,
        blocks_acls: block.block_public_acls == Some(true),
        ignores_acls: block.ignore_public_acls == Some(true),
        blocks_policy: block.block_public_policy == Some(true),
        restricts_policy: block.restrict_public_buckets == Some(true),
    })
}

/// Another build may have stored it. Nobody is let in by guessing.
fn unreadable(what: &str) -> s3s::S3Error {
    tracing::error!("the stored {what} of a bucket cannot be read");
    S3ErrorCode::InternalError.into()
}
