"""Rules for a change of the Talos version, the schematic or the contract, and for what a new minor version changes."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from talos_stacks.clients.talos.machine_config import tag
from talos_stacks.findings import Finding, Path, format_path, join_names, merge_by_node
from talos_stacks.lifecycle.rollout.changes import TalosUpgrade
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.updates.pending import ContractChange
from talos_stacks.machineconfig.built_in import is_built_in_path
from talos_stacks.machineconfig.checks.boot_image import check_firmware
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.cilium_version import describe_upgrade
from talos_stacks.machineconfig.contracts.meaning import has_older_format
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.layers import layer_folders
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, values_by_title
from talos_stacks.machineconfig.placeholder import finding_with_markers
from talos_stacks.machineconfig.schematic import FactoryInstaller
from talos_stacks.machineconfig.user_files import find_missing_files
from talos_stacks.machineconfig.version_changes.table import INSECURE_MOUNT, VERSION_CHANGES, VersionChange
from talos_stacks.machinery import ConfigError, parse_configuration, validate
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.releases.compatibility import (
    KUBERNETES_RANGES,
    NEXT_KUBERNETES,
    NEXT_TALOS,
    upgrade_path_error,
)
from talos_stacks.machinery.releases.versions import Contract, Version, image_version, parse_tag
from talos_stacks.state.deployed import AppliedConfig, InstalledTalos
from talos_stacks.state.kept_settings import is_upgraded_to, waivable_finding
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.contract_raise import proven_since
from talos_stacks.topology.platforms import validation_mode

from ..runtime.messages import PlanNote, api_outage_suffix, name_list, node_list
from .change import StackChange
from .cni import find_broken_cilium

_CONTRACT = ("versions", "contract")
_MANUAL = "docs/reference/talos-changes.md"
_WITH_OWN_RULE = frozenset({"cluster.secretboxEncryptionSecret"})
"""The rule for encryption at rest rejects this upgrade, and gives the steps."""


def untested_upgrades(change: StackChange) -> dict[Path, Version]:
    """Return the untested minor versions that this update brings to existing nodes, by stack file path."""
    topology, upgrades = change.topology, dict[Path, Version]()
    for _, node in change.existing_nodes:
        if node.hold:
            continue
        talos, kubernetes = topology.talos_of(node), topology.versions.kubernetes
        if talos.contract == NEXT_TALOS and _upgraded_minor(change, node) not in (None, NEXT_TALOS):
            upgrades[topology.place_of_talos(node)] = talos
        if kubernetes.contract == NEXT_KUBERNETES:
            running = map(parse_tag, change.pending.outdated_kubernetes(node))
            if any(version and version.contract < NEXT_KUBERNETES for version in running):
                upgrades["versions", "kubernetes"] = kubernetes
    return upgrades


def check_untested_backup(change: StackChange) -> Iterator[Finding]:
    """Reject an upgrade to an untested version with `backup: false`, because an etcd snapshot must come first."""
    if change.topology.backup is False:
        for path, version in untested_upgrades(change).items():
            hint = "remove `backup: false` from the stack file"
            yield Finding.at(path, version, "is untested, so the upgrade needs an etcd snapshot first", hint)


def check_untested_rollback(change: StackChange) -> Iterator[Finding]:
    """Warn about a rollback of control planes from an untested Talos version, whose etcd version is unknown."""
    topology = change.topology
    upgraded = (node for node in topology.controlplanes if _upgraded_minor(change, node) == NEXT_TALOS)
    if nodes := [node for node in upgraded if topology.talos_of(node).contract < NEXT_TALOS]:
        message = f"may not start etcd on {node_list(nodes)}, because the etcd version of Talos {NEXT_TALOS} is unknown"
        hint = "compare the etcd versions in the release notes first (docs/how-to/upgrade.md#etcd-versions)"
        yield Finding.at(topology.place_of_talos(nodes[0]), topology.talos_of(nodes[0]), message, hint)


def _upgraded_minor(change: StackChange, node: Node) -> Contract | None:
    """Return the minor version that a node's Talos upgrade starts from, or None if it has no upgrade."""
    upgrade = change.pending.talos_upgrade(node)
    version = parse_tag(upgrade.old.version) if upgrade else None
    return version.contract if version else None


