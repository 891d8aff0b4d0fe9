"""What happens to a machine that leaves the cluster, said before it does: in a preview already."""

from collections.abc import Collection

import pulumi

from talos_stacks.clients.talos.quorum import majority
from talos_stacks.topology import Topology


def steps(topology: Topology, *, voters: int | None) -> str:
    """Say what is done, in the order of the work. ``voters`` are the control planes that stay; None for a worker."""
    timeout = topology.rollout.drain.timeout
    undrained = "its pods stay as they are" if voters is None else "Talos evicts its pods (at most 300 s)"
    drained = f"its pods are moved away (at most {timeout} s)" if timeout else undrained
    etcd = "" if voters is None else f" it leaves etcd, where {voters} stay and a majority is {majority(voters)},"
    return f"{drained},{etcd} the machine is reset, its Node is deleted"


def telling_replaced(topology: Topology, known: Collection[str]) -> pulumi.ResourceHookBinding:
    """Return the hook that says of a membership that it is made anew, which only the engine knows.

    ``known`` are the names of those on record. A hook that fails stops nothing.
    """

    async def tell(args: pulumi.ResourceHookArgs) -> None:
        if args.name in known and pulumi.runtime.is_dry_run():
            pulumi.log.info(replaced(topology, args.name))

    options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
    return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("a machine is replaced", tell, options)])


def replaced(topology: Topology, name: str) -> str:
    """Say what comes before a new machine has the name and the address of a node."""
    node = topology.node(name)
    voters = len(topology.controlplanes) - 1 if node.is_controlplane else None
    return f"{name} ({node.address}) leaves, and joins again as a new machine: {steps(topology, voters=voters)}"
