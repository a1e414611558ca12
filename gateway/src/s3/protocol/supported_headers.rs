//! Which `x-amz-*` headers and query parameters are accepted, and for which operations.
//!
//! [`request_guard`](super::request_guard) refuses all others.

/// From which size on S3 moves objects to other storage classes.
pub(crate) const SMALLEST_TRANSITION: (&str, &str) = (
    "x-amz-transition-default-minimum-object-size",
    "all_storage_classes_128K",
);

/// Accepted with any value: the operation applies them, or they describe only the request.
pub(super) const ALLOWED_HEADERS: [&str; 16] = [
    // S3 has only one version.
    "x-amz-api-version",
    "x-amz-checksum-algorithm",
    "x-amz-checksum-mode",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-decoded-content-length",
    "x-amz-expected-bucket-owner",
    "x-amz-optional-object-attributes",
    "x-amz-request-payer",
    "x-amz-sdk-checksum-algorithm",
    // It was checked with the access key.
    "x-amz-security-token",
    // An offer. The client expects an MD5 after the body only if the response announces one.
    "x-amz-te",
    "x-amz-trailer",
    "x-amz-user-agent",
    "x-amz-website-redirect-location",
    "x-amz-bucket-region",
];

/// Accepted for the operations that apply them.
pub(super) const HEADERS_BY_OPERATION: &[(&str, &[&str])] = &[
    (
        "x-amz-bypass-governance-retention",
        &["DeleteObject", "DeleteObjects", "PutObjectRetention"],
    ),
    (
        "x-amz-checksum-type",
        &["CreateMultipartUpload", "CompleteMultipartUpload"],
    ),
    ("x-amz-copy-source", &["CopyObject", "UploadPartCopy"]),
    (
        "x-amz-copy-source-if-match",
        &["CopyObject", "UploadPartCopy"],
    ),
    (
        "x-amz-copy-source-if-modified-since",
        &["CopyObject", "UploadPartCopy"],
    ),
    (
        "x-amz-copy-source-if-none-match",
        &["CopyObject", "UploadPartCopy"],
    ),
    (
        "x-amz-copy-source-if-unmodified-since",
        &["CopyObject", "UploadPartCopy"],
    ),
    ("x-amz-copy-source-range", &["UploadPartCopy"]),
    ("x-amz-if-match-last-modified-time", &["DeleteObject"]),
    ("x-amz-if-match-size", &["DeleteObject"]),
    ("x-amz-max-parts", &["GetObjectAttributes"]),
    ("x-amz-metadata-directive", &["CopyObject"]),
    ("x-amz-mp-object-size", &["CompleteMultipartUpload"]),
    ("x-amz-object-attributes", &["GetObjectAttributes"]),
    ("x-amz-part-number-marker", &["GetObjectAttributes"]),
    (
        "x-amz-source-expected-bucket-owner",
        &["CopyObject", "UploadPartCopy"],
    ),
    (
        "x-amz-tagging",
        &["PutObject", "CreateMultipartUpload", "CopyObject"],
    ),
    ("x-amz-tagging-directive", &["CopyObject"]),
    (
        "x-amz-storage-class",
        &["PutObject", "CreateMultipartUpload", "CopyObject"],
    ),
    (ENCRYPTION_HEADER, ENCRYPTING_OPERATIONS),
    (
        "x-amz-server-side-encryption-aws-kms-key-id",
        ENCRYPTING_OPERATIONS,
    ),
    (
        "x-amz-server-side-encryption-context",
        ENCRYPTING_OPERATIONS,
    ),
    (
        "x-amz-server-side-encryption-bucket-key-enabled",
        ENCRYPTING_OPERATIONS,
    ),
    (
        "x-amz-server-side-encryption-customer-algorithm",
        CUSTOMER_KEY_OPERATIONS,
    ),
    (
        "x-amz-server-side-encryption-customer-key",
        CUSTOMER_KEY_OPERATIONS,
    ),
    (
        "x-amz-server-side-encryption-customer-key-md5",
        CUSTOMER_KEY_OPERATIONS,
    ),
    (
        "x-amz-copy-source-server-side-encryption-customer-algorithm",
        &["CopyObject", "UploadPartCopy"],
    ),
    (
        "x-amz-copy-source-server-side-encryption-customer-key",
        &["CopyObject", "UploadPartCopy"],
    ),
    (
        "x-amz-copy-source-server-side-encryption-customer-key-md5",
        &["CopyObject", "UploadPartCopy"],
    ),
    ("x-amz-bucket-object-lock-enabled", &["CreateBucket"]),
    // S3 needs this token no longer.
    (
        "x-amz-bucket-object-lock-token",
        &["PutObjectLockConfiguration"],
    ),
    (
        "x-amz-object-lock-mode",
        &["PutObject", "CreateMultipartUpload", "CopyObject"],
    ),
    (
        "x-amz-object-lock-retain-until-date",
        &["PutObject", "CreateMultipartUpload", "CopyObject"],
    ),
    (
        "x-amz-object-lock-legal-hold",
        &["PutObject", "CreateMultipartUpload", "CopyObject"],
    ),
    // The owner of a bucket can always change its policy, so there is nothing to confirm.
    (
        "x-amz-confirm-remove-self-bucket-access",
        &["PutBucketPolicy"],
    ),
    ("x-amz-object-ownership", &["CreateBucket"]),
    // No test event is sent in either case.
    (
        "x-amz-skip-destination-validation",
        &["PutBucketNotificationConfiguration"],
    ),
];

