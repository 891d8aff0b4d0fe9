"""The health checks of a stack, as the program passes them to the provider."""

import json
import os
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field

SKIP = "TALOS_STACKS_SKIP_HEALTH_CHECKS"
"""The environment variable that skips all checks if it is 1."""
GUIDE = "docs/how-to/health-checks.md"


@dataclass(frozen=True)
class Check:
    """An entry of ``rollout.healthChecks``. Keys that are not set are empty."""

    preset: str = ""
    api_version: str = ""
    kind: str = ""
    namespace: str = ""
    name: str = ""
    labels: Mapping[str, str] = field(default_factory=dict, hash=False)
    expr: str = ""
    heartbeat: str = ""
    hold_for: float = 0.0


@dataclass(frozen=True)
class WorkloadCheck:
    """The settings of ``rollout.workloadCheck``. A ``timeout`` of 0 means ``rollout.timeout``."""

    is_enabled: bool = True
    excluded_namespaces: tuple[str, ...] = ()
    timeout: float = 0.0


DEFAULT_WORKLOAD_CHECK = WorkloadCheck()


@dataclass(frozen=True)
class HealthChecks:
    """The user's checks and their timeout in seconds, and the built-in check. It is false without any of the former."""

    checks: tuple[Check, ...] = ()
    timeout: float = 0.0
    has_schedulable_control_planes: bool = False
    workloads: WorkloadCheck = DEFAULT_WORKLOAD_CHECK

    def __bool__(self) -> bool:
        return bool(self.checks)

    @property
    def text(self) -> str:
        """The JSON form. It omits the defaults of the built-in check, so that a stored provider has no diff."""
        values = asdict(self)
        if self.workloads == DEFAULT_WORKLOAD_CHECK:
            del values["workloads"]
        return json.dumps(values, sort_keys=True)

    @classmethod
    def parse(cls, text: str) -> "HealthChecks":
        """Parse the JSON form. An empty text has no checks."""
        values = json.loads(text or "{}")
        checks = tuple(Check(**check) for check in values.pop("checks", ()))
        workloads = values.pop("workloads", {})
        workloads["excluded_namespaces"] = tuple(workloads.get("excluded_namespaces", ()))
        return cls(checks, **values, workloads=WorkloadCheck(**workloads))


def is_skipped() -> bool:
    """Return whether the user skips the checks in this run."""
    return os.environ.get(SKIP) == "1"
