"""The drawing of ancestors and descendants on a version's page."""

import contextlib
import json
from pathlib import Path

import pytest
from desk import LABEL, Desk, Mouse
from playwright.sync_api import expect

LONG = "filtered-for-language-and-licence-without-any-duplicate"


@pytest.fixture
def desk(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with contextlib.ExitStack() as stack:
        yield Desk(stack)


@pytest.fixture
def steward(desk, browser):
    with browser.new_context(viewport={"width": 1280, "height": 920}) as context:
        yield Mouse(desk, context, "steward")


def tag(desk, version, *inputs, who="steward"):
    bucket, number = version.split("--")
    desk.s3(who).call("create_bucket", 30, Bucket=bucket)
    assert desk.s3(who).call("put_object", 30, Bucket=bucket, Key=number, Body=bytes(2000)).ok
    stated = "".join(f" --from {it}" for it in inputs)
    desk.run(f"dataset tag s3://{bucket} {number}{stated}", who)
    return json.loads(desk.run(f"dataset show s3://{bucket} {number} --json", who))["identity"]


def visit(steward, version):
    steward.go("Data sets")
    steward.fill({"Name": version})
    steward.press("Open")
    steward.sees(f"Proof of {version.split('--')[1]}", "Identity")


def answer_lineage(steward, **response):
    def answer(route):
        is_lineage = '"lineage"' in route.request.post_data
        return route.fulfill(**response) if is_lineage else route.fallback()

    steward.page.route("**/call", answer)


def check_nothing_is_drawn(steward, version):
    with steward.page.expect_response(lambda it: '"lineage"' in (it.request.post_data or "")):
        visit(steward, version)
    steward.settle()
    expect(steward.main).not_to_contain_text("Lineage")


def test_both_directions_are_drawn_under_all_their_labels(desk, steward):
    key = desk.run("key add steward --label 'level 0'")
    with Path("credentials").open("a") as file:
        file.write(key.replace("[steward]", "[open]") + "\n")
    tag(desk, "raw--v1", who="open")
    removed = tag(desk, "blocklist--v1", who="open")
    tag(desk, f"{LONG}--v1", "raw--v1", "blocklist--v1", who="open")
    tag(desk, "clean--v1", f"{LONG}--v1", who="open")
    tag(desk, "base--v1", "clean--v1")
    tag(desk, "base--v2", "clean--v1", "base--v1")
    tag(desk, "tuned--v1", "base--v2")
    desk.run("dataset rm s3://blocklist v1", "open")

    visit(steward, "clean--v1")
    drawing = steward.main.get_by_role("group", name="Ancestors and descendants")
    expect(drawing.get_by_role("heading")).to_have_text(
        ["2 steps before", "1 step before", "This version", "1 step after", "2 steps after"]
    )
    expect(drawing.get_by_role("list")).to_contain_text(
        [removed, f"{LONG}--v11 object, 2", "clean--v1", "Also from base--v1", "tuned--v1"]
    )
    expect(drawing).not_to_contain_text("blocklist")
    expect(drawing.get_by_role("link")).to_have_count(5)
    expect(drawing.locator("path")).to_have_count(6)
    expect(steward.main.locator(".label:visible")).to_have_text(f"OPEN · {LABEL}")
    expect(steward.main.locator("h1")).to_be_focused()
    fits = "all => all.every(it => it.scrollWidth <= it.clientWidth)"
    assert drawing.evaluate("it => it.scrollWidth <= it.clientWidth")
    assert drawing.get_by_role("listitem").evaluate_all(fits)
    steward.look("lineage", None)

    steward.follow("tuned--v1")
    expect(drawing.locator("[aria-current]")).to_contain_text("tuned--v1")
    desk.run("bucket relabel clean 'level 1'")
    steward.sees("The label has changed")


def test_thousands_are_capped_and_no_lineage_shows_nothing(desk, steward):
    identity = tag(desk, "raw--v1")
    tag(desk, "models--v1")
    check_nothing_is_drawn(steward, "raw--v1")
    # A trial cluster raises its level by itself.
    too_low = "the cluster has not reached feature level 11: `strongroom metadata raise`"
    answer_lineage(steward, status=502, body=too_low)
    check_nothing_is_drawn(steward, "raw--v1")

    facts = {"distance": 1, "inputs": [identity], "objects": None, "bytes": None, "erasures": 3}
    many = [{"identity": f"{n:032x}", "name": f"models--v{n}", **facts} for n in range(1, 20_001)]
    answer_lineage(steward, json={"ancestors": [], "descendants": many, "is_cut_short": True})
    visit(steward, "raw--v1")
    steward.sees("At least 19", "992 more versions are not drawn", "3 erased", "size not counted")
    expect(steward.main.locator(".lineage").get_by_role("link")).to_have_count(8)
    steward.look("lineage-capped")

    answer_lineage(steward, status=502, body="the gateway is down")
    visit(steward, "raw--v1")
    steward.sees("It is not known: the gateway is down")