/// Says how a new object is encrypted.
pub(super) const ENCRYPTION_HEADER: &str = "x-amz-server-side-encryption";

/// Operations that create an object or a part of one. Parts are encrypted like their upload, and ignore the headers.
const ENCRYPTING_OPERATIONS: &[&str] = &[
    "PutObject",
    "CopyObject",
    "CreateMultipartUpload",
    "UploadPart",
    "UploadPartCopy",
    "CompleteMultipartUpload",
];

/// Operations on an object that may need a customer's key.
const CUSTOMER_KEY_OPERATIONS: &[&str] = &[
    "PutObject",
    "CopyObject",
    "CreateMultipartUpload",
    "UploadPart",
    "UploadPartCopy",
    "CompleteMultipartUpload",
    "GetObject",
    "HeadObject",
    "GetObjectAttributes",
    "ListParts",
];

/// Operations of multipart uploads.
pub(super) const MULTIPART_OPERATIONS: &[&str] = &[
    "CreateMultipartUpload",
    "UploadPart",
    "UploadPartCopy",
    "CompleteMultipartUpload",
];

/// Ignored for these operations, as on S3, because a similar operation applies them. s3cmd and s3fs-fuse copy parts
/// with the headers of CopyObject; other clients tag each part like the upload.
pub(super) const IGNORED_HEADERS: [(&str, &[&str]); 4] = [
    ("x-amz-metadata-directive", MULTIPART_OPERATIONS),
    ("x-amz-storage-class", MULTIPART_OPERATIONS),
    ("x-amz-tagging", MULTIPART_OPERATIONS),
    ("x-amz-tagging-directive", MULTIPART_OPERATIONS),
];

/// Says whether a copy gets the annotations of its source.
pub(crate) const ANNOTATION_DIRECTIVE: &str = "x-amz-object-annotation-directive";

/// Says among which buckets the name of a new one is unique.
pub(crate) const BUCKET_NAMESPACE: &str = "x-amz-bucket-namespace";

/// Accepted with the values that ask for what always happens.
pub(super) const ALLOWED_VALUES: &[(&str, &str)] = &[
    // No object has annotations, so a copy has all those of its source, and none.
    (ANNOTATION_DIRECTIVE, "COPY"),
    (ANNOTATION_DIRECTIVE, "EXCLUDE"),
    ("x-amz-server-side-encryption", "AES256"),
    ("x-amz-storage-class", "STANDARD"),
    ("x-amz-checksum-type", "FULL_OBJECT"),
    ("x-amz-bucket-object-lock-enabled", "false"),
    (BUCKET_NAMESPACE, "global"),
    ("x-amz-object-lock-event-hold", "OFF"),
    // An upload has the metadata and the tags of its request. COPY would need a source.
    ("x-amz-metadata-directive", "REPLACE"),
    ("x-amz-tagging-directive", "REPLACE"),
    SMALLEST_TRANSITION,
    // It differs only for GLACIER and DEEP_ARCHIVE, which do not exist here.
    (SMALLEST_TRANSITION.0, "varies_by_storage_class"),
];

/// Operations that set an access control list.
pub(super) const ACL_OPERATIONS: [&str; 6] = [
    "CopyObject",
    "CreateBucket",
    "CreateMultipartUpload",
    "PutBucketAcl",
    "PutObject",
    "PutObjectAcl",
];

/// Accepted with any name that begins so: the operation reads these headers, and refuses unknown ones.
pub(super) const ALLOWED_PREFIXES: [&str; 2] = ["x-amz-meta-", "x-amz-checksum-"];

/// Query parameters of the signature of a presigned URL.
pub(super) const SIGNATURE_PARAMETERS: [&str; 8] = [
    "x-amz-algorithm",
    "x-amz-content-sha256",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-expires",
    "x-amz-security-token",
    "x-amz-signature",
    "x-amz-signedheaders",
];

/// Query parameters that only describe the SDK.
pub(super) const IGNORED_PARAMETERS: [&str; 2] =
    ["x-amz-sdk-checksum-algorithm", "x-amz-user-agent"];

/// Checksums of an empty body. When a client presigns an upload, there is no body yet, and an SDK may put the checksum
/// of nothing into the URL (the JavaScript SDK does since 3.729). It does not describe the later body, and S3 ignores
/// it. Any other checksum in a URL is verified.
pub(super) const EMPTY_BODY_CHECKSUMS: [(&str, &str); 5] = [
    ("x-amz-checksum-crc32", "AAAAAA=="),
    ("x-amz-checksum-crc32c", "AAAAAA=="),
    ("x-amz-checksum-crc64nvme", "AAAAAAAAAAA="),
    ("x-amz-checksum-sha1", "2jmj7l5rSw0yVb/vlWAYkK/YBwk="),
    (
        "x-amz-checksum-sha256",
        "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=",
    ),
];
