"""Validation rules for the health checks of the workload."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.topology.topology import Topology


def check_health_check_keys(topology: Topology) -> Iterator[Finding]:
    """Require either a preset, or an API version, a kind and an expression, in each health check."""
    for index, check in enumerate(topology.rollout.health_checks):
        path = ("rollout", "healthChecks", index)
        required = {"apiVersion": check.api_version, "kind": check.kind, "expr": check.expr}
        if check.preset:
            for key, value in {**required, "heartbeat": check.heartbeat}.items():
                if value is not None:
                    hint = "remove it, or write a separate check without a preset"
                    yield Finding.at((*path, key), value, f"cannot be combined with the preset {check.preset}", hint)
        elif missing := [key for key, value in required.items() if value is None]:
            hint = "set apiVersion, kind and expr, or name a preset"
            yield Finding.at(path, NOTHING, f"lacks {join_names(missing)}", hint)


def check_health_check_hold(topology: Topology) -> Iterator[Finding]:
    """Reject a health check that must hold for longer than its timeout allows."""
    timeout = topology.rollout.health_check_timeout
    for index, check in enumerate(topology.rollout.health_checks):
        if check.enabled and check.hold_seconds >= timeout:
            message = f"must hold for {check.hold_seconds} s, but rollout.healthCheckTimeout is {timeout} s"
            hint = "raise the timeout, or lower holdFor"
            yield Finding.at(("rollout", "healthChecks", index), NOTHING, message, hint)
