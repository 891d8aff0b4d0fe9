"""The rules that compare the stack file with the deployed state, in the order in which their results are printed."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace

from talos_stacks.clients.talos.machine_config import declared, dropped_objects, named_objects
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.machineconfig.checks.waivers import CHANGE_CHECKS, UNLISTED_NODES, check_waivers, is_waived
from talos_stacks.machineconfig.kubernetes_secrets import secret_key, secret_objects
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.update_records import ChangeRecord

from . import (
    cni,
    disks,
    kubeprism,
    kubernetes_version,
    migration,
    network,
    nodes,
    quorum,
    read_once,
    secrets,
    talos_version,
)
from .change import StackChange

_BOOTSTRAP_ONLY = ("manifests", "bootstrapOnly")
_WAIVABLE = (
    secrets.check_tokens_stay_valid,
    cni.check_cni_change,
    cni.check_ports_in_use,
    disks.check_lost_volumes,
    kubernetes_version.check_etcd_steps,
    kubernetes_version.check_etcd_arguments,
    kubernetes_version.check_etcd_patch_release,
    read_once.waivable_breaking_changes,
    migration.check_unmanaged_endpoint,
    nodes.check_renamed_workers,
    secrets.check_removed_providers,
    talos_version.waivable_version_changes,
)


@dataclass(frozen=True)
class ChangeRule[T]:
    """A function that reports on a change."""

    check: Callable[[StackChange], Iterable[T]]
    before_bootstrap: bool = False
    """Whether the rule also applies to a cluster that is not bootstrapped yet."""
    guards_memberships: bool = False
    """Whether the rule applies as soon as the state has a Membership, whose deletion erases a machine."""

    def applies_to(self, state: DeployedState) -> bool:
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
        # The Nodes are read after these rules, and only for a rotation.
        completed = CHANGE_CHECKS.keys() - ({UNLISTED_NODES} if change.pending.rotations else set())
        yield from check_waivers(change.topology, findings, CHECKS, completed=completed)


ERRORS: tuple[ChangeRule[Finding], ...] = (
    ChangeRule(secrets.check_rotation_counters, before_bootstrap=True),
    ChangeRule(migration.check_section_removed, before_bootstrap=True),
    ChangeRule(migration.check_up_to, before_bootstrap=True),
    ChangeRule(migration.check_control_plane_first, before_bootstrap=True),
    ChangeRule(migration.check_versions, before_bootstrap=True),
    ChangeRule(migration.check_vip_handover, before_bootstrap=True),
    ChangeRule(migration.check_unmanaged_endpoint, before_bootstrap=True),
    ChangeRule(nodes.check_held_nodes_run),
    ChangeRule(nodes.check_held_lockout),
    ChangeRule(check_handover),
    ChangeRule(nodes.check_missing_nodes, guards_memberships=True),
    ChangeRule(nodes.check_retiring_nodes),
    ChangeRule(nodes.check_roles, guards_memberships=True),
    ChangeRule(network.check_addresses),
    ChangeRule(network.check_imported_addresses, guards_memberships=True),
    ChangeRule(network.check_vacated_addresses),
    ChangeRule(nodes.check_reused_addresses, guards_memberships=True),
    ChangeRule(nodes.check_renamed_workers),
    ChangeRule(nodes.check_default_scheduling),
    ChangeRule(talos_version.check_contract),
    ChangeRule(talos_version.check_contract_support),
    ChangeRule(kubeprism.check_readiness_endpoint),
    ChangeRule(network.check_subnets),
    ChangeRule(network.check_load_balancers),
    ChangeRule(network.check_gateway_certificates),
    ChangeRule(secrets.check_tokens_stay_valid),
    ChangeRule(cni.check_cni_change),
    ChangeRule(cni.check_ports_in_use),
    ChangeRule(secrets.check_secrets_stay_readable),
    ChangeRule(secrets.check_removed_providers),
    ChangeRule(disks.check_disk_keys),
    ChangeRule(disks.check_lost_volumes),
    ChangeRule(read_once.check_breaking_changes),
    ChangeRule(kubernetes_version.check_upgrade_path),
    ChangeRule(kubernetes_version.check_removed_arguments),
    ChangeRule(talos_version.check_upgrade_path),
    ChangeRule(talos_version.check_config_at_boot),
    ChangeRule(talos_version.check_kubernetes_support),
    ChangeRule(quorum.check_two_member_upgrades),
    ChangeRule(quorum.check_two_member_moves),
    ChangeRule(talos_version.check_untested_backup),
    ChangeRule(kubernetes_version.check_secure_boot_kept),
    ChangeRule(kubernetes_version.check_talos_platform_kept),
    ChangeRule(talos_version.check_first_secure_boot, before_bootstrap=True),
    ChangeRule(kubernetes_version.check_etcd_steps),
    ChangeRule(kubernetes_version.check_etcd_arguments),
    ChangeRule(kubernetes_version.check_etcd_patch_release),
    ChangeRule(talos_version.check_breaking_version_changes),
)
"""The changes that the cluster cannot make. The update stops before it changes anything."""

WARNINGS: tuple[ChangeRule[Finding], ...] = (
    ChangeRule(network.check_cluster_name),
    ChangeRule(network.check_untried_moves),
    ChangeRule(nodes.check_control_plane_scheduling),
    ChangeRule(network.check_static_address),
    ChangeRule(nodes.check_retiring_before_import, before_bootstrap=True),
    ChangeRule(talos_version.check_unknown_versions),
    ChangeRule(talos_version.check_version_changes),
    ChangeRule(kubernetes_version.check_pinned_installers),
    ChangeRule(kubernetes_version.check_pinned_kubernetes),
    ChangeRule(kubernetes_version.check_schematic_kept),
    ChangeRule(kubernetes_version.check_own_installers),
    ChangeRule(network.check_endpoint),
    ChangeRule(disks.check_repaired_selectors),
    ChangeRule(disks.check_restored_values),
    ChangeRule(secrets.check_new_issuer),
    ChangeRule(talos_version.check_untested_rollback),
    ChangeRule(check_leftover_waivers),
    ChangeRule(secrets.check_leftover_acceptance),
    ChangeRule(read_once.check_architecture),
    ChangeRule(read_once.check_imported_secrets),
    ChangeRule(read_once.check_bootstrap_node),
    ChangeRule(read_once.check_recover_from),
)
"""The changes that have no effect, or one that the preview does not show."""

NOTES: tuple[ChangeRule[str], ...] = (
    ChangeRule(migration.describe_order, before_bootstrap=True),
    ChangeRule(migration.describe_point_of_no_return, before_bootstrap=True),
    ChangeRule(network.describe_moves),
    ChangeRule(secrets.describe_rotations),
    ChangeRule(secrets.describe_encryption_step),
    ChangeRule(cni.describe_cni_change),
    ChangeRule(read_once.describe_breaking_changes),
    ChangeRule(talos_version.describe_kept_behavior),
    ChangeRule(talos_version.describe_contract_raise),
    ChangeRule(talos_version.describe_unfinished_upgrades),
    ChangeRule(talos_version.describe_upgrades),
    ChangeRule(kubernetes_version.describe_upgrade),
    ChangeRule(read_once.describe_kept_secrets),
    ChangeRule(nodes.describe_removals, guards_memberships=True),
    ChangeRule(nodes.describe_holds),
)
"""What the update will do to the nodes, in addition to what the preview shows."""


def analyze(change: StackChange, rules: Iterable[ChangeRule[Finding]]) -> list[Finding]:
    """Return the findings of ``ERRORS`` or ``WARNINGS`` that are not waived."""
    return [finding for finding in _run(change, rules) if not is_waived(change.topology, finding)]


def describe(change: StackChange) -> list[str]:
    return list(_run(change, NOTES))


def next_record(change: StackChange) -> ChangeRecord:
    """Return what the state is to remember about an accepted change."""
    if not change.state.is_bootstrapped:
        return ChangeRecord(is_complete=True)
    record = replace(change.state.record, kept=change.observed.kept)
    record = read_once.remember_values(change, record)
    record = nodes.remember_names(change, record)
    return secrets.remember_unused_providers(change, record)


def _run[T](change: StackChange, rules: Iterable[ChangeRule[T]]) -> Iterator[T]:
    for rule in rules:
        if rule.applies_to(change.state):
            yield from rule.check(change)
