"""Parse the input into objects: kubeadm documents, API objects, and the documents inside ConfigMaps."""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_network
from types import GenericAlias
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.releases.versions import Version, parse_tag
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.booleans import parse_boolean
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode, Node, ScalarNode, SequenceNode, compose, value_of
from talos_stacks.migration.shapes import Required, Shape, list_of, record, shape_errors

_IPV4 = re.compile(r"\d+(\.\d+){3}")
COREFILE = "Corefile"
CERTIFICATE = "PEM certificate"
SECURITY_GROUP = "SecurityGroup"
_PEM = "-----BEGIN CERTIFICATE-----"
_CONFIG_MAPS = frozenset({"kubeadm-config", "kubelet-config", "kube-proxy", "coredns"})


# The parts of each kind of object that the migration reads. ClusterConfiguration checks itself.
_METADATA = record(labels=dict, annotations=dict)
_PROBE = record(httpGet=dict, exec=record(command=list))
_CONTAINER = record(
    name=str,
    command=list,
    args=list,
    env=list_of(record(valueFrom=record(configMapKeyRef=dict))),
    envFrom=list_of(record(configMapRef=dict)),
    volumeMounts=list_of(dict),
    ports=list_of(record(containerPort=int, hostPort=int)),
    livenessProbe=_PROBE,
    readinessProbe=_PROBE,
    startupProbe=_PROBE,
    resources=record(requests=dict, limits=dict),
    securityContext=record(capabilities=record(add=list_of(str))),
)
_VOLUME = record(hostPath=dict, configMap=dict, projected=record(sources=list_of(record(configMap=dict))))
_POD_SPEC = record(
    containers=list_of(_CONTAINER), initContainers=list_of(_CONTAINER), volumes=list_of(_VOLUME), nodeSelector=dict
)
_POD = record(metadata=_METADATA, spec=_POD_SPEC)
_WORKLOAD = record(spec=record(template=_POD, replicas=int, updateStrategy=dict))
_REQUIREMENTS = list_of(record(key=Required(str), operator=Required(str), values=list))
_NODE_SELECTOR = record(nodeSelectorTerms=list_of(record(matchExpressions=_REQUIREMENTS, matchFields=_REQUIREMENTS)))
_PROVIDER = GenericAlias(dict, (object, record(keys=list_of(dict)) | None))
_ENCRYPTED = record(providers=Required(list_of(_PROVIDER)), resources=list_of(str))
_ADDRESSES = list_of(record(address=Required(str)))
_NAMED = record(name=Required(str))

ANY_OBJECT = record(metadata=_METADATA)
SHAPES: dict[str, Shape] = {
    "AdmissionConfiguration": record(plugins=list_of(_NAMED)),
    "ConfigMap": record(data=record(Corefile=str)),
    "CronJob": record(spec=record(jobTemplate=_WORKLOAD)),
    "EncryptionConfiguration": record(resources=Required(list_of(_ENCRYPTED))),
    "IPPool": record(spec=dict),
    "KubeletConfiguration": record(clusterDNS=list_of(str)),
    "Node": record(
        metadata=Required(_NAMED),
        spec=record(taints=list_of(record(key=Required(str)))),
        status=record(nodeInfo=dict, capacity=dict, addresses=_ADDRESSES, conditions=list_of(dict)),
    ),
    "NodeEvidence": record(reaches=dict),
    "PersistentVolume": record(spec=record(claimRef=dict, nodeAffinity=record(required=_NODE_SELECTOR))),
    "Pod": _POD,
    "PodDisruptionBudget": record(
        spec=record(selector=record(matchLabels=dict)),
        status=record(expectedPods=int, desiredHealthy=int, currentHealthy=int),
    ),
    "Service": record(spec=record(ports=list_of(record(nodePort=int)), healthCheckNodePort=int)),
    "Secret": record(data=dict, stringData=dict),
    **dict.fromkeys(("DaemonSet", "Deployment", "Job", "StatefulSet"), _WORKLOAD),
    **dict.fromkeys(("InitConfiguration", "JoinConfiguration"), record(nodeRegistration=dict)),
}
WITH_KUBELET_ARGUMENTS = record(nodeRegistration=record(kubeletExtraArgs=list_of(_NAMED)))
WITH_TAINT_EFFECTS = record(spec=record(taints=list_of(record(effect=Required(str)))))


def parse_version(text: str) -> Version | None:
    """Return the release in a ``kubernetesVersion``. It may lack the v, and have a bucket prefix or a build suffix."""
    return parse_tag(re.sub("^(release|ci)/", "", text))


def normalize_host(text: str) -> str:
    """Lowercase a name, and drop the leading zeros in an IPv4 address, whose parts kubeadm reads as decimal."""
    return ".".join(str(int(part)) for part in text.split(".")) if _IPV4.fullmatch(text) else text.lower()


