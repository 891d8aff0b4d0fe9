"""Convert the fields of a v1alpha1 document, or of a patch for one, to the documents of a contract.

Covers Talos 1.10 to 1.14. ``MOVED_FIELDS`` says where each field goes, and names its conversion here.
"""

import hashlib
import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.contracts.link_conversion import convert_interface
from talos_stacks.machineconfig.contracts.moves import (
    Converter,
    NotMechanicalError,
    Put,
    as_list,
    as_map,
    as_public,
    as_text,
    copies,
    decode_pem,
    deletion,
    is_true,
    key_pair,
)
from talos_stacks.machineconfig.deletes import PATCH
from talos_stacks.machineconfig.disk_settings import install_expression
from talos_stacks.machineconfig.paths import all_at
from talos_stacks.machinery.moved_fields import MOVED_FIELDS, MovedField
from talos_stacks.machinery.releases.talos_features import uses_documents, uses_hostname_document
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import deep_copy, get

CONTROL_PLANE_ROLE = "node-role.kubernetes.io/control-plane"
HOSTNAME = ("machine", "network", "hostname")
_DISCOVERY = "https://discovery.talos.dev/"
_Conversion = Callable[[MovedField, Any, Path], Iterable[Put]]


@dataclass(frozen=True)
class Move:
    """A field, and the values in documents that replace it."""

    source: Path
    puts: tuple[Put, ...]


def convert(values: Mapping[str, Any], contract: Contract) -> list[Move]:
    """Return a move for each field that the contract has a mechanical replacement for, in the order of ``values``."""
    rules = _DOCUMENT_RULES if uses_documents(contract) else _HOSTNAME_RULES if uses_hostname_document(contract) else {}
    moves = []
    for field, converter in rules.items():
        if field == "cluster.extraManifests.*" and get(values, "cluster", "extraManifestHeaders"):
            continue  # the headers apply only to the URLs in the field
        for path, value in all_at(values, *field.split(".")):
            try:
                if PATCH not in path or PATCH in field:
                    moves.append(Move(path, tuple(converter(value, path))))
            except NotMechanicalError:
                continue
    return sorted(_with_install_disk(moves), key=lambda move: _position(values, move.source))


def without_sources(values: Mapping[str, Any], moves: list[Move]) -> dict[str, Any]:
    """Return what the moves leave of the values, without the parents that become empty."""
    rest = deep_copy(dict(values))
    for move in reversed(moves):
        parents: list[Any] = [rest]
        for key in move.source[:-1]:
            parents.append(parents[-1][key])
        for parent, key in reversed([*zip(parents, move.source, strict=True)]):
            del parent[key]
            if parent:
                break
    return rest


def put_into(document: dict[str, Any], key: Path, value: Any) -> None:
    """Set a value in a document. Maps are merged, and lists are appended."""
    if not key:
        for name, item in value.items():
            put_into(document, (name,), item)
        return
    first, old = str(key[0]), document.get(str(key[0]))
    if len(key) > 1 or (isinstance(old, dict) and isinstance(value, dict)):
        document[first] = dict(old) if isinstance(old, dict) else {}
        put_into(document[first], key[1:], value)
    else:
        document[first] = [*old, *value] if isinstance(old, list) and isinstance(value, list) else value


def _position(values: Any, path: Path) -> list[int]:
    if not path:
        return []
    index = path[0] if isinstance(path[0], int) else list(values).index(path[0])
    return [index, *_position(values[path[0]], path[1:])]


def _with_install_disk(moves: list[Move]) -> Iterator[Move]:
    """Let a disk selector take precedence over a disk, as Talos does."""
    has_selector = any(move.source == ("machine", "install", "diskSelector") and move.puts for move in moves)
    for move in moves:
        yield Move(move.source, ()) if has_selector and move.source == ("machine", "install", "disk") else move


def _copy(row: MovedField, value: Any, _: Path) -> list[Put]:
    return [Put(row.kind, row.key, value, below=())]


def _delete(name: str = "") -> _Conversion:
    return lambda row, _value, _path: [deletion(row.kind, name)]


def _drop_if(expected: bool) -> _Conversion:
    def drop(row: MovedField, value: Any, _: Path) -> list[Put]:
        if is_true(value) != expected:
            raise NotMechanicalError
        return []

    return drop


