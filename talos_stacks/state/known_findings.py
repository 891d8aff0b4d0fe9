"""Tell the findings that a deployed cluster runs with from those that an update would introduce."""

import hashlib
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.clients.talos.manifests import declared
from talos_stacks.core import tokens
from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks import FINAL_CHECKS, SCOPES, STACK_CHECKS, firewall, manifests, secrets
from talos_stacks.machineconfig.checks.new_findings import finding_key
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.schematic import FactoryInstaller
from talos_stacks.machineconfig.talos_access import API_ACCESS
from talos_stacks.machinery.releases.versions import ImageRef, parse_tag
from talos_stacks.machinery.yaml.entries import parse_entries
from talos_stacks.state import StateIndex
from talos_stacks.state.begun_update import KNOWN_FINDINGS
from talos_stacks.state.blank_machines import blank_machines
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.known_secrets import DeployedValues
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.manifests import Manifests
from talos_stacks.topology.talos_access import NAMESPACE


class _DeployedConfig(FinalConfig):
    """A config from the state. No patch is known for its values."""

    def _locate(self, title: str, path: Path, value: str) -> tuple[Path, str, int | None]:
        return path, "", None


@dataclass(frozen=True)
class KnownFindings:
    """The findings that a cluster has, or has had. They block no update, so that a revert passes too."""

    plan: Plan
    state: DeployedState
    resources: StateIndex
    """The state of ``Cluster`` and its children."""

    def has(self, finding: Finding) -> bool:
        """Return whether a finding about at most one node is known.

        A finding that comes from no check of the machine configs is known as soon as any node is deployed.
        """
        if self._is_taken_over(finding):
            return True
        if finding.check in (firewall.SECURITY_GROUPS, firewall.PORT_FORWARDS) and not self.state.nodes:
            return bool(self.resources.machines)  # They are exposed until they get their config.
        if finding.check not in SCOPES or not self.state.nodes:
            return bool(self.state.nodes)
        if finding.check == secrets.IN_PLAINTEXT:
            return self.values.has_secrets_of(finding)
        if finding.check == manifests.READABLE_SECRET:
            return self._has_talos_access and self.values.has_secrets_of(finding)
        written_once = {patch.file for patch in self.plan.bootstrap_manifests}
        if self.state.is_bootstrapped and finding.location.file in written_once:
            return True
        return finding_key(finding) in self.keys

    @cached_property
    def keys(self) -> frozenset[str]:
        """The findings of the deployed configs, and those that earlier updates have recorded."""
        configs = self._configs
        findings = [finding for check in STACK_CHECKS if check.scope for finding in check.findings(configs)]
        for check in FINAL_CHECKS:
            if check.scope:
                findings += (finding for config in configs for finding in check.findings(config))
        recorded = self.resources.outputs(tokens.MACHINE_SECRETS).get(KNOWN_FINDINGS) or ()
        return frozenset((*recorded, *(finding_key(finding) for finding in findings if finding.blocks_if_new)))

    def _is_taken_over(self, finding: Finding) -> bool:
        """An import and a recovery start from a cluster that has run, whose configs the state does not have yet."""
        topology, state = self.plan.topology, self.state
        if topology.migration:
            return False
        running = {node.name for node in topology.nodes if node.is_imported} - state.nodes.keys()
        if state.kubeconfig is None and topology.bootstrap_given:
            return True
        if state.kubeconfig is None and state.is_import(topology):
            running = {node.name for node in topology.nodes} - set(blank_machines(topology, ()))
        if SCOPES.get(finding.check) == "node":
            return running.issuperset(finding.location.nodes)
        return bool(running)

    @cached_property
    def values(self) -> DeployedValues:
        """The values that are deployed."""
        return DeployedValues(self.plan, self.state, self.resources)

    @property
    def _has_talos_access(self) -> bool:
        allowed = (API_ACCESS.values(config).get("allowedKubernetesNamespaces") or () for config in self._configs)
        return any(NAMESPACE in namespaces for namespaces in allowed)

    @cached_property
    def _configs(self) -> list[FinalConfig]:
        """The deployed configs, each with a topology that has what the state knows instead of what is wanted."""
        wanted, applied = self.plan.topology, self.state.nodes
        nodes = tuple(node for node in wanted.nodes if node.name in applied)
        # The firewall's rules are in the configs.
        topology = wanted.model_copy(update={"nodes": nodes, "firewall": None, "manifests": self._manifests})
        return [
            _DeployedConfig(self._with_image(topology, node), node, (), config.text, config.configuration)
            for node in nodes
            if (config := applied[node.name]).text
        ]

    @property
    def _manifests(self) -> Manifests:
        """The stack's manifests without the charts that are not deployed yet."""
        wanted = self.plan.topology.manifests
        control_planes = (node for node in self.state.nodes.values() if node.is_controlplane and wanted.charts)
        names = {name for node in control_planes for name in declared(node.text).manifests}
        names.update(wanted.bootstrap_only)
        charts = {key: chart for key, chart in wanted.charts.items() if any(name.startswith(key) for name in names)}
        return wanted.model_copy(update={"charts": charts})

    def _with_image(self, topology: Topology, node: Node) -> Topology:
        """Return the topology with the Talos version and the extensions that a node runs, as far as they are known."""
        wanted = topology.image_of(node)
        installer = self.state.nodes[node.name].images.installer
        factory_installer = FactoryInstaller.parse(installer)
        version, schematic_id = self.state.releases.get(node.name) or ("", "")
        schematic_id = schematic_id or (factory_installer.schematic_id if factory_installer else "")
        talos = parse_tag(version or ImageRef.parse(installer).tag) or topology.talos_of(node)
        extensions = self._extensions.get(schematic_id, wanted.extensions)
        if (talos, extensions) == (topology.talos_of(node), wanted.extensions):
            return topology
        image = wanted.model_copy(update={"talos": talos, "extensions": extensions})
        return topology.model_copy(update={"images": {**topology.images, node.image: image}})

    @cached_property
    def _extensions(self) -> dict[str, tuple[str, ...]]:
        """The extensions of each registered schematic, by its ID."""
        extensions = {}
        for resource in self.resources.existing(tokens.SCHEMATIC).values():
            text = str(resource.input("schematic") or "")
            path = ("customization", "systemExtensions", "officialExtensions")
            names = (item.text for root in parse_entries(text) for item in root.items_at(*path))
            extensions[hashlib.sha256(text.encode()).hexdigest()] = tuple(names)
        return extensions
