"""The console in a browser, on a real cluster; made-up answers stand in for large ones."""

import http.client
import re
import urllib.parse

import made_up
import pytest
from conftest import CARD, running_console, strongroom
from playwright.sync_api import expect

pytestmark = pytest.mark.usefixtures("objects")

PAGES = ["Overview", "Disks", "Work", "Servers", "Performance", "Traffic", "Buckets", "Access"]
PAGES += ["Events"]
MARKUP = "<img src=x onerror=\"document.title='run'\"><b>bold</b>"


def heading(page):
    return page.get_by_role("heading", level=1)


def test_every_page_shows_the_cluster(open_page):
    """Each page has what the commands say, and nothing is missing or unknown."""
    page = open_page()
    expect(heading(page)).to_have_text("All data is there, on a single device")
    expect(page.get_by_text("but no further device may fail")).to_be_visible()
    shown = {
        "Disks": "disk6",
        "Work": "Nothing is missing.",
        "Events": "action",
        "Servers": "leads",
        "Performance": "Throughput",
        "Traffic": "Weights and rate limits",
        "Buckets": "corpus",
        "Access": "steward",
    }
    for name, text in shown.items():
        page.get_by_role("navigation").get_by_role("link", name=name).click()
        expect(heading(page)).to_have_text(name)
        expect(page.locator("main").get_by_text(text, exact=True).first).to_be_visible()
        expect(page.get_by_text("Loading…")).to_have_count(0)
        expect(page.locator(".unknown")).to_have_count(0)


def test_a_bucket_shows_its_data_set_versions(open_page):
    page = open_page("buckets")
    page.get_by_role("link", name="corpus").click()
    expect(heading(page)).to_have_text("corpus")
    expect(page.get_by_role("cell", name="corpus--v1")).to_be_visible()


def test_a_version_shows_its_card_as_text(open_page):
    page = open_page("buckets/corpus")
    page.get_by_role("link", name="corpus--v1").click()
    expect(heading(page)).to_have_text("corpus--v1")
    expect(page.locator("pre")).to_have_text(CARD)


def test_an_operator_without_an_access_key_sees_no_card(browser):
    with running_console(AWS_SHARED_CREDENTIALS_FILE="/dev/null") as link:
        page = browser.new_page()
        page.goto(link)
        page.get_by_role("navigation").get_by_role("link", name="Buckets").click()
        page.get_by_role("link", name="corpus").click()
        page.get_by_role("link", name="corpus--v1").click()
        expect(page.get_by_text("The card is not known")).to_be_visible()
        expect(page.get_by_text("Identity")).to_be_visible()
        expect(page.locator("pre")).to_have_count(0)
        page.close()


def test_a_bucket_says_where_it_was_sent(open_page):
    page = open_page("buckets/corpus", answers=made_up.answers())
    expect(page.get_by_role("row").filter(has_text="hall-b")).to_contain_text("none")
    expect(page.get_by_text("lacks 3.0 MiB of the last 12 seconds")).to_be_visible()


def draining():
    disks = strongroom("rebalance", "status")["disks"]
    return [disk["disk"] for disk in disks if disk["draining"]]


def test_a_disk_is_drained_after_a_question(open_page):
    """The question says what will happen and with which command. Without a yes, nothing happens."""
    page = open_page("disks/disk2")
    drain = page.get_by_role("button", name="Drain…")
    question = page.get_by_role("dialog", name="Drain disk2?")
    drain.click()
    expect(question).to_contain_text("move to 5 other disks")
    expect(question).to_contain_text("strongroom disk drain 2")
    question.get_by_role("button", name="Cancel").click()
    expect(question).to_have_count(0)
    assert draining() == []

    drain.click()
    question.get_by_role("button", name="Drain it").click()
    expect(page.get_by_text("disk2 is being drained")).to_be_visible()
    assert draining() == [2]
    page.get_by_role("button", name="Stop draining…").click()
    page.get_by_role("button", name="Stop the drain").click()
    expect(page.get_by_text("disk2 is no longer drained")).to_be_visible()
    assert draining() == []


