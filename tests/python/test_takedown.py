"""Takedown lists that fill several commands and letters."""

import collections
import hashlib
import unicodedata

import pytest
from halls import end_waiting_time, two_halls, wait_until
from test_erasure import BEGIN, RECORD, finish, put, read, receipt, shard
from test_transfer import carry, refusal, replicate

LISTED = 1100


def sha256(body):
    return hashlib.sha256(body).hexdigest()


def deliver(hall, files):
    (hall.desk / "delivery").mkdir()
    for name, body in files.items():
        (hall.desk / "delivery" / name).write_bytes(body)
    hall.run("strongroom dataset import delivery s3://corpus --tag v1 --create")


def deletions(hall, key):
    return hall.run(f"strongroom audit report --object corpus/{key}").count("has deleted it")


@pytest.fixture
def halls(tmp_path):
    with two_halls(tmp_path) as both:
        yield both


def test_one_receipt_gives_the_outcome_of_each_line(halls):
    a, _ = halls
    accent = unicodedata.normalize("NFD", "é.jpg")
    files = {it: it.encode() for it in ("plain", accent, "by-sha", "by-md5", "twice", "stays")}
    for number in "12":
        files[f"{number}.tar"] = shard({"a.jpg": RECORD, accent: RECORD, "b.jpg": number.encode()})
    deliver(a, files)
    a.run("strongroom dataset fork s3://corpus v1 s3://work --create")
    a.s3.copy_object(Bucket="work", Key="renamed", CopySource="corpus/plain")
    put(a, "corpus/again", b"twice")
    a.s3.create_bucket(Bucket="worm", ObjectLockEnabledForBucket=True)
    a.s3.put_object(Bucket="worm", Key="held", Body=b"h", ObjectLockLegalHoldStatus="ON")
    sums = {sha256(b"by-sha"): "erased", sha256(b"never"): "not_found"}
    sums[hashlib.md5(b"by-md5").hexdigest()] = "erased"
    sums[hashlib.md5(b"late").hexdigest()] = "outstanding"
    rows = ["plain", "é.jpg", "twice", "never", "s3://worm/held", "1.tar,a.jpg", "1.tar,é.jpg"]
    rows += ["2.tar,a.jpg", "2.tar,c.jpg", *(f",,{it}" for it in sums)]
    (a.desk / "order.csv").write_text("\n".join(["key,member,hash", *rows]))
    saved = "\r\n\r\n".join(["Key,Member,Hash", *rows[::-1]]).replace(",", ";")
    (a.desk / "saved.csv").write_bytes(saved.encode("utf-16"))

    begin = f"{BEGIN} --after 1h --in corpus --erase-list"
    names = a.json(f"{begin} order.csv --dry-run")["names"]
    staying = [(it["fate"], it["key"]) for it in names if it["fate"] in ("equal", "locked")]
    assert staying == [("locked", "held"), ("equal", "again")]
    digest = a.json(f"{begin} order.csv")["list"]["digest"]
    assert "begins in 1h" in a.run(f"{begin} saved.csv", operator="profile-2.toml")
    put(a, "corpus/late", b"late")
    end_waiting_time(a)
    wait_until(lambda: "dataset redact" in a.run("strongroom destroy status"))
    assert a.json("strongroom dataset redact")["rewritten"] == 6
    assert finish(a) == {}

    text, findings = receipt(a)
    missed = {key: it["outcome"] for key, it in findings.items() if it["outcome"] != "erased"}
    assert missed == {
        **dict.fromkeys(("corpus/never", "corpus/2.tar"), "not_found"),
        **dict.fromkeys(("corpus/twice", "worm/held"), "outstanding"),
    }
    signed = a.json(f"strongroom destroy verify receipt --ca {a.data}/ca.pem")
    assert {it["target"]["sum"]: it["outcome"] for it in signed["sums"]} == sums
    assert (signed["not_checked"], digest in text) == (1, True)
    left = a.state("work")
    assert sorted(left) == ["1.tar", "2.tar", "stays"]
    assert [left[it]["Body"].count(RECORD) for it in ("1.tar", "2.tar")] == [0, 1]
    assert [deletions(a, key) for key in ("by-sha", "never")] == [1, 0]
    assert "has not erased all" in a.run("strongroom audit report --object worm/held")


def test_the_audit_has_what_a_cancelled_list_has_erased(halls):
    a, _ = halls
    deliver(a, {"a": b"1", "b.tar": shard({"a.jpg": RECORD}), "c": b"2"})
    (a.desk / "order.csv").write_text("key,member\na\nb.tar,a.jpg\nc")
    a.both(f"{BEGIN} --after 0m --in corpus --erase-list order.csv")
    wait_until(lambda: "dataset redact" in a.run("strongroom destroy status"))
    a.run(f"strongroom destroy cancel {a.json('strongroom destroy status')[-1]['number']}")
    assert [deletions(a, key) for key in ("a", "b.tar", "c")] == [1, 0, 0]
    assert "had begun to erase" in a.run("strongroom audit report --object corpus/b.tar")


@pytest.mark.parametrize("is_on_media", [False, True])
def test_one_command_follows_a_long_list_at_a_mirror(halls, is_on_media):
    a, b = halls

    def send(version):
        a.run(f"strongroom dataset tag s3://corpus {version}")
        carry(a, b, "corpus", version) if is_on_media else replicate(a, b, "corpus")

    deliver(a, {str(number): b"%d" % number for number in range(LISTED + 1)})
    a.both("strongroom site approve hall-b corpus --replicate")
    send("v2")
    (a.desk / "order.txt").write_text("".join(f"corpus/{it}\n" for it in range(LISTED)))
    a.both(f"{BEGIN} --after 0m --erase-list order.txt")
    finish(a)
    send("v3")
    assert f"{LISTED} requests wait" in b.run("strongroom site ls")
    b.both(f"{BEGIN} --after 0m --follow corpus")
    finish(b)
    send("v4")
    sites = (site for it in receipt(a)[1].values() for site in it["sites"])
    assert collections.Counter(next(iter(it["answer"])) for it in sites) == {"followed": LISTED}
    assert refusal(b.s3.get_object, Bucket="corpus--v2", Key="7") == "ObjectErased"
    assert read(b, f"corpus/{LISTED}") == b"%d" % LISTED


def test_a_site_is_asked_for_a_folder_that_only_it_still_has(halls):
    a, b = halls

    def send(version):
        a.run(f"strongroom dataset tag s3://corpus {version}")
        carry(a, b, "corpus", version)

    def answers():
        return [site["answer"] for site in receipt(a)[1]["corpus/author/"]["sites"]]

    a.s3.create_bucket(Bucket="corpus")
    for key in ("author/a", "stays"):
        put(a, f"corpus/{key}", key.encode())
    send("v1")
    a.s3.delete_object(Bucket="corpus", Key="author/a")
    send("v2")
    a.run("strongroom dataset rm s3://corpus v1")
    wait_until(lambda: "author/a" not in a.run(f"{BEGIN} --erase corpus/author/ --dry-run"))
    a.both(f"{BEGIN} --after 0m --erase corpus/author/")
    finish(a)
    send("v3")
    assert answers() == [None]
    (request,) = b.json("strongroom site ls")["erasures"]
    b.both(request["to_follow"].replace("--after 1d", "--after 0m"))
    finish(b)
    send("v4")
    assert refusal(b.s3.get_object, Bucket="corpus--v1", Key="author/a") == "ObjectErased"
    assert [next(iter(it)) for it in answers()] == ["followed"]
