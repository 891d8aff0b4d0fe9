"""Read and edit kubeconfigs. Users' states name ``Identity`` by this module's path, in pickled dynamic providers."""

import base64
import ssl
from dataclasses import dataclass, field
from typing import Any

import yaml

from talos_stacks.clients.talos import tls
from talos_stacks.clients.talos.errors import CredentialsError

_SafeLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # every gate reads a kubeconfig of each control plane


@dataclass(frozen=True)
class Identity:
    """The cluster CA, client certificate and key from a kubeconfig, as PEM."""

    ca: bytes = field(repr=False)
    crt: bytes = field(repr=False)
    key: bytes = field(repr=False)

    @classmethod
    def of(cls, kubeconfig: str) -> Identity:
        """Read the credentials of the current context. Raises CredentialsError if there are none."""
        try:
            cluster, user = _current(yaml.load(kubeconfig, Loader=_SafeLoader))  # noqa: S506
            return cls(
                ca=base64.b64decode(cluster["certificate-authority-data"], validate=True),
                crt=base64.b64decode(user["client-certificate-data"], validate=True),
                key=base64.b64decode(user["client-key-data"], validate=True),
            )
        except yaml.YAMLError, LookupError, TypeError, ValueError:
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


def server_and_ca(kubeconfig: str) -> tuple[str, str]:
    """Return the server and the base64 CA of the current context. Both are empty for other text, such as a path."""
    try:
        document = yaml.load(kubeconfig, Loader=_SafeLoader)  # noqa: S506
        cluster, _ = _current(document)
        return cluster["server"], cluster["certificate-authority-data"]
    except yaml.YAMLError, LookupError, TypeError:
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
    return next(iter([entry for entry in entries if entry["name"] == name]), None) or {}
