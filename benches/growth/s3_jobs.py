"""The operations of S3, and our own. Those between sites are in `transfer_jobs.py`."""

from __future__ import annotations

import json

import urllib3
from botocore.auth import S3SigV4PostAuth
from botocore.awsrequest import AWSRequest
from cluster import REGION, Cluster
from stock import ACCOUNT, DAILY, PLACEHOLDER, TRAIN, VERSIONING, policy

TAGS = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
PRIVATE = {"x-amz-acl": "private"}


def xml(path: str, content: str = "") -> str:
    """`xml("A/B", "c")` is `<A><B>c</B></A>`."""
    for name in reversed(path.split("/")):
        content = f"<{name}>{content}</{name}>"
    return content


def reads(c: Cluster, _: int) -> None:
    # The key has an object version for each data set version.
    key = DAILY[0]
    for case, bucket in (("", "corpus"), (": data set version", "corpus--v45")):
        c.s3(f"GetObject{case}", f"GET /{bucket}/{key}")
        c.s3(f"HeadObject{case}", f"HEAD /{bucket}/{key}")
        c.s3(f"GetObjectTagging{case}", f"GET /{bucket}/{key}?tagging")
        c.s3(f"GetObjectAcl{case}", f"GET /{bucket}/{key}?acl")
        wanted = {"x-amz-object-attributes": "ETag"}
        c.s3(f"GetObjectAttributes{case}", f"GET /{bucket}/{key}?attributes", headers=wanted)
        items = "\n".join(json.dumps({"key": key}) for key in DAILY)
        c.s3(f"BatchGetObjects{case}", f"POST /{bucket}?batch", items)
        c.s3(f"GetNearGateways{case}", f"POST /{bucket}?near", items)
        c.s3(f"HeadBucket{case}", f"HEAD /{bucket}")
        c.s3(f"ListObjects{case}", f"GET /{bucket}?max-keys=50")
        c.s3(f"ListObjectsV2{case}", f"GET /{bucket}?list-type=2&max-keys=50")
        c.s3(
            f"ListObjectsV2: folders{case.replace(':', ',')}",
            f"GET /{bucket}?list-type=2&delimiter=%2F",
        )
        c.s3(f"ListObjectVersions{case}", f"GET /{bucket}?versions&max-keys=50")
        c.s3(f"ListObjectDigests{case}", f"GET /{bucket}?digests")
    first = c.s3("", "GET /corpus?versions&prefix=daily%2F000").elements("VersionId")[-1]
    c.s3("GetObject: oldest object version", f"GET /corpus/{key}?versionId={first}")
    c.s3("GetObject: missing", "GET /corpus/missing", refused=True)
    c.s3("GetObjectTorrent", f"GET /corpus/{key}?torrent", refused=True)
    c.s3("ListObjectsV2: duplicates", "GET /scraped?list-type=2&max-keys=50&fetch-owner=true")
    c.s3("ListBuckets", "GET /?max-buckets=10")
    c.s3("ListBuckets: prefix", "GET /?prefix=plain")
    c.s3("ListBuckets: all", "GET /", each=True)
    c.s3("GetBucketAudit", "GET /plain?audit&key=object")


def writes(c: Cluster, turn: int) -> None:
    # Its newest version is deleted again, so that the jobs leave no further versions.
    key = f"/corpus/{DAILY[1]}"

    def undo(name: str = "") -> None:
        newest = c.s3("", f"GET /corpus?versions&max-keys=1&prefix={DAILY[1].replace('/', '%2F')}")
        c.s3(name, f"DELETE {key}?versionId={newest.element('VersionId')}")

    c.s3("PutObject", f"PUT {key}", "new")
    c.s3("PutObjectTagging", f"PUT {key}?tagging", TAGS)
    c.s3("DeleteObjectTagging", f"DELETE {key}?tagging")
    c.s3("PutObjectAcl", f"PUT {key}?acl", headers=PRIVATE)
    undo("DeleteObject: object version")
    c.s3("DeleteObject", f"DELETE {key}")
    undo("DeleteObject: delete marker")
    source = {"x-amz-copy-source": f"corpus--v45/{DAILY[0]}"}
    c.s3("CopyObject", f"PUT {key}", headers=source)
    undo()
    post(c, "corpus", DAILY[1])
    undo()

    upload = c.s3("CreateMultipartUpload", f"POST {key}?uploads").element("UploadId")
    c.s3("UploadPart", f"PUT {key}?uploadId={upload}&partNumber=1", "part")
    c.s3("UploadPartCopy", f"PUT {key}?uploadId={upload}&partNumber=2", headers=source)
    c.s3("ListMultipartUploads", "GET /corpus?uploads")
    etag = c.s3("ListParts", f"GET {key}?uploadId={upload}").element("ETag")
    part = xml("CompleteMultipartUpload/Part", xml("PartNumber", "1") + xml("ETag", etag))
    c.s3("CompleteMultipartUpload", f"POST {key}?uploadId={upload}", part)
    undo()
    upload = c.s3("", f"POST {key}?uploads").element("UploadId")
    c.s3("AbortMultipartUpload", f"DELETE {key}?uploadId={upload}")

    keys = [f"new/{turn}-{number}" for number in range(20)]
    c.s3("PutObject: duplicate", f"PUT /scraped/{keys[0]}", PLACEHOLDER)
    c.put("scraped", dict.fromkeys(keys, PLACEHOLDER), "BatchPutObjects")
    listed = "".join(xml("Object/Key", key) for key in keys)
    c.s3("DeleteObjects", "POST /scraped?delete", xml("Delete", listed))


