"""Delete an OpenStack server or port that an interrupted update created but did not record in the state.

It would hold the node's port or address, so that every later update fails. It is deleted only if it has the pending
resource's name, is not in the state, and belongs to a server group or security group that the stack has created.
It holds no data, because a node is configured only after its server is in the state.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any
from urllib.parse import urlencode

from talos_stacks.clients.openstack import CloudError, Session, require_success
from talos_stacks.core.concurrency import poll
from talos_stacks.core.errors import OperationError
from talos_stacks.platforms.clients import deployed_openstack_login, platform_client
from talos_stacks.state import StateIndex, StateResource

_POLL_INTERVAL, _DELETE_TIMEOUT = 1.0, 300.0  # seconds


def delete_orphan(pending: StateResource, state: StateIndex, read_config: Callable[[str], Any]) -> str:
    """Delete the orphan of a pending resource, and describe the outcome. Raises OperationError.

    The result is "" if the orphan cannot be identified. ``read_config`` returns a decrypted value of the stack file.
    """
    inputs, kind = pending.inputs, pending.kind
    if kind not in ("Instance", "Port"):
        return ""
    known_ids = {str(item.id) for item in state}
    groups = inputs.get("securityGroupIds") or [hints.get("group") for hints in inputs.get("schedulerHints") or ()]
    group = next((group for group in groups if group in known_ids), None)
    secret = read_config("openstackSecret")
    login = deployed_openstack_login(state.provider_inputs(pending), secret) if secret else None
    if not group or login is None:
        return ""
    delete = _delete_servers if kind == "Instance" else _delete_ports
    try:
        count = asyncio.run(delete(platform_client(login, state), group, inputs["name"], known_ids))
    except CloudError as error:
        raise OperationError(f"it may exist in OpenStack and could not be deleted: {error}") from None
    return "it existed in OpenStack and was deleted" if count else "it does not exist in OpenStack"


def _is_deleted(server: Mapping[str, Any] | None) -> bool:
    return not server or server["status"] == "SOFT_DELETED"


async def _delete_servers(session: Session, group: str, name: str, known_ids: Collection[str]) -> int:
    """Delete the group's unknown servers with this name, and wait until they have released their port."""
    members = (await session.get("compute", f"/os-server-groups/{group}", "show the server group"))["server_group"]
    servers = [await session.server(member) for member in members["members"] if member not in known_ids]
    orphans = [server["id"] for server in servers if server and server["name"] == name]
    for server_id in orphans:
        require_success(await session.call("compute", "DELETE", f"/servers/{server_id}"), "delete the server")
        try:
            async with asyncio.timeout(_DELETE_TIMEOUT):
                await poll(partial(session.server, server_id), until=_is_deleted, interval=_POLL_INTERVAL)
        except TimeoutError:
            raise CloudError(f"server {server_id} still exists {_DELETE_TIMEOUT:.0f} s after its deletion") from None
    return len(orphans)


async def _delete_ports(session: Session, group: str, name: str, known_ids: Collection[str]) -> int:
    """Delete the security group's unknown and unattached ports with this name."""
    listed = await session.get("network", f"/v2.0/ports?{urlencode({'name': name})}", "list the ports")
    orphans = [port["id"] for port in listed["ports"] if _is_unused(port, group) and port["id"] not in known_ids]
    for port_id in orphans:
        require_success(await session.call("network", "DELETE", f"/v2.0/ports/{port_id}"), "delete the port")
    return len(orphans)


def _is_unused(port: Mapping[str, Any], group: str) -> bool:
    return group in port["security_groups"] and not port["device_id"]
