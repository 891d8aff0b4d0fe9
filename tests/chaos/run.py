"""An update without Pulumi: the program's hooks and the provider's operations, called in the order of a real update.

Pulumi adds its state, its plugins and seconds of CPU time, which hundreds of updates can do without. This module does
not upgrade Kubernetes.
"""

import asyncio
import json
import uuid
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pulumi
from talos_stacks.components.resources.node import talos_installation
from talos_stacks.components.rollout.address_moves import AddressMoves
from talos_stacks.components.rollout.context import log_progress
from talos_stacks.components.rollout.hooks import Rollout

from talos_stacks.cli.commands.preview.json_format import plan_json
from talos_stacks.clients.kubernetes import Client, nodes
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import tokens
from talos_stacks.engine.plugin import refresh
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import health_checks_of
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.updates.catch_up import catch_up
from talos_stacks.lifecycle.updates.update_record import UpdateRecord
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machinery import Bundle, client_certificate, generate_configuration
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.simulator.fake_providers.talos.nodes import ConfigurationApply
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import AppliedConfig, DeployedState, InstalledTalos
from talos_stacks.state.update_records import BEGUN, FINISHED, TARGETS, BegunUpdate, begun_output, finished_output
from talos_stacks.topology import Node
from tests.chaos.workload import assert_no_node_is_cut_off, wait_for_daemon_set
from tests.e2e.support.kubernetes_api import leftovers_on

State = dict[str, dict[str, str]]


@dataclass(frozen=True)
class Inputs:
    """The inputs of an update. ``state_file`` records the finished steps of each node, as Pulumi's state does."""

    cluster: Mapping[str, Any]
    patches: Path
    bundle: Bundle
    state_file: Path


