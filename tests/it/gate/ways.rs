//! Every way to learn or change something, and what closes it.
//!
//! Each row has the operation as the audit names it, the letters of the [closings](super::closing::Closing) that refuse
//! it, and its request. A disabled key and an ended session refuse every row. Under all other closings a row stays open.
//! For a person from a directory, L also stands for the label of their rule, and A for a Deny by subject.
//!
//! ```text
//! L  label               P  Deny by prefix     G  grant of an ACL withdrawn     K  lock
//! A  Deny by address     T  Deny by tag        N  named key disabled            O  not the owner
//! ```
//!
//! Rows run from top to bottom, so a row may use what an earlier one has made. [`super::scene`] explains the names in
//! braces, and what the buckets contain.

use super::scene::CONTENT;
use super::way::{Way, way};

/// The rows that change nothing.
#[rustfmt::skip]
pub(super) const READS: &[Way] = &[
    // The bytes of an object.
    way("GetObject",               "LAPTGN..", "GET /{b}/shut/a").shows(CONTENT),
    way("GetObject",               "LAPTGN..", "GET /{b}/shut/a").header("range", "bytes=512-600").shows(CONTENT),
    way("GetObject",               "LAPTGN..", "GET /{b}/shut/a?partNumber=1").shows(CONTENT),
    way("GetObject",               "LAPTGN..", "GET /{b}/shut/a?versionId={id-a}").shows(CONTENT),
    way("GetObject",               "LAPTGN..", "GET /{b}/shut/a").presigned().shows(CONTENT),
    way("GetObject",               "LAPTGN..", "GET /{b}--v1/shut/a").shows(CONTENT),
    way("GetObject",               "L....N..", "GET /{b}-fork/shut/a").shows(CONTENT),
    batch(                         "LAPTGN..", r#"{"key":"shut/a"}"#).of(&["{b}/shut/a"]),
    batch(                         "LAPTGN..", r#"{"key":"shut/a","version":"{id-a}"}"#).of(&["{b}/shut/a"]),
    batch(                         "LAPTGN..", r#"{"key":"shut/a","ranges":[[0,9],[512,99]]}"#).of(&["{b}/shut/a"]),
    batch(                         "LAPTGN..", r#"{"key":"shut/a","member":"sample"}"#).of(&["{b}/shut/a"]),
    batch(                         "LAPTGN..", r#"{"key":"shut/a","bucket":"{b}--v1"}"#).of(&["{b}--v1/shut/a"]),
    way("BatchGetObjects",         "LAPTGN..", "POST /{b}-out?batch&missing=mark").body(THREE_ITEMS).shows(CONTENT)
        .of(&["{b}/shut/a", "{b}/shut/b"]).beside(&["{b}-out/own"]),

    // What else is known of an object.
    way("HeadObject",              "LAPTG...", "HEAD /{b}/shut/a"),
    way("HeadObject",              "LAPTG...", "HEAD /{b}/shut/a?versionId={id-a}"),
    way("HeadObject",              "LAPTG...", "HEAD /{b}--v1/shut/a"),
    way("GetNearGateways",         "LAPTG...", "POST /{b}?near").body(r#"{"key":"shut/a"}"#).shows("pin").of(&["{b}/shut/a"]),
    way("GetObjectAttributes",     "LAPTG...", "GET /{b}/shut/a?attributes").header("x-amz-object-attributes", "ETag"),
    way("GetObjectTagging",        "LAPT....", "GET /{b}/shut/a?tagging"),
    way("GetObjectTagging",        "LAPT....", "GET /{b}--v1/shut/a?tagging"),
    way("GetObjectAcl",            "LAPT....", "GET /{b}/shut/a?acl"),
    way("GetObjectTorrent",        "LAPT....", "GET /{b}/shut/a?torrent").answers("NoSuchKey"),

    // Names.
    way("ListBuckets",             "........", "GET /").shows("-out<"),
    way("HeadBucket",              "LAP.....", "HEAD /{b}").unrecorded(),
    way("ListObjects",             "LAP.....", "GET /{b}").shows("shut/a"),
    way("ListObjectsV2",           "LAP.....", "GET /{b}?list-type=2").shows("shut/a"),
    way("ListObjectsV2",           "LAP.....", "GET /{b}--v1?list-type=2").shows("shut/a"),
    way("ListObjectVersions",      "LAP.....", "GET /{b}?versions").shows("shut/a"),
    way("ListObjectDigests",       "LAP.....", "GET /{b}?digests").shows("shut/a"),
    way("ListObjectDigests",       "LAP.....", "GET /{b}--v1?digests").shows("shut/a"),
    way("ListMultipartUploads",    "LAP.....", "GET /{b}?uploads").shows("shut/parts"),
    way("ListParts",               "LAP.....", "GET /{b}/shut/parts?uploadId={parts}").shows("<Part>"),
    way("ListDatasetVersions",     "LAP.....", "GET /{b}?dataset").shows("--v1"),
    way("GetDatasetManifest",      "LAP.....", "GET /{b}?dataset=v1&manifest").shows("shut/a"),
    way("GetDatasetDescription",   "LAP.....", "GET /{b}?dataset=v1&description").shows("a secret card"),
    way("GetDatasetLineage",       "LAP.....", "GET /{b}?dataset=v1&lineage").shows("descendants"),
    way("GetDatasetLineage",       "LAP.....", "GET /{b}?dataset&lineage").shows("descendants"),
    way("CompareDatasetVersions",  "LAP.....", "GET /{b}?dataset=v2&since=v1").shows("shut/b"),
    way("CompareDatasetVersions",  "LAP.....", "GET /{b}?dataset=v2&since=v1&order=any").shows("shut/b"),

    // What leaves for another site.
    way("ListTransfers",           "LAP.....", "GET /{b}?transfers").shows(r#""site":"far""#),
    way("PlanTransferPack",        "LAPTGN..", "GET /{b}?export={transfer}&plan").shows(r#""entries":1"#),
    way("GetTransferPack",         "LAPTGN..", "GET /{b}?export={transfer}").of(&["{b}--v1/shut/a"]),
    way("GetDatasetProof",         "LAPTGN..", "GET /{b}?dataset=v1&proof").shows(r#""objects":1"#).of(&["{b}--v1/shut/a"]),
];

/// The rows that change objects or data set versions, and those that read what these have set.
#[rustfmt::skip]
pub(super) const CHANGES: &[Way] = &[
    // Copies out of the bucket.
    copy(                          "LAPTGN..", "PUT /{b}-out/copy", "{b}/shut/a").of(&["{b}/shut/a"]).beside(&["{b}-out/copy"]),
    copy(                          "LAPTGN..", "PUT /{b}-out/copy", "{b}/shut/a?versionId={id-a}").of(&["{b}/shut/a"]),
    copy(                          "LAPTGN..", "PUT /{b}-out/copy", "{b}--v1/shut/a").of(&["{b}--v1/shut/a"]),
    copy_part(                     "LAPTGN..", "PUT /{b}-out/parts?uploadId={out}&partNumber=1", "{b}/shut/a").of(&["{b}/shut/a"]),
    way("CopyDatasetVersion",      "LAPTGN..", "POST /{b}?dataset=v1&fork={b}-out").shows(r#""copied":1"#)
        .of(&["{b}--v1/shut/a"]).beside(&["{b}-out/shut/a"]),

    // New objects.
    way("PutObject",               "LAP..N..", "PUT /{b}/shut/put").body("new"),
    way("PutObject",               "LAP..N..", "PUT /{b}/shut/presigned").body("new").presigned(),
    way("BatchPutObjects",         "LAP..N..", "PUT /{b}?batch").body("{tar}").shows("shut/batched").of(&["{b}/shut/batched"]),
    way("PostObject",              "LAP..N..", "POST /{b}").form("shut/form").of(&["{b}/shut/form"]),
    copy(                          "LAP..N..", "PUT /{b}/shut/copy", "{b}-out/own"),
    way("CopyDatasetVersion",      "LAP..N..", "POST /{b}-out?dataset=v1&fork={b}").of(&["{b}/shut/own"]),
    way("CreateMultipartUpload",   "LAP..N..", "POST /{b}/shut/begun?uploads"),
    way("UploadPart",              "LAP..N..", "PUT /{b}/shut/parts?uploadId={parts}&partNumber=2").body("new"),
    copy_part(                     "LAP..N..", "PUT /{b}/shut/parts?uploadId={parts}&partNumber=3", "{b}-out/own"),
    way("CompleteMultipartUpload", "LAP.....", "POST /{b}/shut/parts?uploadId={parts}").body(FIRST_PART),
    way("AbortMultipartUpload",    "LAP.....", "DELETE /{b}/shut/aborted?uploadId={aborted}"),

    // Tags, ACLs and locks.
    way("PutObjectTagging",        "LAPT....", "PUT /{b}/shut/b?tagging").body(TAGS),
    way("DeleteObjectTagging",     "LAPT....", "DELETE /{b}/shut/b?tagging"),
    way("PutObjectAcl",            "LAPT....", "PUT /{b}/shut/b?acl").header("x-amz-acl", "private"),
    way("PutObjectRetention",      "LAPT..K.", "PUT /{b}/shut/b?retention").body(RETENTION).bypassing(),
    way("GetObjectRetention",      "LAPT....", "GET /{b}/shut/b?retention"),
    way("PutObjectLegalHold",      "LAPT....", "PUT /{b}/shut/b?legal-hold").body("<LegalHold><Status>ON</Status></LegalHold>"),
    way("GetObjectLegalHold",      "LAPT....", "GET /{b}/shut/b?legal-hold"),

    // Deletions.
    way("DeleteObject",            "LAPT....", "DELETE /{b}/shut/c"),
    way("DeleteObject",            "LAPT..K.", "DELETE /{b}/shut/d?versionId={id-d}").bypassing(),
    way("DeleteObjects",           "LAPT....", "POST /{b}?delete").body(TWO_KEYS).of(&["{b}/shut/e", "{b}/shut/f"]),
    way("DeleteObjects",           "LAPT..K.", "POST /{b}?delete").body(ONE_VERSION).bypassing().of(&["{b}/shut/g"]),

    // Transfers and erasures. No destruction waits for the shard.
    way("ExportDatasetVersion",    "LA......", "POST /{b}?export&site=far&version=v2").shows(r#""version":2"#),
    way("PutTransferReceipt",      "LA......", "POST /{b}?receipt").body("{receipt}").shows(r#""confirmed":""#),
    way("PutTransferReceipt",      "LA......", "POST /{b}?receipt").body("unsigned").answers(REFUSED).fails("receipt"),
    way("ImportDatasetVersion",    "LA......", "POST /{b}?import").body("unsigned").answers(REFUSED).fails("header"),
    way("ImportDatasetVersion",    "LA......", "POST /{b}-in?import").body("{header}").shows(r#""pack":0"#),
    way("PutTransferPack",         "LAP..N..", "POST /{b}-in?pack").body("{pack}").shows(r#""pack":null"#)
        .of(&["{b}-in/shut/received"]),
    way("PromoteMirror",           "LA......", "POST /{b}-mirror?promote").shows(r#""writable":true"#),
    way("DemoteBucket",            "LA......", "POST /{b}-mirror?demote"),
    way("RecallMirrorState",       "LA......", "POST /{b}?recall&at=9000000000000").shows("--v"),
    way("ExchangeSiteLetters",     "LA......", "POST /{b}?letters").body("[]").shows("[]"),
    way("ListErasedKeys",          "LAP.....", "POST /{b}?erased").body(r#"["shut/a"]"#).shows("[]"),
    way("ListErasedKeys",          "LAP.....", "POST /{b}?erased&prefix=shut/").body(r#"["shut/a"]"#).shows("[]"),
    way("ListWaitingShards",       "LAP.....", "POST /{b}?redact").shows("has_more"),
    way("RedactObject",            "LAPT....", "POST /{b}/shut/a?redact").shows(r#""done":true"#),

    // Data set versions.
    way("StageDatasetVersion",     "LA......", "POST /{b}?dataset=v1&stage").shows("bytes_moved"),
    way("GetDatasetStaging",       "LA......", "GET /{b}?dataset=v1&stage").shows("bytes_moved").unrecorded(),
    way("UnstageDatasetVersion",   "LA......", "POST /{b}?dataset=v1&unstage").shows("not_staged"),
    way("PutDatasetInput",         "LA......", "POST /{b}?dataset&input&prefix=shut/")
        .body(r#"{"identity":"1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d","how":"copied"}"#),
    way("PutDatasetVersion",       "LA......", "PUT /{b}?dataset=v3"),
    way("DeleteDatasetVersion",    "LA......", "DELETE /{b}?dataset=v2"),
];

/// The rows about buckets and their settings. Reading a setting leaves no record if it is allowed. Neither does a request
/// about a setting that has only one state here, since it changes nothing.
#[rustfmt::skip]
pub(super) const SETTINGS: &[Way] = &[
    way("CreateBucket",                                "........", "PUT /{b}-new"),
    way("DeleteBucket",                                "LA......", "DELETE /{b}-empty"),
    way("GetBucketLocation",                           "LA......", "GET /{b}?location").unrecorded(),

    way("PutBucketAcl",                                "LA......", "PUT /{b}?acl").header("x-amz-grant-read", "id={guest}"),
    way("GetBucketAcl",                                "LA......", "GET /{b}?acl").unrecorded(),
    way("PutBucketCors",                               "LA......", "PUT /{b}?cors").body(CORS),
    way("GetBucketCors",                               "LA......", "GET /{b}?cors").unrecorded(),
    way("DeleteBucketCors",                            "LA......", "DELETE /{b}?cors"),
    way("PutBucketEncryption",                         "LA......", "PUT /{b}?encryption").body(ENCRYPTION),
    way("GetBucketEncryption",                         "LA......", "GET /{b}?encryption").unrecorded(),
    way("DeleteBucketEncryption",                      "LA......", "DELETE /{b}?encryption"),
    way("PutBucketLifecycleConfiguration",             "LA......", "PUT /{b}?lifecycle").body(LIFECYCLE),
    way("GetBucketLifecycleConfiguration",             "LA......", "GET /{b}?lifecycle").unrecorded(),
    way("DeleteBucketLifecycle",                       "LA......", "DELETE /{b}?lifecycle"),
    way("PutBucketNotificationConfiguration",          "LA......", "PUT /{b}?notification").body(NOTIFICATION),
    way("GetBucketNotificationConfiguration",          "LA......", "GET /{b}?notification").unrecorded(),
    way("PutBucketOwnershipControls",                  "LA......", "PUT /{b}?ownershipControls").body(OWNERSHIP),
    way("GetBucketOwnershipControls",                  "LA......", "GET /{b}?ownershipControls").unrecorded(),
    way("DeleteBucketOwnershipControls",               "LA......", "DELETE /{b}?ownershipControls"),
    way("PutBucketTagging",                            "LA......", "PUT /{b}?tagging").body(TAGS),
    way("GetBucketTagging",                            "LA......", "GET /{b}?tagging"),
    way("DeleteBucketTagging",                         "LA......", "DELETE /{b}?tagging"),
    way("PutBucketVersioning",                         "LA......", "PUT /{b}?versioning").body(VERSIONING),
    way("GetBucketVersioning",                         "LA......", "GET /{b}?versioning").unrecorded(),
    way("PutObjectLockConfiguration",                  "LA......", "PUT /{b}?object-lock").body(OBJECT_LOCK),
    way("GetObjectLockConfiguration",                  "LA......", "GET /{b}?object-lock").unrecorded(),
    way("PutPublicAccessBlock",                        "LA......", "PUT /{b}?publicAccessBlock").body(PUBLIC_ACCESS),
    way("GetPublicAccessBlock",                        "LA......", "GET /{b}?publicAccessBlock").unrecorded(),
    way("DeletePublicAccessBlock",                     "LA......", "DELETE /{b}?publicAccessBlock"),

    fixed("PutBucketAbac",                             "PUT /{b}?abac").body("<AbacStatus><Status>Disabled</Status></AbacStatus>"),
    fixed("GetBucketAbac",                             "GET /{b}?abac"),
    fixed("PutBucketAccelerateConfiguration",          "PUT /{b}?accelerate").body(ACCELERATION),
    fixed("GetBucketAccelerateConfiguration",          "GET /{b}?accelerate"),
    fixed("PutBucketAnalyticsConfiguration",           "PUT /{b}?analytics&id=a").body("<AnalyticsConfiguration/>").answers(OFF),
    fixed("GetBucketAnalyticsConfiguration",           "GET /{b}?analytics"),
    fixed("DeleteBucketAnalyticsConfiguration",        "DELETE /{b}?analytics&id=a").answers(NONE),
    fixed("PutBucketDefaultStorageClass",              "PUT /{b}?default-storage-class").body(DEFAULT_CLASS),
    fixed("GetBucketDefaultStorageClass",              "GET /{b}?default-storage-class"),
    fixed("PutBucketIntelligentTieringConfiguration",  "PUT /{b}?intelligent-tiering&id=a").body("<IntelligentTieringConfiguration/>").answers(OFF),
    fixed("GetBucketIntelligentTieringConfiguration",  "GET /{b}?intelligent-tiering"),
    fixed("DeleteBucketIntelligentTieringConfiguration", "DELETE /{b}?intelligent-tiering&id=a").answers(NONE),
    fixed("PutBucketInventoryConfiguration",           "PUT /{b}?inventory&id=a").body("<InventoryConfiguration/>").answers(OFF),
    fixed("GetBucketInventoryConfiguration",           "GET /{b}?inventory"),
    fixed("DeleteBucketInventoryConfiguration",        "DELETE /{b}?inventory&id=a").answers(NONE),
    fixed("PutBucketLogging",                          "PUT /{b}?logging").body("<BucketLoggingStatus/>"),
    fixed("GetBucketLogging",                          "GET /{b}?logging"),
    fixed("PutBucketMetricsConfiguration",             "PUT /{b}?metrics&id=a").body("<MetricsConfiguration/>").answers(OFF),
    fixed("GetBucketMetricsConfiguration",             "GET /{b}?metrics"),
    fixed("DeleteBucketMetricsConfiguration",          "DELETE /{b}?metrics&id=a").answers(NONE),
    fixed("PutBucketReplication",                      "PUT /{b}?replication").body(REPLICATION).answers(OFF),
    fixed("GetBucketReplication",                      "GET /{b}?replication").answers("ReplicationConfigurationNotFoundError"),
    fixed("DeleteBucketReplication",                   "DELETE /{b}?replication"),
    fixed("PutBucketRequestPayment",                   "PUT /{b}?requestPayment").body(PAYMENT),
    fixed("GetBucketRequestPayment",                   "GET /{b}?requestPayment"),
    fixed("PutBucketWebsite",                          "PUT /{b}?website").body("<WebsiteConfiguration/>").answers(OFF),
    fixed("GetBucketWebsite",                          "GET /{b}?website").answers("NoSuchWebsiteConfiguration"),
    fixed("DeleteBucketWebsite",                       "DELETE /{b}?website"),

    way("PutBucketPolicy",                             "LA......", "PUT /{b}?policy").body("{policy}"),
    way("GetBucketPolicy",                             "LA......", "GET /{b}?policy").unrecorded(),
    way("GetBucketPolicyStatus",                       "LA......", "GET /{b}?policyStatus").unrecorded(),
    way("DeleteBucketPolicy",                          "LA......", "DELETE /{b}?policy"),

    // The owner sends these.
    way("ListTakedownNames",                           "L......O", "POST /{b}?takedown").body(r#"{"Begin":{"Select":{"after_ms":0,"with_related":false}}}"#).shows("search"),
    way("GetBucketAudit",                              "L......O", "GET /{b}?audit").shows("PutObject"),
    way("ReleaseBucket",                               "L......O", "POST /{b}?release"),
    way("PutBucketLabel",                              "L......O", "PUT /{b}?label=level 1"),
];

/// All rows, in their order.
pub(super) fn all() -> impl Iterator<Item = &'static Way> {
    READS.iter().chain(CHANGES).chain(SETTINGS)
}

const fn batch(closed_by: &'static str, item: &'static str) -> Way {
    let batch = way("BatchGetObjects", closed_by, "POST /{b}?batch");
    batch.body(item).shows(CONTENT)
}

const fn copy(closed_by: &'static str, request: &'static str, source: &'static str) -> Way {
    way("CopyObject", closed_by, request).header("x-amz-copy-source", source)
}

const fn copy_part(closed_by: &'static str, request: &'static str, source: &'static str) -> Way {
    way("UploadPartCopy", closed_by, request).header("x-amz-copy-source", source)
}

/// A request about a setting that has only one state here.
const fn fixed(operation: &'static str, request: &'static str) -> Way {
    way(operation, "LA......", request).unrecorded()
}

const OFF: &str = "NotImplemented";
const NONE: &str = "NoSuchConfiguration";
const REFUSED: &str = "TransferRefused";

const THREE_ITEMS: &str = r#"{"key":"shut/a","bucket":"{b}"}
{"key":"own"}
{"key":"shut/b","bucket":"{b}"}"#;
const TWO_KEYS: &str =
    "<Delete><Object><Key>shut/e</Key></Object><Object><Key>shut/f</Key></Object></Delete>";
const ONE_VERSION: &str =
    "<Delete><Object><Key>shut/g</Key><VersionId>{id-g}</VersionId></Object></Delete>";
const FIRST_PART: &str = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>\
    </CompleteMultipartUpload>";
pub(super) const TAGS: &str =
    "<Tagging><TagSet><Tag><Key>class</Key><Value>open</Value></Tag></TagSet></Tagging>";
const RETENTION: &str = "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2130-01-01T00:00:00Z</RetainUntilDate></Retention>";
const CORS: &str = "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin>\
    </CORSRule></CORSConfiguration>";
const ENCRYPTION: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><ID>old</ID><Filter><Prefix>old/</Prefix></Filter>\
    <Status>Enabled</Status><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>";
pub(super) const NOTIFICATION: &str = "<NotificationConfiguration><QueueConfiguration>\
    <Queue>arn:strongroom:sqs::indexer:webhook</Queue><Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event>\
    <Event>s3:ObjectTagging:*</Event></QueueConfiguration></NotificationConfiguration>";
const OWNERSHIP: &str = "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerPreferred</ObjectOwnership></Rule></OwnershipControls>";
const VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const OBJECT_LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
const PUBLIC_ACCESS: &str = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>";
const ACCELERATION: &str =
    "<AccelerateConfiguration><Status>Suspended</Status></AccelerateConfiguration>";
const DEFAULT_CLASS: &str = "<DefaultStorageClassConfiguration><DefaultStorageClass>STANDARD</DefaultStorageClass>\
    </DefaultStorageClassConfiguration>";
const REPLICATION: &str = "<ReplicationConfiguration><Role>role</Role><Rule><Status>Enabled</Status>\
    <Destination><Bucket>arn:aws:s3:::other</Bucket></Destination></Rule></ReplicationConfiguration>";
const PAYMENT: &str =
    "<RequestPaymentConfiguration><Payer>BucketOwner</Payer></RequestPaymentConfiguration>";
