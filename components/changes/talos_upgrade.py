"""What an edit of the stack file makes of the Talos that the machines run: refused, or said, at preview."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from talos_stacks.clients.talos.kubernetes_images import tag
from talos_stacks.compatibility import SUPPORT, refusal
from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig import Plan
from talos_stacks.topology import Node, Topology
from talos_stacks.versions import read_version

from ..state.deployed import Record, Running

_SHOWN = 5
"""How many nodes a line names."""


@dataclass(frozen=True)
class Upgrades:
    """The stack file of now against what the machines of a living cluster run."""

    record: Record
    plan: Plan

    @property
    def refused(self) -> list[Finding]:
        """Steps that Talos does not take."""
        return [*self._steps(), *self._kubernetes()]

    @property
    def warnings(self) -> list[Finding]:
        """Machines of which nothing is known yet: they are upgraded where they run something else."""
        unknown: dict[tuple[Path, str], list[Node]] = defaultdict(list)
        for node in self._nodes():
            if node.name not in self.record.releases:
                unknown[self.plan.topology.place_of_talos(node), self._wanted(node)].append(node)
        does = "`up` asks them, and upgrades those that run something else"
        cure = "see what they run first: `talosctl version`"
        return [
            Finding.at(place, talos, f"is not known to run on {few(found)}: {does}", cure)
            for (place, talos), found in unknown.items()
        ]

    @property
    def notes(self) -> list[str]:
        """What happens to which machines."""
        nodes: dict[str, list[Node]] = defaultdict(list)
        for node, running in self._changing():
            nodes[self._change(node, running)].append(node)
        at_once = self.plan.topology.rollout.workers_at_once
        how = (
            "each installs it, its pods are moved away and it reboots; one control plane at a time, then"
            f" {at_once} worker{'' if at_once == 1 else 's'} at a time"
        )
        return [
            f"Talos {change} on {few(found)}: {how}{without_api(self.plan.topology, [node.name for node in found])}"
            for change, found in nodes.items()
        ]

    def _wanted(self, node: Node) -> str:
        return str(self.plan.topology.talos_of(node))

    def _nodes(self) -> Iterator[Node]:
        topology = self.plan.topology
        return (node for node in topology.nodes if node.name in self.record.nodes and topology.installs(node))

    def _changing(self) -> Iterator[tuple[Node, Running]]:
        for node in self._nodes():
            running = self.record.releases.get(node.name)
            if running and running != Running.wanted(self.plan, node):
                yield node, running

    def _change(self, node: Node, running: Running) -> str:
        if running.version != self._wanted(node):
            return f"{running.version} to {self._wanted(node)}"
        wanted = self.plan.schematics[node.name].id
        return f"{running.version} with other extensions or kernel arguments ({running.schematic[:8]} to {wanted[:8]})"

    def _steps(self) -> Iterator[Finding]:
        nodes: dict[tuple[str, str], list[Node]] = defaultdict(list)
        for node, running in self._changing():
            if refusal(running.version, self._wanted(node)):
                nodes[running.version, self._wanted(node)].append(node)
        for (version, wanted), found in nodes.items():
            why = refusal(version, wanted)
            yield Finding.at(
                self.plan.topology.place_of_talos(found[0]), wanted, f"cannot be given to {few(found)}", why
            )

    def _kubernetes(self) -> Iterator[Finding]:
        """Talos goes first, so the new one has to take the Kubernetes that runs."""
        nodes: dict[tuple[str, str, str], list[Node]] = defaultdict(list)
        for node, running in self._changing():
            support = SUPPORT.get(self.plan.topology.talos_of(node).contract)
            running_tag = tag(self.record.nodes[node.name].images.kubelet)
            version = read_version(running_tag)
            if support is None or version is None or running.version == self._wanted(node):
                continue
            if not support.kubernetes_from <= version.contract <= support.kubernetes_to:
                takes = f"{support.kubernetes_from} to {support.kubernetes_to}"
                nodes[running_tag, self._wanted(node), takes].append(node)
        for (kubernetes, wanted, takes), found in nodes.items():
            message = f"does not take Kubernetes {kubernetes}, which {few(found)} run (it takes {takes})"
            cure = "bring Kubernetes there first, in a run of its own"
            yield Finding.at(self.plan.topology.place_of_talos(found[0]), wanted, message, cure)


def without_api(topology: Topology, rebooted: Collection[str]) -> str:
    """Return what else to say of machines that reboot: one of fewer than three control planes takes the API along."""
    planes = [node.name for node in topology.controlplanes]
    return "; the Kubernetes API is away meanwhile" if len(planes) < 3 and {*planes} & {*rebooted} else ""


def few(nodes: Sequence[Node]) -> str:
    """Return the names of nodes, of many only the first."""
    return few_of([node.name for node in nodes])


def few_of(names: Sequence[str]) -> str:
    """Return names, of many only the first."""
    return listed(names if len(names) <= _SHOWN else [*names[: _SHOWN - 1], f"{len(names) - _SHOWN + 1} more"])


def listed(names: Iterable[str]) -> str:
    """Return names with commas and an "and"."""
    *first, last = names
    return " and ".join(filter(None, (", ".join(first), last)))
