"""Run a Pulumi program against Pulumi's mocks, without an engine, providers or machines."""

import asyncio
import base64
import hashlib
import json
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, cast
from unittest.mock import AsyncMock, patch

import pulumi
from pulumi.runtime import mocks, settings
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.stack import run_pulumi_func
from talos_stacks.components.nodes import machine_reports
from talos_stacks.components.nodes.machine_reports import MachineReport
from talos_stacks.components.stack import assemble

from talos_stacks.clients.openstack import CloudError, Session
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rotation import generate
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.pulumi_state import SIGNATURE_KEY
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
_FEATURES = ("STATE_MIGRATIONS", "RESOURCE_HOOKS", "ERROR_HOOKS", "SECRETS", "RESOURCE_REFERENCES", "REPLACE_WITH")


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
    """Run the standard program and return each registration request, which includes the options, by kind and name.

    A ``preview`` is ten times as fast, because it starts no servers.
    """
    parts = {"cluster": cluster, "foundation": foundation}
    return _run_stack(parts, secrets, lambda kind, name: {}, preview=preview).requests


def _run_stack(
    parts: Mapping[str, Mapping[str, Any] | None],
    secrets: Mapping[str, str] | None,
    outputs: Callable[[str, str], Inputs],
    *,
    preview: bool = False,
) -> "Mocks":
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
    engine: Callable[["Mocks"], "RecordingMonitor"] | None = None,
    talos: Callable[[Any], MachineReport] = adopted_server,
) -> "Mocks":
    """Run any program. The keys of ``config`` and ``secrets`` include their namespace.

    ``talos`` returns what a node reports about its machine.
    """
    monitor = Mocks(outputs)
    values = {key: json.dumps(value) for key, value in (config or {}).items()} | dict(secrets or {})
    before = settings.SETTINGS

    async def run() -> None:
        # A failure also fails the outputs of every dependent. The test gets the first error, and nobody reads the rest.
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        pulumi.runtime.set_mocks(
            monitor, project=project, stack=stack, preview=preview, monitor=(engine or RecordingMonitor)(monitor)
        )
        features = (f"RESOURCE_MONITOR_FEATURE_{feature}" for feature in _FEATURES)
        settings.SETTINGS.monitor_features |= {getattr(resource_pb2, name) for name in features}
        pulumi.runtime.set_all_config(values, list(secrets or ()))
        await run_pulumi_func(program)

    try:
        with (
            patch("talos_stacks.clients.scaleway.client.API", "nowhere:"),  # never contact the real API
            patch.object(Session, "log_in", AsyncMock(side_effect=CloudError("OpenStack is not mocked"))),
            patch.object(HealthProbe, "etcd_exists", AsyncMock(return_value=None)),  # no control plane responds
            patch.object(machine_reports, "query_machine", AsyncMock(side_effect=lambda node, *_, **__: talos(node))),
            patch.object(HealthProbe, "leases", AsyncMock()),
            patch("talos_stacks.lifecycle.node.local_routes.source_address", lambda node: node),  # as in the lab
        ):
            asyncio.run(run())
    finally:
        pulumi.runtime.set_all_config({})
        settings.SETTINGS.outputs.clear()  # a failed program leaves outputs and calls that would fail the next one
        settings.SETTINGS.rpc_manager.clear()
        settings.configure(before)
    return monitor


async def standard_program() -> None:
    outputs = await assemble(pulumi.Config())
    await pulumi.Output.all(*outputs.values()).future()


class Mocks(mocks.Mocks):
    """Fakes the outputs of the Talos provider and of a foundation stack, and takes all others from ``outputs``."""

    def __init__(self, outputs: Callable[[str, str], Inputs]) -> None:
        self.registered: dict[tuple[str, str], Inputs] = {}
        self.requests: dict[tuple[str, str], Request] = {}
        self._outputs = outputs

    def new_resource(self, args: mocks.MockResourceArgs) -> tuple[str | None, dict[Any, Any]]:
        kind = args.typ.rpartition(":")[2]
        self.registered[kind, args.name] = args.inputs
        state: dict[str, Any] = {"state": "available"} if kind == "Image" else {}
        state |= {**args.inputs, **self._outputs(kind, args.name)}
        if kind == "Secrets":
            state |= _machine_secrets()
        if kind == "Schematic":
            return hashlib.sha256(args.inputs["schematic"].encode()).hexdigest(), state
        if kind == "RotatedSecrets":
            state |= generate.generate_secrets({}, plain(args.inputs))
        if kind == "Kubeconfig":
            state["kubeconfigRaw"] = KUBECONFIG
        if kind == "StackReference":
            state |= {"outputs": {"foundation": FOUNDATION_OUTPUTS}, "secretOutputNames": []}
        return f"{args.name}-id", state

    def call(self, args: mocks.MockCallArgs) -> tuple[dict[Any, Any], list[tuple[str, str]]]:
        return {"machineConfiguration": "machine: {}", "talosConfig": "context: mocked"}, []


class RecordingMonitor(mocks.MockMonitor):
    """Records the registration requests, because Pulumi's mocks drop the resource options."""

    def RegisterResource(self, request: Request) -> Any:  # noqa: N802 - the gRPC method name
        monitor = cast(Mocks, self.mocks)
        monitor.requests[request.type.rpartition(":")[2], request.name] = request
        return super().RegisterResource(request)  # type: ignore[no-untyped-call]


def plain(value: Any) -> Any:
    """Return inputs as a provider sees them: with secrets unwrapped, and numbers as int."""
    if isinstance(value, Mapping):
        return plain(value["value"]) if SIGNATURE_KEY in value else {key: plain(item) for key, item in value.items()}
    return int(value) if isinstance(value, float) else value


@cache
def _machine_secrets() -> dict[str, Any]:
    bundle = generate_secrets("v1.6")
    admin = client_certificate(bundle.os)
    client = {"caCertificate": bundle.os.crt, "clientCertificate": admin.crt, "clientKey": admin.key}
    encoded = {name: base64.b64encode(text.encode()).decode() for name, text in client.items()}
    return {"machineSecrets": to_properties(bundle), "clientConfiguration": encoded}