def check_upgrade_path(change: StackChange) -> Iterator[Finding]:
    """Reject an upgrade or downgrade that Talos does not support."""
    affected: dict[tuple[str, str], list[Node]] = defaultdict(list)
    for node, old, new in _upgrades(change):
        affected[old.version, new.version].append(node)
    for (running, desired), nodes in affected.items():
        if error := upgrade_path_error(running, desired):
            path = change.topology.place_of_talos(nodes[0])
            yield Finding.at(path, desired, f"cannot be installed on {node_list(nodes)}", error)


def check_config_at_boot(change: StackChange) -> Iterator[Finding]:
    """Reject an upgrade to a Talos version that rejects the deployed config, which is the one that it boots with."""
    affected: dict[tuple[str, str], list[Node]] = defaultdict(list)
    mode = validation_mode(change.topology)
    for node, old, new in _upgrades(change):
        running, text = parse_tag(old.version), change.state.nodes[node.name].text
        if not text or running is None or running >= change.topology.talos_of(node):
            continue
        known = _rejected_settings(text, old.version, mode) | _WITH_OWN_RULE
        if rejected := _rejected_settings(text, new.version, mode) - known:
            affected[new.version, join_names(sorted(rejected))].append(node)
    for (talos, settings), nodes in affected.items():
        message = f"would not boot on {node_list(nodes)}, because it rejects {settings} in the deployed config"
        hint = "a node gets its new config only after the upgrade, so deploy that change in an update before it"
        yield Finding.at(change.topology.place_of_talos(nodes[0]), talos, message, hint)


def _rejected_settings(text: str, talos: str, mode: str) -> set[str]:
    """Return only the locations, because Talos's messages can quote a secret."""
    try:
        config = parse_configuration(text, talos)
        validate(config, mode)
    except ConfigError as error:
        return {str(ConfigPath(problem.document or MAIN, problem.path)) for problem in error.problems}
    return {str(ConfigPath(MAIN, ("machine", "files", index, "op"))) for index, _ in find_missing_files(config)}


def check_kubernetes_support(change: StackChange) -> Iterator[Finding]:
    """Reject a Talos version that does not support the running Kubernetes, because Talos is upgraded first."""
    affected: dict[tuple[str, str, str], list[Node]] = defaultdict(list)
    for node, old, new in _upgrades(change):
        support = KUBERNETES_RANGES.get(change.topology.talos_of(node).contract)
        kubelet_tag = tag(change.state.nodes[node.name].images.kubelet)
        kubelet = parse_tag(kubelet_tag)
        if support is None or kubelet is None or old.version == new.version:
            continue
        if not support.can_run(kubelet):
            affected[kubelet_tag, new.version, support.kubernetes_range].append(node)
    for (kubernetes, talos, supported), nodes in affected.items():
        message = f"does not support Kubernetes {kubernetes}, which runs on {node_list(nodes)} (supported: {supported})"
        hint = "change to a supported Kubernetes version first, in a separate update"
        yield Finding.at(change.topology.place_of_talos(nodes[0]), talos, message, hint)


def check_unknown_versions(change: StackChange) -> Iterator[Finding]:
    """Warn that nodes without a Release in the state are upgraded if they run another version."""
    affected: dict[tuple[Path, str], list[Node]] = defaultdict(list)
    for _, node in change.existing_nodes:
        if change.topology.installs(node) and node.name not in change.state.releases:
            affected[change.topology.place_of_talos(node), str(change.topology.talos_of(node))].append(node)
    for (path, talos), nodes in affected.items():
        message = f"is not known to run on {node_list(nodes)}: `up` upgrades each node that runs something else"
        yield Finding.at(path, talos, message, "check the running versions first with `talosctl version`")


def describe_upgrades(change: StackChange) -> Iterator[str]:
    affected: dict[tuple[str, str], list[Node]] = defaultdict(list)
    for node, old, new in _upgrades(change):
        running, desired = parse_tag(old.version), parse_tag(new.version)
        verb = "downgraded" if running and desired and desired < running else "upgraded"
        if not node.hold:
            affected[_describe_difference(old, new), verb].append(node)
    order = f"one control plane at a time, then {RolloutOrder.of(change.topology).describe_workers('worker')}"
    for (difference, verb), nodes in affected.items():
        outage = api_outage_suffix(change.topology, [node.name for node in nodes])
        steps = f"each node is drained, {verb} and rebooted; {order}{outage}"
        yield PlanNote(f"Talos {difference} on {node_list(nodes)}: {steps}")


