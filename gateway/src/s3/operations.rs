//! The table of all operations, ours and S3's. [`selection`] finds the row that answers a request.
//!
//! An operation that is added here needs a row in the table of `tests/it/gate/`, or that test fails.

mod selection;

use super::bucket::{
    audit_report, buckets, create, digests, known_settings, label, list, list_versions,
    object_lock, policy, takedown, versioning,
};
use super::call::{Call, Payload};
use super::copy::copy_source::COPY_SOURCE as COPY;
use super::copy::{copy_object, copy_part};
use super::multipart::{complete_upload, upload_part, uploads};
use super::object::{
    acl, delete, get_object, lock, object_attributes, put_object, redaction, tagging,
};
use super::protocol::response::Response;
use super::transfer;
use super::{batch, dataset};
use futures::future::BoxFuture;
use http::Method;
use s3s::S3Result;

/// Makes a list of rows: name, method, what is addressed, what selects it, and its function.
macro_rules! operations {
    ($($name:ident $method:ident $on:ident [$($selector:expr),*] $($function:ident)::+($($body:ident)?);)*) => {
        &[$(operations!(@row $name $method $on [$($selector),*] |call, _payload| $($function)::+(call $(, { let $body = _payload; $body })?))),*]
    };
    (@row $name:ident $method:ident $on:ident [$($selector:expr),*] |$call:ident, $payload:ident| $run:expr) => {
        Operation {
            name: stringify!($name),
            method: Method::$method,
            on: Addressed::$on,
            selectors: &[$($selector),*],
            run: |$call, $payload| Box::pin($run),
        }
    };
}

/// The same for settings of buckets: the setting, its parameter, and the names of GET, PUT and DELETE.
macro_rules! settings {
    ($($setting:ident: $parameter:literal $get:ident $put:ident $($delete:ident)?;)*) => {
        &[$(
            operations!(@row $get GET Bucket [$parameter] |call, _payload| known_settings::$setting.get(call)),
            operations!(@row $put PUT Bucket [$parameter] |call, payload| known_settings::$setting.put(call, payload)),
            $(operations!(@row $delete DELETE Bucket [$parameter] |call, _payload| known_settings::$setting.delete(call)),)?
        )*]
    };
}

