"""Parse a machine config as strictly as Talos does, and give access to its settings."""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from talos_stacks.machinery.contract import DEFAULT_RELEASE, release_of
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, check_compatible, read_documents, write_documents
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.fields import to_v1alpha1_fields
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.load import compose

_EMPTY: Mapping[str, Any] = frozendict()


@dataclass(frozen=True)
class Configuration:
    """The documents of one machine config. Values are dicts, lists and scalars, and unset fields are absent."""

    documents: tuple[Document, ...] = field(repr=False)
    release: Release

    @property
    def v1alpha1(self) -> Mapping[str, Any]:
        """The values of the v1alpha1 document, or an empty mapping if there is none."""
        return next((document.values for document in self.documents if document.kind == V1ALPHA1_KIND), _EMPTY)

    @cached_property
    def fields(self) -> Mapping[str, Any]:
        """The v1alpha1 values, with the settings of Talos 1.14 documents mapped back to their v1alpha1 fields."""
        return to_v1alpha1_fields(self.v1alpha1, ((document.kind, document.values) for document in self.documents))

    def find(self, *path: str) -> Any:
        """Return a v1alpha1 field from whichever document sets it, or None: ``find("cluster", "clusterName")``."""
        return get(self.fields, *path)

    def of_kind(self, kind: str) -> tuple[Document, ...]:
        """Return the typed documents of a kind."""
        return tuple(document for document in self.documents if document.kind == kind)

    @property
    def complete(self) -> bool:
        """Whether the config has a v1alpha1 document, which a machine needs to boot."""
        return any(document.kind == V1ALPHA1_KIND for document in self.documents)

    @property
    def machine_type(self) -> str:
        """Either "controlplane" or "worker". "init" counts as a control plane; "join" or no type counts as a worker."""
        kind = self.find("machine", "type") or "worker"
        return {"init": "controlplane", "join": "worker"}.get(kind, str(kind))

    @property
    def cluster_name(self) -> str:
        """The cluster name."""
        return str(self.find("cluster", "clusterName") or "")

    @property
    def endpoint(self) -> str:
        """The URL of the Kubernetes API endpoint."""
        return str(self.find("cluster", "controlPlane", "endpoint") or "")

    @property
    def hostname(self) -> str:
        """The static hostname from HostnameConfig or machine.network, or an empty string."""
        for document in self.of_kind("HostnameConfig"):
            return str(document.values.get("hostname", ""))
        return str(self.find("machine", "network", "hostname") or "")

    @property
    def vips(self) -> tuple[str, ...]:
        """The control plane VIPs, from interfaces and from documents."""
        devices = self.find("machine", "network", "interfaces") or ()
        parts = (part for device in devices for part in (device, *device.get("vlans", ())))
        legacy = (str(address) for part in parts if (address := (part.get("vip") or {}).get("ip")))
        return (*legacy, *(document.name for document in self.documents if document.kind.endswith("VIPConfig")))

    def key_pair(self, *path: str) -> KeyPair:
        """Return a certificate and key in PEM format, empty if unset: ``key_pair("machine", "ca")``."""
        pair = self.find(*path) or {}
        return KeyPair(_decode_base64(pair.get("crt", "")), _decode_base64(pair.get("key", "")))

    @property
    def text(self) -> str:
        """The config serialized as YAML."""
        return write_documents(list(self.documents), self.release)


def _decode_base64(text: str) -> str:
    return base64.b64decode(text).decode("utf-8", "replace")


def parse_configuration(text: str, talos_version: str = "", *, lenient: bool = False) -> Configuration:
    """Parse a config as the given Talos version does. The default is the newest known version.

    Raises ConfigError for invalid YAML, unknown kinds and keys, wrong types, duplicate keys or documents, and empty
    input. With ``lenient``, unknown keys and values of the wrong type are dropped instead.
    """
    release = release_of(talos_version) if talos_version else DEFAULT_RELEASE
    documents = read_documents(compose(text), release, lenient=lenient)
    if not documents:
        raise ConfigError("the machine config is empty")
    check_compatible(documents, release)
    return Configuration(tuple(documents), release)
