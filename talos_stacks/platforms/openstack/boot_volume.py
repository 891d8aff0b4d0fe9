"""Extend a server's boot volume through Cinder. The provider would replace the server for another size."""

import asyncio
from functools import partial
from typing import Any

from talos_stacks.clients.openstack import CloudError, Session, require_success
from talos_stacks.core.concurrency import poll

ROOT_DEVICES = ("/dev/vda", "/dev/sda", "/dev/xvda")
_IN_USE_VERSION = {"OpenStack-API-Version": "volume 3.42"}
"""The first microversion that extends an attached volume."""
_POLL_INTERVAL = 1.0  # seconds


async def extend_boot_volume(session: Session, server_id: str, size: int, timeout: float) -> None:
    """Return once the boot volume has at least ``size`` GiB. Raises CloudError."""
    try:
        async with asyncio.timeout(timeout):
            path = await _find(session, server_id)
            if (await _settled(session, path))["size"] < size:
                action = {"os-extend": {"new_size": size}}
                response = await session.call(session.volume_service, "POST", f"{path}/action", action, _IN_USE_VERSION)
                require_success(response, "extend the boot volume")
            volume = await _settled(session, path)
    except TimeoutError:
        raise CloudError(f"Cinder has not extended the boot volume within {timeout:.0f} seconds") from None
    if volume["size"] < size:
        raise CloudError(f"the boot volume {volume['id']} is {volume['status']}, and still has {volume['size']} GiB")


async def list_attachments(session: Session, server_id: str) -> list[dict[str, Any]]:
    """Return the volume attachments of a server. Raises CloudError."""
    listed = await session.get("compute", f"/servers/{server_id}/os-volume_attachments", "list the server's volumes")
    return list(listed["volumeAttachments"])


async def _find(session: Session, server_id: str) -> str:
    for attachment in await list_attachments(session, server_id):
        path = f"/volumes/{attachment['volumeId']}"
        if attachment.get("device") in ROOT_DEVICES and (await _settled(session, path))["bootable"] == "true":
            return path
    raise CloudError(f"server {server_id} has no bootable volume as its first disk")


async def _settled(session: Session, path: str) -> Any:
    show = partial(session.get, session.volume_service, path, "show the boot volume")
    shown = await poll(show, until=lambda body: body["volume"]["status"] != "extending", interval=_POLL_INTERVAL)
    return shown["volume"]
