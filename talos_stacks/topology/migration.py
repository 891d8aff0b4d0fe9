"""The order in which Talos nodes replace the machines of a kubeadm cluster."""

from dataclasses import dataclass
from functools import cached_property

from talos_stacks.topology.kubeadm import Kubeadm, KubeadmNode
from talos_stacks.topology.node import Node


@dataclass(frozen=True)
class Migration:
    """A kubeadm migration. ``nodes`` holds every node that will join, in file order."""

    nodes: tuple[Node, ...]
    kubeadm: Kubeadm

    @cached_property
    def order(self) -> tuple[Node, ...]:
        """The nodes in join order.

        Control plane nodes come first, in file order, then workers. The node that replaces the last kubeadm control
        plane node comes last of all: until then kubeadm's control plane keeps working, and rollback is possible.
        """
        old = {node.name for node in self.kubeadm.nodes if node.is_controlplane}
        control_planes = [node for node in self.nodes if node.is_controlplane]
        replacing = [node for node in control_planes if node.replaces in old]
        last = replacing[-1:] if len(replacing) == len(old) else []
        workers = [node for node in self.nodes if not node.is_controlplane]
        return (*(node for node in control_planes if node not in last), *workers, *last)

    @property
    def now(self) -> tuple[Node, ...]:
        """The nodes that have joined or join in this update, up to ``kubeadm.upTo``."""
        names = [node.name for node in self.order]
        return self.order[: names.index(self.kubeadm.up_to) + 1] if self.kubeadm.up_to in names else self.order

    @property
    def later(self) -> tuple[Node, ...]:
        """The nodes that join in a later update."""
        return self.order[len(self.now) :]

    @property
    def awaiting_address(self) -> tuple[Node, ...]:
        """Those of ``later`` whose address still belongs to a kubeadm machine, or does so again after going back."""
        addresses = {old.address for old in self.kubeadm.nodes}
        return tuple(node for node in self.later if node.address in addresses)

    def replaced_by(self, node: Node) -> KubeadmNode | None:
        """Return the kubeadm machine that is removed once ``node`` has joined."""
        return next((old for old in self.kubeadm.nodes if old.name == node.replaces), None)

    @property
    def control_planes(self) -> tuple[KubeadmNode, ...]:
        """The kubeadm control plane nodes, including those already removed."""
        return tuple(node for node in self.kubeadm.nodes if node.is_controlplane)

    @property
    def left(self) -> tuple[KubeadmNode, ...]:
        """The kubeadm machines that remain after this update."""
        replaced = {node.replaces for node in self.now}
        return tuple(node for node in self.kubeadm.nodes if node.name not in replaced)
