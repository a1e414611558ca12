"""Credentials that follow their files.

botocore renews credentials that say when they expire, and reads all others once. A run lasts longer
than the token in a file. So the credentials are looked up again when a file has changed, and when
the store refuses them. They always keep their profile and their kind of source.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Hashable
from contextlib import suppress
from typing import Any

from botocore import UNSIGNED
from botocore.configprovider import ConstantProvider
from botocore.exceptions import BotoCoreError, NoCredentialsError

from strongroom.addresses import CONTAINER_ADVICE, INSTANCE_ADVICE, remove_default_services

REFUSED = {"ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId"}
"""How S3 says that other credentials are needed."""
REFUSED_HEAD = "400"
"""The response to HEAD has no body, so botocore gives its status as the code."""
FILES = ("credentials_file", "config_file")
REPEATED = "strongroom_renewed"
"""Marks the context of a request that was repeated with renewed credentials."""


class Lookup:
    """Finds the credentials of a session, and knows when to find them again."""

    def __init__(self, session: Any, make_chain: Callable[[Any], Any]) -> None:
        self._session = session
        self._make_chain = make_chain
        self._refusals = 0
        self._current: Any = None
        self._seen: Hashable = None
        # The program may set these variables anew for another client.
        for name in ("profile", *FILES):
            value = ConstantProvider(session.get_config_variable(name))
            session.get_component("config_store").set_config_provider(name, value)
        self._files = [os.path.expanduser(session.get_config_variable(name)) for name in FILES]
        session.register("before-sign.s3", self._check_found)
        session.register("needs-retry.s3", self._repeat_if_refused)

    def chain(self) -> Any:
        """New providers, because botocore's remember the roles that they have assumed."""
        chain = self._make_chain(self._session)
        remove_default_services(self._session, chain)
        if self._current is not None:
            chain.providers = [p for p in chain.providers if self._current.method == p.METHOD]
        return chain

    def state(self) -> Hashable:
        """Changes when there may be other credentials."""
        return self._refusals, *map(_stamp, self._files)

    def is_due(self, state: Hashable) -> bool:
        return self._is_renewable and state != self._seen

    def keep(self, found: Any, state: Hashable) -> None:
        """A file that is being written may have no credentials. The earlier ones stay then."""
        self._current, self._seen = found or self._current, state

    @property
    def current(self) -> Any:
        return self._current

    @property
    def _is_renewable(self) -> bool:
        return self._current is not None and self._current.method != "env"

    def _check_found(self, signature_version: Any, **_: Any) -> None:
        if self._seen is not None and self._current is None and signature_version is not UNSIGNED:
            raise _NoCredentialsError

    def _repeat_if_refused(self, response: Any, request_dict: Any, **_: Any) -> int | None:
        """Returns the seconds until the request is signed and sent again, which happens once."""
        code = response and response[1].get("Error", {}).get("Code")
        context = request_dict["context"]
        if code not in (*REFUSED, REFUSED_HEAD) or REPEATED in context or not self._is_renewable:
            return None
        context[REPEATED] = True
        self._refusals += 1
        return 0


class Renewed:
    """For botocore: both the provider of a session's credentials, and those credentials."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup
        self._renewing = threading.Lock()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._lookup.current, name)

    def load_credentials(self) -> Renewed | None:
        state = self._lookup.state()
        self._lookup.keep(self._lookup.chain().load_credentials(), state)
        return self if self._lookup.current else None

    def get_frozen_credentials(self) -> Any:
        state = self._lookup.state()
        with self._renewing:
            if self._lookup.is_due(state):
                state, found = self._lookup.state(), None
                with suppress(BotoCoreError):
                    found = self._lookup.chain().load_credentials()
                self._lookup.keep(found, state)
        return self._lookup.current.get_frozen_credentials()


class AsyncRenewed:
    """The same for aiobotocore."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup

    def __getattr__(self, name: str) -> Any:
        return getattr(self._lookup.current, name)

    async def load_credentials(self) -> AsyncRenewed | None:
        state = self._lookup.state()
        self._lookup.keep(await self._lookup.chain().load_credentials(), state)
        return self if self._lookup.current else None

    async def get_frozen_credentials(self) -> Any:
        if self._lookup.is_due(state := self._lookup.state()):
            found = None
            with suppress(BotoCoreError):
                found = await self._lookup.chain().load_credentials()
            self._lookup.keep(found, state)
        return await self._lookup.current.get_frozen_credentials()


class _NoCredentialsError(NoCredentialsError):
    fmt = (
        "Unable to locate credentials: set AWS_PROFILE, or AWS_ACCESS_KEY_ID and "
        f"AWS_SECRET_ACCESS_KEY. {INSTANCE_ADVICE}. {CONTAINER_ADVICE}"
    )


def _stamp(path: str) -> tuple[int, ...] | None:
    try:
        found = os.stat(path)
    except OSError:
        return None
    return found.st_ino, found.st_size, found.st_mtime_ns
