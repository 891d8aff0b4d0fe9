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
class HealthChecks:
    """The checks and their timeout in seconds. It is false without any check."""

    checks: tuple[Check, ...] = ()
    timeout: float = 0.0
    has_schedulable_control_planes: bool = False

    def __bool__(self) -> bool:
        return bool(self.checks)

    @property
    def text(self) -> str:
        """The JSON form."""
        return json.dumps(asdict(self), sort_keys=True)

    @classmethod
    def parse(cls, text: str) -> "HealthChecks":
        """Parse the JSON form. An empty text has no checks."""
        values = json.loads(text or "{}")
        checks = tuple(Check(**check) for check in values.pop("checks", ()))
        return cls(checks, **values)


def is_skipped() -> bool:
    """Return whether the user skips the checks in this run."""
    return os.environ.get(SKIP) == "1"
