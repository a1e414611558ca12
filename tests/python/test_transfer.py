"""Two clusters: media, replication, and the way back."""

import datetime
import io
import random
import shutil

import pytest
from botocore.exceptions import ClientError
from halls import manual, two_halls, wait_until
from steward import MIB

LARGE = random.Random(1).randbytes(20 * MIB)
WORDS = b"words that nobody may read on the way"


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    with two_halls(tmp_path_factory.mktemp("halls")) as halls:
        yield halls


@pytest.fixture
def halls(started):
    for hall in started:
        hall.use("open")
    shutil.rmtree(started[0].desk / "media", ignore_errors=True)
    return started


def medium(hall, name):
    folder = hall.desk / "media" / name
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def fill(hall, bucket, objects):
    hall.s3.create_bucket(Bucket=bucket)
    for key, body in objects.items():
        hall.s3.put_object(Bucket=bucket, Key=key, Body=body)


def export(hall, bucket, version, name, options=""):
    medium(hall, name)
    words = f"s3://{bucket} {version} /media/{name} --to hall-b {options}"
    return hall.json(f"strongroom dataset export {words}")["written_bytes"]


def carry(a, b, bucket, version, options=""):
    name = f"{bucket}-{version}"
    written = export(a, bucket, version, name, options)
    b.run(f"strongroom dataset import /media/{name} s3://{bucket} --create --receipt receipt.json")
    a.run(f"strongroom dataset confirm s3://{bucket} receipt.json")
    return written


def replicate(near, far, bucket, options=""):
    words = f"s3://{bucket} --to {far.name} {far.target()} --once {options}"
    return near.run(f"strongroom dataset replicate {words}")


def refusal(call, **arguments):
    with pytest.raises(ClientError) as refused:
        call(**arguments)
    return refused.value.response["Error"]["Code"]


def bodies(hall, bucket):
    return {key: it["Body"] for key, it in hall.state(bucket).items()}


def test_a_secret_version_crosses_on_damaged_media(halls):
    a, b = halls
    a.use("secret")
    fill(a, "corpus", {"empty": b"", "ä +%41?.txt": WORDS * 99, "one-piece": LARGE[: 3 * MIB]})
    a.s3.upload_fileobj(io.BytesIO(LARGE), "corpus", "in-parts")
    described = {"Metadata": {"origin": "field-notes"}, "ContentType": "text/x-a"}
    a.s3.put_object(Bucket="corpus", Key="tagged", Body=b"x", Tagging="class=a", **described)
    (a.desk / "card.md").write_text("# Licence of the corpus\n")
    a.run("strongroom dataset tag s3://corpus v3 --card card.md")
    one, two = medium(a, "one"), medium(a, "two")
    exporting = manual("air-gap.md", "dataset export") + " --medium-size 26MiB"
    approving = manual("air-gap.md", "site approve")

    a.run(approving)
    assert "site approve" in a.run(exporting, code=1)
    a.run(approving, operator="profile-2.toml")
    a.run(exporting)
    files = sorted(it for it in (a.desk / "media").rglob("*") if it.is_file())
    assert any(one.iterdir()) and any(two.iterdir())
    everything = b"".join(it.read_bytes() + bytes(it.relative_to(a.desk)) for it in files)
    for plain in (WORDS, LARGE[:32], b"in-parts", b"corpus", b"field-notes", b"SECRET"):
        assert plain not in everything and plain.hex().encode() not in everything

    group = sorted(one.glob("*/00000000.*"))
    group[3].unlink()
    group[9].write_bytes(group[9].read_bytes()[:5000] + bytes(512))
    assert "parity makes up" in a.run(manual("air-gap.md", "dataset check"))
    importing = manual("air-gap.md", "dataset import")
    assert "meant for another site" in a.run(importing.replace("corpus", "astray"), code=1)
    assert "does not cover" in b.run(importing, code=1)
    assert "corpus" not in str(b.s3.list_buckets())

    b.use("secret")
    second = "strongroom dataset import /media/two s3://corpus"
    assert "your key: GEHEIM" in b.run(second, code=1)
    assert "--packs 0" in b.run(f"{second} --create", code=1)
    assert b.state("corpus") == {}
    b.run(importing)
    assert b.state("corpus--v3") == b.state("corpus") == a.state("corpus--v3")
    here, there = (it.json("strongroom dataset ls s3://corpus")[0] for it in halls)
    assert here["identity"] == there["identity"]
    assert "Licence of the corpus" in b.run("strongroom dataset manifest s3://corpus v3")
    assert refusal(b.s3.put_object, Bucket="corpus", Key="new") == "TransferRefused"
    assert "imported before" in b.run(importing, code=1)

    a.run(manual("air-gap.md", "dataset confirm"))
    (entry,) = a.json("strongroom dataset transfers s3://corpus")["exports"]
    assert entry["confirmed"] and len(set(entry["operators"])) == 2
    assert "site approve" in a.run(exporting, code=1)


