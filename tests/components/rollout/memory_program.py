"""What the Pulumi program does around the steps of an update, for the cluster in memory."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock, patch

import pulumi
from talos_stacks.components.rollout.upgrade_preflight import InstallerPullError
from talos_stacks.components.update import unfinished_update
from talos_stacks.components.update.machines import finish_update
from talos_stacks.components.update.unfinished_update import StoredUpdate

from talos_stacks.clients.kubernetes import DrainError, KubernetesError
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.rollout.order import TimeLimitReached
from talos_stacks.lifecycle.rollout.scheduler import RolloutStopped
from talos_stacks.lifecycle.snapshots.storage import SnapshotError

STEP_ERRORS = (
    *(pulumi.RunError, OperationError, RolloutStopped, TimeLimitReached, SnapshotError, InstallerPullError),
    *(NotReady, TalosError, KubernetesError, DrainError),
)
"""Pulumi shows the message of a hook's exception. These have one that is meant for the user."""


async def run_program(rollout, topology, state, credentials, take_steps, delete=None):
    """Run the real beginning and end of an update around ``take_steps()``, even if that has nothing to do.

    ``delete()`` plays Pulumi's deletions, which follow a program that has succeeded.
    """

    async def fetch_kubeconfig():
        await take_steps()
        return "kubeconfig"

    update = StoredUpdate(state, topology)
    await update.begin(
        SimpleNamespace(urn=pulumi.Output.from_input("urn")), rollout.registry.configs, SimpleNamespace(keys=())
    )
    change = SimpleNamespace(plan=SimpleNamespace(topology=topology), deployed=state, dropped_machines=())
    obstacles = SimpleNamespace(to_deletion=AsyncMock(), rejections=Mock())
    shared = SimpleNamespace(
        credentials=pulumi.Output.from_input(credentials), update=update, obstacles=obstacles, owed_hooks=None
    )
    kubeconfig = SimpleNamespace(future=fetch_kubeconfig)
    # An Output would copy an error into tasks that only Pulumi's runtime retrieves.
    with patch.object(pulumi.Output, "from_input", lambda coroutine: coroutine):
        end = finish_update(change, shared, rollout, kubeconfig)
    last_actions = []
    with patch.object(unfinished_update, "after_last_step", last_actions.append):
        await end
    if delete:
        await delete()
    for action in last_actions:
        await action()
