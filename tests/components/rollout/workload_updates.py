"""Updates of a stack in memory whose change breaks an application."""

import asyncio
from unittest.mock import AsyncMock

import pulumi

from talos_stacks.lifecycle.rollout.reboot import RollingReboot


def rolling_reboot(stack):
    memory = stack.memory
    wait_options = memory.wait_options(timeout=stack.topology.rollout.timeout)
    return RollingReboot(stack.topology, stack.state.nodes, memory.credentials, wait_options)


async def reboot(stack, *names):
    await rolling_reboot(stack).run(names, AsyncMock())


def has_changed(memory, name):
    return any(step.endswith(f" {name}") and not step.startswith(("annotate", "Pull")) for step in memory.changes)


async def errors_of(*steps):
    return [str(result) for result in await asyncio.gather(*steps, return_exceptions=True) if result]


async def update(stack, step, *names):
    """Take a step on each node and end the update, as Pulumi does. Return the errors, each on a line."""
    errors = await errors_of(*map(step, names))
    if not errors:
        try:
            await stack.rollout.workload.finish()
        except pulumi.RunError as error:
            errors.append(str(error))
    return "\n".join(errors)
