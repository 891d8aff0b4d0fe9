"""Keep the gateway's ports to the nodes open during an update."""

import asyncio

import pulumi
from pulumi.runtime import settings
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub

lazy from talos_stacks.core.errors import PulumiError
lazy from talos_stacks.engine.engine import Engine
lazy from talos_stacks.engine.ports.port_forwards import gateway_type
lazy from talos_stacks.engine.ports.port_keeper import PortKeeper
lazy from talos_stacks.platforms.gateway import PortForwardError

from ..inputs.plan import RenderedStack, missing_secrets, validation_error
from ..runtime.messages import as_run_error
from ..runtime.registry import current_program
from ..runtime.sdk import after_last_step, at_end_of_run, is_dry_run, is_inline_program


async def open_gateway_ports(plan: RenderedStack) -> None:
    """Open the ports until Pulumi has run its last step, unless a command has. Raises ``pulumi.RunError``."""
    is_unit_test = not isinstance(settings.get_monitor(), ResourceMonitorStub)
    if is_dry_run() or is_unit_test or current_program().instructions.has_managed_port_forwards:
        return
    if not plan.topology.platform.gateway_addresses:
        return
    gateway = gateway_type(plan.topology)
    if gateway is None:
        return
    if errors := missing_secrets(plan.config, {gateway.secret_name: "platform.talosApi.open"}):
        if plan.topology.platform.port_forward_mode:
            raise validation_error(errors)
        return  # The user has passed a provider, and asks for no port.
    secret = await plan.config.require_secret(gateway.secret_name).future() or ""
    try:
        keeper = await PortKeeper.open(Engine.of_stack(pulumi.get_stack()), plan.settings, secret, is_update=True)
    except (PortForwardError, PulumiError) as error:
        raise validation_error([str(error)]) from None

    async def close() -> None:
        with as_run_error(PortForwardError):
            await asyncio.to_thread(keeper.close)

    if is_inline_program():  # Pulumi does not read its stderr, and so would not wait for the keeper after a failure.
        at_end_of_run(close)
    else:
        after_last_step(close)
