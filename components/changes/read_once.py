"""Rules for the settings that are read only once, so that a later change has no effect or breaks the cluster."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace

from talos_stacks.findings import NOTHING, Finding, format_path, merge_by_node
from talos_stacks.machineconfig.built_in import is_built_in_path
from talos_stacks.machineconfig.checks.waivers import BREAKING_CHANGE, ENCRYPTION_PROVIDER, is_waived
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.immutable_fields import (
    DNS_DOMAIN,
    ImmutableChange,
    changed_bootstrap_fields,
    is_rotated,
)
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.state.update_records import ChangeRecord

from .change import StackChange

_MANUAL = "docs/reference/changes.md#changes-that-break-something"
_FILESYSTEM = ("UserVolumeConfig", "filesystem", "type")
_DEFAULT_DOMAIN = "cluster.local"


def check_architecture(change: StackChange) -> Iterator[Finding]:
    """Warn that a different architecture changes no node."""
    old, new = change.state.architecture, change.topology.architecture
    if old not in ("", new):
        message = f"is not the architecture that the nodes were installed for ({old}), and has no effect on them"
        yield Finding.at(("architecture",), new, message, f"restore {old}")


def check_imported_secrets(change: StackChange) -> Iterator[Finding]:
    """Warn that the secrets of another cluster are not imported."""
    if change.state.started_rotations:  # The file still has the CAs from before the rotation.
        return
    imported = change.secrets_source.ca_certificates if change.secrets_source else frozenset()
    deployed = change.state.ca_certificates
    if not deployed or imported <= deployed:
        return
    message = "has different CAs than this cluster, which keeps its own secrets: nothing is imported"
    if name := change.topology.secrets.import_from:
        hint = "remove the key, or set it to the secrets that this cluster was created with"
        yield Finding.at(("secrets", "importFrom"), name, message, hint)
    else:
        yield Finding.at(("MachineSecretsArgs", "from_pki"), NOTHING, message, "pass None, or the cluster's own PKI")


def check_bootstrap_node(change: StackChange) -> Iterator[Finding]:
    """Warn that a different bootstrap node bootstraps nothing."""
    address, name = change.state.bootstrap_address, change.topology.bootstrap_node
    if name is None or not address:
        return
    deployed = change.state.nodes.get(name)
    if address != (deployed.address if deployed else str(change.topology.bootstrap.address)):
        message = f"applies only to a new cluster, and etcd was already bootstrapped on {address}: it has no effect"
        yield Finding.at(("bootstrapNode",), name, message, "remove the key")


def check_recover_from(change: StackChange) -> Iterator[Finding]:
    """Warn that a snapshot is not restored into a running cluster."""
    bootstrap = change.topology.bootstrap_given
    if bootstrap and bootstrap.recover_from != change.state.recover_from:
        message = "applies only to a new cluster, and this one is already bootstrapped: nothing is restored"
        hint = (
            "remove the key; if etcd has permanently lost quorum, run"
            f" `talos-stacks etcd restore {shlex.quote(bootstrap.recover_from)}`, which discards every later change"
            " and erases /var on the control planes; add `--lost NAME` for each one that is dead"
        )
        yield Finding.at(("bootstrap", "recoverFrom"), bootstrap.recover_from, message, hint)


def describe_kept_secrets(change: StackChange) -> Iterator[str]:
    if change.state.import_from and not change.topology.secrets.import_from:
        yield "this cluster keeps its current machine secrets; no new ones are generated"


@dataclass(frozen=True)
class Breakage:
    """A breaking change of one field on one node."""

    old: AppliedConfig
    final: FinalConfig
    field: ImmutableChange

    @property
    def subject(self) -> str:
        """The field's name in the ``ChangeRecord``."""
        if self.field.is_of_volume:
            return f"{self.field.location} on {self.final.node.name}"
        return format_path(self.field.setting)

    @property
    def user_volume(self) -> str:
        """The name of the user volume that the field belongs to, or an empty string."""
        kind, _, name = self.field.location.title.partition("/")
        return name if kind == "UserVolumeConfig" else ""


def find_breakages(change: StackChange) -> Iterator[Breakage]:
    pairs = {node.name: (old, node) for old, node in (*change.control_planes, *change.existing_nodes)}
    for old, node in pairs.values():
        final = None if node.hold else change.render(node)
        if final is None:
            continue
        with_secrets = change.observed.configs_with_secrets.get(node.name)
        for field in changed_bootstrap_fields(old.text, with_secrets or final.text):
            is_comparable = with_secrets or not field.is_secret
            is_own = old.name == node.name or not field.is_of_volume
            if change.is_repair(node, ENCRYPTION_PROVIDER if field.is_encryption_key else str(field.setting[-1])):
                continue
            if field.breaks and is_comparable and is_own and not is_rotated(field.setting, change.topology):
                yield Breakage(old, final, field)


