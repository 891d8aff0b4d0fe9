"""The whole program in Pulumi's mocks: what it registers, without an engine, a provider or a machine."""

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

from components.stack import assemble
from components.state.deployed import SECRET
from talos_stacks.lifecycle.rotation import generate as authorities
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.machinery.secrets import to_properties
from tests.topology.test_foundation import TOLD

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
    """Assemble a cluster, a foundation or both; return the inputs of every resource by its type, as `Server`, and name.

    `secrets` are in the stack's configuration, `outputs` are those of a platform's own resources, by type and name.
    """
    return _assembled({"cluster": cluster, "foundation": foundation}, secrets, outputs).registered


def requests(
    cluster: Mapping[str, Any] | None,
    *,
    foundation: Mapping[str, Any] | None = None,
    secrets: Mapping[str, str] | None = None,
    preview: bool = False,
) -> dict[tuple[str, str], Request]:
    """Assemble the same; return what the engine is asked for each resource, with its options, by type and name.

    A ``preview`` is ten times as fast: it serves nothing.
    """
    parts = {"cluster": cluster, "foundation": foundation}
    return _assembled(parts, secrets, lambda kind, name: {}, preview=preview).requests


def _assembled(
    parts: Mapping[str, Mapping[str, Any] | None],
    secrets: Mapping[str, str] | None,
    outputs: Callable[[str, str], Inputs],
    *,
    preview: bool = False,
) -> "_Monitor":
    monitor = _Monitor(outputs)
    given = {f"talos-stacks:{key}": value for key, value in (secrets or {}).items()}
    there = {key: part for key, part in parts.items() if part is not None}
    config = {f"talos-stacks:{key}": json.dumps(part) for key, part in there.items()} | given
    before = settings.SETTINGS

    async def run() -> None:
        stack = str(next(iter(there.values()))["name"])
        pulumi.runtime.set_mocks(
            monitor, project="talos-stacks", stack=stack, preview=preview, monitor=_Recording(monitor)
        )
        features = (f"RESOURCE_MONITOR_FEATURE_{feature}" for feature in _FEATURES)
        settings.SETTINGS.monitor_features |= {getattr(resource_pb2, name) for name in features}
        pulumi.runtime.set_all_config(config, list(given))
        await run_pulumi_func(_assemble)

    try:
        with (
            patch("talos_stacks.clients.scaleway.client.API", "nowhere:"),  # no test asks the real one
            patch("components.rollout.hooks.Rollout._look", AsyncMock(return_value=None)),  # no control plane answers
        ):
            asyncio.run(run())
    finally:
        pulumi.runtime.set_all_config({})
        settings.configure(before)
    return monitor


async def _assemble() -> None:
    outputs = await assemble(pulumi.Config())
    await pulumi.Output.all(*outputs.values()).future()


class _Monitor(mocks.Mocks):
    """Answers for the Talos provider, for the stack of a foundation, and for a platform with `outputs`."""

    def __init__(self, outputs: Callable[[str, str], Inputs]) -> None:
        self.registered: dict[tuple[str, str], Inputs] = {}
        self.requests: dict[tuple[str, str], Request] = {}
        self._outputs = outputs

    def new_resource(self, args: mocks.MockResourceArgs) -> tuple[str | None, dict[Any, Any]]:
        kind = args.typ.rpartition(":")[2]
        self.registered[kind, args.name] = args.inputs
        made: dict[str, Any] = {"state": "available"} if kind == "Image" else {}
        made |= {**args.inputs, **self._outputs(kind, args.name)}
        if kind == "Secrets":
            made |= _machine_secrets()
        if kind == "Schematic":
            return hashlib.sha256(args.inputs["schematic"].encode()).hexdigest(), made
        if kind == "RotatedSecrets":
            made |= authorities.made({}, plain(args.inputs))
        if kind == "Kubeconfig":
            made["kubeconfigRaw"] = KUBECONFIG
        if kind == "StackReference":
            made |= {"outputs": {"foundation": TOLD}, "secretOutputNames": []}
        return f"{args.name}-id", made

    def call(self, args: mocks.MockCallArgs) -> tuple[dict[Any, Any], list[tuple[str, str]]]:
        return {"machineConfiguration": "machine: {}", "talosConfig": "context: mocked"}, []


class _Recording(mocks.MockMonitor):
    """Keeps what the SDK asks the engine for: Pulumi's own keeps no options."""

    def RegisterResource(self, request: Request) -> Any:  # noqa: N802 - the name of the call
        monitor = cast(_Monitor, self.mocks)
        monitor.requests[request.type.rpartition(":")[2], request.name] = request
        return super().RegisterResource(request)  # type: ignore[no-untyped-call]


def plain(value: Any) -> Any:
    """Return inputs as the provider has them: without the envelopes of secrets, whole numbers as int."""
    if isinstance(value, Mapping):
        return plain(value["value"]) if SECRET in value else {key: plain(each) for key, each in value.items()}
    return int(value) if isinstance(value, float) else value


@cache
def _machine_secrets() -> dict[str, Any]:
    bundle = generate_secrets("v1.13")
    admin = client_certificate(bundle.os)
    client = {"caCertificate": bundle.os.crt, "clientCertificate": admin.crt, "clientKey": admin.key}
    encoded = {name: base64.b64encode(text.encode()).decode() for name, text in client.items()}
    return {"machineSecrets": to_properties(bundle), "clientConfiguration": encoded}
