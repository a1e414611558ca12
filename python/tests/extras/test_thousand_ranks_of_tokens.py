# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""The simulation of `test_thousand_ranks` for token files, whose index is only a catalog."""

import numpy as np
from test_thousand_ranks import SAMPLE_BYTES, check, files, short_pages, simulate  # noqa: F401

from strongroom import Tokens
from strongroom.token_files import TokenKind

LENGTH = SAMPLE_BYTES // 2


def test_tokens():
    def tokens(bucket, client):
        return Tokens(bucket, length=LENGTH, client=client)

    objects = files(".bin", lambda numbers: np.array(numbers, "u2").repeat(LENGTH).tobytes(), 16384)
    check(simulate(objects, TokenKind("u2"), tokens, lambda each: int(each[-1])), most_index=0.15)
