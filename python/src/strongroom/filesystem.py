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
from s3fs import S3FileSystem

from strongroom.addresses import Addresses, store_endpoints
from strongroom.credentials import AsyncRenewed, Lookup
from strongroom.gateways.aio import GatewaySession, Spreading
from strongroom.index.kind import SUFFIX


class StrongroomFileSystem(S3FileSystem):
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

    async def _glob(self, path: str, **options: Any) -> Any:
        """`datasets` would take `_0.jsonl.srindex` for data. Whole folders are still listed,
        copied and removed with their index.
        """
        found = await super()._glob(path, **options)
        names = [name for name in found if path.endswith(SUFFIX) or not name.endswith(SUFFIX)]
        return {name: found[name] for name in names} if isinstance(found, dict) else names


def _with_own_session(config: Any) -> Any:
    config = copy.copy(config) if isinstance(config, AioConfig) else AioConfig().merge(config)
    if config.http_session_cls is AIOHTTPSession:
        config.http_session_cls = GatewaySession
    return config
