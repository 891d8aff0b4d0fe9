"""The example stack ``prod``: thirteen bare-metal machines in three routed zones."""

import base64
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.e2e.support.rehearsal import Rehearsal
from tests.waiting import eventually

pytestmark = pytest.mark.stack

ENDPOINT = "k8s.prod.example.internal"
READYZ_SCRIPT = """\
import ssl, sys, urllib.error, urllib.request
context = ssl.create_default_context(cafile=f"{sys.argv[1]}/ca.crt")
context.load_cert_chain(f"{sys.argv[1]}/client.crt", f"{sys.argv[1]}/client.key")
for host in sys.argv[2:]:
    try:
        print(urllib.request.urlopen(f"https://{host}:6443/readyz", context=context, timeout=5).read().decode())
    except (OSError, urllib.error.URLError) as error:
        print(type(error).__name__)
"""


@pytest.fixture(scope="module")
def prod(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("prod"), "prod")
    with rehearsal.deployed():
        yield rehearsal


@pytest.fixture(scope="module")
def identity(prod: Rehearsal, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the CA certificate and the client identity from the stack's kubeconfig."""
    folder = tmp_path_factory.mktemp("identity")
    kubeconfig = yaml.safe_load(prod.outputs(secrets=True)["kubeconfig"])
    assert kubeconfig["clusters"][0]["cluster"]["server"] == f"https://{ENDPOINT}:6443"
    user, cluster = kubeconfig["users"][0]["user"], kubeconfig["clusters"][0]["cluster"]
    (folder / "ca.crt").write_bytes(base64.b64decode(cluster["certificate-authority-data"]))
    (folder / "client.crt").write_bytes(base64.b64decode(user["client-certificate-data"]))
    (folder / "client.key").write_bytes(base64.b64decode(user["client-key-data"]))
    return folder


def readyz(prod: Rehearsal, identity: Path, *hosts: str) -> list[str]:
    """Return the response to /readyz from each host. The server certificate must be valid for that host."""
    return prod.command(sys.executable, "-c", READYZ_SCRIPT, str(identity), *hosts).split()


def test_all_thirteen_nodes_join_without_a_violation(prod: Rehearsal) -> None:
    names = {node["name"] for node in prod.topology["nodes"]}
    assert len(names) == 13
    assert {entry["machine"] for entry in prod.journal("configuration")} == names
    assert [entry["machine"] for entry in prod.journal("etcd-bootstrap")] == ["cp-01"]
    eventually(lambda: {*prod.machines_with("kubelet-joined")} == names, what="the join of every kubelet")
    for event in ("violation", "address-lost", "install-failed", "volume-failed", "defect"):
        assert prod.journal(event) == []


def test_workers_reach_the_api_through_the_load_balancer_name(prod: Rehearsal, identity: Path) -> None:
    joined = {entry["machine"]: entry["via"] for entry in prod.journal("kubelet-joined")}
    assert {via for name, via in joined.items() if name.startswith("worker")} == {f"{ENDPOINT}:6443"}
    hosts = (ENDPOINT, *prod.topology["apiServer"]["loadBalancers"])
    eventually(lambda: readyz(prod, identity, *hosts) == ["ok", "ok", "ok"], what="a ready API at every host")


def test_second_preview_is_empty(prod: Rehearsal) -> None:
    assert prod.steps() == {}


@pytest.mark.parametrize(
    "zone", ["dc1", *(pytest.param(zone, marks=pytest.mark.exhaustive) for zone in ("dc2", "dc3"))]
)
def test_api_survives_loss_of_a_zone_and_the_zone_recovers(prod: Rehearsal, identity: Path, zone: str) -> None:
    def is_rebuilt() -> bool:
        last = prod.journal("redundancy")[-1]
        return bool(last["healthy"] == last["replicas"])

    eventually(is_rebuilt, within=90, what="the rebuild of the storage")
    lost = [node["name"] for node in prod.topology["nodes"] if node["zone"] == zone]
    for name in lost:
        prod.power(name, "off")
    eventually(lambda: readyz(prod, identity, ENDPOINT) == ["ok"], what=f"the API without {zone}")
    for name in lost:
        prod.power(name, "on")

    def has_recovered() -> bool:
        machines = prod.machines().values()
        return all(machine["stage"] == "running" for machine in machines) and all(
            (machine["etcd"] or {}).get("healthy") for machine in machines if machine["role"] == "controlplane"
        )

    eventually(has_recovered, what=f"the return of every machine in {zone}")
    assert prod.journal("violation") == []
