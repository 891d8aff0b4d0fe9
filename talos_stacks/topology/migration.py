"""How the nodes of a stack take the places of a kubeadm cluster's machines, one after the other."""

from dataclasses import dataclass
from functools import cached_property

from talos_stacks.topology.kubeadm import Kubeadm, KubeadmNode
from talos_stacks.topology.node import Node


@dataclass(frozen=True)
class Move:
    """``nodes`` are all that ever join, in the order of the file."""

    nodes: tuple[Node, ...]
    kubeadm: Kubeadm

    @cached_property
    def order(self) -> tuple[Node, ...]:
        """The nodes in the order in which they join.

        Control planes come first, as they are written, then workers; but the node that replaces the last of kubeadm's
        control planes is the last of all: until then kubeadm's side works as it did, and there is a way back.
        """
        old = {node.name for node in self.kubeadm.nodes if node.is_controlplane}
        planes = [node for node in self.nodes if node.is_controlplane]
        replacing = [node for node in planes if node.replaces in old]
        last = replacing[-1:] if len(replacing) == len(old) else []
        workers = [node for node in self.nodes if not node.is_controlplane]
        return (*(node for node in planes if node not in last), *workers, *last)

    @property
    def now(self) -> tuple[Node, ...]:
        """Those that join now, or have joined: up to `kubeadm.upTo`."""
        names = [node.name for node in self.order]
        return self.order[: names.index(self.kubeadm.up_to) + 1] if self.kubeadm.up_to in names else self.order

    @property
    def later(self) -> tuple[Node, ...]:
        """Those that join in another run."""
        return self.order[len(self.now) :]

    def replaced_by(self, node: Node) -> KubeadmNode | None:
        """The machine that leaves when a node has joined."""
        return next((old for old in self.kubeadm.nodes if old.name == node.replaces), None)

    @property
    def control_planes(self) -> tuple[KubeadmNode, ...]:
        """Those of kubeadm's, also those that are gone."""
        return tuple(node for node in self.kubeadm.nodes if node.is_controlplane)

    @property
    def left(self) -> tuple[KubeadmNode, ...]:
        """The machines that are kubeadm's after all that join now."""
        replaced = {node.replaces for node in self.now}
        return tuple(node for node in self.kubeadm.nodes if node.name not in replaced)
