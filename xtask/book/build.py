"""Writes the manual as a book that needs no server and no network: build.py MDBOOK FOLDER.

The pages of docs/SUMMARY.md keep their paths in the checkout, so the links between them hold.
Other files that they link to come along: pictures as they are, the rest as text.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# Code, which stays as it is, or a link to a file.
LINK = re.compile(r"(?s:```.*?```)|`[^`]*`|\[(?P<text>[^\[\]]*)\]\((?P<path>[^():#\s]+)(#[^)]*)?\)")


def place(file: Path, source: Path) -> Path:
    """Where a file of the checkout lies in the book's source. Creates its folder."""
    path = source / file.relative_to(ROOT)
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def copy_page(page: Path, pages: set[Path], source: Path) -> None:
    """Copies a page and the files that it links to. A link to a missing file is an error."""

    def follow(link: re.Match[str]) -> str:
        if not link["path"] or (file := (page.parent / link["path"]).resolve()) in pages:
            return link[0]
        if file.is_dir():
            return link["text"]
        if file.suffix in {".png", ".svg"}:
            shutil.copy(file, place(file, source))
            return link[0]
        # A browser shows a .txt file instead of saving it, and takes the encoding from the BOM.
        Path(f"{place(file, source)}.txt").write_text(file.read_text("utf-8"), "utf-8-sig")
        return f"[{link['text']}]({link['path']}.txt)"

    place(page, source).write_text(LINK.sub(follow, page.read_text("utf-8")), "utf-8")


def main() -> None:
    """Collects the book's source in a temporary folder, and runs mdBook on it."""
    mdbook, book = sys.argv[1:]
    contents = (ROOT / "docs/SUMMARY.md").read_text("utf-8")
    contents = contents.replace("](", "](docs/").replace("](docs/../", "](")
    pages = {ROOT / link["path"] for link in LINK.finditer(contents) if link["path"]}
    with tempfile.TemporaryDirectory() as folder:
        source = Path(folder, "src")
        for page in pages:
            copy_page(page, pages, source)
        (source / "SUMMARY.md").write_text(contents, "utf-8")
        shutil.copy(HERE / "book.toml", folder)
        subprocess.run([mdbook, "build", "--dest-dir", Path(book).absolute(), folder], check=True)


if __name__ == "__main__":
    main()
