"""Helpers for tests of disks and links. They use control plane nodes, whose API needs no cluster."""

import json
from typing import Any

from talos_stacks.clients.talos.gen.cosi_pb2 import ListRequest
from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.documents import document
from tests.simulator.machine.lab import Lab, insecure, until

ENCRYPTION = {"provider": "luks2", "keys": [{"slot": 2, "nodeID": {}}]}


def volume(name: str, match: str, min_size: str = "1GiB", max_size: str = "", **fields: object) -> str:
    provisioning = {"diskSelector": {"match": match}, "minSize": min_size} | ({"maxSize": max_size} if max_size else {})
    return document("UserVolumeConfig", name=name, provisioning=provisioning, **fields)


def install(**fields: object) -> str:
    return json.dumps({"machine": {"install": fields}})


async def configure(lab: Lab, machine: SimulatedMachine, *patches: str) -> None:
    """Apply a configuration, and wait until the machine runs it."""
    await lab.apply(machine, lab.configuration(machine.name, "controlplane", *patches))
    await until(lambda: machine.session and machine.session.cri and lab.is_reachable(machine), "the boot")


async def restart(lab: Lab, machine: SimulatedMachine, method: str = "Reboot", request: Any = None) -> None:
    """Make a call that ends the boot session, and wait for the API of the next."""
    before = machine.session
    await lab.call(machine, method, request)
    session = await until(lambda: machine.session is not before and machine.session, "the next boot")
    await until(lambda: session.stage == "maintenance" or (session.configured and lab.is_reachable(machine)), "the API")


async def volume_status(machine: SimulatedMachine, name: str) -> VolumeStatusSpec:
    return await until(lambda: machine.session.volumes.statuses.get(name), f"a status of {name}")


async def get(lab: Lab, machine: SimulatedMachine, kind: str) -> dict[str, Any]:
    """Return the resources of a type such as `Disks.block` by ID, as talosctl shows them."""
    request = ListRequest(namespace="network" if kind.endswith(".net") else "runtime", type=f"{kind}.talos.dev")
    answers = await lab.stream(machine, "State/List", request, tls=None if machine.session.configured else insecure())
    return {answer.resource.metadata.id: json.loads(answer.resource.spec.yaml_spec) for answer in answers}
