"""Times pages of the console, from the click until their images are loaded.

`cargo xtask bench console` has filled s3://bench/samples/. This adds a shard of 10 GB.
"""

import io
import statistics
import subprocess
import sys
import tarfile

import boto3
from deliveries import picture
from playwright.sync_api import Page, sync_playwright

PARTS, PART_BYTES, ROUNDS = 100, 100_000_000, 5
# The link to click, and what the page then shows 24 of.
PAGES = {"samples/": ".files li", "shard.tar": ".tiles img"}
CLICK = """async (link, selector) => {
    const began = performance.now()
    const shown = () => [...document.querySelectorAll(selector)].filter(it => it.naturalWidth !== 0)
    link.click()
    while (shown().length < 24) {
        if (performance.now() > began + 60000) throw new Error(document.body.innerText)
        await new Promise(requestAnimationFrame)
    }
    return (performance.now() - began) / 1000
}"""


def upload_shard() -> None:
    part, image = io.BytesIO(), picture(0)
    with tarfile.open(fileobj=part, mode="w") as tar:
        for number in range(PART_BYTES // len(image)):
            member = tarfile.TarInfo(f"{number:06}.png")
            member.size = len(image)
            tar.addfile(member, io.BytesIO(image))
        without_end = part.getvalue()
    s3, shard = boto3.client("s3"), {"Bucket": "bench", "Key": "shard.tar"}
    shard["UploadId"] = s3.create_multipart_upload(**shard)["UploadId"]
    parts = []
    for number, body in enumerate([without_end] * (PARTS - 1) + [part.getvalue()], 1):
        etag = s3.upload_part(**shard, PartNumber=number, Body=body)["ETag"]
        parts.append({"PartNumber": number, "ETag": etag})
    s3.complete_multipart_upload(**shard, MultipartUpload={"Parts": parts})


def measure(page: Page) -> None:
    link = page.locator("main").get_by_role
    for name in ("bench", "v1"):
        link("link", name=name, exact=True).click()
    page.get_by_role("navigation").get_by_role("link", name="Look inside").click()
    for name, selector in PAGES.items():
        seconds = []
        for _ in range(ROUNDS):
            page.get_by_text("Kinds and sizes").wait_for()
            seconds.append(link("link", name=name, exact=True).evaluate(CLICK, selector))
            link("link", name="bench--v1/").click()
        print(f"{name:10} first {seconds[0]:.2f} s, median {statistics.median(seconds):.2f} s")


def main(program: str, chromium: str) -> None:
    upload_shard()
    subprocess.run([program, "dataset", "tag", "s3://bench", "v1"], check=True)
    start = [program, "console", "--no-browser"]
    with subprocess.Popen(start, stdout=subprocess.PIPE, text=True) as console:
        assert console.stdout
        try:
            with sync_playwright() as playwright:
                page = playwright.chromium.launch(executable_path=chromium).new_page()
                page.goto(console.stdout.readline().split()[1])
                measure(page)
        finally:
            console.terminate()


if __name__ == "__main__":
    main(*sys.argv[1:])
