"""The two sites that every life begins with. They are deployed once, and then copied."""

import json
import os
import shutil
from pathlib import Path

from .people import ROLE
from .provider import TRUST
from .s3 import S3, keys_of
from .site import NAMED_KEY, PEOPLE, Answer, Site, mount, shell, until

# A bucket outside the model, for writes that only ask whether writing works.
PROBES = "probes"


def enter(folder: Path) -> None:
    """Works in memory from now on. Only the namespaces of this process see the mounts."""
    shell("ip", "link", "set", "lo", "up")
    mount(folder, 1024)
    os.chdir(folder)


def deploy(program: Path, template: Path) -> None:
    sites = [Site(name, program, print) for name in "ab"]
    sites[0].first_level = "10"
    set_up(sites)
    for site, other in (sites, sites[::-1]):
        _must(site.both(introduction(other.name)))
    for site in sites:
        site.service("stop", *(it for it in site.servers if "metadata" not in it))
        site.service("stop", *site.servers)
    shell("cp", "-a", "--sparse=always", ".", template)


def set_up(sites: list[Site]) -> None:
    for site in sites:
        site.mount_volumes()
        site.describe()
    applying = [site.begin(f"deploy apply {site.name}/cluster.toml") for site in sites]
    for process in applying:
        out, errors = process.communicate()
        _must(Answer(process.returncode, out, errors))
    for site in sites:
        _furnish(site)


def introduction(other: str) -> str:
    """The command that adds the other site. Added time must not end its keeping of states."""
    return f"site add {other} {other}.json --label 0=0 --label 1=1 --keep 30d"


def copy_desk(template: Path) -> None:
    """Copies the files that belong to neither site."""
    for file in template.iterdir():
        if file.is_file():
            shutil.copy(file, ".")


def start(site: Site, template: Path) -> None:
    site.mount_volumes()
    shell("cp", "-a", template / site.name, ".")
    site.service("start", *site.servers)


def _furnish(site: Site) -> None:
    _must(site.add_second_operator(2))
    for user in ("steward", "reader"):
        _must(site.run(f"user add {user}"))
    for person, (user, level) in PEOPLE.items():
        key = _must(site.run(f"key add {user} --label 'level {level}'")).out
        with open("credentials", "a") as file:
            file.write(key.replace(f"[{user}]", f"[{site.name}-{person}]") + "\n")
    _must(site.run(f"kms-key add {NAMED_KEY}"))
    kept_key = f"{site.name}/recovery-0.key"
    if first_key := next((site.folder / "operator").glob("recovery-*.key"), None):
        shutil.copy(first_key, kept_key)
    else:
        # The released program deploys without one.
        _must(site.run(f"recovery new-key --out {kept_key}"))
        _must(site.run(f"recovery confirm --recovery-key {kept_key}"))
    Path(f"{site.name}.json").write_text(_must(site.run("site show")).out)
    assert site.s3("steward0").call("create_bucket", 60, Bucket=PROBES).ok
    _add_role(site)


def _add_role(site: Site) -> None:
    """The role of a directory's people may read every object. Only their labels hold them back."""

    def policy(statement: dict[str, object]) -> str:
        return json.dumps({"Version": "2012-10-17", "Statement": statement})

    def allowing(action: str) -> str:
        return policy({"Effect": "Allow", "Action": action, "Resource": "*"})

    Path("iam.json").write_text(allowing("iam:*"))
    _must(site.run("user policy set steward iam iam.json"))
    iam = S3(site.url, site.ca, keys_of(f"{site.name}-steward0"), "iam")
    role = {"RoleName": ROLE, "AssumeRolePolicyDocument": policy(TRUST)}
    assert until(lambda: iam.call("create_role", 0, **role).ok, pause=0.2)
    read = {"RoleName": ROLE, "PolicyName": "read", "PolicyDocument": allowing("s3:GetObject")}
    assert iam.call("put_role_policy", 60, **read).ok
    site.role_file.write_text(iam.call("get_role", 60, RoleName=ROLE).fields["Role"]["Arn"])
    _must(site.run("user policy rm steward iam"))


def _must(answer: Answer) -> Answer:
    assert answer.ok, answer.text
    return answer
