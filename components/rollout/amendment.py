"""Apply a part of a node's next config early, because a step before its ConfigurationApply needs that part."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from talos_stacks.clients.talos import ApplyMode, Credentials, TalosError
from talos_stacks.clients.talos.errors import NO_RESPONSE
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until
from talos_stacks.lifecycle.node.config_markers import settled_configs
from talos_stacks.machinery import Configuration, parse_configuration

_TIMEOUT = 30.0  # seconds for a node that has just responded


@dataclass(frozen=True)
class Amendment:
    """An addition to the config that a node has. It needs no reboot, and a staged config stays staged."""

    description: str
    """Completes "applying" in messages."""
    extend: Callable[[Configuration], Configuration]
    """Extends the config on disk, which is also the active one unless it is staged."""
    extend_active: Callable[[Configuration], Configuration]
    """Extends the active config of a node that has staged another."""

    async def apply(self, machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> None:
        """Extend the node's config, unless it already has the addition. Raises NotReady and TalosError."""
        steps: dict[ApplyMode, str] = {}  # A retry must not read the configs again: the first step unstages one.

        async def attempt() -> Unmet | None:
            nonlocal steps
            try:
                client = await client_pool.client(machine)
                if not steps:
                    if isinstance(configs := await settled_configs(client), Unmet):
                        return configs
                    steps = self._plan((await client.version()).tag, configs)
                if steps:
                    wait_options.report(progress.activity(machine, f"applying {self.description}"))
                for mode, text in steps.items():
                    await client.apply(text, mode=mode)
            except TalosError as error:
                if error.code not in NO_RESPONSE:
                    raise
                return Unmet(error.message, error.hint, f"the node to accept {self.description}")
            return None

        async with wait_options.client_pool(credentials) as client_pool:
            await poll_until(machine, attempt, wait_options)

    async def apply_if_reachable(
        self, machine: Addressable, credentials: Credentials, wait_options: WaitOptions
    ) -> bool:
        """Extend the node's config, or return False if the node does not respond now."""
        wait_options = replace(wait_options, timeout=min(wait_options.timeout, _TIMEOUT))
        async with wait_options.client_pool(credentials) as client_pool:
            if await API_RESPONDS.unmet(client_pool, machine):
                return False
        await self.apply(machine, credentials, wait_options)
        return True

    def _plan(self, version: str, configs: Mapping[str, str]) -> dict[ApplyMode, str]:
        active = parse_configuration(configs["v1alpha1"], version)
        stored = parse_configuration(configs.get("persistent", configs["v1alpha1"]), version)
        for_boot = self.extend(stored)
        for_now = for_boot if stored == active else self.extend_active(active)
        live = {ApplyMode.NO_REBOOT: for_now.text} if for_now != active else {}
        return live | ({ApplyMode.STAGED: for_boot.text} if for_boot != (for_now if live else stored) else {})
