"""Convert the fields of a v1alpha1 document, or of a patch for one, to the documents of a contract.

Covers Talos 1.10 to 1.15. ``MOVED_FIELDS`` says where each field goes, and names its conversion here.
"""

import base64
import hashlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache, partial
from ipaddress import ip_interface
from typing import Any

from talos_stacks.core.ports import KUBEPRISM_PORT
from talos_stacks.findings import Path
from talos_stacks.machineconfig.disk_settings import cel_comparison, install_expression
from talos_stacks.machineconfig.link_settings import KIND_BY_INTERFACE_KEY
from talos_stacks.machineconfig.model import PATCH
from talos_stacks.machineconfig.paths import all_at
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery.moved_fields import MOVED_FIELDS, MovedField, is_user_volume_mount
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import deep_copy, get
from talos_stacks.machinery.yaml.booleans import parse_boolean
from talos_stacks.topology.links import vlan_name
from talos_stacks.topology.talos_platforms import LAYER_2, VIP_KINDS

ALIAS_KIND = "LinkAliasConfig"
DEFAULT_DESTINATIONS = ("0.0.0.0/0", "::/0")
_COMMON = "addresses cidr routes mtu dhcp dhcpOptions vip"
_BOND = """interfaces=links mode=bondMode miimon updelay downdelay useCarrier xmitHashPolicy arpInterval arpValidate
    arpAllTargets lacpRate failOverMac adSelect adActorSysPrio adUserPortKey primaryReselect resendIgmp=resendIGMP
    minLinks lpInterval packetsPerSlave numPeerNotif tlbDynamicLb=tlbLogicalLb allSlavesActive
    peerNotifyDelay=peerNotifDelay"""
_ATTRIBUTES = {
    "hardwareAddr": "mac(link.hardware_addr)",
    "permanentAddr": "mac(link.permanent_addr)",
    "busPath": "link.bus_path",
    "driver": "link.driver",
    "pciID": "link.pciid",
}
CONTROL_PLANE_ROLE = "node-role.kubernetes.io/control-plane"
HOSTNAME = ("machine", "network", "hostname")
_DISCOVERY = "https://discovery.talos.dev/"


@dataclass(frozen=True)
class Put:
    """A value for a document. An empty ``key`` stands for the document itself, and ``value`` for its keys."""

    kind: str
    key: Path
    value: Any
    name: str = ""
    below: Path | None = None
    """Where the value is within the converted field, if it is copied unchanged."""

    @property
    def title(self) -> str:
        """The document's title, such as ``LinkConfig/eth0``."""
        return f"{self.kind}/{self.name}" if self.name else self.kind


class NotMechanicalError(Exception):
    """A value has no equivalent that could be written without a decision."""


Converter = Callable[[Any, Path], Iterable[Put]]
"""Converts the value at a path. It yields nothing for a value that needs no document."""


def deletion(kind: str, name: str = "") -> Put:
    return Put(kind, (PATCH,), "delete", name)


def copies(kind: str, values: Any, keys: str, *, name: str = "", skip: str = "", below: Path = ()) -> list[Put]:
    """Copy a map's values to a document. "old=new.path" in ``keys`` marks a key with a different name.

    Raises NotMechanicalError for a key that is in neither ``keys`` nor ``skip``, such as ``$patch``.
    """
    targets = {old: new or old for old, _, new in (key.partition("=") for key in keys.split())}
    return [
        Put(kind, tuple(targets[key].split(".")), value, name, (*below, key))
        for key, value in _as_map(values, " ".join([*targets, skip])).items()
        if key in targets and value is not None
    ]


def _as_map(value: Any, keys: str) -> Mapping[str, Any]:
    """Return a map that has no other keys than ``keys``. Raises NotMechanicalError."""
    if value is None:
        return {}
    if not isinstance(value, Mapping) or not value.keys() <= set(keys.split()):
        raise NotMechanicalError
    return value


def _as_list(value: Any) -> list[Any]:
    """Return a list without directives. Raises NotMechanicalError."""
    if not isinstance(value or [], list) or any(isinstance(item, Mapping) and PATCH in item for item in value or ()):
        raise NotMechanicalError
    return list(value or ())


def _as_text(value: Any) -> str:
    """Return a scalar as text. Raises NotMechanicalError."""
    if isinstance(value, Mapping | list) or value is None:
        raise NotMechanicalError
    return str(value)


def _as_public(value: Any) -> Any:
    """Return a value without secrets, for a key that takes only a certain format. Raises NotMechanicalError."""
    if has_placeholder(str(value)):
        raise NotMechanicalError
    return value


