"""Client for the Scaleway API: JSON over HTTPS with a secret key."""

import itertools
from collections.abc import AsyncIterator, Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.http_clients import async_client
from talos_stacks.clients.json_api import JsonClient
from talos_stacks.clients.rejected_logins import describe_rejection
from talos_stacks.core.secrets.masking import masked_line

API = "https://api.scaleway.com"
TIMEOUT = 20.0  # seconds, for each request
_MAX_MESSAGE = 200  # characters
_PAGE_SIZE = 100  # Scaleway's maximum


class ScalewayError(Exception):
    """A failed Scaleway request. ``status`` is None if no response arrived. The message never contains the key."""

    def __init__(self, status: int | None, said: str) -> None:
        self.status = status
        super().__init__(f"Scaleway: {masked_line(said, _MAX_MESSAGE)}")


class Client(JsonClient):
    """An async context manager for Scaleway API requests. Every method raises ScalewayError."""

    _credential_header = "X-Auth-Token"

    def __init__(self, secret_key: str, *, timeout: float = TIMEOUT) -> None:
        """``timeout`` is in seconds, for each request."""
        headers = {self._credential_header: secret_key}
        super().__init__(async_client(base_url=API, headers=headers, timeout=timeout))

    async def get(self, path: str) -> dict[str, Any]:
        """Read a resource."""
        return await self._request_json("GET", path)

    async def listed(self, path: str, key: str, **query: str) -> AsyncIterator[dict[str, Any]]:
        """Yield the entries under ``key`` from every page of a list."""
        async for page in self._pages(path, key, query):
            for entry in page:
                yield entry

    async def catalog(self, path: str, key: str) -> dict[str, Any]:
        """Return the entries under ``key`` from every page of a list that is an object, by name."""
        return {name: entry async for page in self._pages(path, key, {}) for name, entry in page.items()}

    async def post(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Create a resource."""
        return await self._request_json("POST", path, json=body)

    async def patch(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Change some fields of a resource."""
        return await self._request_json("PATCH", path, json=body)

    async def delete(self, path: str) -> None:
        """Delete a resource. Like Scaleway's SDK, this sends an empty object to IPAM."""
        await self._request("DELETE", path, json={} if path.startswith("/ipam/") else None)

    async def _pages(self, path: str, key: str, query: Mapping[str, str]) -> AsyncIterator[Any]:
        """Yield each page. The Instance API has its own name for the page size, and sends the total in a header."""
        size, count = {"per_page" if path.startswith("/instance/") else "page_size": _PAGE_SIZE}, 0
        for page in itertools.count(1):
            response = await self._request("GET", path, params={**query, "page": page, **size})
            try:
                body = response.json()
                entries, total = body[key], int(response.headers.get("x-total-count") or body.get("total_count", 0))
            except (ValueError, KeyError, TypeError):
                raise ScalewayError(response.status_code, f"the response to GET {path} is not a list") from None
            yield entries
            count += len(entries)
            if not entries or count >= total:
                return

    def _error(self, status: int | None, message: str, body: Mapping[str, Any]) -> ScalewayError:
        if status == HTTPStatus.UNAUTHORIZED:
            message = describe_rejection(message, "scalewaySecretKey")
        return ScalewayError(status, message)
