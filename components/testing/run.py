"""The public helper for unit tests of a program that has a ``Cluster``."""

import sys
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import chdir, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, patch

import pulumi

from talos_stacks.core import tokens
from talos_stacks.topology import Topology

from .. import machine_secrets
from .. import program as standard_program
from ..changes import firewall_lockout
from ..inputs import imported_pki, plan
from ..nodes.base import FoundationNetwork
from ..nodes.proxmox import queries as proxmox_queries
from ..outputs import unknown
from ..relay.recovery import Recovery
from ..runtime.registry import current_program
from ..update import new_cluster
from .engine import Monitor, run_in_monitor
from .mocks import ClusterMocks, plain
from .project import PLACEHOLDER, MockedProject, run_main

# The Scaleway SDK issues 300 warnings about its own classes when it is imported, and pytest would list them all.
with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from .. import foundation
    from ..foundation import lookup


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
        run_main(root)
        return None

    cluster_mocks = ClusterMocks(mocks)
    monitor = Monitor(cluster_mocks)
    with _without_environment(), chdir(root), patch.object(sys, "path", [str(root), *sys.path]):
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


@contextmanager
def _without_environment() -> Iterator[None]:
    """Replace what a preview reads beyond the project's committed files, and what it does to its process."""
    with (
        patch.multiple(plan, missing_secrets=_set_placeholders, conflicting_variables=lambda *_: ()),
        patch.object(lookup, "missing_secrets", _set_placeholders),
        patch.object(machine_secrets, "check_importable", return_value=[]),
        patch.object(foundation, "find_network", _find_network),
        patch.object(proxmox_queries, "_read_token", AsyncMock(return_value=None)),
        patch.object(firewall_lockout, "source_address", return_value=None),
        patch.object(imported_pki, "_find_cluster", AsyncMock(return_value=None)),
        patch.object(new_cluster, "_api_certificate", AsyncMock(return_value=None)),
        patch.object(Recovery, "check", AsyncMock()),
        patch.object(unknown, "_unknown", lambda value: value),  # No update follows, so the mocked values are final.
        patch.object(standard_program, "tune_process"),
    ):
        yield


def _set_placeholders(config: pulumi.Config, wanted: Mapping[str, str]) -> list[str]:
    for key in map(config.full_key, wanted):
        if pulumi.runtime.get_config(key) is None:
            pulumi.runtime.set_config(key, PLACEHOLDER)
    return []


async def _find_network(topology: Topology) -> FoundationNetwork | None:
    if topology.platform.foundation_stack == pulumi.get_stack():
        return await lookup.find_network(topology)
    return FoundationNetwork("network-id", "gateway-id")
