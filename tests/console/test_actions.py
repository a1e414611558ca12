"""A steward's click does what it says, once, and the page's advice can be followed."""

import contextlib
import csv
import json
import re
from pathlib import Path

import pytest
from desk import Desk, Mouse
from life.site import until
from playwright.sync_api import expect

READERS = ("ann", "bob", "cy", "trainer")


@pytest.fixture(scope="module")
def desk(tmp_path_factory):
    with contextlib.chdir(tmp_path_factory.mktemp("desk")), contextlib.ExitStack() as stack:
        yield Desk(stack)


@pytest.fixture
def context(browser):
    with browser.new_context(viewport={"width": 1280, "height": 920}) as it:
        yield it


def write(folder, *names):
    Path(folder).mkdir()
    for name in names:
        Path(folder, name).write_text(name)


def opened(desk, context, name, files=("a.txt",)):
    """The owner, at a new data set with two versions."""
    write(name, *files)
    for tag in ("v1", "v2"):
        desk.run(f"dataset import {name} s3://{name} --tag {tag} --create", "steward")
    steward = Mouse(desk, context, "steward")
    steward.follow(name)
    return steward


def share(steward, user):
    steward.main.get_by_label("Version", exact=True).select_option("v1")
    steward.fill({"User": user})
    steward.press("Share it")
    expect(steward.main.locator("#shares")).to_contain_text(f"user {user}")


def test_a_double_click_and_a_second_enter_take_back_one_share(desk, context):
    steward = opened(desk, context, "twice")
    page, rows = steward.page, steward.main.locator("#shares tbody tr")

    def shared():
        steward.settle()
        expect(steward.main).not_to_contain_text("Working…")
        policy = desk.s3("steward").client.get_bucket_policy(Bucket="twice")["Policy"]
        return tuple(it["Principal"]["AWS"].split("/")[1] for it in json.loads(policy)["Statement"])

    steward.go("Share")
    for user in READERS:
        share(steward, user)
    rows.first.scroll_into_view_if_needed()
    box = rows.first.get_by_role("button").bounding_box()
    # The second click comes as soon as the next row is under the pointer.
    for _ in range(2):
        page.mouse.click(box["x"] + 9, box["y"] + 9)
        page.wait_for_function("() => document.querySelectorAll('#shares tbody tr').length < 4")
    assert shared() == READERS[1:]

    rows.first.get_by_role("button").focus()
    for _ in range(2):
        page.keyboard.press("Enter")
        expect(rows).not_to_have_count(3)
    assert shared() == READERS[2:]

    # A click that is meant still counts there.
    page.wait_for_timeout(1100)
    page.mouse.click(box["x"] + 9, box["y"] + 9)
    expect(rows).to_have_count(1)


def test_the_share_page_promises_only_what_is_shared(desk, context):
    steward = opened(desk, context, "lines")
    steward.go("Share")
    expect(steward.main).not_to_contain_text("strongroom mount")
    share(steward, "trainer")
    expect(steward.page.locator("#notice")).to_contain_text("not checked that this name exists")
    for page in ("Versions", "Share"):
        steward.go(page)
    steward.sees("strongroom mount s3://lines--v1")
    expect(steward.main).not_to_contain_text("lines--v2")
    steward.fill({"User": "Trainer"})
    steward.sees("a share with Trainer gives trainer nothing")
    steward.look("spelling")


def test_the_menu_has_only_pages_that_open(desk, context):
    steward = opened(desk, context, "menu")
    steward.go("Share")
    share(steward, "trainer")
    colleague = Mouse(desk, context, "trainer")

    def offers(*pages):
        colleague.go("Data sets")
        colleague.fill({"Name": "menu--v1"})
        colleague.press("Open")
        colleague.sees("Proof of v1")
        colleague.page.wait_for_timeout(500)
        expect(colleague.page.locator("nav ul").last.get_by_role("link")).to_have_text(pages)

    offers("Versions", "Look inside")
    whole = {
        "Effect": "Allow",
        "Principal": {"AWS": "arn:aws:iam:::user/trainer"},
        "Action": ["s3:GetObject", "s3:ListBucket", "s3:ListBucketVersions"],
        "Resource": ["arn:aws:s3:::menu", "arn:aws:s3:::menu/*"],
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [whole]})
    desk.s3("steward").client.put_bucket_policy(Bucket="menu", Policy=policy)
    offers("Versions", "Look inside", "Compare")


