"""Describe how a node is removed from the cluster, for previews."""

from collections.abc import Collection

import pulumi

from talos_stacks.lifecycle.health.quorum import majority
from talos_stacks.platforms.bare_metal.servers import describe_boot
from talos_stacks.topology import Topology

_IF_DEAD = "a dead machine is removed through the other nodes, without a drain or a reset"


def describe_removal_steps(topology: Topology, *, voters: int | None) -> str:
    """Describe the steps in order. ``voters`` is the number of remaining control planes, or None for a worker."""
    timeout = topology.rollout.drain.timeout
    without_drain = "its pods are not evicted" if voters is None else "Talos evicts its pods (up to 300 s)"
    drain = f"it is drained (up to {timeout} s)" if timeout else without_drain
    etcd = (
        ""
        if voters is None
        else f" it leaves etcd (control planes left in the stack: {voters}, quorum: {majority(voters)}),"
    )
    return f"{drain},{etcd} the machine is reset, its Node is deleted"


def describe_replacement(topology: Topology, name: str) -> str:
    """Describe what happens before a new machine takes over a node's name and address."""
    node = topology.node(name)
    kubeadm_members = [old for old in topology.migration.left if old.is_controlplane] if topology.migration else []
    others = len(topology.controlplanes) - 1 + len(kubeadm_members)
    if node.is_controlplane and not others:
        return (
            f"{name} ({node.address}) is to be erased and replaced, but it is the only control plane; if it is still"
            " the last etcd member, the update fails before erasing it, so add a second control plane first"
        )
    steps = describe_removal_steps(topology, voters=others if node.is_controlplane else None)
    steps = "; then ".join(filter(None, (steps, describe_boot(node))))
    return f"{name} ({node.address}) is removed, and rejoins as a new machine: {steps}; {_IF_DEAD}"


def replacement_hooks(topology: Topology, existing: Collection[str]) -> pulumi.ResourceHookBinding:
    """Return the hook that reports a replaced Membership in a preview. Only Pulumi knows of the replacement.

    ``existing`` names the Memberships in the state. An error in the hook is ignored.
    """

    async def report(args: pulumi.ResourceHookArgs) -> None:
        if args.name in existing and pulumi.runtime.is_dry_run():
            pulumi.log.info(describe_replacement(topology, args.name))

    options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
    return pulumi.ResourceHookBinding(
        before_create=[pulumi.ResourceHook("report machine replacement", report, options)]
    )