def post(c: Cluster, bucket: str, key: str) -> None:
    """Uploads as a browser's form does."""
    signed = AWSRequest("POST", f"{c.endpoint}/{bucket}")
    fields = signed.context["s3-presign-post-fields"] = {"key": key}
    conditions = [{"bucket": bucket}, {"key": key}]
    terms = {"expiration": "2130-01-01T00:00:00Z", "conditions": conditions}
    signed.context["s3-presign-post-policy"] = terms
    S3SigV4PostAuth(c.key, "s3", REGION).add_auth(signed)
    body, kind = urllib3.encode_multipart_formdata({**fields, "file": ("file", b"new")})
    c.send("PostObject", AWSRequest("POST", signed.url, {"content-type": kind}, body))


def buckets(c: Cluster, turn: int) -> None:
    bucket, lock = f"/locked-{turn}", {"x-amz-bucket-object-lock-enabled": "true"}
    c.s3("CreateBucket", f"PUT {bucket}", headers=lock)
    enabled = xml("ObjectLockConfiguration/ObjectLockEnabled", "Enabled")
    c.s3("PutObjectLockConfiguration", f"PUT {bucket}?object-lock", enabled)
    c.s3("GetObjectLockConfiguration", f"GET {bucket}?object-lock")
    c.s3("", f"PUT {bucket}/key", "locked")
    until = xml("Mode", "GOVERNANCE") + xml("RetainUntilDate", "2130-01-01T00:00:00Z")
    c.s3("PutObjectRetention", f"PUT {bucket}/key?retention", xml("Retention", until))
    c.s3("GetObjectRetention", f"GET {bucket}/key?retention")
    c.s3("PutObjectLegalHold", f"PUT {bucket}/key?legal-hold", xml("LegalHold/Status", "OFF"))
    c.s3("GetObjectLegalHold", f"GET {bucket}/key?legal-hold")
    c.s3("", f"PUT /empty-{turn}")
    c.s3("DeleteBucket", f"DELETE /empty-{turn}")

    c.s3("PutBucketVersioning", "PUT /corpus?versioning", VERSIONING)
    c.s3("GetBucketVersioning", "GET /corpus?versioning")
    c.s3("PutBucketAcl", "PUT /corpus?acl", headers=PRIVATE)
    c.s3("GetBucketAcl", "GET /corpus?acl")
    c.s3("GetBucketLocation", "GET /corpus?location")
    c.s3("ReleaseBucket", "POST /corpus?release")