static OPERATIONS: &[Operation] = operations! {
    BatchGetObjects             POST   Bucket  ["batch"]                        batch::get(body);
    BatchPutObjects             PUT    Bucket  ["batch"]                        batch::put(body);
    GetNearGateways             POST   Bucket  ["near"]                         batch::hints(body);
    ListObjectDigests           GET    Bucket  ["digests"]                      digests::list();
    ListTransfers               GET    Bucket  ["transfers"]                    transfer::list();
    ExportDatasetVersion        POST   Bucket  ["export"]                       transfer::export(body);
    PlanTransferPack            GET    Bucket  ["export", "plan"]               transfer::plan_pack();
    GetTransferPack             GET    Bucket  ["export"]                       transfer::get_pack();
    PutTransferReceipt          POST   Bucket  ["receipt"]                      transfer::confirm(body);
    ImportDatasetVersion        POST   Bucket  ["import"]                       transfer::import(body);
    PutTransferPack             POST   Bucket  ["pack"]                         transfer::put_pack(body);
    PromoteMirror               POST   Bucket  ["promote"]                      transfer::promote();
    DemoteBucket                POST   Bucket  ["demote"]                       transfer::demote();
    RecallMirrorState           POST   Bucket  ["recall"]                       transfer::recall();
    ExchangeSiteLetters         POST   Bucket  ["letters"]                      transfer::letters(body);
    ListTakedownNames           POST   Bucket  ["takedown"]                     takedown::preview(body);
    ListErasedKeys              POST   Bucket  ["erased"]                       transfer::erased_keys(body);
    GetDatasetProof             GET    Bucket  ["dataset", "proof"]             transfer::proof();
    ListWaitingShards           POST   Bucket  ["redact"]                       redaction::waiting();
    RedactObject                POST   Object  ["redact"]                       redaction::redact();
    PutDatasetVersion           PUT    Bucket  ["dataset"]                      dataset::name(body);
    CompareDatasetVersions      GET    Bucket  ["dataset", "since"]             dataset::compare();
    GetDatasetManifest          GET    Bucket  ["dataset", "manifest"]          dataset::manifest();
    GetDatasetDescription       GET    Bucket  ["dataset", "description"]       dataset::description();
    GetDatasetLineage           GET    Bucket  ["dataset", "lineage"]           dataset::lineage::get();
    PutDatasetInput             POST   Bucket  ["dataset", "input"]             dataset::inputs::note(body);
    GetDatasetStaging           GET    Bucket  ["dataset", "stage"]             dataset::staging::get();
    StageDatasetVersion         POST   Bucket  ["dataset", "stage"]             dataset::staging::stage();
    UnstageDatasetVersion       POST   Bucket  ["dataset", "unstage"]           dataset::staging::unstage();
    ListDatasetVersions         GET    Bucket  ["dataset"]                      dataset::list();
    CopyDatasetVersion          POST   Bucket  ["dataset"]                      dataset::fork();
    DeleteDatasetVersion        DELETE Bucket  ["dataset"]                      dataset::remove();
    PutBucketLabel              PUT    Bucket  ["label"]                        label::raise();
    GetBucketAudit              GET    Bucket  ["audit"]                        audit_report::get();
    ReleaseBucket               POST   Bucket  ["release"]                      buckets::release();

    GetObjectAttributes         GET    Object  ["attributes"]                   object_attributes::get();
    GetObjectAcl                GET    Object  ["acl"]                          acl::get_object();
    PutObjectAcl                PUT    Object  ["acl"]                          acl::put_object(body);
    GetObjectTagging            GET    Object  ["tagging"]                      tagging::get_object();
    PutObjectTagging            PUT    Object  ["tagging"]                      tagging::put_object(body);
    DeleteObjectTagging         DELETE Object  ["tagging"]                      tagging::delete_object();
    GetObjectRetention          GET    Object  ["retention"]                    lock::get_retention();
    PutObjectRetention          PUT    Object  ["retention"]                    lock::put_retention(body);
    GetObjectLegalHold          GET    Object  ["legal-hold"]                   lock::get_legal_hold();
    PutObjectLegalHold          PUT    Object  ["legal-hold"]                   lock::put_legal_hold(body);
    GetObjectTorrent            GET    Object  ["torrent"]                      acl::torrent();
    CompleteMultipartUpload     POST   Object  ["uploadId"]                     complete_upload::complete(body);
    CreateMultipartUpload       POST   Object  ["uploads"]                      uploads::create();
    UploadPartCopy              PUT    Object  ["uploadId", "partNumber", COPY] copy_part::copy();
    UploadPart                  PUT    Object  ["uploadId", "partNumber"]       upload_part::upload(body);
    ListParts                   GET    Object  ["uploadId"]                     upload_part::list();
    AbortMultipartUpload        DELETE Object  ["uploadId"]                     uploads::abort();
    CopyObject                  PUT    Object  [COPY]                           copy_object::copy();
    PutObject                   PUT    Object  []                               put_object::put(body);
    PostObject                  POST   Form    []                               put_object::put(body);
    GetObject                   GET    Object  []                               get_object::get();
    HeadObject                  HEAD   Object  []                               get_object::head();
    DeleteObject                DELETE Object  []                               delete::delete_object();

    DeleteObjects               POST   Bucket  ["delete"]                       delete::delete_objects(body);
    GetBucketAcl                GET    Bucket  ["acl"]                          acl::get_bucket();
    PutBucketAcl                PUT    Bucket  ["acl"]                          acl::put_bucket(body);
    GetBucketTagging            GET    Bucket  ["tagging"]                      tagging::get_bucket();
    PutBucketTagging            PUT    Bucket  ["tagging"]                      tagging::put_bucket(body);
    DeleteBucketTagging         DELETE Bucket  ["tagging"]                      tagging::delete_bucket();
    GetBucketVersioning         GET    Bucket  ["versioning"]                   versioning::get();
    PutBucketVersioning         PUT    Bucket  ["versioning"]                   versioning::put(body);
    GetObjectLockConfiguration  GET    Bucket  ["object-lock"]                  object_lock::get();
    PutObjectLockConfiguration  PUT    Bucket  ["object-lock"]                  object_lock::put(body);
    GetBucketPolicyStatus       GET    Bucket  ["policyStatus"]                 policy::status();
    GetBucketLocation           GET    Bucket  ["location"]                     buckets::location();
    ListMultipartUploads        GET    Bucket  ["uploads"]                      uploads::list();
    ListObjectVersions          GET    Bucket  ["versions"]                     list_versions::list();
    ListObjectsV2               GET    Bucket  ["list-type=2"]                  list::list_v2();
    ListObjects                 GET    Bucket  []                               list::list_v1();
    HeadBucket                  HEAD   Bucket  []                               buckets::head();
    CreateBucket                PUT    Bucket  []                               create::create(body);
    DeleteBucket                DELETE Bucket  []                               buckets::delete();
    ListBuckets                 GET    Service []                               buckets::list();
};

