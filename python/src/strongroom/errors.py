"""What can go wrong beside the errors of botocore, which this package passes on.

Each error can be made from its message alone: that is how PyTorch hands errors of worker processes
on.
"""

from __future__ import annotations

from collections.abc import Callable


class MissingItemError(FileNotFoundError):
    """An item does not exist, or the caller may not read it."""

    is_absent: Callable[[], bool] | None = None
    """Asks the store whether the object does not exist. `code` cannot say that: a batch also
    responds with `NoSuchKey` to a caller who may not read the object."""

    def __init__(self, message: str, bucket: str = "", key: str = "", code: str = "") -> None:
        super().__init__(message)
        self.bucket = bucket
        self.key = key
        self.code = code
        """The code of S3, such as `NoSuchKey`."""


class ErasedError(MissingItemError):
    """Two operators have erased an object, or a member of a tar shard. It will not come back."""


class UnavailableError(ConnectionError):
    """The store did not answer for too long, or always broke off."""


class BrokenAnswerError(ConnectionError):
    """An answer ended early, or is not what was asked for. Clients ask again."""


class StaleIndexError(ValueError):
    """A shard has changed since it was indexed, or its index is damaged or of another shard."""


class ChangedDataError(ValueError):
    """A run cannot be resumed, because its data set has changed."""


class DamagedCheckpointError(OSError):
    """A checkpoint lacks data, or its bytes are not those that were saved."""
