//! Which element may stand where, in each document that clients send.
//!
//! The names are those of S3's API. An element that is listed as a parent contains only the elements after it. Every
//! other element contains only text. An element that s3s would skip is not listed: it would have no effect.

/// The parents of one kind of document, each with its children. The first is the root.
#[derive(Clone, Copy)]
pub(super) struct Schema(&'static [(&'static str, &'static str)]);

impl Schema {
    /// The schema of the documents with this root.
    pub(super) fn of_root(name: &str) -> Option<Self> {
        let mut all = SCHEMAS.iter();
        all.find(|parents| parents[0].0 == name).copied().map(Self)
    }

    /// The children of an element, separated by spaces. `None`: it contains text.
    pub(super) fn children(self, name: &str) -> Option<&'static str> {
        let found = self.0.iter().find(|(parent, _)| *parent == name);
        found.map(|(_, children)| *children)
    }
}

/// Elements of S3 that ask for something that is not implemented, whatever they contain.
pub(super) const NOT_IMPLEMENTED: [&str; 5] = [
    "DefaultEventHold",
    "EventHoldDuration",
    "InvocationRole",
    "Not",
    "UseSourceMultiRegionKey",
];

const TAG: (&str, &str) = ("Tag", "Key Value");
const GRANT: (&str, &str) = ("Grant", "Grantee Permission");
const GRANTEE: (&str, &str) = ("Grantee", "DisplayName EmailAddress ID URI");

#[rustfmt::skip]
const SCHEMAS: &[&[(&str, &str)]] = &[
    &[("AbacStatus", "Status")],
    &[("AccelerateConfiguration", "Status")],
    &[
        ("AccessControlPolicy", "AccessControlList Owner"),
        ("AccessControlList", "Grant"), GRANT, GRANTEE,
        ("Owner", "DisplayName ID"),
    ],
    &[
        ("BucketLoggingStatus", "LoggingEnabled"),
        ("LoggingEnabled", "TargetBucket TargetGrants TargetPrefix TargetObjectKeyFormat"),
        ("TargetGrants", "Grant"), GRANT, GRANTEE,
        ("TargetObjectKeyFormat", "SimplePrefix PartitionedPrefix"),
        ("SimplePrefix", ""),
        ("PartitionedPrefix", "PartitionDateSource"),
    ],
    &[
        ("CompleteMultipartUpload", "Part"),
        ("Part", "PartNumber ETag ChecksumCRC32 ChecksumCRC32C ChecksumCRC64NVME ChecksumMD5 ChecksumSHA1 \
                  ChecksumSHA256 ChecksumSHA512 ChecksumXXHASH3 ChecksumXXHASH64 ChecksumXXHASH128"),
    ],
    &[
        ("CORSConfiguration", "CORSRule"),
        ("CORSRule", "ID AllowedHeader AllowedMethod AllowedOrigin ExposeHeader MaxAgeSeconds"),
    ],
    &[
        ("CreateBucketConfiguration", "LocationConstraint Location Bucket Tags"),
        ("Location", "Type Name"),
        ("Bucket", "DataRedundancy Type"),
        ("Tags", "Tag"), TAG,
    ],
    &[("DefaultStorageClassConfiguration", "DefaultStorageClass")],
    &[("Delete", "Object Quiet"), ("Object", "Key VersionId ETag LastModifiedTime Size")],
    &[("LegalHold", "Status")],
    &[
        ("LifecycleConfiguration", "Rule"),
        ("Rule", "ID Status Prefix Filter Expiration NoncurrentVersionExpiration AbortIncompleteMultipartUpload \
                  Transition NoncurrentVersionTransition"),
        ("Filter", "Prefix Tag ObjectSizeGreaterThan ObjectSizeLessThan And"),
        ("And", "Prefix Tag ObjectSizeGreaterThan ObjectSizeLessThan"), TAG,
        ("Expiration", "Date Days ExpiredObjectDeleteMarker"),
        ("NoncurrentVersionExpiration", "NoncurrentDays NewerNoncurrentVersions"),
        ("AbortIncompleteMultipartUpload", "DaysAfterInitiation"),
        ("Transition", "Date Days StorageClass"),
        ("NoncurrentVersionTransition", "NoncurrentDays NewerNoncurrentVersions StorageClass"),
    ],
    &[
        ("NotificationConfiguration", "QueueConfiguration TopicConfiguration CloudFunctionConfiguration \
                                       EventBridgeConfiguration"),
        ("QueueConfiguration", "Id Queue Event Filter"),
        ("TopicConfiguration", "Id Topic Event Filter"),
        ("CloudFunctionConfiguration", "Id CloudFunction Event Filter"),
        ("EventBridgeConfiguration", ""),
        ("Filter", "S3Key"),
        ("S3Key", "FilterRule"),
        ("FilterRule", "Name Value"),
    ],
    &[
        ("ObjectLockConfiguration", "ObjectLockEnabled Rule"),
        ("Rule", "DefaultRetention"),
        ("DefaultRetention", "Mode Days Years"),
    ],
    &[("OwnershipControls", "Rule"), ("Rule", "ObjectOwnership")],
    &[("PublicAccessBlockConfiguration", "BlockPublicAcls IgnorePublicAcls BlockPublicPolicy RestrictPublicBuckets")],
    &[
        ("ReplicationConfiguration", "Role Rule"),
        ("Rule", "ID Priority Prefix Filter Status SourceSelectionCriteria ExistingObjectReplication Destination \
                  DeleteMarkerReplication"),
        ("Filter", "Prefix Tag And"),
        ("And", "Prefix Tag"), TAG,
        ("SourceSelectionCriteria", "SseKmsEncryptedObjects ReplicaModifications"),
        ("SseKmsEncryptedObjects", "Status"),
        ("ReplicaModifications", "Status"),
        ("ExistingObjectReplication", "Status"),
        ("DeleteMarkerReplication", "Status"),
        ("Destination", "Bucket Account StorageClass AccessControlTranslation EncryptionConfiguration ReplicationTime \
                         Metrics"),
        ("AccessControlTranslation", "Owner"),
        ("EncryptionConfiguration", "ReplicaKmsKeyID"),
        ("ReplicationTime", "Status Time"),
        ("Time", "Minutes"),
        ("Metrics", "Status EventThreshold"),
        ("EventThreshold", "Minutes"),
    ],
    &[("RequestPaymentConfiguration", "Payer")],
    &[("Retention", "Mode RetainUntilDate EventHold")],
    &[
        ("ServerSideEncryptionConfiguration", "Rule"),
        ("Rule", "ApplyServerSideEncryptionByDefault BucketKeyEnabled BlockedEncryptionTypes"),
        ("ApplyServerSideEncryptionByDefault", "SSEAlgorithm KMSMasterKeyID"),
        ("BlockedEncryptionTypes", "EncryptionType"),
    ],
    &[("Tagging", "TagSet"), ("TagSet", "Tag"), TAG],
    &[("VersioningConfiguration", "Status MfaDelete")],
    &[
        ("WebsiteConfiguration", "ErrorDocument IndexDocument RedirectAllRequestsTo RoutingRules"),
        ("ErrorDocument", "Key"),
        ("IndexDocument", "Suffix"),
        ("RedirectAllRequestsTo", "HostName Protocol"),
        ("RoutingRules", "RoutingRule"),
        ("RoutingRule", "Condition Redirect"),
        ("Condition", "HttpErrorCodeReturnedEquals KeyPrefixEquals"),
        ("Redirect", "HostName HttpRedirectCode Protocol ReplaceKeyPrefixWith ReplaceKeyWith"),
    ],
];