class Update:
    """One update. A failure stops the nodes after it, and is raised at the end."""

    def __init__(self, inputs: Inputs, replaced: str = "") -> None:
        plan = make_plan(inputs.cluster, patches=inputs.patches)
        self._topology = topology = plan.topology
        self._configs = {
            node.name: generate_configuration(generate_args(topology, node, plan.patches[node.name], inputs.bundle))
            for node in topology.nodes
        }
        admin = client_certificate(inputs.bundle.os)
        self._identity = {
            "caCertificate": encode_pem(inputs.bundle.os.crt),
            "clientCertificate": encode_pem(admin.crt),
            "clientKey": encode_pem(admin.key),
        }
        self._credentials = Credentials(*(pem.encode() for pem in (inputs.bundle.os.crt, admin.crt, admin.key)))
        self._state_file = inputs.state_file
        self._state: State = json.loads(inputs.state_file.read_text()) if inputs.state_file.exists() else {}
        leaving = [node for node in topology.retiring if node.is_controlplane and node.name in self._state]
        self._control_planes = (*topology.controlplanes, *leaving)
        schematics = {name: schematic.id for name, schematic in plan.schematics.items()}
        self._installations = {
            node.name: talos_installation(topology, node, schematics[node.name], self._control_planes)
            for node in topology.nodes
        }
        deployed = with_record(DeployedState(is_bootstrapped=True), self._state)
        self._replaced, self._deployed, self._schematics, self._leaving = replaced, deployed, schematics, leaving
        self._outputs_file = inputs.state_file.with_suffix(".outputs")
        self._outputs = json.loads(self._outputs_file.read_text()) if self._outputs_file.exists() else {}

    async def catch_up(self) -> None:
        """Read what an unfinished update has left, and set up the rollout."""
        components = [_resource(kind, "chaos", outputs) for kind, outputs in self._outputs.items()]
        members = [_resource(tokens.MEMBERSHIP, name, {}) for name in self._state]
        deployed = replace(self._deployed, begun=BegunUpdate.of(StateIndex([*components, *members])))
        self._deployed = deployed = await catch_up(deployed, self._topology, self._credentials, log_progress)
        credentials, replaced = pulumi.Output.from_input(self._credentials), [self._replaced]
        self._rollout = Rollout(
            self._topology, self._schematics, credentials, self._leaving, deployed, replaced=replaced
        )
        self._rollout.registry.configs |= {name: pulumi.Output.from_input(text) for name, text in self._configs.items()}

    def _store_outputs(self, component: str, outputs: Mapping[str, Any]) -> None:
        self._outputs[component] = outputs
        _write(self._outputs_file, self._outputs)

    async def write_plan(self, path: Path) -> None:
        path.write_text(json.dumps(plan_json(await self._rollout.planner.plan())))

    async def adopt(self) -> None:
        """Record every node as up to date."""
        for node in self._topology.nodes:
            self._state[node.name] = {"address": str(node.address), "role": node.role, **self._desired(node)}
        self._save_state()

    async def run(self) -> None:
        """Update every node. The node ``replaced`` is removed first, and then rejoins."""
        configs = {node.name: self._configs[node.name] for node in self._topology.nodes if not node.hold}
        record, update_id = UpdateRecord(self._deployed, self._topology, configs), uuid.uuid4().hex
        begun = {BEGUN: begun_output(update_id, record.leaving), TARGETS: record.begin().packed}
        self._store_outputs(tokens.MACHINE_SECRETS, begun)
        if moves := pending_moves(self._topology, self._deployed):
            await AddressMoves(self._topology, self._deployed, self._configs, self._credentials).run(moves)
            for move in moves:
                self._state[move.node.name]["address"] = move.new.address
            self._save_state()
        await self._rollout.remove_leftover_cordons(is_early=True)
        if self._replaced:
            await self._remove_node(self._replaced)
        for role in (self._topology.controlplanes, self._topology.workers):
            results = await asyncio.gather(*map(self._update_node, role), return_exceptions=True)
            for error in filter(None, results):
                raise error
        if self._topology.rollout.health_checks and not self._topology.held:
            await self._wait_for_manifests()
        wait_options = WaitOptions(timeout=self._topology.rollout.timeout, report=log_progress)
        check = OutcomeCheck(self._topology, self._credentials, wait_options, record.suspects)
        await check.repeat_gates(self._rollout.remove_leftover_cordons, record.leaving)
        unchecked = await record.finish(self._credentials)
        await self._rollout.report_faults()
        self._store_outputs(tokens.CLUSTER, {FINISHED: finished_output(update_id, unchecked)})
        for name in [name for name in self._state if name not in self._configs]:
            await self._remove_node(name)
        await check.require_nothing_open()

    async def _wait_for_manifests(self) -> None:
        for hook in self._rollout.manifest_gate().before_update or ():
            await hook(SimpleNamespace(name="manifests"))
        async with WaitOptions().client_pool(self._credentials) as client_pool:
            await wait_for_daemon_set(await self._api(client_pool), self._topology.rollout.timeout)

    async def _api(self, client_pool: ClientPool) -> Client:
        control_planes = [NodeRef.of(node) for node in self._control_planes]
        return await ready_api(client_pool, control_planes, control_planes[0], WaitOptions(timeout=30))

    def _desired(self, node: Node) -> dict[str, str]:
        installation, config = self._installations[node.name], self._configs[node.name]
        return {
            "release": f"{installation.version} {installation.schematic}",
            "text": config,
        }

    async def _update_node(self, node: Node) -> None:
        if node.hold:
            return
        if node.name not in self._state:
            self._state[node.name] = {"address": str(node.address), "role": node.role}
            self._save_state()
        upgrade = partial(upgrade_node, self._installations[node.name], self._credentials, pulumi.log.info)
        await self._step(node, "release", self._rollout.release_gates, lambda is_new: upgrade(adopt=is_new))
        report_impact = pulumi.ResourceHook("report impact", _ignore)
        await self._step(node, "text", self._rollout.configuration_gates(report_impact), lambda _: self._apply(node))

    async def _step(self, node: Node, key: str, gates: Any, operation: Callable[[bool], Awaitable[object]]) -> None:
        """Create or update one resource between its hooks, as Pulumi does, unless the state has it already."""
        desired, is_new = self._desired(node)[key], key not in self._state[node.name]
        ahead = self._deployed.ahead.releases if key == "release" else self._deployed.ahead.configs
        if self._state[node.name].get(key) == desired and node.name not in ahead:
            return
        before, after = (
            (gates.before_create, gates.after_create) if is_new else (gates.before_update, gates.after_update)
        )
        args = SimpleNamespace(name=node.name, new_inputs={"machineConfigurationInput": self._configs[node.name]})
        for hook in before:
            await hook(args)
        try:
            await operation(is_new)
        except Exception:
            for hook in gates.on_error:
                await hook(args)
            raise
        self._state[node.name][key] = desired
        self._save_state()
        for hook in after:
            await hook(args)

    async def _apply(self, node: Node) -> None:
        """Apply a node's config with the fake Talos provider."""
        timeout = f"{self._topology.rollout.timeout}s"
        inputs = {
            "node": str(node.address),
            "clientConfiguration": self._identity,
            "machineConfigurationInput": self._configs[node.name],
            "timeouts": dict.fromkeys(("create", "update", "delete"), timeout),
        }
        resource = ConfigurationApply()
        await resource.create(await resource.plan(None, inputs), inputs)

    async def _remove_node(self, name: str) -> None:
        await remove_node(self._membership(name), self._credentials, pulumi.log.info)
        del self._state[name]
        self._save_state()

    def _membership(self, name: str) -> Membership:
        entry, rollout = self._state[name], self._topology.rollout
        return Membership(
            NodeRef(name, entry["address"]),
            entry["role"] == "controlplane",
            tuple(map(NodeRef.of, self._control_planes)),
            timeout=float(rollout.timeout),
            drain_timeout=float(rollout.drain.timeout),
            go_on_undrained=False,
            health_checks=health_checks_of(self._topology),
            labels=rollout.reset.system_labels_to_wipe,
            reboot=True,
            retiring=tuple(node.name for node in self._topology.retiring),
        )

    def _save_state(self) -> None:
        _write(self._state_file, self._state)

    async def verify(self) -> None:
        """Raise AssertionError for any drift that a refresh would find, and for leftovers on the Nodes."""
        problems = [f"{name} is still in the state" for name in self._state if name not in self._configs]
        async with WaitOptions(timeout=self._topology.rollout.timeout).client_pool(self._credentials) as client_pool:
            for differences in await asyncio.gather(
                *(self._differences(client_pool, node) for node in self._topology.nodes)
            ):
                problems += differences
            api = await self._api(client_pool)
            await assert_no_node_is_cut_off(api)
            leftovers = {node.name: leftovers_on(node) for node in await nodes.nodes(api)}
        problems += [f"Node {name}: {items}" for name, items in leftovers.items() if items]
        problems += [f"Node {name} is missing or unexpected" for name in leftovers.keys() ^ self._configs.keys()]
        assert not problems, "\n".join(problems)

    async def _differences(self, client_pool: ClientPool, node: Node) -> list[str]:
        name, installation = node.name, self._installations[node.name]
        installed = await refresh.release(installation.machine, self._credentials)
        membership_drift = await refresh.membership(self._membership(name), self._credentials)
        running = await (await client_pool.client(node)).machine_configuration()
        desired = {"version": installation.version, "schematic": installation.schematic}
        changed = effects_of_texts(running, self._configs[name], 14)
        return [
            f"{name}: {difference}"
            for difference in (installed if installed != desired else {}, membership_drift, *changed)
            if difference
        ]


