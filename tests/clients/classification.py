"""What Strongroom makes of each header and query parameter in the model of S3.

`test_model.py` fails for one that is missing here, and for one that the gateway treats otherwise.
Operations are classified in `test_operations.py`.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Field:
    """The values of a header or parameter. `ANY` stands for those that the model does not list."""

    # They have their effect, or they describe only the request.
    applied: str = ""
    # They ask for what happens anyway, so they do not change the response.
    anyway: str = ""
    # They ask for something that does not exist here.
    refused: str = ""
    # The gateway refuses an `x-amz-*` header where it does not expect it. Anything else could be
    # ignored without notice, so the operations that apply it are listed.
    operations: str = ""


ANY = "*"
APPLIED = Field(applied=ANY)
REFUSED = Field(refused=ANY)
FLAG = Field(applied="true false")
CHECKSUMS = "CRC32 CRC32C CRC64NVME MD5 SHA1 SHA256 SHA512 XXHASH3 XXHASH64 XXHASH128"
NEW_OBJECTS = "CopyObject CreateMultipartUpload PutObject"
READS = "GetObject HeadObject"
LISTINGS = "ListMultipartUploads ListObjectVersions ListObjects ListObjectsV2"
SEVERAL = ("Analytics", "IntelligentTiering", "Inventory", "Metrics")


def each(names: str, field: Field, prefix: str = "") -> dict[str, Field]:
    return {prefix + name: field for name in names.split()}


def applied_by(operations: str) -> Field:
    return Field(applied=ANY, operations=operations)


def of_several(pattern: str) -> str:
    """The operations on the settings of which a bucket can have several."""
    return " ".join(pattern.format(setting) for setting in SEVERAL)


HEADERS = {
    **each("cache-control expires", applied_by(NEW_OBJECTS)),
    **each("disposition encoding language type", applied_by(NEW_OBJECTS), "content-"),
    "content-length": applied_by("PutObject UploadPart"),
    # Every body is compared with it.
    "content-md5": applied_by(ANY),
    "if-match": applied_by(f"{READS} CompleteMultipartUpload CopyObject DeleteObject PutObject"),
    "if-none-match": applied_by(f"{READS} CompleteMultipartUpload CopyObject PutObject"),
    **each("if-modified-since if-unmodified-since range", applied_by(READS)),
    "x-amz-acl": Field(
        applied="private public-read public-read-write authenticated-read bucket-owner-read "
        "bucket-owner-full-control",
        refused="aws-exec-read",
    ),
    "x-amz-bucket-namespace": Field(anyway="global", refused="account-regional"),
    "x-amz-bucket-object-lock-enabled": FLAG,
    "x-amz-bucket-object-lock-token": Field(anyway=ANY),
    "x-amz-bypass-governance-retention": FLAG,
    **each(CHECKSUMS.lower(), APPLIED, "x-amz-checksum-"),
    **each("x-amz-checksum-algorithm x-amz-sdk-checksum-algorithm", Field(applied=CHECKSUMS)),
    "x-amz-checksum-mode": Field(applied="ENABLED"),
    "x-amz-checksum-type": Field(applied="COMPOSITE FULL_OBJECT"),
    "x-amz-confirm-remove-self-bucket-access": Field(anyway="true false"),
    **each("x-amz-copy-source x-amz-copy-source-range", APPLIED),
    **each("match none-match modified-since unmodified-since", APPLIED, "x-amz-copy-source-if-"),
    **each("algorithm key key-md5", APPLIED, "x-amz-copy-source-server-side-encryption-customer-"),
    **each("x-amz-expected-bucket-owner x-amz-source-expected-bucket-owner", APPLIED),
    **each("full-control read read-acp write write-acp", APPLIED, "x-amz-grant-"),
    "x-amz-if-match-initiated-time": REFUSED,
    **each("last-modified-time size", APPLIED, "x-amz-if-match-"),
    **each("max-parts meta- mp-object-size part-number-marker tagging", APPLIED, "x-amz-"),
    **each("x-amz-metadata-directive x-amz-tagging-directive", Field(applied="COPY REPLACE")),
    "x-amz-mfa": REFUSED,
    "x-amz-object-annotation-directive": Field(anyway="COPY EXCLUDE"),
    "x-amz-object-attributes": Field(applied="Checksum ETag ObjectParts ObjectSize StorageClass"),
    "x-amz-object-lock-event-hold": Field(anyway="OFF", refused="ON"),
    **each("days years", REFUSED, "x-amz-object-lock-event-hold-duration-"),
    "x-amz-object-lock-legal-hold": Field(applied="ON OFF"),
    "x-amz-object-lock-mode": Field(applied="COMPLIANCE GOVERNANCE"),
    "x-amz-object-lock-retain-until-date": APPLIED,
    "x-amz-object-ownership": Field(
        applied="BucketOwnerEnforced BucketOwnerPreferred ObjectWriter"
    ),
    "x-amz-optional-object-attributes": Field(anyway="RestoreStatus"),
    "x-amz-request-payer": Field(anyway="requester"),
    "x-amz-server-side-encryption": Field(
        applied="AES256 aws:kms", refused="aws:backup aws:fsx aws:kms:dsse"
    ),
    **each("aws-kms-key-id context", APPLIED, "x-amz-server-side-encryption-"),
    "x-amz-server-side-encryption-bucket-key-enabled": FLAG,
    **each("algorithm key key-md5", APPLIED, "x-amz-server-side-encryption-customer-"),
    "x-amz-skip-destination-validation": Field(anyway="true false"),
    "x-amz-storage-class": Field(
        applied="EXPRESS_ONEZONE GLACIER_IR ONEZONE_IA STANDARD STANDARD_IA",
        refused="AWS_BACKUP_LOW_COST_WARM AWS_BACKUP_WARM DEEP_ARCHIVE FSX_ONTAP FSX_OPENZFS "
        "GLACIER INTELLIGENT_TIERING OUTPOSTS REDUCED_REDUNDANCY SNOW",
    ),
    "x-amz-transition-default-minimum-object-size": Field(
        anyway="all_storage_classes_128K varies_by_storage_class"
    ),
    "x-amz-website-redirect-location": APPLIED,
    "x-amz-write-offset-bytes": REFUSED,
}

PARAMETERS = {
    **each("bucket-region max-buckets", applied_by("ListBuckets")),
    "continuation-token": applied_by(
        f"ListBuckets ListObjectsV2 {of_several('ListBucket{}Configurations')}"
    ),
    "delimiter": applied_by(LISTINGS),
    "encoding-type": Field(applied="url", operations=LISTINGS),
    "fetch-owner": Field(applied="true false", operations="ListObjectsV2"),
    "id": applied_by(of_several("GetBucket{0}Configuration DeleteBucket{0}Configuration")),
    "key-marker": applied_by("ListMultipartUploads ListObjectVersions"),
    "marker": applied_by("ListObjects"),
    "max-keys": applied_by("ListObjectVersions ListObjects ListObjectsV2"),
    **each("max-parts part-number-marker", applied_by("ListParts")),
    **each("max-uploads upload-id-marker", applied_by("ListMultipartUploads")),
    "partNumber": applied_by(f"{READS} UploadPart UploadPartCopy"),
    "prefix": applied_by(f"{LISTINGS} ListBuckets"),
    **each("cache-control expires", applied_by(READS), "response-"),
    **each("disposition encoding language type", applied_by(READS), "response-content-"),
    "start-after": applied_by("ListObjectsV2"),
    "uploadId": applied_by(
        "AbortMultipartUpload CompleteMultipartUpload ListParts UploadPart UploadPartCopy"
    ),
    "version-id-marker": applied_by("ListObjectVersions"),
    "versionId": applied_by(
        f"{READS} DeleteObject DeleteObjectTagging GetObjectAcl GetObjectAttributes "
        "GetObjectLegalHold GetObjectRetention GetObjectTagging PutObjectAcl PutObjectLegalHold "
        "PutObjectRetention PutObjectTagging"
    ),
}

# Elements of documents that ask for something that does not exist here. The gateway's schema,
# gateway/src/xml/schema.rs, must know all others.
REFUSED_ELEMENTS = {"DefaultEventHold", "EventHoldDuration", "InvocationRole"}
