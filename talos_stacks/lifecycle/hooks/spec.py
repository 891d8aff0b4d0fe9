"""The hooks of a stack, as the program passes them to the provider."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any

from talos_stacks.core.formats.state import convert_last_hooks

_REMEMBERED = 8
"""How many versions of the hooks the state keeps."""


class Hook(StrEnum):
    """The keys of ``rollout.hooks``, in the order in which they run."""

    BEFORE_ROLLOUT = "beforeRollout"
    BEFORE_NODE = "beforeNode"
    AFTER_NODE = "afterNode"
    AFTER_ROLLOUT = "afterRollout"


_LAST_HOOKS = (Hook.AFTER_NODE, Hook.AFTER_ROLLOUT)


class Reason(StrEnum):
    """Why a node goes down."""

    REBOOT = "reboot"
    UPGRADE = "upgrade"
    ROLLBACK = "rollback"
    POWER_OFF = "power-off"
    WIPE = "wipe"
    REJOIN = "rejoin"
    REPLACE = "replace"
    REMOVE = "remove"

    @property
    def erases(self) -> bool:
        return self in (Reason.WIPE, Reason.REJOIN, Reason.REPLACE, Reason.REMOVE)


class Result(StrEnum):
    """How an outage or a rollout has ended."""

    SUCCEEDED = "succeeded"
    FAILED = "failed"
    INTERRUPTED = "interrupted"


@dataclass(frozen=True)
class Kubeconfig:
    """A hook's kubeconfig and the URL of its API server. Both are empty if no API server is ready."""

    text: str = field(default="", repr=False)
    server: str = ""


Commands = Mapping[str, Sequence[str]]
"""The arguments of each `Hook` that is set."""


@dataclass(frozen=True)
class Hooks:
    """The settings of ``rollout.hooks``. ``timeout`` is in seconds, for one command."""

    commands: Commands = field(default_factory=dict, hash=False)
    cluster: str = ""
    timeout: float = 0.0
    secrets: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The name of the stack secret in each variable."""

    def __bool__(self) -> bool:
        return bool(self.commands)

    @classmethod
    def parse(cls, values: Mapping[str, Any]) -> Hooks:
        commands = {name: tuple(arguments) for name, arguments in values.get("commands", {}).items()}
        return cls(**{**values, "commands": commands})

    def digest(self, hook: Hook) -> str:
        """Return what identifies a hook's command without revealing it, or "" if the hook is not set."""
        arguments = self.commands.get(hook)
        return hashlib.sha256(json.dumps(arguments).encode()).hexdigest()[:16] if arguments else ""


NO_HOOKS = Hooks()


@dataclass(frozen=True)
class Supplies:
    """What hooks need besides the topology. The state keeps it, because a revert can remove a hook that is owed."""

    remembered: tuple[Hooks, ...] = ()
    """The last hooks that an earlier run may owe, the oldest first."""
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The values of the stack secrets that hooks name, as far as they are known."""

    @property
    def text(self) -> str:
        return json.dumps(asdict(self), sort_keys=True)

    @classmethod
    def parse(cls, text: str) -> Supplies:
        values = convert_last_hooks(json.loads(text))
        return cls(tuple(map(Hooks.parse, values["remembered"])), values["secrets"])

    def including(self, hooks: Hooks, secrets: Mapping[str, str]) -> Supplies:
        """Add the stack's present hooks, with the values of their secrets."""
        remembered = self.remembered
        if last := {str(hook): tuple(hooks.commands[hook]) for hook in _LAST_HOOKS if hook in hooks.commands}:
            earlier = [other for other in remembered if other.commands != last]
            remembered = (*earlier, replace(hooks, commands=last))[-_REMEMBERED:]
        names = {name for known in (*remembered, hooks) for name in known.secrets.values()}
        values = {**self.secrets, **secrets}
        return Supplies(remembered, {name: values[name] for name in names & values.keys()})
