"""The steps around the provider's update of a VM: check it, stop it, change its disks, and see the result."""

from collections.abc import Collection, Mapping
from functools import partial

import pulumi

from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.findings import join_names

from ...runtime.sdk import is_dry_run
from ..hooks import run_error_hooks
from .deployed import DeployedVm
from .observations import start_vm, stop_vm
from .obstacles import VmChange, find_obstacles, obstacles_to_start, ongoing_work, unusable_observation
from .provider import API_TOKEN
from .queries import Queries, warn_without_token
from .shared_vms import SharedVms


class VmUpdates:
    """The updates of the stack's VMs. In an update, each step reads its VM again."""

    def __init__(
        self, vms: Mapping[str, DeployedVm], queries: Queries, shared_vms: SharedVms, moving: Collection[str]
    ) -> None:
        """``moving`` names the nodes that get another address."""
        self._vms = vms
        self._queries = queries
        self._shared_vms = shared_vms
        self._moving = moving
        self._changes: dict[str, VmChange] = {}
        self._checked: dict[str, ObservedVm] = {}
        """Each VM as its last check saw it."""
        self._bindings: dict[str, pulumi.ResourceHookBinding] = {}
        self._prepare_hook = pulumi.ResourceHook("prepare a VM for the provider", self._prepare_or_fail)
        self._start_hook = pulumi.ErrorHook("start a VM after a failed update", self._start_again)

    def hooks(self, name: str, gates: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
        """Return a VM's hooks. It is stopped after the gates, and started again before they learn of a failure."""
        hooks = pulumi.ResourceHookBinding.merge(pulumi.ResourceHookBinding(on_error=[self._start_hook]), gates)
        hooks = pulumi.ResourceHookBinding.merge(hooks, pulumi.ResourceHookBinding(before_update=[self._prepare_hook]))
        self._bindings[name] = hooks
        return hooks

    def is_kept_running(self, name: str) -> bool:
        """Return whether HA manages a node's VM."""
        return name in self._checked and self._checked[name].is_ha_managed

    async def obstacles(self, name: str, update: pulumi.ResourceHookArgs | None) -> list[str]:
        """Return why an update of a node's VM would fail, or its deletion if ``update`` is None."""
        if (deployed := self._vms.get(name)) is None:  # it is being imported
            return []
        change = None
        if update:
            change = self._changes[name] = VmChange.of(update, deployed, self._shared_vms.shared.get(name))
        observations = self._queries.observations
        read = observations.first if is_dry_run() else observations.now
        observation = await read(deployed.vm_id)
        if not observation.has_token:
            if change and change.rewrites_disks:
                return [
                    "cannot change its disks without an API token, because that detaches every disk that the stack file"
                    f" does not list, such as a CSI volume; set {API_TOKEN} to an API token"
                ]
            warn_without_token(f"the identity, lock, protection and disks of {name}")
            return []
        if problem := unusable_observation(name, deployed, observation):
            return [problem]
        assert observation.vm is not None  # noqa: S101 - a usable observation has one
        vm = self._checked[name] = observation.vm
        obstacles = list(find_obstacles(vm, deployed, change))
        if change and change.powers_off and vm.is_ha_managed and name in self._moving:
            resource = f"ha-manager set vm:{vm.vm_id} --state"
            obstacles.append(
                f"cannot change its address while HA manages its VM; run `{resource} ignored` before this update, and"
                f" `{resource} started` after it"
            )
        if change and change.tags is not None:
            obstacles += await self._tag_obstacles(name, vm.tags ^ set(change.tags))
        return obstacles

    async def unconfirmed_change(self, name: str) -> str:
        """Describe what a VM does not show of the update that the provider has reported as done."""
        if name not in self._checked or name not in self._changes:
            return ""
        observation = await self._queries.observations.now(self._vms[name].vm_id)
        if observation.vm is None:
            problem = f"its VM could not be read after the update ({observation.error or 'it is gone'})"
        elif differences := list(self._changes[name].differences(observation.vm)):
            problem = f"after the update, its VM {', '.join(differences)}"
        elif not observation.vm.is_running:
            problem = f"its VM is off after the update; start it with `qm start {observation.vm.vm_id}`"
        else:
            return ""
        return f"{problem}; look at the VM's tasks in Proxmox VE, and run `talos-stacks up --refresh`"

    async def _tag_obstacles(self, name: str, tags: Collection[str]) -> list[str]:
        try:
            rejected = await self._queries.require(f"the tags of {name}", lambda client: client.rejected_tags(tags))
        except ProxmoxError as error:
            return [f"gets other tags, but whether the token may set them is unknown ({error}); run the command again"]
        if not rejected:
            return []
        return [
            f"needs its tags {join_names(rejected)} changed, which the datacenter's tag options forbid; set User Tag"
            " Access to free, remove these from Registered Tags, or give the token Sys.Modify on /"
        ]

    async def _prepare_or_fail(self, update: pulumi.ResourceHookArgs) -> None:
        try:
            await self._prepare(update)
        except pulumi.RunError as error:
            await run_error_hooks(update, error, self._bindings[update.name])
            raise

    async def _prepare(self, update: pulumi.ResourceHookArgs) -> None:
        """Do what the provider does not, once the gates have drained the node.

        The gates shut Talos down, unless its API does not answer or HA would start the VM again. The provider does not
        reliably stop a VM that still runs then: it migrates the VM live, and restarts nothing for a tag.
        """
        name = update.name
        if name in self._checked:
            if obstacles := await self.obstacles(name, update):  # again, because a drain may take long
                raise pulumi.RunError("\n".join(f"{name} {obstacle}" for obstacle in obstacles))
            if self._changes[name].powers_off:
                await self._stop(name, self._checked[name])
        await self._shared_vms.change(name)

    async def _stop(self, name: str, vm: ObservedVm) -> None:
        # HA is about to start a VM whose guest has shut down on its own.
        is_about_to_run = vm.is_ha_managed and vm.ha_state not in ("stopped", "disabled")
        if not vm.is_running and not is_about_to_run:
            return
        pulumi.log.info(f"{name}: Proxmox VE shuts its VM down")
        try:
            await self._queries.require(f"the VM of {name}", partial(stop_vm, vm=vm))
        except ProxmoxError as error:
            raise pulumi.RunError(f"{name}: its VM could not be stopped, so it was not changed: {error}") from None

    async def _start_again(self, failure: pulumi.ErrorHookArgs) -> bool:
        """Start a VM that a failed update has left off, or say why it stays off. Pulumi never retries the update."""
        name = failure.name
        was_updated = failure.failed_operation == "update" and name in self._checked
        if was_updated and (message := await self._start(name, self._vms[name])):
            pulumi.log.warn(message)
        return False

    async def _start(self, name: str, deployed: DeployedVm) -> str:
        observation = await self._queries.observations.now(deployed.vm_id)
        vm, start = observation.vm, f"`qm start {deployed.vm_id}`"
        if (problem := unusable_observation(name, deployed, observation)) or vm is None:
            return f"the VM of {name} may be off, and was not started: {name} {problem}"
        if vm.is_running:
            return ""
        if reasons := [*ongoing_work(vm), *obstacles_to_start(vm)]:
            return (
                f"the VM of {name} is off, and was not started: {name} {reasons[0]}. To start it by hand afterward, run"
                f" {start} on {vm.host}"
            )
        try:
            await self._queries.require(f"the VM of {name}", partial(start_vm, vm=vm))
        except ProxmoxError as error:
            return (
                f"the VM of {name} is off, and does not start: {error}; revert the change and run `talos-stacks up`,"
                f" or remove the cause and run {start} on {vm.host}"
            )
        return f"{name}: its update has failed, so its VM was started again"
