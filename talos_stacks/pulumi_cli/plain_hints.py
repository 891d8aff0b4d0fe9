"""Address the hints that Pulumi itself prints for the program and the lifecycle provider."""

import os

from talos_stacks.internal_variables import LAB_PREFIX, RELAYS_MESSAGES
from talos_stacks.pulumi_cli.flags import STACK_FLAGS
from talos_stacks.pulumi_cli.hints import address_hints_to
from talos_stacks.pulumi_cli.organization import StackName, use_organization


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
        return address_hints_to("" if name == selected else stack, text)


def _find_name(stack: str, selected: StackName) -> StackName:
    """Return the stack's name as Pulumi got it. A provider has no other source for the organization."""
    from talos_stacks.pulumi_cli.invocation import option_values  # slow to import

    for name in (*map(StackName.parse, option_values(*STACK_FLAGS)), selected):
        if name.stack == stack:
            return name
    return StackName(stack)
