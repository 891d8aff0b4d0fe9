"""The stack tag in which the destroy of a bare-metal cluster records what Pulumi's state cannot say.

Pulumi deletes the configs from the state before it resets a node, and a reset machine may be as silent as one that is
cut off. So the state of an unfinished destroy shows neither that nodes were configured, nor that one was reset.
"""

import asyncio
from collections.abc import Mapping

from talos_stacks.engine.engine import Engine
from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.stack import PulumiStack, combined_output

TAG = "talos-stacks:destroy"
CONFIGURED = "configured"
"""The value while a control plane node has a config, and none was seen to be reset."""
_RESET = "reset:"
"""Precedes the name of a control plane node that was reset."""
_UNRECORDED = f"the stack tag {TAG} cannot be set, so if this destroy stops, the next one does not know its progress"


def read_record(stack: PulumiStack) -> str:
    """Return the tag's value, or "" if there is none."""
    result = stack.run("stack", "tag", "get", TAG)
    return "" if result.returncode else result.stdout.strip()


def reset_node_in(record: str) -> str:
    """Return the control plane node whose reset the value records, or ""."""
    return record.removeprefix(_RESET) if record.startswith(_RESET) else ""


def write_record(stack: PulumiStack, reset_node: str, environment: Mapping[str, str] | None = None) -> str:
    """Record that this control plane node was reset, or with "" that none was. Return a warning if that fails."""
    value = f"{_RESET}{reset_node}" if reset_node else CONFIGURED
    result = stack.run("stack", "tag", "set", TAG, value, environment=environment)
    return f"{_UNRECORDED}: {combined_output(result)}" if result.returncode else ""


async def write_from_provider(stack_name: str, reset_node: str) -> str:
    """Like `write_record`, for the stack of the Pulumi that runs this process. A tag needs no lock."""

    def write() -> str:
        engine = Engine.of_stack(stack_name)
        return write_record(engine.stack, reset_node, engine.environment)

    try:
        return await asyncio.to_thread(write)
    except PulumiError as error:
        return f"{_UNRECORDED}: {error}"
