"""Probe one control plane's Kubernetes API at the node's own address, and read and edit kubeconfigs."""

import base64
import json
import ssl
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

import yaml

from talos_stacks.clients.talos import address_map, https, tls
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.core.ports import KUBERNETES_API_PORT

_SafeLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # every gate reads a kubeconfig of each control plane


class KubernetesProbeError(Exception):
    """A failed probe of the Kubernetes API. The message contains no secrets."""

    def __init__(self, message: str, status: int | None = None) -> None:
        """``status`` is the HTTP status, if the server has rejected the request."""
        super().__init__(message)
        self.status = status


@dataclass(frozen=True)
class Readiness:
    """The result of /readyz. ``failing`` has the names of the failed checks."""

    ready: bool
    status: int
    failing: tuple[str, ...]


@dataclass(frozen=True)
class Identity:
    """The cluster CA, client certificate and key from a kubeconfig, as PEM."""

    ca: bytes = field(repr=False)
    crt: bytes = field(repr=False)
    key: bytes = field(repr=False)

    @classmethod
    def of(cls, kubeconfig: str) -> "Identity":
        """Read the credentials of the current context. Raises CredentialsError if there are none."""
        try:
            cluster, user = _current(yaml.load(kubeconfig, Loader=_SafeLoader))  # noqa: S506
            return cls(
                ca=base64.b64decode(cluster["certificate-authority-data"], validate=True),
                crt=base64.b64decode(user["client-certificate-data"], validate=True),
                key=base64.b64decode(user["client-key-data"], validate=True),
            )
        except (yaml.YAMLError, LookupError, TypeError, ValueError):
            raise CredentialsError("the kubeconfig has no current context with a CA and a client certificate") from None

    def put_into(self, kubeconfig: str) -> str:
        """Return the kubeconfig with these credentials in its current context. Raises CredentialsError."""
        Identity.of(kubeconfig)
        document = yaml.safe_load(kubeconfig)
        cluster, user = _current(document)
        cluster["certificate-authority-data"] = base64.b64encode(self.ca).decode()
        user["client-certificate-data"] = base64.b64encode(self.crt).decode()
        user["client-key-data"] = base64.b64encode(self.key).decode()
        return _dump(document)

    def context(self) -> ssl.SSLContext:
        """Return a TLS context that trusts only the cluster's CA. Raises CredentialsError."""
        return tls.client_context(self.ca, self.crt, self.key, alpn=("http/1.1",))


async def readyz(
    address: str, context: ssl.SSLContext, *, port: int = KUBERNETES_API_PORT, timeout: float = 5.0
) -> Readiness:
    """Query ``https://<address>:<port>/readyz`` within ``timeout`` seconds. Raises KubernetesProbeError."""
    return _readiness(await _request(address, port, context, "/readyz?verbose", timeout))


async def get(address: str, context: ssl.SSLContext, path: str, *, port: int, timeout: float) -> dict[str, Any]:
    """Return an object or a list from the API server at an address; raises KubernetesProbeError."""
    response = await _request(address, port, context, path, timeout)
    endpoint = address_map.format_host_port(*address_map.resolve(address, port))
    if response.status != HTTPStatus.OK:
        raise KubernetesProbeError(f"{endpoint} returned status {response.status}", response.status)
    try:
        return dict(json.loads(response.body))
    except (ValueError, TypeError):
        raise KubernetesProbeError(f"{endpoint} returned invalid JSON") from None


async def _request(address: str, port: int, context: ssl.SSLContext, path: str, timeout: float) -> https.Response:
    endpoint = address_map.format_host_port(*address_map.resolve(address, port))
    try:
        return await https.fetch(address, port, context, path, timeout=timeout)
    except TimeoutError:
        raise KubernetesProbeError(f"no response from {endpoint} within {timeout:g} s") from None
    except ssl.SSLCertVerificationError as error:
        raise KubernetesProbeError(f"certificate verification failed for {endpoint}: {error.verify_message}") from None
    except ssl.SSLError as error:
        raise KubernetesProbeError(f"TLS with {endpoint} failed: {error.reason or 'handshake failed'}") from None
    except OSError as error:
        raise KubernetesProbeError(
            f"no connection to {endpoint}: {(error.strerror or type(error).__name__).lower()}"
        ) from None
    except ValueError:
        raise KubernetesProbeError(f"{endpoint} returned an invalid HTTP response") from None


def _readiness(response: https.Response) -> Readiness:
    lines = [line for line in response.body.decode("utf-8", "replace").splitlines() if line.startswith("[-]")]
    failing = tuple(line.removeprefix("[-]").split()[0] for line in lines if len(line.split()) > 0 and line != "[-]")
    return Readiness(ready=response.status == HTTPStatus.OK, status=response.status, failing=failing)


def server_and_ca(kubeconfig: str) -> tuple[str, str]:
    """Return the server and the base64 CA of the current context. Both are empty for other text, such as a path."""
    try:
        document = yaml.load(kubeconfig, Loader=_SafeLoader)  # noqa: S506
        cluster, _ = _current(document)
        return cluster["server"], cluster["certificate-authority-data"]
    except (yaml.YAMLError, LookupError, TypeError):
        return "", ""


def with_server(kubeconfig: str, url: str) -> str:
    """Return the kubeconfig with ``url`` as the server of its current context. Raises CredentialsError."""
    Identity.of(kubeconfig)
    document = yaml.safe_load(kubeconfig)
    _current(document)[0]["server"] = url
    return _dump(document)


def _dump(document: dict[str, Any]) -> str:
    text: str = yaml.safe_dump(document, sort_keys=False, width=float("inf"))
    return text


def _current(document: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the cluster and the user of a kubeconfig's current context; raises LookupError."""
    context = _named(document["contexts"], document["current-context"])["context"]
    cluster, user = _named(document["clusters"], context["cluster"]), _named(document["users"], context["user"])
    return cluster["cluster"], user["user"]


def _named(entries: list[dict[str, Any]], name: str) -> dict[str, Any]:
    """Return the kubeconfig entry with this name, or an empty one."""
    return next(iter([entry for entry in entries if entry["name"] == name]), None) or {}
