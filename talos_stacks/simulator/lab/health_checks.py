"""Fit a stack's health checks to a rehearsal. The lab has no real workload, only the systems of the presets."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from talos_stacks.simulator.settings import STORAGE_SYSTEMS, parse_storage_systems
from talos_stacks.topology.node_ranges import mapping

_SELECTORS = ("namespace", "name", "labelSelector")
Settings = Mapping[str, Any]
"""The settings of a running lab."""


def available_presets(settings: Settings) -> Collection[str]:
    """Return the presets whose objects a lab can serve. A real API server has none."""
    chosen = parse_storage_systems(settings.get("storage") or "")
    return () if settings.get("kubernetes") else STORAGE_SYSTEMS if chosen is None else chosen


def checks_in(cluster: object) -> list[Mapping[str, Any]]:
    """Return the entries of a cluster's ``rollout.healthChecks``, each as a mapping."""
    checks = mapping(mapping(cluster).get("rollout")).get("healthChecks")
    entries = checks if isinstance(checks, list) else []
    return [{"preset": check} if isinstance(check, str) else mapping(check) for check in entries]


def fit_checks(cluster: Any, settings: Settings) -> None:
    """Keep only the presets that the lab serves, without their selectors, and the entries that are disabled."""
    if settings.get("fits_checks") and (checks := checks_in(cluster)):
        disabled = [check for check in checks if check.get("enabled") is False]
        named = [check.get("preset") for check in checks if check not in disabled]
        served = [name for name in sorted(available_presets(settings)) if name in named]
        cluster["rollout"]["healthChecks"] = [*served, *disabled]


def describe_unsimulated(cluster: object, settings: Settings) -> Iterator[str]:
    """Yield a warning for each check that `fit_checks` removes or changes."""
    for index, check in enumerate(checks_in(cluster) if settings.get("fits_checks") else ()):
        path, preset = f"rollout.healthChecks[{index}]", check.get("preset")
        if check.get("enabled") is False:
            continue
        if preset is None:
            yield f"{path} is not rehearsed, because the lab does not have your {check.get('kind')} objects."
        elif preset not in available_presets(settings):
            cause = "a real Kubernetes API server" if settings.get("kubernetes") else "this LAB_STORAGE"
            yield f"{path} is not rehearsed, because a lab with {cause} does not simulate {preset}."
        elif any(check.get(key) for key in _SELECTORS):
            yield f"{path} is rehearsed without its selectors, on the lab's own {preset} objects."
