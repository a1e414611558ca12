"""CRC-32, from zlib-ng if it is installed. It gives the same sums as zlib, five times as fast."""

import functools

try:
    from zlib_ng.zlib_ng import crc32
except ImportError:
    from zlib import crc32

__all__ = ["combine", "crc32"]

POLYNOMIAL = 0xEDB88320
ONE = 1 << 31
"""A sum is a polynomial whose highest bit is the coefficient of x^0."""


def combine(first: int, second: int, second_length: int) -> int:
    """The sum of two runs of bytes, from the sum of each."""
    return _multiply(first, _power_of_x(8 * second_length)) ^ second


@functools.lru_cache(maxsize=4096)
def _power_of_x(exponent: int) -> int:
    if exponent < 32:
        return ONE >> exponent
    root = _power_of_x(exponent // 2)
    return _multiply(_multiply(root, root), ONE >> exponent % 2)


def _multiply(left: int, right: int) -> int:
    product = 0
    while right:
        if right & ONE:
            product ^= left
        right = (right & ~ONE) << 1
        left = left >> 1 ^ (POLYNOMIAL if left & 1 else 0)
    return product
