"""Tell the findings that a deployed cluster runs with from those that an update would introduce."""

import hashlib
import json
import re
from base64 import b64encode
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import override

from talos_stacks.clients.talos.machine_config import declared
from talos_stacks.core import tokens
from talos_stacks.core.secrets.masking import MIN_LENGTH
from talos_stacks.core.trees import value_at, walk
from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks import (
    FINAL_CHECKS,
    SCOPES,
    STACK_CHECKS,
    conflicts,
    finding_key,
    firewall,
    manifests,
    secrets,
)
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.kubernetes_secrets import listed_objects
from talos_stacks.machineconfig.model import PatchDocument, parse
from talos_stacks.machineconfig.placeholder import has_placeholder, with_markers
from talos_stacks.machineconfig.redaction import find_plaintext_secrets
from talos_stacks.machineconfig.schematic import FactoryInstaller
from talos_stacks.machineconfig.talos_access import API_ACCESS
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.releases.versions import ImageRef, parse_tag
from talos_stacks.machinery.yaml.entries import parse_entries
from talos_stacks.state import StateIndex, reveal
from talos_stacks.state.blank_machines import blank_machines
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.deployed_conflicts import deployed_conflicts
from talos_stacks.state.exposure import with_deployed_addresses, with_deployed_exposure
from talos_stacks.state.public_addresses import stored_public_addresses
from talos_stacks.state.update_records import KNOWN_FINDINGS
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.manifests import Manifests
from talos_stacks.topology.talos_access import NAMESPACE


@dataclass(frozen=True)
class DeployedValues:
    """The lines of all values in the deployed configs and Kubernetes Secrets."""

    plan: Plan
    state: DeployedState
    resources: StateIndex

    def has_secrets_of(self, finding: Finding) -> bool:
        """Return whether each secret in the value that a finding points at is deployed."""
        plan, location = self.plan, finding.location
        if location.is_in_stack_file:
            return self._has_setting(str(value_at(plan.topology.settings, location.path)))
        node = plan.topology.node(location.nodes[0])
        patches = [patch for patch in (*plan.patches[node.name], *plan.withheld) if patch.file == location.file]
        texts = (
            entry.text
            for part in NodePatches(plan.topology, node, patches).parts
            for entry in part.document.entries
            if (entry.path, part.patch.line(entry.line)) == (location.path, location.line)
        )
        return all(self._has(line) for text in texts for line in _secret_lines(text))

    def has_value(self, value: str) -> bool:
        """Return whether the value of a stack secret is deployed, as it is or in base64."""
        spellings = _lines_of(value), [b64encode(value.encode()).decode()]
        return any(all(map(self._has_text, lines)) for lines in spellings)

    def _has_setting(self, text: str) -> bool:
        """A value of the stack file ends up in a config, or as a resource's input, which may be JSON."""
        inputs = (value for entry in self.resources.entries for _, value in walk(reveal(entry.get("inputs"))))
        quoted = json.dumps(text)
        return self.has_value(text) or any(text == item or quoted in item for item in inputs if isinstance(item, str))

    def _has_text(self, text: str) -> bool:
        """A secret can be a part of a line, as in a URL. A short one must then follow a key, unlike any word."""
        before = "" if len(text) >= MIN_LENGTH else r"(?:=|: )[\"']?"
        embedded = re.compile(rf"{before}{re.escape(text)}(?!\w)")
        return text in self._lines or any(embedded.search(line) for line in self._lines if text in line)

    def _has(self, line: str) -> bool:
        if not has_placeholder(line):
            return line in self._lines
        start = with_markers(line).partition("<secret ")[0].rstrip("\"' ")
        return any(deployed.startswith(start) for deployed in self._lines)

    @cached_property
    def _lines(self) -> frozenset[str]:
        texts = [node.text for node in self.state.nodes.values()]
        for kind, key in ((tokens.MANIFEST_SECRETS, "secrets"), (tokens.BOOTSTRAP_MANIFESTS, "manifests")):
            if resource := self.resources.only(kind):
                texts += map(reveal, (resource.input(key) or {}).values())
        values = {value for text in texts for value in _values(text)}
        in_manifests = {value for text in values if "Secret" in text for value in _values(text)}
        return frozenset(line for value in values | in_manifests for line in _lines_of(value))


