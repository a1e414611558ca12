//! Settings of buckets: each is a document that is stored, read and removed as a whole.
//!
//! ```text
//! PUT     the document is checked and stored (through the document route, which checks its checksums)
//! GET     the stored document, or S3's answer for a bucket without this setting
//! DELETE  removes it; where S3 then answers otherwise than for a new bucket, a mark remains
//! ```
//!
//! Some settings of S3 cannot be made here. Reading them is answered all the same: tools read them before they do
//! anything else, and misunderstand a refusal. `mc` calls a bucket public if it cannot read the policy, and Terraform
//! stops. Requests that change such a setting are refused.

use crate::auth::action::{Action, PUT_BUCKET_POLICY};
use crate::query::has_parameter;
use crate::s3::bucket::{
    DELETED_SETTING, fixed_settings, lifecycle, notification, ownership, policy,
};
use crate::s3::encryption::bucket_default;
use crate::s3::error::{ToS3, custom_error};
use crate::s3::request::document::{Document, write_document, xml_response};
use crate::s3::request::request_guard::check_routed;
use crate::s3::request::virtual_host::{Domains, parse_target};
use crate::s3::{Adapter, cors, expected_bucket_owner};
use client::BucketError;
use http::{Extensions, HeaderMap, HeaderValue, Method, StatusCode, Uri};
use s3s::dto::PublicAccessBlockConfiguration;
use s3s::path::S3Path;
use s3s::route::S3Route;
use s3s::{Body, S3ErrorCode, S3Request, S3Response, S3Result};
use types::wire::metadata::{Bucket, BucketSetting, MetadataError};

/// S3's answer for a setting that does not exist.
#[derive(Clone, Copy)]
enum UnsetAnswer {
    /// A document with this root element and this content.
    Document(&'static str, &'static str),
    /// Status 404 with this code and message.
    Missing(&'static str, &'static str),
    /// A bucket can have several of them. A request with `id` gets status 404, others get an empty list with this root
    /// element.
    Several(&'static str),
}

/// A setting.
pub(super) struct Setting {
    /// The query parameter that names it.
    parameter: &'static str,
    /// The actions that read and that change it.
    actions: [&'static str; 2],
    /// S3's name of the operation that reads it.
    get: &'static str,
    unset: UnsetAnswer,
    /// S3's name of the operation that removes it, if S3 answers it for a bucket without the setting.
    delete: Option<&'static str>,
    /// S3's answer after a client has deleted it, if a new bucket has the setting. Terraform waits for this answer.
    deleted: Option<UnsetAnswer>,
    /// S3's name of the operation that makes it, and what becomes of its document. `None`: no request makes it.
    put: Option<(&'static str, PutDocument)>,
}

/// What becomes of the document that makes a setting.
#[derive(Clone, Copy)]
enum PutDocument {
    /// It is stored. The function checks it, and returns it in the form that is stored and read. An empty one removes
    /// the setting.
    Stored(BucketSetting, fn(&Document) -> S3Result<String>),
    /// The setting has one state here. The function accepts a document that asks for this state.
    Fixed(fn(&Document) -> S3Result<()>),
}

impl Setting {
    const fn stored(
        mut self,
        kind: BucketSetting,
        put: &'static str,
        check: fn(&Document) -> S3Result<String>,
    ) -> Self {
        self.put = Some((put, PutDocument::Stored(kind, check)));
        self
    }

    const fn fixed(mut self, put: &'static str, check: fn(&Document) -> S3Result<()>) -> Self {
        self.put = Some((put, PutDocument::Fixed(check)));
        self
    }

    const fn deleted(mut self, code: &'static str, message: &'static str) -> Self {
        self.deleted = Some(UnsetAnswer::Missing(code, message));
        self
    }

    /// The setting of a bucket that a PUT with this URI makes.
    pub(super) fn made_by(uri: &Uri) -> Option<&'static Self> {
        let mut settings = BUCKET_SETTINGS
            .iter()
            .filter(|setting| setting.put.is_some());
        settings.find(|setting| has_parameter(uri, setting.parameter))
    }

    /// S3's name of the operation that makes it.
    pub(super) fn put_name(&self) -> &'static str {
        self.put.map_or("none", |(name, _)| name)
    }

