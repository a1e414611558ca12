//! The settings of buckets that S3 has: the actions for each, the answer where it is not set, and what becomes of its
//! document.

use super::settings::{Setting, UnsetAnswer};
use super::{fixed_settings, lifecycle, notification, policy};
use crate::s3::protocol::document::Document;
use crate::s3::protocol::{cors_rules, default_encryption, ownership};
use messages::metadata::BucketSetting;
use s3s::dto::PublicAccessBlockConfiguration;

pub(crate) static ABAC: Setting = Setting::new(
    "s3:GetBucketAbac",
    "s3:PutBucketAbac",
    UnsetAnswer::Document("AbacStatus", "<Status>Disabled</Status>"),
)
.fixed(fixed_settings::check_abac);

pub(crate) static ACCELERATE: Setting = Setting::new(
    "s3:GetAccelerateConfiguration",
    "s3:PutAccelerateConfiguration",
    UnsetAnswer::Document("AccelerateConfiguration", ""),
)
.fixed(fixed_settings::check_acceleration);

pub(crate) static ANALYTICS: Setting = Setting::new(
    "s3:GetAnalyticsConfiguration",
    "s3:PutAnalyticsConfiguration",
    UnsetAnswer::Several("ListBucketAnalyticsConfigurationResult"),
)
.fixed(fixed_settings::refuse_analytics);

pub(crate) static CORS: Setting = Setting::new(
    "s3:GetBucketCORS",
    "s3:PutBucketCORS",
    UnsetAnswer::Missing(
        "NoSuchCORSConfiguration",
        "The CORS configuration does not exist",
    ),
)
.stored(BucketSetting::Cors, cors_rules::check);

pub(crate) static DEFAULT_CLASS: Setting = Setting::new(
    "s3:GetBucketDefaultStorageClass",
    "s3:PutBucketDefaultStorageClass",
    UnsetAnswer::Document(
        "DefaultStorageClassConfiguration",
        "<DefaultStorageClass>STANDARD</DefaultStorageClass>",
    ),
)
.fixed(fixed_settings::check_default_class);

/// Every object is encrypted by AES-256, whatever a bucket's setting says. S3 has the same default.
pub(crate) static ENCRYPTION: Setting = Setting::new("s3:GetEncryptionConfiguration", "s3:PutEncryptionConfiguration", UnsetAnswer::Document(
            "ServerSideEncryptionConfiguration",
            "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>\
             </ApplyServerSideEncryptionByDefault><BucketKeyEnabled>false</BucketKeyEnabled></Rule>",
        ))
    .stored(
        BucketSetting::Encryption,
        default_encryption::check,
    );

pub(crate) static INTELLIGENT_TIERING: Setting = Setting::new(
    "s3:GetIntelligentTieringConfiguration",
    "s3:PutIntelligentTieringConfiguration",
    UnsetAnswer::Several("ListBucketIntelligentTieringConfigurationsOutput"),
)
.fixed(fixed_settings::refuse_tiering);

pub(crate) static INVENTORY: Setting = Setting::new(
    "s3:GetInventoryConfiguration",
    "s3:PutInventoryConfiguration",
    UnsetAnswer::Several("ListInventoryConfigurationsResult"),
)
.fixed(fixed_settings::refuse_inventory);

pub(crate) static LIFECYCLE: Setting = Setting::new(
    "s3:GetLifecycleConfiguration",
    "s3:PutLifecycleConfiguration",
    UnsetAnswer::Missing(
        "NoSuchLifecycleConfiguration",
        "The lifecycle configuration does not exist",
    ),
)
.stored(BucketSetting::Lifecycle, lifecycle::stored);

pub(crate) static LOGGING: Setting = Setting::new(
    "s3:GetBucketLogging",
    "s3:PutBucketLogging",
    UnsetAnswer::Document("BucketLoggingStatus", ""),
)
.fixed(fixed_settings::check_logging);

pub(crate) static METRICS: Setting = Setting::new(
    "s3:GetMetricsConfiguration",
    "s3:PutMetricsConfiguration",
    UnsetAnswer::Several("ListMetricsConfigurationsResult"),
)
.fixed(fixed_settings::refuse_metrics);

pub(crate) static NOTIFICATION: Setting = Setting::new(
    "s3:GetBucketNotification",
    "s3:PutBucketNotification",
    UnsetAnswer::Document("NotificationConfiguration", ""),
)
.stored(BucketSetting::Notification, notification::check);

/// What holds in a new bucket.
pub(crate) static OWNERSHIP_CONTROLS: Setting = Setting::new(
    "s3:GetBucketOwnershipControls",
    "s3:PutBucketOwnershipControls",
    UnsetAnswer::Document(
        "OwnershipControls",
        "<Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule>",
    ),
)
.stored(BucketSetting::Ownership, ownership::check)
.deleted(
    "OwnershipControlsNotFoundError",
    "The bucket ownership controls were not found",
);

pub(crate) static POLICY: Setting = Setting::new(
    "s3:GetBucketPolicy",
    "s3:PutBucketPolicy",
    UnsetAnswer::Missing("NoSuchBucketPolicy", "The bucket policy does not exist"),
)
.stored(BucketSetting::Policy, policy::text)
.deleted_by("s3:DeleteBucketPolicy");

/// The answer if the operator does not allow public buckets. A new bucket on S3 has the same.
pub(crate) static PUBLIC_ACCESS_BLOCK: Setting = Setting::new("s3:GetBucketPublicAccessBlock", "s3:PutBucketPublicAccessBlock", UnsetAnswer::Document(
            "PublicAccessBlockConfiguration",
            "<BlockPublicAcls>true</BlockPublicAcls><IgnorePublicAcls>true</IgnorePublicAcls>\
             <BlockPublicPolicy>true</BlockPublicPolicy><RestrictPublicBuckets>true</RestrictPublicBuckets>",
        ))
    .stored(
        BucketSetting::PublicAccessBlock,
        Document::reserialized::<PublicAccessBlockConfiguration>,
    )
    .deleted(
        "NoSuchPublicAccessBlockConfiguration",
        "The public access block configuration was not found",
    );

pub(crate) static REPLICATION: Setting = Setting::new(
    "s3:GetReplicationConfiguration",
    "s3:PutReplicationConfiguration",
    UnsetAnswer::Missing(
        "ReplicationConfigurationNotFoundError",
        "The replication configuration was not found",
    ),
)
.fixed(fixed_settings::refuse_replication);

pub(crate) static REQUEST_PAYMENT: Setting = Setting::new(
    "s3:GetBucketRequestPayment",
    "s3:PutBucketRequestPayment",
    UnsetAnswer::Document("RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"),
)
.fixed(fixed_settings::check_request_payment);

pub(crate) static WEBSITE: Setting = Setting::new(
    "s3:GetBucketWebsite",
    "s3:PutBucketWebsite",
    UnsetAnswer::Missing(
        "NoSuchWebsiteConfiguration",
        "The specified bucket does not have a website configuration",
    ),
)
.fixed(fixed_settings::refuse_website)
.deleted_by("s3:DeleteBucketWebsite");
