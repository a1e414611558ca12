"""python -m strongroom models                      the folder for AWS_DATA_PATH
python -m strongroom index s3://BUCKET/PREFIX       writes the index of the tar shards below PREFIX
"""

from __future__ import annotations

import argparse
import sys

from strongroom.client import Client, models
from strongroom.shard_index import INDEX, index_line
from strongroom.shard_listing import ShardListing


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m strongroom")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser(
        "models", help="print the folder that gives boto3 and awscli the batch call"
    )
    index = commands.add_parser("index", help="write the index of tar shards beside them")
    index.add_argument("shards", metavar="s3://BUCKET/PREFIX/")
    arguments = parser.parse_args()
    if arguments.command == "models":
        print(models())
        return
    scheme, _, rest = arguments.shards.partition("://")
    bucket, _, prefix = rest.partition("/")
    if scheme != "s3" or not bucket:
        parser.error(f"{arguments.shards} is no address such as s3://BUCKET/PREFIX/")
    if prefix and not prefix.endswith("/"):
        prefix += "/"
    client = Client()
    try:
        shards = list(ShardListing(client, bucket, prefix).shards(need_checksums=True))
    except ValueError as error:
        sys.exit(str(error))
    samples = sum(len(shard.key) for shard in shards)
    if not samples:
        sys.exit(f"s3://{bucket}/{prefix} has no tar shards with samples")
    client.s3.put_object(
        Bucket=bucket, Key=prefix + INDEX, Body="".join(map(index_line, shards)).encode()
    )
    print(f"s3://{bucket}/{prefix}{INDEX}: {samples} samples in {len(shards)} shards")


if __name__ == "__main__":
    main()