def describe_unfinished_upgrades(change: StackChange) -> Iterator[str]:
    """Describe what the nodes of an unfinished upgrade do, as far as their versions do not show it."""
    ahead = change.state.ahead
    affected: dict[str, list[Node]] = defaultdict(list)
    for _, node in change.existing_nodes:
        desired = change.pending.desired_talos(node)
        if node.name not in ahead.releases or node.name in ahead.drift or desired is None:
            continue
        detour = TalosUpgrade.between(ahead.unbooted.get(node.name), desired)
        if node.name in ahead.rollbacks:
            steps = f"each node is not ready, so it is first rolled back to Talos {ahead.unbooted[node.name].version}"
            affected[steps + (", and then upgraded" if detour else "")].append(node)
        elif detour:
            steps = (
                f"it has installed Talos {detour.old.version}, so each node first boots that, and reboots again"
                f" for the change from {_describe_difference(detour.old, detour.new)}"
            )
            affected[steps].append(node)
        elif not change.pending.talos_upgrade(node):
            affected[f"each node runs Talos {desired.version}, and is checked and uncordoned if needed"].append(node)
    for steps, nodes in affected.items():
        yield f"an earlier update did not finish on {node_list(nodes)}: {steps}"


def _upgrades(change: StackChange) -> Iterator[tuple[Node, InstalledTalos, InstalledTalos]]:
    """Yield each node that is known to need an upgrade, with its current and desired installation."""
    for _, node in change.existing_nodes:
        if upgrade := change.pending.talos_upgrade(node):
            yield node, upgrade.old, upgrade.new


def _describe_difference(old: InstalledTalos, new: InstalledTalos) -> str:
    if old.version != new.version:
        return f"{old.version} to {new.version}"
    schematics = f"{old.schematic[:8] or 'no schematic'} to {new.schematic[:8]}"
    return f"{old.version} with other extensions or kernel arguments ({schematics})"


def check_first_secure_boot(change: StackChange) -> Iterator[Finding]:
    """Reject Secure Boot on OpenStack, unless a node of the cluster already has it or `secure-boot-firmware` is
    waived."""
    topology = change.topology
    nodes = [node for node in topology.nodes if topology.image_of(node).secure_boot]
    if any(node.is_imported for node in nodes):
        return
    deployed = [node for node in (*topology.nodes, *topology.retiring) if node.name in change.state.nodes]
    if not nodes or any(_has_secure_boot(topology, node, change.state.nodes[node.name]) for node in deployed):
        return
    findings = (finding for node in nodes if (final := change.render(node)) for finding in check_firmware(final))
    yield from merge_by_node([finding for finding in findings if not is_waived(topology, finding)])


def _has_secure_boot(topology: Topology, node: Node, applied: AppliedConfig) -> bool:
    """Only the name of an Image Factory installer says whether it is signed. For another, the stack file decides."""
    installer = FactoryInstaller.parse(applied.images.installer)
    image = topology.image_of(node)
    return installer.secure_boot if installer else bool(image.installer and image.secure_boot)


def check_contract(change: StackChange) -> Iterator[Finding]:
    """Reject a different contract, unless `talos-stacks raise-contract` raised it or an unfinished raise is undone."""
    contract = change.pending.contract
    if contract is None or _proven_raise(change):
        return
    old = contract.old
    new = contract.new
    if not contract.is_raise and _is_unfinished(change, old, new):
        return
    verb = "has" if change.topology.versions.contract_proof else "was created with"
    message = f"is not the contract that this cluster {verb} ({old})"
    if not contract.is_raise:
        yield Finding.at(_CONTRACT, new, f"{message}, and a contract cannot be lowered", f"restore {old}")
    else:
        hint = f"restore {old}, and run `talos-stacks raise-contract`; to upgrade Talos, change only versions.talos"
        yield Finding.at(_CONTRACT, new, f"{message}, and a change by hand can change what the nodes do", hint)


def check_contract_support(change: StackChange) -> Iterator[Finding]:
    """Reject a raised contract until every node runs a Talos version that supports it."""
    contract = _proven_raise(change)
    if contract is None:
        return
    old = contract.old
    new = contract.new
    if behind := [node for applied, node in change.existing_nodes if _running_talos(change, applied, new) < new]:
        message = f"needs Talos {new}, which does not run on {node_list(behind)} yet"
        hint = f"undo the raise, upgrade Talos with contract {old} in a separate update, and raise it afterward"
        yield Finding.at(_CONTRACT, new, message, hint)


def describe_contract_raise(change: StackChange) -> Iterator[str]:
    if contract := _proven_raise(change):
        yield f"contract {contract.old} to {contract.new}, as proven by `talos-stacks raise-contract`"