    /// As what it is stored, if it is.
    fn stored_kind(&self) -> Option<BucketSetting> {
        match self.put {
            Some((_, PutDocument::Stored(kind, _))) => Some(kind),
            _ => None,
        }
    }

    /// The action that makes it.
    pub(super) fn put_action(&self) -> Action {
        match self.parameter {
            "policy" => PUT_BUCKET_POLICY,
            _ => Action::write(self.actions[1]),
        }
    }

    /// The status of the answer when it was made.
    pub(super) fn put_status(&self) -> StatusCode {
        match self.parameter {
            "policy" => StatusCode::NO_CONTENT,
            _ => StatusCode::OK,
        }
    }

    /// Headers of the answer when it was made or read.
    pub(super) fn insert_headers(&self, headers: &mut HeaderMap) {
        // Terraform waits until it reads the value that it has sent, which is S3's default.
        if self.parameter == "lifecycle" {
            let (name, value) = lifecycle::SMALLEST_TRANSITION;
            headers.insert(name, HeaderValue::from_static(value));
        }
    }

    /// Makes it.
    ///
    /// # Errors
    /// The document is not one of this setting, or it cannot be stored.
    pub(super) async fn put(&self, adapter: &Adapter, document: &Document) -> S3Result<()> {
        let (kind, checked) = match self.put {
            Some((_, PutDocument::Stored(kind, check))) => (kind, check(document)?),
            Some((_, PutDocument::Fixed(check))) => return check(document),
            None => return Err(S3ErrorCode::NotImplemented.into()),
        };
        if checked.is_empty() {
            return self.delete(adapter, &document.bucket).await;
        }
        match kind {
            BucketSetting::Notification => adapter.notifications.check_targets(&checked)?,
            BucketSetting::Policy => {
                policy::check_level(adapter, &document.bucket, &checked).await?;
                policy::check_public(adapter, &document.bucket, &checked).await?;
            }
            BucketSetting::Ownership => {
                ownership::check_acl(adapter, &document.bucket, &checked).await?;
            }
            _ => {}
        }
        let set = adapter
            .client
            .set_bucket_setting(&document.bucket, kind, Some(checked));
        set.await.map_err(ToS3::to_s3)
    }

    async fn get(&self, adapter: &Adapter, bucket: &Bucket) -> S3Result<Option<String>> {
        let Some(kind) = self.stored_kind() else {
            return Ok(None);
        };
        let document = adapter.client.bucket_setting(bucket, kind).await;
        let document = document.map_err(ToS3::to_s3)?;
        match kind {
            BucketSetting::Lifecycle => document.as_deref().map(lifecycle::document).transpose(),
            _ => Ok(document),
        }
    }