def test_a_drain_promises_only_what_can_happen(open_page):
    """The disk is absent. Then too few others are left, and then it is being drained."""
    answers = made_up.answers()
    page = open_page("disks/disk18", answers=answers)
    page.get_by_role("button", name="Drain…").click()
    expect(page.get_by_role("dialog")).to_contain_text("absent, so its shards are rebuilt")

    answers["status"]["disks"] = answers["status"]["disks"][7:18]
    page = open_page("disks/disk18", answers=answers)
    page.get_by_role("button", name="Drain…").click()
    refusal = page.get_by_role("dialog", name="disk18 cannot be drained")
    expect(refusal).to_contain_text("8+3 needs 11 disks, and 10 would be left")
    expect(refusal.get_by_role("button")).to_have_text(["Close"])

    answers["rebalance status"]["disks"][17]["draining"] = True
    page = open_page("disks/disk18", answers=answers)
    expect(heading(page)).to_have_text("disk18 absent, draining")
    expect(page.locator("dt:text-is('Shards') + dd")).to_have_text("not known")


def test_a_scrub_is_started(open_page):
    page = open_page("work")
    before = {disk["disk"]: disk["round"] for disk in strongroom("scrub", "status")["disks"]}
    page.get_by_role("button", name="Scrub all disks now…").click()
    expect(page.get_by_role("dialog")).to_contain_text("6 disks read and verify")
    page.get_by_role("button", name="Start the scrub").click()
    expect(page.get_by_text("The scrub has started")).to_be_visible()
    after = strongroom("scrub", "status")["disks"]
    begun = [disk["round"] > before[disk["disk"]] or disk["doing"] == "hurried" for disk in after]
    assert all(begun) or all(disk["ended"] for disk in after), after


def test_a_refusal_is_shown(open_page):
    """What a command says against a change is what the operator reads."""
    page = open_page("disks/disk2", answers=made_up.answers())
    drain = re.compile(r"/command\?run=disk\+drain")
    page.route(drain, lambda route: route.fulfill(status=502, body="disk2 is gone"))
    page.get_by_role("button", name="Drain…").click()
    page.get_by_role("button", name="Drain it").click()
    expect(page.get_by_role("alert")).to_have_text("disk2 is gone")


def test_the_keyboard_is_enough(open_page):
    """Method: go to a disk and back out of a question with Tab, Enter and Escape alone."""
    page = open_page()
    expect(heading(page)).to_have_text("All data is there, on a single device")

    def press_until(name):
        for _ in range(60):
            page.keyboard.press("Tab")
            focused = page.evaluate("document.activeElement.textContent")
            if focused.startswith(name):
                return page.keyboard.press("Enter")
        raise AssertionError(f"Tab does not reach {name}")

    press_until("Disks")
    expect(heading(page)).to_be_focused()
    press_until("disk1")
    expect(heading(page)).to_contain_text("disk1")
    press_until("Drain…")
    expect(page.get_by_role("dialog")).to_be_visible()
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog")).to_have_count(0)
    expect(page.get_by_role("button", name="Drain…")).to_be_focused()


def test_the_skip_link_and_a_bad_address_keep_the_page(open_page):
    page = open_page("buckets/%", answers=made_up.answers())
    expect(heading(page)).to_have_text("%")
    page.get_by_role("link", name="Skip to the content").press("Enter")
    expect(page.locator("main")).to_be_focused()
    assert page.url.endswith("#/buckets/%")


@pytest.mark.parametrize("path", ["", "access", "buckets", "traffic", "events"])
def test_long_names_and_labels_are_whole(open_page, pictures, path):
    """Method: no element hides any of its text, and no table is wider than its place."""
    answers = made_up.answers(servers=4)
    label = "VS-VERTRAULICH//PROJEKT KÜSTENLINIE/LUFTBILDER//REL TO DEU, FRA, NLD, NOR, POL, "
    name = "aerial-survey-north-sea-coastline-2026-second-delivery-part-"
    for at, country in enumerate(["SVK", "SVN"]):
        answers["key ls"][at]["label_name"] = label + country
        largest = {"name": f"{name}{at}", "label_name": label + country}
        answers["bucket ls"][at]["bucket"].update(largest)
        answers["bucket ls"][at]["bytes"] = 2**50
        answers["top"]["buckets"][at]["bucket"] = name
    answers["events"][0]["text"] = name * 4
    page = open_page(path, answers=answers, viewport={"width": 1280, "height": 920})
    shown = {"access": label + "SVN", "traffic": f"{name} (bucket2)"}.get(path, name)
    expect(page.locator("main")).to_contain_text(shown)
    cut = """() => [...document.querySelectorAll('main :is(td, a, span, .scroll):not(.unseen)')]
        .filter(it => it.clientWidth && it.scrollWidth > it.clientWidth + 1)
        .map(it => it.textContent)"""
    page.screenshot(path=pictures / f"long-{path or 'overview'}.png", full_page=True)
    assert page.evaluate(cut) == []


