"""clean.py VERSION BUCKET: writes the rows that are not spam to a new bucket."""

import json
import sys

from strongroom import Client, Lines


def main(version: str, bucket: str) -> None:
    kept = [json.dumps(row) + "\n" for row in Lines(version, "")[:] if "Buy now" not in row["text"]]
    s3 = Client().s3
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="train/1.jsonl", Body="".join(kept))


if __name__ == "__main__":
    main(*sys.argv[1:])
