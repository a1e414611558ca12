"""What a mirror guards, what replication goes on without, and whether a failover is safe."""

import io
import re
import time

import pytest
from halls import end_waiting_time, two_halls, wait_until
from steward import MIB
from test_transfer import bodies, carry, export, fill, refusal, replicate

CLIENT_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}


@pytest.fixture(scope="module")
def halls(tmp_path_factory):
    with two_halls(tmp_path_factory.mktemp("halls")) as started:
        yield started


def mirrored(a, b, bucket, objects):
    fill(a, bucket, objects)
    a.both(f"strongroom site approve hall-b {bucket} --replicate")
    replicate(a, b, bucket)


def incomplete(near, far, bucket):
    words = f"s3://{bucket} --to {far.name} {far.target()} --once"
    return near.run(f"strongroom dataset replicate {words}", code=1)


def lag(hall, bucket):
    return hall.json(f"strongroom dataset transfers s3://{bucket}")["replications"][0]


def default_key(hall, bucket, name):
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": name}
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
    hall.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=rules)


def test_an_older_version_arrives_and_the_mirror_stays(halls):
    a, b = halls
    fill(a, "older", {"key": b"first"})
    for version, body in (("v1", b"second"), ("v2", b"third"), ("v3", b"fourth")):
        a.run(f"strongroom dataset tag s3://older {version}")
        a.s3.put_object(Bucket="older", Key="key", Body=body)
    carry(a, b, "older", "v3")
    export(a, "older", "v1", "one")
    assert "older stays as it is" in b.run("strongroom dataset import /media/one s3://older")
    assert (bodies(b, "older"), bodies(b, "older--v1")) == ({"key": b"third"}, {"key": b"first"})
    export(a, "older", "v2", "two")
    b.run("strongroom dataset import /media/two s3://older --go-back")
    assert bodies(b, "older") == {"key": b"second"}


def test_a_mirror_that_media_have_begun_gets_the_older_versions(halls):
    a, b = halls
    fill(a, "seeded", {"key": b"first"})
    for version, body in (("v1", b"second"), ("v2", b"third")):
        a.run(f"strongroom dataset tag s3://seeded {version}")
        a.s3.put_object(Bucket="seeded", Key="key", Body=body)
    carry(a, b, "seeded", "v2")
    a.both("strongroom site approve hall-b seeded --replicate")
    replicate(a, b, "seeded")
    assert (bodies(b, "seeded"), bodies(b, "seeded--v1")) == ({"key": b"third"}, {"key": b"first"})
    check = f"strongroom dataset failover-check s3://seeded {b.target()}"
    assert "the mirror is ready" in a.run(check)

    # What the other site has removed stays removed, and the check says so.
    b.run("strongroom dataset rm s3://seeded v1")
    replicate(a, b, "seeded")
    assert "would lack data set versions: v1" in a.run(check, code=1)


def test_one_bad_object_stops_nothing_else_and_is_tried_again(halls):
    a, b = halls
    mirrored(a, b, "mixed", {"own": b"earlier"})
    a.run("strongroom kms-key add held")
    named = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "held"}
    a.s3.put_object(Bucket="mixed", Key="named", Body=b"named", **named)
    a.run("strongroom dataset tag s3://mixed v1")
    a.s3.put_object(Bucket="mixed", Key="own", Body=b"later", **CLIENT_KEY)
    a.s3.put_object(Bucket="mixed", Key="plain", Body=b"plain")
    for _ in range(2):
        said = incomplete(a, b, "mixed")
        assert "v1 is not sent: named" in said and "own: it is encrypted under a client's" in said
        assert bodies(b, "mixed") == {"own": b"earlier", "plain": b"plain"}
        assert lag(a, "mixed")["left_out"] == 2 and lag(a, "mixed")["lag_seconds"] > 0
    assert len(a.json("strongroom dataset transfers s3://mixed")["exports"]) == 2
    assert "left out: 2" in b.run("strongroom dataset promote s3://mixed --dry-run")
    assert "DIFFERS" in a.run(f"strongroom dataset compare s3://mixed {b.target()}", code=1)

    b.run("strongroom kms-key add here")
    default_key(b, "mixed", "here")
    assert "objects left out: 1" in incomplete(a, b, "mixed")
    assert bodies(b, "mixed--v1") == {"named": b"named", "own": b"earlier"}
    a.s3.delete_object(Bucket="mixed", Key="own")
    replicate(a, b, "mixed")
    assert bodies(b, "mixed") == {"named": b"named", "plain": b"plain"}
    assert lag(a, "mixed")["lag_seconds"] == 0
    assert a.json(f"strongroom dataset compare s3://mixed {b.target()}")["buckets_equal"]