def test_more_small_objects_than_are_stored_at_once_arrive_beside_large_ones(halls):
    a, b = halls
    lengths = [0, 1, 10 << 10] * 120 + [256 << 10] * 70 + [(256 << 10) + 1, 3 * MIB]
    random.Random(2).shuffle(lengths)
    objects = {f"{at:03}": LARGE[at : at + length] for at, length in enumerate(lengths)}
    fill(a, "crowd", objects)
    a.run("strongroom dataset tag s3://crowd v1")
    carry(a, b, "crowd", "v1")
    assert bodies(b, "crowd") == objects


def test_lost_packs_are_named_and_sent_again(halls):
    a, b = halls
    fill(a, "lost", {"a": LARGE[: 9 * MIB], "b": LARGE[-9 * MIB :]})
    a.run("strongroom dataset tag s3://lost v1")
    export(a, "lost", "v1", "first", "--packs 0")
    export(a, "lost", "v1", "second", "--packs 1-")
    for file in sorted(medium(a, "first").glob("*/00000000.*"))[:3]:
        file.unlink()
    assert "--packs 0\n" in a.run("strongroom dataset check /media/first /media/second", code=1)
    importing = "strongroom dataset import /media/{} s3://lost --spool spool --create"
    assert "--packs 0." in b.run(importing.format("second"), code=1)
    export(a, "lost", "v1", "again", "--packs 0")
    b.run(importing.format("again"))
    assert b.state("lost--v1") == a.state("lost--v1")


def test_an_interrupted_transfer_goes_on_under_a_new_site_key(halls):
    a, b = halls
    fill(a, "rekeyed", {"a": LARGE[: 9 * MIB], "b": LARGE[-9 * MIB :]})
    a.run("strongroom dataset tag s3://rekeyed v1")
    export(a, "rekeyed", "v1", "first", "--packs 0")
    importing = "strongroom dataset import /media/{} s3://rekeyed --create"
    b.run(importing.format("first"), code=1)
    b.run("strongroom site new-key")
    b.run(manual("air-gap.md", "site show"))
    a.both(manual("air-gap.md", "site add"))
    assert "no longer has" in b.run(importing.format("first"), code=1)
    export(a, "rekeyed", "v1", "again")
    b.run(importing.format("again"))
    assert b.state("rekeyed--v1") == a.state("rekeyed--v1")


