"""Run one scenario on a new cluster in memory."""

import asyncio
from types import SimpleNamespace

from talos_stacks.clients.kubernetes import Client
from tests.memory_cluster.cluster import MemoryCluster
from tests.search.empty_cluster import empty_cluster
from tests.search.workloads.oracle import Oracle


def play(scenario):
    """Return the oracle after the scenario's last attempt."""
    with empty_cluster(MemoryCluster) as (memory, patches, _):
        oracle = Oracle(memory, scenario)
        _reuse_answers(memory, patches)
        asyncio.run(oracle.play())
    oracle.violations += memory.problems
    return oracle


def _reuse_answers(memory, patches):
    """Repeat the answer to a read while the cluster stays the same. Polls would take most of the CPU time."""
    reconcile, request = memory.workloads.reconcile, Client._request
    answers = {}
    last = SimpleNamespace(inputs=None, state=None)

    def reconcile_once():
        machines = [(machine.is_up, machine.boots) for machine in memory.machines.values()]
        nodes = str(memory.kubernetes.nodes)
        inputs = (memory.clock.now, len(memory.changes), machines, nodes)
        if inputs != last.inputs:
            reconcile()
            objects = memory.kubernetes.objects.items()
            statuses = [(name, item.get("status")) for _, items in objects for name, item in items.items()]
            state = (inputs[1:], str(statuses))
            if state != last.state:
                answers.clear()
            last.inputs, last.state = inputs, state

    async def request_once(client, method, path, **options):
        if method != "GET":
            return await request(client, method, path, **options)
        await asyncio.sleep(0)
        reconcile_once()
        key = (path, str(options))
        if key not in answers:
            answers[key] = response = await request(client, method, path, **options)
            return response
        return answers[key]

    patches.setattr(memory.workloads, "reconcile", reconcile_once)
    patches.setattr(Client, "_request", request_once)
