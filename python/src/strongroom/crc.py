"""CRC-32, from zlib-ng if it is installed. It gives the same sums as zlib, five times as fast."""

try:
    from zlib_ng.zlib_ng import crc32
except ImportError:
    from zlib import crc32

__all__ = ["crc32"]
