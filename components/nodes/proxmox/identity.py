"""Tell a node's VM from another guest that has its ID, and record the UUID of each VM that has none yet."""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.findings import Finding
from talos_stacks.platforms.proxmox.guests import MANUAL, Guest, VmIdentity, forget_command
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import VM_IDENTITY, identity_output
from talos_stacks.topology import Node

from ...runtime.sdk import is_dry_run
from ..base import PlatformArgs
from ..machine_reports import MachineReport, MachineReports, reject_import
from .deployed import DeployedVm
from .observations import Observation, Observations
from .provider import vm_of


def identity_problem(name: str, vm: DeployedVm, observation: Observation) -> str:
    """Return why the observed guest is not a node's VM, with the fix. It continues a sentence after the node's name.

    It is empty for the node's VM. The caller reports a guest that is missing or could not be read.
    """
    guest = _guest_of(observation)
    if guest is None:
        return ""
    if vm.contradiction:
        return vm.contradiction
    return vm.identity(name).problem(guest)


class Identities:
    """What one update learns about the VMs whose UUID the state lacks."""

    def __init__(self, args: PlatformArgs, vms: dict[str, DeployedVm], observations: Observations) -> None:
        """``learn`` adds its results to ``vms``, for the checks that follow."""
        self._vms, self._observations = vms, observations
        self._state = StateIndex(args.state)
        failed = {name for name, machine in self._state.machines.items() if machine.creation_error}
        self.replaced = {*args.replaced, *failed}
        """The nodes whose VMs this update replaces."""
        self._unrecorded = {name for name, vm in vms.items() if not vm.uuid}
        self._awaiting_import: dict[str, str] = {}
        """The UUID of each VM that gets its name and its pool only in this update."""

    async def learn(self, reports: MachineReports) -> None:
        """Compare the VMs with what their nodes report. Raises ``pulumi.RunError`` if an import has a wrong VM."""
        nodes = {node.name: node for node in (*reports.topology.nodes, *reports.topology.retiring)}
        vm_ids = {node.name: vm_of(node).vm_id for node in reports.importing}
        if is_dry_run():
            self._expect_unfinished_imports(reports.topology.nodes)
        else:
            vm_ids |= {name: self._vms[name].vm_id for name in sorted(self._unrecorded & nodes.keys())}
        observed = dict(zip(vm_ids, await asyncio.gather(*map(self._observations.first, vm_ids.values())), strict=True))
        guests = {name: guest for name, observation in observed.items() if (guest := _guest_of(observation))}
        answers = await reports.read(nodes[name] for name in guests)
        errors: list[Finding] = []
        for node in reports.importing:
            errors += self._check_import(node, observed[node.name], answers.get(node.name), reports, nodes.keys())
        reject_import(errors)
        for name in sorted(guests.keys() & self._unrecorded):
            self._learn_existing(name, guests[name], answers)

    def outputs(self, name: str, vm_id: pulumi.Output[int], pool: str) -> dict[str, Any]:
        """Return the output of a node's component if its record changes. Each registration writes the whole state."""
        vm = self._vms.get(name)
        is_new = vm is None or name in self.replaced
        if not is_new and name not in self._unrecorded:
            return {}
        if is_dry_run():  # a saved plan must allow any value
            return {VM_IDENTITY: pulumi.UNKNOWN}
        if uuid := self._awaiting_import.get(name):
            return {VM_IDENTITY: vm_id.apply(lambda _: identity_output(uuid))}
        if vm is None or is_new:
            return {VM_IDENTITY: vm_id.apply(lambda number: self._read_new(name, int(number), pool))}
        if vm.uuid:
            return {VM_IDENTITY: identity_output(vm.uuid, self._state.machines[name].created)}
        return {}

    def stored_outputs(self, name: str) -> Mapping[str, Any]:
        """Return the outputs of a node's component. A registration replaces all of them."""
        component = self._state.recorded(tokens.PROXMOX_NODE).get(name)
        return component.outputs if component else {}

    async def _read_new(self, name: str, vm_id: int, pool: str) -> dict[str, str] | None:
        """Return the record of a VM that this update has created. If it cannot be read, the next update learns it."""
        guest = _guest_of(await self._observations.now(vm_id))
        if guest is None or VmIdentity(name, vm_id, pools=[pool]).difference(guest):
            return None
        return identity_output(guest.uuid)

    def _expect_unfinished_imports(self, nodes: Collection[Node]) -> None:
        """Such a VM still has its old name and pool. Only the update can ask its node, and it does so before a step."""
        for node in nodes:
            if node.is_imported and node.name in self._unrecorded and self._state.machines[node.name].is_protected:
                self._vms[node.name] = replace(self._vms[node.name], is_confirmed=True)

    def _check_import(
        self,
        node: Node,
        observation: Observation,
        answer: MachineReport | None,
        reports: MachineReports,
        names: Collection[str],
    ) -> Iterator[Finding]:
        vm_id, location = vm_of(node).vm_id, (*reports.topology.place_of(node), "vmId")
        guest = _guest_of(observation)
        if not observation.has_token:
            pulumi.log.warn(f"could not check whether VM {vm_id} is that of {node.name}: the stack has no API token")
        elif observation.error:
            yield Finding.at(location, vm_id, f"cannot be read: {observation.error}", "run the same command again")
        elif guest is None:
            return  # The provider reports it.
        elif guest.name != node.name and guest.name in names:
            hint = f"correct the ID; if it is the VM of {node.name}, run `qm set {vm_id} --name {node.name}`"
            yield Finding.at(location, vm_id, f"is named {guest.name}, which is another node", hint)
        elif answer is None:
            return  # Only the update asks the node.
        elif answer.error:
            yield reports.unanswered(node, answer)
        elif not guest.uuid or guest.uuid != answer.uuid:
            message = (
                f"is not the VM of {node.name}: it has the UUID {guest.uuid or 'none'}, but Talos at {node.address}"
                f" reports {answer.uuid or 'none'}"
            )
            yield Finding.at(location, vm_id, message, "use the ID of the VM whose `smbios1` has the reported UUID")
        else:
            self._awaiting_import[node.name] = guest.uuid

    def _learn_existing(self, name: str, guest: Guest, answers: Mapping[str, MachineReport]) -> None:
        vm, reported = self._vms[name], answers[name].uuid
        has_name_and_pool = not VmIdentity(name, vm.vm_id, pools=vm.pools).difference(guest)
        if not guest.uuid:
            return
        if reported == guest.uuid:
            self._vms[name] = replace(vm, uuid=guest.uuid, is_confirmed=True)
            if not has_name_and_pool and name not in self.replaced and self._state.machines[name].is_protected:
                self._awaiting_import[name] = guest.uuid
        elif evidence := _contradicting_evidence(name, guest, answers):
            contradiction = (
                f"has the VM ID {vm.vm_id}, but {evidence}, so that guest is left alone; run `{forget_command(name)}`,"
                f" and then import the node's own VM with its `vmId` and `adopt: true` ({MANUAL})"
            )
            self._vms[name] = replace(vm, contradiction=contradiction)
            pulumi.log.warn(f"{name} {contradiction}")
        elif has_name_and_pool and not vm.is_imported:  # An earlier release gave both to any VM that it imported.
            self._vms[name] = replace(vm, uuid=guest.uuid)


def _contradicting_evidence(name: str, guest: Guest, answers: Mapping[str, MachineReport]) -> str:
    for other, answer in answers.items():
        if answer.uuid == guest.uuid:
            return f"{other} reports the UUID of that guest"
    if reported := answers[name].uuid:
        return f"the node reports the UUID {reported}, and that guest has {guest.uuid}"
    return ""


def _guest_of(observation: Observation) -> Guest | None:
    if observation.guest is None or observation.error:
        return None
    return Guest.of(observation.guest, observation.vm)