def test_both_sites_say_what_a_promotion_would_lack(halls):
    a, b = halls
    check = f"strongroom dataset failover-check s3://deeds {b.target()}"
    a.s3.create_bucket(Bucket="deeds", ObjectLockEnabledForBucket=True)
    a.both("strongroom site approve hall-b deeds --replicate")
    assert "no such bucket" in a.run(check, code=1)
    a.s3.put_object(Bucket="deeds", Key="deed", Body=b"original")
    replicate(a, b, "deeds")
    assert "the mirror is ready" in a.run(check)
    for body in (b"amended", b"amended again"):
        a.s3.put_object(Bucket="deeds", Key="deed", Body=body)
    assert "what the sender has changed" in a.run(check, code=1)
    replicate(a, b, "deeds")
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 6}}
    lock = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    a.s3.put_object_lock_configuration(Bucket="deeds", ObjectLockConfiguration=lock)
    replicate(a, b, "deeds")
    for said in (a.run(check, code=1), b.run("strongroom dataset promote s3://deeds")):
        assert "default retention (governance, 6 days)" in said
        assert "older object versions, which may be locked: at least 1" in said

    compare = f"strongroom dataset compare s3://deeds {b.target()}"
    assert "both buckets are writable" in a.run(compare, code=1)
    incomplete(a, b, "deeds")
    assert lag(a, "deeds")["mirror_lost"] and lag(a, "deeds")["lag_seconds"] > 0
    assert "mirror at hall-b" in a.run("strongroom bucket relabel deeds SECRET --reason raised")


def test_replaced_objects_stay_whatever_the_carrier_removes(halls):
    a, b = halls
    fill(a, "models", {"model": b"first"})
    a.run("strongroom dataset tag s3://models v1")
    a.both("strongroom site approve hall-b models --replicate")
    replicate(a, b, "models")
    for body in (b"second", b"third"):
        time.sleep(1)  # States are recalled by the second.
        a.s3.put_object(Bucket="models", Key="model", Body=body)
        replicate(a, b, "models")
    named, kept, _ = b.json("strongroom dataset ls s3://models")
    removing = f"strongroom dataset rm s3://models v{kept['version']}"
    assert "only two operators remove it" in b.run(removing, code=1)
    b.run("strongroom dataset rm s3://models v1")
    recalled = b.json(f"strongroom dataset recall s3://models {kept['created']}")
    assert bodies(b, recalled["name"])["model"] == b"second"
    (moved,) = (
        it
        for it in b.json("strongroom dataset ls s3://models")
        if it["identity"] == named["identity"]
    )
    assert bodies(b, moved["name"]) == {"model": b"first"}


def test_a_version_that_is_named_again_costs_its_difference_and_takes_its_name(halls):
    a, b = halls
    fill(a, "renamed", {"large": bytes(2 * MIB), "label": b"wrong"})
    a.run("strongroom dataset tag s3://renamed v1")
    a.both("strongroom site approve hall-b renamed --replicate")
    replicate(a, b, "renamed")
    a.run("strongroom dataset rm s3://renamed v1")
    a.s3.put_object(Bucket="renamed", Key="label", Body=b"right")
    a.run("strongroom dataset tag s3://renamed v1")
    comparing = f"strongroom dataset compare s3://renamed v1 {b.target()}"
    assert "another version" in a.run(comparing, code=1)
    assert "MiB sent" not in replicate(a, b, "renamed")
    wait_until(lambda: bodies(b, "renamed--v1")["label"] == b"right")
    a.run(comparing)
    assert len(b.json("strongroom dataset ls s3://renamed")) == 2


