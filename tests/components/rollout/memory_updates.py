"""Run whole updates against the cluster in memory, with a state that lasts from one update to the next.

The change rules, the plan, the order of the steps, the hooks, the operations, the end and the summary are the real
ones. This module plays Pulumi, the Talos provider and the platform. Like Pulumi, it stores a step whose provider has
returned, even if the gate after it fails. It refreshes only a VM's power, and a rotation only raises its counter.
"""

import asyncio
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pulumi
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.operations import effective_deadline
from talos_stacks.components.nodes.base import ProvisionedNode
from talos_stacks.components.resources.node import talos_installation
from talos_stacks.components.rollout.dependencies import MachineOrder, NodeOrder
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.rollout.machine_change import PowerBehavior
from talos_stacks.components.update.unfinished_update import reject_obstacles

from talos_stacks.cli.commands.up import summary
from talos_stacks.cli.output.progress.rows import Progress
from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.clients.talos import ApplyMode
from talos_stacks.core import tokens
from talos_stacks.core.console.entrypoint import INTERRUPTED
from talos_stacks.lifecycle.kubernetes_upgrade.run import upgrade_kubernetes
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.rollout.plan import RolloutPlan, UpdateFacts
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.updates.catch_up import catch_up, find_drift
from talos_stacks.lifecycle.updates.pending import PendingChanges, plan_changes
from talos_stacks.lifecycle.updates.update_record import UpdateRecord
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.config_images import kubernetes_images
from talos_stacks.state.deployed import AppliedConfig, DeployedState, InstalledTalos
from talos_stacks.state.update_records import BegunUpdate
from tests.components.changes.support import PLATFORM, errors, notes
from tests.components.rollout.memory_program import STEP_ERRORS, run_program
from tests.components.rollout.memory_stack import NEEDS_REBOOT
from tests.e2e.support.small import small_cluster
from tests.lifecycle.node_removal.in_memory import remove
from tests.memory_cluster.machine import CLUSTER_NAME, KUBERNETES, VERSION
from tests.versions import CONTRACT_1_13

NODES = ("cp1", "w1", "w2", "w3")
_MACHINES = (*NODES, "cp2", "cp3", *(f"w{number}" for number in range(4, 20)))
"""The machines in the order of their addresses."""


