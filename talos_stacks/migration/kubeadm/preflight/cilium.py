"""Cilium: agents that start on Talos, and go on as they are on kubeadm's machines."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, Workload, name_of, place_of
from talos_stacks.migration.kubeadm.preflight.report import Problem, stops, warns

AGENT, ENVOY = "cilium", "cilium-envoy"
_KUBEPRISM = "7445"
_CGROUPS = "mount-cgroup"
_FORBIDDEN = ("SYS_MODULE", "SYS_BOOT")
"""Capabilities that no container gets on Talos."""
_VALUES = "upgrade Cilium with the values that --write makes"


def agents(cluster: Cluster, name: str = AGENT) -> Iterator[Workload]:
    """Yield Cilium's DaemonSet of a name, where there is one."""
    for each in cluster.workloads:
        if each.read.kind == "DaemonSet" and name_of(each.read).rpartition("/")[2] == name:
            yield each


def restarts(cluster: Cluster) -> Iterator[Problem]:
    """Find agents that another value of the chart would restart on kubeadm's machines."""
    for each in agents(cluster):
        if _strategy(each.read) != "OnDelete":
            message = "restarts agents on kubeadm's machines with what is meant for Talos (updateStrategy)"
            yield stops(place_of(each.read, "updateStrategy"), message, f"{_VALUES}: OnDelete", name_of(each.read))


def endpoint(cluster: Cluster) -> Iterator[Problem]:
    """Find agents that look for the API where only Talos has it."""
    for each in agents(cluster):
        ports = {_variables(container).get("KUBERNETES_SERVICE_PORT") for container in each.containers}
        if _KUBEPRISM in ports:
            message = f"looks for the API at port {_KUBEPRISM} (KubePrism), which kubeadm's machines have not"
            cure = f"{_VALUES}: the endpoint, which both kinds reach; KubePrism when the last one has moved"
            yield stops(place_of(each.read, "k8sServicePort"), message, cure, name_of(each.read))


def cgroups(cluster: Cluster) -> Iterator[Problem]:
    """Find agents that mount cgroups themselves."""
    for each in agents(cluster):
        if any(container.get("name") == _CGROUPS for container in each.containers):
            message = "mounts cgroups itself, which Talos does not let it"
            cure = f"{_VALUES}: cgroup.autoMount off, /sys/fs/cgroup as it is"
            yield stops(place_of(each.read, "initContainers", _CGROUPS), message, cure, name_of(each.read))


def capabilities(cluster: Cluster) -> Iterator[Problem]:
    """Find agents that ask for what no container gets on Talos."""
    for each in agents(cluster):
        for container in each.containers:
            wanted = ((container.get("securityContext") or {}).get("capabilities") or {}).get("add") or ()
            if refused := [name for name in _FORBIDDEN if name in wanted]:
                place = place_of(each.read, "containers", str(container.get("name")))
                message = f"asks for {' and '.join(refused)}, and does not start on Talos"
                yield stops(place, message, f"{_VALUES}: capabilities without it", name_of(each.read))


def envoy(cluster: Cluster) -> Iterator[Problem]:
    """Find an Envoy of its own that an upgrade would restart, and with it every connection through it."""
    for each in agents(cluster, ENVOY):
        if _strategy(each.read) != "OnDelete":
            message = "restarts on kubeadm's machines too, and cuts the connections that go through it (updateStrategy)"
            yield warns(place_of(each.read, "updateStrategy"), message, f"{_VALUES}: OnDelete", name_of(each.read))


def _strategy(read: Object) -> str:
    return str(((read.value.get("spec") or {}).get("updateStrategy") or {}).get("type", "RollingUpdate"))


def _variables(container: Mapping[str, Any]) -> dict[str, str]:
    return {str(each.get("name")): str(each.get("value", "")) for each in container.get("env") or ()}
