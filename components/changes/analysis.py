"""The rules that compare the stack file with the deployed state, in the order in which their results are printed."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Generic, TypeVar

from talos_stacks.clients.talos.machine_config import declared, dropped_objects, named_objects
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.machineconfig.checks.waivers import CHANGE_CHECKS, check_waivers, is_waived
from talos_stacks.machineconfig.kubernetes_secrets import secret_key, secret_objects
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.update_records import ChangeRecord

from . import (
    added_links,
    address_changes,
    breaking_changes,
    cluster_settings,
    cni,
    contract,
    create_only,
    disk_encryption,
    etcd_upgrade,
    gateway,
    held_nodes,
    kubernetes_upgrade,
    migration,
    node_changes,
    pinned_images,
    rotation,
    scheduling,
    secrets_encryption,
    secure_boot,
    talos_upgrade,
    token_issuer,
    two_members,
    untested_versions,
    version_changes,
    volume_selectors,
)
from .change import StackChange

T = TypeVar("T")
_BOOTSTRAP_ONLY = ("manifests", "bootstrapOnly")
_WAIVABLE = (
    token_issuer.check_tokens_stay_valid,
    cni.check_cni_change,
    cni.check_ports_in_use,
    etcd_upgrade.check_version_steps,
    etcd_upgrade.check_applied_arguments,
    etcd_upgrade.check_patch_release,
    breaking_changes.waivable_breaking_changes,
    migration.check_unmanaged_endpoint,
    node_changes.check_renamed_workers,
    secrets_encryption.check_removed_providers,
    version_changes.waivable_version_changes,
)


@dataclass(frozen=True)
class ChangeRule(Generic[T]):
    """A function that reports on a change."""

    check: Callable[[StackChange], Iterable[T]]
    before_bootstrap: bool = False
    """Whether the rule also applies to a cluster that is not bootstrapped yet."""
    guards_memberships: bool = False
    """Whether the rule applies as soon as the state has a Membership, whose deletion erases a machine."""

    def applies_to(self, state: DeployedState) -> bool:
        """Return whether the cluster has come far enough for this rule."""
        return state.is_bootstrapped or self.before_bootstrap or (self.guards_memberships and bool(state.memberships))


def check_handover(change: StackChange) -> Iterator[Finding]:
    """Reject a handover after which an object would be pruned, or a held control plane would create it again."""
    released = change.plan.bootstrap_objects
    if not released:
        return
    objects = [item for items in released.values() for item in items]
    kept_secrets = {secret_key(item) for item in objects if item.get("kind") == "Secret"}
    control_planes = [(declared(old.text).manifests, node) for old, node in change.control_planes]
    origins, written = change.state.secret_origins, secret_objects(change.plan.secret_manifests, {})
    leaving = released.keys() & set(origins.values()).union(*(manifests for manifests, _ in control_planes))
    sources = [
        source
        for source in change.topology.manifests.bootstrap_only
        if any(_comes_from(manifest, [source]) for manifest in leaving)
    ]
    reduced = {
        origin
        for key, origin in origins.items()
        if _comes_from(origin, sources) and key not in written and key not in kept_secrets
    }
    for manifests, node in control_planes if sources else ():
        remaining = declared(change.render_text(node)).manifests
        deployed = {
            name: text for name, text in manifests.items() if name not in remaining and _comes_from(name, sources)
        }
        reduced |= {name for name, text in deployed.items() if dropped_objects(named_objects(text), objects)}
        if deployed and node.hold:
            message = f"cannot take {join_names(deployed)} out of the machine config of {node.name}, which is held"
            yield Finding.at(_BOOTSTRAP_ONLY, NOTHING, message, f"make this change once {node.name} is no longer held")
    if reduced:
        message = f"hands over {join_names(sorted(reduced))} without some deployed objects, which would be deleted"
        hint = "undo the change of the chart or folder, and make it after this update"
        yield Finding.at(_BOOTSTRAP_ONLY, NOTHING, message, hint)


def _comes_from(manifest: str, sources: Iterable[str]) -> bool:
    """Return whether a manifest comes from one of these charts or folders, whose name it starts with."""
    return any(f"{manifest}-".startswith(f"{source}-") for source in sources)


def check_leftover_waivers(change: StackChange) -> Iterator[Finding]:
    """Warn about a waiver for a change that this update does not make, because it would hide a later one."""
    if any(waiver.check in CHANGE_CHECKS for waiver in change.topology.waivers):
        findings = (finding for rule in _WAIVABLE for finding in rule(change))
        yield from check_waivers(change.topology, findings, CHECKS, completed=CHANGE_CHECKS)


ERRORS: tuple[ChangeRule[Finding], ...] = (
    ChangeRule(rotation.check_counters, before_bootstrap=True),
    ChangeRule(migration.check_section_removed, before_bootstrap=True),
    ChangeRule(migration.check_up_to, before_bootstrap=True),
    ChangeRule(migration.check_control_plane_first, before_bootstrap=True),
    ChangeRule(migration.check_versions, before_bootstrap=True),
    ChangeRule(migration.check_vip_handover, before_bootstrap=True),
    ChangeRule(migration.check_unmanaged_endpoint, before_bootstrap=True),
    ChangeRule(held_nodes.check_deployed),
    ChangeRule(held_nodes.check_lockout),
    ChangeRule(check_handover),
    ChangeRule(node_changes.check_missing_nodes, guards_memberships=True),
    ChangeRule(node_changes.check_retiring_nodes),
    ChangeRule(node_changes.check_roles, guards_memberships=True),
    ChangeRule(address_changes.check_addresses),
    ChangeRule(address_changes.check_imported_addresses, guards_memberships=True),
    ChangeRule(address_changes.check_vacated_addresses),
    ChangeRule(node_changes.check_reused_addresses, guards_memberships=True),
    ChangeRule(node_changes.check_renamed_workers),
    ChangeRule(scheduling.check_default_scheduling),
    ChangeRule(contract.check_contract),
    ChangeRule(contract.check_supported_by_nodes),
    ChangeRule(cluster_settings.check_subnets),
    ChangeRule(cluster_settings.check_load_balancers),
    ChangeRule(gateway.check_certificates),
    ChangeRule(token_issuer.check_tokens_stay_valid),
    ChangeRule(cni.check_cni_change),
    ChangeRule(cni.check_ports_in_use),
    ChangeRule(secrets_encryption.check_secrets_stay_readable),
    ChangeRule(secrets_encryption.check_removed_providers),
    ChangeRule(disk_encryption.check_disk_keys),
    ChangeRule(breaking_changes.check_breaking_changes),
    ChangeRule(kubernetes_upgrade.check_upgrade_path),
    ChangeRule(kubernetes_upgrade.check_removed_arguments),
    ChangeRule(talos_upgrade.check_upgrade_path),
    ChangeRule(talos_upgrade.check_kubernetes_support),
    ChangeRule(two_members.check_upgrades),
    ChangeRule(two_members.check_moves),
    ChangeRule(untested_versions.check_backup),
    ChangeRule(pinned_images.check_secure_boot_kept),
    ChangeRule(pinned_images.check_talos_platform_kept),
    ChangeRule(secure_boot.check_first_use, before_bootstrap=True),
    ChangeRule(etcd_upgrade.check_version_steps),
    ChangeRule(etcd_upgrade.check_applied_arguments),
    ChangeRule(etcd_upgrade.check_patch_release),
    ChangeRule(version_changes.check_breaking_version_changes),
)
"""The changes that the cluster cannot make. The update stops before it changes anything."""

WARNINGS: tuple[ChangeRule[Finding], ...] = (
    ChangeRule(cluster_settings.check_name),
    ChangeRule(address_changes.check_untried_moves),
    ChangeRule(scheduling.check_control_plane_scheduling),
    ChangeRule(added_links.check_static_address),
    ChangeRule(node_changes.check_retiring_before_import, before_bootstrap=True),
    ChangeRule(talos_upgrade.check_unknown_versions),
    ChangeRule(version_changes.check_version_changes),
    ChangeRule(pinned_images.check_pinned_installers),
    ChangeRule(pinned_images.check_pinned_kubernetes),
    ChangeRule(pinned_images.check_schematic_kept),
    ChangeRule(pinned_images.check_own_installers),
    ChangeRule(cluster_settings.check_endpoint),
    ChangeRule(cluster_settings.check_excluded_endpoint),
    ChangeRule(volume_selectors.check_repaired_selectors),
    ChangeRule(volume_selectors.check_lost_volumes),
    ChangeRule(token_issuer.check_new_issuer),
    ChangeRule(untested_versions.check_rollback),
    ChangeRule(check_leftover_waivers),
    ChangeRule(secrets_encryption.check_leftover_acceptance),
    ChangeRule(create_only.check_architecture),
    ChangeRule(create_only.check_imported_secrets),
    ChangeRule(create_only.check_bootstrap_node),
    ChangeRule(create_only.check_recover_from),
)
"""The changes that have no effect, or one that the preview does not show."""

NOTES: tuple[ChangeRule[str], ...] = (
    ChangeRule(migration.describe_order, before_bootstrap=True),
    ChangeRule(migration.describe_point_of_no_return, before_bootstrap=True),
    ChangeRule(address_changes.describe_moves),
    ChangeRule(rotation.describe_rotations),
    ChangeRule(secrets_encryption.describe_next_step),
    ChangeRule(cni.describe_cni_change),
    ChangeRule(breaking_changes.describe_breaking_changes),
    ChangeRule(version_changes.describe_kept_behavior),
    ChangeRule(contract.describe_raise),
    ChangeRule(talos_upgrade.describe_unfinished_upgrades),
    ChangeRule(talos_upgrade.describe_upgrades),
    ChangeRule(kubernetes_upgrade.describe_upgrade),
    ChangeRule(create_only.describe_kept_secrets),
    ChangeRule(node_changes.describe_removals, guards_memberships=True),
    ChangeRule(held_nodes.describe_holds),
)
"""What the update will do to the nodes, in addition to what the preview shows."""


def analyze(change: StackChange, rules: Iterable[ChangeRule[Finding]]) -> list[Finding]:
    """Return the findings of ``ERRORS`` or ``WARNINGS`` that are not waived."""
    return [finding for finding in _run(change, rules) if not is_waived(change.topology, finding)]


def describe(change: StackChange) -> list[str]:
    """Return the notes about a change."""
    return list(_run(change, NOTES))


def next_record(change: StackChange) -> ChangeRecord:
    """Return what the state is to remember about an accepted change."""
    if not change.state.is_bootstrapped:
        return ChangeRecord(is_complete=True)
    record = replace(change.state.record, kept=change.observed.kept)
    record = breaking_changes.remember_values(change, record)
    record = node_changes.remember_names(change, record)
    return secrets_encryption.remember_unused_providers(change, record)


def _run(change: StackChange, rules: Iterable[ChangeRule[T]]) -> Iterator[T]:
    for rule in rules:
        if rule.applies_to(change.state):
            yield from rule.check(change)