def with_record(state: DeployedState, record: State) -> DeployedState:
    """Return a state with the nodes that the updates of this module have recorded."""
    configured = {name: entry for name, entry in record.items() if "text" in entry}
    return replace(
        state,
        nodes={
            name: AppliedConfig(f"::::::{name}", entry["address"], entry["text"]) for name, entry in configured.items()
        },
        releases={
            name: InstalledTalos(*entry["release"].split()) for name, entry in record.items() if "release" in entry
        },
        memberships=frozenset(record),
        member_addresses={name: entry["address"] for name, entry in record.items()},
        member_roles={name: entry["role"] for name, entry in record.items()},
    )


def _resource(kind: str, name: str, outputs: Mapping[str, Any]) -> dict[str, Any]:
    return {"urn": f"stack::project::{tokens.CLUSTER}${kind}::{name}", "type": kind, "outputs": outputs}


def _write(file: Path, values: Mapping[str, Any]) -> None:
    temporary = file.with_suffix(".new")
    temporary.touch(mode=0o600)
    temporary.write_text(json.dumps(values))
    temporary.replace(file)


async def _ignore(_: object) -> None:
    """Take the place of the hook that logs the impact of a change."""


def adopt(inputs: Inputs) -> None:
    asyncio.run(_with_update(inputs, lambda update: update.adopt()))


def up(inputs: Inputs, replaced: str = "") -> None:
    asyncio.run(_with_update(inputs, lambda update: update.run(), replaced))


def write_plan(inputs: Inputs, path: Path) -> None:
    asyncio.run(_with_update(inputs, lambda update: update.write_plan(path)))


def verify(inputs: Inputs) -> None:
    asyncio.run(_with_update(inputs, lambda update: update.verify()))


async def _with_update(inputs: Inputs, operation: Callable[[Update], Awaitable[None]], replaced: str = "") -> None:
    # The SDK tries to register each hook with Pulumi, and would log an error for each.
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    update = Update(inputs, replaced)
    await update.catch_up()
    await operation(update)
