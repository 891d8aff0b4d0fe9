"""Read the running stack from its backend, with Pulumi's built-in functions."""

import asyncio
from typing import Any

import pulumi

_TORN_READ = "failed to load checkpoint: EOF"
"""A file backend truncates the checkpoint's attributes file in each write (``setAttrs`` in gocloud.dev's fileblob)."""
_PAUSES = (0.02, 0.1, 0.25, 0.5, 1.0, 2.0)


async def read_stack_outputs() -> Any:
    """Return the result of ``readStackOutputs``."""
    return await _read("pulumi:pulumi:readStackOutputs", "name")


async def read_resource_outputs() -> Any:
    """Return the result of ``readStackResourceOutputs``."""
    return await _read("pulumi:pulumi:readStackResourceOutputs", "stackName")


async def _read(function: str, argument: str) -> Any:
    """Repeat a read that coincides with a write of this update."""
    arguments = {argument: f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}"}
    for pause in _PAUSES:
        try:
            return await pulumi.runtime.invoke_async(function, arguments)
        except Exception as error:  # the SDK raises a plain Exception
            if _TORN_READ not in str(error):
                raise
        await asyncio.sleep(pause)
    return await pulumi.runtime.invoke_async(function, arguments)
