"""The resources of this project's own provider that say what a machine runs, and how it leaves."""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos import address_map as ways
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.topology import KubeadmNode, Node, Topology

from ..nodes.base import ProvisionedNode

PACKAGE = "talos-lifecycle"
"""Never the name of the project: the engine puts the config of that name, secrets too, into the environment."""

ControlPlanes = Sequence[Mapping[str, pulumi.Input[str | bool]]]
"""The name and the address of each, as ``node`` and ``address``; ``kubeadm`` or ``retire`` where it leaves."""


class Machines(pulumi.ProviderResource):
    """Owns the identity that the provider calls machines with, a secret, so that the state has it once."""

    def __init__(
        self,
        name: str,
        credentials: pulumi.Output[Credentials],
        opts: pulumi.ResourceOptions | None = None,
        *,
        opens_kubeadm: bool = False,
        cloud: pulumi.Output[str] | None = None,
    ) -> None:
        """Configure the provider in ``provider/``; the engine starts it, as Pulumi.yaml says.

        ``opens_kubeadm``: the credentials also open the control planes of a kubeadm cluster. ``cloud`` is where
        these may be servers, and who asks there.
        """
        identity = {
            "ca": credentials.apply(lambda known: known.ca.decode()),
            "crt": credentials.apply(lambda known: known.crt.decode()),
            "key": credentials.apply(lambda known: known.key.decode()),
        }
        if opens_kubeadm:
            identity |= {
                "etcdCa": credentials.apply(lambda known: known.access.etcd.crt.decode()),
                "etcdCaKey": credentials.apply(lambda known: known.access.etcd.key.decode()),
                "kubernetesCa": credentials.apply(lambda known: known.access.kubernetes.crt.decode()),
                "kubernetesCaKey": credentials.apply(lambda known: known.access.kubernetes.key.decode()),
            }
        if cloud:
            identity["cloud"] = cloud
        if known := ways.in_use():
            identity["ways"] = pulumi.Output.from_input(json.dumps(known, sort_keys=True))
        super().__init__(PACKAGE, name, {key: pulumi.Output.secret(value) for key, value in identity.items()}, opts)


class Release(pulumi.CustomResource):
    """What Talos a machine runs. A changed version or schematic upgrades it; all else are settings of the way there."""

    def __init__(
        self,
        topology: Topology,
        provisioned: ProvisionedNode,
        schematic: str,
        planes: ControlPlanes,
        opts: pulumi.ResourceOptions,
    ) -> None:
        """Take what is wanted from the topology: the id of a ``schematic``; ``planes`` has one that retires too."""
        node = topology.node(provisioned.name)
        # As the platform says: another address is known when the machine is.
        properties = {**way_of(topology, node, schematic, planes), "address": provisioned.address}
        super().__init__(f"{PACKAGE}:index:Release", node.name, properties, opts)


class Membership(pulumi.CustomResource):
    """What a machine leaves before it goes: deleting it moves its pods away, lets it leave etcd and resets it.

    It comes before release and configuration, which are made again where it is replaced, and after the machine itself,
    which is deleted after it.
    """

    def __init__(
        self, topology: Topology, provisioned: ProvisionedNode, planes: ControlPlanes, opts: pulumi.ResourceOptions
    ) -> None:
        """Take from the topology how it would end; ``planes`` are those that stay."""
        node, reset = topology.node(provisioned.name), topology.rollout.reset
        properties = {
            **task(topology, node, planes),
            "address": provisioned.address,
            "systemLabelsToWipe": list(reset.system_labels_to_wipe),
            "reboot": reset.reboot,
        }
        super().__init__(f"{PACKAGE}:index:Membership", node.name, properties, opts)


class Departure(pulumi.CustomResource):
    """A machine of kubeadm's that has gone: emptied, switched off by its owner, out of etcd, without a Node."""

    def __init__(
        self,
        topology: Topology,
        machine: KubeadmNode,
        successor: Node,
        planes: ControlPlanes,
        opts: pulumi.ResourceOptions,
    ) -> None:
        """Take from the topology how it goes; ``planes`` are the control planes of both kinds that there are then."""
        properties = {
            **task(topology, machine, planes),
            "successor": {"node": successor.name, "address": str(successor.address)},
            "server": machine.server or "",
        }
        super().__init__(f"{PACKAGE}:index:Departure", machine.name, properties, opts)


def control_planes(nodes: Iterable[Node | KubeadmNode]) -> ControlPlanes:
    """Return control planes as the provider takes them."""
    return [{"node": node.name, "address": str(node.address), **_marks(node)} for node in nodes]


def _marks(node: Node | KubeadmNode) -> dict[str, bool]:
    if isinstance(node, KubeadmNode):
        return {"kubeadm": True}
    return {"retire": True} if node.retire else {}


def task(topology: Topology, machine: Node | KubeadmNode, planes: ControlPlanes) -> dict[str, Any]:
    """Return what the provider is told of every machine that goes down or leaves."""
    rollout = topology.rollout
    return {
        "node": machine.name,
        "address": str(machine.address),
        "machineType": "controlplane" if machine.is_controlplane else "worker",
        "controlPlanes": list(planes),
        "timeout": rollout.timeout,
        "drainTimeout": rollout.drain.timeout,
        "goOnUndrained": rollout.drain.on_timeout == "continue",
    }


def way_of(topology: Topology, node: Node, schematic: str, planes: ControlPlanes) -> dict[str, Any]:
    """Return what a node shall run and how it gets there, for the resource and for the gates."""
    return {
        **task(topology, node, planes),
        "version": str(topology.talos_of(node)),
        "schematic": schematic,
        "image": NodeFacts(topology, node).installer,
        "staged": topology.rollout.staged,
        "acceptQuorumLoss": topology.rollout.accept_quorum_loss,
    }