/// These come before the rows above.
static SETTINGS: &[Operation] = settings! {
    ABAC:                 "abac"                GetBucketAbac PutBucketAbac;
    ACCELERATE:           "accelerate"          GetBucketAccelerateConfiguration PutBucketAccelerateConfiguration;
    ANALYTICS:            "analytics"           GetBucketAnalyticsConfiguration PutBucketAnalyticsConfiguration DeleteBucketAnalyticsConfiguration;
    CORS:                 "cors"                GetBucketCors PutBucketCors DeleteBucketCors;
    DEFAULT_CLASS:        "default-storage-class" GetBucketDefaultStorageClass PutBucketDefaultStorageClass;
    ENCRYPTION:           "encryption"          GetBucketEncryption PutBucketEncryption DeleteBucketEncryption;
    INTELLIGENT_TIERING:  "intelligent-tiering" GetBucketIntelligentTieringConfiguration PutBucketIntelligentTieringConfiguration DeleteBucketIntelligentTieringConfiguration;
    INVENTORY:            "inventory"           GetBucketInventoryConfiguration PutBucketInventoryConfiguration DeleteBucketInventoryConfiguration;
    LIFECYCLE:            "lifecycle"           GetBucketLifecycleConfiguration PutBucketLifecycleConfiguration DeleteBucketLifecycle;
    LOGGING:              "logging"             GetBucketLogging PutBucketLogging;
    METRICS:              "metrics"             GetBucketMetricsConfiguration PutBucketMetricsConfiguration DeleteBucketMetricsConfiguration;
    NOTIFICATION:         "notification"        GetBucketNotificationConfiguration PutBucketNotificationConfiguration;
    OWNERSHIP_CONTROLS:   "ownershipControls"   GetBucketOwnershipControls PutBucketOwnershipControls DeleteBucketOwnershipControls;
    POLICY:               "policy"              GetBucketPolicy PutBucketPolicy DeleteBucketPolicy;
    PUBLIC_ACCESS_BLOCK:  "publicAccessBlock"   GetPublicAccessBlock PutPublicAccessBlock DeletePublicAccessBlock;
    REPLICATION:          "replication"         GetBucketReplication PutBucketReplication DeleteBucketReplication;
    REQUEST_PAYMENT:      "requestPayment"      GetBucketRequestPayment PutBucketRequestPayment;
    WEBSITE:              "website"             GetBucketWebsite PutBucketWebsite DeleteBucketWebsite;
};

/// A row of the table.
pub(super) struct Operation {
    /// As metrics and the audit call it.
    pub(super) name: &'static str,
    method: Method,
    on: Addressed,
    /// What a request must have: parameters, perhaps with a value, or the header [`COPY`].
    selectors: &'static [&'static str],
    pub(super) run: for<'c> fn(&'c Call, Payload) -> BoxFuture<'c, S3Result<Response>>,
}

/// What a request is addressed to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Addressed {
    Service,
    Bucket,
    Object,
    /// The object that a form names.
    Form,
}

/// The names of all operations, as metrics and the audit have them.
pub fn operation_names() -> impl Iterator<Item = &'static str> {
    rows().map(|operation| operation.name)
}

/// The first row that fits a request answers it.
fn rows() -> impl Iterator<Item = &'static Operation> {
    SETTINGS.iter().chain(OPERATIONS)
}

impl Operation {
    /// The parameters without a value that select it. Those with a value only choose the form of the answer.
    pub(super) fn parameters(&self) -> impl Iterator<Item = &'static str> {
        self.selectors
            .iter()
            .copied()
            .filter(|selector| *selector != COPY && !selector.contains('='))
    }
}
