"""``VmLegacy``: a VM. One that starts from a Talos image becomes a simulated machine."""

from collections import Counter
from typing import Any, override

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import power, site, vm_migration, vm_rules, vm_state, vm_update
from talos_stacks.simulator.fake_providers.proxmoxve.session import ProxmoxResource, Session, check_tags
from talos_stacks.simulator.fake_providers.proxmoxve.store import StorageLocks, check_idle, check_unlocked
from talos_stacks.simulator.fake_providers.proxmoxve.vm_update import VmUpdate
from talos_stacks.simulator.fake_providers.proxmoxve.volumes import with_pending
from talos_stacks.simulator.fake_providers.resource import PartialCreateError, ProviderError, get, warn
from talos_stacks.simulator.fake_providers.schema import Failure, ResourceSchema
from talos_stacks.simulator.fake_providers.terraform import with_stored_zeros
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, changed_properties

_COMPUTED = ("vmId", "name", "macAddresses", "ipv4Addresses", "ipv6Addresses", "networkInterfaceNames")
_NOT_REFRESHED = ("vmId", "disks", *vm_state.NO_AGENT_DATA, "macAddresses")
_NETWORK_INPUTS = ("networkDevices", "started")
"""The inputs whose change makes the guest agent's data unknown (``CustomizeDiff`` in network/schema.go)."""
_ROOT_ONLY = {"kvmArguments": "args", "hookScriptFileId": "hookscript"}
#: CPU types that lack x86-64-v2, which Talos requires.
_TOO_OLD = frozenset({"qemu32", "qemu64", "kvm32", "kvm64", "486", "pentium", "pentium2", "pentium3", "athlon"})


