"""Compare each node with its desired config, from the stack file, and its applied config, from the state."""

from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property

from talos_stacks.cli.configs.rendered_configs import PreparedStack, prepare_with
from talos_stacks.cli.deployed.cluster_context import ClusterContext
from talos_stacks.cli.errors import CliError
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.clients.talos.kubernetes_images import images
from talos_stacks.deployed.pending import PendingChanges
from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import Finding
from talos_stacks.health.node_status import NodeReport
from talos_stacks.health.reconfigure import RECONFIGURE
from talos_stacks.health.try_mode import trial_end
from talos_stacks.lifecycle.rollout.difference import ImageChange, InstalledTalos, TalosUpgrade
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machineconfig.plan import checked_plan
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.identity import certificate_expiry
from talos_stacks.pulumi_state import StateIndex
from talos_stacks.releases.compatibility import is_kubernetes_step
from talos_stacks.releases.versions import Version, image_version
from talos_stacks.topology import Node, Topology

APPLIED, STAGED, TRIED, DIFFERS = "applied", "staged", "tried", "differs"


@dataclass(frozen=True)
class DesiredState:
    """The desired and last applied state of a cluster."""

    topology: Topology
    """The topology, including retiring nodes that are still in the state."""
    state: DeployedState | None = field(repr=False)
    """None if the credentials come from a talosconfig. The applied configs are then unknown."""
    finals: Mapping[str, str] = field(repr=False)
    """The rendered machine configs, by node. Empty if the files have errors, which does not prevent a status."""
    error_summary: str = ""
    resources: StateIndex | None = field(default=None, repr=False)
    """The decrypted Pulumi state, or None if the credentials come from a talosconfig."""

    @classmethod
    def of(cls, context: ClusterContext, unchecked: Plan, errors: tuple[Finding, ...]) -> "DesiredState":
        """Render the machine configs. ``unchecked`` is the unvalidated plan, and ``errors`` its rendering errors."""
        topology = _with_retiring(context.topology, context.state.configurations if context.state else ())
        try:
            return cls(topology, context.state, _render_configs(context, unchecked, errors))
        except CliError as error:
            return cls(topology, context.state, {}, str(error).splitlines()[0])

    @cached_property
    def pending(self) -> PendingChanges:
        """What differs between the state and the files."""
        return PendingChanges(self.topology, self.state or DeployedState(), lambda node: self.finals.get(node.name, ""))

    @property
    def secrets(self) -> Mapping[str, str]:
        """The decrypted secrets in the stack's config."""
        return self.state.config if self.state else {}

    def config_state(self, node: Node, report: NodeReport) -> str | None:
        """Return how a node's config compares with the last applied one, or None if that is unknown."""
        applied = self.state.configurations.get(node.name) if self.state else None
        if not applied or report.active is None or report.persistent is None:
            return None
        if self.state and self.state.rotating:  # the applied configs are only updated at the end of a rotation
            return None
        if trial_end(report.active):
            return TRIED
        if node.name in self.pending.state.ahead.configs and self._is_same(node, report.active, applied):
            return APPLIED if self._is_same(node, report.persistent, applied) else STAGED
        if not self._is_same(node, report.persistent, applied):
            return DIFFERS
        return APPLIED if self._is_same(node, report.active, applied) else STAGED

    @property
    def requested_rotations(self) -> list[str]:
        """The rotations that the stack file asks for, and that no update has begun."""
        return [kind for kind in self.pending.rotations if kind not in self.pending.state.rotating]

    @property
    def retiring_nodes(self) -> list[str]:
        """The nodes in the state that are retiring."""
        retiring = {node.name for node in self.topology.retiring}
        return [name for name in self._deployed if name in retiring]

    @property
    def leftover_machines(self) -> list[str]:
        """The nodes that have a VM in the state, but are neither in the cluster nor meant to join it."""
        named = {node.name for node in self.topology.nodes}
        machines = self.state.machines if self.state else ()
        return [name for name in machines if name not in named and name not in self._deployed]

    @property
    def failed_machines(self) -> dict[str, str]:
        """The provider's error for each node whose VM exists although its creation failed."""
        machines = self.state.creation_errors if self.state else {}
        return {node.name: error for node in self.topology.nodes if (error := machines.get(node.name))}

    @property
    def unlisted_nodes(self) -> list[str]:
        """The nodes in the state that are not in the stack file."""
        named = {node.name for node in self.topology.nodes}
        return [name for name in self._deployed if name not in named]

    def pending_changes(self, node: Node, report: NodeReport) -> Iterator[str]:
        """Yield what `up` would do to a node that stays, as far as that is known without running Pulumi."""
        state = self.pending.state
        if node.name in state.ahead.addresses:
            yield f"finish its move from {state.addresses[node.name]}"
        if upgrade := self._talos_upgrade(node, report):
            if upgrade.old.version == upgrade.new.version:
                yield f"install schematic {upgrade.new.schematic[:8]}"
            else:
                yield f"install {upgrade.new.version}"
        if self.state is None or self.error_summary:
            return
        final = self.finals[node.name]
        if self._changes_kubernetes(node, report):
            is_drift = node.name in self.state.nodes and not self.pending.kubernetes_changes(node)
            yield f"change Kubernetes to {self.topology.versions.kubernetes}" + (", with --refresh" if is_drift else "")
        if node.name not in self.state.configurations:
            yield "apply its first machine config"
        elif report.maintenance:
            yield f"apply its machine config again, with --refresh and {RECONFIGURE}={node.name}"
        elif (applied := self.state.configurations[node.name]) and not self._is_same(node, final, applied):
            yield "update its machine config"
        elif node.name in state.ahead.configs:
            yield "apply its machine config again, because the last update did not finish"

    def blocking_kubernetes(self, node: Node, report: NodeReport) -> Version | None:
        """Return the Kubernetes version on a node if `up` cannot go from there to the desired one."""
        for change in self._running_image_changes(node, report):
            running = image_version(change.old)
            desired = image_version(change.new)
            if running and desired and not is_kubernetes_step(running, desired):
                return running
        return None

    def certificate_expiries(self) -> dict[str, datetime]:
        """Return the expiry of the certificates that do not renew themselves: the CAs and the stored credentials."""
        if self.state is None:
            return {}
        bundle = self.state.bundle
        pairs = {"talosCA": bundle.os, "kubernetesCA": bundle.k8s, "aggregatorCA": bundle.k8s_aggregator}
        expiries = {name: _expiry(pair.crt) for name, pair in {**pairs, "etcdCA": bundle.etcd}.items()}
        expiries["talosClient"] = _expiry(self.state.client_certificate.decode())
        if self.state.admin_kubeconfig:
            with suppress(CredentialsError):  # a kubeconfig from another source may have no client certificate
                expiries["kubeconfig"] = _expiry(Identity.of(self.state.admin_kubeconfig).crt.decode())
        return expiries

    @property
    def _deployed(self) -> Iterable[str]:
        return self.state.configurations if self.state else ()

    def _talos_upgrade(self, node: Node, report: NodeReport) -> TalosUpgrade | None:
        if _is_held_and_silent(node, report):
            return self.pending.talos_upgrade(node)
        desired = self.pending.desired_talos(node)
        if desired is None or not report.version or report.maintenance:
            return None
        # A schematic that could not be read is no evidence of a difference.
        schematic = desired.schematic if report.schematic is None else report.schematic
        return self.pending.talos_upgrade(node, InstalledTalos(report.version, schematic))

    def _changes_kubernetes(self, node: Node, report: NodeReport) -> bool:
        if _is_held_and_silent(node, report):
            return bool(self.pending.kubernetes_changes(node))
        return bool(self._running_image_changes(node, report)) and not self.blocking_kubernetes(node, report)

    def _running_image_changes(self, node: Node, report: NodeReport) -> list[ImageChange]:
        final = self.finals.get(node.name)
        if not final or not report.active or report.active == final:
            return []
        return self.pending.kubernetes_changes(node, images(report.active))

    def _is_same(self, node: Node, one: str, other: str) -> bool:
        if one == other:
            return True
        left, right = normalize_configs([one, other], str(self.topology.talos_of(node)))
        return left == right


def _render_configs(context: ClusterContext, unchecked: Plan, errors: tuple[Finding, ...]) -> dict[str, str]:
    """Return each node's machine config. Raises CliError if the files have errors.

    Validation takes longer than everything else, so it is skipped if every config equals the one last applied.
    """
    stack, known = context.stack, context.state
    if known and not errors:
        with suppress(CliError, ConfigError):
            finals = PreparedStack(stack, unchecked, known.bundle).with_secrets(known).finals()
            if finals == known.configurations:
                return finals
    return prepare_with(lambda: checked_plan(unchecked, errors, stack.patches), stack, known).finals()


def _is_held_and_silent(node: Node, report: NodeReport) -> bool:
    """A node may be off for as long as it is held. The state then says what it runs."""
    return node.hold and not report.version


def _with_retiring(topology: Topology, deployed: Container[str]) -> Topology:
    retiring = [node.model_copy(update={"retire": False}) for node in topology.retiring if node.name in deployed]
    return topology.model_copy(update={"nodes": (*topology.nodes, *retiring)})


def _expiry(crt: str) -> datetime:
    try:
        return certificate_expiry(crt)
    except ValueError:
        raise CliError("a certificate in the state cannot be read") from None
