"""Client for the lab's object storage, which is a real S3 server."""

import asyncio
import urllib.error
import urllib.request
from datetime import timedelta
from typing import Any, Literal

from talos_stacks.simulator.fake_providers.resource import ProviderError

_TIMEOUT = 10.0  # seconds
_HEAD_SIZE = 4096
"""How many bytes of an object are read."""


class S3:
    """Calls the S3 server at Scaleway's endpoint, as the real provider does."""

    def __init__(self) -> None:
        self._options: dict[str, Any] = {}
        self._keys: dict[str, Any] = {}

    def open(self, access_key: str, secret_key: str, region: str) -> None:
        """Set the credentials and the region."""
        self._keys = {"access_key_id": access_key, "secret_access_key": secret_key, "token": None, "expires_at": None}
        self._options = {"endpoint": f"https://s3.{region}.scw.cloud", "region": region}

    async def create(self, bucket: str) -> None:
        """Create a bucket."""
        await self._bucket_request("PUT", bucket)

    async def delete(self, bucket: str, *, force: bool) -> None:
        """Delete a bucket. Raises ProviderError if it is not empty, unless ``force`` is set."""
        import obstore

        store = self._store(bucket)
        objects = [str(item["path"]) for page in obstore.list(store) for item in page]
        if objects and not force:
            raise ProviderError(f"bucket {bucket} is not empty")
        await obstore.delete_async(store, objects)
        await self._bucket_request("DELETE", bucket)

    async def read(self, bucket: str, key: str) -> bytes:
        """Return an object's first bytes. Raises ProviderError if it does not exist."""
        import obstore

        store = self._store(bucket)
        try:
            size = (await obstore.head_async(store, key))["size"]
            return bytes(await obstore.get_range_async(store, key, start=0, end=min(size, _HEAD_SIZE)))
        except FileNotFoundError:
            raise ProviderError(f"object {key} was not found in bucket {bucket}") from None

    async def _bucket_request(self, method: Literal["PUT", "DELETE"], bucket: str) -> None:
        """Send a request for the bucket itself. obstore handles only objects, but it can sign the URL."""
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
