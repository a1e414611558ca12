"""python -m strongroom models                      the folder for AWS_DATA_PATH
python -m strongroom index s3://BUCKET/PREFIX       writes the index of the data set below PREFIX
"""

from __future__ import annotations

import argparse
import sys

from botocore.exceptions import ClientError

from strongroom.client import models
from strongroom.index.build import catalog_name
from strongroom.index.kind import Folder, Kind
from strongroom.index.opening import as_folder
from strongroom.index.renewal import has_catalog, renew_index
from strongroom.lines import LineKind
from strongroom.mds import MdsKind
from strongroom.reads import Origin
from strongroom.rows import RowKind
from strongroom.samples import ObjectKind
from strongroom.shards import TarKind
from strongroom.token_files import TokenKind


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m strongroom")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser(
        "models", help="print the folder that gives boto3 and awscli the batch call"
    )
    index = commands.add_parser("index", help="write the index of a data set beside it")
    index.add_argument("shards", metavar="s3://BUCKET/PREFIX/")
    index.add_argument(
        "--kind",
        choices=("shards", "tokens", "lines", "rows", "mds", "objects", "data-objects"),
        metavar="{shards,tokens,lines,rows,mds,objects}",
        default="shards",
        help="the samples: members of tar shards (the default), tokens, JSON lines, "
        "Parquet or Arrow, MosaicML's MDS, or objects",
    )
    index.add_argument("--dtype", help="of token files without a header, such as uint16")
    arguments = parser.parse_args()
    if arguments.command == "models":
        print(models())
        return
    scheme, _, rest = arguments.shards.partition("://")
    bucket, _, prefix = rest.partition("/")
    if scheme != "s3" or not bucket:
        parser.error(f"{arguments.shards} is no address such as s3://BUCKET/PREFIX/")
    if arguments.dtype and arguments.kind != "tokens":
        parser.error("--dtype needs --kind tokens")
    try:
        print(_index(bucket, as_folder(prefix), arguments.kind, arguments.dtype))
    except FileNotFoundError as error:
        sys.exit(f"{error}. Name a folder; for other samples, pass --kind")
    except (ValueError, ClientError) as error:
        sys.exit(str(error))


def _index(bucket: str, prefix: str, name: str, dtype: str | None) -> str:
    kinds: list[Kind] = [TarKind(), TokenKind(dtype), LineKind(), RowKind(), MdsKind()]
    kind = next((each for each in kinds if each.name == name), None) or ObjectKind(prefix)
    folder = Folder(Origin(bucket, None), prefix)
    head = renew_index(kind, folder)
    # Runs may still read that catalog, and it must not keep the key of a destroyed object.
    if (earlier := kind.earlier()) and has_catalog(earlier, folder):
        renew_index(earlier, folder)
    units = f"{head.root.units} {'tokens' if name == 'tokens' else 'samples'}"
    return f"{folder.address(catalog_name(kind))}: {units} in {head.shards} shards"


if __name__ == "__main__":
    main()
