"""S3, operation by operation, as the newest botocore's model of it lists them.

What Strongroom has is probed by a function below, which looks at what came of it. What it does not have is
called all the same, with the least that the model requires, and must be refused as not implemented: nothing
is silently accepted. An operation that is in none of the lists fails here. Settings that cannot be made are
answered, when they are read or removed, as S3 answers for a bucket that has none.
"""

import datetime
import json

import boto3
import pytest
from botocore.exceptions import ClientError
from conftest import SCHEMES, make_client
from test_clients import MIB, body_of, keys_of, upload_parts

OPERATIONS = boto3.client("s3", region_name="us-east-1").meta.service_model.operation_names
BODY = b"0123456789"
PART = bytes(5 * MIB)
FUTURE = datetime.datetime(2130, 1, 1, tzinfo=datetime.timezone.utc)
PROBES = {}
# Settings that no bucket has: the code with which S3 answers; none where it says what holds without them.
UNSET = {
    "DeleteBucketAnalyticsConfiguration": "NoSuchConfiguration",
    "DeleteBucketIntelligentTieringConfiguration": "NoSuchConfiguration",
    "DeleteBucketInventoryConfiguration": "NoSuchConfiguration",
    "DeleteBucketMetricsConfiguration": "NoSuchConfiguration",
    "DeleteBucketReplication": None,
    "DeleteBucketWebsite": None,
    "GetBucketAbac": None,
    "GetBucketAccelerateConfiguration": None,
    "GetBucketAnalyticsConfiguration": "NoSuchConfiguration",
    "GetBucketDefaultStorageClass": None,
    "GetBucketIntelligentTieringConfiguration": "NoSuchConfiguration",
    "GetBucketInventoryConfiguration": "NoSuchConfiguration",
    "GetBucketLogging": None,
    "GetBucketMetricsConfiguration": "NoSuchConfiguration",
    "GetBucketNotification": None,
    "GetBucketNotificationConfiguration": None,
    "GetBucketReplication": "ReplicationConfigurationNotFoundError",
    "GetBucketRequestPayment": None,
    "GetBucketWebsite": "NoSuchWebsiteConfiguration",
    "ListBucketAnalyticsConfigurations": None,
    "ListBucketIntelligentTieringConfigurations": None,
    "ListBucketInventoryConfigurations": None,
    "ListBucketMetricsConfigurations": None,
}
REFUSED = """
    CreateBucketMetadataConfiguration CreateBucketMetadataTableConfiguration CreateSession
    DeleteBucketMetadataConfiguration DeleteBucketMetadataTableConfiguration DeleteObjectAnnotation
    GetBucketMetadataConfiguration GetBucketMetadataTableConfiguration GetObjectAnnotation GetObjectTorrent
    GetPart ListDirectoryBuckets ListObjectAnnotations PutBucketAnalyticsConfiguration
    PutBucketIntelligentTieringConfiguration PutBucketInventoryConfiguration PutBucketMetricsConfiguration
    PutBucketReplication PutBucketWebsite PutObjectAnnotation RenameObject RestoreObject SelectObjectContent
    UpdateBucketMetadataAnnotationTableConfiguration UpdateBucketMetadataInventoryTableConfiguration
    UpdateBucketMetadataJournalTableConfiguration UpdateObjectEncryption WriteGetObjectResponse
""".split()


def probe(function):
    """Named as the operation in snake case: `put_object` probes PutObject."""
    PROBES[function.__name__.replace("_", "")] = function
    return function


