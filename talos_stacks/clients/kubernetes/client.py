"""One Kubernetes API server, spoken to as it is: JSON over HTTPS with a client certificate."""

import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from types import TracebackType
from typing import Any, Self

import httpx

_LONGEST = 400  # characters of what an answer says


@dataclass(frozen=True)
class Cause:
    """A field of an object that is refused. ``said`` can quote its value."""

    reason: str
    field: str
    said: str


class KubernetesError(Exception):
    """A call that failed: what was asked of which server, the status (None where none came), and what was said.

    ``reason`` is Kubernetes's word for it, such as NotFound; what was said can quote the object that was sent.
    """

    def __init__(
        self, where: str, status: int | None, said: str, reason: str = "", causes: tuple[Cause, ...] = ()
    ) -> None:
        """Keep the parts, what was said on one short line."""
        self.status = status
        self.reason = reason
        self.causes = causes
        self.said = " ".join(said.split())[:_LONGEST]
        super().__init__(f"the Kubernetes API at {where}: {self.said}")


@contextmanager
def unless_not_found() -> Iterator[None]:
    """Leave the block without an error where an object is not there."""
    try:
        yield
    except KubernetesError as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise


class Client:
    """An async context manager for calls to one API server; every method raises KubernetesError."""

    def __init__(self, url: str, context: ssl.SSLContext, *, timeout: float = 10.0) -> None:
        """Connect to nothing yet; ``context`` has the identity, ``timeout`` is each call's in seconds."""
        self._where = url
        # The environment's proxies are for other things than machines of the cluster.
        self._http = httpx.AsyncClient(base_url=url, verify=context, timeout=timeout, trust_env=False)

    async def __aenter__(self) -> Self:
        """Begin."""
        await self._http.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the connections."""
        await self._http.__aexit__(kind, error, trace)

    async def ready(self) -> bool:
        """Ask whether the server serves: /readyz."""
        try:
            await self._call("GET", "/readyz")
        except KubernetesError as error:
            if error.status is None:
                raise
            return False
        return True

    async def get(self, path: str, **query: str) -> dict[str, Any]:
        """Read an object or a list."""
        return _json(await self._call("GET", path, params=query), self._where)

    async def text(self, path: str) -> str:
        """Read what is no object, such as metrics."""
        return (await self._call("GET", path)).text

    async def merge(self, path: str, patch: Mapping[str, Any]) -> dict[str, Any]:
        """Change an object by a merge patch; None in it takes a field away."""
        headers = {"content-type": "application/merge-patch+json"}
        return _json(await self._call("PATCH", path, json=patch, headers=headers), self._where)

    async def apply(
        self, path: str, wanted: Mapping[str, Any], manager: str, *, force: bool = False, dry_run: bool = False
    ) -> dict[str, Any]:
        """Create an object, or bring the fields of one to what is wanted, as a field manager.

        409 where another manager has a field that would change, unless ``force``. ``dry_run`` changes nothing.
        """
        query = {"fieldManager": manager, "force": str(force).lower(), **({"dryRun": "All"} if dry_run else {})}
        headers = {"content-type": "application/apply-patch+yaml"}
        return _json(await self._call("PATCH", path, params=query, json=wanted, headers=headers), self._where)

    async def post(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Create an object or a subresource."""
        return _json(await self._call("POST", path, json=body), self._where)

    async def delete(self, path: str, uid: str = "") -> None:
        """Delete an object, and what it owns after it; with ``uid`` only that one and no other of its name."""
        options = {"preconditions": {"uid": uid}} if uid else {}
        await self._call("DELETE", path, json={"propagationPolicy": "Background", **options})

    async def _call(self, method: str, path: str, **options: Any) -> httpx.Response:
        try:
            response = await self._http.request(method, path, **options)
        except httpx.TimeoutException:
            raise KubernetesError(self._where, None, f"no answer to {method} {path}") from None
        except (httpx.HTTPError, ssl.SSLError, OSError) as error:
            raise KubernetesError(self._where, None, str(error) or type(error).__name__) from None
        if response.is_success:
            return response
        raise _error(response, self._where)


def _json(response: httpx.Response, where: str) -> dict[str, Any]:
    try:
        found = response.json()
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise KubernetesError(where, response.status_code, "answered with something that is no object")
    return found


def _error(response: httpx.Response, where: str) -> KubernetesError:
    """Return what a Status says; the status alone where the body is none."""
    try:
        said = response.json()
        causes = (said.get("details") or {}).get("causes") or ()
        found = tuple(Cause(*(str(each.get(key, "")) for key in ("reason", "field", "message"))) for each in causes)
        return KubernetesError(where, response.status_code, str(said["message"]), str(said.get("reason", "")), found)
    except (ValueError, KeyError, TypeError, AttributeError):
        said = f"status {response.status_code} for {response.request.method} {response.request.url.path}"
        return KubernetesError(where, response.status_code, said)
