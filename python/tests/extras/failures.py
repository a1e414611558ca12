"""Makes each request of a call fail in turn, and compares the call with an undisturbed one."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

import pytest
from aiobotocore.httpsession import AIOHTTPSession
from botocore.exceptions import ReadTimeoutError
from botocore.httpsession import URLLib3Session
from fake import Store

from strongroom import MissingItemError, client
from strongroom.outage import Outage

HUNG = 599
"""Stands for no response: the client gets the error of its timeout at once."""
FAULTS = [
    ("refuses", (403, "AccessDenied"), False),
    ("refuses", (403, "AccessDenied"), True),
    ("rejects the key of", (403, "InvalidAccessKeyId"), False),
    ("throttles", (503, "SlowDown"), False),
    ("throttles", (503, "SlowDown"), True),
    ("hangs in", (HUNG, ""), False),
]
"""Each with its response, and whether all later requests get it too."""
ABSENT = "absent"
Call = Callable[[], Any]


def without_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients give up after one attempt, as they would after their last."""
    send, send_async, wait = URLLib3Session.send, AIOHTTPSession.send, Outage.wait

    def timed_out(response: Any) -> Any:
        if response.status_code == HUNG:
            response.raw.close()
            raise ReadTimeoutError(endpoint_url=response.url)
        return response

    async def sent(*request: Any) -> Any:
        return timed_out(await send_async(*request))

    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    monkeypatch.setattr(URLLib3Session, "send", lambda *request: timed_out(send(*request)))
    monkeypatch.setattr(AIOHTTPSession, "send", sent)
    monkeypatch.setattr(Outage, "wait", lambda self, error, what, _: wait(self, error, what, 0))


def check(
    store: Store,
    prepare: Callable[[], Call],
    observe: Callable[[], dict[str, Any]] | None = None,
    *,
    is_long: bool = False,
) -> Any:
    """`prepare` makes the call while the store works. `observe` says what is stored after it.

    A disturbed call must return and store the same, or raise an error that does not say "absent".
    Then each thing is stored as before the call, or as after it. Returns the right result.
    In a long call, the faults take turns, so each request meets only one of them.
    """
    objects, look = dict(store.objects), observe or (lambda: dict(store.objects))
    before = look()

    def attempt(fault: _Fault) -> tuple[Any, dict[str, Any]]:
        store.objects = dict(objects)
        client._without_batches.clear()
        call = prepare()
        store.intercept = fault
        result = _result(call)
        store.intercept = lambda *_: None
        return result, look()

    counter = _Fault(None, 0, lasts=False)
    right, after = attempt(counter)
    if isinstance(right, BaseException):
        raise right
    requests = range(counter.requests)
    turns = zip(itertools.cycle(FAULTS), requests)
    for (name, refusal, lasts), first in turns if is_long else itertools.product(FAULTS, requests):
        fault = _Fault(refusal, first, lasts)
        result, stored = attempt(fault)
        what = f"the store {name} {fault.victim}{' and all later requests' * lasts}"
        if isinstance(result, BaseException):
            for key, value in before.items():
                assert stored.get(key) in (value, after.get(key)), f"{what}: {key} is damaged"
        else:
            assert result == right, f"{what}: {result!r} in place of {right!r}"
            assert stored == after, what
    return right


def _result(call: Call) -> Any:
    try:
        return call()
    except (FileNotFoundError, KeyError, StopIteration) as error:
        is_refusal = isinstance(error, MissingItemError) and error.code == "AccessDenied"
        return error if is_refusal else ABSENT
    except (AssertionError, KeyboardInterrupt, pytest.fail.Exception):
        raise
    except BaseException as error:
        # A command exits, and PyTorch's `CheckpointException` is no `Exception`. The frames would
        # keep files open.
        return error.with_traceback(None)


@dataclass
class _Fault:
    """Begins with one request. Unless it `lasts`, it hits only those that a policy would treat
    alike: the same operation, for the same name or below it.
    """

    refusal: tuple[int, str] | None
    first: int
    lasts: bool
    requests: int = 0
    victim: str | None = None
    _lock = threading.Lock()

    def __call__(self, method: str, target: str) -> tuple[int, str] | None:
        url = urlsplit(target)
        query = parse_qs(url.query, keep_blank_values=True)
        operation = "LIST" if "list-type" in query else f"{method} {min(query, default='')}"
        request = f"{operation} {unquote(url.path)} {query.get('prefix', [''])[0]}"
        with self._lock:
            if self.requests == self.first:
                self.victim = request
            self.requests += 1
        if self.victim is not None and (self.lasts or request.startswith(self.victim)):
            return self.refusal
        return None
