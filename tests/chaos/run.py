"""``up`` without the engine: the program's own gates and the project's own provider, in the order of a real run.

An engine adds its state, its plugins and seconds of processor time, which hundreds of runs can go without. Kubernetes
stays in its version here.
"""

import asyncio
import hashlib
import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pulumi

from components.resources.node import way_of
from components.rollout.hooks import Rollout
from talos_stacks.clients.kubernetes import nodes
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.node.task_inputs import control_plane_inputs
from talos_stacks.lifecycle.node_removal.run import end
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.provider import refresh as refreshing
from talos_stacks.lifecycle.talos_upgrade.run import bring
from talos_stacks.lifecycle.talos_upgrade.spec import Release
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.generation import arguments
from talos_stacks.machineconfig.impact import effects_of
from talos_stacks.machinery import Bundle, client_certificate, generate_configuration
from talos_stacks.machinery.secrets import encoded
from talos_stacks.simulator.fake_providers.talos.configuration_apply import ConfigurationApply
from talos_stacks.topology import Node
from tests.e2e.support.nodes import marks

Known = dict[str, dict[str, str]]


@dataclass(frozen=True)
class Given:
    """What a run begins with. ``record`` is a file that has by node what was done, as the engine's state does."""

    cluster: Mapping[str, Any]
    patches: Path
    bundle: Bundle
    record: Path


