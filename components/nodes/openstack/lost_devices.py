"""Name the ports and volumes of a server that its replacement does not get, because the stack file lacks them."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from talos_stacks.clients.openstack import Session
from talos_stacks.topology import Node

from .boot_volume import ROOT_DEVICES, list_attachments


async def find_lost_devices(session: Session, server_id: str, node: Node, own_volumes: Collection[str]) -> list[str]:
    """Return a line for each such device. ``own_volumes`` has the IDs of the stack's volumes. Raises CloudError."""
    server = await session.server(server_id, with_lock=True)  # that microversion also has delete_on_termination
    if server is None:
        return []
    lines = list(_other_ports(server, node))
    attached = server.get("os-extended-volumes:volumes_attached") or ()
    deleted = {volume["id"] for volume in attached if volume.get("delete_on_termination")}
    for attachment in await list_attachments(session, server_id):
        volume_id = attachment["volumeId"]
        if volume_id in own_volumes or attachment.get("device") in ROOT_DEVICES:
            continue
        if volume_id in deleted:
            lines.append(f"volume {volume_id}; Nova deletes it with the server, so detach it first to keep its data")
        else:
            lines.append(
                f"volume {volume_id}; its data stays, and unless a CSI driver attaches it, attach it afterward"
            )
    return lines


def _other_ports(server: Mapping[str, Any], node: Node) -> Iterator[str]:
    """Nova lists the fixed and floating addresses of a server, each with the MAC address of its port."""
    for network, entries in (server.get("addresses") or {}).items():
        by_port: dict[object, list[str]] = {}
        for entry in entries:
            by_port.setdefault(entry.get("OS-EXT-IPS-MAC:mac_addr"), []).append(entry["addr"])
        for addresses in by_port.values():
            if str(node.address) not in addresses:
                yield f"port in the network {network} ({', '.join(addresses)}); attach it again afterward"
