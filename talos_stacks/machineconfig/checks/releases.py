"""Check the Talos release of a node against its release record."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, NEXT_TALOS, defects_of

_FROM_RELEASE_TABLES = ("argument-conflict", "etcd-image", "own-argument")
"""The checks that depend on the arguments which a Talos release passes to a component."""


def check_release_defects(final: FinalConfig) -> Iterator[Finding]:
    """Reject a Talos release that was withdrawn or has a published serious defect."""
    talos, image = final.topology.talos_of(final.node), final.node.image
    path = ("images", image, "talos") if final.topology.image_of(final.node).talos else ("versions", "talos")
    for defect in defects_of(talos):
        if defect.trigger and not _is_set(final, *defect.trigger):
            continue
        if defect.scheduler_only and not final.node.is_controlplane:
            continue
        message = f"{defect.problem} (https://github.com/siderolabs/talos/issues/{defect.issue})"
        finding = Finding.at(path, talos, message, f"use the latest {talos.contract} release")
        yield replace(finding, is_guess=defect.scheduler_only and not final.find("cluster", "scheduler", "config"))


def as_warning_if_untested(final: FinalConfig, finding: Finding) -> Finding:
    """Turn an error into a warning if it rests on a table that does not cover the node's Talos version."""
    is_assumed = finding.check in _FROM_RELEASE_TABLES and final.topology.talos_of(final.node).contract == NEXT_TALOS
    if not is_assumed or is_waived(final.topology, finding):
        return finding
    message = f"{finding.message} (if Talos {NEXT_TALOS} behaves like {NEWEST_TALOS})"
    return replace(finding, message=message, check="unverified-argument")


def _is_set(final: FinalConfig, kind: str, field: str) -> bool:
    return any(document.values.get(field) for document in final.configuration.of_kind(kind))