def change(s3, bucket, chance):
    keys = [f"{folder}/{number}" for folder in "ab" for number in range(5)]
    for key in chance.choices(keys, k=chance.randrange(12)):
        name, kind = {"Bucket": bucket, "Key": key}, chance.randrange(6)
        try:
            if kind == 0:
                s3.delete_object(**name)
            elif kind == 1:
                tags = [{"Key": "k", "Value": str(chance.random())}][: chance.randrange(2)]
                s3.put_object_tagging(**name, Tagging={"TagSet": tags})
            elif kind == 2:
                s3.copy_object(**name, CopySource=f"{bucket}/b/0", MetadataDirective="REPLACE")
            elif kind == 3 and (old := s3.list_object_versions(Bucket=bucket).get("Versions")):
                gone = chance.choice(old)
                s3.delete_object(Bucket=bucket, Key=gone["Key"], VersionId=gone["VersionId"])
            else:
                s3.put_object(**name, Body=chance.randbytes(chance.choice((0, 9, 70_000))))
        except ClientError as error:
            assert error.response["Error"]["Code"] in ("NoSuchKey", "MethodNotAllowed")


@pytest.mark.parametrize("seed", range(2))
def test_differences_from_any_base_equal_whole_copies(halls, seed):
    a, b = halls
    chance, bucket = random.Random(seed), f"random-{seed}"
    fill(a, bucket, {"b/0": b"first"})
    if seed % 2:
        a.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for number in range(1, 9):
        change(a.s3, bucket, chance)
        a.run(f"strongroom dataset tag s3://{bucket} v{number}")
    for number in range(1, 9):
        since = f"--since v{chance.randrange(1, number)}" if number not in (1, 6) else ""
        carry(a, b, bucket, f"v{number}", since)
        assert b.state(bucket) == a.state(f"{bucket}--v{number}"), since
    assert b.state(f"{bucket}--v2") == a.state(f"{bucket}--v2")


def test_a_difference_is_small_and_needs_its_base(halls):
    a, b = halls
    fill(a, "small", {str(it): LARGE[it << 16 :][: 1 << 16] for it in range(100)})
    a.run("strongroom dataset tag s3://small v1")
    a.s3.put_object(Bucket="small", Key="7", Body=LARGE[-1 << 16 :])
    a.run("strongroom dataset tag s3://small v2")
    whole = export(a, "small", "v1", "whole")
    assert export(a, "small", "v2", "difference", "--since v1") < 0.011 * whole
    importing = "strongroom dataset import /media/{} s3://{} --create"
    assert "import that first" in b.run(importing.format("difference", "small"), code=1)
    b.run(importing.format("whole", "small"))
    b.run(importing.format("difference", "small"))
    assert bodies(b, "small") == bodies(a, "small")
    assert "no newer" in b.run(importing.format("whole", "other"), code=1)


def test_a_second_site_and_the_way_back(halls):
    a, b = halls
    fill(a, "live", {"a": b"1", "b": b"2"})
    a.run("strongroom dataset tag s3://live v3")
    a.s3.put_object(Bucket="live", Key="c", Body=b"3")
    a.both("strongroom site approve hall-b live --replicate")
    assert a.json("strongroom dataset transfers s3://live")["replications"][0]["lag_bytes"] == 3
    wait_until(lambda: "metadata_replication_lag_bytes 3\n" in a.run("strongroom metrics"))
    replicate(a, b, "live")
    assert (b.state("live"), b.state("live--v3")) == (a.state("live"), a.state("live--v3"))
    assert "hall-b lacks 0 B and 0 s" in a.begin("strongroom status").communicate()[0]
    assert "is equal" in a.run(f"strongroom dataset compare s3://live {b.target()}")
    shown = b.json("strongroom dataset transfers s3://live")["mirror"]["shows"]["name"]
    destroying = f"strongroom destroy begin --reason slip --dataset {shown}"
    for line in (destroying, f"{destroying} --dry-run"):
        assert "the mirror shows or needs this version" in b.run(line, code=1)
    assert shown in b.run(f"{destroying} --bucket live --dry-run")
    assert replicate(a, b, "live") == ""
    assert "of this site" in a.run(f"strongroom dataset compare s3://live {a.target()}", code=1)
    assert refusal(b.s3.delete_object_tagging, Bucket="live", Key="a") == "TransferRefused"

    a.s3.delete_objects(Bucket="live", Delete={"Objects": [{"Key": "b"}, {"Key": "c"}]})
    replicate(a, b, "live")
    assert bodies(b, "live") == {"a": b"1"}
    kept = [bodies(b, it["name"]) for it in b.json("strongroom dataset ls s3://live")]
    assert {"a": b"1", "b": b"2", "c": b"3"} in kept

    a.s3.put_object(Bucket="live", Key="only-at-a", Body=b"4")
    b.run("strongroom dataset promote s3://live")
    b.s3.put_object(Bucket="live", Key="only-at-b", Body=b"5")
    said = a.run("strongroom dataset demote s3://live")
    b.both("strongroom site approve hall-a live --replicate")
    replicate(b, a, "live")
    assert bodies(a, "live") == {"a": b"1", "only-at-b": b"5"}
    assert "only-at-a" in a.run(said[said.index("strongroom dataset diff") :])

    a.run("strongroom dataset promote s3://live")
    b.run("strongroom dataset demote s3://live")
    a.s3.put_object(Bucket="live", Key="again", Body=b"6")
    replicate(a, b, "live")
    assert b.state("live") == a.state("live") and len(b.state("live")) == 3


