"""Look inside and Compare show values as they are written, and never a part as the whole."""

import contextlib
import gzip
import io
import re
import tarfile
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import deliveries
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
import zstandard
from desk import Desk, Mouse
from playwright.sync_api import expect

DIGITS = ["0.9109877835080679", "123456789012345678901234567890", "1.10"]
NUMBERS = '{{"z": {}, "id": {}, "a": {}}}\n'.format(*DIGITS).encode()
TABLES = {
    "prices.csv": (
        b'"Datei\nname";Preis;Menge\na.jpg;1,50;3',
        [["Datei\nname", "Preis", "Menge"], ["a.jpg", "1,50", "3"]],
    ),
    "excel.csv": (b"sep=;\na,b;c\n1,5;2", [["a,b", "c"], ["1,5", "2"]]),
    "speech.tsv": (
        b'a.wav\t"I will go, he said.\nb.wav\tHello, world\nc.wav\tBye\n',
        [["a.wav", '"I will go, he said.'], ["b.wav", "Hello, world"], ["c.wav", "Bye"]],
    ),
    "numbers.jsonl": (NUMBERS, [["z", "id", "a"], DIGITS]),
    "numbers.jsonl.gz": (gzip.compress(NUMBERS), [["z", "id", "a"], DIGITS]),
    "numbers.jsonl.zst": (zstandard.compress(NUMBERS), [["z", "id", "a"], DIGITS]),
}
TEXTS = {
    "names.csv": "Name, Vorname;Preis, netto\nMüller, Hans;1,50",
    "price.csv": "Preis\n1,50",
    "arrays.jsonl": '[1, 2]\n"a"',
    "nan.jsonl": '{"a": NaN}',
}
PARQUET = {
    "snappy.parquet": {},
    "gzip.parquet": {"compression": "gzip", "use_dictionary": False},
    "zstd.parquet": {"compression": "zstd", "data_page_version": "2.0"},
}
LONG = "".join(f"line {it}\n" for it in range(20_000))
# The old text, the new text, the marked lines, and what the page says.
CHANGES = {
    "labels.txt": ("cat\ndog\ncat\n", "cat\ndog\ndog\n", ["cat", "dog"], "1 line removed, 1 added"),
    "first.txt": (LONG, f"new\n{LONG}", ["new"], "0 lines removed, 1 added"),
    "ends.txt": ("a\nb\n", "a\r\nb\r\n", [], "Only the line end differs in 2 lines"),
    "late.txt": (LONG, LONG.replace("line 19990", "x"), ["line 19990", "x"], "1 line removed"),
}


def shard(folders=0, members=0):
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w") as tar:
        for number in range(folders + members):
            member = tarfile.TarInfo(f"{number:03}.txt")
            member.type = tarfile.DIRTYPE if number < folders else tarfile.REGTYPE
            tar.addfile(member)
    return file.getvalue()


def parquet(**options):
    row = {"id": 2**53 + 1, "score": -0.9109877835080679, "price": Decimal("1.10")}
    row |= {"meta": {"url": "ä"}, "tags": ["a", None], "deep": [[1]]}
    pq.write_table(pa.Table.from_pylist([row] * 60), file := io.BytesIO(), **options)
    return file.getvalue()


def first_version():
    files = {f"tables/{name}": it[0] for name, it in TABLES.items()}
    files |= {f"tables/{name}": it.encode() for name, it in TEXTS.items()}
    files |= {f"tables/{name}": parquet(**it) for name, it in PARQUET.items()}
    files |= {f"texts/{name}": it[0].encode() for name, it in CHANGES.items()}
    files |= {f"train/gone-{it}.txt": b"" for it in range(5)}
    return files | {
        "odd/arabic.txt": "مرحبا Python بالعالم".encode(),
        "odd/scan.tiff": b"II*\0\x08\0\0\0",
        "odd/cut.png": deliveries.picture(0)[:20_000],
        "odd/cut.tar": shard(members=3)[:1024],
        "odd/even.tar": shard(members=48),
        "odd/folders.tar": shard(folders=30, members=1),
    }


@pytest.fixture(scope="module")
def desk(tmp_path_factory):
    """From v1 to v2, more files change than one page of a listing holds."""
    with contextlib.chdir(tmp_path_factory.mktemp("previews")), contextlib.ExitStack() as stack:
        desk = Desk(stack)
        s3 = desk.s3("steward").client

        def name_version(tag, files):
            def put(key):
                s3.put_object(Bucket="corpus", Key=key, Body=files[key])

            with ThreadPoolExecutor(8) as pool:
                list(pool.map(put, files))
            desk.run(f"dataset tag s3://corpus {tag}", "steward")

        s3.create_bucket(Bucket="corpus")
        name_version("v1", first_version())
        for number in range(5):
            s3.delete_object(Bucket="corpus", Key=f"train/gone-{number}.txt")
        files = {f"train/IMG_{it:05}_dog.txt": b"" for it in range(1200)}
        name_version(
            "v2", files | {f"texts/{name}": it[1].encode() for name, it in CHANGES.items()}
        )
        yield desk


@pytest.fixture
def steward(desk, browser):
    with browser.new_context(viewport={"width": 1280, "height": 920}) as context:
        steward = Mouse(desk, context, "steward")
        steward.follow("corpus", "v2")
        steward.go("Look inside")
        yield steward


def rows(steward):
    cells = "rows => rows.map(row => [...row.cells].map(it => it.textContent))"
    return steward.main.locator(".rows tr").evaluate_all(cells)


def search(steward, text):
    steward.fill({"Names that contain": text})
    steward.press("Search")


