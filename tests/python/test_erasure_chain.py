"""Where else a record has gone: to another name, to a mirror's fork, and to a third site."""

import contextlib
import re

from halls import Hall, two_halls, wait_until
from test_erasure import BEGIN, finish, receipt
from test_transfer import bodies, fill, replicate


@contextlib.contextmanager
def three_halls(desk):
    third = contextlib.closing(Hall("hall-c", desk, "SECRET", is_isolated=False))
    with third as c, two_halls(desk) as (a, b):
        for here, there in ((a, c), (c, a), (b, c), (c, b)):
            there.run("strongroom site show > site.json")
            here.both(f"strongroom site add {there.name} site.json --label 0=0")
        yield a, b, c


def test_a_second_mirror_follows_a_promoted_site(tmp_path):
    with three_halls(tmp_path) as (a, b, c):
        fill(a, "corpus", {"large": bytes(3 << 20)})
        a.run("strongroom dataset tag s3://corpus v1")
        for mirror in (b, c):
            a.s3.put_object(Bucket="corpus", Key=mirror.name, Body=b"late")
            a.both(f"strongroom site approve {mirror.name} corpus --replicate")
            replicate(a, mirror, "corpus")
        b.run("strongroom dataset promote s3://corpus")
        b.s3.put_object(Bucket="corpus", Key="new", Body=b"new")
        b.both("strongroom site approve hall-c corpus --replicate")
        c.run("strongroom dataset promote s3://corpus")
        kept = re.search(r"kept as (\S+\d)", c.run("strongroom dataset demote s3://corpus"))[1]
        sent = re.findall(r'"sent_bytes":(\d+)', replicate(b, c, "corpus", "--json"))
        assert 0 < sum(map(int, sent)) < 1 << 20
        assert bodies(c, "corpus") == bodies(b, "corpus")
        assert bodies(c, kept)["hall-c"] == b"late"


def test_a_receipt_stays_outstanding_while_any_site_has_the_record(tmp_path):
    with three_halls(tmp_path) as (a, b, c):

        def send(here, there, version):
            here.both(f"strongroom site approve {there.name} corpus --replicate")
            medium = f"{there.name}-{version}"
            (tmp_path / medium).mkdir()
            here.run(f"strongroom dataset export s3://corpus {version} {medium} --to {there.name}")
            confirm(here, there, version)

        def confirm(here, there, version, code=0):
            medium = f"{there.name}-{version}"
            there.run(
                f"strongroom dataset import {medium} s3://corpus --create --receipt got.json", code
            )
            here.run("strongroom dataset confirm s3://corpus got.json")

        def publish(version):
            a.run(f"strongroom dataset tag s3://corpus {version}")
            send(a, b, version)
            send(b, c, version)

        def asked(hall):
            commands = "".join(
                it["to_follow"] for it in hall.json("strongroom site ls")["erasures"]
            )
            return {key for key in ("forked", "onward") if key in commands}

        fill(a, "corpus", {"forked": b"1", "onward": b"2", "stays": b"3"})
        publish("v1")
        b.run("strongroom dataset fork s3://corpus v1 s3://work --create")
        b.s3.get_object(Bucket="work", Key="forked")["Body"].read()
        report = "strongroom audit report --reads"
        assert "work/forked" in b.run(f"{report} --object corpus/forked")
        assert "corpus--v1/forked" in b.run(f"{report} --object work/forked --full")
        said = b.run(f"{report} --dataset work")
        assert ("--dataset corpus" in said, f"site {c.name}" in said) == (True, True)
        assert "operator" not in said
        b.s3.delete_object(Bucket="work", Key="onward")
        for key in ("forked", "onward"):
            a.s3.delete_object(Bucket="corpus", Key=key)
        publish("v2")
        for hall in (a, b):
            hall.run("strongroom dataset rm s3://corpus v1")
            where = "strongroom dataset where corpus/onward"
            wait_until(lambda hall=hall, where=where: "other sites only" in hall.run(where))
        fill(a, "moved", {"old": b"4"})
        a.s3.copy_object(Bucket="moved", Key="new", CopySource="moved/old")

        begin = f"{BEGIN} --after 0m --erase corpus/forked --erase corpus/onward --erase moved/new"
        rows = a.run(f"{begin} --dry-run").splitlines()
        assert any(it.startswith("STAYS: source") and it.endswith("moved/old") for it in rows)
        a.both(begin)
        finish(a)
        publish("v3")
        assert (asked(b), asked(c)) == ({"forked"}, {"onward"})
        c.run("strongroom site decline corpus")
        confirm(b, c, "v3", code=1)
        confirm(a, b, "v3", code=1)
        _, findings = receipt(a)
        assert [it["obstacle"] for it in findings["moved/new"]["remaining"]] == ["not_approved"]
        assert findings["corpus/forked"]["sites"] == [{"site": "hall-b", "answer": None}]
        assert findings["corpus/onward"]["sites"] == [{"site": "hall-b", "answer": "declined"}]
        assert "work#" in b.run("strongroom bucket relabel corpus GEHEIM")
