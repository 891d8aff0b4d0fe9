"""Report why Nova could not build a server. The provider only says that the server is in the state ERROR."""

import re

import pulumi

from talos_stacks.state import StateIndex
from talos_stacks.topology import Topology

from .provider import open_session

_FAILED_SERVER = re.compile(r"instance \(([\w-]+)\).*unexpected state 'ERROR'", re.DOTALL)
"""The provider's error. Pulumi gives a hook no ID for a failed creation."""


def fault_hook(topology: Topology, config: pulumi.Config, state: StateIndex) -> pulumi.ErrorHook:
    """Return the error hook that logs Nova's ``fault`` for a server."""

    async def report(args: pulumi.ErrorHookArgs) -> bool:
        if match := _FAILED_SERVER.search(args.errors[0]):
            reason = await _query_fault(topology, config, state, match[1])
            pulumi.log.error(f"{args.name}: its server is in the state ERROR: {reason}")
        return False  # Do not retry.

    return pulumi.ErrorHook("a server is in error", report)


async def _query_fault(topology: Topology, config: pulumi.Config, state: StateIndex, server_id: str) -> str:
    from talos_stacks.clients.openstack import CloudError, server_fault  # not needed in a preview

    hint = f"see `openstack server show {server_id} -c fault`"
    if not (session := await open_session(topology, config, state)):
        return hint
    try:
        server = await session.server(server_id)
    except CloudError as error:
        return f"the reason is unknown ({error}); {hint}"
    return server_fault(server or {}) or hint
