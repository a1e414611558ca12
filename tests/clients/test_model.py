"""Finds what AWS has added to S3: operations, headers, parameters, elements and actions.

Each must be classified, and the gateway must treat it as classified. The models are those of the
newest botocore and of version 2 of the AWS CLI, whose folder is in STRONGROOM_AWS_CLI. The CLI has
a botocore of its own, which is at times ahead.
"""

import importlib.resources
import json
import os
import pathlib
import re
from collections.abc import Iterator
from typing import Any

import boto3
import botocore.session
import pytest
from botocore import xform_name
from botocore.config import Config
from botocore.exceptions import ClientError, FlexibleChecksumError
from botocore.model import Shape
from classification import ANY, HEADERS, PARAMETERS, REFUSED_ELEMENTS, Field
from test_clients import body_of
from test_operations import BODY, PROBES, REFUSED, UNSET, least

EXPIRY = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
# For the operations whose least arguments ask for something that is refused.
ARGUMENTS = {
    "PutBucketAbac": {"AbacStatus": {"Status": "Disabled"}},
    "PutBucketAccelerateConfiguration": {"AccelerateConfiguration": {"Status": "Suspended"}},
    "PutBucketLifecycleConfiguration": {"LifecycleConfiguration": {"Rules": [EXPIRY]}},
    "PutBucketRequestPayment": {"RequestPaymentConfiguration": {"Payer": "BucketOwner"}},
}
# S3's answer to a value that it does not have. Some values in the model are of other services.
UNKNOWN_VALUE = {"InvalidArgument", "InvalidStorageClass"}


def client_with(models: list[pathlib.Path]) -> Any:
    """A client with the model in these files, or else with botocore's."""
    session = botocore.session.get_session()
    loader = session.get_component("data_loader")
    load = loader.load_service_model

    def load_ours(service: str, kind: str, *more: Any, **options: Any) -> Any:
        if models and (service, kind) == ("s3", "service-2"):
            return json.loads(models[0].read_text())
        return load(service, kind, *more, **options)

    loader.load_service_model = load_ours
    config = Config(
        retries={"total_max_attempts": 1},
        s3={"addressing_style": "path"},
        parameter_validation=False,
    )
    s3 = boto3.Session(botocore_session=session).client(
        "s3", endpoint_url=os.environ["STRONGROOM_S3"], config=config
    )
    s3.meta.events.register("before-sign.s3", name_operation)
    return s3


def name_operation(request: Any, operation_name: str, **_: Any) -> None:
    """As the SDKs for Go, JavaScript and Rust do."""
    request.url += f"{'&' if '?' in request.url else '?'}x-id={operation_name}"


[CLI_MODEL] = pathlib.Path(os.environ["STRONGROOM_AWS_CLI"]).glob(
    "lib/python3.??/site-packages/awscli/botocore/data/s3/*/service-2.json"
)
CLIENTS = {"botocore": client_with([]), "awscli": client_with([CLI_MODEL])}
OPERATIONS = [
    pytest.param(s3, name, id=f"{source}-{name}")
    for source, s3 in CLIENTS.items()
    for name in s3.meta.service_model.operation_names
]
ANSWERED = [case for case in OPERATIONS if case.values[1] not in REFUSED]


@pytest.mark.parametrize(("s3", "operation"), OPERATIONS)
def test_operation_is_classified(s3: Any, operation: str) -> None:
    """`test_operations.py` compares these classes with the gateway."""
    assert operation.lower() in PROBES or operation in UNSET or operation in REFUSED


@pytest.mark.parametrize(("s3", "operation"), ANSWERED)
def test_headers_and_parameters(s3: Any, operation: str, bucket: str) -> None:
    """Each value of each header and parameter is classified, and is treated accordingly."""
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    plain = call(s3, operation, bucket)
    assert plain[0] != "NotImplemented"
    wrong = []
    for member, shape in input_of(s3, operation).members.items():
        if shape.serialization.get("location") not in ("header", "headers", "querystring"):
            continue
        name, field = classified(shape, operation)
        for text, value in values_of(shape, member, bucket):
            s3.put_object(Bucket=bucket, Key="k", Body=BODY)
            code, message = call(s3, operation, bucket, **{member: value})
            if text in field.applied.split():
                is_right = code != "NotImplemented"
            elif text in field.anyway.split():
                is_right = code == plain[0]
            elif text in field.refused.split():
                is_refused = code == "NotImplemented" or text != ANY and code in UNKNOWN_VALUE
                is_right = is_refused and body_of(s3, bucket, "k") == BODY
            else:
                is_right, message = False, "the value is not classified"
            if not is_right:
                wrong.append(f"{name}: {text}: {code} {message}")
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(("s3", "operation"), ANSWERED)
def test_elements(s3: Any, operation: str, bucket: str) -> None:
    """The gateway knows each element of each document, or refuses it as not implemented."""
    shape = input_of(s3, operation)
    payload = shape.serialization.get("payload")
    if payload is None or shape.members[payload].type_name != "structure":
        return
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    lock = {"ObjectLockEnabled": "Enabled"}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    upload = {}
    if "UploadId" in shape.members:
        upload["UploadId"] = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    for path, document in documents_of(shape.members[payload], bucket):
        code, message = call(s3, operation, bucket, **upload, **{payload: document})
        if REFUSED_ELEMENTS.intersection(path):
            assert code == "NotImplemented", path
        else:
            assert "element is in the wrong place" not in message, path
            assert not message.startswith("The element"), path


