"""A running cluster moves to the Talos and Kubernetes versions after the newest supported ones."""

from pathlib import Path

import pytest
from pyrage.x25519 import Identity

from talos_stacks.machinery.releases.compatibility import NEWEST_KUBERNETES, NEWEST_TALOS, NEXT_KUBERNETES, NEXT_TALOS
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.upgrades import installations

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]
NODES = ("lab-controlplane-01", "lab-worker-01")


def test_upgrade_warns_then_takes_a_snapshot_and_soaks_the_first_node(tmp_path: Path) -> None:
    cluster, talos, kubernetes = Rehearsal(tmp_path), f"{NEXT_TALOS}.0", f"{NEXT_KUBERNETES}.0"
    known = {"talos": f"{NEWEST_TALOS}.2", "kubernetes": f"{NEWEST_KUBERNETES}.0", "contract": str(NEWEST_TALOS)}
    cluster.topology.update(
        versions=known,
        nodes=[cluster.node(name) for name in NODES],
        backup={"to": "backups", "recipients": [str(Identity.generate().to_public())]},
    )
    cluster.topology.setdefault("rollout", {})["soak"] = 1
    cluster.save()
    with cluster.deployed():
        since = len(cluster.journal())
        cluster.topology["versions"] = known | {"talos": talos, "kubernetes": kubernetes, "allowUntested": True}
        cluster.save()
        output = cluster.up()
        expected = [f"{talos} is untested", f"{kubernetes} is untested", ".age", "passed its soak"]
        positions = [output.find(text) for text in expected]
        assert -1 not in positions and positions == sorted(positions), output
        events = [entry.get("method", entry["event"]) for entry in cluster.journal()[since:]]
        assert events.index("EtcdSnapshot") < events.index("installer-started")
        assert installations(cluster, since) == {(name, talos): 1 for name in NODES}
        assert all(f"kubelet:{kubernetes}" in config for config in cluster.configurations().values())
        assert cluster.journal("violation") == []
