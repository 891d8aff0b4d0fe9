"""The comments that mark a config which a node runs in try mode, or ahead of its ConfigurationApply.

Talos does not report a trial, so the tried config says so in a comment, which Talos keeps. During a trial, any other
apply is unsafe, even a dry run: it stops the timer. A second trial would revert to the first one's config.
Source: ApplyConfiguration in v1alpha1_server.go and RollbackToConfigAfter in v1alpha1_runtime.go, Talos 1.10 to 1.14.
"""

import contextlib
import re
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import partial

from talos_stacks.clients.talos import ApplyMode, Client, Credentials, TalosError
from talos_stacks.clients.talos.errors import INTERRUPTED
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until, retry_unknown
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet

GRACE = 15.0
"""Seconds by which a revert may be late, because Talos starts its timer only when it has validated the config."""
ON_TRIAL = Unmet(
    "the node still runs it",
    "run `up` again after rollout.tryTimeout",
    "Talos to revert the network change that an interrupted update has tried",
)
_PREFIX = "# talos-stacks: in try mode until "
_TIME_FORMAT = "%Y-%m-%dT%H:%M:%S.%f%z"
_MARK = re.compile(rf"{_PREFIX}(\d{{4}}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{{6}}\+0000)\n")


def mark_as_tried(config: str, seconds: float) -> str:
    """Return the text to apply for a trial that starts now. No two trials have the same text."""
    return f"{_PREFIX}{datetime.fromtimestamp(time.time() + seconds, UTC):{_TIME_FORMAT}}\n{config}"


def trial_end(active: str) -> datetime | None:
    """Return when Talos reverts a node's active config, or None if it was not applied for a trial."""
    mark = _MARK.match(active)
    return datetime.strptime(mark[1], _TIME_FORMAT) if mark else None


def is_on_trial(configs: Mapping[str, str]) -> bool:
    """Return whether a node with these configs, by ID, has a revert ahead. An overdue one no longer counts."""
    end = trial_end(configs.get("v1alpha1", ""))
    return end is not None and time.time() < end.timestamp() + GRACE


async def wait_for_configs(
    machine: Addressable, credentials: Credentials, wait_options: WaitOptions
) -> Mapping[str, str] | Unknown:
    """Return a node's configs by ID once it has no revert ahead. A node in maintenance mode has none.

    The result is unknown if the node keeps answering with an error. Raises NotReady if it does not answer.
    """

    async def query() -> Mapping[str, str] | Unknown:
        try:
            return await poll_until(machine, partial(settled_configs, await client_pool.client(machine)), wait_options)
        except TalosError as error:
            return {} if await in_maintenance(client_pool, machine) else Unknown.from_error(error)

    async with wait_options.client_pool(credentials) as client_pool:
        return await retry_unknown(query, wait_options)


async def settled_configs(client: Client) -> Mapping[str, str] | Unmet:
    """Return a node's configs by ID, unless it has a revert ahead or does not respond. Raises TalosError."""
    try:
        configs = await client.machine_configurations()
    except TalosError as error:
        if error.code not in INTERRUPTED:
            raise
        return Unmet(error.message, error.hint, "the node to return its machine config")
    return ON_TRIAL if is_on_trial(configs) else configs


MARK = "# talos-stacks: applied ahead of the state\n"
"""Starts a config that the state does not have yet. Talos keeps it, so it tells the next update whose config it is."""


async def running_early_config(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> str:
    """Return the node's active config if it has the mark, and otherwise "", as for a node that does not respond."""
    async with wait_options.client_pool(credentials) as client_pool:
        with contextlib.suppress(TalosError):
            active = await (await client_pool.client(machine)).machine_configuration()
            if active.startswith(MARK):
                return active
    return ""


async def unstage(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> None:
    """Take back an early config that the node has not booted, unless the node is going down or does not respond."""
    async with wait_options.client_pool(credentials) as client_pool:
        with contextlib.suppress(TalosError):
            client = await client_pool.client(machine)
            configs = await client.machine_configurations()
            active, stored = configs.get("v1alpha1", ""), configs.get("persistent", "")
            if stored.startswith(MARK) and stored != active and not (await client.machine_status()).stage.is_going_down:
                await client.apply(active, mode=ApplyMode.STAGED)
