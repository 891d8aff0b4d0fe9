"""Remember that a node's replacement has begun, so that repeating the command does not erase the new machine.

The state cannot tell a node that has just rejoined from one that is to be replaced. The start time is therefore kept
in a stack tag, which another machine, such as the next CI job, can read too.
"""

import hashlib
import json
from datetime import UTC, datetime

from talos_stacks.core import tokens
from talos_stacks.core.console.terminal import warn
from talos_stacks.engine.stack import PulumiStack, combined_output
from talos_stacks.state import StateIndex

_RECENT_UPDATES = 100


class ReplacementMarker:
    """The stack tag of one node's replacement."""

    def __init__(self, target: PulumiStack, node: str) -> None:
        self._target, self._node = target, node
        self._tag = f"talos-stacks:replace:{hashlib.sha256(node.encode()).hexdigest()[:16]}"  # at most 40 characters
        self.message = f"talos-stacks replace {node}"
        """Identifies the replacement's own updates in the stack's history."""

    def unfinished_since(self) -> datetime | None:
        """Return when a replacement began that neither this command nor another update has finished."""
        try:
            began = datetime.fromisoformat(self._target.run("stack", "tag", "get", self._tag).stdout.strip())
        except ValueError:  # there is no such tag
            return None
        history = self._target.run("stack", "history", "--json", "--page-size", str(_RECENT_UPDATES))
        for update in () if history.returncode else json.loads(history.stdout):
            is_other = update["kind"] == "update" and update["message"] != self.message
            if is_other and update["result"] == "succeeded" and datetime.fromisoformat(update["startTime"]) > began:
                return None
        return began

    def begin(self, began: datetime | None) -> None:
        """Set the tag, by default to the current time. A failure must not block the repair of a node."""
        result = self._target.run("stack", "tag", "set", self._tag, (began or datetime.now(UTC)).isoformat())
        if result.returncode:
            warn(
                f"the stack tag {self._tag} cannot be set ({combined_output(result)}); if this update stops after"
                f" {self._node} has rejoined, resume it with `talos-stacks up`, which does not erase the node again"
            )

    def finish(self) -> None:
        """Remove the tag."""
        result = self._target.run("stack", "tag", "rm", self._tag)
        if result.returncode:
            warn(f"the stack tag {self._tag} cannot be removed, so the next replacement of {self._node} needs --again")


def urns_to_replace(state: StateIndex, node: str, began: datetime | None) -> list[str]:
    """Return the node's resources to replace, without those that the replacement which ``began`` has created."""
    urns = state.replacement_urns().get(node, [])
    if began is None:
        return urns
    working = (item for item in state if item.exists and not item.creation_error)
    new = {item.urn for item in working if item.created and datetime.fromisoformat(item.created) > began}
    membership = state.existing(tokens.MEMBERSHIP).get(node)
    if membership and membership.urn in new:
        return []
    return [urn for urn in urns if urn not in new]