@pytest.mark.parametrize("scheme", SCHEMES)
@pytest.mark.parametrize("operation", OPERATIONS)
def test_operation(operation, scheme, bucket, record_operation):
    """It does what it is for, or says that it does not."""
    s3 = make_client(scheme, inject_host_prefix=False)
    known = PROBES.get(operation.lower())
    if known:
        s3.put_object(Bucket=bucket, Key="k", Body=BODY)
        known(s3, bucket)
        record_operation(operation, scheme, "works")
        return
    method = next(name for name, own in s3.meta.method_to_api_mapping.items() if own == operation)
    shape = s3.meta.service_model.operation_model(operation).input_shape
    if operation in UNSET:
        assert answered(getattr(s3, method), least(shape, bucket)) == UNSET[operation]
        record_operation(operation, scheme, "unset")
        return
    assert operation in REFUSED, "it is not classified"
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    with pytest.raises(ClientError) as refused:
        getattr(s3, method)(**least(shape, bucket))
    assert body_of(s3, bucket, "k") == BODY
    code = refused.value.response["Error"]["Code"] or "501"
    # The one that is not addressed to a bucket falls on one that cannot be; no object has a torrent.
    elsewhere = ("WriteGetObjectResponse", "GetObjectTorrent")
    assert code in ("NotImplemented", "501") or operation in elsewhere, refused.value
    record_operation(operation, scheme, code)


def answered(call, arguments):
    """The error code of a call; none: it succeeds."""
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def least(shape, bucket, name=""):
    """The least value of a shape that the model accepts."""
    if shape is None:
        return {}
    if name in ("Bucket", "Key"):
        return {"Bucket": bucket, "Key": "k"}[name]
    if shape.type_name == "structure":
        members = [*shape.required_members, shape.serialization.get("payload")]
        if getattr(shape, "is_tagged_union", False):
            members = list(shape.members)[:1]
        return {
            member: least(shape.members[member], bucket, member) for member in members if member
        }
    if shape.type_name == "list":
        return [least(shape.member, bucket)]
    values = {
        "string": (getattr(shape, "enum", None) or ["x" * shape.metadata.get("min", 1)])[0],
        "blob": b"x",
        "boolean": True,
        "map": {},
        "timestamp": datetime.datetime(2030, 1, 1),
    }
    return values.get(shape.type_name, 1)


