"""What holds the way from kubeadm to Talos up, and what older clusters bring along."""

import re
import sys
from functools import partial
from pathlib import Path

import pytest

from talos_stacks.machinery.pki import SERVER
from talos_stacks.simulator.machine.pki import Authority
from tests.e2e.support.beside import beside
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.e2e.support.taking_over import LONGEST_GAP, goes_on, is_whole, keys, lost_nothing, owner
from tests.migration.kubeadm.real import OTHERS, certificates

pytestmark = [pytest.mark.stack, pytest.mark.timeout(1200)]


def neglected(moving: Rehearsal, cluster: Json) -> None:
    """kubeadm's API servers are not known as localhost, as it makes them. The second node keeps name and address."""
    del cluster["apiServer"]
    moving.topology["versions"]["kubernetes"] = "v1.32.9"  # the lab has another, which must not stop the preflight
    moving.node("cp-2").update(name="master-2", address="10.5.0.12")


def renew_for_localhost(moving: Rehearsal, old: Json) -> None:
    """Give an API server a certificate with two more names, which it takes as it runs."""
    pki = moving.run.folder / "machines/kubeadm" / old["name"] / "etc/kubernetes/pki"
    authority = Authority((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
    hosts = ["kubernetes.default.svc", old["address"], "10.5.0.5", "localhost", "127.0.0.1"]
    pair = authority.issue("kube-apiserver", [SERVER], hosts=hosts)
    (pki / "apiserver.key").write_bytes(pair.key)
    (pki / "apiserver.crt").write_bytes(pair.crt)


def up_to(moving: Rehearsal, node: str, *, timeout: int = 300) -> None:
    moving.topology["kubeadm"]["upTo"], moving.topology["rollout"]["timeout"] = node, timeout
    moving.save()


def stops(moving: Rehearsal, at: str, saying: str) -> str:
    """Run ``up`` with little patience to a node at which it stops; on a busy host it stops earlier first."""
    for timeout in (10, 30, 90):
        up_to(moving, at, timeout=timeout)
        said = moving.up(fails=True)
        if saying in said.partition("Diagnostics:")[2]:
            up_to(moving, at)
            return said
    pytest.fail(said)


@pytest.mark.parametrize("moving", [neglected], indirect=True)
def test_each_fault_stops_the_move_with_its_cure_and_the_move_goes_on_after_it(moving: Rehearsal) -> None:
    """A dead master, certificates without localhost, a token that has ended, a learner, a kept name and address."""
    before = keys(moving, "10.5.0.13")
    moving.power("master-1", "off")
    moving.fault("master-3", "token-expired")
    said = stops(moving, "cp-1", "master-1 is not up: no connection to its etcd")
    (member,) = {*re.findall(r"`etcdctl member remove (\w+)`", said)}
    moving.command(
        sys.executable, "-m", "tests.e2e.support.removing", str(moving.run.folder / "kubeadm"), "10.5.0.13", member
    )

    said = moving.up(fails=True)
    assert "nothing was changed" in said and "[api-certificate]" in said and "[bootstrap-token]" in said, said
    assert moving.journal("etcd-member-added") == []
    moving.topology["kubeadm"]["waivers"].append({"check": "nodes", "object": "master-1", "reason": "it burnt"})
    moving.clear("master-3", "token-expired")
    for old in moving.topology["kubeadm"]["nodes"][1:3]:
        renew_for_localhost(moving, old)
    # The preflight checks the certificate of master-1 too, until its Node is marked as unknown.
    moving.command(
        sys.executable, "-m", "tests.e2e.support.silent", str(moving.run.folder / "kubeadm/admin.conf"), "master-1"
    )

    moving.fault("cp-1", "etcd-behind")
    stops(moving, "cp-1", "a learner that does not vote yet")
    moving.clear("cp-1", "etcd-behind")

    up_to(moving, "master-2")
    with owner(moving) as off:
        goes_on(moving)
    assert off == ["master-2"] and moving.steps() == {}
    assert "/registry/minions/master-1" not in keys(moving, "10.5.0.12")["keys"]
    lost_nothing(moving, before, "10.5.0.12")


@pytest.mark.exhaustive
def test_a_token_that_ends_half_way_holds_the_next_machine_up(moving: Rehearsal) -> None:
    before = keys(moving, "10.5.0.11")
    with owner(moving):
        up_to(moving, "cp-1")
        goes_on(moving)
        moving.fault("master-2", "token-expired")
        stops(moving, "cp-2", "kubeadm's bootstrap token, which may have ended")
        moving.clear("master-2", "token-expired")
        up_to(moving, "cp-3")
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


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "moving", [pytest.param(partial(behind_keepalived, each), id=each.name) for each in OTHERS], indirect=True
)
def test_an_old_cluster_keeps_the_address_that_keepalived_has_until_its_last_master_goes(moving: Rehearsal) -> None:
    before, admin = keys(moving, "10.5.0.11"), (moving.run.folder / "kubeadm/admin.conf").read_text()
    with beside(moving, "tests.e2e.support.probing", kubeconfig=admin) as probes, owner(moving):
        goes_on(moving)
        assert {each["machine"][:6] for each in moving.journal("vip-taken")} == {"master"}
        del moving.topology["kubeadm"]["upTo"]
        moving.save()
        goes_on(moving)
    print("at the VIP:", probes)  # noqa: T201 - docs/kubeadm.md has them
    assert probes["gap"] < LONGEST_GAP
    assert moving.journal("vip-taken")[-1]["machine"].startswith("cp-")
    is_whole(moving, before)
