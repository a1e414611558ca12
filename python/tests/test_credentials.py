"""Credentials that expire, and credentials that are renewed."""

from __future__ import annotations

import json
import re
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError, CredentialRetrievalError
from fake import Handler, Store
from recorded import ASSUMED, WEB, configure, process_output, write_key

from strongroom import Client, UnavailableError

LATE = "the session has expired, and was not renewed: down. Try again later [RenewalLate]"
ENDED = "your login is no longer valid: it has expired"


def signers(client: Client) -> list[str]:
    """Gets the access key of each request."""
    keys: list[str] = []

    def note(request: Any, **_: Any) -> None:
        keys.extend(re.findall(r"Credential=(\w+)/", request.headers["Authorization"].decode()))

    client.s3.meta.events.register("before-send", note)
    return keys


def test_an_expired_token_does_not_hide_the_batch_call(store: Store, s3: Client) -> None:
    store.put("corpus", "a", b"1")
    store.intercept = lambda *_: (400, "ExpiredToken")
    with pytest.raises(ClientError, match="ExpiredToken"):
        s3.get("corpus", ["a"])
    store.intercept = lambda *_: None
    assert s3.get("corpus", ["a"]) == [b"1"]
    assert store.requests == {"batch": 1}


@pytest.mark.parametrize("refusal", [(400, "ExpiredTokenException"), (403, "AccessDenied")])
def test_a_refusal_of_sts_is_no_missing_item(
    store: Store, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, refusal: tuple[int, str]
) -> None:
    store.put("corpus", "a", b"1")
    status, code = refusal
    body = f"<ErrorResponse><Error><Code>{code}</Code></Error></ErrorResponse>".encode()
    with monkeypatch.context() as refused:
        configure(refused, tmp_path, WEB | {"AWS_ENDPOINT_URL": store.url})
        refused.setattr(Handler, "_refuse", lambda handler, *_: handler._answer(status, body))
        refused.setattr(store, "intercept", lambda *_: refusal)
        with pytest.raises(ClientError, match=f"{code}.*AssumeRoleWithWebIdentity"):
            Client().get("corpus", ["a"], missing="mark")
    assert Client().get("corpus", ["a"]) == [b"1"]
    assert store.requests == {"batch": 1}


def test_a_renewed_file_is_read(
    store: Store, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    configure(monkeypatch, tmp_path, {"AWS_ENDPOINT_URL": store.url})
    store.put("corpus", "a", b"1")
    file, client = tmp_path / "credentials", Client()
    write_key(file, "first")
    keys = signers(client)
    # These are meant for another client.
    monkeypatch.setenv("AWS_PROFILE", "key")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "other")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "other")
    for half_written in ("", "[defa", "[default]\naws_access_key_id = second"):
        file.write_text(half_written)
        client.get("corpus", ["a"])
    write_key(file, "second")
    client.get("corpus", ["a"])
    assert keys == ["first", "first", "first", "second"]


def test_refused_credentials_are_fetched_again_once(
    store: Store, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    output = tmp_path / "output"
    output.write_text(process_output("first"))
    variables = {"AWS_ENDPOINT_URL": store.url}
    configure(monkeypatch, tmp_path, variables, f"credential_process = cat {output}")
    store.put("corpus", "a", b"1")
    client = Client()
    keys = signers(client)
    store.intercept = lambda *_: (400, "ExpiredToken") if keys[-1] == "first" else None
    with pytest.raises(ClientError, match="ExpiredToken"):
        client.get("corpus", ["a"])
    output.write_text(process_output("second"))
    assert client.get("corpus", ["a"]) == [b"1"]
    assert keys == ["first", "first", "first", "second"]


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize(
    ("message", "patience", "error"),
    [
        (LATE, 60, None),
        (LATE, 0, UnavailableError),
        (ENDED, 60, CredentialRetrievalError),
    ],
    ids=["late", "too late", "ended"],
)
def test_only_a_login_that_is_still_good_is_waited_for(
    store: Store,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    is_running: bool,
    message: str,
    patience: float,
    error: type[Exception] | None,
) -> None:
    """Method: a program that fails once. Its sessions are so short that each request runs it."""
    end = datetime.now(timezone.utc) + timedelta(minutes=5)
    output = json.dumps(json.loads(process_output("key")) | {"Expiration": end.isoformat()})
    script, failure = tmp_path / "login", tmp_path / "failure"
    script.write_text(f"cat {failure} >&2 && rm {failure} && exit 1; echo '{output}'")
    variables = {"AWS_ENDPOINT_URL": store.url}
    configure(monkeypatch, tmp_path, variables, f"credential_process = sh {script}")
    store.put("corpus", "a", b"1")
    client = Client(patience=patience)
    if is_running:
        client.get("corpus", ["a"])
    failure.write_text(message)
    if error:
        with pytest.raises(error, match=re.escape(message)):
            client.get("corpus", ["a"])
    assert client.get("corpus", ["a"]) == [b"1"]
    assert not failure.exists()


def test_a_role_is_assumed_again_with_a_renewed_key(
    store: Store, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Method: the store's STS names each session after the key that asked for it."""
    post = Handler.do_POST

    def assume(handler: Handler) -> None:
        if handler.path != "/":
            return post(handler)
        handler.rfile.read(int(handler.headers["Content-Length"]))
        [key] = re.findall(r"Credential=(\w+)/", handler.headers["Authorization"])
        body = (
            f"<R><AssumeRoleResult><Credentials><AccessKeyId>of_{key}</AccessKeyId>"
            "<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
            "<Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></R>"
        )
        return handler._answer(200, body.encode())

    monkeypatch.setattr(Handler, "do_POST", assume)
    configure(monkeypatch, tmp_path, {}, ASSUMED)
    store.put("corpus", "a", b"1")
    client = Client(endpoint_url=store.url)
    keys = signers(client)
    client.get("corpus", ["a"])
    renewed = "[key]\naws_access_key_id = new\naws_secret_access_key = secret"
    (tmp_path / "credentials").write_text(renewed)
    client.get("corpus", ["a"])
    assert keys == ["of_key", "of_new"]
