"""The steps of a program's own machines, with the real SDK and in place of Pulumi's engine.

The order follows ``continueStepsFromDiff`` in pkg/resource/deploy/step_generator.go, and the steps in step.go, of
Pulumi 3.281.0. A failed step returns no ID, as with ``--continue-on-error``. The program ends after its machines.
"""

import asyncio
import copy
import itertools
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
from google.protobuf.json_format import MessageToDict
from pulumi.runtime.proto import resource_pb2
from talos_stacks.components.runtime.held_registration import HeldRegistration
from talos_stacks.components.runtime.registry import current_program
from talos_stacks.components.runtime.sdk import run_blocking
from talos_stacks.components.update import own_parts

import talos_stacks as ts
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.core.trees import put, value_at
from talos_stacks.findings import parse_path
from talos_stacks.lifecycle.node_removal.order import require_turn
from talos_stacks.state import urn_name
from tests.components.changes.support import deployed_resources, lab_plan, read_state
from tests.components.mocked import RecordingMonitor, run_program
from tests.versions import DEFAULT

CONTROL_PLANE = "lab-controlplane-01"
FIRST = "lab-worker-01"
SECOND = "lab-worker-02"
_SERVER = "any:index:Server"
_REPLACING = ("image", "disk", "bootDisk")


class OwnStack:
    """The lab's cluster, in which three nodes have a ``machine``."""

    def __init__(self, monkeypatch):
        self._plan = lab_plan()
        self._resources = deployed_resources(self._plan)
        self.memberships = {urn_name(it["urn"]): it for it in self._resources if it["type"] == tokens.MEMBERSHIP}
        self._settings = {name: {"image": "first", "size": "small"} for name in (CONTROL_PLANE, FIRST, SECOND)}
        self._ids = map(str, itertools.count(1))
        self._targets = []
        self.machines = {}
        """The ID and the inputs of each machine in the state, by URN."""
        self.events = []
        self.notes = []
        self.failing = set()
        """The nodes whose machines the provider fails to create or update."""
        self.releases = {}
        """For each machine of the last run, how many others had unfinished steps when it was released."""
        self.edit_state = lambda state: state
        self.gates = AsyncMock(**{"find_unhealthy.return_value": frozenset()})
        self.gates.begin.side_effect = lambda node: self.events.append(f"drain {node.name}")
        self.gates.finish.side_effect = lambda node: self.events.append(f"wait {node.name}")
        self.gates.fail.side_effect = lambda node: self.events.append(f"stop {node.name}")
        self.create_gates = Mock(return_value=self.gates)
        monkeypatch.setattr(own_parts, "MachineUpdates", self.create_gates)
        monkeypatch.setattr(own_parts, "admin_candidates", lambda _: [None])
        monkeypatch.setattr(own_parts, "replace_targets", lambda: self._targets)
        monkeypatch.setattr(own_parts, "log_note", self.notes.append)
        release = HeldRegistration.release

        def count_and_release(registration, **options):
            self.releases[registration] = len(self.releases) - self._finished
            release(registration, **options)

        monkeypatch.setattr(HeldRegistration, "release", count_and_release)
        self.deploy()

    def change(self, *names, **settings):
        """Change inputs, or a setting that `_declare` takes."""
        for name in names:
            self._settings[name].update(settings)

    def deploy(self):
        """Make the state that of a finished first update."""
        self.machines.clear()
        kept, self.edit_state = self.edit_state, lambda _: read_state([])
        error = self.run()
        assert not error, error
        self.edit_state = kept
        for name in self._settings:
            self.rejoin(name)
        self.events.clear()

    def urn(self, name):
        return next(urn for urn in self.machines if urn_name(urn) == name)

    def rejoin(self, name):
        """Move a node to its newest machine."""
        urn, membership = self.urn(name), self.memberships[name]
        link = {"machine": self.machines[urn]["id"], "machineUrn": urn}
        membership |= {"inputs": link, "outputs": {"node": name, **link}, "replaceWith": [urn]}

    def lose(self, name):
        """Record a refresh that has found a machine deleted."""
        del self.machines[self.urn(name)]
        self.memberships[name] |= {"replaceWith": [], "dependencies": []}

    def run(self, *, preview=False, replace=(), targets=()):
        """Return the errors, or "". ``replace`` has nodes, and ``targets`` has further URNs for ``--replace``."""
        self._targets = [*targets, *(self.memberships[name]["inputs"]["machineUrn"] for name in replace)]
        self._is_preview = preview
        self._finished = 0
        self._errors = []
        self.releases = {}
        try:
            run_program(self._program, preview=preview, engine=self._monitor)
        except pulumi.RunError as error:
            self._errors.append(str(error))
        return "\n".join(self._errors)

    def _program(self):
        self._loop = asyncio.get_running_loop()
        self._pool = pulumi.ComponentResource("my:index:Pool", "pool")
        machines = self._declared = {}
        for name, settings in self._settings.items():
            machines[name] = self._declare(name, **settings)
        self._hooks = current_program().machines.hooks
        addresses = {name: settings.get("address", "192.0.2.9") for name, settings in self._settings.items()}
        addresses = {name: [it(machines[name]) if callable(it) else it, None] for name, it in addresses.items()}
        topology = self._plan.topology.holding([name for name, it in self._settings.items() if it.get("hold")])
        retiring = {name for name, settings in self._settings.items() if settings.get("retire")}
        nodes = tuple(node.model_copy(update={"retire": node.name in retiring}) for node in topology.nodes)
        steps = own_parts.MachineSteps(
            given=SimpleNamespace(machines=machines, addresses=addresses),
            held=current_program().machines,
            topology=topology.model_copy(update={"nodes": nodes}).without_inactive_nodes(),
            deployed=self.edit_state(read_state(self._resources)),
        )
        self.held = current_program().machines
        self.result = run_blocking(steps.run())

    def _declare(self, node, *, name=None, pool=False, has_alias=False, delete_before_replace=None, **inputs):
        """``disk`` and ``volume`` come from other resources. ``boots`` is the input with the image of ``talos``.

        ``after`` is the node whose machine this one depends on. An ``address`` may be a function of the machine.
        """
        after = self._declared.get(inputs.pop("after", None))
        for key in ("address", "hold", "retire"):  # keys of the node
            inputs.pop(key, None)
        for key in inputs.keys() & {"disk", "volume"}:
            inputs[key] = pulumi.CustomResource("any:index:Disk", f"{node}-{inputs[key]}").urn
        if key := inputs.pop("boots", None):
            settings = {"versions": {**DEFAULT, "talos": inputs.pop("talos")}, "platform": {"kind": "bare-metal"}}
            url = ts.BootImages(node, ts.BootImagesArgs.from_topology(settings)).url()
            inputs[key] = url if key == "image" else [{"source": url, "size": 10}]
        opts = pulumi.ResourceOptions(
            parent=self._pool if pool else None,
            aliases=[pulumi.Alias(parent=None)] if has_alias else None,
            delete_before_replace=delete_before_replace,
            depends_on=after,
            ignore_changes=inputs.pop("ignored", None),
        )
        return pulumi.CustomResource(_SERVER, name or node, {"node": node, **inputs}, ts.machine_options(opts))

    def _monitor(self, mocks):
        stack = self

        class Monitor(RecordingMonitor):
            def RegisterResource(self, request):  # noqa: N802 - the gRPC method name
                response = super().RegisterResource(request)
                if request.type != _SERVER:
                    return response
                try:
                    machine_id = stack._take_step(request, response.urn)
                except (pulumi.RunError, OperationError) as error:
                    stack._errors.append(str(error))
                    machine_id = ""
                stack._finished += 1
                return resource_pb2.RegisterResourceResponse(urn=response.urn, id=machine_id)

        return Monitor(mocks)

    def _take_step(self, request, urn):
        declared = MessageToDict(request.object)
        old = self.machines.get(self.urn(request.name) if request.aliases else urn)
        if old is None:
            return self._create(urn, declared)
        inputs = _with_ignored(declared, old["inputs"], request.ignoreChanges)
        if urn in self._targets or any(inputs.get(key) != old["inputs"].get(key) for key in _REPLACING):
            if request.deleteBeforeReplace or not request.deleteBeforeReplaceDefined:  # the provider's choice
                require_turn(self.memberships[declared["node"]]["outputs"])
                self._record("delete", declared)
            return self._create(urn, declared)
        if inputs != old["inputs"]:
            self._call("before_update", urn, old_inputs=old["inputs"], new_inputs=inputs)
            try:
                self._record("update", inputs)
            except OperationError:
                self._call("on_error", urn)
                raise
            if not self._is_preview:
                old["inputs"] = inputs
                self._call("after_update", urn)
        return old["id"]

    def _create(self, urn, inputs):
        self._call("before_create", urn, new_inputs=inputs)
        self._record("create", inputs)
        if self._is_preview:
            return ""
        self.machines[urn] = {"id": next(self._ids), "inputs": inputs}
        return self.machines[urn]["id"]

    def _record(self, operation, inputs):
        if not self._is_preview:
            self.events.append(f"{operation} {inputs['node']}")
            if operation != "delete" and inputs["node"] in self.failing:
                raise OperationError("quota exceeded")

    def _call(self, kind, urn, **values):
        (hook,) = getattr(self._hooks, kind)
        arguments = pulumi.ResourceHookArgs(urn, "", urn_name(urn), _SERVER, **values)
        is_retried = asyncio.run_coroutine_threadsafe(hook.callback(arguments), self._loop).result()
        assert is_retried is False


def _with_ignored(inputs, old, paths):
    inputs = copy.deepcopy(inputs)
    for path in map(parse_path, paths):
        try:
            put(inputs, path, value_at(old, path))
        except KeyError:
            inputs.pop(path[0], None)
    return inputs
