"""Remove nodes from the cluster in memory."""

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership


def membership(memory, name, **fields):
    return memory.task(Membership, name, **({"labels": ("STATE", "EPHEMERAL"), "reboot": True} | fields))


async def remove(memory, name, **fields):
    memory.clock.limit = memory.clock.now + 60
    await remove_node(membership(memory, name, **fields), memory.credentials, memory.report)


async def assert_rejected(memory, name, fact, **fields):
    """Require that the removal fails with an error that names the fact, and that it changes nothing."""
    with pytest.raises(OperationError, match=fact):
        await remove(memory, name, **({"timeout": 1} | fields))
    assert memory.changes == []
