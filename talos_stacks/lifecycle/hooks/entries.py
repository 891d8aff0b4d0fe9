"""The entry of an outage or a rollout, and the ConfigMap in which it outlives a run that is killed.

An entry has no command: whoever can write to the cluster must not be able to run one on the operator's machine. The
functions that take a client raise KubernetesError.
"""

import json
from dataclasses import dataclass, replace
from enum import StrEnum
from ipaddress import ip_address

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.config_maps import merge_data, read_data
from talos_stacks.core.formats.records import owed_hook_command
from talos_stacks.lifecycle.hooks.spec import Hook, Reason, Result
from talos_stacks.lifecycle.node.spec import NodeRef

NAME = "talos-stacks-hooks"
ROLLOUT = "_rollout"
"""The key of the rollout. Every other key is a node's name, which has no underscore."""


class Phase(StrEnum):
    """How far this run has come with an entry."""

    INHERITED = "inherited"
    """An earlier run has left it."""
    STARTING = "starting"
    """The first hook has begun, and was not seen to succeed."""
    OPEN = "open"
    ENDING = "ending"
    FAILED = "failed"
    """The last hook has failed."""
    ENDED = "ended"


@dataclass(frozen=True)
class Entry:
    """The outage of a node, or without one a rollout."""

    node: NodeRef | None = None
    reason: Reason | None = None
    phase: Phase = Phase.STARTING
    owed: str = ""
    """The digest of the last hook that the stack had when the entry began, or "" if it had none."""
    result: Result | None = None
    """What the last hook has got, and gets again if it is repeated."""

    @property
    def key(self) -> str:
        return self.node.name if self.node else ROLLOUT

    @property
    def first_hook(self) -> Hook:
        return Hook.BEFORE_NODE if self.node else Hook.BEFORE_ROLLOUT

    @property
    def last_hook(self) -> Hook:
        return Hook.AFTER_NODE if self.node else Hook.AFTER_ROLLOUT

    @property
    def text(self) -> str:
        outage = {"address": self.node.address, "reason": self.reason} if self.node else {}
        return json.dumps({**outage, "phase": self.phase, "owed": self.owed, "result": self.result})

    @classmethod
    def parse(cls, key: str, text: str) -> Entry | None:
        """Return None for an invalid entry. The values reach a hook's arguments, so each must have its strict form."""
        try:
            fields = json.loads(text)
            result = Result(fields["result"]) if fields.get("result") else None
            entry = cls(phase=Phase(fields["phase"]), owed=owed_hook_command(fields), result=result)
            if key == ROLLOUT:
                return entry
            node = NodeRef(key, str(ip_address(str(fields["address"]).partition("%")[0])))
            return replace(entry, node=node, reason=Reason(fields["reason"])) if key[0].isalnum() else None
        except AttributeError, LookupError, TypeError, ValueError:
            return None


async def read(api: Client) -> dict[str, Entry]:
    """Return the valid entries by their keys. Only a run's own record can say that one is not inherited."""
    entries = (Entry.parse(key, text) for key, text in sorted((await read_data(api, NAME)).items()))
    return {entry.key: replace(entry, phase=Phase.INHERITED) for entry in entries if entry}


async def write(api: Client, entry: Entry) -> None:
    """Store an entry, or remove one that has ended."""
    await merge_data(api, NAME, {entry.key: None if entry.phase is Phase.ENDED else entry.text})
