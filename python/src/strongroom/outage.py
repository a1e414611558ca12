"""How long a client waits for a store that does not answer.

botocore repeats a request for a few seconds. A training run has to survive more: a gateway that is
restarted, a load balancer that is moved, a connection that breaks in the middle of an answer.
"""

from __future__ import annotations

import random
import time

from botocore.exceptions import (
    ClientError,
    CredentialRetrievalError,
    HTTPClientError,
    IncompleteReadError,
)
from botocore.exceptions import ConnectionError as NoConnectionError
from urllib3.exceptions import HTTPError

from strongroom.errors import BrokenAnswerError, UnavailableError

FIRST_PAUSE = 0.1
LONGEST_PAUSE = 5.0
"""Seconds between two attempts."""
LATER = {429, 500, 502, 503, 504, 507}
"""How a store says that the same request may succeed later. 507: it is full."""
BROKEN = (
    BrokenAnswerError,
    HTTPClientError,
    HTTPError,
    IncompleteReadError,
    NoConnectionError,
    ConnectionError,
    TimeoutError,
)


class Outage:
    """Begins with the first error."""

    def __init__(self) -> None:
        self._begin: float | None = None
        self._pause = FIRST_PAUSE

    @property
    def has_begun(self) -> bool:
        return self._begin is not None

    def wait(self, error: Exception, what: str, patience: float) -> None:
        """Returns when it is time for the next attempt. If no attempt can help, or if the outage
        lasts longer than `patience` seconds, raises an error that names `what`.
        """
        if not may_pass(error):
            raise error
        now = time.monotonic()
        if self._begin is None:
            self._begin = now
        if now - self._begin >= patience:
            raise UnavailableError(f"{what}: {error}") from error
        # Many processes notice an outage at the same time. They should not all come back at once.
        time.sleep(self._pause * random.uniform(0.5, 1))
        self._pause = min(2 * self._pause, LONGEST_PAUSE)


def may_pass(error: Exception) -> bool:
    """Whether the same request may succeed later."""
    if isinstance(error, ClientError):
        return status(error) in LATER
    is_broken = isinstance(error, BROKEN) and not isinstance(error, UnavailableError)
    return is_broken or is_renewal_late(error)


def is_renewal_late(error: Exception) -> bool:
    """Whether a login's session has expired while the gateways or the directory were down.

    botocore passes on only the text of a `credential_process`. The code is in
    `lib/types/src/reason.rs`.
    """
    return isinstance(error, CredentialRetrievalError) and "[RenewalLate]" in str(error)


def error_code(error: ClientError) -> str:
    return str(error.response["Error"].get("Code", ""))


def status(error: ClientError) -> int:
    """The status of HTTP."""
    return int(error.response["ResponseMetadata"]["HTTPStatusCode"])
