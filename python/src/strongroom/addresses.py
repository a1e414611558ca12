"""Keeps a session of botocore or aiobotocore to the addresses that it was given.

Both have a default address for everything: S3, STS and single sign-on at AWS, and a cloud's
metadata services. A job's token or data must not go there by mistake. All their clients come from
`create_client` of the session, also those that fetch credentials, so each gets its address there.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from functools import partial
from typing import Any, NoReturn
from urllib.parse import urlsplit

from botocore.config import Config

DEFAULT_REGION = "us-east-1"
"""S3 signs for it if no region is set. STS has no such default with an address of its own."""
INSTANCE_VARIABLE = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
RELATIVE_VARIABLE = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
"""A path at a default address. botocore prefers it to the full address."""
INSTANCE_ADVICE = f"For the credentials of a cloud's instance, set {INSTANCE_VARIABLE}"
CONTAINER_ADVICE = (
    "For those of a cloud's container, set AWS_CONTAINER_CREDENTIALS_FULL_URI, and unset "
    f"{RELATIVE_VARIABLE}"
)


class Addresses:
    """Takes the place of `create_client` in a session. `adapt` may change each client's config."""

    def __init__(self, session: Any, adapt: Callable[[Any], Any] = lambda config: config) -> None:
        self._session = session
        self._create = session.create_client
        self._adapt = adapt
        self._s3: dict[str, Any] = {}
        """The options of the client of S3, which is made first."""
        self._store = ""

    def __call__(self, service_name: str, **options: Any) -> Any:
        if service_name == "s3":
            self._store = store_address(self._session, options.get("endpoint_url"))
            self._s3, address = dict(options), self._store
        elif service_name == "sts":
            address = self._sts()
            options["region_name"] = (
                self._s3.get("region_name")
                or getattr(self._s3.get("config"), "region_name", None)
                or self._session.get_config_variable("region")
                or DEFAULT_REGION
            )
            if address == self._store:
                options["verify"] = self._s3.get("verify")
        else:
            address = self._other(service_name)
        config = self._adapt(self._without_auto_mode(options.get("config") or Config()))
        return self._create(service_name, **{**options, "endpoint_url": address, "config": config})

    def _sts(self) -> str:
        # An argument overrules the address for all services, which may be that of another store.
        own_only = bool(self._s3.get("endpoint_url"))
        address = _configured(self._session, "sts", own_only=own_only) or self._store
        host = urlsplit(address).hostname or ""
        if address == self._store and re.search(r"\.amazonaws\.com(\.cn)?$", host):
            raise ValueError(
                f"{address} does not serve STS, which a role needs: set AWS_ENDPOINT_URL_STS to an "
                "address such as https://sts.eu-central-1.amazonaws.com"
            )
        return address

    def _other(self, service_name: str) -> str:
        service = service_name.replace("-", "_")
        return _configured(self._session, service, own_only=True) or _refuse(
            f"the profile gets its credentials from the service {service_name}, which has no "
            f"address: set AWS_ENDPOINT_URL_{service.upper()}, or use credential_process"
        )

    def _without_auto_mode(self, config: Any) -> Any:
        """That mode asks the instance for its region. It is "standard" if there is no answer."""
        mode = config.defaults_mode or self._session.get_config_variable("defaults_mode")
        if mode.lower() == "auto" and not _has_instance_address(self._session):
            return config.merge(Config(defaults_mode="standard"))
        return config


def store_address(session: Any, given: str | None) -> str:
    return (
        given
        or _configured(session, "s3", own_only=False)
        or _refuse(
            "there is no address of a store: set AWS_ENDPOINT_URL, or pass endpoint_url. For S3 of "
            "AWS, it is an address such as https://s3.eu-central-1.amazonaws.com"
        )
    )


def remove_default_services(session: Any, chain: Any) -> None:
    """Takes the metadata services that have no address out of a chain of credential providers."""
    unwanted = {}
    if not _has_instance_address(session):
        unwanted["iam-role"] = INSTANCE_ADVICE
    if RELATIVE_VARIABLE in os.environ:
        unwanted["container-role"] = CONTAINER_ADVICE
    for method, advice in unwanted.items():
        # A role's `credential_source` asks the same provider without the chain.
        refusal = f"the profile's credential_source has no address. {advice}"
        chain.get_provider(method).load = partial(_refuse, refusal)
        chain.remove(method)


def _configured(session: Any, service: str, *, own_only: bool) -> str | None:
    """The address in variables or in the profile, in botocore's order."""
    if session.get_config_variable("ignore_configured_endpoint_urls"):
        return None
    profile = session.get_scoped_config()
    services = session.full_config.get("services", {}).get(profile.get("services"), {})
    places = (
        os.environ.get(f"AWS_ENDPOINT_URL_{service.upper()}"),
        None if own_only else os.environ.get("AWS_ENDPOINT_URL"),
        services.get(service, {}).get("endpoint_url"),
        None if own_only else profile.get("endpoint_url"),
    )
    return next(filter(None, places), None)


def _has_instance_address(session: Any) -> bool:
    return bool(session.get_config_variable("ec2_metadata_service_endpoint"))


def _refuse(message: str) -> NoReturn:
    raise ValueError(message)
