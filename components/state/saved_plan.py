"""Read the plan of ``pulumi up --plan``."""

import json
from contextlib import suppress
from pathlib import Path
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.invocation import invocations, option_values
from talos_stacks.state import StateIndex, StateResource, urn_type
from talos_stacks.state.update_records import WRITTEN_BY


def reject_used_plan(state: StateIndex) -> None:
    """Raise ``pulumi.RunError`` if the cluster has had an update since the plan of this update was saved."""
    if file := _plan_file():
        from talos_stacks.engine.saved_plans import require_unused  # slow to import

        try:
            require_unused(state, file)
        except PulumiError as error:
            raise pulumi.RunError(str(error)) from None


def planned_release() -> str:
    """Return the release that saved the plan of this update, or "" if there is no plan or it names none."""
    for urn, resource in _planned_resources().items():
        if urn_type(urn) in (tokens.MACHINE_SECRETS, tokens.FOUNDATION) and resource.get("state"):
            return str(resource["state"].get(WRITTEN_BY, ""))
    return ""


def is_allowed_by_plan(urn_suffix: str, *, as_protected: bool = False) -> bool:
    """Return False if the plan of this update lacks a resource, or its protection. Pulumi would reject either."""
    resources = _planned_resources()
    if not resources:
        return True
    goals = (resource.get("goal") for urn, resource in resources.items() if urn.endswith(urn_suffix))
    return any(goal and (StateResource.of(goal).is_protected or not as_protected) for goal in goals)


def _planned_resources() -> dict[str, Any]:
    if file := _plan_file():
        with suppress(OSError, ValueError, LookupError):
            return dict(json.loads(file.read_bytes())["resourcePlans"])
    return {}


def _plan_file() -> Path | None:
    stack = pulumi.get_stack()
    plans = option_values("--plan", stack=stack)
    if not plans:
        return None
    folder = next((command.folder for command in invocations(stack)), None) or Path()
    file = folder / plans[-1]
    return file if file.is_file() else None  # a pipe cannot be read again
