"""The resources about what runs on a machine: its services, its etcd member and its VIPs."""

import json
from collections.abc import Iterator

from talos_stacks.clients.talos.gen.resources_pb2 import EtcdSpecSpec
from talos_stacks.simulator.machine.pulls import etcd_image
from talos_stacks.simulator.machine.resources import wire
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType
from talos_stacks.simulator.machine.services.registry import services


def _services(session: ResourceContext) -> Iterator[Item]:
    """Yield the running services. The resource of a stopped service is deleted until it starts again."""
    for service in services(session):
        if service.state == "Running":
            unknown = service.healthy is None
            yaml_spec = {"running": True, "healthy": bool(service.healthy), "unknown": unknown}
            yield Item(
                service.id, wire.message((1, True), (2, bool(service.healthy)), (3, unknown)), json.dumps(yaml_spec)
            )


def _etcd_member(session: ResourceContext) -> Iterator[Item]:
    if session.etcd and session.etcd.member:
        member = f"{session.etcd.member:016x}"
        yield Item("local", wire.message((1, member)), json.dumps({"memberID": member}))


def _etcd_spec(session: ResourceContext) -> Iterator[Item]:
    if session.settings.is_control_plane:
        yield Item.of("etcd", EtcdSpecSpec(image=etcd_image(session)))


def _cmdline(session: ResourceContext) -> Iterator[Item]:
    line = " ".join(session.entry.cmdline)
    yield Item("cmdline", wire.message((1, line)), json.dumps({"cmdline": line}))


def _vips(session: ResourceContext) -> Iterator[Item]:
    """Yield an AddressSpec for each VIP that the machine holds. Other addresses are not simulated."""
    for vip in session.vips:
        if vip.held:
            address = f"{vip.ip}/{128 if ':' in vip.ip else 32}"
            yield Item(f"vip/eth0/eth0/{address}", wire.message((2, "eth0")), json.dumps({"address": address}))


_SERVICE_COLUMNS = (("Running", "{.running}"), ("Healthy", "{.healthy}"), ("Health Unknown", "{.unknown}"))
SERVICES: tuple[ResourceType, ...] = (
    ResourceType("Services.v1alpha1.talos.dev", "runtime", ("svc",), _services, columns=_SERVICE_COLUMNS),
    ResourceType("EtcdMembers.etcd.talos.dev", "etcd", (), _etcd_member, columns=(("Member ID", "{.memberID}"),)),
    ResourceType("EtcdSpecs.etcd.talos.dev", "etcd", (), _etcd_spec),
    ResourceType("KernelCmdlines.runtime.talos.dev", "runtime", ("cmdline",), _cmdline),
    ResourceType("AddressSpecs.net.talos.dev", "network-config", (), _vips),
)
