"""What goes wrong in a cluster with workloads. Each incident starts and ends with a healthy cluster."""

from collections.abc import Sequence
from random import Random

import yaml

from tests.chaos.cluster import Cluster
from tests.chaos.operations import Action, add_node_with_role, names_with_role
from tests.chaos.workload import change_daemon_set
from tests.documents import document


def cut_off_workers(cluster: Cluster, random: Random) -> str:
    """Route the VIP and the control planes via a gateway that does not exist. The update must stop at one worker."""
    folder = random.choice(["worker", f"node/{random.choice(names_with_role(cluster, 'worker'))}"])
    servers = [cluster.node(name)["address"] for name in names_with_role(cluster, "controlplane")]
    patch, since = f"{folder}/92-chaos.yaml", len(cluster.journal())
    cluster.patch(patch, _route_patch(cluster, [cluster.topology["network"]["vip"], *servers], "127.0.10.99"))
    assert cluster.attempt(0) == "failed", cluster.log_tail
    reverted = cluster.machines_with("configuration-taken-back", since)
    assert len(reverted) == 1 and cluster.machines_with("configuration", since) == reverted, cluster.log_tail
    (cluster.project / "patches" / patch).unlink()
    return f"a route for {folder} cuts {reverted[0]} off, and is reverted"


def _route_patch(cluster: Cluster, addresses: Sequence[str], gateway: str) -> str:
    if cluster.has_documents:
        routes = [{"destination": f"{address}/32", "gateway": gateway} for address in addresses]
        return document("LinkConfig", name="eth0", routes=routes)
    routes = [{"network": f"{address}/32", "gateway": gateway} for address in addresses]
    return yaml.safe_dump({"machine": {"network": {"interfaces": [{"interface": "eth0", "routes": routes}]}}})


def lose_worker(cluster: Cluster, random: Random) -> str:
    """Let a dead Node stop a DaemonSet's rolling update. One update must retire it, and add another worker."""
    name = random.choice(names_with_role(cluster, "worker"))
    cluster.power(name, "off")
    assert f"repair {name}," in cluster.call(change_daemon_set, cluster.kubeconfig())
    cluster.node(name)["retire"] = True
    joins = add_node_with_role(cluster, "worker")
    cluster.save()
    cluster.resume()
    return f"{name} dies during a DaemonSet's rollout and retires, {joins}"


INCIDENTS: Sequence[Action] = (cut_off_workers, lose_worker)