def test_the_way_back_lists_what_was_not_sent_and_keeps_named_keys(halls):
    a, b = halls
    for hall, name in ((a, "usual"), (a, "narrow"), (b, "theirs")):
        hall.run(f"strongroom kms-key add {name}")
    for hall, name in ((a, "usual"), (b, "theirs")):
        hall.s3.create_bucket(Bucket="back")
        default_key(hall, "back", name)
    narrow = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "narrow"}
    a.s3.put_object(Bucket="back", Key="secret", Body=b"secret", **narrow)
    a.both("strongroom site approve hall-b back --replicate")
    replicate(a, b, "back")
    a.s3.put_object(Bucket="back", Key="only-here", Body=b"x")
    b.run("strongroom dataset promote s3://back")
    a.run("strongroom site withdraw hall-b back")
    wait_until(lambda: not a.json("strongroom dataset ls s3://back"))
    diff = re.search("strongroom dataset diff.*", a.run("strongroom dataset demote s3://back"))
    change, warning = a.run(diff[0]).splitlines()
    assert change.split() == ["added", "only-here"] and "deletions may be missing" in warning
    b.both("strongroom site approve hall-a back --replicate")
    replicate(b, a, "back")
    assert a.s3.head_object(Bucket="back", Key="secret")["SSEKMSKeyId"].endswith("narrow")


def test_the_way_back_is_refused_to_a_bucket_that_lacks_a_confirmed_transfer(halls):
    a, b = halls
    mirrored(a, b, "forgotten", {"key": b"confirmed"})
    fill(b, "stranger", {"key": b"other"})
    a.run("strongroom dataset demote s3://forgotten")
    b.both("strongroom site approve hall-a stranger --replicate")
    line = f"strongroom dataset replicate s3://stranger --to hall-a {a.target()} --once"
    assert "lacks transfer 1" in b.run(f"{line} --target s3://forgotten", code=1)
    assert bodies(a, "forgotten") == {"key": b"confirmed"}
    b.run(f"{line} --target s3://forgotten --go-back")
    assert bodies(a, "forgotten") == {"key": b"other"}


def test_a_mirror_that_a_transfer_has_filled_is_promoted(halls):
    a, b = halls
    mirrored(a, b, "full", {"1": bytes(MIB)})
    b.run("strongroom bucket quota full --bytes 2500KiB")
    for key in ("1", "2"):
        a.s3.put_object(Bucket="full", Key=key, Body=b"x" * MIB)
    assert "quota" in incomplete(a, b, "full").lower()
    b.run("strongroom dataset promote s3://full")
    assert bodies(b, "full") == {"1": bytes(MIB)}
    assert refusal(b.s3.put_object, Bucket="full", Key="3", Body=bytes(MIB)) == "QuotaExceeded"


def test_one_carrier_finds_the_approved_buckets(halls):
    a, b = halls
    for hall in halls:
        hall.use("secret")
    try:
        for bucket in ("chosen", "later", "unapproved"):
            fill(a, bucket, {"key": bucket.encode()})
        a.both("strongroom site approve hall-b chosen --replicate")
        words = f"--all --to hall-b {b.target()} --interval 1"
        with a.begin(f"strongroom dataset replicate {words}") as carrier:
            try:
                assert any("has chosen--v" in line for line in carrier.stdout)
                a.both("strongroom site approve hall-b later --replicate")
                assert any("has later--v" in line for line in carrier.stdout)
            finally:
                carrier.kill()
        assert bodies(b, "later") == {"key": b"later"}
        assert refusal(b.s3.head_bucket, Bucket="unapproved") == "404"
    finally:
        for hall in halls:
            hall.use("open")


def test_an_erasure_that_waits_takes_what_a_transfer_brings_again(halls):
    a, b = halls
    records = {"small": b"record", "in-parts": b"r" * 9 * MIB}

    def send(objects):
        for key, body in objects.items():
            a.s3.upload_fileobj(io.BytesIO(body), "again", key)
        return re.findall(r"again--v\d+", replicate(a, b, "again"))[-1]

    mirrored(a, b, "again", {"other": b"stays"})
    send(records)
    fill(b, "deleted", {"key": b"record"})
    targets = "--erase again/small --erase again/in-parts --erase deleted/key"
    b.both(f"strongroom destroy begin --reason r --after 1h {targets}")
    b.s3.delete_object(Bucket="deleted", Key="key")
    mirrored(a, b, "deleted", {"key": b"record"})
    between = send(dict.fromkeys(records, b"corrected"))
    send(records)
    end_waiting_time(b)
    wait_until(
        lambda: not re.search('"(Waiting|Deleting)"', b.run("strongroom destroy status --json"))
    )
    for bucket, key in (("again", "small"), ("again", "in-parts"), ("deleted", "key")):
        assert refusal(b.s3.get_object, Bucket=bucket, Key=key) == "ObjectErased"
    assert bodies(b, between) == {"other": b"stays"} | dict.fromkeys(records, b"corrected")