def test_values_are_shown_as_they_are_written(steward):
    for name, (_, expected) in TABLES.items():
        steward.follow("tables/", name)
        assert rows(steward) == expected, name
    steward.press("Show as text")
    expect(steward.main.locator("pre")).to_have_text(NUMBERS.decode())
    for name, text in TEXTS.items():
        steward.follow("tables/", name)
        assert steward.main.locator("pre").text_content() == text
        expect(steward.main).not_to_contain_text("Damaged")


def test_parquet_shows_its_first_rows(steward):
    for name in PARQUET:
        steward.follow("tables/", name)
        steward.sees("the first 50 rows of 60", "The column deep[][] is not shown")
        assert rows(steward) == [
            ["id", "score", "price", "meta.url", "tags[]"],
            *[["9007199254740993", "-0.9109877835080679", "1.10", "ä", '["a", null]']] * 50,
        ], name
    steward.look("parquet")


def test_damage_and_formats_are_named(steward):
    for name, text in {
        "scan.tiff": "it is a TIFF image",
        "cut.tar": "The shard is damaged",
    }.items():
        steward.follow("odd/", name)
        steward.sees(text)
    steward.follow("odd/")
    expect(steward.main.locator(".tiles li")).to_have_text(re.compile("cut off.*cut.png"))


def test_a_jpeg_without_its_end_is_damaged(desk, steward):
    """Method: a screenshot gets a segment with an end marker, like that of a thumbnail."""
    whole = steward.page.screenshot(type="jpeg")
    whole = whole[:2] + b"\xff\xef\0\x04\xff\xd9" + whole[2:]
    s3 = desk.s3("steward").client
    s3.create_bucket(Bucket="photos")
    for key, body in {"whole.jpg": whole + b"more", "cut.jpg": whole[:-2000]}.items():
        s3.put_object(Bucket="photos", Key=key, Body=body)
    steward.go("Data sets")
    steward.follow("photos")
    steward.go("Look inside")
    expect(steward.main.locator(".tiles li")).to_have_text(
        [re.compile("cut off.*cut.jpg"), "whole.jpg"]
    )


def test_arabic_runs_from_right_to_left(steward):
    steward.follow("odd/", "arabic.txt")
    first, last = steward.main.locator("pre code").evaluate(
        """({ firstChild: text }) => [0, text.length - 1].map((at) => {
            const letter = new Range()
            letter.setStart(text, at)
            letter.setEnd(text, at + 1)
            return letter.getBoundingClientRect().x
        })"""
    )
    assert first > last


def test_a_shard_has_no_empty_page_and_can_be_searched(steward):
    names = steward.main.locator(".files a")
    steward.follow("odd/", "folders.tar")
    expect(names).to_have_text(["030.txt"])
    steward.follow("odd/", "even.tar", "Next page →")
    expect(names).to_have_text([f"{it:03}.txt" for it in range(24, 48)])
    expect(steward.main).not_to_contain_text(re.compile("Next page|damaged"))
    steward.follow("← Previous page")
    expect(names.first).to_have_text("000.txt")
    search(steward, "47")
    steward.sees("1 match in all 48 names")
    expect(names).to_have_text(["047.txt"])


def test_a_search_covers_all_names(steward):
    search(steward, "img_01199")
    steward.sees(f"1 match in all {len(first_version()) - 5 + 1200:,} names")
    expect(steward.main.locator(".files a")).to_have_text(["train/IMG_01199_dog.txt"])
    search(steward, "_dog")
    steward.sees("1,200 matches in all", "These are the first 24")
    steward.press("Show more")
    expect(steward.main.locator(".files a")).to_have_count(48)
    steward.look("search")


def test_compare_counts_all_changes_and_keeps_its_versions(steward):
    steward.go("Compare")
    steward.sees("1,200 added, 4 changed, 5 removed", "removed 5")
    steward.main.get_by_label("From", exact=True).select_option("v2")
    steward.main.get_by_label("To", exact=True).select_option("v1")
    steward.sees("5 added, 4 changed, 1,200 removed")
    steward.go("Look inside")
    steward.page.go_back()
    steward.sees("5 added, 4 changed, 1,200 removed")


def test_compare_never_takes_a_part_for_the_whole(steward):
    """Method: made-up pages with more changes than the list holds, and then a failure."""
    pages = {"": {"changes": [{"change": "added", "key": f"a{it}"} for it in range(3001)]}}
    pages[""]["next"] = "a"
    pages["a"] = {"changes": [{"change": "removed", "key": "z"}], "next": None}

    def answer(route):
        after = route.request.post_data_json.get("dataset", {}).get("query", {}).get("after")
        if after is None:
            route.fallback()
        elif after in pages:
            route.fulfill(json=pages[after])
        else:
            route.fulfill(status=502, body="no gateway answers")

    steward.page.route("**/call", answer)
    steward.go("Compare")
    steward.sees("3,001 added, 0 changed, 1 removed", "3,001 of the changes")
    steward.fill({"Names that contain": "a3000"})
    steward.press("Search all changes")
    expect(steward.main.locator("#changes tbody button")).to_have_text(["a3000"])
    del pages["a"]
    steward.go("Compare")
    steward.sees("The totals are not known: no gateway answers", "Changes so far")


def test_compare_marks_exactly_the_changed_lines(steward):
    steward.go("Compare")
    steward.press("changed 4")
    for name, (_, _, marked, said) in CHANGES.items():
        # Back to the list. Without that, a click on the same spot may be half of a double click.
        steward.page.mouse.wheel(0, 1)
        steward.press(f"texts/{name}")
        expect(steward.main.locator("#sides h2")).to_have_text(f"texts/{name}")
        steward.sees(said)
        expect(steward.main.locator("mark")).to_have_text(marked)
    steward.look("difference")
