"""Client for the Scaleway API: JSON over HTTPS with a secret key."""

import ssl
from collections.abc import AsyncIterator, Mapping
from typing import Any

import httpx

from talos_stacks.clients.json_api import JsonClient

API = "https://api.scaleway.com"
_MAX_MESSAGE = 200  # characters
_PAGE_SIZE = 100  # Scaleway's maximum


class ScalewayError(Exception):
    """A failed Scaleway request. ``status`` is None if no response arrived. The message never contains the key."""

    def __init__(self, status: int | None, said: str) -> None:
        self.status = status
        super().__init__(f"Scaleway: {' '.join(said.split())[:_MAX_MESSAGE]}")


class Client(JsonClient):
    """An async context manager for Scaleway API requests. Every method raises ScalewayError."""

    def __init__(self, secret_key: str, *, timeout: float = 20.0) -> None:
        """``timeout`` is in seconds, for each request."""
        verify = ssl.create_default_context()  # the system's CAs, like the Scaleway provider; httpx has its own bundle
        headers = {"X-Auth-Token": secret_key}
        super().__init__(httpx.AsyncClient(base_url=API, headers=headers, verify=verify, timeout=timeout))

    async def get(self, path: str) -> dict[str, Any]:
        """Read a resource."""
        return await self._request_json("GET", path)

    async def listed(self, path: str, key: str, **query: str) -> AsyncIterator[dict[str, Any]]:
        """Yield the entries under ``key`` from every page of a list.

        The Instances API has no ``total_count`` in the body, so only its first page is read.
        """
        page, count = 1, 0
        while True:
            body = await self._request_json("GET", path, params={**query, "page": page, "page_size": _PAGE_SIZE})
            for entry in body[key]:
                yield entry
            count, page = count + len(body[key]), page + 1
            if not body[key] or count >= body.get("total_count", 0):
                return

    async def post(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Create a resource."""
        return await self._request_json("POST", path, json=body)

    async def delete(self, path: str) -> None:
        """Delete a resource."""
        await self._request("DELETE", path)

    def _error(self, status: int | None, message: str, body: Mapping[str, Any]) -> ScalewayError:
        return ScalewayError(status, message)
