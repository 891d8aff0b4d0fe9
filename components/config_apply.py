"""The config apply, which sends a node its machine config. It is a child of ``BringUp``."""

from dataclasses import dataclass

import pulumi
from pulumiverse_talos import machine

from talos_stacks.state.deployed import DeployedState, sent_config
from talos_stacks.topology import Node, Topology

from .relay.endpoints import RelayEndpoints
from .rollout.apply_mode import choose_apply_mode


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
