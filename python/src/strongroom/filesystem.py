"""`strongroom://BUCKET/KEY` for pandas, pyarrow, Hugging Face `datasets` and everything else that
uses fsspec.

It is s3fs with the addresses and credentials of `Client`. The other protocol keeps `s3://` free for
another store, and needs no option where a program takes none.
"""

from __future__ import annotations

import copy
from typing import Any

from aiobotocore.config import AioConfig
from aiobotocore.credentials import create_credential_resolver
from aiobotocore.httpsession import AIOHTTPSession
from fsspec.asyn import sync_wrapper

from strongroom.addresses import Addresses, store_endpoints
from strongroom.credentials import AsyncRenewed, Lookup
from strongroom.filesystem_failures import StrictFileSystem
from strongroom.gateways.aio import GatewaySession, Spreading
from strongroom.index.kind import SUFFIX
from strongroom.inputs import process
from strongroom.inputs.record import (
    NAME,
    UNVERSIONED,
    Record,
    decode,
    encode,
    is_record,
    of_identity,
)
from strongroom.inputs.stored import identity_in

CHECKPOINT = ".ckpt"
"""How Lightning's checkpoints end. Those in one folder share its record of inputs."""
STORING = ("put_object", "complete_multipart_upload")


class StrongroomFileSystem(StrictFileSystem):
    """Takes the options of `s3fs.S3FileSystem`."""

    protocol = ("strongroom",)

    @property
    def session(self) -> Any:
        return self._aio_session

    @session.setter
    def session(self, session: Any) -> None:
        """s3fs first sets the caller's session or none, and later each session that it makes."""
        if session is not None and "_aio_session" in vars(self):
            session.create_client = Addresses(session, Spreading, _with_own_session)
            renewed = AsyncRenewed(Lookup(session, create_credential_resolver))
            session.register_component("credential_provider", renewed)
        elif session is not None:
            # The caller may use this session for other things, so it is not changed.
            given = self.endpoint_url or self.client_kwargs.get("endpoint_url")
            if len(store_endpoints(session, given)) > 1:
                raise ValueError("your own session takes one endpoint: pass it as endpoint_url")
        self._aio_session = session

    async def _call_s3(self, method: str, *more: Any, **request: Any) -> Any:
        """Every request of s3fs passes here."""
        key = str(request.get("Key", ""))
        is_checkpoint = key.endswith(CHECKPOINT)
        beside = f"{request.get('Bucket')}/{key[: key.rfind('/') + 1]}{NAME}"
        if is_checkpoint and method in STORING:
            record = process.of_all_ranks() | (await self._record(beside) or Record())
            await self._pipe_file(beside, encode(record))
        answer = await super()._call_s3(method, *more, **request)
        if method == "get_object" and not is_record(key):
            identity = identity_in(answer)
            saved = await self._record(beside) if is_checkpoint and not identity else None
            process.note(saved or of_identity(identity))
        return answer

    call_s3 = sync_wrapper(_call_s3)

    async def _record(self, path: str) -> Record | None:
        try:
            # With a range, s3fs asks for no size and looks for no folder.
            return decode(await self._cat_file(path, start=0))
        except FileNotFoundError:
            return None
        except PermissionError:
            # It may name any inputs.
            return UNVERSIONED

    async def _glob(self, path: str, **options: Any) -> Any:
        """`datasets` would take `_0.jsonl.srindex` for data. Whole folders are still listed,
        copied and removed with their index and their record of inputs.
        """
        found = await super()._glob(path, **options)
        hidden = tuple(it for it in (SUFFIX, f"/{NAME}") if not path.endswith(it))
        names = [name for name in found if not name.endswith(hidden)]
        return {name: found[name] for name in names} if isinstance(found, dict) else names


def _with_own_session(config: Any) -> Any:
    config = copy.copy(config) if isinstance(config, AioConfig) else AioConfig().merge(config)
    if config.http_session_cls is AIOHTTPSession:
        config.http_session_cls = GatewaySession
    return config
