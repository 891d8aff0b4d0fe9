"""Store the release in the state, and stop the program at the state of a newer release."""

from collections.abc import Sequence

import pulumi

from talos_stacks.project.release import describe_newer_state, installed_release
from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.deployed import IS_IMPORTED
from talos_stacks.state.update_records import WRITTEN_BY, stored_releases

from .saved_plan import planned_release


def release_output() -> dict[str, str]:
    """Return the component output that names this release.

    An update with a saved plan names the release that made the plan, because Pulumi rejects any other output.
    """
    return {WRITTEN_BY: planned_release() or installed_release()}


def import_output() -> dict[str, bool]:
    """Return the output that marks an unfinished import, unless the saved plan of another release may lack it."""
    return {IS_IMPORTED: True} if release_output()[WRITTEN_BY] == installed_release() else {}


def is_newer_state(resources: Sequence[Resource]) -> bool:
    """Return whether a newer release has written these resources."""
    return bool(_describe_state(resources))


def reject_newer_state(resources: Sequence[Resource]) -> None:
    """Raise ``pulumi.RunError`` if a newer release has written these resources."""
    if problem := _describe_state(resources):
        raise pulumi.RunError(f"nothing was changed: {problem}")


def _describe_state(resources: Sequence[Resource]) -> str:
    return describe_newer_state(pulumi.get_stack(), stored_releases(StateIndex(resources)))
