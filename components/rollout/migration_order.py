"""The order of a kubeadm migration: each Talos node joins, and the kubeadm node that it replaces is removed."""

import asyncio
from collections.abc import Iterator, Sequence

import pulumi

from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.topology import KubeadmNode, Migration, Node, Topology

from ..resources.node import KubeadmRemoval
from .dependencies import Dependencies


class MigrationOrder:
    """Registers the removals of kubeadm nodes and chains all nodes. It replaces ``NodeOrder`` during a migration.

    A control plane waits for every node before it. A worker waits for the control planes before it, and for all earlier
    workers that may not be down together with it. Nodes that joined in an earlier update keep their place.

    Only joins overlap. A removal waits for all earlier steps, so that a successor that cannot run pods costs at most
    one machine.
    """

    removals: list[pulumi.Resource]

    def __init__(self, topology: Topology, migration: Migration) -> None:
        self._topology, self._migration = topology, migration
        self._etcd_members: list[Node | KubeadmNode] = list(migration.control_planes)
        self._control_plane_steps: list[pulumi.Resource] = []  # the last step of each node so far
        self._worker_steps: dict[str, pulumi.Resource] = {}
        self.removals = []
        self._dependencies: dict[str, list[pulumi.Resource]] = {}
        self._address_freed: dict[str, asyncio.Future[pulumi.Resource]] = {}

    def machine_dependencies(self, node: Node) -> Sequence[pulumi.Input[pulumi.Resource]]:
        """Return what the node's machine depends on: the removal of a kubeadm node with the same address.

        The result is a future, because machines are declared before `nodes_in_order` registers the removals.
        """
        old = self._migration.replaced_by(node)
        if old is None or old.address != node.address:
            return ()
        self._address_freed[node.name] = asyncio.get_running_loop().create_future()
        return (self._address_freed[node.name],)

    def nodes_in_order(self, removal_options: pulumi.ResourceOptions, *after: pulumi.Resource) -> Iterator[Node]:
        """Yield the nodes in order. The caller must register each one and call `add_apply` before taking the next."""
        self._removal_options = removal_options
        order = RolloutOrder.of(self._topology)
        for node in self._migration.now:
            group = order.group_of(node.name)
            together = [name for name in reversed(self._worker_steps) if name in group.roles][: group.limit - 1]
            workers = [step for name, step in self._worker_steps.items() if name not in together]
            dependencies = self._dependencies[node.name] = [*after, *self._control_plane_steps, *workers]
            old = self._migration.replaced_by(node)
            if old and old.address == node.address:
                dependencies.append(self._register_removal(old, node, dependencies))
                self._address_freed[node.name].set_result(dependencies[-1])
            yield node

    def add_apply(self, node: Node, apply: pulumi.Resource) -> None:
        """Record the node's ConfigurationApply, and register the removal of the kubeadm node that follows it."""
        last_step, old = apply, self._migration.replaced_by(node)
        if node.is_controlplane:
            self._etcd_members.append(node)
        if old and old.address != node.address:
            last_step = self._register_removal(old, node, [apply])
        if node.is_controlplane:
            self._control_plane_steps.append(last_step)
        else:
            self._worker_steps[node.name] = last_step

    def membership_dependencies(self, _node: Node, *static: pulumi.Resource) -> Dependencies:
        return list(static)

    def release_dependencies(self, node: Node, *static: pulumi.Resource) -> Dependencies:
        """Return the dependencies of the node's Release, which are also those of its ConfigurationApply."""
        return [*static, *self._dependencies[node.name]]

    apply_dependencies = release_dependencies

    def _register_removal(self, old: KubeadmNode, successor: Node, after: list[pulumi.Resource]) -> KubeadmRemoval:
        if old in self._etcd_members:
            self._etcd_members.remove(old)
        dependencies = list(dict.fromkeys((*after, *self._worker_steps.values())))
        options = pulumi.ResourceOptions.merge(self._removal_options, pulumi.ResourceOptions(depends_on=dependencies))
        removal = KubeadmRemoval(self._topology, old, successor, self._etcd_members, options)
        self.removals.append(removal)
        return removal
