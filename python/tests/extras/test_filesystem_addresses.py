"""strongroom:// contacts only addresses that it was given, and follows renewed credentials."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from aiobotocore.httpsession import AIOHTTPSession
from aiobotocore.session import AioSession
from botocore.exceptions import NoCredentialsError
from botocore.httpsession import URLLib3Session
from fake import Handler, Store, serve
from recorded import FIRST_REQUESTS, KEY, REFUSALS, configure, write_key

from strongroom.filesystem import StrongroomFileSystem


def files(**options: Any) -> Any:
    return StrongroomFileSystem(skip_instance_cache=True, **options)


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The addresses of all requests, none of which is sent."""
    urls: list[str] = []

    def send(_: Any, request: Any) -> None:
        urls.append(request.url)
        raise LookupError("not sent")

    monkeypatch.setattr(AIOHTTPSession, "send", send)
    monkeypatch.setattr(URLLib3Session, "send", send)
    return urls


@pytest.mark.parametrize("case", FIRST_REQUESTS)
def test_credentials_come_from_given_addresses(
    sent: list[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path, case: Any
) -> None:
    given, variables, profile, expected = case
    configure(monkeypatch, tmp_path, variables, profile)
    with pytest.raises(LookupError, match="not sent"):
        files(endpoint_url=given).cat_file("corpus/a")
    assert sent and all(url.startswith(expected) for url in sent)


@pytest.mark.parametrize("case", REFUSALS)
def test_no_service_has_a_default_address(
    sent: list[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path, case: Any
) -> None:
    given, variables, profile, message = case
    configure(monkeypatch, tmp_path, variables, profile)
    with pytest.raises((ValueError, NoCredentialsError), match=message):
        files(client_kwargs={"endpoint_url": given}).cat_file("corpus/a")
    assert not sent


def test_a_session_of_the_caller_needs_an_address(
    sent: list[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    configure(monkeypatch, tmp_path, KEY)
    with pytest.raises(ValueError, match="no address of a store"):
        files(session=AioSession())


def test_a_redirect_is_not_followed(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """Method: the store redirects to a second fake store."""
    with serve() as other:
        arrived: list[str] = []
        other.intercept = lambda _, target: arrived.append(target)

        def redirect(handler: Handler) -> None:
            handler.send_response(307)
            handler.send_header("Location", f"{other.url}/corpus/a")
            handler.send_header("x-amz-bucket-region", "eu-central-1")
            handler.send_header("Content-Length", "0")
            handler.end_headers()

        monkeypatch.setattr(Handler, "do_HEAD", redirect)
        with pytest.raises(OSError):
            files().call_s3("head_object", Bucket="corpus", Key="a")
        assert not arrived


def test_a_renewed_file_is_read(
    store: Store, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    configure(monkeypatch, tmp_path, {"AWS_ENDPOINT_URL": store.url})
    store.put("corpus", "a", b"1")
    signed, head = [], Handler.do_HEAD

    def note(handler: Handler) -> None:
        signed.append(handler.headers["Authorization"])
        head(handler)

    monkeypatch.setattr(Handler, "do_HEAD", note)
    opened = files()
    for key in ("first", "second"):
        write_key(tmp_path / "credentials", key)
        assert opened.info("corpus/a", refresh=True)["size"] == 1
        assert f"Credential={key}/" in signed[-1]