def _is_true(value: Any) -> bool:
    """Read a boolean in any spelling that Talos accepts. Raises NotMechanicalError."""
    boolean = False if value is None else parse_boolean(str(value))
    if boolean is None:
        raise NotMechanicalError
    return boolean


def _decode_pem(value: Any) -> str:
    try:
        return base64.b64decode(_as_text(value), validate=True).decode()
    except ValueError:
        raise NotMechanicalError from None


def _key_pair(value: Any) -> dict[str, str]:
    """Return a certificate and its key as a document has them. Raises NotMechanicalError."""
    pair = _as_map(value, "crt key")
    return {new: _decode_pem(pair[old]) for old, new in (("crt", "cert"), ("key", "key")) if pair.get(old)}


def _interface(_row: MovedField, value: Any, _: Path) -> Iterator[Put]:
    device = _as_map(value, f"interface deviceSelector vlans {' '.join(KIND_BY_INTERFACE_KEY)} {_COMMON}")
    _as_public({key: item for key, item in device.items() if key not in ("wireguard", "vip")})
    if "deviceSelector" in device:
        alias = _alias(device["deviceSelector"])
        yield alias
    name = alias.name if "deviceSelector" in device else _as_text(device.get("interface"))
    kind = next((kind for key, kind in KIND_BY_INTERFACE_KEY.items() if device.get(key)), "LinkConfig")
    yield Put(kind, (), {}, name)
    if bond := device.get("bond"):
        yield from _bond(bond, name)
    if bridge := device.get("bridge"):
        yield from copies(kind, bridge, "interfaces=links stp", name=name, below=("bridge",))
    if wireguard := device.get("wireguard"):
        yield from copies(kind, wireguard, "privateKey listenPort firewallMark peers", name=name, below=("wireguard",))
    yield from _settings(device, kind, name)
    for entry in _as_list(device.get("vlans")):
        vlan = _as_map(entry, f"vlanId {_COMMON}")
        if not (number := _as_text(vlan.get("vlanId"))).isdecimal():
            raise NotMechanicalError
        own_name = vlan_name(name, int(number))
        yield Put("VLANConfig", (), {"parent": name, "vlanID": int(number)}, own_name)
        yield from _settings(vlan, "VLANConfig", own_name)


def is_unique_selector(selector: Any) -> bool:
    """Return whether a device selector matches at most one link. An alias names only one."""
    values = (selector.get(key) for key in ("hardwareAddr", "permanentAddr", "busPath"))
    return isinstance(selector, Mapping) and any(isinstance(value, str) and "*" not in value for value in values)


def _alias(value: Any) -> Put:
    selector = _as_map(value, f"physical {' '.join(_ATTRIBUTES)}")
    if not _is_true(selector.get("physical", True)):  # an alias matches only physical links
        raise NotMechanicalError
    texts = {key: _as_text(selector[key]) for key in _ATTRIBUTES if selector.get(key)}
    terms = [
        cel_comparison("", text.lower() if key.endswith("Addr") else text).replace("disk.", _ATTRIBUTES[key], 1)
        for key, text in texts.items()
    ]
    match = " && ".join(terms) or "true"
    return Put(ALIAS_KIND, ("selector", "match"), match, f"port-{hashlib.sha256(match.encode()).hexdigest()[:4]}")


def _bond(bond: Any, name: str) -> Iterator[Put]:
    yield from copies("BondConfig", bond, _BOND, name=name, skip="deviceSelectors", below=("bond",))
    if aliases := [_alias(selector) for selector in _as_list(bond.get("deviceSelectors"))]:
        yield from aliases
        yield Put("BondConfig", ("links",), [alias.name for alias in aliases], name)


def _settings(link: Mapping[str, Any], kind: str, name: str) -> Iterator[Put]:
    if link.get("mtu"):
        yield Put(kind, ("mtu",), link["mtu"], name)
    if addresses := [*_as_list(link.get("addresses")), *filter(None, [link.get("cidr")])]:
        yield Put(kind, ("addresses",), [{"address": _prefix(address)} for address in addresses], name)
    if routes := _as_list(link.get("routes")):
        yield Put(kind, ("routes",), [*map(_route, routes)], name)
    if _is_true(link.get("dhcp")):
        options = _as_map(link.get("dhcpOptions"), "routeMetric ipv4 ipv6")
        metric = {"routeMetric": options["routeMetric"]} if options.get("routeMetric") else {}
        for version, default in (("4", True), ("6", False)):
            if _is_true(options.get(f"ipv{version}", default)):
                # The documents send the MAC address as a client identifier by default, and the field sends none.
                yield Put(f"DHCPv{version}Config", (), {"clientIdentifier": "none", **metric}, name)
    if link.get("vip"):
        yield from _vip(link["vip"], name)