def marked(value):
    """The same value with markup as each text that people or servers wrote."""
    written = {"name", "owner_text", "why", "folder", "serial", "user", "label_text", "members"}
    written |= {"node_name", "text"}
    if isinstance(value, list):
        return [marked(one) for one in value]
    if not isinstance(value, dict):
        return value
    return {
        key: ([MARKUP] if key == "members" else MARKUP) if key in written else marked(inner)
        for key, inner in value.items()
    }


@pytest.mark.parametrize(
    "path", ["", "disks", "disks/disk41", "buckets", "buckets/x", "access", "events"]
)
def test_text_stays_text(open_page, path):
    """Method: markup in place of every name and message."""
    page = open_page(path, answers=marked(made_up.answers(servers=4)))
    expect(page.get_by_text(MARKUP).first).to_be_attached()
    assert page.locator("main img, main b").count() == 0
    assert page.title().endswith("Strongroom")


def test_what_needs_the_operator_comes_first(open_page):
    """Each finding has its command. A disk that objects need is never to be replaced."""
    answers = made_up.answers()
    page = open_page(answers=answers)
    findings = page.locator(".findings li")
    expect(findings.first).to_contain_text("disk18 is absent")
    expect(findings.first).to_contain_text("strongroom disk replace 18")
    expect(findings.nth(1)).to_contain_text("disk41 is slow")
    expect(findings.nth(1).get_by_role("button", name="Drain disk41…")).to_be_visible()

    answers["status"]["health"]["tolerates"] = -1
    page = open_page(answers=answers)
    expect(page.locator(".findings li").first).to_contain_text("Some objects cannot be read")
    expect(page.get_by_text("Do not replace it")).to_be_visible()
    assert "disk replace" not in page.locator("main").inner_text()


def test_a_silent_server_is_one_item(open_page):
    """The first page is amber and counts what is lost. The server has its name."""
    answers = made_up.answers(trouble=False)
    lost = {"shards": 250, "bytes": 2**30}
    disks = answers["status"]["disks"][:24]
    for disk in disks:
        made_up.lose(disk, "server4 does not answer")
    away = {**disks[0], "trouble": "does not answer", "disks": disks, "out_of_reach": lost}
    answers["status"]["verdict"].update(level="warn", out_of_reach=lost, servers_away=[away])
    answers["scrub status"]["silent"] = [away]
    page = open_page(answers=answers)
    expect(page.locator(".safety.warn")).to_contain_text("about 250 shards (1.0 GiB)")
    expect(page.locator(".bars li")).to_have_count(6)
    items = page.locator(".findings li").filter(has_text="does not answer")
    expect(items).to_have_count(1)
    expect(items).to_contain_text("node1 does not answer")


def test_healing_says_how_far_it_is_and_why_it_waits(open_page):
    answers = made_up.answers()
    waits = {"state": {"rack_away": {"rack": "a"}}, "state_text": "rack a is away"}
    answers["status"]["health"]["healing"] = {
        "away": [{"disk_text": f"disk{number}", **waits} for number in [1, 2]],
        "healing": {"left": 9, "bytes_left": 2**40, "bytes_a_second": 2**30, "seconds_left": 1024},
    }
    answers["status"]["shared_servers"] = {"groups": 7, "shards": 2, "servers_needed": 11}
    page = open_page(answers=answers)
    expect(page.locator(".safety")).to_contain_text("1.0 TiB to write; 1.0 GiB/s, about 17 minutes")
    expect(page.locator(".findings .warn", has_text="of 2 disks waits")).to_contain_text("rack a")
    expect(page.get_by_text("7 groups keep up to 2 shards on one server")).to_be_visible()