@probe
def put_bucket_lifecycle(s3, bucket):
    rule = {"ID": "a", "Status": "Enabled", "Prefix": "tmp/", "Expiration": {"Days": 3}}
    s3.put_bucket_lifecycle(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    assert s3.get_bucket_lifecycle(Bucket=bucket)["Rules"] == [rule]


@probe
def put_bucket_lifecycle_configuration(s3, bucket):
    rule = {
        "ID": "a",
        "Status": "Enabled",
        "Filter": {"Prefix": "tmp/"},
        "Expiration": {"Days": 3},
    }
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == [rule]


@probe
def get_bucket_lifecycle(s3, bucket):
    code = "NoSuchLifecycleConfiguration"
    assert_code(code, lambda: s3.get_bucket_lifecycle(Bucket=bucket))
    put_bucket_lifecycle(s3, bucket)


@probe
def get_bucket_lifecycle_configuration(s3, bucket):
    code = "NoSuchLifecycleConfiguration"
    assert_code(code, lambda: s3.get_bucket_lifecycle_configuration(Bucket=bucket))
    put_bucket_lifecycle_configuration(s3, bucket)


@probe
def delete_bucket_lifecycle(s3, bucket):
    put_bucket_lifecycle_configuration(s3, bucket)
    s3.delete_bucket_lifecycle(Bucket=bucket)
    get_bucket_lifecycle_configuration(s3, bucket)


@probe
def put_bucket_cors(s3, bucket):
    rule = {"AllowedOrigins": ["https://*.example.org"], "AllowedMethods": ["GET"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    assert s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [rule]


@probe
def get_bucket_cors(s3, bucket):
    assert_code("NoSuchCORSConfiguration", lambda: s3.get_bucket_cors(Bucket=bucket))
    put_bucket_cors(s3, bucket)


@probe
def delete_bucket_cors(s3, bucket):
    put_bucket_cors(s3, bucket)
    s3.delete_bucket_cors(Bucket=bucket)
    get_bucket_cors(s3, bucket)


@probe
def put_bucket_notification_configuration(s3, bucket):
    # Without a configured target, a bucket can only do without notifications.
    def put(configuration):
        s3.put_bucket_notification_configuration(
            Bucket=bucket, NotificationConfiguration=configuration
        )

    put({})
    queue = {"QueueArn": "arn:strongroom:sqs::none:webhook", "Events": ["s3:ObjectCreated:*"]}
    assert_code("InvalidArgument", lambda: put({"QueueConfigurations": [queue]}))


@probe
def put_bucket_notification(s3, bucket):
    s3.put_bucket_notification(Bucket=bucket, NotificationConfiguration={})


@probe
def put_bucket_request_payment(s3, bucket):
    s3.put_bucket_request_payment(
        Bucket=bucket, RequestPaymentConfiguration={"Payer": "BucketOwner"}
    )
    requester = {"Payer": "Requester"}
    assert_code(
        "NotImplemented",
        lambda: s3.put_bucket_request_payment(Bucket=bucket, RequestPaymentConfiguration=requester),
    )


@probe
def put_bucket_accelerate_configuration(s3, bucket):
    def put(status):
        s3.put_bucket_accelerate_configuration(
            Bucket=bucket, AccelerateConfiguration={"Status": status}
        )

    put("Suspended")
    assert_code("NotImplemented", lambda: put("Enabled"))


@probe
def put_bucket_abac(s3, bucket):
    s3.put_bucket_abac(Bucket=bucket, AbacStatus={"Status": "Disabled"})
    enabled = {"Status": "Enabled"}
    assert_code("NotImplemented", lambda: s3.put_bucket_abac(Bucket=bucket, AbacStatus=enabled))


@probe
def put_bucket_default_storage_class(s3, bucket):
    def put(name):
        s3.put_bucket_default_storage_class(
            Bucket=bucket, DefaultStorageClassConfiguration={"DefaultStorageClass": name}
        )

    put("STANDARD")
    assert_code("NotImplemented", lambda: put("INTELLIGENT_TIERING"))


@probe
def put_bucket_logging(s3, bucket):
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={})
    target = {"LoggingEnabled": {"TargetBucket": bucket, "TargetPrefix": "log"}}
    assert_code(
        "NotImplemented", lambda: s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=target)
    )


@probe
def list_buckets(s3, bucket):
    assert bucket in [found["Name"] for found in s3.list_buckets()["Buckets"]]


@probe
def create_bucket(s3, bucket):
    s3.create_bucket(Bucket=f"{bucket}-new")
    s3.head_bucket(Bucket=f"{bucket}-new")


@probe
def head_bucket(s3, bucket):
    s3.head_bucket(Bucket=bucket)
    assert_code("404", lambda: s3.head_bucket(Bucket=f"{bucket}-none"))


@probe
def get_bucket_location(s3, bucket):
    # None is how S3 says us-east-1.
    assert s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] is None


@probe
def delete_bucket(s3, bucket):
    assert_code("BucketNotEmpty", lambda: s3.delete_bucket(Bucket=bucket))
    s3.delete_object(Bucket=bucket, Key="k")
    s3.delete_bucket(Bucket=bucket)
    assert_code("404", lambda: s3.head_bucket(Bucket=bucket))


@probe
def put_object(s3, bucket):
    s3.put_object(Bucket=bucket, Key="new", Body=BODY)
    assert body_of(s3, bucket, "new") == BODY


@probe
def get_object(s3, bucket):
    assert s3.get_object(Bucket=bucket, Key="k", Range="bytes=2-4")["Body"].read() == b"234"
    assert_code("NoSuchKey", lambda: s3.get_object(Bucket=bucket, Key="none"))


@probe
def head_object(s3, bucket):
    assert s3.head_object(Bucket=bucket, Key="k")["ContentLength"] == len(BODY)


@probe
def get_object_attributes(s3, bucket):
    upload_parts(s3, bucket, "parts", PART + BODY)
    told = s3.get_object_attributes(
        Bucket=bucket, Key="parts", ObjectAttributes=["ETag", "ObjectSize", "ObjectParts"]
    )
    assert (told["ObjectSize"], told["ObjectParts"]["TotalPartsCount"]) == (len(PART + BODY), 2)
    assert told["ETag"].endswith("-2")


@probe
def delete_object(s3, bucket):
    s3.delete_object(Bucket=bucket, Key="k")
    assert keys_of(s3, bucket) == []


