"""Runs `strongroom dataset` as a steward does, and makes deliveries for it."""

import hashlib
import json
import os
import subprocess

import botocore.session
import urllib3
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from conftest import endpoint

MIB = 1 << 20


def start(*words, scheme="http", **options):
    command = [os.environ["STRONGROOM_BIN"], "dataset", *map(str, words)]
    environment = os.environ | {"AWS_ENDPOINT_URL": endpoint(scheme)}
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    return subprocess.Popen(command, env=environment, text=True, **(pipes | options))


def dataset(*words, code=0, **options):
    """What the command has printed, with its errors at the end."""
    process = start(*words, **options)
    out, errors = process.communicate(timeout=300)
    assert process.returncode == code, out + errors
    return out + errors if code else out


def run_import(*words, **options):
    """The summary, and the kind of each finding by its name."""
    lines = dataset("import", *words, "--json", **options).splitlines()
    *findings, summary = [json.loads(line) for line in lines if line.startswith("{")]
    return summary, {finding["name"]: finding["finding"] for finding in findings}


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    return folder


def sha256(content):
    return hashlib.sha256(content).hexdigest()


def contents(s3, bucket):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
    keys = [entry["Key"] for page in pages for entry in page.get("Contents", ())]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def call(method, path, body=b"", headers=None):
    """A signed request of Strongroom's own."""
    request = AWSRequest(method, f"{endpoint('http')}/{path}", headers, body)
    credentials = botocore.session.Session().get_credentials()
    S3SigV4Auth(credentials, "s3", "us-east-1").add_auth(request)
    return urllib3.request(method, request.url, body=body, headers=dict(request.headers))
