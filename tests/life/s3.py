"""One person's client of S3, IAM or STS at one site. Refusals are values, not exceptions."""

import configparser
import functools
import json
import time
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import boto3
import urllib3
from botocore import UNSIGNED
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import BotoCoreError, ClientError

CLIENT_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
NO_ANSWER = 599


@dataclass
class Response:
    status: int
    error: str = ""
    fields: dict[str, Any] = field(default_factory=dict)
    # An earlier try had no clear outcome, and may have had its effect.
    was_repeated: bool = False

    @property
    def ok(self) -> bool:
        return self.status < 300

    @property
    def is_unclear(self) -> bool:
        return self.status >= 500 and self.status != 507

    def __str__(self) -> str:
        return f"{self.status} {self.error}".strip()


@functools.cache
def _session() -> boto3.Session:
    return boto3.Session()


class Keys(NamedTuple):
    id: str
    secret: str
    token: str | None = None


NOBODY = Keys("", "")


def keys_of(profile: str) -> Keys:
    file = configparser.ConfigParser()
    file.read("credentials")
    return Keys(file[profile]["aws_access_key_id"], file[profile]["aws_secret_access_key"])


class S3:
    def __init__(self, url: str, ca: str, keys: Keys, service: str = "s3"):
        self.url, self.keys, self.key_id = url, keys, keys.id
        self.signer = S3SigV4Auth(Credentials(*keys), "s3", "us-east-1")
        self.pool = urllib3.PoolManager(ca_certs=ca, retries=False, timeout=40)
        signing = {"signature_version": UNSIGNED} if keys == NOBODY else {}
        self.client = _session().client(
            service,
            "us-east-1",
            endpoint_url=url,
            verify=ca,
            aws_access_key_id=keys.id,
            aws_secret_access_key=keys.secret,
            aws_session_token=keys.token,
            config=Config(retries={"total_max_attempts": 1}, read_timeout=40, **signing),
        )

    def call(self, operation: str, patience: float, **parameters: Any) -> Response:
        """Repeats a request for that many seconds, while its outcome is unclear."""
        deadline, was_repeated = time.monotonic() + patience, False
        while (response := self._once(operation, parameters)).is_unclear:
            if time.monotonic() >= deadline:
                break
            was_repeated = True
            time.sleep(0.3)
        response.was_repeated = was_repeated
        return response

    def _once(self, operation: str, parameters: dict[str, Any]) -> Response:
        try:
            if operation == "list_dataset_versions":
                return self._beyond_s3("GET", f"{parameters['Bucket']}?dataset=")
            if operation == "describe_dataset":
                path = f"{parameters['Bucket']}?dataset={parameters['Version']}&description="
                return self._beyond_s3("GET", path)
            if operation == "preview":
                path = f"{parameters['Bucket']}?takedown="
                return self._beyond_s3("POST", path, parameters["Step"])
            if operation == "put_policy_if":
                path = f"{parameters['Bucket']}?policy="
                return self._beyond_s3("PUT", path, parameters["Policy"], **parameters["If"])
            fields = getattr(self.client, operation)(**parameters)
            if "Body" in fields:
                fields["Body"] = fields["Body"].read()
            return Response(200, fields=fields)
        except ClientError as error:
            status = error.response["ResponseMetadata"]["HTTPStatusCode"]
            return Response(status, error.response["Error"]["Code"])
        except (BotoCoreError, urllib3.exceptions.HTTPError) as error:
            return Response(NO_ANSWER, type(error).__name__)

    def _beyond_s3(self, method: str, path: str, body: str = "", **headers: str) -> Response:
        request = AWSRequest(method, f"{self.url}/{path}", headers, body.encode())
        self.signer.add_auth(request)
        answer = self.pool.request(method, request.url, body=body, headers=dict(request.headers))
        fields = json.loads(answer.data) if answer.status == 200 else {}
        return Response(answer.status, fields=fields)
