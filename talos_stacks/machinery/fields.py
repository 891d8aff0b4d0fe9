"""What the documents of Talos 1.14 say, as the fields of the v1alpha1 document that say it before.

So whoever reads a configuration asks for one place, whichever form it has.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from talos_stacks.machinery.secrets import encoded
from talos_stacks.machinery.values import copied, get

Path = tuple[str, ...]
Place = tuple[str | int, ...]
SECRETBOX_KEY = "key2"
"""The name of the key for encryption at rest, which etcd holds beside what it encrypts."""
Fields = dict[str, Any]
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_SELECTED = 'disk.dev_path == "'


@dataclass(frozen=True)
class Move:
    """A place in the documents of a kind, the field that says the same, and how its value is written there."""

    kind: str
    key: Path
    field: Path
    written: Callable[[Any], Any] = copied


def _pair(pair: Mapping[str, str]) -> dict[str, str]:
    return {"crt": encoded(pair.get("cert", "")), "key": encoded(pair.get("key", ""))}


def _certificates(accepted: Iterable[str]) -> list[dict[str, str]]:
    return [{"crt": encoded(each)} for each in accepted]


def _secretbox(encryption: Any) -> str | None:
    """Return the key under the name that Talos has for it, wherever it stands among others."""
    keys = [key for box in _below(encryption, "secretbox") for name in _below(box, "keys") for key in _items(name)]
    return next((key.get("secret") for key in keys if key.get("name") == SECRETBOX_KEY), None)


def _below(value: Any, key: str) -> Iterator[Any]:
    """Yield what stands under a key, at any depth: nobody has checked yet where that is."""
    if isinstance(value, dict):
        yield from (item for name, item in value.items() if name == key)
    for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _below(item, key)


def _items(value: Any) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def _moves() -> Iterator[Move]:
    for kind, keys, at in _SAME:
        for key in keys.split():
            name, _, other = key.partition("=")
            yield Move(kind, tuple(name.split(".")), (*at.split("."), *(other or name).split(".")))
    yield Move("KubeProxyConfig", ("enabled",), ("cluster", "proxy", "disabled"), lambda enabled: not enabled)
    yield Move("KubeCoreDNSConfig", ("enabled",), ("cluster", "coreDNS", "disabled"), lambda enabled: not enabled)
    yield Move("KubeAPIServerCAConfig", ("issuingCA",), ("cluster", "ca"), _pair)
    yield Move("KubeAPIServerCAConfig", ("acceptedCAs",), ("cluster", "acceptedCAs"), _certificates)
    yield Move("KubeAggregatorCAConfig", ("issuingCA",), ("cluster", "aggregatorCA"), _pair)
    yield Move("KubeEtcdEncryptionConfig", ("config",), ("cluster", "secretboxEncryptionSecret"), _secretbox)
    yield Move("KubeServiceAccountConfig", ("issuer", "privateKey"), ("cluster", "serviceAccount", "key"), encoded)
    yield Move("KubePrismConfig", ("port",), ("machine", "features", "kubePrism", "enabled"), bool)
    yield Move("DiscoveryServiceConfig", ("endpoint",), ("cluster", "discovery", "enabled"), bool)
    yield Move("KubeFlannelCNIConfig", ("backendType",), ("cluster", "network", "cni", "name"), lambda _: "flannel")


_COMPONENT = "image extraArgs env resources"
_SAME = (
    ("KubeClusterConfig", "clusterName endpoint=controlPlane.endpoint", "cluster"),
    ("KubeNetworkConfig", "dnsDomain podSubnets serviceSubnets", "cluster.network"),
    ("KubeNodeConfig", "labels=nodeLabels annotations=nodeAnnotations taints=nodeTaints", "machine"),
    ("KubeNodeConfig", "nodeIP skipNodeRegistration registerWithFQDN", "machine.kubelet"),
    ("KubeletConfig", "image extraArgs clusterDNS config=extraConfig", "machine.kubelet"),
    ("KubeAPIServerConfig", f"{_COMPONENT} certExtraSANs=certSANs", "cluster.apiServer"),
    ("KubeAPIServerConfig", "apiPort=localAPIServerPort", "cluster.controlPlane"),
    ("KubeAuditPolicyConfig", "configuration=auditPolicy", "cluster.apiServer"),
    ("KubeControllerManagerConfig", _COMPONENT, "cluster.controllerManager"),
    ("KubeSchedulerConfig", f"{_COMPONENT} config", "cluster.scheduler"),
    ("KubeProxyConfig", "image mode extraArgs", "cluster.proxy"),
    ("KubeCoreDNSConfig", "image", "cluster.coreDNS"),
    ("DiscoveryIdentityConfig", "clusterID=id clusterSecret=secret", "cluster"),
    ("KubePrismConfig", "port", "machine.features.kubePrism"),
    ("ResolverConfig", "hostDNS", "machine.features"),
    ("EnvironmentConfig", "variables=env", "machine"),
    ("SysctlConfig", "params=sysctls", "machine"),
    ("SysfsConfig", "params=sysfs", "machine"),
    ("UnattendedInstallConfig", "installer.image=image provisioning.wipe=wipe", "machine.install"),
    ("UnattendedInstallConfig", "provisioning.diskSelector=diskSelector", "machine.install"),
)
"""What is written alike: the kind, its keys with other names where they have some, and where the fields are."""
MOVES = tuple(_moves())
_KINDS = frozenset(("KubeInlineManifestConfig", "KubeExternalManifestConfig", *(move.kind for move in MOVES)))


def in_fields(main: Mapping[str, Any], others: Iterable[tuple[str, Mapping[str, Any]]]) -> Mapping[str, Any]:
    """Return the v1alpha1 document with what others say, which are kinds and values; itself where none of them does."""
    said = [(kind, values) for kind, values in others if kind in _KINDS]
    found = dict(said)
    if not found:
        return main
    fields: Fields = copied(dict(main))
    for move in MOVES:
        value = get(found.get(move.kind), *move.key)
        if value is not None and (written := move.written(value)) is not None:
            _put(fields, move.field, written)
    _complete(fields, found)
    for kind, values in said:
        _put_into_list(fields, kind, values)
    return fields


def _complete(fields: Fields, found: Mapping[str, Mapping[str, Any]]) -> None:
    """Add what is said by leaving something out, and what a worker has in another place."""
    cluster = fields.setdefault("cluster", {})
    if "KubeAPIServerConfig" in found:  # which control planes have
        if "KubeFlannelCNIConfig" not in found:
            _put(cluster, ("network", "cni", "name"), "none")
        if _CONTROL_PLANE not in found.get("KubeNodeConfig", {}).get("taints", {}):
            cluster["allowSchedulingOnControlPlanes"] = True
    if "ca" not in cluster and cluster.get("acceptedCAs"):
        cluster["ca"], *cluster["acceptedCAs"] = cluster["acceptedCAs"]
    expression = get(found.get("UnattendedInstallConfig"), "provisioning", "diskSelector", "match") or ""
    if expression.startswith(_SELECTED):
        del fields["machine"]["install"]["diskSelector"]
        fields["machine"]["install"]["disk"] = expression.removeprefix(_SELECTED).removesuffix('"')


def _put_into_list(fields: Fields, kind: str, values: Mapping[str, Any]) -> None:
    if kind == "KubeInlineManifestConfig":
        entry = {"name": values.get("name", ""), "contents": values.get("manifest", "")}
        fields["cluster"].setdefault("inlineManifests", []).append(entry)
    elif kind == "KubeExternalManifestConfig":
        fields["cluster"].setdefault("extraManifests", []).append(values.get("url", ""))


def _put(fields: Fields, path: Path, value: Any) -> None:
    for key in path[:-1]:
        fields = fields.setdefault(key, {})
    fields[path[-1]] = value


@lru_cache(maxsize=4096)
def places_of(field: Place) -> tuple[tuple[str, Place], ...]:
    """Return each kind whose documents say what a field says, and where in them; checks ask it of every patch."""
    return tuple(
        (move.kind, (*move.key, *field[len(move.field) :])) for move in MOVES if field[: len(move.field)] == move.field
    )


def field_of(kind: str, place: Place) -> Place | None:
    """Return the field that says what a place in a document of a kind says."""
    for move in MOVES:
        if move.kind == kind and place[: len(move.key)] == move.key:
            return (*move.field, *place[len(move.key) :])
    return None
