"""The cluster that is to move, as far as it was handed in, and what its machines say of themselves."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any

from talos_stacks.findings import Place
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import Transcript
from talos_stacks.migration.kubeadm.nodes import address_of, is_control_plane, of_kubeadm
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.topology import Topology
from talos_stacks.versions import Version

EVIDENCE = "NodeEvidence"
"""What a person has made on a machine, with the commands that the help shows."""
_TEMPLATES = {
    "DaemonSet": ("spec", "template"),
    "Deployment": ("spec", "template"),
    "StatefulSet": ("spec", "template"),
    "Job": ("spec", "template"),
    "CronJob": ("spec", "jobTemplate", "spec", "template"),
    "Pod": (),
}


@dataclass(frozen=True)
class Plan:
    """What is to come: the Talos release, and the id of the bootstrap token in its configuration where it is known."""

    talos: Version
    now: datetime
    """With a time zone."""
    token: str = ""
    opens_cilium_alone: bool | None = None
    """Whether the nodes let in what Cilium sends, and no other CNI; None where no stack says it."""
    topology: Topology | None = None
    """That of the stack, where there is one."""

    @classmethod
    def of(cls, topology: Topology, now: datetime, token: str = "") -> "Plan":
        """Return what a stack brings."""
        is_shut = topology.firewall is not None or topology.platform.has_security_groups
        newest = max(map(topology.talos_of, topology.controlplanes))
        return cls(newest, now, token, is_shut and topology.network.cni_ports is None, topology)


@dataclass(frozen=True)
class Machine:
    """One of kubeadm's. ``name`` is empty where only its manifests were handed in."""

    name: str
    address: str
    is_control_plane: bool
    place: Place
    is_silent: bool = False
    """Whether Kubernetes hears nothing of it any more."""

    def __str__(self) -> str:
        """Its name, else its address."""
        return self.name or self.address


@dataclass(frozen=True)
class Workload:
    """Something that makes pods, with what it makes them of."""

    read: Object
    labels: Mapping[str, str]
    pod: Mapping[str, Any]

    @property
    def containers(self) -> Iterator[Mapping[str, Any]]:
        """All of its containers, those that only begin too."""
        for key in ("initContainers", "containers"):
            yield from self.pod.get(key) or ()


class Cluster(Existing):
    """A cluster with what is to come. Raises FindingsError where there is no ClusterConfiguration to go by."""

    def __init__(self, objects: Sequence[Object], plan: Plan) -> None:
        """Sort out what was read."""
        super().__init__(objects)
        self.plan = plan

    def knows(self, kind: str) -> bool:
        """Whether objects of a kind were handed in, or a whole list of them, be it empty (``SecretList``)."""
        return bool(self.all(kind) or self.all(f"{kind}List"))

    def arguments(self, section: str) -> Mapping[str, tuple[Argument, ...]]:
        """Return the arguments of a component that are not what kubeadm gives it by itself."""
        return self.running(section, Transcript({})).arguments

    @cached_property
    def machines(self) -> tuple[Machine, ...]:
        """All of kubeadm's; without Nodes the control planes whose manifests are there."""
        nodes = tuple(
            Machine(name_of(each), address_of(each), is_control_plane(each), place_of(each), _is_silent(each))
            for each in of_kubeadm(self)
        )
        return nodes or tuple(
            Machine("", pod.address.rpartition(":")[0], True, pod.place()) for pod in self.pods if pod.address
        )

    @property
    def heard(self) -> tuple[Machine, ...]:
        """Those that can give evidence; each of the others is one finding of its own."""
        return tuple(each for each in self.machines if not each.is_silent)

    @property
    def control_planes(self) -> tuple[Machine, ...]:
        """Those of them with an API server and an etcd member."""
        return tuple(each for each in self.heard if each.is_control_plane)

    @cached_property
    def workloads(self) -> tuple[Workload, ...]:
        """What makes pods that Talos machines get too: nothing of a kubelet's own, and nothing twice."""
        static = [*(pod.value for pod in self.other_pods)]
        found = []
        for kind, path in _TEMPLATES.items():
            for read in self.all(kind):
                owned = (read.value.get("metadata") or {}).get("ownerReferences")
                if owned or read.value in static or (kind == "Pod" and _is_component(read)):
                    continue
                value: Any = read.value
                for key in path:
                    value = value.get(key) or {}
                labels = (value.get("metadata") or {}).get("labels") or {}
                found.append(Workload(read, labels, value.get("spec") or {}))
        return tuple(found)

    def evidence(self, machine: Machine) -> Object | None:
        """Return what a machine says of itself, by its name."""
        return next((each for each in self.all(EVIDENCE) if _host(each) == _short(machine.name)), None)

    @property
    def evidence_from_elsewhere(self) -> list[Object]:
        """What machines say that are none of kubeadm's: where Talos's will be."""
        own = {_short(each.name) for each in self.machines}
        return [each for each in self.all(EVIDENCE) if _host(each) not in own]


def name_of(read: Object) -> str:
    """Return ``monitoring/node-exporter``; the name alone where there is no namespace."""
    metadata = read.value.get("metadata") or {}
    return "/".join(str(metadata[key]) for key in ("namespace", "name") if metadata.get(key))


def place_of(read: Object, *path: str | int) -> Place:
    """Where an object is: its file, if it is from one, and its kind and name."""
    is_from_the_api = "uid" in (read.value.get("metadata") or {})
    return Place(file="" if is_from_the_api else read.file, path=(f"{read.kind}/{name_of(read)}", *path))


def _is_silent(node: Object) -> bool:
    conditions = (node.value.get("status") or {}).get("conditions") or ()
    return any((each.get("type"), each.get("status")) == ("Ready", "Unknown") for each in conditions)


def _is_component(read: Object) -> bool:
    """Whether it is a static pod of the control plane."""
    return ((read.value.get("metadata") or {}).get("labels") or {}).get("tier") == "control-plane"


def _host(evidence: Object) -> str:
    return _short(str(evidence.value.get("node", "")))


def _short(name: str) -> str:
    return name.partition(".")[0].lower()