def _vip(value: Any, link: str) -> Iterator[Put]:
    kind = next((kind for kind in VIP_KINDS if kind.field and get(value, kind.field)), LAYER_2)
    vip = _as_map(value, f"ip {kind.field}")
    address = _as_text(_as_public(vip.get("ip")))
    yield Put(kind.document, ("link",), link, address)
    if kind.field:
        yield from copies(kind.document, vip[kind.field], "apiToken", name=address, below=("vip", kind.field))


def _route(value: Any) -> dict[str, Any]:
    route = {key: item for key, item in _as_map(value, "network gateway source metric mtu").items() if item}
    network = route.pop("network", "")
    is_default = not network or (network in DEFAULT_DESTINATIONS and "gateway" in route)
    return route if is_default else {"destination": _prefix(network), **route}


def _prefix(value: Any) -> str:
    """Return an address with its prefix length, which only the field may omit."""
    try:
        return ip_interface(_as_text(value)).with_prefixlen
    except ValueError:  # a template's expression
        return _as_text(value)


_Conversion = Callable[[MovedField, Any, Path], Iterable[Put]]


@dataclass(frozen=True)
class Move:
    """A field, and the values in documents that replace it."""

    source: Path
    puts: tuple[Put, ...]


def convert(values: Mapping[str, Any], contract: Contract) -> list[Move]:
    """Return a move for each field that the contract has a mechanical replacement for, in the order of ``values``."""
    moves = []
    for field, converter in _converters(contract).items():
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
        if _is_true(value) != expected:
            raise NotMechanicalError
        return []

    return drop


def _named(*other_keys: str) -> _Conversion:
    """Convert each entry of a list to a document that is named after the first of its keys."""

    def converter(row: MovedField, entry: Any, _: Path) -> Iterator[Put]:
        first, *rest = row.keys.split()
        name_key, keys = first.partition("=")[0], " ".join((*rest, *other_keys))
        name = _as_text(_as_public(get(entry, name_key)))
        yield Put(row.kind, (), {}, name)
        yield from copies(row.kind, entry, keys, name=name, skip=name_key)

    return converter


def _hostname(row: MovedField, value: Any, _: Path) -> list[Put]:
    return [Put(row.kind, (), {"auto": "off", "hostname": _as_text(value)})] if value else []


def _install_disk(row: MovedField, value: Any, path: Path) -> list[Put]:
    if path[-1] == "disk":
        disk = _as_text(value)
        match = f'"{disk}" in disk.symlinks' if disk.startswith("/dev/disk/") else f'disk.dev_path == "{disk}"'
    else:
        selector = _as_map(value, "size model serial modalias uuid wwid type busPath")
        try:
            match = install_expression({key: _as_text(item) for key, item in selector.items()})
        except ValueError:
            raise NotMechanicalError from None
    return [Put(row.kind, (*row.key, "match"), match)] if value else []


def _wipe(row: MovedField, wipes: Any, _: Path) -> list[Put]:
    return [Put(row.kind, row.key, True)] if _is_true(wipes) else []


def _kubelet_mount(row: MovedField, value: Any, _: Path) -> list[Put]:
    """Drop a mount of a user volume. From Talos 1.14, the kubelet sees everything under /var/mnt."""
    mount = _as_map(value, "source destination type options")
    if not is_user_volume_mount(_as_text(mount.get("source")), _as_text(mount.get("destination"))):
        raise NotMechanicalError
    return []


def _scheduling(row: MovedField, is_allowed: Any, _: Path) -> list[Put]:
    taint = {PATCH: "delete"} if _is_true(is_allowed) else "NoSchedule"
    return [Put(row.kind, (*row.key, CONTROL_PLANE_ROLE), taint)]


def _kube_prism(row: MovedField, value: Any, _: Path) -> list[Put]:
    prism = _as_map(value, "enabled port")
    if not _is_true(prism.get("enabled", True)):
        return [deletion(row.kind)]
    return [Put(row.kind, ("port",), prism.get("port") or KUBEPRISM_PORT)]


def _talos_api_access(row: MovedField, value: Any, _: Path) -> list[Put]:
    kind = row.kind
    puts = copies(kind, value, row.keys, skip="enabled")
    return [Put(kind, (), {}), *puts] if _is_true(value.get("enabled", True)) else [deletion(kind)]