def _named(*other_keys: str) -> _Conversion:
    """Convert each entry of a list to a document that is named after the first of its keys."""

    def converter(row: MovedField, entry: Any, _: Path) -> Iterator[Put]:
        first, *rest = row.keys.split()
        name_key, keys = first.partition("=")[0], " ".join((*rest, *other_keys))
        name = as_text(as_public(get(entry, name_key)))
        yield Put(row.kind, (), {}, name)
        yield from copies(row.kind, entry, keys, name=name, skip=name_key)

    return converter


def _hostname(row: MovedField, value: Any, _: Path) -> list[Put]:
    return [Put(row.kind, (), {"auto": "off", "hostname": as_text(value)})] if value else []


def _install_disk(row: MovedField, value: Any, path: Path) -> list[Put]:
    if path[-1] == "disk":
        disk = as_text(value)
        match = f'"{disk}" in disk.symlinks' if disk.startswith("/dev/disk/") else f'disk.dev_path == "{disk}"'
    else:
        selector = as_map(value, "size model serial modalias uuid wwid type busPath")
        try:
            match = install_expression({key: as_text(item) for key, item in selector.items()})
        except ValueError:
            raise NotMechanicalError from None
    return [Put(row.kind, (*row.key, "match"), match)] if value else []


def _wipe(row: MovedField, wipes: Any, _: Path) -> list[Put]:
    return [Put(row.kind, row.key, True)] if is_true(wipes) else []


def _kubelet_mount(row: MovedField, value: Any, _: Path) -> list[Put]:
    """Drop a mount of a user volume. From Talos 1.14, the kubelet sees everything under /var/mnt."""
    mount = as_map(value, "source destination type options")
    source = posixpath.normpath(as_text(mount.get("source")))
    if source != posixpath.normpath(as_text(mount.get("destination"))) or not f"{source}/".startswith("/var/mnt/"):
        raise NotMechanicalError
    return []


def _scheduling(row: MovedField, is_allowed: Any, _: Path) -> list[Put]:
    taint = {PATCH: "delete"} if is_true(is_allowed) else "NoSchedule"
    return [Put(row.kind, (*row.key, CONTROL_PLANE_ROLE), taint)]


def _kube_prism(row: MovedField, value: Any, _: Path) -> list[Put]:
    prism = as_map(value, "enabled port")
    if not is_true(prism.get("enabled", True)):
        return [deletion(row.kind)]
    return [Put(row.kind, ("port",), prism.get("port") or 7445)]


def _talos_api_access(row: MovedField, value: Any, _: Path) -> list[Put]:
    kind = row.kind
    puts = copies(kind, value, row.keys, skip="enabled")
    return [Put(kind, (), {}), *puts] if is_true(value.get("enabled", True)) else [deletion(kind)]


def _discovery(row: MovedField, value: Any, _: Path) -> list[Put]:
    discovery = as_map(value, "enabled registries")
    registries = as_map(discovery.get("registries"), "kubernetes service")
    service = as_map(registries.get("service"), "disabled endpoint")
    is_enabled = is_true(discovery.get("enabled", True))
    if is_enabled and not is_true(as_map(registries.get("kubernetes"), "disabled").get("disabled", True)):
        raise NotMechanicalError
    if not is_enabled or is_true(service.get("disabled")):
        return [deletion(row.kind, "default")]
    is_set = "enabled" in discovery or service
    endpoint = service.get("endpoint") or _DISCOVERY
    return [Put(row.kind, ("endpoint",), endpoint, "default")] if is_set else []


def _cni(row: MovedField, value: Any, _: Path) -> Iterator[Put]:
    kind, cni = row.kind, as_map(value, "name urls flannel")
    if cni.get("name") in ("none", "custom"):
        yield deletion(kind)
        for url in as_list(cni.get("urls")) if cni["name"] == "custom" else ():
            yield _external_manifest(url)
    elif cni.get("name") in ("flannel", None) and not cni.get("urls"):
        yield Put(kind, (), {"backendType": "vxlan", "backendPort": 4789} if "name" in cni else {})
        yield from copies(kind, cni.get("flannel"), "extraArgs kubeNetworkPoliciesEnabled", below=("flannel",))
    else:
        raise NotMechanicalError


def manifest_name(url: str) -> str:
    """Return a document name for a URL. It has no part of the host or the query, which may hold a token."""
    path = re.sub(r"\.(ya?ml|json)$", "", "/".join(url.lower().partition("?")[0].split("/")[3:]))
    words = [*dict.fromkeys(re.findall(r"[a-z][a-z0-9]+", path))][-3:]
    return "-".join([*words, hashlib.sha256(url.encode()).hexdigest()[:6]])


