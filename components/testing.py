"""Run a program under Pulumi's mocks, for unit tests. No deployment imports this module."""

import asyncio
import base64
import hashlib
import inspect
import json
import runpy
import sys
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, chdir, contextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any, override
from unittest.mock import AsyncMock, Mock, patch

import pulumi
from pulumi.runtime import MockCallArgs, MockResourceArgs, Mocks, mocks, rpc, settings
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.stack import run_in_stack

from talos_stacks.clients import scaleway
from talos_stacks.clients.http_clients import async_client
from talos_stacks.clients.openstack import CloudError, Session
from talos_stacks.core import tokens
from talos_stacks.lifecycle.node import direct_route
from talos_stacks.lifecycle.rotation.steps import generate_secrets as generate_rotated_secrets
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets
from talos_stacks.machinery.clients import kubeconfig
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project import PROJECT
from talos_stacks.state import is_secret, urn_type
from talos_stacks.topology import Topology, stackfile
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY, SNAPSHOT_IDENTITY_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

from . import cluster, machine_secrets
from . import program as standard_program
from .changes import network
from .inputs import pki, plan
from .nodes.proxmox import queries as proxmox_queries
from .relay.bootstrap import Recovery
from .runtime import unknown
from .runtime.registry import FoundationNetwork, current_program
from .runtime.sdk import has_plain_mocks
from .update import new_cluster

# The Scaleway SDK issues 300 warnings about its own classes when it is imported, and pytest would list them all.
with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from .foundation import lookup

_CONSTANT_OUTPUTS: Mapping[str, Mapping[str, Any]] = {
    tokens.STACK_REFERENCE: {"outputs": {}, "secretOutputNames": []},
    "scaleway:instance/image:Image": {"state": "available"},
    "scaleway:registry/namespace:Namespace": {"endpoint": "registry.example.net/mocked"},
    tokens.PASSWORD: {"value": "mocked-password"},
}
type _StandIns = Sequence[tuple[object, str, Callable[..., Any]]]
"""Modules or classes, each with the name of a function and what takes its place."""
_PLACEHOLDER = "mocked-secret"
_PARSED_SECRETS = (MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY, SNAPSHOT_IDENTITY_KEY)
"""Validation would reject the placeholder for these, and nothing needs them under mocks."""


class Monitor(mocks.MockMonitor):
    """Accepts state migrations, and keeps the stack's outputs. Without a state, no migration runs."""

    is_own = True
    stack_outputs: Mapping[str, Any] = {}

    @override
    def GetDeploymentInfo(self, request: Any) -> Any:
        """Add the feature that Pulumi's mocks lack."""
        info = super().GetDeploymentInfo(request)  # type: ignore[no-untyped-call]
        info.supportedFeatures.append(resource_pb2.RESOURCE_MONITOR_FEATURE_STATE_MIGRATIONS)
        return info

    @override
    def RegisterResourceOutputs(self, request: Any) -> Any:
        if urn_type(request.urn) == tokens.STACK:
            self.stack_outputs = rpc.deserialize_properties(request.outputs, keep_unknowns=False)
        return super().RegisterResourceOutputs(request)  # type: ignore[no-untyped-call]


def run_in_monitor(
    program: Callable[[], Any],
    monitor: Monitor,
    *,
    project: str,
    stack: str,
    config: Mapping[str, str],
    secrets: Mapping[str, str],
    preview: bool,
) -> None:
    """Run a program until all its resources are registered. The config keys include their namespace."""

    async def run() -> None:
        # A failure also fails the outputs of every dependent. The test gets the first error, and nobody reads the rest.
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        settings.ROOT.set(Mock())  # Otherwise set_mocks registers a stack that takes no outputs.
        pulumi.runtime.set_mocks(monitor.mocks, project, stack, preview, monitor=monitor, organization="organization")
        settings.ROOT.set(None)
        pulumi.runtime.set_all_config({**config, **secrets}, list(secrets))
        # `set_mocks` shares this set between runs, and the tasks of a failed program add to it until its loop closes.
        # The assignment applies only to this run's context.
        settings.SETTINGS.outputs = set()
        await run_in_stack(program)

    # With a loop factory, the caller keeps its own event loop.
    with _replacing(_CLOUDS), asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        runner.run(run())


