"""Tells errors apart that have no S3 code of their own, as `types/src/reason.rs` does.

Releases up to 0.4.0 send no codes, so their wording is listed here, and nowhere else.
"""

from enum import Enum


class Reason(Enum):
    """The name is the code, and the value is the wording of the releases."""

    RenewalLate = "The login is still good"
    """botocore passes on only the text of a `credential_process`, not its exit code."""
    BatchEtagUnknown = "unknown field `etag`"
    """Only gateways of earlier releases refuse that field."""

    def is_in(self, error: Exception) -> bool:
        return f"[{self.name}]" in str(error) or self.value in str(error)
