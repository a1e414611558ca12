"""A loader's state tells a data set version from a later one with its name."""

import os
import urllib.request

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.session import Session

from strongroom import Client, Mixture, Objects
from strongroom.saved_identity import describe, has_samples, replaced_version


def change_version(method: str, bucket: str) -> None:
    url = f"{os.environ['STRONGROOM_S3']}/{bucket}?dataset=v1"
    request = AWSRequest(method, url)
    S3SigV4Auth(Session().get_credentials(), "s3", "us-east-1").add_auth(request)
    sent = urllib.request.Request(url, method=method, headers=dict(request.headers))
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sent).close()


def test_a_version_that_was_named_again_is_noticed(bucket: str) -> None:
    s3, version = Client().s3, f"{bucket}--v1"
    s3.put_object(Bucket=bucket, Key="a", Body=b"one")
    change_version("PUT", bucket)
    first = Objects(version)
    saved, earlier_release = describe(first, first.versions()), first.fingerprint
    assert Mixture([(first, 1), (Objects(bucket), 1)]).versions() == first.versions() != {}
    assert replaced_version(saved, Objects(version).versions()) is None
    # The bucket itself has the same samples, and no identity.
    assert has_samples(saved, Objects(bucket))
    assert replaced_version(saved, Objects(bucket).versions()) is None

    change_version("DELETE", bucket)
    s3.put_object(Bucket=bucket, Key="a", Body=b"two")
    change_version("PUT", bucket)
    second = Objects(version)
    assert has_samples(saved, second)
    assert version in str(replaced_version(saved, second.versions()))
    assert has_samples(earlier_release, second)
    assert replaced_version(earlier_release, second.versions()) is None

    s3.put_object(Bucket=bucket, Key="b", Body=b"")
    assert not has_samples(saved, Objects(bucket))