def check_breaking_changes(change: StackChange) -> Iterator[Finding]:
    """Reject a change of the DNS domain, of the cluster's secrets, or of a volume's filesystem, type or disk."""
    findings = waivable_breaking_changes(change)
    return iter(merge_by_node(finding for finding in findings if not is_waived(change.topology, finding)))


def waivable_breaking_changes(change: StackChange) -> Iterator[Finding]:
    """Yield a finding for each node, because a waiver for one node must not cover the others."""
    return (_finding(change, item) for item in find_breakages(change) if not _is_revert(change, item))


def describe_breaking_changes(change: StackChange) -> Iterator[str]:
    """Note the consequence of each waived change."""
    for finding in merge_by_node(waivable_breaking_changes(change)):
        yield f"{finding.location}: {finding.message}"


def remember_values(change: StackChange, record: ChangeRecord) -> ChangeRecord:
    """Return the record with the way back from each change, and with the target of a revert, which may fail halfway."""
    for item in find_breakages(change):
        if not _is_revert(change, item):
            record = record.with_earlier(item.subject, item.field.old)
        elif not item.field.is_of_volume:
            record = record.with_earlier(item.subject, item.field.new)
    return record


def _is_revert(change: StackChange, item: Breakage) -> bool:
    """Return whether the change restores an earlier value, or cannot harm the volume as the node reports it."""
    record, observed, node = change.state.record, change.observed, item.final.node.name
    if (node, item.user_volume) in observed.harmless_volumes:
        return True
    if item.field.setting == _FILESYSTEM and node not in observed.silent_nodes:
        return False  # The user may have wiped the volume since, so that the earlier filesystem is gone.
    if record.can_return_to(item.subject, item.field.new):
        return True
    return not (record.is_complete or item.field.is_of_volume) and _looks_like_revert(change, item)


def _looks_like_revert(change: StackChange, item: Breakage) -> bool:
    """Judge a change of a cluster whose earlier values were never recorded."""
    begun, setting = change.state.begun, item.field.setting
    if setting == DNS_DOMAIN and item.field.new in (None, _DEFAULT_DOMAIN) and item.old.resource.was_modified:
        return True
    if not begun.is_unfinished:
        return False
    changed = [old for old, _ in change.existing_nodes if old.name in begun.targets]
    changed = [old for old in changed if old.text in begun.targets[old.name].configs]
    if item.old not in changed:
        return False
    if item.field.is_secret:  # A wrong secret stops the update at the first node that gets it.
        return True
    spared = (old for old, _ in change.existing_nodes if old not in changed)
    return any(old.configuration.find(*DNS_DOMAIN) == item.field.new for old in spared)


def _finding(change: StackChange, item: Breakage) -> Finding:
    field, node = item.field, item.final.node
    hint = f"undo the change, or waive it for one update ({_MANUAL})"
    if item.user_volume and node.name in change.observed.silent_nodes:
        hint = f"if this is a revert, make {node.name} reachable, so that it can confirm that; or {hint}"
    if field.setting == DNS_DOMAIN and (field.new or _DEFAULT_DOMAIN) == change.topology.network.dns_domain:
        old = f" ({_DEFAULT_DOMAIN})" if field.old in (None, _DEFAULT_DOMAIN) else ""  # Another may be a secret.
        message = f"is not the domain of this cluster{old}: {field.consequence}"
        finding = Finding.at(("network", "dnsDomain"), field.new or _DEFAULT_DOMAIN, message, hint)
    else:
        finding = item.final.finding(str(field), hint, title=field.location.title, path=field.location.keys)
        is_of_stack_file = is_built_in_path(finding.location.file.removeprefix("patches/"))
        if item.user_volume and is_of_stack_file:
            finding = _stack_volume_finding(change, item, hint)
    return replace(finding, location=replace(finding.location, nodes=(node.name,)), check=BREAKING_CHANGE)


def _stack_volume_finding(change: StackChange, item: Breakage, hint: str) -> Finding:
    topology, name, field = change.topology, item.user_volume, item.field
    is_common = name in topology.platform.common_volume_names()
    owner = ("platform",) if is_common else topology.place_of(item.final.node)
    message = f"is not what the volume {name} was created with ({field.old}): {field.consequence}"
    return Finding.at((*owner, "volumes", name), field.new, message, hint)