class Vm(ProxmoxResource):
    """A VM. Its id is its VMID. The source is proxmoxtf/resource/vm/vm.go in bpg/terraform-provider-proxmox."""

    uses_plugin_sdk = is_autonamed = True
    defaults, plan_defaults = vm_rules.DEFAULTS, vm_rules.DEPRECATED_DEFAULTS
    optional_computed = vm_rules.COMPUTED

    def __init__(self, schema: ResourceSchema, session: Session, machines: SimulatorClient) -> None:
        super().__init__(schema, session)
        self._machines = machines
        self._storage_locks = StorageLocks()

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        return vm_rules.check(inputs)

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """The VMID, MAC addresses and guest agent data are computed."""
        planned = {**({} if state else dict.fromkeys(_COMPUTED, UNKNOWN)), **inputs}
        if "disks" in inputs:
            planned["disks"] = vm_update.plan_disks(state, inputs["disks"])
        tags, previous = inputs.get("tags"), get(state, "tags", default=[])
        if isinstance(tags, list) and Counter(tags) == Counter(previous):  # The order is ignored, but not the number.
            planned["tags"] = previous
        if state and any(
            with_stored_zeros(planned.get(key), state.get(key)) != state.get(key) for key in _NETWORK_INPUTS
        ):
            planned |= dict.fromkeys(vm_state.NO_AGENT_DATA, UNKNOWN)
        return planned

    @override
    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Return the changed properties that replace the VM. For another ID, the bridge cannot tell which one does."""
        return ["__meta" if name == "vmId" else name for name in vm_update.replacements(state, planned, changed)]

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create the VM, and boot it if ``started`` is set. ``vmCreateCustom`` keeps a VM that fails to start."""
        self._session.reach(planned["nodeName"])
        self._check_token_permissions(planned)
        if self._session.uses_token and "cdrom" in planned and get(planned, "cdrom", "fileId") in (None, "", "cdrom"):
            # ``$check_storage_access`` in qemu-server's API: that is the host's drive, and the guide's role lacks this.
            raise site.missing_permission("/, Sys.Console")
        for datastore in dict.fromkeys(vm_state.datastores(planned).values()):
            await self._storage_locks.allocate(planned["nodeName"], datastore)
        with self._session.store.transaction() as state:
            number = vm_state.allocate_vmid(planned, state)
            vm = vm_state.with_computed({**planned, "vmId": number})
            if "disks" in vm:
                vm["disks"] = vm_update.create_disks(vm)
            image = vm_state.boot_image(vm, state)
            vm_state.check_references(vm, state)
            if self._session.uses_token:
                check_tags(state, (), vm.get("tags") or ())
            state["vms"][str(number)] = vm_state.new_entry(vm, image)
        try:
            if vm["started"] and not vm.get("template"):
                self._claim_host_resources(vm)
                await self._boot(vm, image)
        except ProviderError as error:
            self._mark_stopped(str(number))
            raise PartialCreateError(str(error), str(number), vm) from error
        return str(number), vm

    def _claim_host_resources(self, vm: Properties) -> None:
        with self._session.store.transaction() as state:
            vm_state.check_start(vm, state)
            state["vms"][str(vm["vmId"])]["running"] = True

    def _mark_stopped(self, resource_id: str) -> None:
        with self._session.store.transaction() as state:
            state["vms"][resource_id]["running"] = False

    async def _boot(self, vm: Properties, image: dict[str, Any] | None) -> None:
        """Create the simulated machine when a VM starts for the first time."""
        cpu = get(vm, "cpu", "type", default="qemu64")
        if image is None:
            await warn(f"VM {vm['name']} will not boot in the lab: none of its disks comes from a Talos image")
        elif cpu in _TOO_OLD:
            await warn(f"VM {vm['name']} will be unreachable: Talos halts on CPU type {cpu}, which lacks x86-64-v2")
        else:
            await _wait_for_agent(vm, image)
            await power.drop_predecessors(self._session.store, self._machines, vm)
            uuid = self._session.store.read()["vms"][str(vm["vmId"])]["uuid"]
            await self._machines.create(power.hardware(uuid, vm, image))
            if vm_state.is_cut_off(vm):
                await self._machines.set_connected(uuid, is_connected=False)
            with self._session.store.transaction() as state:
                state["vms"][str(vm["vmId"])]["machine"] = True

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Return the VM's current configuration, host and power state, if it still exists."""
        self._session.authorize()
        stored = self._session.store.read()["vms"].get(resource_id)
        if stored is None:
            return None
        self._session.reach(stored["node"])
        reported = vm_state.reported(stored, state, running=await power.is_running(stored, self._machines))
        configuration = {name: value for name, value in reported.items() if name not in _NOT_REFRESHED}
        disks = {"disks": vm_update.read_disks(state, reported["disks"])} if "disks" in state else {}
        return {**state, **configuration, **disks}

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Import a VM by ``HOST/VMID``. Like the real provider, it ignores HOST and looks up the actual one."""
        self._session.authorize()
        _, slash, number = resource_id.partition("/")
        if not slash:
            raise ProviderError(f"unexpected format of ID ({resource_id}), expected node/id")
        stored = self._session.store.read()["vms"].get(number)
        if stored is None:
            raise ProviderError(f"VM {number} does not exist")
        self._session.reach(stored["node"])
        reported = vm_state.reported(stored, {}, running=await power.is_running(stored, self._machines))
        return number, {**reported, "disks": vm_update.imported_disks(reported["disks"])}

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the VM, and reboot it if the real provider would. A VM that then fails to start stays off."""
        self._session.reach(state["nodeName"])
        # ``vmUpdate`` sends a setting that needs root only if it has changed.
        self._check_token_permissions({name: planned.get(name) for name in changed_properties(state, planned)})
        vm_update.check_update(state, planned)
        if planned["nodeName"] != state["nodeName"]:
            await self._migrate(resource_id, state, planned)
        vm = vm_state.with_computed(planned)
        before = self._session.store.read()
        stored = before["vms"].get(resource_id)
        if stored is None:
            raise ProviderError(f"VM {resource_id} does not exist")
        vm_update.check_host(resource_id, stored["node"], vm["nodeName"])
        vm_state.check_references(vm, before)
        if self._session.uses_token and "tags" in changed_properties(state, vm):
            check_tags(before, stored["has"].get("tags") or (), vm.get("tags") or ())
        stored["running"] = await power.is_running(stored, self._machines)
        changes_disks, failure = "disks" in changed_properties(state, planned), None
        with self._session.store.transaction() as store:
            updated = store["vms"][resource_id]
            updated["running"] = stored["running"]
            update = VmUpdate(store, resource_id, state, vm)
            update.write_configuration(changes_disks=changes_disks)
            try:
                update.finish(changes_disks=changes_disks)
            except ProviderError as error:
                failure = error
        await self._update_machine(stored, updated, has_stopped=update.has_stopped)
        if failure:
            raise failure
        if stored["running"] and not update.has_stopped and update.reboot_reasons:
            await warn(f"VM {vm['name']}: a reboot is required to apply {', '.join(update.reboot_reasons)}")
        if not stored["machine"] and vm["started"]:
            await self._boot(vm, stored.get("image"))
        elif stored["machine"] and stored.get("image") and "agent" in changed_properties(state, vm):
            await _wait_for_agent(vm, stored["image"])
        if not vm.get("disks"):
            return vm
        return {**vm, "disks": vm_update.read_disks(vm, with_pending(updated)["disks"])}  # ``vmUpdate`` ends so

    async def _migrate(self, resource_id: str, state: Properties, planned: Properties) -> None:
        """Migrate the VM before any other change, as ``vmUpdate`` does. HA migrates a VM that it manages."""
        stored = self._session.store.read()["vms"].get(resource_id, {})
        vm_update.check_host(resource_id, stored.get("node"), state["nodeName"])
        needed = ("/", "Sys.Console") if stored.get("ha") else (f"/vms/{resource_id}", "VM.Migrate")
        for path, privilege in (("/", "Sys.Audit"), needed):
            if self._session.uses_token and site.lacks_privilege(privilege):
                raise site.missing_permission(f"{path}, {privilege}")
        if power.ha_state(stored) == "ignored" and await power.is_running(stored, self._machines):
            raise ProviderError(f"failed to initiate HA migration: service 'vm:{resource_id}' is not HA managed")
        target = planned["nodeName"]
        self._session.reach(target)
        await vm_migration.migrate(self._session.store, self._machines, resource_id, target, planned["timeoutMigrate"])

    async def _update_machine(self, before: dict[str, Any], after: dict[str, Any], *, has_stopped: bool) -> None:
        """Give the VM's machine the devices and the power state that an update has left in the state file."""
        uuid, old, new = before["uuid"], before["has"], after["has"]
        if new["disks"] and any(old.get(name) != new.get(name) for name in ("disks", "scsiHardware")):
            await self._machines.set_disks(uuid, power.describe_disks(new["disks"], new["scsiHardware"]))
        if power.static_address(new) not in ("", power.static_address(old)):
            await self._machines.set_address(uuid, power.static_address(new))
        if not before["machine"]:
            return
        if vm_state.is_cut_off(new) != vm_state.is_cut_off(old):
            await self._machines.set_connected(uuid, is_connected=not vm_state.is_cut_off(new))
        if before["running"] != after["running"]:
            await self._machines.power(uuid, "on" if after["running"] else "off")
        elif has_stopped:
            await self._machines.power(uuid, "cycle")

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        """Delete the VM and its machine, unless the VM is protected.

        ``hung: true`` in the VM's entry of the state file simulates a guest that ignores a shutdown. Proxmox VE stops
        it after the timeout, which is when ``vmDelete`` gives up.
        """
        self._session.reach(state["nodeName"])
        stored = self._session.store.read()["vms"].get(resource_id, {})
        vm_update.check_host(resource_id, stored.get("node"), state["nodeName"])
        check_unlocked(stored)
        check_idle(stored)
        shuts_down = stored["running"] and get(state, "agent", "enabled") and not state.get("stopOnDestroy")
        if shuts_down and stored.get("hung"):
            self._mark_stopped(resource_id)
            raise ProviderError("VM shutdown: timeout while waiting for task")
        if stored["has"].get("protection"):
            raise ProviderError(f"can't remove VM {resource_id} - protection mode enabled")
        with self._session.store.transaction() as store:
            del store["vms"][resource_id]
        if stored["machine"]:
            await self._machines.delete(stored["uuid"])

    def _check_token_permissions(self, planned: Properties) -> None:
        if not self._session.uses_token:
            return
        for index, device in enumerate(get(planned, "hostpcis", default=[])):
            if device.get("id"):
                hint = f"use hostpcis[{index}].mapping"
                raise site.ApiError(f"only root can set '{device['device']}' config for non-mapped devices: {hint}")
        for name, option in _ROOT_ONLY.items():
            if planned.get(name):
                raise site.ApiError(f"only root can set '{option}' config")


async def _wait_for_agent(vm: Properties, image: dict[str, Any]) -> None:
    """Warn where the real provider would wait for 15 minutes, and then warn."""
    if vm_state.lacks_guest_agent(vm, image):
        vm.update(vm_state.NO_AGENT_DATA)
        await warn(f"VM {vm['name']}: the guest agent is enabled but not in the image: every wait times out")
