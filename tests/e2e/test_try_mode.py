"""Wrong network changes undo themselves under plain `pulumi up`. The tests run in order on one cluster."""

import json
import re
from collections.abc import Iterator

import pytest

from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

CONTROL_PLANE, WORKER = "lab-controlplane-01", "lab-worker-01"
REVERTED = "Talos has reverted the change, and the node runs its previous config"


@pytest.fixture(scope="module", params=[DEFAULT, CONTRACT_1_13], ids=["default", "v1.13"])
def pair(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("try"))
    topology = rehearsal.topology
    topology["nodes"] = [rehearsal.node(CONTROL_PLANE), rehearsal.node(WORKER)]
    topology["versions"] = dict(request.param)
    del topology["network"]["interface"]
    topology["network"]["gateway"] = "127.0.10.1"
    topology["platform"]["link"] = {"name": "eth0", "vlan": {"id": 20}}
    topology["rollout"] = {"tryTimeout": 60}
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


def set_vlan(pair: Rehearsal, **vlan: int) -> None:
    pair.topology["platform"]["link"]["vlan"] = vlan
    pair.save()


def test_wrong_vlan_is_reverted_and_never_reaches_the_state(pair: Rehearsal) -> None:
    configs, since = pair.configurations(), len(pair.journal())
    set_vlan(pair, id=21)
    output = pair.up(fails=True)
    assert re.search(
        rf"{CONTROL_PLANE} \(127.0.10.11\): the network change from .*link in Pulumi.lab.yaml.* was not kept: no new"
        rf" connection reached the node: .*{REVERTED}",
        output,
    ), output
    assert pair.machines_with("configuration", since) == [CONTROL_PLANE] and pair.configurations() == configs
    set_vlan(pair, id=20)
    status = json.loads(pair.cli("status", "--output", "json"))
    assert [node["configState"] for node in status["nodes"]] == ["applied", "applied"]


def test_route_that_cuts_off_only_the_cluster_is_reverted(pair: Rehearsal) -> None:
    configs = pair.configurations()
    pair.patch("worker/80-route.yaml", "apiVersion: v1alpha1\nkind: BlackholeRouteConfig\nname: 127.0.10.8/29\n")
    output = pair.up(fails=True)
    (pair.project / "patches/worker/80-route.yaml").unlink()
    assert re.search(rf"80-route.yaml.* the kubelet of {WORKER} has not renewed its Lease.*{REVERTED}", output), output
    assert pair.configurations() == configs


def test_preview_says_which_changes_are_protected(pair: Rehearsal) -> None:
    assert pair.steps() == {}
    set_vlan(pair, id=21)
    pair.patch("worker/80-env.yaml", "machine: {env: {A: b}}\n")
    output = pair.cli_result("preview").stdout
    (pair.project / "patches/worker/80-env.yaml").unlink()
    set_vlan(pair, id=20)
    assert re.search(rf"note: the network change of {CONTROL_PLANE} \(.*\) is protected by try mode", output), output
    assert re.search(rf"warning: the network change of {WORKER} .* not protected .*needs a reboot", output), output


def test_killed_update_leaves_the_node_reachable_and_resumes(pair: Rehearsal) -> None:
    set_vlan(pair, id=21)
    kill_and_recover(pair, "address-lost")
    set_vlan(pair, id=20, mtu=1400)
    kill_and_recover(pair, "configuration")
    assert "the network change works, and is kept" in pair.up()
    assert all("mtu: 1400" in text for text in pair.configurations().values()) and pair.steps() == {}
    assert "tried" not in pair.cli("status") and pair.journal("violation") == []
