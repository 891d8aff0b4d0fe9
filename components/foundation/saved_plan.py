"""Keep to a plan that an earlier release has saved. Pulumi rejects any resource or protection that a plan lacks."""

import json
from pathlib import Path

import pulumi

from talos_stacks.pulumi_cli.invocation import option_values
from talos_stacks.pulumi_state import StateResource


def is_allowed_by_plan(urn_suffix: str, *, as_protected: bool = False) -> bool:
    """Return False if this update follows a saved plan that lacks a resource, or its protection."""
    files = option_values("--plan", stack=pulumi.get_stack())
    try:
        resources = json.loads(Path(files[-1]).read_bytes())["resourcePlans"]
    except (OSError, ValueError, LookupError):
        return True
    goals = (plan.get("goal") for urn, plan in resources.items() if urn.endswith(urn_suffix))
    return any(goal and (StateResource.of(goal).is_protected or not as_protected) for goal in goals)
