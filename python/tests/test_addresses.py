"""A client contacts only addresses that it was given. Method: the transport is replaced."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import NoCredentialsError
from botocore.httpsession import URLLib3Session
from recorded import FIRST_REQUESTS, OTHER, REFUSALS, STORE, WEB, Sent, configure

from strongroom import Client


@pytest.fixture(autouse=True)
def nothing_is_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    def send(transport: Any, request: Any) -> None:
        raise Sent(request.url, transport._verify)

    monkeypatch.setattr(URLLib3Session, "send", send)


@pytest.mark.parametrize("case", FIRST_REQUESTS)
def test_credentials_come_from_given_addresses(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, case: Any
) -> None:
    given, variables, profile, expected = case
    configure(monkeypatch, tmp_path, variables, profile)
    with pytest.raises(Sent) as sent:
        Client(endpoint_url=given).get("corpus", ["a"])
    assert sent.value.url.startswith(expected)


@pytest.mark.parametrize("case", REFUSALS)
def test_no_service_has_a_default_address(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, case: Any
) -> None:
    given, variables, profile, message = case
    configure(monkeypatch, tmp_path, variables, profile)
    with pytest.raises((ValueError, NoCredentialsError), match=message):
        Client(endpoint_url=given).get("corpus", ["a"])


@pytest.mark.parametrize(("sts", "is_same"), [("", True), (OTHER, False)])
def test_the_authority_of_the_store_counts_for_its_own_sts(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, sts: str, is_same: bool
) -> None:
    configure(monkeypatch, tmp_path, WEB | {"AWS_ENDPOINT_URL_STS": sts})
    with pytest.raises(Sent) as sent:
        Client(endpoint_url=STORE, verify="ca.pem").get("corpus", ["a"])
    assert (sent.value.verify == "ca.pem") == is_same
