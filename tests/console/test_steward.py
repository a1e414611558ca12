"""The stewards' guide, played in a browser against a trial cluster."""

import contextlib
import csv
import hashlib
import json
import re
import time
from pathlib import Path

import deliveries
import pytest
from deliveries import MARKUP, SCRIPT
from desk import CA, LABEL, Desk, Keyboard, Mouse
from life import provider
from life.s3 import NOBODY, S3, Keys
from life.site import until
from playwright.sync_api import expect

SCREEN = {"viewport": {"width": 1280, "height": 920}}
BUCKET = {"Bucket": "coastline"}
NOTES = {"Bucket": "coastline--v1", "Key": "notes.txt"}


@pytest.fixture
def desk(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    deliveries.write()
    with contextlib.ExitStack() as stack:
        yield Desk(stack)


@pytest.fixture
def context(browser):
    with browser.new_context(**SCREEN) as it:
        yield it


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def denial(action):
    resource = "arn:aws:s3:::coastline/*"
    return {"Effect": "Deny", "Principal": "*", "Action": action, "Resource": resource}


def may_read(client):
    return client.call("get_object", 0, **NOTES).ok


@pytest.mark.parametrize("hands", [Mouse, Keyboard])
def test_a_day_leaves_nothing_in_the_browser(desk, browser, launch_options, hands):
    launch = browser.browser_type.launch_persistent_context
    with launch(Path.cwd() / "browser", **launch_options, **SCREEN) as context:
        steward = hands(desk, context, "steward")
        for task in (take_in, look_inside, compare, share, see_readers, take_down):
            task(desk, steward)
    kept = {it: it.read_bytes() for it in Path("browser").rglob("*") if it.is_file()}
    texts = ("coastline", "tile-0", "Flown at", "january")
    secrets = [it.encode(form) for it in texts for form in ("utf-8", "utf-16-le")]
    secrets.append(deliveries.picture(0)[999:1099])
    assert not [(file, it) for file, content in kept.items() for it in secrets if it in content]
    assert any(steward.link.split("open/")[0].encode() in it for it in kept.values())


def take_in(desk, steward):
    notes = Path("january/notes.txt")
    right = notes.read_bytes()
    notes.write_bytes(b"changed on its way")
    steward.follow("Take in your first delivery.")
    for name in ("Choose the folder", "january/"):
        steward.press(name)
    expect(steward.page.get_by_role("dialog")).to_contain_text("surf.wav")
    steward.look("folders", None)
    steward.press("Take this folder")
    sums = "The supplier\u2019s checksums"
    steward.fill({sums: "january.sums", "Data set": "coastline", "Card": "hostile.md"})
    steward.press("Import")
    expect(steward.page.get_by_role("dialog")).to_contain_text(f"your key: {LABEL}")
    steward.press("Make it and import")
    steward.sees("v1 was not named", "notes.txt", "different", f"your key: {LABEL}")
    steward.look("findings")
    notes.write_bytes(right)
    steward.press("Import")
    steward.sees("The import is complete", ": 1 sent")
    steward.follow("Open coastline v1")
    steward.sees(MARKUP, "verified against")

    steward.go("Take in a delivery")
    steward.fill({"Folder": "~/february", sums: "february.sums"})
    steward.press("Import")
    steward.sees("v1 exists, so nothing was changed")
    expect(steward.main).not_to_contain_text("Replaced")
    steward.fill({"Version": "v2", "Card": "card.md"})
    steward.activate(steward.main.get_by_role("checkbox"), "Space")
    steward.press("Import")
    steward.press("Import and delete")
    steward.sees("Open coastline v2", "Replaced in the bucket: 2")
    steward.look("delivery")
    steward.go("Data sets")
    steward.sees("2 versions", "25 objects", "Aerial pictures")
    steward.look("sets")
    steward.follow("coastline")
    steward.look("versions")
    steward.follow("v1")
    steward.download("Download the manifest")
    desk.run(f"dataset verify manifest.jsonl --ca {CA} --against january")


def look_inside(desk, steward):
    steward.go("Look inside")
    steward.follow("images/")
    expect(steward.main.locator("img").nth(11)).to_have_js_property("naturalWidth", 320)
    steward.sees("Of all 12 files")
    steward.look("inside")
    steward.fill({"Names that contain": "tile-1"})
    steward.press("Search")
    expect(steward.main.locator("img")).to_have_count(2)
    steward.follow("coastline--v1/", "surf.wav")
    expect(steward.main.locator("audio")).to_have_js_property("duration", 2)
    steward.follow("coastline--v1/", "labels.csv")
    expect(steward.main.get_by_role("cell")).to_have_text(
        ["tile-00.png", "=1+1", "tile-01.png", MARKUP]
    )
    steward.look("rows")
    steward.follow("coastline--v1/", "captions.jsonl")
    expect(steward.main.get_by_role("cell")).to_have_text(["9007199254740993", "A sandbank"])
    steward.follow("coastline--v1/", "shard.tar", "Next page →", "029.txt")
    steward.sees("sample 29", "only the beginning")
    reads = desk.records("--object coastline/shard.tar --reads --user steward")
    assert 0 < sum(it["bytes"] or 0 for it in reads) < 150_000

    steward.follow("coastline--v1/", "odd/")
    steward.sees("Too large for a preview", "Damaged, or", r"a\u202egnp.txt")
    steward.look("odd")
    for name, text in {
        f"{MARKUP}.txt": MARKUP,
        "drawing.svg": SCRIPT,
        "page.html": SCRIPT,
        "cut.tar": "The shard is damaged",
    }.items():
        steward.follow(name)
        steward.sees(text)
        expect(steward.main.locator("img, image, script")).to_have_count(0)
        steward.follow("odd/")


def compare(_, steward):
    steward.go("Compare")
    steward.sees("added 1", "changed 2", "removed 1")
    steward.press("notes.txt")
    expect(steward.main.locator("mark")).to_have_text(["Flown at low tide.", "Flown at high tide."])
    steward.press("images/tile-03.png")
    expect(steward.main.locator("img")).to_have_count(2)
    steward.look("compare")


def share(desk, steward):
    own, trainer = desk.s3("steward").client, desk.s3("trainer")
    steward.go("Share")
    # A colleague changes the policy while the page is open.
    own.put_bucket_policy(**BUCKET, Policy=(theirs := policy(denial("s3:PutObjectTagging"))))
    assert not may_read(trainer)
    steward.fill({"User": "trainer"})
    steward.press("Share it")
    steward.sees("user trainer", "1 other statement", "strongroom mount s3://coastline--v1")
    steward.look("share")
    assert may_read(trainer)
    assert trainer.call("get_object", 0, **NOTES | {"Bucket": "coastline--v2"}).status == 403

    reader = type(steward)(desk, steward.context, "trainer")
    reader.fill({"Name": "coastline--v1"})
    reader.press("Open")
    reader.sees("Aerial pictures")
    reader.go("Look inside")
    reader.follow("notes.txt")
    reader.sees("Flown at low tide")
    steward.page.bring_to_front()
    steward.press("Take back coastline--v1 from user trainer")
    steward.sees("There are no shares")
    reader.sees("This page is closed")
    assert "Flown" not in reader.page.content()
    reader.page.close()
    assert json.loads(own.get_bucket_policy(**BUCKET)["Policy"]) == json.loads(theirs)


def see_readers(_, steward):
    steward.go("Who has read it?")
    steward.sees("This report omits", "Reads by person")
    steward.look("readers")
    steward.download("Download as CSV")
    rows = csv.DictReader(Path("readers.csv").read_text("utf-8-sig").splitlines())
    rows = [it for it in rows if it["person"] == "trainer"]
    sums = [sum(int(it[name]) for it in rows) for name in ("reads", "bytes", "refused")]
    assert sums[:2] == [2, 2 * Path("january/notes.txt").stat().st_size] and sums[2] >= 2


def take_down(desk, steward):
    digest = hashlib.sha256(deliveries.picture(5)).hexdigest().upper()
    Path("order.csv").write_text(f"Name;SHA-256\r\n=cmd.txt;\r\n;{digest}\r\nabsent;", "utf-16")
    steward.go("Take down")
    steward.drop("Takedown list", "order.csv")
    steward.sees("2 names are erased for good", "NOT FOUND 1", "images/tile-05.png")
    steward.look("takedown")
    steward.download("Save the list")
    assert not re.search(r'(^|[,"\n])=', Path("erase-list.csv").read_text())

    for who, outcome in (("first", "nothing is destroyed yet"), ("second", "begins now")):
        operator = type(steward)(desk, steward.context, who)
        operator.go("Take down")
        if who == "first":
            operator.drop("Takedown list", "erase-list.csv")
            operator.fill({"Reason": "order 7", "Waiting time": "0m"})
            operator.press("Dry run")
        else:
            operator.sees("Requests that wait", "order 7")
            operator.press(re.search(r"Look at request \d+", operator.main.inner_text())[0])
        operator.sees("2 names are erased for good", "NOT FOUND 1", "reason: order 7")
        if who == "first":
            operator.fill({"Record": "coastline/=cmd.txt"})
            operator.press("Find")
            operator.sees("coastline--v2")
            operator.look("approval", None)
        operator.press("Approve…")
        operator.press("Approve it")
        operator.sees(outcome)
        if who == "second":
            operator.sees("the receipt has the outcome", seconds=240)
            operator.fill(
                {"Number": re.search(r"destruction (\d+)", operator.main.inner_text())[1]}
            )
            operator.download("Save its receipt")
        operator.page.close()

    Path("keys.txt").write_text("=cmd.txt\n./notes.txt")
    steward.drop("Takedown list", "keys.txt")
    steward.sees("erased before", "STAYS: similar name", "0 names are erased")
    steward.press("Add them")
    steward.sees("goes: added", "1 name is erased")
    steward.download("Save all names")
    assert "coastline/notes.txt" in Path("names.csv").read_text()
    steward.go("Receipts")
    expect(steward.main.get_by_role("textbox")).to_have_value(CA)
    steward.drop("Receipt", "receipt.json")
    steward.sees("The signature is valid", "order 7", "=cmd.txt")
    steward.look("receipt", None)
    steward.page.emulate_media(media="print")
    expect(steward.page.locator("nav:visible, article:visible")).to_have_class("printed")
    steward.page.emulate_media(media="screen")
    Path("forged.json").write_text(Path("receipt.json").read_text().replace("order 7", "order 8"))
    steward.drop("Receipt", "forged.json")
    expect(steward.main.get_by_role("alert")).to_contain_text("verifying")
    expect(steward.main.locator("article")).to_have_count(0)


def test_an_import_outlives_its_tab_and_goes_on_after_a_kill(desk, context):
    def begin(*answers):
        steward = Mouse(desk, context, "steward")
        steward.go("Take in a delivery")
        steward.fill({"Folder": "january", "Data set": "coastline"})
        for button in ("Import", *answers):
            steward.press(button)
        steward.sees("Importing into")
        return steward

    desk.run("share set --user steward --bytes 1MiB")
    steward = begin("Make it and import")
    assert until(
        lambda: desk.s3("steward").call("list_objects_v2", 0, **BUCKET).fields.get("KeyCount")
    )
    steward.look("progress")
    steward.console.kill()
    steward = begin()
    steward.page.close()
    desk.run("share set --user steward --reset")
    assert until(lambda: may_read(desk.s3("steward")))
    steward.open()
    steward.go("Take in a delivery")
    steward.sees("The import is complete", re.compile(r"[1-9]\d* sent, [1-9]\d* there already"))


def test_a_share_is_for_one_person_and_ends_with_their_access(desk, context):
    desk.run("dataset import january s3://coastline --tag v1 --create", "steward")
    Path("iam.json").write_text(policy({"Effect": "Allow", "Action": "iam:*", "Resource": "*"}))
    desk.run("user policy set steward iam iam.json")
    iam, role = desk.s3("steward", "iam"), {"RoleName": provider.ROLE}
    trust = {"AssumeRolePolicyDocument": policy(provider.TRUST)}
    assert until(lambda: iam.call("create_role", 0, **role, **trust).ok)
    for operator in ("first", "second"):
        desk.run(f"directory add {provider.describe(('cleared',))}", operator)
    asked = {"RoleArn": iam.client.get_role(**role)["Role"]["Arn"], "RoleSessionName": "job"}
    asked["WebIdentityToken"] = provider.token("ann", time.time())
    sts = S3(desk.url, CA, NOBODY, "sts")
    assert until(lambda: sts.call("assume_role_with_web_identity", 0, **asked).ok)
    given = sts.client.assume_role_with_web_identity(**asked)["Credentials"]
    keys = Keys(given["AccessKeyId"], given["SecretAccessKey"], given["SessionToken"])
    with open("credentials", "a") as file:
        file.write(f"[ann]\naws_access_key_id={keys.id}\naws_secret_access_key={keys.secret}\n")
        file.write(f"aws_session_token={keys.token}\n")
    operator = Mouse(desk, context, "first")
    operator.go("Access")
    expect(operator.main.locator("#roles")).to_contain_text("analyst")
    expect(operator.main.locator("#directories")).to_contain_text("analyst at VS")
    operator.page.close()

    steward, ann = Mouse(desk, context, "steward"), S3(desk.url, CA, keys)
    steward.follow("coastline")
    steward.go("Share")
    steward.main.get_by_label("With").select_option("person")
    for person, reads in (("corp:bob", False), ("corp:Ann", True)):
        steward.fill({"Role": "analyst", "Person": person})
        steward.press("Share it")
        steward.sees(f"{person} in role")
        assert may_read(ann) == reads
    own = desk.s3("steward").client
    shared = own.get_bucket_policy(**BUCKET)["Policy"]
    own.put_bucket_policy(**BUCKET, Policy=re.sub(r'"20\d\d(-..-..T)', r'"2020\1', shared))
    assert not may_read(ann)
    own.put_bucket_policy(**BUCKET, Policy=shared)

    reader = Mouse(desk, context, "ann")
    reader.fill({"Name": "coastline--v1"})
    reader.press("Open")
    reader.go("Look inside")
    reader.follow("notes.txt")
    reader.sees("Flown at")
    own.put_bucket_policy(
        **BUCKET, Policy=policy(*json.loads(shared)["Statement"], denial("s3:GetObject"))
    )
    reader.sees("This page is closed")
    reader.look("closed", None)
    own.put_bucket_policy(**BUCKET, Policy=shared)
    reader.follow("Try again")
    reader.sees("Flown at")
    desk.run("directory sign-out corp ann")
    reader.sees("This page is closed")
    steward.go("Who has read it?")
    steward.sees("corp:ann as analyst")


def test_a_tunnel_has_the_same_checks_and_no_operators_calls(desk, browser, launch_options):
    """The browser's own mapping of names stands in for the tunnel."""
    console = desk.start("console --no-browser", "steward")
    printed = "".join(console.stdout.readline() for _ in range(7))
    rule = f"--host-resolver-rules=MAP *.localhost {re.search(r'-L [0-9]+:([0-9.]+)', printed)[1]}"
    options = launch_options | {"args": [*launch_options["args"], rule]}
    with browser.browser_type.launch(**options) as far:
        page, link = far.new_page(), printed.split()[-1]
        assert page.goto(re.sub(r"\w+\.localhost", "other.localhost", link)).status == 403
        page.goto(link)
        expect(page.get_by_text("You have none yet")).to_be_visible()
        assert page.evaluate("fetch('command?run=status').then(it => it.status)") == 404
        ask = "import('/calls.js').then(it => it.call('operator', { roles: {} })).catch(String)"
        assert "operator's certificate" in page.evaluate(ask)