@probe
def delete_objects(s3, bucket):
    s3.put_object(Bucket=bucket, Key="left", Body=b"")
    told = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k"}, {"Key": "none"}]})
    assert (len(told["Deleted"]), keys_of(s3, bucket)) == (2, ["left"])


@probe
def list_objects(s3, bucket):
    told = s3.list_objects(Bucket=bucket)["Contents"]
    assert [(entry["Key"], entry["Size"]) for entry in told] == [("k", len(BODY))]


@probe
def list_objects_v2(s3, bucket):
    s3.put_object(Bucket=bucket, Key="deep/er", Body=b"")
    told = s3.list_objects_v2(Bucket=bucket, Delimiter="/", FetchOwner=True)
    assert [entry["Key"] for entry in told["Contents"]] == ["k"] and told["Contents"][0]["Owner"][
        "ID"
    ]
    assert told["CommonPrefixes"] == [{"Prefix": "deep/"}]


@probe
def list_object_versions(s3, bucket):
    told = s3.list_object_versions(Bucket=bucket)["Versions"]
    assert [(one["Key"], one["VersionId"], one["IsLatest"]) for one in told] == [
        ("k", "null", True)
    ]
    s3.delete_object(Bucket=bucket, Key="k", VersionId="null")
    assert keys_of(s3, bucket) == []


@probe
def get_bucket_versioning(s3, bucket):
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)


@probe
def put_bucket_versioning(s3, bucket):
    for status in ("Enabled", "Suspended"):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
        assert s3.get_bucket_versioning(Bucket=bucket)["Status"] == status


@probe
def copy_object(s3, bucket):
    s3.copy_object(Bucket=bucket, Key="new", CopySource={"Bucket": bucket, "Key": "k"})
    assert body_of(s3, bucket, "new") == BODY


@probe
def create_multipart_upload(s3, bucket):
    with_upload(s3, bucket)


@probe
def upload_part(s3, bucket):
    upload, parts = with_upload(s3, bucket)
    assert s3.list_parts(**upload)["Parts"][0]["ETag"] == parts[0]["ETag"]


@probe
def upload_part_copy(s3, bucket):
    upload, _ = with_upload(s3, bucket)
    s3.upload_part_copy(
        **upload,
        PartNumber=2,
        CopySource={"Bucket": bucket, "Key": "k"},
        CopySourceRange="bytes=2-4",
    )
    assert [part["Size"] for part in s3.list_parts(**upload)["Parts"]] == [len(PART), 3]


@probe
def list_parts(s3, bucket):
    upload, parts = with_upload(s3, bucket)
    told = s3.list_parts(**upload)["Parts"]
    assert [(part["PartNumber"], part["ETag"], part["Size"]) for part in told] == [
        (1, parts[0]["ETag"], len(PART))
    ]


@probe
def list_multipart_uploads(s3, bucket):
    upload, _ = with_upload(s3, bucket)
    told = s3.list_multipart_uploads(Bucket=bucket)["Uploads"]
    assert [(one["Key"], one["UploadId"]) for one in told] == [(upload["Key"], upload["UploadId"])]


@probe
def complete_multipart_upload(s3, bucket):
    upload, parts = with_upload(s3, bucket)
    told = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert told["ETag"].endswith('-1"') and body_of(s3, bucket, upload["Key"]) == PART


@probe
def abort_multipart_upload(s3, bucket):
    upload, _ = with_upload(s3, bucket)
    s3.abort_multipart_upload(**upload)
    assert_code("NoSuchUpload", lambda: s3.list_parts(**upload))


