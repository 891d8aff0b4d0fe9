"""Address the hints that Pulumi itself prints for the program and the lifecycle provider."""

import os
import re

from talos_stacks.core.console.hints import address_hints_to
from talos_stacks.core.environment import StackName, use_organization
from talos_stacks.core.internal_variables import LAB_PREFIX, RELAYS_MESSAGES
from talos_stacks.engine.flags import STACK_FLAGS
from talos_stacks.engine.tools.shims import is_on_users_path, scripts_folder
lazy from talos_stacks.engine import invocation

_UP = re.compile(r"(?<!the command `)talos-stacks up(?![\w-]| --all)")
"""A message says "the command `talos-stacks up`" where ``pulumi up`` would not do."""
_VARIABLES = {"--migrate": "TALOS_STACKS_MIGRATE", "--power-cycle": "TALOS_STACKS_POWER_CYCLE"}
"""The flags of our ``up`` that plain Pulumi takes as variables."""
_INSTALL = "To get the talos-stacks command, see docs/how-to/install.md."


def address_plain_hints(stack: str, text: str) -> str:
    """Address the commands in a message about a stack, unless a talos-stacks command relays the message and does so."""
    if os.environ.get(RELAYS_MESSAGES):
        return text
    selected = StackName.parse(os.environ.get("PULUMI_STACK", ""))
    name = StackName(stack)
    if "talos-stacks " in text:
        name = _find_name(stack, selected)
    organization = "" if os.environ.get(LAB_PREFIX) else name.organization  # a lab has its own state
    with use_organization(organization):
        text = address_hints_to("" if name == selected else stack, text)
    if "talos-stacks " in text and _has_only_pulumi(stack):
        return _for_plain_pulumi(text)
    return text


def _has_only_pulumi(stack: str) -> bool:
    """Return whether Pulumi runs this process for a user who can type ``pulumi``, but not ``talos-stacks``."""
    if os.environ.get(LAB_PREFIX) or is_on_users_path("talos-stacks"):
        return False
    return is_on_users_path("pulumi") and bool(invocation.invocations(stack))


def _for_plain_pulumi(text: str) -> str:
    """Replace our commands with Pulumi's, and say where to get those that Pulumi does not have."""
    text = text.replace("talos-stacks pulumi ", "pulumi ")
    for flag, variable in _VARIABLES.items():
        text = re.sub(rf"talos-stacks up {flag} ([^\s`]+)", rf"{variable}=\1 pulumi up", text)
    text = _UP.sub("pulumi up", text)
    if "`talos-stacks " in text and _INSTALL not in text and not (scripts_folder() / "talos-stacks").exists():
        return f"{text}\n{_INSTALL}"
    return text


def _find_name(stack: str, selected: StackName) -> StackName:
    """Return the stack's name as Pulumi got it. A provider has no other source for the organization."""
    for name in (*map(StackName.parse, invocation.option_values(*STACK_FLAGS)), selected):
        if name.stack == stack:
            return name
    return StackName(stack)
