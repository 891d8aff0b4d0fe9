"""What an edit of the stack file makes of the Kubernetes that the machines run: refused, or said, at preview."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from talos_stacks.clients.talos.kubernetes_images import CONTROL_PLANE, arguments, tag
from talos_stacks.findings import Finding
from talos_stacks.kubernetes_removals import removed_in
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.topology import Node
from talos_stacks.versions import read_version

from ..state.deployed import Record, kubernetes_images
from .talos_upgrade import few, few_of, listed

_PLACE = ("versions", "kubernetes")


@dataclass(frozen=True)
class KubernetesUpgrade:
    """The stack file of now against the images of Kubernetes on record of a living cluster."""

    record: Record
    plan: Plan

    @property
    def refused(self) -> list[Finding]:
        """Steps that Kubernetes does not take."""
        return [*self._steps(), *self._removed()]

    @property
    def notes(self) -> list[str]:
        """What happens to which machines, in order. Other images than those of the version are not spoken of."""
        nodes = self._other()
        if not nodes:
            return []
        changing = {node.name for found in nodes.values() for node in found}
        planes = [node.name for node in self.plan.topology.controlplanes if node.name in changing]
        before = listed(sorted(nodes))
        parts = listed([component.name for component in CONTROL_PLANE])
        told = f"{len(changing)} kubelet{'' if len(changing) == 1 else 's'}, one at a time; nothing reboots"
        if planes:  # not so where somebody has changed workers alone
            one = "one component after the other and one control plane at a time"
            told = f"{parts} on {few_of(planes)}, {one}; then {told}"
        return [f"Kubernetes {before} to {self._wanted}: {told}"]

    @property
    def _wanted(self) -> str:
        return str(self.plan.topology.versions.kubernetes)

    def _other(self) -> Mapping[str, list[Node]]:
        """The nodes by each version of a component of theirs that is another one than the stack file's."""
        found: dict[str, list[Node]] = defaultdict(list)
        for node in self.plan.topology.nodes:
            for version in dict.fromkeys(map(tag, self.record.runs(node.name).values())):
                if read_version(version) and version != self._wanted:
                    found[version].append(node)
        return found

    def _steps(self) -> Iterator[Finding]:
        """It goes up one minor version at a time, and never down one."""
        wanted = self.plan.topology.versions.kubernetes
        for version, nodes in self._other().items():
            running = read_version(version)
            if running is None or running.contract == wanted.contract:
                continue
            if running.major == wanted.major and wanted.minor == running.minor + 1:
                continue
            stay = [node for node in nodes if self._given(node)]
            if not stay:
                continue
            down = wanted < running
            yield Finding.at(
                _PLACE,
                self._wanted,
                f"is {'a minor version or more below' if down else 'more than one minor version above'} {version},"
                f" which {few(stay)} run",
                f"stay at {running.contract} or newer; what etcd holds cannot be taken back"
                if down
                else "go up one minor version, run `up`, then the next",
            )

    def _given(self, node: Node) -> bool:
        """Whether the version comes to a node: a patch may give it other images."""
        final = made(self.plan.topology, node, self.plan.patches[node.name])
        tags = map(tag, kubernetes_images(final.text).values()) if isinstance(final, Final) else ()
        return self._wanted in tags

    def _removed(self) -> Iterator[Finding]:
        """What runs has its arguments until the new configuration comes, which is after the new version."""
        wanted = self.plan.topology.versions.kubernetes
        nodes: dict[tuple[str, str, str], list[Node]] = defaultdict(list)
        for node in self.plan.topology.nodes:
            running = [
                version for version in map(read_version, map(tag, self.record.runs(node.name).values())) if version
            ]
            if all(version.contract == wanted.contract for version in running):
                continue
            for argument in arguments(self.record.nodes[node.name].text):
                if gone := removed_in(argument.component, argument.kind, argument.name, wanted.contract):
                    what = f"the {argument.kind} {argument.name} of {argument.component}"
                    nodes[what, argument.place, str(gone)].append(node)
        for (what, place, since), found in nodes.items():
            message = f"does not start with {what}, which is gone since {since}, and {few(found)} have it ({place})"
            yield Finding.at(_PLACE, self._wanted, message, "take it out and run `up` with the version of before first")
