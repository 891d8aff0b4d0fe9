"""Take the precautions for a config that restarts a control plane's etcd, and leaves the node up.

From 1.15, Talos restarts etcd as soon as its settings change, whatever the other members do
(controllers/etcd/service.go). The pods keep running, so the node needs no drain.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.core.trees import is_within
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.local_etcd import read_local_etcd
from talos_stacks.lifecycle.health.polling import WaitOptions, assume, label, retry_unknown
from talos_stacks.lifecycle.health.propagation import SETTLE
from talos_stacks.lifecycle.health.pulling import pull_etcd
from talos_stacks.lifecycle.health.quorum import MemberOperation
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership, quorum_lock
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.impact_table import ETCD_SETTINGS
from talos_stacks.machinery.releases.talos_features import restarts_etcd_to_apply
from talos_stacks.machinery.sections import parse_shared

_IMAGE = ("cluster", "etcd", "image")


@contextlib.asynccontextmanager
async def guarding_etcd_restart(
    task: Outage, config: str, credentials: Credentials, wait_options: WaitOptions
) -> AsyncIterator[None]:
    """Let the block apply a config without a reboot. If that restarts etcd, the block runs behind the quorum check.

    The node's own version and active config decide. Raises NotReady, TalosError and OperationError.
    """
    async with contextlib.AsyncExitStack() as lock:
        async with wait_options.client_pool(credentials) as client_pool:
            if task.is_control_plane and await _restarts_etcd(task, config, client_pool, wait_options):
                await _pull_new_image(task, config, client_pool)
                await lock.enter_async_context(quorum_lock(task.machine, credentials, wait_options))
                await _prepare(task, client_pool, wait_options)
                lock.push_async_callback(asyncio.sleep, SETTLE)  # The next quorum check must see the member stop.
        yield


async def _restarts_etcd(task: Outage, config: str, client_pool: ClientPool, wait_options: WaitOptions) -> bool:
    async def query() -> bool | Unknown:
        try:
            client = await client_pool.client(task.machine)
            talos = (await client.version()).release
            if talos is None or not restarts_etcd_to_apply(talos):
                return False
            effects = effects_of_texts(await client.machine_configuration(), config, talos.minor)
        except TalosError as error:
            return Unknown.from_error(error)
        return any(is_within(effect.setting, *ETCD_SETTINGS) for effect in effects)

    consequence = f"{label(task.machine)}: its config is unreadable, so the new one may restart etcd"
    return assume(await retry_unknown(query, wait_options), True, wait_options.report, consequence)


async def _pull_new_image(task: Outage, config: str, client_pool: ClientPool) -> None:
    """Talos stops the member before it pulls. A member that is down has nothing to lose, and this may repair it."""
    image = parse_shared(config).find(*_IMAGE)
    if not image:
        return
    client = await client_pool.client(task.machine)
    service = (await read_local_etcd(client)).service
    if service and service.up and (failure := await pull_etcd(client, image)):
        raise OperationError(
            f"{label(task.machine)}: was not changed: {failure.seen}; {failure.hint}; if the pull needs another change"
            " in the files, run `up` with only that change first"
        )


async def _prepare(task: Outage, client_pool: ClientPool, wait_options: WaitOptions) -> None:
    decision = await etcd.wait_for_quorum_check(
        MemberOperation.GOES_DOWN,
        task.machine,
        task.control_planes,
        client_pool.credentials,
        wait_options=wait_options,
        accept_loss=task.accept_quorum_loss,
        may_come_up=False,
    )
    if decision.non_voters:
        risk = f"restarts etcd with reduced fault tolerance: {decision.message}"
        wait_options.report(progress.warning(task.machine, risk))
    wait_options.report(progress.activity(task.machine, "its new config restarts etcd"))
    if any(peer != task.machine for peer in task.control_planes):
        member = EtcdMembership(task, client_pool, wait_options)
        await member.hand_off_vip()
        await member.forfeit_leadership()
