"""A trial cluster in the current folder, its people's consoles, and their hands."""

import json
import os
import shlex
import subprocess
from pathlib import Path

from life.s3 import S3, keys_of
from playwright.sync_api import expect

LABEL = "VS-NUR FÜR DEN DIENSTGEBRAUCH"
CA = "data/ca.pem"
OPERATORS = {"first": "data/profile.toml", "second": "data/profile-2.toml"}


class Desk:
    def __init__(self, stack):
        self.stack, self.url = stack, ""
        ports = " ".join(f"{it} 127.0.0.1:0" for it in ("--s3", "--s3-tls", "--admin"))
        dev = self.start(f"dev --trial --disks 3 --data data {ports}", "first")
        while (line := dev.stdout.readline()) != "ready\n":
            assert line
            self.url = line.split()[1] if line.startswith("s3") and "https" in line else self.url
        Path("labels.csv").write_text(f"kind,number,name\nlevel,0,OPEN\nlevel,1,{LABEL}\n")
        self.run("label load labels.csv")
        for user in ("steward", "trainer"):
            self.run(f"user add {user}")
            with open("credentials", "a") as file:
                file.write(self.run(f"key add {user} --label 'level 1'") + "\n")

    def start(self, line, who):
        """Operators have no access key, and users no certificate."""
        variables = {"STRONGROOM_CLUSTER": OPERATORS.get(who)}
        if who not in OPERATORS:
            variables = {"AWS_PROFILE": who, "AWS_ENDPOINT_URL": self.url, "AWS_CA_BUNDLE": CA}
            variables["AWS_SHARED_CREDENTIALS_FILE"] = "credentials"
        words = [os.environ["STRONGROOM"], *shlex.split(line)]
        variables["HOME"] = os.getcwd()
        process = subprocess.Popen(words, env=variables, stdout=subprocess.PIPE, text=True)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def run(self, line, who="first"):
        process = self.start(line, who)
        printed = process.communicate()[0]
        assert process.returncode == 0, line
        return printed

    def s3(self, who, service="s3"):
        return S3(self.url, CA, keys_of(who), service)

    def records(self, options):
        return json.loads(self.run(f"audit report --json {options}"))


class Mouse:
    """Somebody at a console. No script may fail, and nothing may be loaded from elsewhere."""

    def __init__(self, desk, context, who):
        self.console = desk.start("console --no-browser", who)
        self.link = self.console.stdout.readline().split()[1]
        self.context, self.faults = context, []
        desk.stack.callback(self.check)
        self.open()

    def open(self):
        self.page = self.context.new_page()
        own = self.link.split("open/")[0]
        self.page.on("pageerror", lambda it: self.faults.append(it))
        self.page.on("console", lambda it: "Security Policy" in it.text and self.faults.append(it))
        self.page.on("request", lambda it: own in it.url or self.faults.append(it))
        self.page.goto(self.link)
        self.main = self.page.locator("main")

    def check(self):
        assert not self.faults

    def activate(self, element, key="Enter"):
        element.click()

    def write(self, element, text):
        element.fill(text)

    def press(self, name):
        self.activate(self.page.get_by_role("button", name=name, exact=True))

    def follow(self, *names):
        for name in names:
            self.activate(self.main.get_by_role("link", name=name, exact=True))
            self.settle()

    def go(self, name):
        self.activate(self.page.get_by_role("navigation").get_by_role("link", name=name).first)
        self.settle()

    def fill(self, fields):
        for label, text in fields.items():
            self.write(self.main.get_by_label(label, exact=True), text)

    def drop(self, label, file):
        dropped = self.page.evaluate_handle(
            """([name, bytes]) => {
                const all = new DataTransfer()
                all.items.add(new File([new Uint8Array(bytes)], name))
                return all
            }""",
            [file, list(Path(file).read_bytes())],
        )
        self.main.locator(".drop", has_text=label).dispatch_event("drop", {"dataTransfer": dropped})

    def download(self, name):
        with self.page.expect_download() as download:
            self.press(name)
        download.value.save_as(download.value.suggested_filename)

    def sees(self, *texts, seconds=30):
        for text in texts:
            expect(self.main).to_contain_text(text, timeout=1000 * seconds)

    def settle(self):
        for _ in range(3):
            self.page.evaluate("new Promise(requestAnimationFrame)")
        expect(self.main.locator("h1")).to_be_visible()
        expect(self.page.get_by_text("Loading…")).to_have_count(0)

    def look(self, name, label=LABEL):
        """The label is at the top, and axe finds nothing serious. People look at the pictures."""
        self.settle()
        if label:
            expect(self.main.locator("> :first-child")).to_have_text(label)
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate(Path(os.environ["AXE"]).read_text())
        for colours in ("dark", "light"):
            self.page.emulate_media(color_scheme=colours)
            self.page.evaluate("scrollTo(0, 0)")
            path = Path(os.environ["PICTURES"], f"steward-{name}-{colours}.png")
            self.page.screenshot(path=path, full_page=True, caret="initial")
            for it in self.page.evaluate("axe.run({ preload: false })")["violations"]:
                if it["impact"] in ("serious", "critical"):
                    self.faults.append((name, colours, it["id"], it["nodes"][0]["html"]))
        assert self.page.evaluate("document.documentElement.scrollWidth <= innerWidth"), name


class Keyboard(Mouse):
    def activate(self, element, key="Enter"):
        expect(element).to_be_attached()
        for _ in range(150):
            if element.evaluate("it => it === document.activeElement"):
                return self.page.keyboard.press(key)
            self.page.keyboard.press("Tab")
        raise AssertionError(f"Tab does not reach {element}")

    def write(self, element, text):
        self.activate(element, "Control+A")
        self.page.keyboard.type(text)

    def drop(self, label, file):
        with self.page.expect_file_chooser() as chooser:
            self.activate(self.main.locator(".drop", has_text=label).locator("input"), "Space")
        chooser.value.set_files(file)

    def look(self, name, label=None):
        self.settle()