@dataclass(frozen=True)
class Commit:
    """The files of a stack. A change of ``site`` or ``memory`` needs a reboot. ``patches`` has folders and texts."""

    talos: str = VERSION
    kubernetes: str = KUBERNETES
    site: str = "north"
    memory: int = 4096
    nodes: tuple[str, ...] = NODES[:3]
    retiring: tuple[str, ...] = ()
    at_once: int = 1
    rotations: int = 0
    patches: tuple[tuple[str, str], ...] = ()
    timeout: int = 600
    extensions: tuple[str, ...] = ()
    power_cycle: bool = False
    worker_labels: tuple[tuple[str, str], ...] = ()
    held: tuple[str, ...] = ()

    def plan(self, patches: Path):
        (patches / "all").mkdir()
        (patches / "all/70-site.yaml").write_text(NEEDS_REBOOT.replace("north", self.site))
        for number, (folder, text) in enumerate(self.patches, 80):
            (patches / folder).mkdir(parents=True, exist_ok=True)
            (patches / folder / f"{number}-test.yaml").write_text(text)
        small = small_cluster("proxmox")
        nodes = [
            {"name": name, "role": "worker" if name[0] == "w" else "controlplane", "address": f"192.0.2.{number}"}
            | {"cores": 2, "memory": self.memory, "vmId": 100 + number, "retire": name in self.retiring}
            | {"hold": name in self.held}
            for number, name in enumerate(_MACHINES, 1)
            if name in self.nodes
        ]
        cluster = small | {
            "name": CLUSTER_NAME,
            "versions": CONTRACT_1_13 | {"talos": self.talos, "kubernetes": self.kubernetes},
            "secrets": {"generate": True, "rotations": {"token": self.rotations}},
            "network": {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254"},
            "images": {"default": {"extensions": list(self.extensions)} if self.extensions else {}},
            "manifests": {},
            "rollout": {"workersAtOnce": self.at_once, "timeout": self.timeout},
            "nodes": nodes,
        }
        if self.worker_labels:
            cluster["roles"] = {"worker": {"labels": dict(self.worker_labels)}}
        if self.power_cycle:
            cluster["rollout"]["rebootMode"] = "powercycle"
        if "cp2" in self.nodes:
            cluster["endpoint"] = "https://k8s.example.net:6443"
        return make_plan(cluster, patches=patches)


@dataclass(frozen=True)
class Outcome:
    """What the user reads before and after an update."""

    plan: RolloutPlan
    notes: list[str]
    summary: str
    is_success: bool


class Stack:
    """A deployed stack. ``state`` has only what Pulumi has stored, and ``sizes`` has the memory of each VM."""

    def __init__(self, memory, plan):
        self.memory = memory
        self.sizes = {}
        self.deadline = SimpleNamespace(has_passed=False)
        self.interrupt = asyncio.Event()
        self.state = DeployedState(memberships=frozenset(), is_bootstrapped=True, kubeconfig=("urn", "server"))
        for node in plan.topology.nodes:
            machine = self.create_machine(plan, node)
            machine.activate(plan.final_config(node).text)
            labels = plan.final_config(node).configuration.find("machine", "nodeLabels") or {}
            memory.kubernetes.patch_node(node.name, {"metadata": {"labels": dict(labels)}})
            self.store("nodes", node.name, AppliedConfig(node.name, machine.address, machine.config))
            self.store("releases", node.name, InstalledTalos(machine.version, machine.schematic))
            self.store("kubernetes", node.name, kubernetes_images(machine.config))

    def create_machine(self, plan, node):
        installed = {"version": str(plan.topology.talos_of(node)), "schematic": plan.schematics[node.name].id}
        machine = self.memory.add(node.name, node.role, node.address, **installed)
        self.sizes[node.name] = node.memory
        self.state = replace(self.state, memberships=self.state.memberships | {node.name})
        return machine

    def has_vm_update(self, node):
        """The refresh after a killed update finds the VM that this update has left off."""
        if node.name not in self.sizes:
            return False
        is_left_off = not self.memory[node.name].is_on and f"Shutdown {node.name}" in self.memory.changes
        return self.sizes[node.name] != node.memory or (is_left_off and not node.hold)

    def store(self, field, name, value):
        """Store the resource of a node, or delete it if the value is None."""
        values = {**getattr(self.state, field), name: value}
        self.state = replace(self.state, **{field: {key: item for key, item in values.items() if item}})

    async def up(self, plan):
        """Plan an update, and run it until it ends, reaches ``deadline`` or gets ``interrupt``."""
        state = await catch_up(self.state, plan.topology, self.memory.credentials, self.memory.report)
        pending = PendingChanges(plan.topology, state, lambda node: plan.final_config(node).text)
        state = (await find_drift(pending, self.memory.credentials, (), None)).state
        reject_obstacles(state, ())
        change = StackChange(state, plan, PLATFORM)
        if found := errors(change):
            raise pulumi.RunError("\n".join(found))
        resized = [node.name for node in plan.topology.nodes if self.has_vm_update(node)]
        rollout_plan = plan_changes(change.pending, UpdateFacts(machines=dict.fromkeys(resized, True)))
        progress = Progress(rollout_plan)
        code, cause = await _Update(self, change, progress).run()
        result = UpdateResult(code, cause, rows=progress.in_order)
        lines = summary.lines("memory", result, 0, Path("log"), "up")
        return Outcome(rollout_plan, notes(change), "\n".join(lines), is_success=code == 0)


class _Update:
    """Takes each step once its dependencies have resolved. The first error ends all of them."""

    def __init__(self, stack, change, progress):
        self._stack, self._change, self._progress = stack, change, progress
        self._memory, self._topology = stack.memory, change.topology
        self._configs = {node.name: change.render_text(node) for node in change.topology.nodes}
        self._rollout = Rollout(
            change.topology,
            {name: schematic.id for name, schematic in change.plan.schematics.items()},
            pulumi.Output.from_input(stack.memory.credentials),
            state=change.state,
            power=PowerBehavior(lambda _: True, starts_stopped_machines=True, is_running=self._is_running),
            deadline=effective_deadline(change),
        )
        self._config_gates = self._rollout.configuration_gates(_nothing)
        self._tasks = []

    async def run(self):
        """Return the exit code and the error."""
        stack = self._stack
        begun = UpdateRecord(self._change.state, self._topology, self._configs).begin()
        rotations = {"token": self._topology.secrets.rotations.token}
        stack.state = replace(stack.state, begun=begun, started_rotations=rotations, completed_rotations=rotations)
        others = asyncio.all_tasks()
        work = asyncio.create_task(self._take_steps())
        await asyncio.wait([work, asyncio.create_task(stack.interrupt.wait())], return_when=asyncio.FIRST_COMPLETED)
        leftovers = asyncio.all_tasks() - others
        for task in leftovers:
            task.cancel()
        await asyncio.gather(*leftovers, *self._tasks, return_exceptions=True)
        if work.cancelled():
            return INTERRUPTED, "interrupted"
        try:
            work.result()
        except STEP_ERRORS as error:
            return 1, str(error)
        stack.state = replace(stack.state, begun=BegunUpdate())
        return 0, ""

    async def _take_steps(self):
        rollout, state, registry = self._rollout, self._change.state, self._rollout.registry
        order = NodeOrder(self._change.plan, rollout, state)
        machine_order = MachineOrder(self._topology, rollout, state.nodes, order)
        for node in self._topology.nodes:
            name = node.name
            registry.configs[name] = pulumi.Output.from_input(self._configs[name])
            machine = self._register(partial(self._change_machine, node), machine_order.machine_dependencies(node))
            registry.machines[name] = ProvisionedNode(name, str(node.address), resources=(machine,))
            member = registry.memberships[name] = self._register(_nothing, order.membership_dependencies(node, machine))
            release = self._register(partial(self._upgrade, node), order.release_dependencies(node, member))
            registry.releases[name] = release
            registry.applies[name] = self._register(partial(self._apply, node), order.apply_dependencies(node, release))
        registry.kubernetes = self._register(self._upgrade_kubernetes, order.kubernetes_dependencies())
        take_steps = partial(asyncio.gather, *self._tasks)
        await run_program(rollout, self._topology, state, self._memory.credentials, take_steps, self._delete)

    async def _delete(self):
        for name in sorted(self._change.state.memberships - self._configs.keys()):
            await self._step(tokens.MEMBERSHIP, name, partial(self._remove, name), operation="delete")

    def _register(self, step, dependencies):
        async def run():
            for resource in await pulumi.Output.from_input(dependencies).future():
                await resource.urn.future()
            await step()

        task = asyncio.create_task(run())
        self._tasks.append(task)
        return SimpleNamespace(urn=SimpleNamespace(future=partial(asyncio.shield, task)))

    async def _step(self, token, name, provider, hooks=None, *, operation="update", **inputs):
        """Run ``provider(report)`` between its hooks, and send the events of Pulumi's log."""
        urn = f"urn:pulumi:memory::project::{token}::{name}"
        metadata = {"metadata": {"urn": urn, "op": operation, "new": {"inputs": inputs}}}
        args = SimpleNamespace(name=name, new_inputs=inputs, failed_operation=operation)

        def log(message, severity="info"):
            self._send(diagnosticEvent={"urn": urn, "severity": severity, "message": message})

        self._send(resourcePreEvent=metadata)
        try:
            for hook in getattr(hooks, f"before_{operation}", None) or ():
                await hook(args)
            try:
                await provider(log)
            except STEP_ERRORS:
                for hook in getattr(hooks, "on_error", None) or ():
                    await hook(args)
                raise
        except STEP_ERRORS as error:
            log(str(error), "error")
            self._send(resOpFailedEvent=metadata)
            raise
        for hook in getattr(hooks, f"after_{operation}", None) or ():
            await hook(args)
        self._send(resOutputsEvent=metadata)

    def _send(self, **event):
        list(self._progress.observe(event, self._memory.clock.now))

    async def _change_machine(self, node):
        async def create(_):
            machine = self._stack.create_machine(self._change.plan, node)
            machine.enter_maintenance()
            del self._memory.kubernetes.nodes[node.name], self._memory.kubernetes.pods[f"app-{node.name}"]

        async def resize(_):
            self._stack.sizes[node.name] = node.memory
            self._memory[node.name].boot()

        if node.name not in self._stack.sizes:
            await self._step(tokens.PROXMOX_VM, node.name, create, operation="create")
        elif self._stack.has_vm_update(node):
            await self._step(tokens.PROXMOX_VM, node.name, resize, self._rollout.machine_gates)

    async def _upgrade(self, node):
        if node.hold:
            return
        desired, stored = self._change.pending.desired_talos(node), self._stack.state.releases.get(node.name)
        release = talos_installation(self._topology, node, desired.schematic, self._topology.controlplanes)

        is_new = node.name not in self._change.state.nodes  # Its Release is created, or replaced.

        async def provider(report):
            on_disk = await upgrade_node(release, self._memory.credentials, report, adopt=is_new)
            self._stack.store("releases", node.name, desired._replace(**on_disk))

        if desired != stored or node.name in self._change.state.ahead.releases:
            operation, hooks = "create" if is_new else "update", self._rollout.release_gates
            await self._step(tokens.RELEASE, node.name, provider, hooks, operation=operation, version=desired.version)

    async def _upgrade_kubernetes(self):
        topology, stored = self._topology, self._stack.state.kubernetes
        images = {name: kubernetes_images(config) for name, config in self._configs.items()}
        version = str(topology.versions.kubernetes)

        async def provider(report):
            members = [NodeImages(self._memory[n.name].ref, n.is_controlplane, images[n.name]) for n in topology.nodes]
            order = RolloutOrder.of(topology)
            target = KubernetesTarget(version, tuple(members), topology.rollout.timeout, True, order)
            await upgrade_kubernetes(target, self._memory.credentials, report, adopt=False)
            self._stack.state = replace(self._stack.state, kubernetes=images)

        differs = any(stored.get(name, desired) != desired for name, desired in images.items())
        if differs or self._change.state.ahead.has_kubernetes:
            hooks = self._rollout.kubernetes_gates()
            await self._step(tokens.KUBERNETES, "kubernetes", provider, hooks, version=version)

    async def _apply(self, node):
        config, stored = self._configs[node.name], self._stack.state.nodes.get(node.name)
        machine = self._memory[node.name]

        async def provider(_):
            async with self._memory.client_pool() as client_pool:
                client = await (client_pool.client if stored else client_pool.anonymous)(machine.ref)
                await client.apply(config, mode=ApplyMode.AUTO)
            self._stack.store("nodes", node.name, AppliedConfig(node.name, machine.address, config))

        if node.hold:
            return
        if stored is None or stored.text != config or node.name in self._change.state.ahead.configs:
            step = partial(self._step, tokens.CONFIGURATION_APPLY, node.name, provider, self._config_gates)
            await step(operation="update" if stored else "create", machineConfigurationInput=config)

    async def _remove(self, name, _):
        stack = self._stack
        await remove(self._memory, name)
        for field in ("nodes", "releases", "kubernetes"):
            stack.store(field, name, None)
        stack.state = replace(stack.state, memberships=stack.state.memberships - {name})
        del stack.sizes[name], self._memory.machines[name]

    async def _is_running(self, name):
        return self._memory[name].is_on


async def _nothing(*_):
    pass
