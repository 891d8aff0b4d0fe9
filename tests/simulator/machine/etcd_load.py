"""Fill a real etcd, or keep it busy."""

import asyncio
import contextlib

from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError
from tests.documents import document

MIB = 2**20
_KEPT_ENTRIES = 5000
"""How many log entries the leader keeps for a member that is behind (DefaultSnapshotCatchUpEntries)."""
_WRITERS = 20


def quota_patch(size: int) -> str:
    """Return the patch of the guide that sets the quota."""
    return document("EtcdMemberConfig", extraArgs={"quota-backend-bytes": str(size)})


async def fill_database(member: EtcdClient) -> None:
    """Write until etcd reaches a quota of a few MiB, and has raised NOSPACE."""
    for number in range(200):
        try:
            await member.put(f"filling/{number}", bytes(MIB // 4))
        except EtcdError as error:
            assert "database space exceeded" in str(error)
            return
    raise AssertionError("etcd enforces no quota")


async def outrun_absent_member(member: EtcdClient) -> None:
    """Write so much that a member which is down needs a snapshot from the leader."""

    async def write(key: str) -> None:
        for _ in range((_KEPT_ENTRIES + 600) // _WRITERS):
            await member.put(key, b"")

    await asyncio.gather(*(write(f"busy/{number}") for number in range(_WRITERS)))


async def keep_writing(member: EtcdClient) -> None:
    """Write until canceled, as kubelets do. A member that has received a snapshot serves only after the next write."""
    while True:
        with contextlib.suppress(EtcdError):
            await member.put("heartbeat", b"")
        await asyncio.sleep(0.5)
