"""What was handed in, sorted out: documents of kubeadm, objects of the API, and what ConfigMaps hold of both."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Place
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.load import load

COREFILE = "Corefile"
CERTIFICATE = "PEM certificate"
_PEM = "-----BEGIN CERTIFICATE-----"
_CONFIG_MAPS = frozenset({"kubeadm-config", "kubelet-config", "kube-proxy", "coredns"})


@dataclass(frozen=True)
class Object:
    """One document or object: the file or the object of the API that it comes from, and what it says."""

    file: str
    value: Mapping[str, Any] = field(repr=False)

    @property
    def kind(self) -> str:
        """`ClusterConfiguration`, `Pod`; COREFILE for CoreDNS's own, CERTIFICATE for a file in PEM form."""
        return str(self.value.get("kind") or "")

    def place(self, *path: str | int) -> Place:
        """Where something of it is in the input."""
        return Place(file=self.file, path=path)


def read_texts(texts: Mapping[str, str]) -> tuple[Object, ...]:
    """Return what files hold, by their names; raises FindingsError for those that are no YAML, without their words."""
    found: list[Object] = []
    refused = []
    for file, text in texts.items():
        if text.lstrip().startswith(_PEM):
            found.append(Object(file, {"kind": CERTIFICATE, "text": text}))
            continue
        try:
            found += (each for value in load(text) for each in read_value(file, value))
        except ConfigError as error:
            line = next((problem.line for problem in error.problems), None)
            refused.append(Finding(Place(file, line), "is not YAML", "give the file as it is on the machine"))
    if refused:
        raise FindingsError(refused)
    return tuple(found)


def read_value(file: str, value: object) -> Iterator[Object]:
    """Yield an object, or those that a list or a ConfigMap of kubeadm's holds."""
    if not isinstance(value, Mapping) or not value.get("kind"):
        return
    kind = str(value["kind"])
    if kind.endswith("List") and isinstance(value.get("items"), list):
        for item in (each for each in value["items"] if isinstance(each, Mapping)):
            # The API leaves the kind out of the items of a list.
            yield from read_value(file, {"kind": kind.removesuffix("List"), **item})
    elif kind == "ConfigMap":
        yield from _config_map(value)
    else:
        yield Object(_named(kind, value) if "uid" in (value.get("metadata") or {}) else file, value)


def from_api(values: Iterable[Mapping[str, Any]]) -> Iterator[Object]:
    """Yield what the API of a living cluster said, and for each list that it was read, be it empty."""
    for value in values:
        if str(value["kind"]).endswith("List"):
            yield Object("the API", {"kind": value["kind"]})
        yield from read_value("the API", value)


def shown(address: str, certificate: str) -> Object:
    """Return the certificate, in PEM form, that an API server shows."""
    return Object(f"API server {address}", {"kind": CERTIFICATE, "text": certificate})


def _config_map(value: Mapping[str, Any]) -> Iterator[Object]:
    name = str((value.get("metadata") or {}).get("name", ""))
    if re.sub(r"-1\.[0-9]+$", "", name) not in _CONFIG_MAPS:
        return
    for key, text in (value.get("data") or {}).items():
        if key == COREFILE:
            yield Object(_named("ConfigMap", value), {"kind": COREFILE, "text": text})
        elif key != "kubeconfig.conf" and isinstance(text, str):
            yield from read_texts({f"ConfigMap {name}": text})


def _named(kind: str, value: Mapping[str, Any]) -> str:
    return f"{kind} {value['metadata']['name']}"
