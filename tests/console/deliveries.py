"""Two made-up deliveries of aerial pictures, with hostile names and contents among them."""

import hashlib
import io
import struct
import tarfile
import wave
import zlib
from pathlib import Path

import numpy as np

MARKUP = "<img src=x onerror=document.title='run'>"
SCRIPT = "<script>document.title='run'</script><image href='http://elsewhere.invalid/'/>"
SVG = f"<svg xmlns='http://www.w3.org/2000/svg' width='9' height='9'>{SCRIPT}</svg>"
CARD = "# Coastline\n\nAerial pictures of the coast, with labels.\nLicence: CC BY 4.0\n"
MEMBERS = 30
COLOURS = [(16, 48, 96), (52, 132, 168), (226, 210, 160), (96, 148, 76), (38, 84, 52)]


def picture(seed, tide=0.0):
    random, (y, x) = np.random.default_rng(seed), np.mgrid[:240, :320]
    waves = ((size, *random.normal(size=3)) for size in np.geomspace(3, 90, 24))
    height = sum(size * np.sin((a * x + b * y) / size + 9 * c) for size, a, b, c in waves)
    levels = np.array([-200, -10, 0, 30, 200]) + tide
    pixels = np.dstack([np.interp(height, levels, it) for it in zip(*COLOURS, strict=True)])
    rows = b"".join(b"\0" + row.astype(np.uint8).tobytes() for row in pixels)
    chunks = (
        b"IHDR" + struct.pack(">IIBB3x", 320, 240, 8, 2),
        b"IDAT" + zlib.compress(rows),
        b"IEND",
    )
    framed = ((len(it) - 4).to_bytes(4) + it + zlib.crc32(it).to_bytes(4) for it in chunks)
    return b"\x89PNG\r\n\x1a\n" + b"".join(framed)


def sound():
    with wave.open(file := io.BytesIO(), "wb") as it:
        it.setparams((1, 1, 8000, 0, "NONE", ""))
        it.writeframes(bytes(range(200)) * 80)
    return file.getvalue()


def shard():
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w") as tar:
        for number in range(MEMBERS):
            member = tarfile.TarInfo(f"{number:03}.txt")
            member.size = 300_000
            tar.addfile(member, io.BytesIO(f"sample {number}".encode().ljust(member.size)))
    return file.getvalue()


def write():
    january = {f"images/tile-{it:02}.png": picture(it) for it in range(12)} | {
        "labels.csv": f"file;note\r\ntile-00.png;=1+1\r\ntile-01.png;{MARKUP}".encode("utf-16"),
        "captions.jsonl": b'{"id": 9007199254740993, "text": "A sandbank"}\n',
        "notes.txt": b"Flown at low tide.\nBy the survey.\n",
        "surf.wav": sound(),
        "shard.tar": shard(),
        "=cmd.txt": b"a record",
        f"odd/{MARKUP}.txt": MARKUP.encode(),
        "odd/a\u202egnp.txt": b"turned round",
        "odd/drawing.svg": SVG.encode(),
        "odd/drawing.png": SVG.encode(),
        "odd/page.html": SCRIPT.encode(),
        "odd/cut.tar": shard()[:400_000],
        "odd/large.png": bytes(33 << 20),
    }
    february = january | {
        "images/tile-03.png": picture(3, tide=50),
        "images/tile-12.png": picture(12),
        "notes.txt": b"Flown at high tide.\nBy the survey.\n",
    }
    del february["surf.wav"]
    for folder, files in (("january", january), ("february", february)):
        for name, content in files.items():
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_bytes(content)
        sums = (f"{hashlib.sha256(it).hexdigest()}  {name}\n" for name, it in files.items())
        Path(f"{folder}.sums").write_text("".join(sums))
    Path("card.md").write_text(CARD)
    Path("hostile.md").write_text(CARD + MARKUP)