def _external_manifest(url: Any) -> Put:
    return Put("KubeExternalManifestConfig", ("url",), url, manifest_name(as_text(url)), below=())


def _static_pod(row: MovedField, pod: Any, _: Path) -> list[Put]:
    name = "-".join(as_text(get(pod, "metadata", key) or "default") for key in ("namespace", "name"))
    return [Put(row.kind, ("pod",), pod, as_public(name))]


def _nameservers(row: MovedField, servers: Any, _: Path) -> list[Put]:
    return [Put(row.kind, row.key, [{"address": server} for server in as_list(as_public(servers))])]


def _time(row: MovedField, value: Any, _: Path) -> Iterator[Put]:
    kind, servers = row.kind, as_list(get(value, "servers"))
    devices = [server for server in servers if as_text(server).startswith("/dev/")]
    if devices not in ([], servers):
        raise NotMechanicalError
    yield from copies(
        kind, value, f"servers={'ptp.devices' if devices else 'ntp.servers'} bootTimeout", skip="disabled"
    )
    if "disabled" in value:
        yield Put(kind, ("enabled",), not is_true(value["disabled"]))


def _mirror(row: MovedField, value: Any, path: Path) -> Iterator[Put]:
    kind, name = row.kind, str(path[-1])
    yield from copies(kind, value, "skipFallback", name=name, skip="endpoints overridePath")
    option = {"overridePath": True} if is_true(value.get("overridePath")) else {}
    if not (urls := as_list(as_public(value.get("endpoints")))):
        raise NotMechanicalError
    yield Put(kind, ("endpoints",), [{"url": url, **option} for url in urls], name)


def _registry_auth(row: MovedField, value: Any, path: Path) -> list[Put]:
    return copies(row.kind, value, row.keys, name=str(path[-2]))


def _registry_tls(row: MovedField, value: Any, path: Path) -> Iterator[Put]:
    kind, name = row.kind, str(path[-2])
    yield from copies(kind, value, "insecureSkipVerify", name=name, skip="ca clientIdentity")
    if value.get("ca"):
        yield Put(kind, ("ca",), decode_pem(value["ca"]), name)
    if value.get("clientIdentity"):
        yield Put(kind, ("clientIdentity",), key_pair(value["clientIdentity"]), name)


def _ca(row: MovedField, value: Any, _: Path) -> list[Put]:
    pair = key_pair(value)
    return [Put(row.kind, row.key, pair) if "key" in pair else Put(row.kind, ("acceptedCAs",), [*pair.values()])]


_CONVERSIONS: Mapping[str, _Conversion] = {
    "ca": _ca,
    "cni": _cni,
    "copy": _copy,
    "deletable-entry": _named(PATCH),
    "delete": _delete(),
    "delete-default": _delete("default"),
    "delete-pod-security": _delete("PodSecurity"),
    "discovery": _discovery,
    "disk": _install_disk,
    "drop": lambda _row, _value, _path: [],
    "drop-if-false": _drop_if(False),
    "drop-if-true": _drop_if(True),
    "entry": _named(),
    "external-manifest": lambda _row, url, _path: [_external_manifest(url)],
    "hostname": _hostname,
    "interface": lambda _row, value, path: convert_interface(value, path),
    "kube-prism": _kube_prism,
    "kubelet-mount": _kubelet_mount,
    "map": lambda row, value, _: copies(row.kind, value, row.keys),
    "mirror": _mirror,
    "nameservers": _nameservers,
    "negate": lambda row, value, _: [Put(row.kind, row.key, not is_true(value))],
    "pem": lambda row, value, _: [Put(row.kind, row.key, decode_pem(value))],
    "registry-auth": _registry_auth,
    "registry-tls": _registry_tls,
    "scheduling": _scheduling,
    "static-pod": _static_pod,
    "talos-api-access": _talos_api_access,
    "time": _time,
    "wipe": _wipe,
}
_DOCUMENT_RULES: Mapping[str, Converter] = {
    row.field: partial(_CONVERSIONS[row.convert], row) for row in MOVED_FIELDS if row.convert
}
_HOSTNAME_RULES = {row.field: _DOCUMENT_RULES[row.field] for row in MOVED_FIELDS if row.kind == "HostnameConfig"}