def _proven_raise(change: StackChange) -> ContractChange | None:
    """Return the pending raise, if the proof in the stack file covers it."""
    contract = change.pending.contract
    if contract is None or not contract.is_raise:
        return None
    earliest = proven_since(change.topology.versions.contract_proof, change.topology.name, contract.new)
    return contract if earliest <= contract.old else None


def _is_unfinished(change: StackChange, old: Contract, new: Contract) -> bool:
    """Return whether a node's config still has the format of ``new``. The state names ``old`` from the start."""
    configs = (values_by_title(applied.configuration) for applied in change.state.nodes.values())
    return any(has_older_format(config, new, old) for config in configs)


def _running_talos(change: StackChange, applied: AppliedConfig, unknown: Contract) -> Contract:
    release = change.state.releases.get(applied.name)
    version = parse_tag(release.version) if release else image_version(applied.images.installer)
    return version.contract if version else unknown


@dataclass(frozen=True)
class _Case:
    """A row as it affects one node, or one of its volumes."""

    talos: Contract
    row: VersionChange
    final: FinalConfig
    volume: Document | None

    @property
    def subject(self) -> tuple[str, str]:
        """What the cases of different nodes have in common if one patch serves them."""
        return self.row.id, self.volume.title if self.volume else ""

    @property
    def finding(self) -> Finding:
        """The finding that waivers are compared with. Its value is the name of the volume."""
        value = self.volume.name if self.volume else ""
        return waivable_finding(self.final.topology, self.final.node, self.row.id, value)

    def fill(self, text: str) -> str:
        """Put the volume's name into a text of the row."""
        return text.replace("NAME", self.volume.name) if self.volume else text


def check_breaking_version_changes(change: StackChange) -> Iterator[Finding]:
    """Reject an upgrade whose new Talos minor version breaks something on a node, until a patch or a waiver chooses."""

    def needs_choice(case: _Case) -> bool:
        if case.row.keeping_patches:
            return case.final.node.name in change.observed.not_kept.get(case.row.id, ())
        return case.row.breaks

    return _findings(change, filter(needs_choice, _upgrade_cases(change)))


def check_version_changes(change: StackChange) -> Iterator[Finding]:
    """Warn about each other behavior that a new Talos minor version changes on a node."""
    return _findings(change, (case for case in _upgrade_cases(change) if not case.row.breaks))


def describe_kept_behavior(change: StackChange) -> Iterator[str]:
    for row in (row for rows in VERSION_CHANGES.values() for row in rows):
        before = change.state.record.kept.get(row.id, ())
        if kept := [name for name in change.observed.kept.get(row.id, ()) if name not in before]:
            yield (
                f"the config of {name_list(kept)} keeps the old behavior, because otherwise {row.effect}; to get the"
                f" new one, waive {row.id} for one update ({_MANUAL})"
            )


def waivable_version_changes(change: StackChange) -> Iterator[Finding]:
    """Yield a finding for each node that a waiver may be meant for. A held node still has its upgrade ahead."""
    yield from (case.finding for case in _upgrade_cases(change))
    for check, names in change.state.record.kept.items():
        yield from (
            waivable_finding(change.topology, node, check) for node in change.topology.nodes if node.name in names
        )


def nodes_with_new_behavior(change: StackChange, check: str) -> list[FinalConfig]:
    """Return the config of each node that this update gives one change of Talos, unless a waiver accepts it."""
    rows = (item for item in _upgrade_rows(change) if item[1].id == check)
    cases = (case for talos, row, node in rows for case in _cases(change, node, talos, row))
    return [case.final for case in cases if not is_waived(change.topology, case.finding)]


def depends_on_pods(change: StackChange) -> bool:
    """Return whether this update brings a change of Talos that affects only certain pods."""
    return any(row.host_paths for _, row, _ in _upgrade_rows(change))


def _findings(change: StackChange, cases: Iterable[_Case]) -> Iterator[Finding]:
    topology = change.topology
    audiences: dict[tuple[str, str], set[str]] = {}
    groups: dict[tuple[Path, Version, str, str, str], list[Node]] = {}
    for case in cases:
        node = case.final.node
        if node.hold or is_waived(topology, case.finding):
            continue
        if case.subject not in audiences:
            audiences[case.subject] = _audience(change, case)
        effect = case.fill(case.row.effect) + _evidence(change, case.row)
        hint = _hint(case, audiences[case.subject])
        key = topology.place_of_talos(node), topology.talos_of(node), case.row.id, effect, hint
        groups.setdefault(key, []).append(node)
    for (path, talos, check, effect, hint), nodes in groups.items():
        finding = Finding.at(path, talos, f"changes {node_list(nodes)}: {effect}", hint)
        location = replace(finding.location, nodes=tuple(node.name for node in nodes))
        yield finding_with_markers(replace(finding, location=location, check=check))


