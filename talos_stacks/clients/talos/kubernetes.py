"""Whether the Kubernetes API of one control plane is ready, asked at the machine's own address."""

import asyncio
import base64
import json
import ssl
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

import yaml

from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos import https, tls
from talos_stacks.clients.talos.errors import CredentialsError

PORT = 6443
_SafeLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # every gate reads a kubeconfig of each control plane


class KubernetesError(Exception):
    """The API did not answer, or with something else; the text says what, without any secret."""


@dataclass(frozen=True)
class Readiness:
    """What /readyz said; ``failing`` are the names of the checks that do not pass."""

    ready: bool
    status: int
    failing: tuple[str, ...]


@dataclass(frozen=True)
class Identity:
    """The cluster's CA and a client certificate with its key out of a kubeconfig, as PEM."""

    ca: bytes = field(repr=False)
    crt: bytes = field(repr=False)
    key: bytes = field(repr=False)

    @classmethod
    def of(cls, kubeconfig: str) -> "Identity":
        """Read the identity of the current context; raises CredentialsError when there is none."""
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
        """Return a kubeconfig with this identity in its current context; raises CredentialsError for none."""
        Identity.of(kubeconfig)
        document = yaml.safe_load(kubeconfig)
        cluster, user = _current(document)
        cluster["certificate-authority-data"] = base64.b64encode(self.ca).decode()
        user["client-certificate-data"] = base64.b64encode(self.crt).decode()
        user["client-key-data"] = base64.b64encode(self.key).decode()
        return _written(document)

    def context(self) -> ssl.SSLContext:
        """Return a TLS context that trusts the cluster's CA alone; raises CredentialsError."""
        return tls.client_context(self.ca, self.crt, self.key, alpn=("http/1.1",))


async def readyz(address: str, context: ssl.SSLContext, *, port: int = PORT, timeout: float = 5.0) -> Readiness:
    """Ask ``https://<address>:<port>/readyz`` within ``timeout`` seconds; raises KubernetesError."""
    return _readiness(await _request(address, port, context, "/readyz?verbose", timeout))


async def get(address: str, context: ssl.SSLContext, path: str, *, port: int, timeout: float) -> dict[str, Any]:
    """Return an object or a list from the API server at an address; raises KubernetesError."""
    answer = await _request(address, port, context, path, timeout)
    where = ways.written(address, port)
    if answer.status != HTTPStatus.OK:
        raise KubernetesError(f"{where} answers with status {answer.status}")
    try:
        return dict(json.loads(answer.body))
    except (ValueError, TypeError):
        raise KubernetesError(f"{where} answered with something that is not JSON") from None


async def _request(address: str, port: int, context: ssl.SSLContext, path: str, timeout: float) -> https.Answer:
    where = ways.written(address, port)
    try:
        async with asyncio.timeout(timeout):
            return await https.ask(address, port, context, path)
    except TimeoutError:
        raise KubernetesError(f"no answer from {where} within {timeout:g} s") from None
    except ssl.SSLCertVerificationError as error:
        raise KubernetesError(f"the certificate of {where} is refused: {error.verify_message}") from None
    except ssl.SSLError as error:
        raise KubernetesError(f"TLS with {where} failed: {error.reason or 'handshake failed'}") from None
    except OSError as error:
        raise KubernetesError(f"no connection to {where}: {(error.strerror or type(error).__name__).lower()}") from None
    except ValueError:
        raise KubernetesError(f"{where} answered with something that is not HTTP") from None


def _readiness(answer: https.Answer) -> Readiness:
    lines = [line for line in answer.body.decode("utf-8", "replace").splitlines() if line.startswith("[-]")]
    failing = tuple(line.removeprefix("[-]").split()[0] for line in lines if len(line.split()) > 0 and line != "[-]")
    return Readiness(ready=answer.status == HTTPStatus.OK, status=answer.status, failing=failing)


def served_at(kubeconfig: str, url: str) -> str:
    """Return a kubeconfig whose current context finds the API at ``url``; raises CredentialsError for none."""
    Identity.of(kubeconfig)
    document = yaml.safe_load(kubeconfig)
    _current(document)[0]["server"] = url
    return _written(document)


def _written(document: dict[str, Any]) -> str:
    written: str = yaml.safe_dump(document, sort_keys=False, width=float("inf"))
    return written


def _current(document: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the cluster and the user of a kubeconfig's current context; raises LookupError."""
    context = _named(document["contexts"], document["current-context"])["context"]
    return _named(document["clusters"], context["cluster"])["cluster"], _named(document["users"], context["user"])[
        "user"
    ]


def _named(entries: list[dict[str, Any]], name: str) -> dict[str, Any]:
    """Return the entry of a kubeconfig's list; raises LookupError."""
    return next(iter([entry for entry in entries if entry["name"] == name]), None) or {}
