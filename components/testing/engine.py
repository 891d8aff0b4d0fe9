"""Run one program against a mocked resource monitor, and leave the Pulumi SDK as it was."""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from unittest.mock import AsyncMock, Mock, patch

import pulumi
from pulumi.runtime import mocks, rpc, settings
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.stack import run_in_stack

from talos_stacks.clients import scaleway
from talos_stacks.clients.openstack import CloudError
from talos_stacks.core import tokens
from talos_stacks.lifecycle.node import direct_route
from talos_stacks.state import urn_type


class Monitor(mocks.MockMonitor):
    """Accepts state migrations, and keeps the stack's outputs. Without a state, no migration runs."""

    stack_outputs: Mapping[str, Any] = {}

    def GetDeploymentInfo(self, request: Any) -> Any:  # noqa: N802 - the gRPC method name
        """Add the feature that Pulumi's mocks lack."""
        info = super().GetDeploymentInfo(request)  # type: ignore[no-untyped-call]
        info.supportedFeatures.append(resource_pb2.RESOURCE_MONITOR_FEATURE_STATE_MIGRATIONS)
        return info

    def RegisterResourceOutputs(self, request: Any) -> Any:  # noqa: N802 - the gRPC method name
        """Keep the outputs if they are the stack's."""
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
    with _without_clouds(), asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        runner.run(run())


@contextmanager
def _without_clouds() -> Iterator[None]:
    """Fail the requests that bypass the providers. The checks of a new cluster then only warn."""
    with (
        patch.object(scaleway, "API", "nowhere:"),
        patch(
            "talos_stacks.clients.openstack.Session.log_in",
            AsyncMock(side_effect=CloudError("OpenStack is not mocked")),
        ),
        patch.object(direct_route, "source_address", lambda node: node),
    ):
        yield
