"""Whether an error in decoding or transforming a sample is the fault of that sample.

`on_error` may skip only such a sample. After any other error, another run would have read it.
Decoders raise errors of every type, so this module names those that are not the sample's fault.
"""

from __future__ import annotations

import errno
import re
import sys
from collections.abc import Iterator

from botocore.exceptions import BotoCoreError, ClientError

from strongroom.errors import ErasedError, MissingItemError, StaleIndexError
from strongroom.outage import BROKEN, error_code

OF_THE_PROGRAM = (ImportError, NameError)
OF_THE_SURROUNDINGS = (*BROKEN, BotoCoreError, ErasedError, MemoryError, StaleIndexError)
OF_PYTORCH = ("OutOfMemoryError", "AcceleratorError")
TEXTS_OF_THE_SURROUNDINGS = re.compile(
    # PyTorch has no main memory.
    r"DefaultCPUAllocator"
    # PyTorch or NumPy cannot write a file.
    r"|iostream error|PytorchStreamWriter failed|\d+ requested and \d+ written"
    r"|No space left on device|Disk quota exceeded"
    # A shared library cannot be loaded, on Linux or on macOS.
    r"|cannot open shared object file|undefined symbol: |dlopen\("
)
"""These errors have neither a class nor a number of their own."""
ABSENT = {"NoSuchKey", "NoSuchVersion", "NoSuchMember", "InvalidRange", "404"}
"""How the store says that a sample names something that does not exist."""
ABSENT_OR_REFUSED = {"NoSuchKey", "NoSuchVersion"}
"""In a batch, these codes also stand for an object that the caller may not read."""
BAD_NAME_OR_OFFSET = {errno.ENOENT, errno.EISDIR, errno.ENOTDIR, errno.ENAMETOOLONG, errno.EINVAL}
"""The errors of the system that the contents of a sample can cause."""


def is_fault_of_sample(error: BaseException) -> bool:
    # Only the error itself counts here: a decoder may have tried to import a faster one.
    if isinstance(error, OF_THE_PROGRAM):
        return False
    return not any(map(_is_of_the_surroundings, _with_causes(error)))


def _is_of_the_surroundings(error: BaseException) -> bool:
    torch = sys.modules.get("torch")
    of_pytorch = tuple(getattr(torch, name) for name in OF_PYTORCH if hasattr(torch, name))
    if isinstance(error, (*OF_THE_SURROUNDINGS, *of_pytorch)):
        return True
    if isinstance(error, ClientError):
        return error_code(error) not in ABSENT
    if isinstance(error, MissingItemError):
        if error.code in ABSENT_OR_REFUSED:
            return not (error.is_absent and error.is_absent())
        return error.code not in ABSENT
    if isinstance(error, RuntimeError | OSError) and TEXTS_OF_THE_SURROUNDINGS.search(str(error)):
        return True
    # Pillow reports a damaged image by an `OSError` without a number.
    return isinstance(error, OSError) and error.errno not in (None, *BAD_NAME_OR_OFFSET)


def _with_causes(error: BaseException | None) -> Iterator[BaseException]:
    """Libraries wrap the errors that they meet."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or error.__context__
