"""Servers that run, but hardly, and links that lose some of their traffic."""

import itertools
import os
import subprocess
from collections.abc import Callable, Iterator

from ..findings import Promise
from ..life import Life
from ..s3 import NO_ANSWER
from ..site import shell, until
from .faults import break_, must_tolerate, servers
from .table import step

PORTS = {"metadata": 9011, "storage": 9100}
LOSSES = {"large-frames": "meta length > 1500", "packets": "numgen random mod 100 < 10"}
# `service.sh` gives gateways this group, so that a rule can tell their packets.
GATEWAY_GROUP = 9443
NAMED_WITHIN = 60
# It follows the server through restarts.
STARVE = """
while :; do
    server=$(cat "$0") && kill -STOP $server; sleep 0.4
    kill -CONT $server; [ -f "$0.fed" ] && exec rm "$0.fed"; sleep 0.1
done
"""
TABLES = itertools.count()


def listeners(life: Life) -> Iterator[tuple[str, str]]:
    return (it for role in PORTS for it in servers(life, role))


def break_half(life: Life, name: str, server: str, what: str, begin: Callable) -> None:
    """`begin` returns the repair. With no other trouble, `status` must name this one."""
    is_alone, repairs = not life.halls[name].troubles, []
    break_(life, name, f"{server} {what}", server.split("/")[1], lambda: repairs[0]())
    repairs.append(begin())
    must_tolerate(life, name)
    site = life.sites[name]

    def is_named() -> bool:
        life.probe(name, 0)
        return bool(site.status().get("checkup", {}).get("troubles"))

    if is_alone and not until(is_named, NAMED_WITHIN, pause=1):
        life.report(Promise.TRUE, "what is half broken is named", site.ask("status").text)


def dropping(life: Life, name: str, server: str, hook: str, match: str) -> Callable[[], None]:
    machine, role = server.split("/")
    address, port, table = life.sites[name].address(machine), PORTS[role], f"t{next(TABLES)}"
    rules = [f"ip {it}addr {address} tcp {it}port {port} {match} drop;" for it in "sd"]
    chain = f"chain c {{ type filter hook {hook} priority 0; {' '.join(rules)} }}"
    shell("ip", "link", "set", "lo", "gso_max_segs", "1")
    shell("nft", f"table ip {table} {{ {chain}; }}")
    return lambda: shell("nft", "delete", "table", "ip", table)


@step("servers", 1, listeners)
def starve(life: Life, name: str, server: str) -> None:
    pid = life.sites[name].folder / f"{server}.pid"

    def begin() -> Callable[[], None]:
        loop = subprocess.Popen(["sh", "-c", STARVE, pid], stderr=subprocess.DEVNULL)

        def feed() -> None:
            pid.with_suffix(".pid.fed").touch()
            loop.wait()

        return feed

    break_half(life, name, server, "is starved", begin)


@step("servers", 2, lambda life: [(*it, loss) for it in listeners(life) for loss in LOSSES])
def lose(life: Life, name: str, server: str, loss: str) -> None:
    """Its port loses frames in both directions."""
    match, site = LOSSES[loss], life.sites[name]
    apart = site.folder / "node1/gateway.apart"
    if server.endswith("storage") and not apart.exists():
        # A local socket loses nothing.
        apart.touch()
        if life.probe(name, 0).status != NO_ANSWER:
            site.service("restart", "node1/gateway")
            until(lambda: life.probe(name, 0).status != NO_ANSWER)
    break_half(
        life, name, server, f"loses {loss}", lambda: dropping(life, name, server, "input", match)
    )


def replicas(life: Life) -> Iterator[tuple[str, str]]:
    return (it for it in servers(life, "metadata") if len(life.sites[it[0]].metadata) > 1)


@step("replicas", 2, replicas)
def cut_from_gateway(life: Life, name: str, server: str) -> None:
    """Only root has other groups, so for anybody else the step does nothing."""
    pid = (life.sites[name].folder / "node1/gateway.pid").read_text().strip()
    if os.stat(f"/proc/{pid}").st_gid == GATEWAY_GROUP:
        match = f"meta skgid {GATEWAY_GROUP}"
        break_half(
            life, name, server, "is cut", lambda: dropping(life, name, server, "output", match)
        )