def _secret_lines(text: str) -> Iterator[str]:
    """Yield the parts of a value that are secret, so that the rest of a file or manifest may change."""
    lines = _lines_of(text)
    data = list(_secret_data(text))
    yield from (line for value in data for line in _lines_of(value))
    if len(lines) == 1 and not data:
        yield from lines
    elif not data:
        yield from filter(_is_secret_line, lines)
    else:  # The state has a Secret as JSON, whose lines are not those of the patch.
        yield from filter(has_placeholder, lines)


def _is_secret_line(line: str) -> bool:
    (document,) = parse(f"content: {json.dumps(line)}")
    return has_placeholder(line) or any(find_plaintext_secrets(document))


def _secret_data(text: str) -> Iterator[str]:
    for item in (item for document in _documents(text) for item in listed_objects(document.root)):
        if (kind := item.get("kind")) and kind.text == "Secret":
            yield from (value.text for key in ("data", "stringData") if (data := item.get(key)) for value in data.keys)


def _values(text: str) -> Iterator[str]:
    return (entry.text for document in _documents(text) for entry in document.entries if entry.text)


def _documents(text: str) -> Sequence[PatchDocument]:
    try:
        return parse(text)
    except ConfigError:  # a file in another format
        return ()


def _lines_of(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip()]


class _DeployedConfig(FinalConfig):
    """A config from the state. No patch is known for its values."""

    @override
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
        if finding.check in (firewall.SECURITY_GROUPS, firewall.PORT_FORWARDS) and self.state.kubeconfig:
            return finding_key(finding) in self.keys  # A node that is imported later does not excuse a new exposure.
        if self._is_taken_over(finding):
            return True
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
                targets = self._at_deployed_addresses if check.id == firewall.SECURITY_GROUPS else configs
                findings += (finding for config in targets for finding in check.findings(config))
        findings += deployed_conflicts(self.plan, self.state)
        findings += filter(self._is_conflict_of_deployed_secret, self.plan.warned)
        recorded = self.resources.outputs(tokens.MACHINE_SECRETS).get(KNOWN_FINDINGS) or ()
        return frozenset((*recorded, *(finding_key(finding) for finding in findings if finding.blocks_if_new)))

    def _is_conflict_of_deployed_secret(self, finding: Finding) -> bool:
        """A Secret is in no machine config, and the state has only the definition that has won."""
        is_secret = finding.check == conflicts.OBJECT_CONFLICT and finding.value.startswith("Secret ")
        return is_secret and self.values.has_secrets_of(finding)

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
        if SCOPES.get(finding.check) == "node" and finding.location.nodes:
            return running.issuperset(finding.location.nodes)
        return bool(running)

    @cached_property
    def values(self) -> DeployedValues:
        return DeployedValues(self.plan, self.state, self.resources)

    @property
    def _has_talos_access(self) -> bool:
        allowed = (API_ACCESS.values(config).get("allowedKubernetesNamespaces") or () for config in self._configs)
        return any(NAMESPACE in namespaces for namespaces in allowed)

    @cached_property
    def _configs(self) -> list[FinalConfig]:
        """The deployed configs, each with a topology that has what the state knows instead of what is wanted."""
        wanted = with_deployed_exposure(self.plan.topology, self.state, self.resources)
        applied = self.state.nodes
        nodes = tuple(node for node in wanted.nodes if node.name in applied)
        # The firewall's rules are in the configs.
        topology = wanted.model_copy(update={"nodes": nodes, "firewall": None, "manifests": self._manifests})
        return [
            _DeployedConfig(self._with_image(topology, node), node, (), config.text, config.configuration)
            for node in nodes
            if (config := applied[node.name]).text
        ]

    @property
    def _at_deployed_addresses(self) -> list[FinalConfig]:
        """The deployed configs with the addresses of their nodes. Other checks need a node that is in the topology."""
        public = stored_public_addresses(self.resources)
        return [replace(it, node=with_deployed_addresses(it.node, self.state, public)) for it in self._configs]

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
