"""The resources about what runs on a machine: its services, its etcd member and its VIPs."""

import json
from collections.abc import Iterator
from typing import TYPE_CHECKING

from talos_stacks.simulator.machine.api import wire
from talos_stacks.simulator.machine.resources.base import Item, Kind
from talos_stacks.simulator.machine.services.registry import services
from talos_stacks.simulator.schematic import kernel_arguments_in

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session


def _services(session: "Session") -> Iterator[Item]:
    """Only those that run: one that stops is gone, and comes back when it starts again."""
    for service in services(session):
        if service.state == "Running":
            unknown = service.healthy is None
            shown = {"running": True, "healthy": bool(service.healthy), "unknown": unknown}
            yield Item(service.id, wire.message((1, True), (2, bool(service.healthy)), (3, unknown)), json.dumps(shown))


def _etcd_member(session: "Session") -> Iterator[Item]:
    if session.etcd and session.etcd.member:
        member = f"{session.etcd.member:016x}"
        yield Item("local", wire.message((1, member)), json.dumps({"memberID": member}))


def _cmdline(session: "Session") -> Iterator[Item]:
    machine = session.machine
    schematic = machine.world.registry.schematics.get(session.entry.schematic, "")
    line = " ".join((f"talos.platform={machine.hardware.platform}", *kernel_arguments_in(schematic)))
    yield Item("cmdline", wire.message((1, line)), json.dumps({"cmdline": line}))


def _vips(session: "Session") -> Iterator[Item]:
    """Of the address specs, only those of the VIPs that the machine holds."""
    for vip in session.vips:
        if vip.held:
            address = f"{vip.ip}/{128 if ':' in vip.ip else 32}"
            yield Item(f"vip/eth0/eth0/{address}", wire.message((2, "eth0")), json.dumps({"address": address}))


_SERVICE = (("Running", "{.running}"), ("Healthy", "{.healthy}"), ("Health Unknown", "{.unknown}"))
SERVICES: tuple[Kind, ...] = (
    Kind("Services.v1alpha1.talos.dev", "runtime", ("svc",), _services, columns=_SERVICE),
    Kind("EtcdMembers.etcd.talos.dev", "etcd", (), _etcd_member, columns=(("Member ID", "{.memberID}"),)),
    Kind("KernelCmdlines.runtime.talos.dev", "runtime", ("cmdline",), _cmdline),
    Kind("AddressSpecs.net.talos.dev", "network-config", (), _vips),
)
