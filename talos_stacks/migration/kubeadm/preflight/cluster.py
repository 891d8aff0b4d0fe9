"""The input of the preflight checks: the kubeadm cluster, evidence from its machines, and the migration target."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import Any, override

from talos_stacks.findings import Location
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.nodes import address_of, is_control_plane, kubeadm_node_objects
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.topology import Topology

EVIDENCE = "NodeEvidence"
"""The kind of document that a user collects on a machine, with the script in the reference of ``kubeadm preflight``."""
_TEMPLATES = {
    "DaemonSet": ("spec", "template"),
    "Deployment": ("spec", "template"),
    "StatefulSet": ("spec", "template"),
    "Job": ("spec", "template"),
    "CronJob": ("spec", "jobTemplate", "spec", "template"),
    "Pod": (),
}


@dataclass(frozen=True)
class MigrationTarget:
    talos: Version
    now: datetime
    """The current time, with a time zone."""
    token: str = ""
    """The ID of the bootstrap token in the machine config, if known."""
    opens_only_cilium_ports: bool | None = None
    """Whether the firewall opens only Cilium's CNI ports. None if there is no stack yet."""
    topology: Topology | None = None
    configs: Mapping[str, Configuration] = field(default_factory=dict, repr=False)
    """The machine configs of the stack's control plane nodes, by name. Only an update has them."""

    @classmethod
    def of(cls, topology: Topology, now: datetime, token: str = "") -> MigrationTarget:
        has_firewall = topology.firewall is not None or topology.platform.has_security_groups
        newest = max(map(topology.talos_of, topology.controlplanes))
        return cls(newest, now, token, has_firewall and topology.network.cni_ports is None, topology)


@dataclass(frozen=True)
class InspectedMachine:
    """A kubeadm machine. ``name`` is empty if only its manifests were provided."""

    name: str
    address: str
    is_control_plane: bool
    location: Location
    is_unreachable: bool = False
    """Whether its kubelet has stopped reporting."""

    @override
    def __str__(self) -> str:
        """Return the name, or else the address."""
        return self.name or self.address


@dataclass(frozen=True)
class Workload:
    """An object that creates pods, with the labels and spec of its pod template."""

    source: Object
    labels: Mapping[str, str]
    pod: Mapping[str, Any]

    @property
    def containers(self) -> Iterator[Mapping[str, Any]]:
        for key in ("initContainers", "containers"):
            yield from self.pod.get(key) or ()


class PreflightCluster(SourceCluster):
    """A kubeadm cluster and its migration target. Raises FindingsError without a valid ClusterConfiguration."""

    def __init__(self, objects: Sequence[Object], plan: MigrationTarget) -> None:
        super().__init__(objects)
        self.plan = plan

    def has_kind(self, kind: str) -> bool:
        """Return whether objects of a kind were provided. An empty list, such as a ``SecretList``, counts."""
        return bool(self.all(kind) or self.all(f"{kind}List"))

    @cached_property
    def machines(self) -> tuple[InspectedMachine, ...]:
        """The kubeadm machines. Without Nodes, these are the control plane nodes whose manifests were provided."""
        nodes = tuple(
            InspectedMachine(
                name_of(node), address_of(node), is_control_plane(node), location_of(node), _is_unreachable(node)
            )
            for node in kubeadm_node_objects(self)
        )
        return nodes or tuple(
            InspectedMachine("", pod.address.rpartition(":")[0], True, pod.location())
            for pod in self.pods
            if pod.address
        )

    @property
    def reachable_machines(self) -> tuple[InspectedMachine, ...]:
        """The machines that can provide evidence. Each unreachable one is reported once, by the check ``nodes``."""
        return tuple(machine for machine in self.machines if not machine.is_unreachable)

    @property
    def control_planes(self) -> tuple[InspectedMachine, ...]:
        """The reachable control plane machines."""
        return tuple(machine for machine in self.reachable_machines if machine.is_control_plane)

    @cached_property
    def workloads(self) -> tuple[Workload, ...]:
        """The workloads that may also run on Talos nodes. Static pods, and owned Pods and Jobs, are excluded."""
        static = [pod.value for pod in self.other_pods]
        workloads = []
        for kind, path in _TEMPLATES.items():
            for item in self.all(kind):
                is_copy = kind in ("Pod", "Job") and get(item.value, "metadata", "ownerReferences")
                if is_copy or item.value in static or (kind == "Pod" and _is_component(item)):
                    continue
                labels = get(item.value, *path, "metadata", "labels") or {}
                workloads.append(Workload(item, labels, get(item.value, *path, "spec") or {}))
        return tuple(workloads)

    def evidence(self, machine: InspectedMachine) -> Object | None:
        """Return the evidence from a machine, matched by name."""
        return next((document for document in self.all(EVIDENCE) if _host(document) == _short_name(machine.name)), None)

    @property
    def external_evidence(self) -> list[Object]:
        """The evidence from hosts outside the cluster, which represent the future Talos nodes."""
        names = {_short_name(machine.name) for machine in self.machines}
        return [document for document in self.all(EVIDENCE) if _host(document) not in names]


def name_of(item: Object) -> str:
    """Return ``namespace/name``, or only the name if there is no namespace."""
    metadata = item.value.get("metadata") or {}
    return "/".join(str(metadata[key]) for key in ("namespace", "name") if metadata.get(key))


def location_of(item: Object, *path: str | int) -> Location:
    is_from_the_api = "uid" in (item.value.get("metadata") or {})
    return Location(file="" if is_from_the_api else item.file, path=(f"{item.kind}/{name_of(item)}", *path))


def _is_unreachable(node: Object) -> bool:
    conditions = (node.value.get("status") or {}).get("conditions") or ()
    return any((condition.get("type"), condition.get("status")) == ("Ready", "Unknown") for condition in conditions)


def _is_component(item: Object) -> bool:
    """Return whether a pod is a static pod of the control plane."""
    return ((item.value.get("metadata") or {}).get("labels") or {}).get("tier") == "control-plane"


def _host(evidence: Object) -> str:
    return _short_name(str(evidence.value.get("node", "")))


def _short_name(name: str) -> str:
    return name.partition(".")[0].lower()