class ClusterMocks(Mocks):
    """Gives each resource the ID ``NAME-id``, and its inputs as outputs. ``own`` can override both."""

    def __init__(self, own: Mocks | None = None) -> None:
        self._own = own
        self.resources: list[MockResourceArgs] = []
        self._configs: dict[str, str] = {}  # by address

    @override
    def new_resource(self, args: MockResourceArgs) -> tuple[str | None, dict[Any, Any]]:
        self.resources.append(args)
        own_id, own_outputs = self._own.new_resource(args) if self._own else (None, {})
        outputs = {**args.inputs, **self._computed_outputs(args), **own_outputs}
        if args.typ == tokens.SCALEWAY_DATABASE:
            outputs["privateNetwork"] = {"ip": "192.0.2.1", "port": 5432, **outputs.get("privateNetwork", {})}
        if args.typ == tokens.SCHEMATIC:
            schematic = args.inputs["schematic"]
            text = schematic["value"] if is_secret(schematic) else schematic
            return hashlib.sha256(text.encode()).hexdigest(), outputs
        return own_id or f"{args.name}-id", outputs

    @override
    def call(self, args: MockCallArgs) -> tuple[dict[Any, Any], list[tuple[str, str]] | None]:
        """Return the result of a provider's function, which is empty by default."""
        if args.token == "pulumi:pulumi:readStackOutputs":  # noqa: S105 - Pulumi's own function
            return {}, []
        return self._own.call(args) if self._own else ({}, [])

    def _computed_outputs(self, args: MockResourceArgs) -> Mapping[str, Any]:
        if args.typ == tokens.SECRETS:
            return _machine_secrets()
        if args.typ == tokens.ROTATED_SECRETS:
            return generate_rotated_secrets({}, plain(args.inputs))
        if args.typ == tokens.CONFIGURATION_APPLY:
            self._configs[args.inputs["node"]] = plain(args.inputs.get("machineConfigurationInput"))
        if args.typ == tokens.KUBECONFIG and isinstance(self._configs.get(args.inputs["node"]), str):  # may be unknown
            return {"kubeconfigRaw": self.kubeconfig_of(args.inputs["node"])}
        return _CONSTANT_OUTPUTS.get(args.typ, {})

    def kubeconfig_of(self, address: str) -> str:
        """Return the kubeconfig that a configured node would issue."""
        config = parse_shared(self._configs[address], lenient=True)
        return kubeconfig(config.cluster_name, config.endpoint, _bundle())