def test_an_old_state_is_called_old(open_page):
    """If the cluster no longer answers, the page keeps what it knew, and says so."""
    page = open_page(answers=made_up.answers(trouble=False))
    expect(heading(page)).to_have_text("All your data is safe")
    page.route("**/command?*", lambda route: route.fulfill(status=502, body="no gateway answers"))
    expect(heading(page)).to_have_text("The state is not known")
    expect(page.locator(".safety")).to_contain_text("no gateway answers")
    expect(page.locator(".unknown").first).to_contain_text("Not known: the status")


def test_a_large_cluster_is_shown_at_once(open_page):
    """Method: 1000 disks and 10 000 buckets; the time from each click to the drawn page."""
    page = open_page(answers=made_up.answers(servers=50, disks=20, buckets=10_000))
    expect(page.locator(".bars li")).to_have_count(6)
    slowest = 0
    for path in ["disks", "work", "buckets", "access", ""]:
        drawn = """async (path) => {
          const begun = performance.now()
          location.hash = `#/${path}`
          const frame = () => new Promise(requestAnimationFrame)
          await new Promise((done) => addEventListener('hashchange', done, { once: true }))
          await frame().then(frame)
          return performance.now() - begun
        }"""
        slowest = max(slowest, page.evaluate(drawn, path))
    # A tenth of it on an idle machine; tests share theirs.
    assert slowest < 3000
    page.goto(page.url.split("#")[0] + "#/buckets")
    page.get_by_role("searchbox", name="Search buckets").fill("speech-1249")
    expect(page.locator("#buckets tbody tr")).to_have_count(1)


@pytest.mark.parametrize(
    ("colours", "width", "names"),
    [("light", 1280, PAGES), ("light", 390, PAGES), ("dark", 1280, ["Overview", "Servers"])],
)
def test_pages_fit_the_screen(open_page, pictures, colours, width, names):
    """Nothing is wider than the screen of a desk or a phone. People look at the pictures."""
    screen = {"width": width, "height": 844}
    page = open_page(answers=made_up.answers(), color_scheme=colours, viewport=screen)
    for name in names:
        page.get_by_role("navigation").get_by_role("link", name=name).click()
        expect(heading(page)).to_be_visible()
        expect(page.get_by_text("Loading…")).to_have_count(0)
        assert page.evaluate("document.documentElement.scrollWidth") <= width, name
        page.screenshot(path=pictures / f"{name.lower()}-{colours}-{width}.png")


def test_strangers_are_refused():
    """Only the browser that has opened the link is answered, and only the console's own pages."""
    with running_console() as link:
        url = urllib.parse.urlparse(link)

        def ask(path, method="GET", **headers):
            connection = http.client.HTTPConnection(url.hostname, url.port, timeout=20)
            headers = {name.replace("_", "-"): value for name, value in headers.items()}
            connection.request(method, path, headers=headers)
            response = connection.getresponse()
            return response.status, response.headers

        for path in ["/", "/main.js", "/command?run=status", "/open/0123"]:
            assert ask(path)[0] == 403, path
        status, headers = ask(url.path)
        assert status == 200
        assert ask(url.path)[0] == 403, "the link works once"
        cookie = headers["set-cookie"].split(";")[0]
        status, headers = ask("/command?run=status", Cookie=cookie)
        assert status == 200
        assert "default-src 'none'" in headers["content-security-policy"]
        own = f"http://{url.netloc}"
        scrub = "/command?run=scrub+start"
        assert ask(scrub, "POST", Cookie=cookie)[0] == 403
        assert ask(scrub, "POST", Cookie=cookie, Origin="http://example.org")[0] == 403
        assert ask("/", Cookie=cookie, Host="example.org")[0] == 403
        for command in ["disk+remove", "status", "user+rm"]:
            answered = ask(f"/command?run={command}", "POST", Cookie=cookie, Origin=own)
            assert answered[0] == 404, command
        assert ask("/command?run=disk+drain&with=2", Cookie=cookie)[0] == 404
