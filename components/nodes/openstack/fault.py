"""Report why Nova could not build a server. The provider only says that the server is in the state ERROR."""

import re

import pulumi

from talos_stacks.topology import Topology

from .provider import SECRET, connection

_FAILED_SERVER = re.compile(r"instance \(([\w-]+)\).*unexpected state 'ERROR'", re.DOTALL)
"""The provider's error. Pulumi gives a hook no ID for a failed creation."""


def fault_hook(topology: Topology, config: pulumi.Config) -> pulumi.ErrorHook:
    """Return the error hook that logs Nova's ``fault`` for a server."""

    async def report(args: pulumi.ErrorHookArgs) -> bool:
        if match := _FAILED_SERVER.search(args.errors[0]):
            secret = config.get_secret(SECRET)
            reason = await _query_fault(topology, await secret.future() if secret else None, match[1])
            pulumi.log.error(f"{args.name}: its server is in the state ERROR: {reason}")
        return False  # Do not retry.

    return pulumi.ErrorHook("a server is in error", report)


async def _query_fault(topology: Topology, secret: str | None, server_id: str) -> str:
    from talos_stacks.clients.openstack import Cloud, CloudError, Session, server_fault  # not needed in a preview

    hint = f"see `openstack server show {server_id} -c fault`"
    if not secret:  # the user's own provider has the credentials
        return hint
    try:
        server = await Session(Cloud.of(connection(topology, secret))).server(server_id)
    except CloudError as error:
        return f"the reason is unknown ({error}); {hint}"
    return server_fault(server or {}) or hint
