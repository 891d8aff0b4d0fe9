"""Rules for a change of the etcd version, which follows from the Talos version unless a patch sets the image.

A control plane first boots its new Talos version with the config that it has, and then gets the new config. etcd must
be able to take both steps. The cluster's version is the lowest one among its members.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from talos_stacks.findings import Finding, merge_by_node
from talos_stacks.machineconfig.checks.arguments import missing_etcd_flags
from talos_stacks.machineconfig.checks.waivers import ETCD_UPGRADE
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.arguments import managed_arguments
from talos_stacks.machinery.component_arguments import settings_of, table_of
from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.releases.compatibility import ETCD, ETCD_UPGRADE_FROM, etcd_join_error, upgrade_path_error
from talos_stacks.machinery.releases.versions import Contract, Version, image_version, parse_tag
from talos_stacks.topology import Node, Topology

from .change import StackChange

_IMAGE = ("cluster", "etcd", "image")
_MANUAL = "docs/reference/upgrades.md#etcd-versions"
_ROLLBACK_MANUAL = "docs/reference/upgrades.md#if-a-rollback-is-not-safe"


@dataclass(frozen=True)
class _Member:
    """An existing control plane. A Talos version is None if it is unknown, or if a patch sets the installer."""

    applied: Configuration
    final: FinalConfig
    old_talos: Version | None
    new_talos: Version | None

    @property
    def running(self) -> Contract | None:
        """The etcd version before the update."""
        return _etcd_of(self.applied, self.old_talos)

    @property
    def upgraded(self) -> Contract | None:
        """The etcd version with the new Talos version and the applied config."""
        return _etcd_of(self.applied, self.new_talos)

    @property
    def desired(self) -> Contract | None:
        """The etcd version after the update."""
        return _etcd_of(self.final.configuration, self.new_talos)


def check_version_steps(change: StackChange) -> Iterator[Finding]:
    """Reject an update in which etcd goes back or skips a minor version, or in which a member cannot join."""
    members = _members(change)
    running = _cluster_version([member.running for member in members] or _retiring_versions(change))
    if running is None:
        return
    running = min(running, change.state.ahead.etcd or running)
    findings = [*_upgrade_findings(change, members, running), *_join_findings(change, running)]
    upgraded = _cluster_version([member.upgraded for member in members])
    if upgraded and not findings:
        findings += _image_findings(members, running, max(running, upgraded))
    yield from merge_by_node(replace(finding, check=ETCD_UPGRADE) for finding in findings)


def check_applied_arguments(change: StackChange) -> Iterator[Finding]:
    """Reject a Talos upgrade if its etcd cannot start with the current config, which changes only afterward."""
    findings = []
    for member in _members(change):
        if member.old_talos and member.new_talos and member.old_talos.contract != member.new_talos.contract:
            for problem in _startup_problems(member, member.old_talos, member.new_talos):
                hint = "change that, and run `up` with the current Talos version first"
                findings.append(_talos_finding(member.final, f"does not start etcd with {problem}", hint))
    yield from merge_by_node(replace(finding, check=ETCD_UPGRADE) for finding in findings)


def check_patch_release(change: StackChange) -> Iterator[Finding]:
    """Reject an upgrade from an etcd patch release that is too old for a safe rolling upgrade."""
    findings = []
    for member in _members(change):
        if member.running is None or member.running not in ETCD_UPGRADE_FROM:
            continue
        etcd, talos = ETCD_UPGRADE_FROM[member.running]
        pinned = image_version(member.applied.find(*_IMAGE) or "")
        is_too_old = pinned < etcd if pinned else member.old_talos is not None and member.old_talos < talos
        if is_too_old and member.desired and member.desired > member.running:
            message = f"upgrades etcd to {member.desired} from a release before {etcd}, which etcd advises against"
            latest = f"upgrade to the latest Talos {talos.contract} first"
            hint = f"set the etcd image to {etcd} or later first" if pinned else latest
            findings.append(_talos_finding(member.final, message, hint))
    yield from merge_by_node(replace(finding, check=ETCD_UPGRADE) for finding in findings)


def _members(change: StackChange) -> list[_Member]:
    """Return the existing control planes, or none if the Talos upgrade path is rejected anyway."""
    members = []
    for old, node in change.existing_nodes:
        if node.is_controlplane and old.is_controlplane and (final := change.render(node)):
            old_talos = _installed_talos(change, node)
            new_talos = _talos_of(change.topology, node)
            members.append(_Member(old.configuration, final, old_talos, new_talos))
    has_error = any(upgrade_path_error(str(member.old_talos), str(member.new_talos)) for member in members)
    return [] if has_error else members


def _retiring_versions(change: StackChange) -> list[Contract | None]:
    """Return the etcd versions of the retiring control planes, whose cluster a successor joins if no other stays."""
    versions = []
    for node in change.topology.retiring:
        old = change.state.nodes.get(node.name)
        if old and old.is_controlplane:
            versions.append(_etcd_of(old.configuration, _installed_talos(change, node)))
    return versions


def _installed_talos(change: StackChange, node: Node) -> Version | None:
    installed = change.state.releases.get(node.name)
    return parse_tag(installed.version) if installed and change.topology.installs(node) else None


def _talos_of(topology: Topology, node: Node) -> Version | None:
    return topology.talos_of(node) if topology.installs(node) else None


def _etcd_of(config: Configuration, talos: Version | None) -> Contract | None:
    if image := config.find(*_IMAGE):
        version = image_version(image)
        return version.contract if version else None
    return ETCD.get(talos.contract) if talos else None


def _cluster_version(versions: Sequence[Contract | None]) -> Contract | None:
    known = [version for version in versions if version]
    return min(known) if known and len(known) == len(versions) else None


def _step_problem(old: Contract, new: Contract | None) -> str:
    if new and new < old:
        return f"takes etcd from {old} back to {new}, which cannot start on newer data"
    if new and new > Contract(old.major, old.minor + 1):
        return f"takes etcd from {old} to {new}, but etcd cannot skip a minor version"
    return ""


def _upgrade_findings(change: StackChange, members: Sequence[_Member], running: Contract) -> Iterator[Finding]:
    ahead = change.state.ahead
    for member in members:
        name = member.final.node.name
        previous = parse_tag(ahead.unbooted[name].version) if name in ahead.rollbacks else None
        if previous and (problem := _step_problem(running, _etcd_of(member.applied, previous))):
            hint = f"set {member.old_talos} again and repair the node on that version, or see {_ROLLBACK_MANUAL}"
            yield _talos_finding(member.final, f"needs a rollback of {name} to {previous}, and that {problem}", hint)
        elif member.upgraded != member.running and (problem := _step_problem(running, member.upgraded)):
            hint = f"keep the current Talos version on control planes, or change etcd first ({_MANUAL})"
            yield _talos_finding(member.final, problem, hint)


def _image_findings(members: Sequence[_Member], running: Contract, upgraded: Contract) -> Iterator[Finding]:
    for member in members:
        if member.desired != member.upgraded and (problem := _step_problem(upgraded, member.desired)):
            hint = f"restore the previous image ({_MANUAL})"
            if not _step_problem(running, member.desired):
                hint = "Talos is upgraded first, so set the image in a separate update before that"
            yield member.final.finding(f"the change of cluster.etcd.image {problem}", hint, path=_IMAGE)


def _join_findings(change: StackChange, running: Contract) -> Iterator[Finding]:
    for node in change.topology.controlplanes:
        if node.name in change.state.nodes or not (final := change.render(node)):
            continue
        joining = _etcd_of(final.configuration, _talos_of(change.topology, node))
        if joining and (reason := etcd_join_error(running, joining)):
            hint = "give it the Talos version and etcd image of the other control planes"
            yield _talos_finding(final, f"gives {node.name} etcd {joining}, which {reason}", hint)


def _startup_problems(member: _Member, old_talos: Version, new_talos: Version) -> Iterator[str]:
    """Yield the parts of the applied config with which etcd runs now, but not on the new Talos version."""
    if member.running is None or member.upgraded is None:
        return
    if missing := missing_etcd_flags(new_talos, member.upgraded):
        yield f"the applied image, because etcd {member.upgraded} lacks the flag {missing[0]} (cluster.etcd.image)"
    before, after = (managed_arguments("etcd", release_of(str(talos))) for talos in (old_talos, new_talos))
    for setting in settings_of("etcd", member.applied.find("cluster", "etcd", "extraArgs") or {}):
        table = table_of("etcd", setting.kind)
        existed, exists = (table.entry(setting.name, etcd) is not None for etcd in (member.running, member.upgraded))
        subject, path = f"the applied {setting.kind} {setting.name}", f"cluster.etcd.extraArgs.{setting.flag}"
        if setting.name in after - before:
            yield f"{subject}, which this Talos version sets itself ({path})"
        elif existed and not exists:
            yield f"{subject}, which etcd {member.upgraded} does not have ({path})"


def _talos_finding(final: FinalConfig, message: str, hint: str) -> Finding:
    finding = Finding.at(final.topology.place_of_talos(final.node), final.topology.talos_of(final.node), message, hint)
    return replace(finding, location=replace(finding.location, nodes=(final.node.name,)))