def test_a_new_mirror_gets_the_versions_that_an_earlier_one_has_got(halls):
    a, b = halls
    fill(a, "twice", {})
    for version in ("v1", "v2"):
        a.s3.put_object(Bucket="twice", Key=version, Body=b"x")
        a.run(f"strongroom dataset tag s3://twice {version}")
    a.both("strongroom site approve hall-b twice --replicate")
    replicate(a, b, "twice")
    replicate(a, b, "twice", "--target s3://again")
    assert [list(b.state(f"again--{it}")) for it in ("v1", "v2")] == [["v1"], ["v1", "v2"]]


def test_locks_and_named_keys_travel_and_a_clients_key_does_not(halls):
    a, b = halls
    a.run("strongroom kms-key add payroll")
    a.s3.create_bucket(Bucket="kept", ObjectLockEnabledForBucket=True)
    until = datetime.datetime.now(datetime.UTC).replace(microsecond=0) + datetime.timedelta(days=1)
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until}
    a.s3.put_object(Bucket="kept", Key="locked", Body=b"1", **lock)
    named = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"}
    a.s3.put_object(Bucket="kept", Key="named", Body=b"2", **named)
    a.run("strongroom dataset tag s3://kept v1")
    export(a, "kept", "v1", "one")
    importing = "strongroom dataset import /media/one s3://kept --create"
    assert "named key" in b.run(importing, code=1)
    b.run("strongroom kms-key add wages")
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "wages"}
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
    b.s3.put_bucket_encryption(Bucket="kept", ServerSideEncryptionConfiguration=rules)
    b.run(importing)
    assert bodies(b, "kept") == {"locked": b"1", "named": b"2"}
    assert b.s3.head_object(Bucket="kept", Key="named")["SSEKMSKeyId"].endswith("wages")

    a.s3.put_object_legal_hold(Bucket="kept", Key="named", LegalHold={"Status": "ON"})
    a.run("strongroom dataset tag s3://kept v2")
    carry(a, b, "kept", "v2", "--since v1")
    b.run("strongroom dataset promote s3://kept")
    assert b.s3.head_object(Bucket="kept", Key="locked")["ObjectLockRetainUntilDate"] == until
    for key in ("locked", "named"):
        name = {"Bucket": "kept", "Key": key}
        version = b.s3.head_object(**name)["VersionId"]
        assert refusal(b.s3.delete_object, **name, VersionId=version) == "AccessDenied"
        erasing = f"strongroom destroy begin --reason request --after 0m --erase kept/{key}"
        assert "locked" in b.run(erasing, code=1)

    own = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    a.s3.put_object(Bucket="kept", Key="own", Body=b"3", **own)
    a.run("strongroom dataset tag s3://kept v3")
    said = a.run("strongroom dataset export s3://kept v3 /media/one --to hall-b", code=1)
    assert "own: it is encrypted under a client's key" in said
