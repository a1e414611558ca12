"""The ways in which a machine is half broken. Each lasts as long as its context."""

import contextlib
import fcntl
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass

from .hall import ROLES, VOLUMES, Hall, address, shell

FIFREEZE, FITHAW = 0xC0045877, 0xC0045878
LOST_PERCENT = 10


@dataclass(frozen=True)
class Fault:
    # It gets the machine, and the peer for a fault of one link.
    begin: Callable[[Hall, str, str], AbstractContextManager[None]]
    # What `status` may call it.
    symptoms: tuple[str, ...]


@contextlib.contextmanager
def _frozen(machine: str) -> Iterator[None]:
    folder = os.open(VOLUMES[machine], os.O_RDONLY)
    fcntl.ioctl(folder, FIFREEZE)
    try:
        yield
    finally:
        fcntl.ioctl(folder, FITHAW)
        os.close(folder)


@contextlib.contextmanager
def _stopped(process: int) -> Iterator[None]:
    os.kill(process, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(process, signal.SIGCONT)


@contextlib.contextmanager
def _stuttering(
    halt: Callable[[], AbstractContextManager[None]], halted: float, running: float
) -> Iterator[None]:
    ends = threading.Event()

    def repeat() -> None:
        while not ends.wait(running):
            with halt():
                time.sleep(halted)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ends.set()
        thread.join()


@contextlib.contextmanager
def _dropping(matches: dict[str | None, str]) -> Iterator[None]:
    """Each machine loses the arriving packets that match. `None` is the desk."""
    table = f"ip fault{time.monotonic_ns()}"
    for machine, match in matches.items():
        chain = f"chain in {{ type filter hook input priority 0; iif != lo {match} drop; }}"
        shell(f"nft 'table {table} {{ {chain}; }}'", machine)
    try:
        yield
    finally:
        for machine in matches:
            shell(f"nft delete table {table}", machine)


@contextlib.contextmanager
def _small_port(hall: Hall, machine: str, peer: str) -> Iterator[None]:
    shell(f"ip link set port-{machine} mtu 1500")
    try:
        yield
    finally:
        shell(f"ip link set port-{machine} mtu 9000")


def _lossy_port(hall: Hall, machine: str, peer: str) -> AbstractContextManager[None]:
    some = f"numgen random mod 100 < {LOST_PERCENT}"
    others = dict.fromkeys((*ROLES, None), f"ip saddr {address(machine)} {some}")
    return _dropping(others | {machine: some})


def _cut(*directions: tuple[str, str]) -> AbstractContextManager[None]:
    return _dropping({to: f"ip saddr {address(sender)}" for sender, to in directions})


def _cut_from_metadata(hall: Hall, machine: str, peer: str) -> AbstractContextManager[None]:
    return _cut(*((machine, it) for it, role in ROLES.items() if role == "metadata"))


FAULTS = {
    "volume-hangs": Fault(lambda _, it, __: _frozen(it), ("volume_hangs",)),
    "volume-slow": Fault(
        lambda _, it, __: _stuttering(lambda: _frozen(it), 0.7, 0.005), ("volume_slow",)
    ),
    "starved": Fault(
        lambda hall, it, _: _stuttering(lambda: _stopped(hall.process(it)), 0.47, 0.03),
        ("starved", "unresponsive"),
    ),
    "large-frames": Fault(_small_port, ("large_frames_lost",)),
    "lossy": Fault(_lossy_port, ("packets_lost",)),
    "cut-one-way": Fault(lambda _, it, peer: _cut((it, peer)), ("unreachable",)),
    "cut": Fault(lambda _, it, peer: _cut((it, peer), (peer, it)), ("unreachable",)),
    "cut-from-metadata": Fault(_cut_from_metadata, ("unreachable",)),
}
