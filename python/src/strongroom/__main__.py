"""python -m strongroom models                      the folder for AWS_DATA_PATH
python -m strongroom index s3://BUCKET/PREFIX       writes the index of the data set below PREFIX
python -m strongroom remove-rows s3://BUCKET--vN    makes the next version without some rows
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from strongroom.client import Client, models
from strongroom.index.build import catalog_name
from strongroom.index.kind import Folder, Kind
from strongroom.index.opening import as_folder
from strongroom.index.renewal import has_catalog, renew_index
from strongroom.lines import LineKind
from strongroom.mds import MdsKind
from strongroom.reads import Origin
from strongroom.removal.report import erase_list, report
from strongroom.removal.steps import remove_rows
from strongroom.removal.values import Values
from strongroom.removal.versions import Version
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
    _add_removal(commands.add_parser("remove-rows", help="make the next version without some rows"))
    arguments = parser.parse_args()
    if arguments.command == "remove-rows":
        try:
            _remove_rows(arguments)
        except (ValueError, OSError, ImportError, BotoCoreError, ClientError) as error:
            sys.exit(str(error))
        except KeyboardInterrupt:
            sys.exit("Interrupted. The same command continues.")
        return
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


def _add_removal(command: argparse.ArgumentParser) -> None:
    command.description = (
        "Removes rows from the JSON lines and Parquet files of a data set version. It writes the "
        "cleaned files to the version's bucket, and makes the next version. It erases nothing. "
        "After an interruption, run it again."
    )
    command.add_argument("version", metavar="s3://BUCKET--vN")
    command.add_argument("--column", required=True, help="such as id, or meta.url for a nested one")
    command.add_argument(
        "--values",
        required=True,
        type=Path,
        metavar="FILE",
        help="one value a line. It matches the same text, or exactly the same number",
    )
    command.add_argument(
        "--erase-list",
        required=True,
        type=Path,
        metavar="FILE",
        help="where to write the list for `strongroom destroy begin --erase-list`",
    )
    command.add_argument(
        "--leave",
        action="append",
        default=[],
        metavar="PATTERN",
        help="keys without the rows, which are not searched, such as '*.jpg'; can be repeated",
    )


def _remove_rows(arguments: argparse.Namespace) -> None:
    try:
        values = Values(arguments.column, arguments.values.read_bytes())
    except ValueError as error:
        raise ValueError(f"{arguments.values}: {error}") from None
    if arguments.erase_list.exists() and arguments.erase_list.samefile(arguments.values):
        raise ValueError("--erase-list would replace the file of values. Name another file")
    outcome = remove_rows(Version(Client(), arguments.version), values, arguments.leave)
    if outcome.matching:
        arguments.erase_list.write_bytes(erase_list(outcome))
    print(report(outcome, str(arguments.erase_list)))
    if not outcome.matching:
        sys.exit(1)


if __name__ == "__main__":
    main()
