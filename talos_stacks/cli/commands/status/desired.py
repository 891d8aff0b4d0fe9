"""Compare each node with its desired config, from the stack file, and its applied config, from the state."""

from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime

from talos_stacks.cli.configs.rendered_configs import PreparedStack, prepare_with
from talos_stacks.cli.deployed.cluster_context import ClusterContext
from talos_stacks.cli.errors import CliError
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.clients.talos.kubernetes_images import images
from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import Finding
from talos_stacks.health.node_status import NodeReport
from talos_stacks.health.reconfigure import RECONFIGURE
from talos_stacks.health.try_mode import trial_end
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.config_images import ConfigImages
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machineconfig.plan import checked_plan
from talos_stacks.machineconfig.schematic import installed_release, installed_schematic
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.identity import certificate_expiry
from talos_stacks.releases.compatibility import is_kubernetes_step
from talos_stacks.releases.versions import ImageRef, Version, image_version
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

    @classmethod
    def of(cls, context: ClusterContext, unchecked: Plan, errors: tuple[Finding, ...]) -> "DesiredState":
        """Render the machine configs. ``unchecked`` is the unvalidated plan, and ``errors`` its rendering errors."""
        topology = _with_retiring(context.topology, context.state.configurations if context.state else ())
        try:
            return cls(topology, context.state, _render_configs(context, unchecked, errors))
        except CliError as error:
            return cls(topology, context.state, {}, str(error).splitlines()[0])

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
        if not self._is_same(node, report.persistent, applied):
            return DIFFERS
        return APPLIED if self._is_same(node, report.active, applied) else STAGED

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
        topology = self.topology
        desired = (installed_release(topology, node), installed_schematic(topology.image_of(node)))
        if node.hold and not report.version and self.state and (stored := self.state.configurations.get(node.name)):
            installer = ImageRef.parse(ConfigImages.of(stored).installer)  # It may be off for as long as it is held.
            report = replace(report, version=installer.tag, active=stored)
        # A schematic that could not be read is no evidence of a difference.
        running = (report.version, desired[1] if report.schematic is None else report.schematic)
        if report.version and not report.maintenance and not is_installed(desired, running) and topology.installs(node):
            yield f"install {desired[0]}" if running[0] != desired[0] else f"install schematic {desired[1][:8]}"
        if self.state is None or self.error_summary:
            return
        final = self.finals[node.name]
        if (
            report.active
            and report.active != final
            and _has_other_images(report.active, final)
            and not self.blocking_kubernetes(node, report)
        ):
            is_drift = not _has_other_images(self.state.configurations.get(node.name) or report.active, final)
            yield f"change Kubernetes to {topology.versions.kubernetes}" + (", with --refresh" if is_drift else "")
        if node.name not in self.state.configurations:
            yield "apply its first machine config"
        elif report.maintenance:
            yield f"apply its machine config again, with --refresh and {RECONFIGURE}={node.name}"
        elif (applied := self.state.configurations[node.name]) and not self._is_same(node, final, applied):
            yield "update its machine config"

    def blocking_kubernetes(self, node: Node, report: NodeReport) -> Version | None:
        """Return the Kubernetes version on a node if `up` cannot go from there to the desired one."""
        final = self.finals.get(node.name)
        if not final or not report.active or report.active == final:
            return None
        active = images(report.active)
        for component, image in images(final).items():
            running, desired = image_version(active.get(component, image)), image_version(image)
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


def _has_other_images(active: str, final: str) -> bool:
    """Compare the Kubernetes images that both configs set."""
    running = images(active)
    return any(running.get(component, image) != image for component, image in images(final).items())


def _with_retiring(topology: Topology, deployed: Container[str]) -> Topology:
    retiring = [node.model_copy(update={"retire": False}) for node in topology.retiring if node.name in deployed]
    return topology.model_copy(update={"nodes": (*topology.nodes, *retiring)})


def _expiry(crt: str) -> datetime:
    try:
        return certificate_expiry(crt)
    except ValueError:
        raise CliError("a certificate in the state cannot be read") from None