def plain(value: Any) -> Any:
    """Return properties as a provider sees them: with secrets unwrapped, and whole numbers as int."""
    value = rpc.unwrap_rpc_secret(value)
    if isinstance(value, Mapping):
        return {key: plain(item) for key, item in value.items()}
    if isinstance(value, list):
        return [plain(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


@cache
def _bundle() -> Bundle:
    return generate_secrets("v1.6")  # Later contracts have an RSA key, which is slow to generate.


@cache
def _machine_secrets() -> dict[str, Any]:
    bundle = _bundle()
    admin = client_certificate(bundle.os)
    client = {"caCertificate": bundle.os.crt, "clientCertificate": admin.crt, "clientKey": admin.key}
    encoded = {name: base64.b64encode(text.encode()).decode() for name, text in client.items()}
    return {"machineSecrets": to_properties(bundle), "clientConfiguration": encoded}


class MockedProject:
    """The name of a project, and the config of one of its stacks by qualified key."""

    def __init__(self, folder: Path, stack: str | None) -> None:
        """Read Pulumi.yaml if there is one, and the stack's file. Raises NoStackError or StackFileError."""
        file = folder / "Pulumi.yaml"
        settings = load(file.read_text(encoding="utf-8-sig"))[0] if file.is_file() else {}
        self.name: str = settings.get("name", "project")
        self.config: dict[str, str] = {}
        self.secrets: dict[str, str] = {}
        for key, entry in (settings.get("config") or {}).items():
            self.set(key, entry.get("value", entry.get("default")) if isinstance(entry, Mapping) else entry)
        if stack:
            self._read_stack(stackfile.read(stack, folder, merge=False).config)

    def set(self, key: str, value: object, *, is_secret: bool = False) -> None:
        """Set a key, or remove it if the value is None. The default namespace is the project's."""
        key = key if ":" in key else f"{self.name}:{key}"
        self.config.pop(key, None)
        self.secrets.pop(key, None)
        if value is not None:
            values = self.secrets if is_secret else self.config
            values[key] = value if isinstance(value, str) else json.dumps(value)

    def _read_stack(self, config: Mapping[str, Any]) -> None:
        for key, value in config.items():
            revealed = _with_placeholders(value)
            is_secret = revealed != value
            if is_secret and key.rpartition(":")[2] in _PARSED_SECRETS:
                continue
            self.set(key, revealed, is_secret=is_secret)
            if ":" not in key:  # The reader has removed this prefix, if the key had one.
                self.set(f"{PROJECT}:{key}", revealed, is_secret=is_secret)


def _with_placeholders(value: Any) -> Any:
    if isinstance(value, Mapping):
        if value.keys() == {"secure"}:
            return _PLACEHOLDER
        return {key: _with_placeholders(item) for key, item in value.items()}
    return [_with_placeholders(item) for item in value] if isinstance(value, list) else value


def _run_main(folder: Path) -> None:
    """Run ``__main__.py``, and then forget the modules that it has imported from its folder.

    A module may declare resources while it is imported, and the next run would lack them.
    """
    loaded = set(sys.modules)
    try:
        runpy.run_path(str(folder / "__main__.py"), run_name="__main__")
    finally:
        for name in sys.modules.keys() - loaded:
            top = name.partition(".")[0]
            # A plain getattr would load each lazy module of the providers' SDKs.
            file = Path(inspect.getattr_static(sys.modules[name], "__file__", None) or "")
            is_own = file == folder / f"{top}.py" or file.is_relative_to(folder / top)
            if is_own and top != "talos_stacks":
                _forget(name)


def _forget(name: str) -> None:
    del sys.modules[name]
    parent, _, child = name.rpartition(".")
    if parent in sys.modules:  # `from parent import child` would find the attribute, and import nothing.
        vars(sys.modules[parent]).pop(child, None)


@dataclass(frozen=True)
class MockedStack:
    """What a program has declared under ``run_with_mocks``, as plain values."""

    outputs: Mapping[str, Any] = field(repr=False)
    """The stack's outputs."""
    resources: Mapping[str, Mapping[str, Mapping[str, Any]]] = field(repr=False)
    """The inputs of each resource, by its type token and then by its name."""

    @property
    def machine_configs(self) -> dict[str, str]:
        """The text of each node's machine config, by node name."""
        applies = self.resources.get(tokens.CONFIGURATION_APPLY, {})
        return {name: inputs["machineConfigurationInput"] for name, inputs in applies.items()}


def run_with_mocks(
    program: Callable[[], object] | None = None,
    *,
    stack: str | None = None,
    folder: str | Path = ".",
    config: Mapping[str, object] | None = None,
    secrets: Mapping[str, str] | None = None,
    mocks: pulumi.runtime.Mocks | None = None,
) -> MockedStack:
    """Preview a new stack under Pulumi's mocks, without the Pulumi CLI, credentials or a network.

    Args:
        program: A function that declares resources. The default is the folder's ``__main__.py``.
        stack: The stack whose file has the config. Without one, the stack is called ``test`` and no file is read.
        folder: The project's folder.
        config: Values that replace those of the stack file.
        secrets: Secret values. Other secrets get a placeholder if the stack file has them or the cluster needs them.
        mocks: Your own mocks, which see every resource and every function call.

    Raises:
        pulumi.RunError: The topology or a patch is invalid.
    """
    root = Path(folder).resolve()
    project = MockedProject(root, stack)
    for key, value in (config or {}).items():
        project.set(key, value)
    for key, value in (secrets or {}).items():
        project.set(key, value, is_secret=True)

    def run() -> object:
        current_program().folder = root
        if program:
            return program()
        _run_main(root)
        return None

    cluster_mocks = ClusterMocks(mocks)
    monitor = Monitor(cluster_mocks)
    with _replacing(_ENVIRONMENT), chdir(root), patch.object(sys, "path", [str(root), *sys.path]):
        run_in_monitor(
            run,
            monitor,
            project=project.name,
            stack=stack or "test",
            config=project.config,
            secrets=project.secrets,
            preview=True,  # An update would contact the nodes.
        )
    resources: dict[str, dict[str, Any]] = {}
    for resource in cluster_mocks.resources:
        resources.setdefault(resource.typ, {})[resource.name] = plain(resource.inputs)
    return MockedStack(plain(monitor.stack_outputs), resources)


def extend_plain_mocks() -> None:
    """Let the components run under ``pulumi.runtime.set_mocks`` as they do in `run_with_mocks`."""
    monitor: Any = settings.get_monitor()
    monitor.mocks = ClusterMocks(monitor.mocks)
    settings.SETTINGS.monitor_features.add(resource_pb2.RESOURCE_MONITOR_FEATURE_STATE_MIGRATIONS)
    _replace_under_plain_mocks()


@cache
def _replace_under_plain_mocks() -> None:
    """Nothing tells when such a test ends, and its process may deploy a real stack later. So each call decides."""

    def either(real: Callable[..., Any], stand_in: Callable[..., Any]) -> Callable[..., Any]:
        return lambda *args, **keywords: (stand_in if has_plain_mocks() else real)(*args, **keywords)

    for owner, name, stand_in in (*_CLOUDS, *_ENVIRONMENT):
        setattr(owner, name, either(getattr(owner, name), stand_in))


@contextmanager
def _replacing(stand_ins: _StandIns) -> Iterator[None]:
    with ExitStack() as stack:
        for owner, name, stand_in in stand_ins:
            stack.enter_context(patch.object(owner, name, stand_in))
        yield


def _set_placeholders(config: pulumi.Config, wanted: Mapping[str, str]) -> list[str]:
    for key in map(config.full_key, wanted):
        if pulumi.runtime.get_config(key) is None:
            pulumi.runtime.set_config(key, _PLACEHOLDER)
    return []


async def _find_network(topology: Topology) -> FoundationNetwork | None:
    if topology.platform.foundation_stack == pulumi.get_stack():
        return await lookup.find_network(topology)
    return FoundationNetwork("network-id", "gateway-id")


_CLOUDS: _StandIns = (
    (scaleway, "async_client", lambda **options: async_client(**{**options, "base_url": "nowhere:"})),
    (Session, "log_in", AsyncMock(side_effect=CloudError("OpenStack is not mocked"))),
    (direct_route, "source_address", lambda node: node),
)
"""These fail the requests that bypass the providers. The checks of a new cluster then only warn."""
_ENVIRONMENT: _StandIns = (
    (plan, "missing_secrets", _set_placeholders),
    (plan, "conflicting_variables", lambda *_: ()),
    (lookup, "missing_secrets", _set_placeholders),
    (machine_secrets, "check_importable", Mock(return_value=[])),
    (cluster, "find_network", _find_network),
    (proxmox_queries, "_read_token", AsyncMock(return_value=None)),
    (network, "source_address", Mock(return_value=None)),
    (pki, "find_running_cluster", AsyncMock(return_value=None)),
    (new_cluster, "_api_certificate", AsyncMock(return_value=None)),
    (Recovery, "check", AsyncMock()),
    (unknown, "_unknown", lambda value: value),  # No update follows, so the mocked values are final.
    (standard_program, "tune_process", Mock()),
)
"""What a preview reads beyond the project's committed files, and what it does to its process."""
