"""The config apply of each node and the bootstrap of etcd, which are the Talos provider's children of ``BringUp``."""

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


class TalosResources:
    """Registers the resources of one update. ``registry`` has the machine and the config of each node."""

    def __init__(
        self,
        topology: Topology,
        *,
        deployed: DeployedState,
        registry: NodeRegistry,
        endpoints: RelayEndpoints,
        client: machine.ClientConfigurationArgsDict,
    ) -> None:
        self._topology = topology
        self._deployed = deployed
        self._registry = registry
        self._endpoints = endpoints
        self._client = client

    def apply_config(
        self, node: Node, predecessors: list[pulumi.Resource], opts: pulumi.ResourceOptions
    ) -> machine.ConfigurationApply:
        """Register a node's ConfigurationApply. A node with ``hold`` keeps the config that it has.

        ``predecessors`` are the node's Membership and Release. If one is replaced, the machine is blank and needs its
        config again.
        """
        address = self._registry.machines[node.name].address
        config = self._registry.configs[node.name]
        client = self._client
        mode = choose_apply_mode(self._topology.rollout.apply_mode, node.name, self._deployed, config)
        timeout = self._timeout(node, config)
        # The Talos provider fails unless all three are set.
        timeouts = machine.TimeoutArgsDict(create=timeout, update=timeout, delete=timeout)
        inputs = {
            "node": address,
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
            stored = self._deployed.nodes[node.name].resource
            config = pulumi.Output.secret(sent_config(stored.inputs, stored.outputs))
        own_options = pulumi.ResourceOptions(
            replace_with=predecessors,
            delete_before_replace=True,  # `talos_stacks.state.leftovers` explains why
            ignore_changes=ignored,
        )
        return machine.ConfigurationApply(
            node.name,
            node=address,
            endpoint=self._endpoints.for_apply(node, inputs, predecessors),
            client_configuration=client,
            machine_configuration_input=config,
            apply_mode=mode,
            timeouts=timeouts,
            opts=pulumi.ResourceOptions.merge(opts, own_options),
        )

    def _timeout(self, node: Node, config: pulumi.Output[str]) -> pulumi.Output[str]:
        """Keep the old timeout until the config changes. A new timeout alone would apply every config again."""
        timeout = f"{self._topology.rollout.timeout}s"
        applied = self._deployed.nodes.get(node.name)
        if applied is None or not applied.timeout:
            return pulumi.Output.from_input(timeout)
        return pulumi.Output.unsecret(config.apply(lambda text: applied.timeout if text == applied.text else timeout))

    def bootstrap_etcd(self, opts: pulumi.ResourceOptions) -> machine.Bootstrap:
        """Register the bootstrap. Later changes of the topology do not affect it."""
        node = self._topology.bootstrap
        # The relay waits for every control plane, which is in vain if one's machine cannot be created.
        memberships = [self._registry.memberships[peer.name] for peer in self._topology.controlplanes]
        # A corrected config reboots a node without the quorum check, which is only safe until etcd runs.
        corrected = () if self._deployed.is_bootstrapped else self._deployed.nodes
        configured = [peer for peer in self._topology.controlplanes if peer.name == node.name or peer.name in corrected]
        # Only the user can ask for a second bootstrap.
        is_repeated = bool(self._deployed.bootstrap_address) and not self._deployed.is_bootstrapped
        own_options = pulumi.ResourceOptions(
            depends_on=[*(self._registry.applies[peer.name] for peer in configured), *memberships],
            # Never bootstrap again, even if a later topology has a different first control plane.
            ignore_changes=[] if is_repeated else ["node", "endpoint", "clientConfiguration", "timeouts"],
        )
        return machine.Bootstrap(
            "bootstrap",
            node=self._registry.machines[node.name].address,
            endpoint=self._endpoints.for_bootstrap(),
            client_configuration=self._client,
            # The relay must time out first, because its error names what it was waiting for.
            timeouts=machine.BootstrapTimeoutsArgs(create=f"{2 * self._topology.rollout.timeout + 60}s"),
            opts=pulumi.ResourceOptions.merge(opts, own_options),
        )