def _upgrade_rows(change: StackChange) -> Iterator[tuple[Contract, VersionChange, Node]]:
    for _, node in change.existing_nodes:
        for talos, rows in VERSION_CHANGES.items():
            if is_upgraded_to(change.topology, change.state, node, talos):
                yield from ((talos, row, node) for row in rows)


def _upgrade_cases(change: StackChange) -> Iterator[_Case]:
    for talos, row, node in _upgrade_rows(change):
        yield from _cases(change, node, talos, row)


def _cases(change: StackChange, node: Node, talos: Contract, row: VersionChange) -> Iterator[_Case]:
    final = change.render(node)
    if final is None or not _applies(change, row, final):
        return
    for volume in row.volumes(final) if row.volumes else (None,):
        yield _Case(talos, row, final, volume)


def _applies(change: StackChange, row: VersionChange, final: FinalConfig) -> bool:
    may_have_pod = bool(_evidence(change, row))
    if row.needs_pod or row.needs_broken_cilium:
        return row.applies(final) and may_have_pod
    return row.applies(final) or may_have_pod


def _evidence(change: StackChange, row: VersionChange) -> str:
    """Name the pods that the row is about, or say that they are unknown. Without any, return ""."""
    if row.needs_broken_cilium:
        broken = find_broken_cilium(change)
        return f" ({describe_upgrade(broken)})" if broken else ""
    mounted = change.observed.host_paths
    if not row.host_paths:
        return ""
    if mounted is None:
        return " (Kubernetes does not respond, so it is unknown whether a pod does)"
    folders = tuple(f"{folder}/" for folder in row.host_paths)
    pods = {pod for path, users in mounted.items() if f"{path}/".startswith(folders) for pod in users}
    return f" (mounted by {name_list(sorted(pods))})" if pods else ""


def _audience(change: StackChange, case: _Case) -> set[str]:
    """Return the nodes that may get the patch: those with the same case, even if they have the new version already."""
    names = set()
    for node in change.topology.nodes:
        if change.topology.talos_of(node).contract < case.talos:
            continue
        if any(other.subject == case.subject for other in _cases(change, node, case.talos, case.row)):
            names.add(node.name)
    return names


def _hint(case: _Case, audience: set[str]) -> str:
    action = case.row.advice
    if not action:
        action = f"to keep the old behavior, {_patch_step(case, audience)}, together with the upgrade"
        action += ", and keep that patch from the project's stacks that stay on the old version"
    return f"{action}; to accept the change, waive it ({_MANUAL})"


def _patch_step(case: _Case, audience: set[str]) -> str:
    """Say where the patch goes, and what else it needs."""
    final, row, volume = case.final, case.row, case.volume
    patches = NodePatches(final.topology, final.node, final.patches)
    name, taken = row.id, []
    if volume:
        parts = [part for part in patches.of_kind(volume.kind) if part.document.name == volume.name]
        if own := [part for part in parts if not is_built_in_path(part.patch.source)]:
            return f"set `{INSECURE_MOUNT}` in its {volume.kind} at {own[-1].location}"
        name = f"{row.id}-{volume.name.lower()}"
        taken = [part.layer for part in parts]  # A layer has each document once.
    file = f"80-{name}.yaml.j2" if volume else f"80-{name}.yaml"
    step = f"put `{case.fill(row.patch)}` into {_patch_file(final, file, audience, taken)}"
    for field, instruction in row.conflicts:
        for part, entry in patches.v1alpha1_fields(*field):
            if not is_built_in_path(part.patch.source) and not entry.is_empty:
                step += f", and {instruction} {format_path(field)} at {part.location_of(entry)}"
    return step


def _patch_file(final: FinalConfig, file: str, audience: set[str], taken: Sequence[str]) -> str:
    """Return a file in the widest layer that reaches no node outside the audience."""
    topology = final.topology
    *shared, _ = layer_folders(topology, final.node)
    for folder in shared:
        reached = {node.name for node in topology.nodes if folder in layer_folders(topology, node)}
        if folder not in taken and reached <= audience:
            return f"patches/{folder}/{file}"
    return f"patches/node/NODE/{file} for each of these nodes"
