"""A job that writes and reads with boto3 at its defaults, through each gateway that is ready."""

import itertools
import random
import statistics
import threading
import time
import urllib.request
from dataclasses import dataclass
from typing import Any

import boto3

from .hall import GATEWAYS, Hall, address

BUCKET = "corpus"
# In the metadata, in one shard, and in all.
SIZES = (900, 50_000, 1_500_000)
PAUSE = 0.2
HEALTH_PORT = 9002


@dataclass(frozen=True)
class Request:
    gateway: str
    what: str
    began: float
    seconds: float
    failure: str


def client(hall: Hall, gateway: str) -> Any:
    return boto3.client(
        "s3",
        "us-east-1",
        endpoint_url=f"https://{address(gateway)}:9443",
        verify="operator/ca.pem",
        aws_access_key_id=hall.key["id"],
        aws_secret_access_key=hall.key["secret"],
    )


def content(key: str) -> bytes:
    return random.Random(key).randbytes(int(key.split("/")[-1]))


class Job:
    def __init__(self, hall: Hall):
        self.clients = {it: client(hall, it) for it in GATEWAYS}
        self.clients["g2"].create_bucket(Bucket=BUCKET)
        self.acknowledged: list[str] = []
        self.requests: list[Request] = []
        self.ready = dict.fromkeys(GATEWAYS, True)
        # When each gateway was found not ready.
        self.unready: dict[str, list[float]] = {it: [] for it in GATEWAYS}
        self.ends = threading.Event()
        work = [(self._work, it) for it in itertools.product(GATEWAYS, SIZES)]
        work += [(self._balance, (it,)) for it in GATEWAYS]
        self.threads = [threading.Thread(target=to, args=args, daemon=True) for to, args in work]
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.ends.set()
        for thread in self.threads:
            thread.join()

    def through_ready(self) -> list[Request]:
        """The others were under way when their gateway said that it is not ready."""

        def was_ready(it: Request) -> bool:
            return not any(0 < at - it.began < it.seconds for at in self.unready[it.gateway])

        return list(filter(was_ready, self.requests))

    def usual_after(self, fault: float, end: float) -> float:
        """The seconds after the fault from which on requests took as long as before it."""
        requests = self.through_ready()
        usual = 3 * statistics.mean(it.seconds for it in requests if it.began < fault) + 0.05
        last = 0.0
        for second in range(int(end - fault)):
            some = [it for it in requests if int(it.began - fault + 1) == second + 1]
            if some and statistics.mean(it.seconds for it in some) > usual:
                last = max(last, *(it.began + it.seconds - fault for it in some))
        return last

    def read(self, gateway: str, key: str) -> None:
        body = self.clients[gateway].get_object(Bucket=BUCKET, Key=key)["Body"].read()
        assert body == content(key), f"{key} has wrong bytes"

    def _write(self, gateway: str, key: str) -> None:
        self.clients[gateway].put_object(Bucket=BUCKET, Key=key, Body=content(key))
        self.acknowledged.append(key)

    def _work(self, gateway: str, size: int) -> None:
        for number, call in (
            (it, to) for it in itertools.count() for to in (self._write, self.read)
        ):
            if self.ends.wait(PAUSE):
                return
            key = f"{gateway}/{number}/{size}"
            if not self.ready[gateway] or (call == self.read and key not in self.acknowledged):
                continue
            began, failure = time.monotonic(), ""
            try:
                call(gateway, key)
            except Exception as error:
                failure = f"{key}: {error!r}"
            what, seconds = f"{call.__name__} {size}", time.monotonic() - began
            self.requests.append(Request(gateway, what, began, seconds, failure))

    def _balance(self, gateway: str) -> None:
        """Like a load balancer, it takes a gateway that does not answer in time for not ready."""
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        while not self.ends.wait(0.5):
            try:
                direct.open(f"http://{address(gateway)}:{HEALTH_PORT}/readyz", timeout=5).close()
                self.ready[gateway] = True
            except OSError:
                self.ready[gateway] = False
                self.unready[gateway].append(time.monotonic())
