"""The config apply of each node and the bootstrap of etcd, which are the Talos provider's children of ``BringUp``."""

from dataclasses import dataclass

import pulumi
from pulumiverse_talos import machine

from talos_stacks.state.deployed import DeployedState, sent_config
from talos_stacks.topology import Node, Topology

from .relay.endpoints import RelayEndpoints
from .rollout.context import NodeRegistry

_AUTO = "auto"
_PROVIDER_MODES = {"auto": _AUTO, "reboot": _AUTO, "no_reboot": "no_reboot", "staged": "staged"}
"""The Talos provider's mode for each `rollout.applyMode`. The rollout does the reboot, because it drains first."""


def choose_apply_mode(
    setting: str, name: str, state: DeployedState, configuration: pulumi.Output[str]
) -> pulumi.Input[str]:
    """Return the mode of a node's ConfigurationApply for the `rollout.applyMode` in `setting`.

    A node that was configured with `auto` keeps that mode until its configuration changes. A different mode alone would
    apply the configuration again.
    """
    mode = _PROVIDER_MODES[setting]
    if mode == _AUTO or name not in state.joined:
        return _AUTO
    applied = state.nodes[name]
    if applied.mode != _AUTO:
        return mode
    return pulumi.Output.unsecret(configuration.apply(lambda text: _AUTO if text == applied.text else mode))


@dataclass(frozen=True)
class ConfigApplyArgs:
    """The arguments of ``apply_config``."""

    topology: Topology
    node: Node
    address: pulumi.Input[str]
    config: pulumi.Output[str]
    client_configuration: machine.ClientConfigurationArgsDict
    deployed: DeployedState
    endpoints: RelayEndpoints
    predecessors: list[pulumi.Resource]
    """The node's Membership and Release. If one is replaced, the machine is blank and needs its config again."""


def apply_config(args: ConfigApplyArgs, opts: pulumi.ResourceOptions) -> machine.ConfigurationApply:
    """Register a node's ConfigurationApply. A node with ``hold`` keeps the config that it has."""
    node = args.node
    config = args.config
    client = args.client_configuration
    mode = choose_apply_mode(args.topology.rollout.apply_mode, node.name, args.deployed, config)
    timeout = _timeout(args)
    # The Talos provider fails unless all three are set.
    timeouts = machine.TimeoutArgsDict(create=timeout, update=timeout, delete=timeout)
    inputs = {
        "node": args.address,
        "clientConfiguration": {
            "caCertificate": client["ca_certificate"],
            "clientCertificate": client["client_certificate"],
            "clientKey": client["client_key"],
        },
        "machineConfigurationInput": config,
        "applyMode": mode,
        "timeouts": timeouts,
    }
    ignored = None
    if node.hold:
        # The provider would take an ignored config from its normalized copy, and so find a change.
        ignored = [name for name in inputs if name != "machineConfigurationInput"]
        stored = args.deployed.nodes[node.name].resource
        config = pulumi.Output.secret(sent_config(stored.inputs, stored.outputs))
    own_options = pulumi.ResourceOptions(
        replace_with=args.predecessors,
        delete_before_replace=True,  # `talos_stacks.state.leftovers` explains why
        ignore_changes=ignored,
    )
    return machine.ConfigurationApply(
        node.name,
        node=args.address,
        endpoint=args.endpoints.for_apply(node, inputs, args.predecessors),
        client_configuration=client,
        machine_configuration_input=config,
        apply_mode=mode,
        timeouts=timeouts,
        opts=pulumi.ResourceOptions.merge(opts, own_options),
    )


def _timeout(args: ConfigApplyArgs) -> pulumi.Output[str]:
    """Keep the old timeout until the config changes. A new timeout alone would apply every config again."""
    timeout = f"{args.topology.rollout.timeout}s"
    applied = args.deployed.nodes.get(args.node.name)
    if applied is None or not applied.timeout:
        return pulumi.Output.from_input(timeout)
    return pulumi.Output.unsecret(args.config.apply(lambda text: applied.timeout if text == applied.text else timeout))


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
