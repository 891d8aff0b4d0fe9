"""What `status` learns about a node that it cannot query."""

import datetime

import pytest

from talos_stacks.clients.talos.pool import ClientPool, Ports
from talos_stacks.lifecycle.health.cluster import query_node
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.clients.talos import machines


@pytest.mark.parametrize(("days", "problem"), [(-5, "is not yet valid"), (5, "has expired")])
async def test_invalid_certificate_names_the_clock(days, problem):
    async with machines.cluster(1) as cluster:
        pair = cluster.authority.server("127.7.0.1", age=datetime.timedelta(days=days))
        context = machines.server_context(cluster.authority, pair)
        async with (
            machines.serve_talos(cluster.machines[0], context) as port,
            ClientPool(cluster.credentials, ports=Ports(talos=port), call_timeout=10, attempts=1) as pool,
        ):
            report = await query_node(pool, NodeRef("cp1", "127.7.0.1"))
    error, _, hint = report.unknown.partition("; ")  # Newer releases of OpenSSL add words to the error.
    assert f"certificate {problem}" in error and hint == "compare the node's clock with the local clock"