def test_each_filter_gets_a_new_report_with_its_time(desk, context):
    steward = opened(desk, context, "report")
    steward.go("Who has read it?")
    steward.sees(re.compile(r"As of \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC"))
    expect(steward.main).not_to_contain_text("trainer")
    desk.s3("trainer").call("get_object", 0, Bucket="report--v1", Key="a.txt")
    assert until(lambda: desk.records("--dataset report --user trainer"))
    for days in ("7", "30"):
        steward.main.get_by_label("In", exact=True).select_option(days)
        steward.settle()
        steward.sees("trainer")


def test_back_returns_to_the_place_in_the_list(desk, context):
    steward = opened(desk, context, "back", [f"{it:02}.txt" for it in range(24)])
    page = steward.page
    page.set_viewport_size({"width": 1280, "height": 400})
    steward.go("Look inside")
    steward.main.get_by_role("link", name="23.txt").scroll_into_view_if_needed()
    offset = page.evaluate("scrollY")
    assert offset > 400
    steward.follow("23.txt")
    assert page.evaluate("scrollY") == 0
    page.go_back()
    page.wait_for_function("offset => scrollY === offset", arg=offset)


def test_advice_names_what_the_form_has(desk, context):
    steward = opened(desk, context, "advice", ("a.txt", "b.txt"))
    findings = steward.main.locator("#findings")
    Path("advice/b.txt").unlink()
    Path("advice/link").symlink_to("a.txt")
    steward.go("Take in a delivery")
    steward.fill({"Folder": "advice", "Data set": "a..b"})
    steward.press("Import")
    steward.sees("The name of a data set has")

    steward.fill({"Data set": "advice"})
    steward.press("Import")
    steward.sees("v1 exists", "b.txt", "name another one", "add it to “Leave out”")
    expect(findings).not_to_contain_text(re.compile("--|Delete"))

    steward.fill({"Version": "v3", "Leave out": "link"})
    steward.press("Import")
    steward.sees("v3 was not named", "tick “Delete”", "“Leave out” leaves it out")
    steward.main.get_by_role("checkbox").check()
    for button in ("Import", "Import and delete"):
        steward.press(button)
    steward.sees("Open advice v3")


def test_a_large_folder_is_listed_in_order_and_all_its_findings_are_saved(desk, context):
    names = [f"={'long-' * 20}{it:04}" for it in range(1200)]
    write("links")
    for name in names:
        Path("links", name).symlink_to("absent")
    desk.s3("steward").client.create_bucket(Bucket="links")
    steward = Mouse(desk, context, "steward")
    steward.go("Take in a delivery")
    steward.fill({"Folder": "links", "Data set": "links"})
    steward.press("Choose the card")
    dialog = steward.page.get_by_role("dialog")
    expect(dialog).to_contain_text("the first 1,000 of 1,200")
    assert dialog.locator("li").all_text_contents() == ["../", *names[:1000]]
    dialog.get_by_role("searchbox").fill("1199")
    expect(dialog.locator("li")).to_have_text(["../", names[-1]])
    steward.press("Cancel")

    steward.press("Import")
    steward.sees("the first of 1,200 findings")
    steward.download("Save all findings")
    rows = csv.DictReader(Path("findings.csv").read_text("utf-8-sig").splitlines())
    assert [(it["file"], it["finding"]) for it in rows] == [(f"'{it}", "link") for it in names]