@probe
def put_object_tagging(s3, bucket):
    s3.put_object_tagging(Bucket=bucket, Key="k", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert s3.get_object(Bucket=bucket, Key="k")["TagCount"] == 1


@probe
def get_object_tagging(s3, bucket):
    s3.put_object(Bucket=bucket, Key="t", Tagging="a=b")
    assert s3.get_object_tagging(Bucket=bucket, Key="t")["TagSet"] == [{"Key": "a", "Value": "b"}]


@probe
def delete_object_tagging(s3, bucket):
    s3.put_object(Bucket=bucket, Key="t", Tagging="a=b")
    s3.delete_object_tagging(Bucket=bucket, Key="t")
    assert s3.get_object_tagging(Bucket=bucket, Key="t")["TagSet"] == []


@probe
def put_bucket_tagging(s3, bucket):
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [{"Key": "a", "Value": "b"}]


@probe
def get_bucket_tagging(s3, bucket):
    assert_code("NoSuchTagSet", lambda: s3.get_bucket_tagging(Bucket=bucket))


@probe
def delete_bucket_tagging(s3, bucket):
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.delete_bucket_tagging(Bucket=bucket)
    assert_code("NoSuchTagSet", lambda: s3.get_bucket_tagging(Bucket=bucket))


@probe
def put_bucket_encryption(s3, bucket):
    set_default_encryption(s3, bucket, "aws:kms")
    told = s3.put_object(Bucket=bucket, Key="new", Body=BODY)
    assert (told["ServerSideEncryption"], told["SSEKMSKeyId"]) == ("aws:kms", "aws/s3")
    assert body_of(s3, bucket, "new") == BODY


@probe
def get_bucket_encryption(s3, bucket):
    assert default_encryption(s3, bucket) == "AES256"
    set_default_encryption(s3, bucket, "aws:kms")
    assert default_encryption(s3, bucket) == "aws:kms"


@probe
def delete_bucket_encryption(s3, bucket):
    set_default_encryption(s3, bucket, "aws:kms")
    s3.delete_bucket_encryption(Bucket=bucket)
    assert default_encryption(s3, bucket) == "AES256"


def set_default_encryption(s3, bucket, algorithm):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": algorithm}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})


def default_encryption(s3, bucket):
    [rule] = s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"]["Rules"]
    return rule["ApplyServerSideEncryptionByDefault"]["SSEAlgorithm"]


@probe
def put_object_lock_configuration(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    lock = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    assert s3.get_object_lock_configuration(Bucket=bucket)["ObjectLockConfiguration"] == lock


@probe
def get_object_lock_configuration(s3, bucket):
    code = "ObjectLockConfigurationNotFoundError"
    assert_code(code, lambda: s3.get_object_lock_configuration(Bucket=bucket))


@probe
def put_object_retention(s3, bucket):
    version = lockable_version(s3, bucket)
    retention = {"Mode": "GOVERNANCE", "RetainUntilDate": FUTURE}
    s3.put_object_retention(**version, Retention=retention)
    assert s3.get_object_retention(**version)["Retention"] == retention
    assert_code("AccessDenied", lambda: s3.delete_object(**version))
    s3.delete_object(**version, BypassGovernanceRetention=True)


@probe
def get_object_retention(s3, bucket):
    assert_code("InvalidRequest", lambda: s3.get_object_retention(Bucket=bucket, Key="k"))


@probe
def put_object_legal_hold(s3, bucket):
    version = lockable_version(s3, bucket)
    s3.put_object_legal_hold(**version, LegalHold={"Status": "ON"})
    assert_code("AccessDenied", lambda: s3.delete_object(**version))
    s3.put_object_legal_hold(**version, LegalHold={"Status": "OFF"})
    s3.delete_object(**version)


@probe
def get_object_legal_hold(s3, bucket):
    assert_code("InvalidRequest", lambda: s3.get_object_legal_hold(Bucket=bucket, Key="k"))


def lockable_version(s3, bucket):
    """A version in a new bucket with an object lock."""
    s3.create_bucket(Bucket=f"{bucket}-lock", ObjectLockEnabledForBucket=True)
    stored = s3.put_object(Bucket=f"{bucket}-lock", Key="k", Body=BODY)
    return {"Bucket": f"{bucket}-lock", "Key": "k", "VersionId": stored["VersionId"]}


@probe
def get_bucket_acl(s3, bucket):
    assert_full_control(s3.get_bucket_acl(Bucket=bucket))


@probe
def get_object_acl(s3, bucket):
    assert_full_control(s3.get_object_acl(Bucket=bucket, Key="k"))
    assert_code("NoSuchKey", lambda: s3.get_object_acl(Bucket=bucket, Key="none"))


@probe
def put_bucket_acl(s3, bucket):
    assert_own_list_alone(s3.get_bucket_acl, s3.put_bucket_acl, Bucket=bucket)


@probe
def put_object_acl(s3, bucket):
    assert_own_list_alone(s3.get_object_acl, s3.put_object_acl, Bucket=bucket, Key="k")


def assert_own_list_alone(get, put, **what):
    """Lists are disabled in a new bucket: the one that is there may be set, in each way; none that shares."""
    told = get(**what)
    own = {"Owner": told["Owner"], "Grants": told["Grants"]}
    put(**what, ACL="private")
    put(**what, AccessControlPolicy=own)
    disabled = "AccessControlListNotSupported"
    assert_code(disabled, lambda: put(**what, ACL="public-read"))
    assert_code("InvalidArgument", lambda: put(**what, GrantRead='id="x"'))
    everyone = {"Type": "Group", "URI": "http://acs.amazonaws.com/groups/global/AllUsers"}
    own["Grants"].append({"Grantee": everyone, "Permission": "READ"})
    assert_code(disabled, lambda: put(**what, AccessControlPolicy=own))
    assert_full_control(get(**what))


def assert_full_control(told):
    """The owner has it, and nobody else has anything."""
    [grant] = told["Grants"]
    assert (grant["Grantee"]["ID"], grant["Permission"]) == (told["Owner"]["ID"], "FULL_CONTROL")


@probe
def put_bucket_policy(s3, bucket):
    """A policy that denies is enforced for the owner, too, who can always remove it."""
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket}/*",
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    assert s3.get_bucket_policy(Bucket=bucket)["Policy"] == policy
    assert_code("AccessDenied", lambda: s3.get_object(Bucket=bucket, Key="k"))
    assert not s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]
    s3.delete_bucket_policy(Bucket=bucket)
    assert_code("NoSuchBucketPolicy", lambda: s3.get_bucket_policy(Bucket=bucket))
    assert body_of(s3, bucket, "k") == BODY
    assert_code("MalformedPolicy", lambda: s3.put_bucket_policy(Bucket=bucket, Policy="{}"))


for name in ("getbucketpolicy", "deletebucketpolicy", "getbucketpolicystatus"):
    PROBES[name] = put_bucket_policy


@probe
def put_public_access_block(s3, bucket):
    """Everything is blocked until a client says otherwise. A removed setting is gone."""
    flags = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
    told = s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert told == dict.fromkeys(flags, True)
    some = {**told, "RestrictPublicBuckets": False}
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=some)
    assert s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"] == some
    s3.delete_public_access_block(Bucket=bucket)
    assert_code(
        "NoSuchPublicAccessBlockConfiguration", lambda: s3.get_public_access_block(Bucket=bucket)
    )


for name in ("getpublicaccessblock", "deletepublicaccessblock"):
    PROBES[name] = put_public_access_block


@probe
def put_bucket_ownership_controls(s3, bucket):
    """Access control lists count once the ownership says so."""
    assert ownership(s3, bucket) == "BucketOwnerEnforced"
    rules = {"Rules": [{"ObjectOwnership": "ObjectWriter"}]}
    s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls=rules)
    assert ownership(s3, bucket) == "ObjectWriter"
    s3.delete_bucket_ownership_controls(Bucket=bucket)
    assert_code("OwnershipControlsNotFoundError", lambda: ownership(s3, bucket))


for name in ("getbucketownershipcontrols", "deletebucketownershipcontrols"):
    PROBES[name] = put_bucket_ownership_controls


def ownership(s3, bucket):
    [rule] = s3.get_bucket_ownership_controls(Bucket=bucket)["OwnershipControls"]["Rules"]
    return rule["ObjectOwnership"]


def with_upload(s3, bucket):
    """An upload with one part, as arguments of further calls, and its list of parts."""
    upload = {"Bucket": bucket, "Key": "upload"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = s3.upload_part(**upload, PartNumber=1, Body=PART)
    return upload, [{"PartNumber": 1, "ETag": part["ETag"]}]


def assert_code(code, call):
    with pytest.raises(ClientError) as refused:
        call()
    assert refused.value.response["Error"]["Code"] == code
