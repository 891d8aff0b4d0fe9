"""Run a Pulumi program against Pulumi's mocks, without an engine, providers or machines."""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any, cast
from unittest.mock import AsyncMock, patch

import psutil
import pulumi
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime import mocks, resource
from pulumi.runtime.proto import resource_pb2
from talos_stacks.components.inputs import pki
from talos_stacks.components.nodes import machine_reports
from talos_stacks.components.nodes.machine_reports import MachineReport
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.runtime.sdk import disable_debug_data
from talos_stacks.components.stack import assemble
from talos_stacks.components.testing import ClusterMocks, Monitor, run_in_monitor
from talos_stacks.components.testing import plain as plain
from talos_stacks.components.update import new_cluster

from talos_stacks.core import tokens
from talos_stacks.lifecycle.node.open_records import OpenRecords
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.machineconfig import layers
from talos_stacks.machineconfig.layers import load_topologies
from talos_stacks.migration import exposed_secrets
from talos_stacks.project.git_ignore import FileToCommit, files_git_would_commit
from talos_stacks.simulator.fake_providers.values import decode
from talos_stacks.topology import Topology
from tests.checkout import ROOT
from tests.components.callbacks import Hooks, Resource, without_servers
from tests.components.transforms.engine import Transforms
from tests.topology.samples import FOUNDATION_OUTPUTS

KUBECONFIG = """apiVersion: v1
kind: Config
clusters: [{name: lab, cluster: {server: "https://127.0.10.5:6443", certificate-authority-data: Y2E=}}]
users: [{name: admin, user: {client-certificate-data: Y3J0, client-key-data: a2V5}}]
contexts: [{name: admin@lab, context: {cluster: lab, user: admin}}]
current-context: admin@lab
"""
Inputs = Mapping[str, Any]
Request = resource_pb2.RegisterResourceRequest


def registered(
    cluster: Mapping[str, Any] | None,
    *,
    foundation: Mapping[str, Any] | None = None,
    secrets: Mapping[str, str] | None = None,
    outputs: Callable[[str, str], Inputs] = lambda kind, name: {},
) -> dict[tuple[str, str], Inputs]:
    """Run the standard program and return each resource's inputs by kind (such as ``Server``) and name.

    ``secrets`` are added to the stack config. ``outputs`` returns extra outputs for a resource's kind and name.
    """
    return _run_stack({"cluster": cluster, "foundation": foundation}, secrets, outputs).registered


def requests(
    cluster: Mapping[str, Any] | None,
    *,
    foundation: Mapping[str, Any] | None = None,
    secrets: Mapping[str, str] | None = None,
    preview: bool = False,
) -> dict[tuple[str, str], Request]:
    """Run the standard program and return each registration request, which includes the options, by kind and name."""
    parts = {"cluster": cluster, "foundation": foundation}
    return _run_stack(parts, secrets, lambda kind, name: {}, preview=preview).requests


def _run_stack(
    parts: Mapping[str, Mapping[str, Any] | None],
    secrets: Mapping[str, str] | None,
    outputs: Callable[[str, str], Inputs],
    *,
    preview: bool = False,
) -> Mocks:
    present = {key: part for key, part in parts.items() if part is not None}
    return run_program(
        standard_program,
        config={f"talos-stacks:{key}": part for key, part in present.items()},
        secrets={f"talos-stacks:{key}": value for key, value in (secrets or {}).items()},
        outputs=outputs,
        stack=str(next(iter(present.values()))["name"]),
        preview=preview,
    )


def adopted_server(node: Any) -> MachineReport:
    """Return the report of a node that runs on the server in its `adopt`."""
    return MachineReport(instance_id=str(getattr(node.adopt, "id", node.adopt)))


def run_program(
    program: Callable[[], Any],
    *,
    config: Mapping[str, Any] | None = None,
    secrets: Mapping[str, str] | None = None,
    outputs: Callable[[str, str], Inputs] = lambda kind, name: {},
    project: str = "talos-stacks",
    stack: str = "lab",
    preview: bool = False,
    engine: Callable[[Mocks], RecordingMonitor] | None = None,
    talos: Callable[[Any], MachineReport] = adopted_server,
    has_endpoint: bool = False,
) -> Mocks:
    """Run any program. The keys of ``config`` and ``secrets`` include their namespace.

    ``talos`` returns what a node reports about its machine. The endpoint is queried only with ``has_endpoint``.
    """
    recorded = Mocks(outputs)
    monitor = (engine or RecordingMonitor)(recorded)
    with (
        patch.object(HealthProbe, "etcd_exists", AsyncMock(return_value=None)),  # no control plane responds
        patch.object(machine_reports, "query_machine", AsyncMock(side_effect=lambda node, *_, **__: talos(node))),
        patch("talos_stacks.lifecycle.node.node_gates.LeaseGate", lambda *_: AsyncMock()),
        patch("talos_stacks.lifecycle.health.polling.BRIEF_OUTAGE", 0),
        patch("talos_stacks.lifecycle.rollout.outcome.read_open_records", AsyncMock(return_value=OpenRecords([], {}))),
        patch.object(Rollout, "wait_for_successors", AsyncMock()),
        # No Pulumi command runs, and the program would search all processes of the host for one a dozen times.
        patch.multiple(psutil.Process, children=lambda _, recursive: [], parents=lambda _: []),
        patch.object(layers, "load_topologies", _load_examples_once),
        patch.object(exposed_secrets, "files_git_would_commit", _search_unless_checkout),
        nullcontext() if has_endpoint else patch.object(pki, "find_running_cluster", AsyncMock(return_value=None)),
        nullcontext() if has_endpoint else patch.object(new_cluster, "_api_certificate", AsyncMock(return_value=None)),
        _without_debug_data(),
        without_servers(),
        monitor.hooks.collecting(),
    ):
        run_in_monitor(
            program,
            monitor,
            project=project,
            stack=stack,
            config={key: json.dumps(value) for key, value in (config or {}).items()},
            secrets=secrets or {},
            preview=preview,
        )
    return recorded


