"""What an update does to a server through its BMC."""

import asyncio
from functools import partial
from http import HTTPStatus
from unittest.mock import AsyncMock

from talos_stacks.clients.redfish import RedfishError, RedfishSystem
from talos_stacks.clients.talos.gen.resources_pb2 import SystemInformationSpec
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle import servers
from talos_stacks.platforms.bare_metal.servers import POWER_CYCLE, BootIso
from talos_stacks.topology import load
from tests.cli.etcd_restore.project import node_entry
from tests.e2e.support.small import small_cluster
from tests.memory_cluster.calls import ALWAYS, Call
from tests.memory_cluster.errors import LostConnectionError
from tests.search.memory.cluster import populate
from tests.search.memory.world import Effect, Trial

_QUERIES = ("read", "inserted_images", "check_can_boot")


class Bmc:
    """Has the methods of the Redfish client. Its calls have their names, with a capital letter and the target bmc."""

    def __init__(self, world):
        self.machine = world.memory["w1"]
        self._world = world
        self._images = []

    async def call(self, method, *arguments, **options):
        name = method.__name__
        call = Call(name.title(), "bmc", server="bmc", request=options, is_change=name not in _QUERIES)
        try:
            async with asyncio.timeout(10):
                return await self._world.memory.serve(call, partial(method, *arguments, **options))
        except LostConnectionError, TimeoutError:
            raise RedfishError("the BMC does not respond", "check bmc.url") from None

    def read(self):
        return RedfishSystem(
            "", "", (f"serial-{self.machine.name}",), is_off=not self.machine.is_on, boots_from_cd=False
        )

    def inserted_images(self):
        return self._images

    def check_can_boot(self):
        pass

    def insert(self, url):
        self._images = [url]

    def eject(self, _):
        self._images = []

    def boot_once(self, *, from_cd):
        pass

    def set_power(self, *, on):
        system_disk = self.machine.disks[0]
        if on:
            system_disk.is_system = bool(system_disk.filesystem)
            self.machine.is_reachable = True
            self.machine.boot()
        else:
            self._world.harms.note_outage(self.machine)
            self.machine.power_off()


def _server_control(world):
    memory = populate(world, 1, 2)
    for machine in memory.machines.values():
        machine.resources["SystemInformations"] = {"0": SystemInformationSpec(serial_number=f"serial-{machine.name}")}
    memory.kubernetes.cordon("w1")
    for pod in [pod for pod in memory.kubernetes.pods.values() if pod["spec"]["nodeName"] == "w1"]:
        del memory.kubernetes.pods[pod["metadata"]["name"]]
    nodes = {name: node_entry(machine) for name, machine in memory.machines.items()}
    nodes["w1"]["bmc"] = {"url": "https://192.0.2.31", "dhcp": True}
    network = {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254", "vip": "192.0.2.100", "interface": "eth0"}
    topology = load(small_cluster("bare-metal") | {"name": "memory", "network": network, "nodes": [*nodes.values()]})
    node, world.bmc = topology.node("w1"), Bmc(world)
    factory = AsyncMock()
    factory.__aenter__.return_value.register.return_value = BootIso.of(topology, node).schematic.id
    factory.__aenter__.return_value.range_status.return_value = HTTPStatus.PARTIAL_CONTENT
    factory.__aexit__.return_value = False
    world.monkeypatch.setattr(servers, "ImageFactory", lambda *_, **__: factory)
    world.monkeypatch.setattr(servers, "connect", lambda *_: world.bmc)
    world.monkeypatch.setattr(servers, "in_thread", world.bmc.call)
    return partial(servers.ServerControl, topology, node, {}, memory.credentials, memory.wait_options(), deployed=nodes)


def boot(world, has_config):
    """The user has confirmed a power cycle. The server hangs, and its disk has an earlier installation."""
    world.monkeypatch.setenv(POWER_CYCLE, "w1")
    control, memory = _server_control(world), world.memory
    machine = memory["w1"]
    machine.stage = Stage.RUNNING if has_config else Stage.MAINTENANCE
    machine.is_reachable = False
    memory.after("Reset w1", lambda: setattr(machine.disks[0], "filesystem", ""), times=ALWAYS)

    async def step():
        server = control()
        if errors := await servers.boot_together({server: True}):
            raise OperationError(errors)
        await server.prepare_installation(AsyncMock())

    def is_blank():
        return machine.is_on and machine.stage is Stage.MAINTENANCE and not machine.disks[0].is_system

    effect = Effect("it waits for its config, with a blank disk", is_blank, "was not wiped", is_left_to_user=True)
    return Trial(world.hooks(step), [effect])


def power_off(world):
    control, machine = _server_control(world), world.memory["w1"]
    machine.enter_maintenance()
    return Trial(world.hooks(lambda: control().power_off_retired()), [Effect("it is off", lambda: not machine.is_on)])


def bmc_manages_another_node(world):
    world.bmc.machine = world.memory["w2"]
