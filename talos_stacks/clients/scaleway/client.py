"""Scaleway's API as it is: JSON over HTTPS, with a secret key."""

import ssl
from collections.abc import AsyncIterator, Mapping
from types import TracebackType
from typing import Any, Self

import httpx

API = "https://api.scaleway.com"
_LONGEST = 200  # characters of what an answer says
_PAGE = 100  # the most that a list has at once


class ScalewayError(Exception):
    """A call that failed: the status, None where no answer came, and what was said; never with the key."""

    def __init__(self, status: int | None, said: str) -> None:
        """Keep the parts, what was said on one short line."""
        self.status = status
        super().__init__(f"Scaleway: {' '.join(said.split())[:_LONGEST]}")


class Client:
    """An async context manager for calls; every method raises ScalewayError."""

    def __init__(self, secret_key: str, *, timeout: float = 20.0) -> None:
        """Connect to nothing yet; ``timeout`` is each call's in seconds."""
        # The CAs of this system, as for the plugin: httpx has a list of its own.
        verify = ssl.create_default_context()
        headers = {"X-Auth-Token": secret_key}
        self._http = httpx.AsyncClient(base_url=API, headers=headers, verify=verify, timeout=timeout)

    async def __aenter__(self) -> Self:
        """Begin."""
        await self._http.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the connections."""
        await self._http.__aexit__(kind, error, trace)

    async def get(self, path: str) -> dict[str, Any]:
        """Read one thing."""
        return _json(await self._call("GET", path))

    async def listed(self, path: str, key: str, **query: str) -> AsyncIterator[dict[str, Any]]:
        """Yield the entries of a list, which an answer has under ``key``, page after page.

        The API of Instances does not say here how many there are: of those the first page has to do.
        """
        page, seen = 1, 0
        while True:
            answer = _json(await self._call("GET", path, params={**query, "page": page, "page_size": _PAGE}))
            for entry in answer[key]:
                yield entry
            seen, page = seen + len(answer[key]), page + 1
            if not answer[key] or seen >= answer.get("total_count", 0):
                return

    async def post(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Make something."""
        return _json(await self._call("POST", path, json=body))

    async def delete(self, path: str) -> None:
        """Delete something."""
        await self._call("DELETE", path)

    async def _call(self, method: str, path: str, **options: Any) -> httpx.Response:
        try:
            response = await self._http.request(method, path, **options)
        except httpx.HTTPError as error:
            raise ScalewayError(None, str(error) or type(error).__name__) from None
        if response.is_success:
            return response
        raise ScalewayError(response.status_code, _said(response))


def _json(response: httpx.Response) -> dict[str, Any]:
    try:
        found: dict[str, Any] = response.json()
    except ValueError:
        raise ScalewayError(response.status_code, "answered with something that is no object") from None
    return found


def _said(response: httpx.Response) -> str:
    try:
        return str(response.json()["message"])
    except (ValueError, LookupError, TypeError):
        return f"status {response.status_code} for {response.request.method} {response.request.url.path}"