def test_actions(reference: Any, bucket: str) -> None:
    """A policy may name each action in AWS's list, and each that a model mentions, but no other."""
    listed = importlib.resources.files("cfnlint") / "data/AdditionalSpecs/Policies.json"
    actions = set(json.loads(listed.read_text())["s3"]["Actions"])
    assert "getobject" in actions
    mention = re.compile(r"\bs3:((?:Create|Delete|Get|List|Put|Update)[A-Z]\w+)")
    for case in OPERATIONS:
        s3, operation = case.values
        text = s3.meta.service_model.operation_model(operation).documentation
        actions.update(action.lower() for action in mention.findall(text))

    def is_accepted(action: str) -> bool:
        statement = {
            "Effect": "Deny",
            "Principal": "*",
            "Action": f"s3:{action}",
            "Resource": [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"],
        }
        policy = json.dumps({"Version": "2012-10-17", "Statement": statement})
        return call(reference, "PutBucketPolicy", bucket, Policy=policy)[0] == ""

    assert [action for action in sorted(actions) if not is_accepted(action)] == []
    assert not is_accepted("GetObjects")


def input_of(s3: Any, operation: str) -> Any:
    return s3.meta.service_model.operation_model(operation).input_shape


def call(s3: Any, operation: str, bucket: str, **more: Any) -> tuple[str, str]:
    """Calls with the least arguments and `more`. Returns the error's code and message, if any."""
    arguments = least(input_of(s3, operation), bucket) | ARGUMENTS.get(operation, {})
    if "CopySource" in arguments:
        arguments |= {"CopySource": f"{bucket}/k", "Key": "copy"}
    try:
        response = getattr(s3, xform_name(operation))(**arguments | more)
    except FlexibleChecksumError as error:
        # botocore cannot compute an MD5 for `x-amz-checksum-md5`, and sends nothing.
        return "NotSent", str(error)
    except ClientError as error:
        code, message = error.response["Error"]["Code"], error.response["Error"].get("Message")
        # The response to HEAD has only a status.
        return {"501": "NotImplemented"}.get(code, code), message or ""
    if "Body" in response:
        response["Body"].read()
    return "", ""


def classified(shape: Shape, operation: str) -> tuple[str, Field]:
    name = shape.serialization["name"]
    if shape.serialization["location"] == "querystring":
        field = PARAMETERS.get(name)
    else:
        name = name.lower()
        field = HEADERS.get(name)
    assert field is not None, f"{name} is not classified"
    is_known = name.startswith("x-amz-") or {operation, ANY}.intersection(field.operations.split())
    assert is_known, f"{name} is not classified for {operation}"
    return name, field


def values_of(shape: Any, member: str, bucket: str) -> list[tuple[str, Any]]:
    """The values to try: as the classification writes each, and as the client takes it."""
    if shape.type_name == "list":
        return [(text, [value]) for text, value in values_of(shape.member, member, bucket)]
    if shape.type_name == "boolean":
        return [("true", True), ("false", False)]
    if shape.type_name == "map":
        return [(ANY, {"name": "value"})]
    if getattr(shape, "enum", None):
        return [(value, value) for value in shape.enum]
    return [(ANY, f"{bucket}/k" if member == "CopySource" else least(shape, bucket))]


def documents_of(shape: Any, bucket: str) -> Iterator[tuple[list[str], Any]]:
    """For each element without children: the path to it, and the least document that has it."""
    if shape.type_name == "list":
        for path, value in documents_of(shape.member, bucket):
            yield path, [value]
    elif shape.type_name == "structure" and shape.members:
        for name, member in shape.members.items():
            for path, value in documents_of(member, bucket):
                yield [name, *path], least(shape, bucket) | {name: value}
    else:
        yield [], least(shape, bucket)
