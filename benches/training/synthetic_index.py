"""A data set of tar shards with any number of samples, for measuring how long a loader starts.

    synthetic_index.py s3://training/billion/ 1000000000 --seed 0 --first 1024

or `write("training", "billion/", 10**9, seed=0, first=1024)`. Then read it with
`StreamingDataset(Shards("training", "billion/"), batch_size, seed=0)`, as rank 0 of any number.

The catalog is complete, and written by the package's own code. All shards have the same 10 000
samples of 100 bytes. Only those exist in the store that a reader's start lists, and those that the
`first` positions of the seed's first epoch lie in: allow for four batches of each worker, and for
the other ranks. Any other sample is an error. A shard takes 10 MB, which its copies share.
"""

import argparse
import io
import tarfile
from concurrent.futures import ThreadPoolExecutor

from strongroom.index import table
from strongroom.index.build import Indexed, listed, store_catalog, write_index
from strongroom.index.kind import Folder, table_name
from strongroom.index.opening import MOST_COMPARED, PAGE
from strongroom.order import Permutation
from strongroom.reads import Origin, run
from strongroom.shards import TarKind

SHARD_SAMPLES = 10_000


def write(bucket: str, prefix: str, samples: int, *, seed: int = 0, first: int = 1024) -> None:
    """The bucket must exist. `samples` is a multiple of 10 000."""
    origin, kind = Origin(bucket, None), TarKind()
    client, model = origin.client, Folder(origin, prefix.rstrip("/") + ".model/")
    body = _shard()
    client.call("put_object", Bucket=bucket, Key=model.prefix + "0.tar", Body=body)
    [shard] = listed(
        model, (each for each in client.listing(bucket, model.prefix) if _is_tar(each))
    )
    write_index(kind, model, [shard])
    [stored] = run(origin.read([origin.item(table_name(model.prefix + "0.tar"))]))
    secret = table.secret_of(shard, body[: table.SECRET_FROM])
    known = table.decode(stored, shard, kind.name, "", secret)
    assert known is not None
    entry, _ = known

    def copy(number: int) -> None:
        for named in (str, table_name):
            source = {"Bucket": bucket, "Key": named(model.prefix + "0.tar")}
            key = named(prefix + _name(number))
            client.call("copy_object", Bucket=bucket, Key=key, CopySource=source)

    shards, order = samples // SHARD_SAMPLES, Permutation(samples, seed)
    needed = {sample // SHARD_SAMPLES for sample in order[:first]}
    compared = shards if shards <= MOST_COMPARED else PAGE + 1
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(copy, needed | set(range(compared))))
    # Without summaries, which only the fingerprint needs: they would be 16 bytes a sample.
    entries = (Indexed(entry._replace(name=_name(number))) for number in range(shards))
    store_catalog(kind, Folder(origin, prefix), entries)


def _is_tar(found: dict[str, str]) -> bool:
    return found["Key"].endswith(".tar")


def _name(number: int) -> str:
    return f"{number:08}.tar"


def _shard() -> bytes:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for number in range(SHARD_SAMPLES):
            member = tarfile.TarInfo(f"{number:06}.bin")
            member.size = 100
            tar.addfile(member, io.BytesIO(b"%100d" % number))
    return file.getvalue()


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("folder", metavar="s3://BUCKET/PREFIX/")
    parser.add_argument("samples", type=int)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--first", type=int, default=1024)
    arguments = parser.parse_args()
    bucket, _, prefix = arguments.folder.removeprefix("s3://").partition("/")
    write(bucket, prefix, arguments.samples, seed=arguments.seed, first=arguments.first)


if __name__ == "__main__":
    main()
