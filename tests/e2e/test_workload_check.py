"""With the real scheduler and controllers, a rollout stops when an application does not come back."""

from pathlib import Path

import pytest

from tests.docs.outputs import assert_documented
from tests.e2e.support.applications import count_ready_pods, deploy_applications, scale_shop
from tests.e2e.support.kubernetes_api import node_leftovers
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import INSTALLED_KUBERNETES, NEXT_TALOS_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.xdist_group("kubernetes")]

POOL = "example.net/pool"
WORKERS = ("lab-worker-01", "lab-worker-02")


def set_pool(lab: Rehearsal, pool: str) -> None:
    lab.topology["roles"] = {"web": {"labels": {POOL: pool}}}
    for name in WORKERS:
        lab.node(name)["role"] = "web"
    lab.save()


def test_rollout_stops_until_the_application_is_repaired(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    monkeypatch.setenv("LAB_SPEED", "60")
    lab = Rehearsal(tmp_path)
    del lab.topology["nodes"][1:3]
    lab.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    set_pool(lab, "web")
    with lab.deployed():
        kubeconfig = lab.kubeconfig()
        lab.call(deploy_applications, kubeconfig, {POOL: "web"})
        set_pool(lab, "front")  # Running pods do not notice this.
        lab.up()

        lab.topology["versions"]["talos"] = NEXT_TALOS_PATCH
        lab.topology.setdefault("rollout", {})["workloadCheck"] = {"timeout": 20}
        lab.save()
        start = len(lab.journal())
        assert_documented("workload-check-failed", lab.cli("up", "--yes", fails=True))
        assert "lab-worker-02 was not changed" in lab.up(fails=True)
        assert "lab-worker-02" not in lab.machines_with("reboot", start)
        assert lab.call(count_ready_pods, kubeconfig) == {"agent": 2, "queue": 2, "shop": 1}

        del lab.topology["rollout"]["workloadCheck"]
        set_pool(lab, "web")
        lab.up()
        assert lab.call(count_ready_pods, kubeconfig) == {"agent": 2, "queue": 2, "shop": 2}
        assert not any(lab.call(node_leftovers, kubeconfig).values())

        # The provider checks a retirement, and its record outlasts the Node.
        lab.topology["rollout"]["workloadCheck"] = {"timeout": 20}
        lab.node("lab-worker-02")["retire"] = True
        lab.save()
        assert "Deployment default/shop to have 2 ready pods" in lab.up(fails=True)
        lab.call(scale_shop, kubeconfig, 1)
        lab.up()
        assert lab.call(node_leftovers, kubeconfig) == {"lab-controlplane-01": [], "lab-worker-01": []}
