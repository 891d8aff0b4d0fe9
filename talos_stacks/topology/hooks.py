"""The key ``rollout.hooks``: the user's own commands around each outage of a node, and around a rollout."""

import re
import shlex
from collections.abc import Sequence
from typing import Annotated

from pydantic import AfterValidator, BeforeValidator, Field, StrictStr

from talos_stacks.core.secrets.public import public_command
from talos_stacks.topology.model import Model, reject
from talos_stacks.topology.types import Integer, secret_name, with_pattern

VARIABLES = ("HOOK_NAME", "HOOK_CLUSTER", "HOOK_NODE", "HOOK_ADDRESS", "HOOK_REASON", "HOOK_RESULT")
_LIST_HINT = "list the program and each argument, as in [kubectl, get, nodes]"


def _not_a_line(raw: object) -> object:
    if isinstance(raw, str):
        reject("is a string, but no shell runs a hook", _LIST_HINT)
    return raw


def _argument(text: object) -> str:
    if not isinstance(text, str):
        reject("is not a string", "put it in quotes")
    if "\0" in text:
        reject("has a NUL character", "remove it")
    for name in re.findall(r"\$\((HOOK_\w*)\)", text):
        if name not in VARIABLES:
            reject(f"has the unknown variable {name}", f"use one of {', '.join(VARIABLES)}")
    return text


def has_script(arguments: Sequence[str]) -> bool:
    """Return whether a command gives a shell its script, as [sh, -c, SCRIPT] does."""
    return any(re.fullmatch(r"-[a-z]*c", argument) for argument in arguments)


def _command(arguments: tuple[str, ...]) -> tuple[str, ...]:
    if not arguments or not arguments[0]:
        reject("names no program", _LIST_HINT)
    if " " in arguments[0]:
        reject("begins with a shell line, but no shell runs a hook", _LIST_HINT)
    if not has_script(arguments) and (variable := re.search(r"\$\{?(HOOK_\w+|KUBECONFIG)", " ".join(arguments))):
        reject("has a shell variable, but no shell runs a hook", f"write it as $({variable[1]})")
    return arguments


Command = Annotated[
    tuple[Annotated[StrictStr, BeforeValidator(_argument)], ...], BeforeValidator(_not_a_line), AfterValidator(_command)
]
_VARIABLE_HINT = "use letters, digits and _, and neither KUBECONFIG nor a name that starts with a digit or HOOK_"
Variable = Annotated[
    str,
    *with_pattern(r"(?!HOOK_|KUBECONFIG$)[A-Za-z_][A-Za-z0-9_]*", "a valid variable name", _VARIABLE_HINT, "WEBHOOK"),
]


class Hooks(Model):
    """Your own commands, each a program and its arguments. They run in the project's folder, without a shell."""

    before_rollout: Command | None = None
    """Runs once, before the first node changes. If it fails, no node does."""
    before_node: Command | None = None
    """Runs once for each outage, before the node is drained. If it fails, the node stays up."""
    after_node: Command | None = None
    """Runs once the node and its workloads are back, or its outage has failed. The next node waits for it."""
    after_rollout: Command | None = None
    """Runs once, after the last node or after a failure."""
    secrets: dict[Variable, Annotated[str, *secret_name("chatWebhook")]] = Field(default_factory=dict)
    """The environment variables that hold a stack secret, each with the name of its secret."""
    timeout: Annotated[Integer, Field(ge=1)] = 600
    """How long each command may run, in seconds."""

    @property
    def commands(self) -> dict[str, tuple[str, ...]]:
        """The commands that are set, by their keys, in the order in which they run."""
        commands = {
            "beforeRollout": self.before_rollout,
            "beforeNode": self.before_node,
            "afterNode": self.after_node,
            "afterRollout": self.after_rollout,
        }
        return {key: arguments for key, arguments in commands.items() if arguments}

    def describe(self) -> list[str]:
        """Return one line for each command, as a plan shows it: with only what is clearly public."""
        return [f"{key}: {shlex.join(public_command(arguments))}" for key, arguments in self.commands.items()]
