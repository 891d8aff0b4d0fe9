"""Previews of a migration that read kubeadm's configuration and PKI from files. No kubeadm cluster runs."""

from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from tests.e2e.support.kubeadm import migration_topology
from tests.e2e.support.rehearsal import Rehearsal
from tests.migration.kubeadm import fake_pki
from tests.migration.kubeadm.clusters import arguments, configuration
from tests.migration.kubeadm.invalid_pki import INVALID_PKI

pytestmark = [pytest.mark.stack, pytest.mark.usefixtures("lab_imports")]
UNSUPPORTED: dict[str, Any] = {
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
    rehearsal.topology = migration_topology()
    del rehearsal.topology["kubeadm"]
    rehearsal.save()
    rehearsal.start()
    try:
        rehearsal.pulumi("config", "set", "--secret", "bootstrapToken", fake_pki.TOKEN)
        yield rehearsal
    finally:
        rehearsal.down()


@pytest.fixture(scope="module")
def pki() -> dict[str, str]:
    return fake_pki.pki()


@pytest.fixture
def lab(started: Rehearsal, pki: dict[str, str]) -> Rehearsal:
    started.topology = topology = migration_topology() | {
        "secrets": {"importFrom": "pki"},
        "endpoint": "https://lb.example.net:6443",
    }
    topology["kubeadm"]["configuration"] = "old.yaml"
    topology["network"] |= {
        "podSubnets": ["10.203.0.0/16"],
        "serviceSubnets": ["10.202.0.0/16"],
        "dnsDomain": "corp.test",
    }
    fake_pki.write(pki, started.project / "pki")
    return started


def preview(lab: Rehearsal, *, fails: bool = True, **changes: Any) -> str:
    """Return the diagnostics for a ClusterConfiguration with these changes, saved as kubectl prints it."""
    data = {"ClusterConfiguration": configuration(**{"kubernetesVersion": "v1.34.1", **changes})}
    saved = {"kind": "ConfigMap", "metadata": {"name": "kubeadm-config"}, "data": data}
    (lab.project / "old.yaml").write_text(yaml.safe_dump(saved))
    lab.write()
    output = lab.pulumi("preview", "--non-interactive", fails=fails).partition("Diagnostics:")[2]
    assert not any(word in output for word in ("Traceback", "hunter2", "PRIVATE KEY"))
    return output


def reported_paths(output: str, check: str) -> set[str]:
    return {line.split(": ")[1] for line in output.splitlines() if "old.yaml: " in line and line.endswith(f"[{check}]")}


def test_unsupported_settings_are_rejected_together_with_their_paths(lab: Rehearsal) -> None:
    output = preview(lab, **UNSUPPORTED, etcd__local__imageTag="3.4.13-0", networking__serviceSubnet=None)
    assert reported_paths(output, "settings") == {
        "controlPlaneEndpoint",
        *(f"apiServer.extraArgs.{name}" for name in ("etcd-cafile", "token-auth-file", "service-cluster-ip-range")),
        *(f"controllerManager.extraArgs.{name}" for name in ("cloud-provider", "cluster-cidr")),
        *(f"{name}.extraEnvs[0]" for name in ("apiServer", "scheduler", "etcd.local")),
        "apiServer.extraVolumes[0]",
    }
    assert reported_paths(output, "etcd-version") == {"etcd.local.imageTag"} and "skips a minor version" in output
    assert (
        reported_paths(output, "networks") == {"networking.serviceSubnet"}
        and "12 errors; nothing was changed" in output
    )


def test_external_etcd_is_reported_once(lab: Rehearsal) -> None:
    output = preview(lab, etcd__external={"endpoints": ["https://10.0.0.5:2379"]})
    assert reported_paths(output, "etcd-stacked") == {"etcd.external"} and "1 error; nothing was changed" in output


def test_stack_that_contradicts_the_cluster_is_rejected(lab: Rehearsal) -> None:
    output = preview(lab, kubernetesVersion="v1.33.5", controlPlaneEndpoint="10.5.0.11", networking__podSubnet=None)
    assert reported_paths(output, "kubernetes-version") == {"kubernetesVersion"}
    assert reported_paths(output, "networks") == {"controlPlaneEndpoint", "networking.podSubnet"}


def test_waived_setting_passes_and_preview_lists_differences(lab: Rehearsal) -> None:
    lab.topology["kubeadm"]["waivers"] += [{"check": "settings", "object": "etcd.extraEnvs.GOGC", "reason": "unused"}]
    output = preview(
        lab,
        fails=False,
        etcd__local__extraEnvs=UNSUPPORTED["etcd__local__extraEnvs"],
        apiServer__extraArgs=arguments(encryption_provider_config="/etc/never-in-a-checkout.yaml", etcd_prefix="/corp"),
    )
    assert "old.yaml: apiServer.extraArgs.anonymous-auth: defaults to false on Talos" in output
    assert "sets --etcd-prefix for apiServer, but cp-1 would run without" in output
    assert output.count("run without") == 1


@pytest.mark.parametrize(
    "cases",
    [
        ("a chain", "an encrypted key", "sa.pub of another cluster"),
        *(pytest.param((case,), marks=pytest.mark.exhaustive) for case in INVALID_PKI),
    ],
    ids=", ".join,
)
def test_invalid_pki_is_rejected_by_file_name(lab: Rehearsal, pki: dict[str, str], cases: tuple[str, ...]) -> None:
    for case in cases:
        fake_pki.write(INVALID_PKI[case][0](pki), lab.project / "pki")
    output = preview(lab)
    assert [case for case in cases if f"secrets.importFrom: pki {INVALID_PKI[case][1]}" not in output] == []
