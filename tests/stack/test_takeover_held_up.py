"""What holds the way from kubeadm to Talos up, and what older clusters bring along. These tests take very long."""

from functools import partial
from pathlib import Path

import pytest

from lab import control
from tests.kubeadm.real import OTHERS, certificates
from tests.stack.beside import beside
from tests.stack.rehearsal import Json, Rehearsal
from tests.stack.taking_over import LONGEST_GAP, goes_on, is_whole, keys, owner
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


def unknown_as_localhost(_: Rehearsal, cluster: Json) -> None:
    """kubeadm's API servers have the names in their certificates that it gives them by itself."""
    del cluster["apiServer"]


def votes(moving: Rehearsal, name: str) -> bool:
    """Whether the etcd of a machine answers with a majority."""
    found = next(each for each in control.machines(at=moving.run.socket) if each["name"] == name)
    return bool(found["etcd"]["healthy"])


@pytest.mark.parametrize("moving", [unknown_as_localhost], indirect=True)
def test_a_dead_master_and_a_certificate_hold_the_move_up_before_anything_joins(moving: Rehearsal) -> None:
    moving.topology["rollout"]["timeout"] = 25
    moving.save()
    moving.power("master-2", "off")
    said = moving.up(fails=True)
    assert "master-2 is not up: no connection to its etcd" in said and "`etcdctl member remove " in said
    moving.power("master-2", "on")
    eventually(lambda: votes(moving, "master-2"), what="its etcd to be back")
    assert "[api-certificate]" in moving.up(fails=True)
    assert moving.journal("etcd-member-added") == moving.journal("violation") == []


def stops(moving: Rehearsal, at: str) -> str:
    """Run ``up`` to a node at which it stops; return what it says."""
    moving.topology["kubeadm"]["upTo"] = at
    moving.topology["rollout"]["timeout"] = 30
    moving.save()
    said = moving.up(fails=True)
    moving.topology["rollout"]["timeout"] = 300
    moving.save()
    return said


def test_what_holds_a_machine_up_is_said_and_the_move_goes_on_when_it_is_cured(moving: Rehearsal) -> None:
    before = keys(moving, "10.5.0.11")
    with owner(moving):
        moving.fault("cp-1", "etcd-behind")
        assert "a learner that does not vote yet" in stops(moving, "cp-1")
        moving.clear("cp-1", "etcd-behind")
        goes_on(moving)
        moving.fault("master-2", "token-expired")
        assert "kubeadm's bootstrap token, which may have ended" in stops(moving, "cp-2")
        moving.clear("master-2", "token-expired")
        goes_on(moving)
        del moving.topology["kubeadm"]["upTo"]
        moving.save()
        goes_on(moving)
    is_whole(moving, before)


def behind_keepalived(release: Path, moving: Rehearsal, cluster: Json) -> None:
    """A cluster whose CAs another release of kubeadm's made, with etcd 3.5, and keepalived in front."""
    cluster["certificatesDir"] = str(certificates(release, moving.project.parent))
    cluster["etcd"] = {"local": {"imageTag": "3.5.27-0"}}
    moving.topology["network"]["vip"] = "10.5.0.5"
    moving.topology["apiServer"]["loadBalancers"] = []
    moving.topology["kubeadm"]["upTo"] = "worker-2"
    moving.topology["kubeadm"]["waivers"].append({"check": "etcd-v2-data", "reason": "a new etcd has none"})


@pytest.mark.parametrize(
    "moving", [pytest.param(partial(behind_keepalived, each), id=each.name) for each in OTHERS], indirect=True
)
def test_an_old_cluster_keeps_the_address_that_keepalived_has_until_its_last_master_goes(moving: Rehearsal) -> None:
    before, admin = keys(moving, "10.5.0.11"), (moving.run.folder / "kubeadm/admin.conf").read_text()
    with beside(moving, "tests.stack.probing", kubeconfig=admin) as probes, owner(moving):
        goes_on(moving)
        assert {each["machine"][:6] for each in moving.journal("vip-taken")} == {"master"}
        del moving.topology["kubeadm"]["upTo"]
        moving.save()
        goes_on(moving)
    print("at the VIP:", probes)  # noqa: T201 - docs/kubeadm.md has them
    assert probes["gap"] < LONGEST_GAP
    assert moving.journal("vip-taken")[-1]["machine"].startswith("cp-")
    is_whole(moving, before)