def normalize_subnet(text: str) -> str:
    """Clear the host bits of a subnet, as kubeadm does. Other text is returned as it is."""
    address, slash, length = text.strip().partition("/")
    with suppress(ValueError):
        return str(ip_network(f"{normalize_host(address)}/{int(length)}", strict=False)) if slash else address
    return text.strip()


def _normalize_booleans(node: Node) -> None:
    """Rewrite unquoted values such as ``yes`` and ``off`` in a YAML document to true and false."""
    if isinstance(node, ScalarNode) and node.tag == PLAIN:
        if (value := parse_boolean(node.value)) is not None:
            node.value = str(value).lower()
    elif isinstance(node, SequenceNode | MappingNode):
        for item in node.value:
            _normalize_booleans(item[1] if isinstance(node, MappingNode) else item)


@dataclass(frozen=True)
class Object:
    """A document or API object. ``file`` names its source, for messages."""

    file: str
    value: Mapping[str, Any] = field(repr=False)

    @property
    def kind(self) -> str:
        """The kind, such as ``Pod``. It is COREFILE for a Corefile and CERTIFICATE for a PEM file."""
        return str(self.value.get("kind") or "")

    def location(self, *path: str | int) -> Location:
        return Location(file=self.file, path=path)

    def require(self, shape: Shape) -> None:
        """Raise FindingsError for each value that does not have its shape."""
        name = get(self.value, "metadata", "name")
        hint = f"correct it in the {self.kind}{f' {name}' if isinstance(name, str) else ''}, or export that again"
        if errors := dict(shape_errors(self.value, shape)):
            raise FindingsError(Finding(self.location(*path), problem, hint) for path, problem in errors.items())


def read_texts(texts: Mapping[str, str]) -> tuple[Object, ...]:
    """Parse file contents, keyed by file name. Raises FindingsError for invalid files, without quoting a value."""
    objects: list[Object] = []
    errors = []
    for file, text in texts.items():
        if text.lstrip().startswith(_PEM):
            objects.append(Object(file, {"kind": CERTIFICATE, "text": text}))
            continue
        try:
            objects += (item for value in _load(text) for item in _read_value(file, value))
        except ConfigError as error:
            problem, hint = error.problems[0], "pass an unmodified copy of the file"
            errors.append(Finding(Location(file, problem.line), f"is not valid YAML: {problem.message}", hint))
        except FindingsError as error:
            errors += error.findings
    if errors:
        raise FindingsError(errors)
    return tuple(objects)


def _load(text: str) -> Iterator[Any]:
    for document in compose(text, is_dump=True):
        _normalize_booleans(document)
        yield value_of(document)


def _read_value(file: str, value: object) -> Iterator[Object]:
    """Yield an object, or the items of a list. Also yield the documents in one of kubeadm's ConfigMaps."""
    if not isinstance(value, Mapping) or not value.get("kind"):
        return
    kind = str(value["kind"])
    for shape in (ANY_OBJECT, SHAPES.get(kind, dict)):
        Object(file, value).require(shape)
    if kind.endswith("List") and isinstance(value.get("items"), list):
        for item in (entry for entry in value["items"] if isinstance(entry, Mapping)):
            # The API omits the kind of list items.
            yield from _read_value(file, {"kind": kind.removesuffix("List"), **item})
        return
    yield Object(_describe(kind, value) if "uid" in (value.get("metadata") or {}) else file, value)
    if kind == "ConfigMap":
        yield from _config_map(value)


def from_api(values: Iterable[Mapping[str, Any]]) -> Iterator[Object]:
    """Yield the objects in API responses. Each list also yields a marker, which shows that an empty list was read."""
    yield Object("the API", {"kind": "ConfigMapList"})  # those that the checks need are read one by one
    for value in values:
        if str(value["kind"]).endswith("List"):
            yield Object("the API", {"kind": value["kind"]})
        yield from _read_value("the API", value)


def served_certificate(address: str, certificate: str) -> Object:
    """Wrap the PEM certificate that an API server presented."""
    return Object(f"API server {address}", {"kind": CERTIFICATE, "text": certificate})


def security_group(group: Mapping[str, Any]) -> Object:
    return Object("OpenStack", {**group, "kind": SECURITY_GROUP})


def _config_map(value: Mapping[str, Any]) -> Iterator[Object]:
    name = str((value.get("metadata") or {}).get("name", ""))
    namespace = get(value, "metadata", "namespace") or "kube-system"
    if namespace != "kube-system" or re.sub(r"-1\.[0-9]+$", "", name) not in _CONFIG_MAPS:
        return
    for key, text in (value.get("data") or {}).items():
        if key == COREFILE:
            yield Object(_describe("ConfigMap", value), {"kind": COREFILE, "text": text or ""})
        elif key != "kubeconfig.conf" and isinstance(text, str):
            yield from read_texts({f"ConfigMap {name}": text})


def _describe(kind: str, value: Mapping[str, Any]) -> str:
    return f"{kind} {value['metadata'].get('name', '')}".strip()
