"""Client for one Kubernetes API server: JSON over HTTPS with a client certificate."""

import re
import ssl
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Self, override

import httpx

from talos_stacks.clients.http_clients import JsonClient, node_client
from talos_stacks.clients.talos.api_transport import ApiTransport
from talos_stacks.core.secrets.masking import masked_line
lazy from talos_stacks.clients.talos.pool import Addressable, ClientPool

FIELD_MANAGER = "talos-stacks"
"""The field manager of every write, except for an apply that continues Talos's work under Talos's name."""
OWN_MANAGERS = (FIELD_MANAGER, "python-httpx")
"""Releases before 0.13 sent no field manager, so Kubernetes recorded their writes under the user agent."""

_MANAGED_METHODS = ("POST", "PUT", "PATCH")
"""A DELETE sets no fields, and has no such option."""
_MAX_MESSAGE = 400  # characters
_TRANSIENT = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.CONFLICT, HTTPStatus.TOO_MANY_REQUESTS)
_ALARM_ERRORS = ("etcdserver: mvcc: database space exceeded", "etcdserver: corrupt cluster")
_SCHEMA_ERROR = re.compile(r"(?<=\s)\.(\S+): (expected \w+|field not declared in schema)")
_FAILED_CHECK = re.compile(r"^\[-\](\S+)", re.MULTILINE)


@dataclass(frozen=True)
class Readiness:
    """The result of /readyz. ``failing`` has the names of the failed checks."""

    status: int
    failing: tuple[str, ...]

    @property
    def ready(self) -> bool:
        return self.status == HTTPStatus.OK


@dataclass(frozen=True)
class Cause:
    """One rejected field, from the details of a Status. ``message`` can quote the field's value."""

    reason: str
    field: str
    message: str


class KubernetesError(Exception):
    """A failed Kubernetes API request.

    ``status`` is the HTTP status, or None if no response arrived. ``reason`` is the reason of the Status, such as
    NotFound. ``message`` is the server's message, which can quote the object that was sent.
    """

    def __init__(
        self, where: str, status: int | None, message: str, reason: str = "", causes: tuple[Cause, ...] = ()
    ) -> None:
        self.status = status
        self.reason = reason
        self.causes = causes
        self.message = masked_line(message, _MAX_MESSAGE)
        hint = "; etcd has an alarm, so run `talos-stacks etcd status` for the repair" if self.is_etcd_alarm else ""
        super().__init__(f"the Kubernetes API at {where}: {self.message}{hint}")

    @property
    def is_etcd_alarm(self) -> bool:
        """Whether etcd rejects all writes until an operator repairs it."""
        return any(text in self.message for text in _ALARM_ERRORS)

    @property
    def schema_errors(self) -> list[str]:
        """The fields that do not fit the schema, without their values. Kubernetes reports them with status 500."""
        return [f"{field}: {problem}" for field, problem in _SCHEMA_ERROR.findall(self.message)]

    @property
    def is_transient(self) -> bool:
        """Whether a retry may succeed: the server or a webhook is unavailable, or a concurrent write conflicted."""
        if self.status is None or self.status in _TRANSIENT:
            return True
        return self.status >= HTTPStatus.INTERNAL_SERVER_ERROR and not self.schema_errors


@contextmanager
def _suppress_status(status: HTTPStatus) -> Iterator[None]:
    try:
        yield
    except KubernetesError as error:
        if error.status != status:
            raise


def unless_not_found() -> AbstractContextManager[None]:
    """Suppress a 404 error inside the block."""
    return _suppress_status(HTTPStatus.NOT_FOUND)


def unless_conflict() -> AbstractContextManager[None]:
    """Suppress a 409 error inside the block."""
    return _suppress_status(HTTPStatus.CONFLICT)


class Client(JsonClient):
    """An async context manager for requests to one API server. Every method raises KubernetesError."""

    def __init__(self, url: str, context: ssl.SSLContext, *, timeout: float = 10.0) -> None:
        """``context`` holds the client certificate. ``timeout`` is in seconds, for each request."""
        super().__init__(node_client(ApiTransport(verify=context), base_url=url, timeout=timeout))
        self._url = url

    @classmethod
    async def of_node(cls, client_pool: ClientPool, machine: Addressable) -> Self:
        """Return a client for a control plane's own API server. Raises TalosError and CredentialsError."""
        context = await client_pool.kubernetes_context(machine)
        return cls(client_pool.kubernetes_url(machine), context, timeout=client_pool.call_timeout)

    async def readiness(self) -> Readiness:
        """Query /readyz. Only a missing response is an error."""
        response = await self._exchange("GET", "/readyz", params={"verbose": ""})
        return Readiness(response.status_code, tuple(_FAILED_CHECK.findall(response.text)))

    async def ready(self) -> bool:
        """Return whether /readyz succeeds."""
        return (await self.readiness()).ready

    async def get(self, path: str, **query: str) -> dict[str, Any]:
        """Read an object or a list."""
        return await self._request_json("GET", path, params=query)

    async def text(self, path: str) -> str:
        """Read a plain text endpoint, such as /metrics."""
        return (await self._request("GET", path)).text

    async def merge(self, path: str, patch: Mapping[str, Any]) -> dict[str, Any]:
        """Send a JSON merge patch. A value of None removes the field."""
        headers = {"content-type": "application/merge-patch+json"}
        return await self._request_json("PATCH", path, json=patch, headers=headers)

    async def apply(
        self,
        path: str,
        wanted: Mapping[str, Any],
        manager: str = FIELD_MANAGER,
        *,
        force: bool = False,
        dry_run: bool = False,
    ) -> dict[str, Any]:
        """Create or update an object with server-side apply.

        Fails with 409 if another field manager owns a field that would change, unless ``force`` is set.
        """
        query = {"fieldManager": manager, "force": str(force).lower(), **({"dryRun": "All"} if dry_run else {})}
        headers = {"content-type": "application/apply-patch+yaml"}
        return await self._request_json("PATCH", path, params=query, json=wanted, headers=headers)

    async def post(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Create an object or a subresource."""
        return await self._request_json("POST", path, json=body)

    async def delete(self, path: str, uid: str = "") -> None:
        """Delete an object, and its dependents in the background. With ``uid``, spare a newer one of the same name."""
        options = {"preconditions": {"uid": uid}} if uid else {}
        await self._request("DELETE", path, json={"propagationPolicy": "Background", **options})

    @override
    async def _send(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Name the field manager in each write that has none, because pruning keeps what an unknown one has changed."""
        if method in _MANAGED_METHODS:
            path, _, query = path.partition("?")
            options["params"] = {"fieldManager": FIELD_MANAGER, **httpx.QueryParams(query), **options.get("params", {})}
        return await super()._send(method, path, **options)

    @override
    def _error(self, status: int | None, message: str, body: Mapping[str, Any]) -> KubernetesError:
        try:
            details = (body.get("details") or {}).get("causes") or ()
            causes = [Cause(*(str(cause.get(key, "")) for key in ("reason", "field", "message"))) for cause in details]
        except TypeError, AttributeError:  # not a Status, for example from a load balancer
            causes = []
        return KubernetesError(self._url, status, message, str(body.get("reason", "")), tuple(causes))
