"""Base class for clients of JSON APIs over HTTPS."""

import ssl
from abc import ABC, abstractmethod
from collections.abc import Mapping
from http import HTTPStatus
from types import TracebackType
from typing import Any, ClassVar, Self

import httpx

from talos_stacks.clients.rejected_logins import find_rejection, record_rejection


class JsonClient(ABC):
    """An async context manager that sends requests and raises the subclass's error type for every failure."""

    _credential_header: ClassVar[str] = ""
    """The header with a credential that must not be sent again once the server has rejected it."""

    def __init__(self, http: httpx.AsyncClient) -> None:
        self._http = http

    async def __aenter__(self) -> Self:
        await self._http.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._http.__aexit__(kind, error, trace)

    @abstractmethod
    def _error(self, status: int | None, message: str, body: Mapping[str, Any]) -> Exception:
        """Return the exception for a failed request. ``status`` is None if no response arrived."""

    async def _request(self, method: str, path: str, **options: Any) -> httpx.Response:
        server, credential = str(self._http.base_url), self._http.headers.get(self._credential_header)
        if credential and (rejection := find_rejection(server, credential)):
            raise self._error(HTTPStatus.UNAUTHORIZED, rejection, {})
        response = await self._exchange(method, path, **options)
        if response.is_success:
            return response
        body = _json_object(response) or {}
        message = body.get("message") or f"status {response.status_code} for {method} {response.request.url.path}"
        if credential and response.status_code == HTTPStatus.UNAUTHORIZED:
            record_rejection(server, credential, str(message))
        raise self._error(response.status_code, str(message), body)

    async def _exchange(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Return the response to a request, whatever its status."""
        try:
            return await self._send(method, path, **options)
        except httpx.TimeoutException:
            raise self._error(None, f"no response to {method} {path}", {}) from None
        except (httpx.HTTPError, ssl.SSLError, OSError) as error:
            raise self._error(None, str(error) or type(error).__name__, {}) from None

    async def _send(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Send a request. Repeat a GET once if the server closes the connection, as it does with an idle one."""
        try:
            return await self._http.request(method, path, **options)
        except (httpx.RemoteProtocolError, httpx.ReadError, httpx.WriteError):
            if method != "GET":
                raise
        return await self._http.request(method, path, **options)

    async def _request_json(self, method: str, path: str, **options: Any) -> dict[str, Any]:
        response = await self._request(method, path, **options)
        body = _json_object(response)
        if body is None:
            raise self._error(response.status_code, "the response is not a JSON object", {})
        return body


def _json_object(response: httpx.Response) -> dict[str, Any] | None:
    try:
        body = response.json()
    except ValueError:
        return None
    return body if isinstance(body, dict) else None
