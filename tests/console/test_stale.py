"""A cluster that stops or freezes under every page, and returns."""

import contextlib
import signal

import pytest
from desk import LABEL, Desk, Mouse
from playwright.sync_api import expect

OF_OPERATORS = ["", "disks", "disks/disk1", "work", "events", "servers", "performance", "traffic"]
OF_OPERATORS += ["buckets", "buckets/corpus", "access", "takedown"]
OF_STEWARDS = ["Data sets", "Take in a delivery", "Receipts"]
UNKNOWN = "The state is not known"
# Far longer than it takes: tests share their machine.
DEADLINE = {"timeout": 90_000}


class FailingDesk(Desk):
    def start(self, line, who):
        process = super().start(line, who)
        if line.startswith("dev "):
            self.dev, self.line = process, line
        return process

    @contextlib.contextmanager
    def frozen(self):
        self.dev.send_signal(signal.SIGSTOP)
        yield
        self.dev.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def stopped(self):
        """Only S3 returns at the same address."""
        self.dev.kill()
        self.dev.wait()
        yield
        address = self.url.removeprefix("https://")
        self.start(self.line.replace("--s3-tls 127.0.0.1:0", f"--s3-tls {address}"), "first")
        assert "ready\n" in self.dev.stdout


@pytest.fixture
def desk(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with contextlib.ExitStack() as stack:
        desk = FailingDesk(stack)
        desk.s3("steward").client.create_bucket(Bucket="corpus")
        yield desk


@pytest.fixture
def context(browser):
    with browser.new_context(viewport={"width": 1280, "height": 920}) as it:
        yield it


def visit(operator, paths):
    for path in paths:
        operator.page.evaluate("path => { location.hash = `#/${path}` }", path)
        operator.page.evaluate(
            "new Promise(done => setTimeout(() => requestAnimationFrame(() => setTimeout(done))))"
        )
        yield path


def expect_current(person):
    for old in ("#silence p", ".unknown", ".loading"):
        expect(person.page.locator(old)).to_have_count(0, **DEADLINE)
    expect(person.main).not_to_contain_text(UNKNOWN, **DEADLINE)


@pytest.mark.parametrize("outage", [FailingDesk.frozen, FailingDesk.stopped])
def test_no_page_of_operators_looks_current(desk, context, pictures, outage):
    operator = Mouse(desk, context, "first")
    title = operator.main.get_by_role("heading", level=1)
    expect(title).to_be_visible()
    for _ in visit(operator, OF_OPERATORS):
        expect_current(operator)

    with outage(desk):
        for path in visit(operator, OF_OPERATORS):
            expect(operator.page.locator("#silence")).to_contain_text(UNKNOWN, **DEADLINE)
            expect(operator.main.locator(".unknown").first).to_be_visible(**DEADLINE)
            if path == "":
                expect(title).to_have_text(UNKNOWN)
                expect(operator.main).not_to_contain_text("Every object can be read")
                operator.page.screenshot(path=pictures / f"overview-{outage.__name__}.png")
            if path == "disks/disk1":
                expect(title).to_have_text("disk1 not known")

    for path in visit(operator, OF_OPERATORS):
        expect_current(operator)
        if path == "disks/disk1":
            expect(title).to_have_text("disk1 serving")


@pytest.mark.parametrize("outage", [FailingDesk.frozen, FailingDesk.stopped])
def test_no_page_of_stewards_looks_current(desk, context, outage):
    steward = Mouse(desk, context, "steward")
    silence = steward.page.locator("#silence")
    steward.follow("corpus")
    steward.sees(LABEL, "corpus")
    with outage(desk):
        expect(silence).to_contain_text(UNKNOWN, **DEADLINE)
        if outage is FailingDesk.stopped:
            steward.sees("This page is closed", seconds=90)
    expect_current(steward)
    steward.sees(LABEL, "corpus")

    with outage(desk):
        for name in reversed(OF_STEWARDS):
            steward.page.get_by_role("navigation").get_by_role("link", name=name).click()
            expect(silence).to_contain_text(UNKNOWN, **DEADLINE)
    expect_current(steward)
    expect(steward.main.get_by_role("link", name="corpus")).to_be_visible()


def test_what_an_operator_changes_reaches_an_open_page(desk, context):
    operator = Mouse(desk, context, "first")
    operator.sees("What needs you")
    expect_current(operator)
    desk.s3("steward").client.put_object(Bucket="corpus", Key="a", Body=b"a")
    desk.run("repair pause")
    desk.run("tenant quota 0 --objects 1")
    desk.run("bucket quota corpus --objects 1")
    needs = operator.main.locator(".findings")
    for text in ("tenant quota 0 --objects", "bucket quota corpus --objects", "Repairs are paused"):
        expect(needs).to_contain_text(text, **DEADLINE)
    desk.run("repair resume")
    operator.go("Events")
    operator.sees("resume repairs", "corpus (bucket1)", 'user "trainer"')
    operator.go("Performance")
    expect_current(operator)


def test_a_waiting_destruction_is_cancelled(desk, context):
    desk.run("destroy begin --reason mistake --after 1d")
    desk.run("destroy begin --reason mistake --after 1d", "second")
    assert "begins in" in desk.run("destroy status")
    operator = Mouse(desk, context, "first")
    operator.go("Take down")
    operator.main.get_by_role("button", name="Cancel destruction").click()
    operator.press("Stop the destruction")
    expect(operator.page.get_by_role("status")).to_contain_text("is cancelled")
    assert "begins in" not in desk.run("destroy status")
