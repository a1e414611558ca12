"""The console of a real cluster, and a browser.

`cargo xtask console` starts the cluster, and names it in the environment.
"""

import contextlib
import json
import os
import subprocess
import urllib.parse
from pathlib import Path

import boto3
import made_up
import pytest
from playwright.sync_api import expect, sync_playwright

expect.set_options(timeout=20_000)

CARD = "# Corpus\n\nLicence: <b>CC BY 4.0</b>\n"


def as_user():
    return {**os.environ, "AWS_ENDPOINT_URL": os.environ["STRONGROOM_S3"]}


def strongroom(*arguments):
    """Runs a command on the cluster, and returns its answer."""
    command = [os.environ["STRONGROOM"], *arguments, "--json"]
    answer = subprocess.run(command, capture_output=True, text=True)
    assert answer.returncode == 0, answer.stderr
    return json.loads(answer.stdout)


@contextlib.contextmanager
def running_console(**variables):
    """Starts a console, and gives the link that it prints."""
    command = [os.environ["STRONGROOM"], "console", "--no-browser"]
    environment = as_user() | variables
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            yield process.stdout.readline().split()[1]
        finally:
            process.terminate()


@pytest.fixture(scope="session")
def objects(tmp_path_factory):
    """A bucket with a data set version."""
    s3 = boto3.client("s3", endpoint_url=os.environ["STRONGROOM_S3"])
    s3.create_bucket(Bucket="corpus")
    for number in range(4):
        s3.put_object(Bucket="corpus", Key=f"part-{number}", Body=os.urandom(100_000))
    card = tmp_path_factory.mktemp("card") / "card.md"
    card.write_text(CARD)
    tag = [os.environ["STRONGROOM"], "dataset", "tag", "s3://corpus", "v1", "--card", card]
    subprocess.run(tag, check=True, env=as_user())


@pytest.fixture(scope="session")
def launch_options():
    # As root, as in a container, Chromium runs only without its sandbox.
    options = ["--no-sandbox"] if os.geteuid() == 0 else []
    return {"executable_path": os.environ["CHROMIUM"], "args": options}


@pytest.fixture(scope="session")
def browser(launch_options):
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(**launch_options)
        yield browser
        browser.close()


@pytest.fixture(scope="session")
def state(browser):
    """The cookies of a browser that has opened the link, and the console's address."""
    with running_console() as link:
        context = browser.new_context()
        page = context.new_page()
        page.goto(link)
        page.wait_for_url(urllib.parse.urljoin(link, "/"))
        yield urllib.parse.urljoin(link, "/"), context.storage_state()
        context.close()


@pytest.fixture
def open_page(browser, state):
    """Opens a page of the console: `open_page('disks', answers=…, colour_scheme='dark')`.

    It may send requests to the console alone, and no script may fail.
    """
    address, cookies = state
    faults, contexts = [], []

    def check_request(request):
        if not request.url.startswith(address):
            faults.append(f"a request to {request.url}")

    def check_line(line):
        # Commands that fail are part of some tests.
        if line.type == "error" and "status of 502" not in line.text:
            faults.append(line.text)

    def open_it(path="", answers=None, **options):
        context = browser.new_context(storage_state=cookies, **options)
        contexts.append(context)
        page = context.new_page()
        page.on("request", check_request)
        page.on("pageerror", lambda error: faults.append(str(error)))
        page.on("console", check_line)
        if answers is not None:
            page.route("**/command?*", lambda route: answer(route, answers))
        page.goto(f"{address}#/{path}", wait_until="commit")
        return page

    yield open_it
    for context in contexts:
        context.close()
    assert not faults


def answer(route, answers):
    """Answers a command with what a test has made up."""
    query = urllib.parse.parse_qs(urllib.parse.urlparse(route.request.url).query)
    run = query["run"][0]
    if run == "metrics":
        route.fulfill(body=made_up.metrics(), content_type="text/plain")
    else:
        route.fulfill(json=answers[run])


@pytest.fixture(scope="session")
def pictures():
    """Where screenshots are kept, for people to look at."""
    folder = Path(os.environ["PICTURES"])
    folder.mkdir(parents=True, exist_ok=True)
    return folder
