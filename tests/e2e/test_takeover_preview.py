"""What the engine's preview says of a kubeadm cluster that nobody asks: none runs here."""

from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.taking_over import topology
from tests.migration.kubeadm import authorities
from tests.migration.kubeadm.clusters import arguments, configuration
from tests.migration.kubeadm.test_pki import WRONG

pytestmark = pytest.mark.stack
NOT_CARRIED: dict[str, Any] = {
    "controlPlaneEndpoint": None,
    "apiServer__extraArgs": arguments(
        etcd_cafile="ca.pem", token_auth_file="/etc/tokens", service_cluster_ip_range="10.9.0.0/16"
    ),
    "apiServer__extraVolumes": [{"name": "own", "hostPath": "/srv/own", "mountPath": "/own"}],
    "apiServer__extraEnvs": [{"name": "HTTPS_PROXY", "value": "http://me:hunter2@proxy"}],
    "controllerManager__extraArgs": arguments(cloud_provider="openstack", cluster_cidr="10.8.0.0/16"),
    "scheduler__extraEnvs": [{"name": "NODE", "valueFrom": {}}],
    "etcd__local__extraEnvs": [{"name": "GOGC", "value": "50"}],
}


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("preview"))
    rehearsal.topology = topology()
    del rehearsal.topology["kubeadm"]
    rehearsal.save()
    rehearsal.start()
    try:
        rehearsal.pulumi("config", "set", "--secret", "bootstrapToken", authorities.TOKEN)
        yield rehearsal
    finally:
        rehearsal.down()


@pytest.fixture(scope="module")
def pki() -> dict[str, str]:
    return authorities.pki()


@pytest.fixture
def lab(started: Rehearsal, pki: dict[str, str]) -> Rehearsal:
    started.topology = found = topology() | {
        "secrets": {"importFrom": "pki"},
        "endpoint": "https://lb.example.net:6443",
    }
    found["kubeadm"]["configuration"] = "old.yaml"
    found["network"] |= {"podSubnets": ["10.203.0.0/16"], "serviceSubnets": ["10.202.0.0/16"], "dnsDomain": "corp.test"}
    authorities.write(pki, started.project / "pki")
    return started


def preview(lab: Rehearsal, *, fails: bool = True, **changes: Any) -> str:
    """Of a cluster with these changes to its ClusterConfiguration, saved as kubectl prints it."""
    data = {"ClusterConfiguration": configuration(**{"kubernetesVersion": "v1.34.1", **changes})}
    saved = {"kind": "ConfigMap", "metadata": {"name": "kubeadm-config"}, "data": data}
    (lab.project / "old.yaml").write_text(yaml.safe_dump(saved))
    lab.write()
    said = lab.pulumi("preview", "--non-interactive", fails=fails).partition("Diagnostics:")[2]
    assert not any(word in said for word in ("Traceback", "hunter2", "PRIVATE KEY"))
    return said


def places(said: str, check: str) -> set[str]:
    return {line.split(": ")[1] for line in said.splitlines() if "old.yaml: " in line and line.endswith(f"[{check}]")}


def test_all_that_cannot_be_carried_is_refused_at_once_with_its_place(lab: Rehearsal) -> None:
    said = preview(lab, **NOT_CARRIED, etcd__local__imageTag="3.4.13-0", networking__serviceSubnet=None)
    assert places(said, "settings") == {
        "controlPlaneEndpoint",
        *(f"apiServer.extraArgs.{each}" for each in ("etcd-cafile", "token-auth-file", "service-cluster-ip-range")),
        *(f"controllerManager.extraArgs.{each}" for each in ("cloud-provider", "cluster-cidr")),
        *(f"{each}.extraEnvs[0]" for each in ("apiServer", "scheduler", "etcd.local")),
        "apiServer.extraVolumes[0]",
    }
    assert places(said, "etcd-version") == {"etcd.local.imageTag"} and "skips a minor version" in said
    assert places(said, "networks") == {"networking.serviceSubnet"} and "12 faults; nothing was changed" in said


def test_an_external_etcd_is_refused_once(lab: Rehearsal) -> None:
    said = preview(lab, etcd__external={"endpoints": ["https://10.0.0.5:2379"]})
    assert places(said, "etcd-stacked") == {"etcd.external"} and "1 fault; nothing was changed" in said


def test_a_stack_that_is_not_the_cluster_is_refused(lab: Rehearsal) -> None:
    said = preview(lab, kubernetesVersion="v1.33.5", controlPlaneEndpoint="10.5.0.11", networking__podSubnet=None)
    assert places(said, "kubernetes-version") == {"kubernetesVersion"}
    assert places(said, "networks") == {"controlPlaneEndpoint", "networking.podSubnet"}


def test_what_is_waived_passes_and_the_preview_says_what_will_differ(lab: Rehearsal) -> None:
    lab.topology["kubeadm"]["waivers"] += [{"check": "settings", "object": "etcd.extraEnvs.GOGC", "reason": "unused"}]
    said = preview(
        lab,
        fails=False,
        etcd__local__extraEnvs=NOT_CARRIED["etcd__local__extraEnvs"],
        apiServer__extraArgs=arguments(encryption_provider_config="/etc/never-in-a-checkout.yaml", etcd_prefix="/corp"),
    )
    assert "old.yaml: apiServer.extraArgs.anonymous-auth: is false on Talos" in said
    assert "gives the apiServer --etcd-prefix, and cp-1 would run without" in said and said.count("run without") == 1


@pytest.mark.parametrize(
    "cases",
    [
        ("a chain", "an encrypted key", "sa.pub of another cluster"),
        *(pytest.param((each,), marks=pytest.mark.exhaustive) for each in WRONG),
    ],
    ids=", ".join,
)
def test_a_wrong_pki_is_refused_by_its_files(lab: Rehearsal, pki: dict[str, str], cases: tuple[str, ...]) -> None:
    for case in cases:
        authorities.write(WRONG[case][0](pki), lab.project / "pki")
    said = preview(lab)
    assert [case for case in cases if f"secrets.importFrom: pki {WRONG[case][1]}" not in said] == []
