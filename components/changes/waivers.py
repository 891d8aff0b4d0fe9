"""The rule that reports waivers for changes that the update does not make."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.machineconfig.checks.waivers import CHANGE_CHECKS, check_waivers

from . import cni, etcd_upgrade, token_issuer, version_changes
from .change import StackChange

_WAIVABLE = (
    token_issuer.check_tokens_stay_valid,
    cni.check_cni_change,
    cni.check_ports_in_use,
    etcd_upgrade.check_version_steps,
    etcd_upgrade.check_applied_arguments,
    version_changes.waivable_version_changes,
)


def check_leftover_waivers(change: StackChange) -> Iterator[Finding]:
    """Warn about a waiver for a change that this update does not make, because it would hide a later one."""
    if any(waiver.check in CHANGE_CHECKS for waiver in change.topology.waivers):
        findings = (finding for rule in _WAIVABLE for finding in rule(change))
        yield from check_waivers(change.topology, findings, CHECKS, completed=CHANGE_CHECKS)
