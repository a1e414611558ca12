"""Servers and users that leave a site."""

import configparser
import time
from collections.abc import Iterator

from ..findings import Promise
from ..life import Life
from ..s3 import S3, Keys
from ..site import COPIED_SECONDS, PATIENCE, until
from .access import ending_sessions
from .faults import deploy, empty, mend_all, must_tolerate, replaceable
from .table import step

SECRETS = ("root.key", "slot", "server.pem", "log", "sled")


def retirable(life: Life) -> Iterator[tuple[str, str, str]]:
    for name, server in replaceable(life):
        if not life.halls[name].troubles:
            yield from ((name, server, state) for state in ("running", "stopped"))


@step("departures", 6, retirable)
def retire_metadata_server(life: Life, name: str, server: str, state: str) -> None:
    """It erases itself, at once or when it starts again. A new server then takes its place."""
    site, hall = life.sites[name], life.halls[name]
    folder = site.folder / server
    life.await_good(name)
    # Its folder is emptied below, with the records that the disks lack.
    time.sleep(COPIED_SECONDS if hall.readings else 0)
    with ending_sessions(life, name):
        life.must(name, site.run(f"metadata remove {server}"), "`metadata remove`")
        if state == "stopped":
            site.service("stop", server)
        life.must(name, site.run(f"server rm {server}"), "`server rm`")
    if state == "stopped":
        site.service("start", server)

    def secrets() -> list[str]:
        return [it for it in SECRETS if (folder / it).exists()]

    if not until(lambda: not secrets()):
        life.report(Promise.CLOSED, "a removed server keeps no secret", f"{server}: {secrets()}")
    must_tolerate(life, name)
    site.service("stop", server)
    empty(folder)
    hall.folder_copies.discard(server)
    deploy(life, name)


@step("departures", 3, Life.working)
def remove_busy_user(life: Life, name: str) -> None:
    """The gateway still remembers the user's key when the user asks for a bucket."""
    site, user = life.sites[name], f"guest{life.moment}"
    mend_all(life, name)
    life.must(name, site.run(f"user add {user}"), "`user add`")
    printed = configparser.ConfigParser()
    printed.read_string(life.must(name, site.run(f"key add {user}"), "`key add`").out)
    keys = Keys(printed[user]["aws_access_key_id"], printed[user]["aws_secret_access_key"])
    client = S3(site.url, site.ca, keys)
    until(lambda: client.call("list_buckets", PATIENCE).ok)
    life.must(name, site.run(f"key rm {keys.id}"), "`key rm`")
    life.must(name, site.run(f"user rm {user}"), "`user rm`")
    created = client.call("create_bucket", PATIENCE, Bucket=user)
    life.record(f"{name}: S3 create_bucket {user}: {created}")
    if created.ok or site.ask(f"bucket stat {user}").ok:
        life.report(Promise.CLOSED, "a removed user gets no bucket", f"{user}: {created}")