SHARE = policy(
    Action="s3:GetObject",
    Principal={"AWS": f"{ACCOUNT}:user/user-0001"},
    Resource="arn:aws:s3:::corpus--v1/*",
)
CORS = xml("CORSConfiguration/CORSRule", xml("AllowedMethod", "GET") + xml("AllowedOrigin", "*"))
ENCRYPTION = (
    "ServerSideEncryptionConfiguration/Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm"
)
EXPIRY = xml("Filter/Prefix", "old/") + xml("Status", "Enabled") + xml("Expiration/Days", "9")
OWNERSHIP = xml("OwnershipControls/Rule/ObjectOwnership", "BucketOwnerEnforced")
BLOCK = xml("PublicAccessBlockConfiguration/BlockPublicAcls", "true")
STORED = {
    "BucketCors": ("cors", CORS),
    "BucketEncryption": ("encryption", xml(ENCRYPTION, "AES256")),
    "BucketLifecycleConfiguration": ("lifecycle", xml("LifecycleConfiguration/Rule", EXPIRY)),
    "BucketOwnershipControls": ("ownershipControls", OWNERSHIP),
    "BucketPolicy": ("policy", SHARE),
    "BucketTagging": ("tagging", TAGS),
    "PublicAccessBlock": ("publicAccessBlock", BLOCK),
}
CLASS = "DefaultStorageClassConfiguration/DefaultStorageClass"
FIXED = {
    "Abac": ("abac", xml("AbacStatus/Status", "Disabled")),
    "AccelerateConfiguration": ("accelerate", xml("AccelerateConfiguration/Status", "Suspended")),
    "DefaultStorageClass": ("default-storage-class", xml(CLASS, "STANDARD")),
    "Logging": ("logging", xml("BucketLoggingStatus")),
    "NotificationConfiguration": ("notification", xml("NotificationConfiguration")),
    "RequestPayment": ("requestPayment", xml("RequestPaymentConfiguration/Payer", "BucketOwner")),
}
NEVER_SET = {
    "AnalyticsConfiguration": "analytics&id=a",
    "IntelligentTieringConfiguration": "intelligent-tiering&id=a",
    "InventoryConfiguration": "inventory&id=a",
    "MetricsConfiguration": "metrics&id=a",
    "Replication": "replication",
    "Website": "website",
}


def settings(c: Cluster, _: int) -> None:
    for name, (query, document) in STORED.items():
        c.s3(f"Put{name}", f"PUT /corpus?{query}", document)
        c.s3(f"Get{name}", f"GET /corpus?{query}")
        if query == "policy":
            c.s3("GetBucketPolicyStatus", "GET /corpus?policyStatus")
        c.s3(f"Delete{name.removesuffix('Configuration')}", f"DELETE /corpus?{query}")
    for name, (query, document) in FIXED.items():
        c.s3(f"PutBucket{name}", f"PUT /corpus?{query}", document)
        c.s3(f"GetBucket{name}", f"GET /corpus?{query}")
    for name, query in NEVER_SET.items():
        c.s3(f"PutBucket{name}", f"PUT /corpus?{query}", xml(name), refused=True)
        c.s3(f"GetBucket{name}", f"GET /corpus?{query}", refused=True)
        c.s3(f"DeleteBucket{name}", f"DELETE /corpus?{query}", refused="id=" in query)


def versions(c: Cluster, turn: int) -> None:
    new = f"/corpus?dataset=v{2000 + turn}"
    c.s3("PutDatasetVersion", f"PUT {new}")
    c.s3("DeleteDatasetVersion", f"DELETE {new}")
    c.s3("ListDatasetVersions", "GET /corpus?dataset", each=True)
    old = "/corpus?dataset=v45"
    c.s3("GetDatasetDescription", f"GET {old}&description")
    c.s3("GetDatasetLineage", f"GET {old}&lineage")
    copied = {"identity": f"{turn:032x}", "how": "copied"}
    c.s3("PutDatasetInput", "POST /corpus?dataset&input", json.dumps(copied))
    c.s3("GetDatasetManifest", f"GET {old}&manifest")
    c.s3("GetDatasetProof", f"GET {old}&proof")
    c.s3("CompareDatasetVersions", f"GET {old}&since=v44")
    c.s3("CompareDatasetVersions: in any order", f"GET {old}&since=v44&order=any")
    c.s3("GetDatasetStaging", f"GET {old}&stage")
    c.s3("StageDatasetVersion", f"POST {old}&stage")
    c.s3("UnstageDatasetVersion", f"POST {old}&unstage")
    c.s3("", f"PUT /copy-{turn}")
    c.s3("CopyDatasetVersion", f"POST {old}&fork=copy-{turn}")

    begin = {"Begin": {"Select": {"after_ms": 0, "with_related": False}}}
    c.s3("ListTakedownNames", "POST /corpus?takedown", json.dumps(begin))
    c.s3("ListErasedKeys", "POST /corpus?erased", json.dumps(TRAIN + DAILY))
    c.s3("ListWaitingShards", "POST /corpus?redact")
    c.s3("RedactObject", "POST /corpus/shards/0.tar?redact")


STORIES = [reads, writes, buckets, settings, versions]