@cache
def _example_topologies() -> list[Topology]:
    return load_topologies(ROOT)


def _load_examples_once(project: Path) -> list[Topology]:
    return _example_topologies() if project.resolve() == ROOT else load_topologies(project)


def _search_unless_checkout(project: Path, markers: Sequence[str]) -> Iterable[FileToCommit]:
    """Git would need a third of the time of a run to search this repository for private keys."""
    return () if project.resolve() == ROOT else files_git_would_commit(project, markers)


@contextmanager
def _without_debug_data() -> Iterator[None]:
    """Set the SDK up as the program's entry point does, and restore it afterward."""
    with (
        patch.object(pulumi.log, "debug", pulumi.log.debug),
        patch.object(resource, "_get_stack_trace", resource._get_stack_trace),
    ):
        disable_debug_data()
        yield


async def standard_program() -> None:
    outputs = await assemble(pulumi.Config())
    await pulumi.Output.all(*outputs.values()).future()


class Mocks(ClusterMocks):
    """Adds a foundation stack, a constant kubeconfig and ``outputs`` to the mocks that users get."""

    def __init__(self, outputs: Callable[[str, str], Inputs]) -> None:
        super().__init__()
        self.registered: dict[tuple[str, str], Inputs] = {}
        self.requests: dict[tuple[str, str], Request] = {}
        self._outputs = outputs

    def new_resource(self, args: mocks.MockResourceArgs) -> tuple[str | None, dict[Any, Any]]:
        kind = args.typ.rpartition(":")[2]
        self.registered[kind, args.name] = args.inputs
        resource_id, state = super().new_resource(args)
        if kind == "StackReference":
            state["outputs"] = {"foundation": FOUNDATION_OUTPUTS}
        return resource_id, {**state, **self._outputs(kind, args.name)}

    def call(self, args: mocks.MockCallArgs) -> Any:
        if args.token == "pulumi:pulumi:readStackResourceOutputs":  # These programs have no Kubernetes provider.
            return {"outputs": {}}, []
        return super().call(args)

    def kubeconfig_of(self, address: str) -> str:
        return KUBECONFIG


class RecordingMonitor(Monitor):
    """What all imitations of Pulumi's engine share: its URNs, transforms, hooks and state entries.

    It also records the registration requests, because Pulumi's mocks drop the resource options.
    """

    def __init__(self, recorded: Mocks) -> None:
        super().__init__(recorded)
        self._transforms = Transforms()
        self.hooks = Hooks()

    def make_urn(self, parent: str, type_: str, name: str) -> str:
        """Name the types of all ancestors but the stack. Pulumi's mocks name that of the parent."""
        types = f"{parent.split('::')[2]}${type_}".removeprefix(f"{tokens.STACK}$") if parent else type_
        return super().make_urn("", types, name)

    def RegisterStackTransform(self, request: Any) -> Any:  # noqa: N802 - the gRPC method name
        self._transforms.of_stack.append(request)
        return super().RegisterStackTransform(request)  # type: ignore[no-untyped-call]

    def RegisterResource(self, request: Request) -> Any:  # noqa: N802 - the gRPC method name
        self._transforms.apply(request, self.make_urn(request.parent, request.type, request.name))
        monitor = cast(Mocks, self.mocks)
        monitor.requests[request.type.rpartition(":")[2], request.name] = request
        return super().RegisterResource(request)  # type: ignore[no-untyped-call]


def state_entry(request: Request, response: Any) -> Resource:
    """Return what Pulumi stores of a registration."""
    return {
        "urn": response.urn,
        "type": request.type,
        "id": response.id,
        "parent": request.parent,
        "provider": request.provider,
        "created": datetime.now(UTC).isoformat(),
        "inputs": decode(request.object),
        "outputs": decode(response.object),
        "retainOnDelete": request.retainOnDelete,
        "replacementTrigger": decode(Struct(fields={"value": request.replacement_trigger}))["value"],
        "ignoreChanges": list(request.ignoreChanges),
        "replaceWith": list(request.replace_with),
        "dependencies": list(request.dependencies),
        "propertyDependencies": {name: list(item.urns) for name, item in request.propertyDependencies.items()},
    }