    async fn delete(&self, adapter: &Adapter, bucket: &Bucket) -> S3Result<()> {
        let Some(kind) = self.stored_kind() else {
            return Ok(());
        };
        let left = self.deleted.map(|_| DELETED_SETTING.to_owned());
        let is_set = bucket.setting(kind).is_some();
        if left.is_none() && !is_set {
            return Ok(());
        }
        let set = adapter.client.set_bucket_setting(bucket, kind, left);
        match set.await {
            // Below the feature level of settings, there is none to delete.
            Err(BucketError::Refused(
                MetadataError::LevelTooLow(_) | MetadataError::NoSuchCall,
            )) if !is_set => Ok(()),
            set => set.map_err(ToS3::to_s3),
        }
    }
}

const fn setting(
    parameter: &'static str,
    actions: [&'static str; 2],
    get: &'static str,
    unset: UnsetAnswer,
    delete: Option<&'static str>,
) -> Setting {
    Setting {
        parameter,
        actions,
        get,
        unset,
        delete,
        deleted: None,
        put: None,
    }
}

const BUCKET_SETTINGS: [Setting; 18] = [
    setting(
        "abac",
        ["s3:GetBucketAbac", "s3:PutBucketAbac"],
        "GetBucketAbac",
        UnsetAnswer::Document("AbacStatus", "<Status>Disabled</Status>"),
        None,
    )
    .fixed("PutBucketAbac", fixed_settings::check_abac),
    setting(
        "accelerate",
        [
            "s3:GetAccelerateConfiguration",
            "s3:PutAccelerateConfiguration",
        ],
        "GetBucketAccelerateConfiguration",
        UnsetAnswer::Document("AccelerateConfiguration", ""),
        None,
    )
    .fixed("PutBucketAccelerateConfiguration", fixed_settings::check_acceleration),
    setting(
        "analytics",
        [
            "s3:GetAnalyticsConfiguration",
            "s3:PutAnalyticsConfiguration",
        ],
        "GetBucketAnalyticsConfiguration",
        UnsetAnswer::Several("ListBucketAnalyticsConfigurationResult"),
        Some("DeleteBucketAnalyticsConfiguration"),
    )
    .fixed("PutBucketAnalyticsConfiguration", fixed_settings::refuse_analytics),
    setting(
        "cors",
        ["s3:GetBucketCORS", "s3:PutBucketCORS"],
        "GetBucketCors",
        UnsetAnswer::Missing(
            "NoSuchCORSConfiguration",
            "The CORS configuration does not exist",
        ),
        Some("DeleteBucketCors"),
    )
    .stored(BucketSetting::Cors, "PutBucketCors", cors::check),
    // Every object is encrypted by AES-256, whatever a bucket's setting says. S3 has the same default.
    setting(
        "encryption",
        [
            "s3:GetEncryptionConfiguration",
            "s3:PutEncryptionConfiguration",
        ],
        "GetBucketEncryption",
        UnsetAnswer::Document(
            "ServerSideEncryptionConfiguration",
            "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>\
             </ApplyServerSideEncryptionByDefault><BucketKeyEnabled>false</BucketKeyEnabled></Rule>",
        ),
        Some("DeleteBucketEncryption"),
    )
    .stored(
        BucketSetting::Encryption,
        "PutBucketEncryption",
        bucket_default::check,
    ),
    setting(
        "intelligent-tiering",
        [
            "s3:GetIntelligentTieringConfiguration",
            "s3:PutIntelligentTieringConfiguration",
        ],
        "GetBucketIntelligentTieringConfiguration",
        UnsetAnswer::Several("ListBucketIntelligentTieringConfigurationsOutput"),
        Some("DeleteBucketIntelligentTieringConfiguration"),
    )
    .fixed("PutBucketIntelligentTieringConfiguration", fixed_settings::refuse_tiering),
    setting(
        "inventory",
        [
            "s3:GetInventoryConfiguration",
            "s3:PutInventoryConfiguration",
        ],
        "GetBucketInventoryConfiguration",
        UnsetAnswer::Several("ListInventoryConfigurationsResult"),
        Some("DeleteBucketInventoryConfiguration"),
    )
    .fixed("PutBucketInventoryConfiguration", fixed_settings::refuse_inventory),
    setting(
        "lifecycle",
        [
            "s3:GetLifecycleConfiguration",
            "s3:PutLifecycleConfiguration",
        ],
        "GetBucketLifecycleConfiguration",
        UnsetAnswer::Missing(
            "NoSuchLifecycleConfiguration",
            "The lifecycle configuration does not exist",
        ),
        Some("DeleteBucketLifecycle"),
    )
    .stored(
        BucketSetting::Lifecycle,
        "PutBucketLifecycleConfiguration",
        lifecycle::stored,
    ),
    setting(
        "logging",
        ["s3:GetBucketLogging", "s3:PutBucketLogging"],
        "GetBucketLogging",
        UnsetAnswer::Document("BucketLoggingStatus", ""),
        None,
    )
    .fixed("PutBucketLogging", fixed_settings::check_logging),
    setting(
        "metrics",
        ["s3:GetMetricsConfiguration", "s3:PutMetricsConfiguration"],
        "GetBucketMetricsConfiguration",
        UnsetAnswer::Several("ListMetricsConfigurationsResult"),
        Some("DeleteBucketMetricsConfiguration"),
    )
    .fixed("PutBucketMetricsConfiguration", fixed_settings::refuse_metrics),
    setting(
        "notification",
        ["s3:GetBucketNotification", "s3:PutBucketNotification"],
        "GetBucketNotificationConfiguration",
        UnsetAnswer::Document("NotificationConfiguration", ""),
        None,
    )
    .stored(
        BucketSetting::Notification,
        "PutBucketNotificationConfiguration",
        notification::check,
    ),
    // What holds in a new bucket.
    setting(
        "ownershipControls",
        [
            "s3:GetBucketOwnershipControls",
            "s3:PutBucketOwnershipControls",
        ],
        "GetBucketOwnershipControls",
        UnsetAnswer::Document(
            "OwnershipControls",
            "<Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule>",
        ),
        Some("DeleteBucketOwnershipControls"),
    )
    .stored(
        BucketSetting::Ownership,
        "PutBucketOwnershipControls",
        ownership::check,
    )
    .deleted(
        "OwnershipControlsNotFoundError",
        "The bucket ownership controls were not found",
    ),
    setting(
        "policy",
        ["s3:GetBucketPolicy", "s3:DeleteBucketPolicy"],
        "GetBucketPolicy",
        UnsetAnswer::Missing("NoSuchBucketPolicy", "The bucket policy does not exist"),
        Some("DeleteBucketPolicy"),
    )
    .stored(BucketSetting::Policy, "PutBucketPolicy", policy::check),
    setting(
        "policyStatus",
        ["s3:GetBucketPolicyStatus", "s3:PutBucketPolicy"],
        "GetBucketPolicyStatus",
        UnsetAnswer::Missing("NoSuchBucketPolicy", "The bucket policy does not exist"),
        None,
    ),
    // The answer if the operator does not allow public buckets. A new bucket on S3 has the same.
    setting(
        "publicAccessBlock",
        [
            "s3:GetBucketPublicAccessBlock",
            "s3:PutBucketPublicAccessBlock",
        ],
        "GetPublicAccessBlock",
        UnsetAnswer::Document(
            "PublicAccessBlockConfiguration",
            "<BlockPublicAcls>true</BlockPublicAcls><IgnorePublicAcls>true</IgnorePublicAcls>\
             <BlockPublicPolicy>true</BlockPublicPolicy><RestrictPublicBuckets>true</RestrictPublicBuckets>",
        ),
        Some("DeletePublicAccessBlock"),
    )
    .stored(
        BucketSetting::PublicAccessBlock,
        "PutPublicAccessBlock",
        Document::reserialized::<PublicAccessBlockConfiguration>,
    )
    .deleted(
        "NoSuchPublicAccessBlockConfiguration",
        "The public access block configuration was not found",
    ),
    setting(
        "replication",
        [
            "s3:GetReplicationConfiguration",
            "s3:PutReplicationConfiguration",
        ],
        "GetBucketReplication",
        UnsetAnswer::Missing(
            "ReplicationConfigurationNotFoundError",
            "The replication configuration was not found",
        ),
        Some("DeleteBucketReplication"),
    )
    .fixed("PutBucketReplication", fixed_settings::refuse_replication),
    setting(
        "requestPayment",
        ["s3:GetBucketRequestPayment", "s3:PutBucketRequestPayment"],
        "GetBucketRequestPayment",
        UnsetAnswer::Document("RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"),
        None,
    )
    .fixed("PutBucketRequestPayment", fixed_settings::check_request_payment),
    setting(
        "website",
        ["s3:GetBucketWebsite", "s3:DeleteBucketWebsite"],
        "GetBucketWebsite",
        UnsetAnswer::Missing(
            "NoSuchWebsiteConfiguration",
            "The specified bucket does not have a website configuration",
        ),
        Some("DeleteBucketWebsite"),
    )
    .fixed("PutBucketWebsite", fixed_settings::refuse_website),
];

/// The route for requests that read or remove a setting.
pub(crate) struct SettingsRoute {
    adapter: Adapter,
    domains: Domains,
}

impl SettingsRoute {
    pub(crate) fn new(adapter: Adapter, domains: Domains) -> Self {
        Self { adapter, domains }
    }

    /// The setting that a request reads or removes, and its bucket.
    fn find_setting(
        &self,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
    ) -> Option<(&'static Setting, String)> {
        let reads = *method == Method::GET;
        if !reads && *method != Method::DELETE {
            return None;
        }
        uri.query()?;
        let named = |setting: &&Setting| {
            has_parameter(uri, setting.parameter) && (reads || setting.delete.is_some())
        };
        let setting = BUCKET_SETTINGS.iter().find(named)?;
        match parse_target(&self.domains, headers, uri).ok()? {
            S3Path::Bucket { bucket } => Some((setting, bucket.into())),
            S3Path::Object { .. } | S3Path::Root => None,
        }
    }
}

#[async_trait::async_trait]
impl S3Route for SettingsRoute {
    fn is_match(
        &self,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
        _: &mut Extensions,
    ) -> bool {
        self.find_setting(method, uri, headers).is_some()
    }

    async fn check_access(&self, request: &mut S3Request<Body>) -> S3Result<()> {
        let found = self.find_setting(&request.method, &request.uri, &request.headers);
        let name = found.and_then(|(setting, _)| match request.method {
            Method::GET => Some(setting.get),
            _ => setting.delete,
        });
        check_routed(name.unwrap_or("none"), request)
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let found = self.find_setting(&request.method, &request.uri, &request.headers);
        let (setting, bucket) = found.ok_or(S3ErrorCode::NotImplemented)?;
        let removes = request.method != Method::GET;
        let [reads, changes] = setting.actions;
        let action = match removes {
            false => Action::read(reads),
            true => Action::write(changes),
        };
        let owner = expected_bucket_owner(&request.headers);
        let bucket = self
            .adapter
            .bucket(&request.extensions, action.on_bucket(), bucket, owner)
            .await?;
        if removes {
            if let UnsetAnswer::Several(_) = setting.unset {
                return setting.unset.answer(true);
            }
            setting.delete(&self.adapter, &bucket).await?;
            let status = StatusCode::NO_CONTENT;
            return Ok(S3Response::with_status(Body::empty(), status));
        }
        let document = setting.get(&self.adapter, &bucket).await?;
        let is_deleted = match &document {
            Some(document) => document == DELETED_SETTING,
            // Where buckets may be public, a new one has no block.
            None => setting.parameter == "publicAccessBlock" && self.adapter.sharing.public_buckets,
        };
        if let Some(answer) = setting.deleted.filter(|_| is_deleted) {
            return answer.answer(false);
        }
        match (setting.parameter, document) {
            ("policyStatus", _) => policy::status(&self.adapter, &bucket).await,
            ("policy", Some(document)) => Ok(policy::response(document)),
            (_, Some(document)) => {
                let mut response = xml_response(document);
                setting.insert_headers(&mut response.headers);
                Ok(response)
            }
            (_, None) => setting.unset.answer(has_parameter(&request.uri, "id")),
        }
    }
}

impl UnsetAnswer {
    /// `has_id`: whether the request names one of several.
    fn answer(self, has_id: bool) -> S3Result<S3Response<Body>> {
        match self {
            Self::Document(root, content) => Ok(document(root, content)),
            Self::Several(list) if !has_id => {
                Ok(document(list, "<IsTruncated>false</IsTruncated>"))
            }
            Self::Several(_) => Err(custom_error(
                StatusCode::NOT_FOUND,
                "NoSuchConfiguration",
                "The specified configuration does not exist.",
            )),
            Self::Missing(code, message) => Err(custom_error(StatusCode::NOT_FOUND, code, message)),
        }
    }
}

fn document(root: &str, content: &str) -> S3Response<Body> {
    xml_response(write_document(root, content))
}