def _discovery(row: MovedField, value: Any, _: Path) -> list[Put]:
    discovery = _as_map(value, "enabled registries")
    registries = _as_map(discovery.get("registries"), "kubernetes service")
    service = _as_map(registries.get("service"), "disabled endpoint")
    is_enabled = _is_true(discovery.get("enabled", True))
    if is_enabled and not _is_true(_as_map(registries.get("kubernetes"), "disabled").get("disabled", True)):
        raise NotMechanicalError
    if not is_enabled or _is_true(service.get("disabled")):
        return [deletion(row.kind, "default")]
    is_set = "enabled" in discovery or service
    endpoint = service.get("endpoint") or _DISCOVERY
    return [Put(row.kind, ("endpoint",), endpoint, "default")] if is_set else []


def _cni(row: MovedField, value: Any, _: Path) -> Iterator[Put]:
    kind, cni = row.kind, _as_map(value, "name urls flannel")
    if cni.get("name") in ("none", "custom"):
        yield deletion(kind)
        for url in _as_list(cni.get("urls")) if cni["name"] == "custom" else ():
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
    return Put("KubeExternalManifestConfig", ("url",), url, manifest_name(_as_text(url)), below=())


def _static_pod(row: MovedField, pod: Any, _: Path) -> list[Put]:
    name = "-".join(_as_text(get(pod, "metadata", key) or "default") for key in ("namespace", "name"))
    return [Put(row.kind, ("pod",), pod, _as_public(name))]


def _nameservers(row: MovedField, servers: Any, _: Path) -> list[Put]:
    return [Put(row.kind, row.key, [{"address": server} for server in _as_list(_as_public(servers))])]


def _time(row: MovedField, value: Any, _: Path) -> Iterator[Put]:
    kind, servers = row.kind, _as_list(get(value, "servers"))
    devices = [server for server in servers if _as_text(server).startswith("/dev/")]
    if devices not in ([], servers):
        raise NotMechanicalError
    yield from copies(
        kind, value, f"servers={'ptp.devices' if devices else 'ntp.servers'} bootTimeout", skip="disabled"
    )
    if "disabled" in value:
        yield Put(kind, ("enabled",), not _is_true(value["disabled"]))


def _mirror(row: MovedField, value: Any, path: Path) -> Iterator[Put]:
    kind, name = row.kind, str(path[-1])
    yield from copies(kind, value, "skipFallback", name=name, skip="endpoints overridePath")
    option = {"overridePath": True} if _is_true(value.get("overridePath")) else {}
    if not (urls := _as_list(_as_public(value.get("endpoints")))):
        raise NotMechanicalError
    yield Put(kind, ("endpoints",), [{"url": url, **option} for url in urls], name)


def _registry_auth(row: MovedField, value: Any, path: Path) -> list[Put]:
    return copies(row.kind, value, row.keys, name=str(path[-2]))


def _registry_tls(row: MovedField, value: Any, path: Path) -> Iterator[Put]:
    kind, name = row.kind, str(path[-2])
    yield from copies(kind, value, "insecureSkipVerify", name=name, skip="ca clientIdentity")
    if value.get("ca"):
        yield Put(kind, ("ca",), _decode_pem(value["ca"]), name)
    if value.get("clientIdentity"):
        yield Put(kind, ("clientIdentity",), _key_pair(value["clientIdentity"]), name)


def _ca(row: MovedField, value: Any, _: Path) -> list[Put]:
    pair = _key_pair(value)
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
    "interface": _interface,
    "kube-prism": _kube_prism,
    "kubelet-mount": _kubelet_mount,
    "map": lambda row, value, _: copies(row.kind, value, row.keys),
    "mirror": _mirror,
    "nameservers": _nameservers,
    "negate": lambda row, value, _: [Put(row.kind, row.key, not _is_true(value))],
    "pem": lambda row, value, _: [Put(row.kind, row.key, _decode_pem(value))],
    "registry-auth": _registry_auth,
    "registry-tls": _registry_tls,
    "scheduling": _scheduling,
    "static-pod": _static_pod,
    "talos-api-access": _talos_api_access,
    "time": _time,
    "wipe": _wipe,
}


@cache
def _converters(contract: Contract) -> Mapping[str, Converter]:
    rows = (row for row in MOVED_FIELDS if row.convert and row.since(contract))
    return {row.field: partial(_CONVERSIONS[row.convert], row) for row in rows}
