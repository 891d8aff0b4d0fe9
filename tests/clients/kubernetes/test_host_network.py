"""The pods that keep a node's old address."""

from unittest.mock import AsyncMock

from talos_stacks.clients.kubernetes.pods import delete_daemon_pods_at
from tests.clients.kubernetes.server import pod


async def test_only_daemon_pods_with_the_old_address_are_deleted() -> None:
    pods = [("stale", "DaemonSet", "192.0.2.1"), ("new", "DaemonSet", "192.0.2.2"), ("alone", "", "192.0.2.1")]
    client = AsyncMock()
    client.get.return_value = {
        "items": [pod(name, "a", owner=kind) | {"status": {"podIP": ip}} for name, kind, ip in pods]
    }
    await delete_daemon_pods_at(client, "a", "192.0.2.1")
    assert [call.args[0].rpartition("/")[2] for call in client.delete.await_args_list] == ["stale"]
