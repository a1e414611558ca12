//! The bucket of a run. The seed decides whether it keeps versions, and whether these can be locked. All buckets have the
//! same lifecycle rules.

use crate::load::name;
use crate::world::World;
use client::NewBucket;
use messages::metadata::{Bucket, BucketSetting};
use std::time::Duration;
use strongroom_tests::Dice;
use types::lifecycle::{
    Expiration, LifecycleRule, LifecycleRules, OldVersionExpiration, RuleFilter,
};
use types::size::MIB;
use types::{ByteCount, Label, TenantId};

/// After this time, the leader of a new cluster has raised its feature level.
const LEVEL_RAISED: Duration = Duration::from_secs(2);

/// What a bucket keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// One version of each key.
    Plain,
    /// All versions. That is enabled and suspended while gateways work.
    Versioned,
    /// All versions, and some of them are locked.
    Locked,
}

impl Kind {
    pub(crate) fn draw(dice: &mut Dice) -> Self {
        *dice.pick(&[Self::Plain, Self::Plain, Self::Versioned, Self::Locked])
    }

    pub(crate) fn keeps_versions(self) -> bool {
        self != Self::Plain
    }
}

/// The lifecycle rules: two keys expire, the old versions of two others are removed, and so are delete markers that hide
/// nothing.
pub(crate) fn rules() -> LifecycleRules {
    let rule = |key: u64| LifecycleRule {
        id: format!("rule {key}"),
        disabled: false,
        filter: RuleFilter {
            prefix: Some(name(key).as_str().to_owned()),
            ..RuleFilter::default()
        },
        expiration: None,
        old_versions: None,
        abort_uploads: None,
        transitions: Vec::new(),
    };
    let old = |days, keep| Some(OldVersionExpiration { days, keep });
    LifecycleRules(vec![
        LifecycleRule {
            old_versions: old(2, None),
            ..rule(0)
        },
        LifecycleRule {
            old_versions: old(2, Some(1)),
            ..rule(1)
        },
        LifecycleRule {
            expiration: Some(Expiration::Days(2)),
            ..rule(2)
        },
        LifecycleRule {
            expiration: Some(Expiration::Days(3)),
            ..rule(3)
        },
    ])
}

impl World {
    /// Creates the bucket.
    pub(crate) async fn bucket(&self, kind: Kind) -> Bucket {
        tokio::time::sleep(LEVEL_RAISED).await;
        let client = self.client(0, ByteCount::new(MIB));
        let new = NewBucket {
            tenant: TenantId::new(1),
            owner: "steward".to_owned(),
            name: "bucket".to_owned().try_into().expect("a name"),
            label: Label::default(),
            profile: None,
        };
        let bucket = match kind {
            Kind::Locked => client.create_locked_bucket(new).await,
            _ => client.create_bucket(new).await,
        };
        let bucket = bucket.expect("a bucket");
        let rules = Some(rules().encode());
        let set = client.set_bucket_setting(&bucket, BucketSetting::Lifecycle, rules, None, None);
        set.await.expect("nothing fails yet");
        client.shutdown().await;
        bucket
    }
}
