"""The input of every change rule."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property

from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.topology import Node, Topology

from ..nodes.base import PlatformModule


@dataclass(frozen=True, kw_only=True)
class Observations:
    """The results of ``update.observe``, which queries a node only if the update makes a change that depends on it."""

    configs_with_secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The new config of each control plane, with the real secrets in place of the placeholders."""
    harmless_volumes: Set[tuple[str, str]] = frozenset()
    """The node and the name of each changed user volume that already is as its new config says, or does not work."""
    silent_nodes: Set[str] = frozenset()
    talos_platforms: Mapping[str, str] = frozendict()
    """The platform that each node reports whose installer changes to another platform's."""
    host_paths: Mapping[str, Sequence[str]] | None = field(default_factory=dict)
    """The pods that mount each path of their node, or None if Kubernetes did not respond."""
    kept: Mapping[str, Sequence[str]] = frozendict()
    """The nodes whose config in the plan keeps an old behavior of Talos, by the id of the change."""
    not_kept: Mapping[str, Set[str]] = frozendict()
    """The nodes that such a change affects, and for which no patch is known to be right."""
    repairs: Set[tuple[str, str]] = frozenset()
    """The node and the name of each setting that a migration changes back to what the kubeadm cluster uses."""


@dataclass(frozen=True)
class StackChange:
    """The deployed state of a cluster, and the plan that the stack file now asks for."""

    state: DeployedState
    plan: Plan
    platform: PlatformModule
    secrets_source: SecretsSource | None = None
    """The file or folder that ``secrets.importFrom`` names."""
    offline_hosts: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    """The host of each node that is held only because that host is offline."""
    rebuild_obstacles: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    """Why such a node cannot be rebuilt on another host, and what helps instead."""
    observed: Observations = field(default_factory=Observations, kw_only=True)

    @property
    def topology(self) -> Topology:
        return self.plan.topology

    @cached_property
    def existing_nodes(self) -> list[tuple[AppliedConfig, Node]]:
        """The nodes that are in both the state and the topology, each with its applied config."""
        return [(self.state.nodes[node.name], node) for node in self.topology.nodes if node.name in self.state.nodes]

    @cached_property
    def control_planes(self) -> list[tuple[AppliedConfig, Node]]:
        """The control planes that stay, each with its applied config, for rules about the settings of the cluster.

        If all of them are new, each is paired with the config of one that retires.
        """
        staying = [(old, node) for old, node in self.existing_nodes if old.is_controlplane and node.is_controlplane]
        retiring = (self.state.nodes.get(node.name) for node in self.topology.retiring)
        predecessor = next((old for old in retiring if old and old.is_controlplane), None)
        if staying or predecessor is None:
            return staying
        return [(predecessor, node) for node in self.topology.controlplanes]

    @cached_property
    def pending(self) -> PendingChanges:
        return PendingChanges(self.topology, self.state, self.render_text, self.platform.assigns_addresses)

    def is_repair(self, node: Node, setting: str) -> bool:
        """Return whether a node that has joined a kubeadm cluster with a wrong setting now gets the cluster's."""
        return (node.name, setting) in self.observed.repairs

    def render(self, node: Node) -> FinalConfig | None:
        """Return the node's new config, with placeholders for secrets, or None if it cannot be rendered."""
        return self.plan.final_config(node)

    def render_text(self, node: Node) -> str:
        """Return the text of the node's new config, or an empty string if it cannot be rendered."""
        config = self.render(node)
        return config.text if config else ""