class Up:
    """One run. What fails stops the machines after it, and is raised at the end."""

    def __init__(self, given: Given) -> None:
        """Make every configuration, and ask nobody yet."""
        plan = make_plan(given.cluster, patches=given.patches)
        self._topology = topology = plan.topology
        self._texts = {
            node.name: generate_configuration(arguments(topology, node, plan.patches[node.name], given.bundle))
            for node in topology.nodes
        }
        admin = client_certificate(given.bundle.os)
        self._identity = {
            "caCertificate": encoded(given.bundle.os.crt),
            "clientCertificate": encoded(admin.crt),
            "clientKey": encoded(admin.key),
        }
        self._credentials = Credentials(*(pem.encode() for pem in (given.bundle.os.crt, admin.crt, admin.key)))
        self._file = given.record
        self._record: Known = json.loads(given.record.read_text()) if given.record.exists() else {}
        leaving = [node for node in topology.retiring if node.is_controlplane and node.name in self._record]
        self._planes = (*topology.controlplanes, *leaving)
        schematics = {name: schematic.id for name, schematic in plan.schematics.items()}
        planes = control_plane_inputs(self._planes)
        self._ways = {
            node.name: Release.of(way_of(topology, node, schematics[node.name], planes)) for node in topology.nodes
        }
        self._rollout = Rollout(topology, schematics, pulumi.Output.from_input(self._credentials), leaving)

    async def adopt(self) -> None:
        """Put on record that everything is as it is wanted."""
        for node in self._topology.nodes:
            self._record[node.name] = {"address": str(node.address), "role": node.role, **self._wanted(node)}
        self._keep()

    async def run(self, replaced: str = "") -> None:
        """Bring every machine to what is wanted; ``replaced`` leaves first, and joins again."""
        if replaced:
            await self._end(replaced)
        for role in (self._topology.controlplanes, self._topology.workers):
            done = await asyncio.gather(*map(self._bring, role), return_exceptions=True)
            for problem in filter(None, done):
                raise problem
        for name in [name for name in self._record if name not in self._texts]:
            await self._end(name)

    def _wanted(self, node: Node) -> dict[str, str]:
        way, text = self._ways[node.name], self._texts[node.name]
        return {"release": f"{way.version} {way.schematic}", "text": hashlib.sha256(text.encode()).hexdigest()}

    async def _bring(self, node: Node) -> None:
        if node.name not in self._record:
            self._record[node.name] = {"address": str(node.address), "role": node.role}
            self._keep()
        upgraded = partial(bring, self._ways[node.name], self._credentials, pulumi.log.info)
        await self._step(node, "release", self._rollout.release_gates, lambda new: upgraded(adopt=new))
        told = pulumi.ResourceHook("told", _nothing)
        await self._step(node, "text", self._rollout.configuration_gates(told), lambda _: self._apply(node))

    async def _step(self, node: Node, what: str, gates: Any, work: Callable[[bool], Awaitable[object]]) -> None:
        """Take one resource's step between its gates, as the engine does; none where the record has it."""
        wanted, new = self._wanted(node)[what], what not in self._record[node.name]
        if self._record[node.name].get(what) == wanted:
            return
        before, after = (gates.before_create, gates.after_create) if new else (gates.before_update, gates.after_update)
        args = SimpleNamespace(name=node.name, new_inputs={"machineConfigurationInput": self._texts[node.name]})
        for hook in before:
            await hook(args)
        try:
            await work(new)
        except Exception:
            for hook in gates.on_error:
                await hook(args)
            raise
        self._record[node.name][what] = wanted
        self._keep()
        for hook in after:
            await hook(args)

    async def _apply(self, node: Node) -> None:
        """Do what the Talos provider does."""
        patience = f"{self._topology.rollout.timeout}s"
        inputs = {
            "node": str(node.address),
            "clientConfiguration": self._identity,
            "machineConfigurationInput": self._texts[node.name],
            "timeouts": dict.fromkeys(("create", "update", "delete"), patience),
        }
        resource = ConfigurationApply()
        await resource.create(await resource.plan(None, inputs), inputs)

    async def _end(self, name: str) -> None:
        await end(self._membership(name), self._credentials, pulumi.log.info)
        del self._record[name]
        self._keep()

    def _membership(self, name: str) -> Membership:
        known, rollout = self._record[name], self._topology.rollout
        return Membership(
            Machine(name, known["address"]),
            known["role"] == "controlplane",
            tuple(map(Machine.of, self._planes)),
            timeout=float(rollout.timeout),
            drain_timeout=float(rollout.drain.timeout),
            go_on_undrained=False,
            labels=rollout.reset.system_labels_to_wipe,
            reboot=True,
        )

    def _keep(self) -> None:
        unfinished = self._file.with_suffix(".new")
        unfinished.write_text(json.dumps(self._record))
        unfinished.replace(self._file)

    async def look(self) -> None:
        """Raise AssertionError with what a refresh would find, and what was left behind in Kubernetes."""
        found = [f"{name} is still on record" for name in self._record if name not in self._texts]
        async with Patience(timeout=self._topology.rollout.timeout).fleet(self._credentials) as fleet:
            for differences in await asyncio.gather(*(self._differences(fleet, node) for node in self._topology.nodes)):
                found += differences
            planes = [Machine.of(plane) for plane in self._planes]
            api = await ready_api(fleet, planes, planes[0], Patience(timeout=30))
            there = {node.name: marks(node) for node in await nodes.nodes(api)}
        found += [f"the Node {name}: {left}" for name, left in there.items() if left]
        found += [f"there is a Node {name} too much or too few" for name in there.keys() ^ self._texts.keys()]
        assert not found, "\n".join(found)

    async def _differences(self, fleet: Fleet, node: Node) -> list[str]:
        name, way = node.name, self._ways[node.name]
        runs = await refreshing.release(way.machine, self._credentials)
        ended = await refreshing.membership(self._membership(name), self._credentials)
        running = await (await fleet.client(node)).machine_configuration()
        wanted = {"version": way.version, "schematic": way.schematic}
        changed = effects_of(running, self._texts[name], 14)
        return [f"{name}: {each}" for each in (runs if runs != wanted else {}, ended, *changed) if each]


async def _nothing(_: object) -> None:
    """Say nothing."""


def adopt(given: Given) -> None:
    """Put on record that everything is as it is wanted."""
    asyncio.run(_begin(given, lambda run: run.adopt()))


def up(given: Given, replaced: str = "") -> None:
    """Bring every machine to what is wanted; ``replaced`` leaves first, and joins again."""
    asyncio.run(_begin(given, lambda run: run.run(replaced)))


def look(given: Given) -> None:
    """Raise AssertionError where anything is not as it is wanted."""
    asyncio.run(_begin(given, lambda run: run.look()))


async def _begin(given: Given, work: Callable[[Up], Awaitable[None]]) -> None:
    # The SDK registers the hooks with an engine, and complains of each that there is none.
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    await work(Up(given))
