"""The lab's object storage, which is a real one: buckets, and the beginning of what is in them."""

import asyncio
import urllib.error
import urllib.request
from datetime import timedelta
from typing import Any, Literal, Protocol

from talos_stacks.simulator.fake_providers.resource import ProviderError

_TIMEOUT = 10.0  # seconds
_FIRST = 4096
"""Bytes of a file that the lab looks at."""


class Storage(Protocol):
    """What the cloud does with buckets."""

    def open(self, access_key: str, secret_key: str, region: str) -> None:
        """Take who asks, and where."""

    async def create(self, bucket: str) -> None:
        """Make a bucket."""

    async def delete(self, bucket: str, *, force: bool) -> None:
        """Take a bucket away; raises ``ProviderError`` for one that is not empty, unless ``force``."""

    async def read(self, bucket: str, key: str) -> bytes:
        """Return how a file begins; raises ``ProviderError`` where there is none."""


class S3:
    """The service at the address of Scaleway's, spoken to as the provider does."""

    def __init__(self) -> None:
        """Know nobody yet."""
        self._options: dict[str, Any] = {}
        self._keys: dict[str, Any] = {}

    def open(self, access_key: str, secret_key: str, region: str) -> None:
        """Take who asks, and where."""
        self._keys = {"access_key_id": access_key, "secret_access_key": secret_key, "token": None, "expires_at": None}
        self._options = {"endpoint": f"https://s3.{region}.scw.cloud", "region": region}

    async def create(self, bucket: str) -> None:
        """Make a bucket."""
        await self._asked("PUT", bucket)

    async def delete(self, bucket: str, *, force: bool) -> None:
        """Take a bucket away."""
        import obstore

        store = self._store(bucket)
        found = [str(each["path"]) for page in obstore.list(store) for each in page]
        if found and not force:
            raise ProviderError(f"bucket {bucket} is not empty")
        await obstore.delete_async(store, found)
        await self._asked("DELETE", bucket)

    async def read(self, bucket: str, key: str) -> bytes:
        """Return how a file begins."""
        import obstore

        store = self._store(bucket)
        try:
            size = (await obstore.head_async(store, key))["size"]
            return bytes(await obstore.get_range_async(store, key, start=0, end=min(size, _FIRST)))
        except FileNotFoundError:
            raise ProviderError(f"object {key} was not found in bucket {bucket}") from None

    async def _asked(self, method: Literal["PUT", "DELETE"], bucket: str) -> None:
        """Ask for a bucket itself, which a library for what is in buckets signs and does not send."""
        import obstore

        url = obstore.sign(self._store(bucket), method, "", timedelta(minutes=1))
        request = urllib.request.Request(url, method=method)  # noqa: S310
        try:
            with await asyncio.to_thread(urllib.request.urlopen, request, timeout=_TIMEOUT):
                return
        except urllib.error.URLError as error:
            raise ProviderError(f"bucket {bucket}: {getattr(error, 'reason', error)}") from error

    def _store(self, bucket: str) -> Any:
        from obstore.store import S3Store

        keys: Any = self._keys
        return S3Store(bucket, credential_provider=lambda: keys, **self._options)
