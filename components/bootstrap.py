"""The bootstrap, which starts etcd on one control plane node, once. It is a child of ``BringUp``."""

from dataclasses import dataclass

import pulumi
from pulumiverse_talos import machine

from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology

from .relay.endpoints import RelayEndpoints
from .rollout.registry import NodeRegistry


@dataclass(frozen=True)
class BootstrapArgs:
    """The arguments of ``bootstrap_etcd``."""

    topology: Topology
    resources: NodeRegistry
    """The machine, the Membership and the config apply of each node."""
    client_configuration: machine.ClientConfigurationArgsDict
    endpoints: RelayEndpoints
    deployed: DeployedState


def bootstrap_etcd(args: BootstrapArgs, opts: pulumi.ResourceOptions) -> machine.Bootstrap:
    """Register the bootstrap. Later changes of the topology do not affect it."""
    node = args.topology.bootstrap
    # The relay waits for every control plane, which is in vain if one's machine cannot be created.
    memberships = [args.resources.memberships[peer.name] for peer in args.topology.controlplanes]
    # A corrected config reboots a node without the quorum check, which is only safe until etcd runs.
    corrected = () if args.deployed.is_bootstrapped else args.deployed.nodes
    configured = [peer for peer in args.topology.controlplanes if peer.name == node.name or peer.name in corrected]
    is_repeated = bool(args.deployed.bootstrap_address) and not args.deployed.is_bootstrapped  # at the user's request
    own_options = pulumi.ResourceOptions(
        depends_on=[*(args.resources.applies[peer.name] for peer in configured), *memberships],
        # Never bootstrap again, even if a later topology has a different first control plane.
        ignore_changes=[] if is_repeated else ["node", "endpoint", "clientConfiguration", "timeouts"],
    )
    return machine.Bootstrap(
        "bootstrap",
        node=args.resources.machines[node.name].address,
        endpoint=args.endpoints.for_bootstrap(),
        client_configuration=args.client_configuration,
        # The relay must time out first, because its error names what it was waiting for.
        timeouts=machine.BootstrapTimeoutsArgs(create=f"{2 * args.topology.rollout.timeout + 60}s"),
        opts=pulumi.ResourceOptions.merge(opts, own_options),
    )
