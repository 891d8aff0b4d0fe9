"""Snapshot downloads: batching and bounded memory."""

import asyncio

from grpclib.config import Configuration

from talos_stacks.clients.talos.channel import BATCH
from talos_stacks.clients.talos.connection import Connection
from tests.clients.talos import machines
from tests.clients.talos.machines import client
from tests.lifecycle.snapshots.files import snapshot


async def test_small_messages_arrive_in_batches(monkeypatch):
    guarded, tasks = Connection._guarded, []

    def counted(*arguments):
        tasks.append(arguments)
        return guarded(*arguments)

    monkeypatch.setattr(Connection, "_guarded", counted)
    async with machines.cluster(1) as cluster, client(cluster) as machine:
        sent = cluster.machines[0].snapshot = snapshot(250)
        batches = [batch async for batch in machine.etcd_snapshot()]
    assert b"".join(batches) == sent
    assert len(batches) == 4 and max(map(len, batches)) <= BATCH
    assert len(tasks) < 10, "a thousand messages must not need one task each"


async def test_backlog_of_a_slow_reader_stays_within_the_flow_control_window():
    window = Configuration().http2_stream_window_size
    async with machines.cluster(1) as cluster, client(cluster, timeout=60) as machine:
        sent = cluster.machines[0].snapshot = snapshot(window * 3 // 2 // 4096)
        batches = machine.etcd_snapshot()
        size = len(await anext(batches))
        connection = machine._connection.channel._protocol.connection
        while connection.data_received < window:  # the reader stalls until the window is full
            await asyncio.sleep(0)
        async for batch in batches:
            assert connection.data_received - size < window + 2 * BATCH
            size += len(batch)
    assert size == len(sent)
