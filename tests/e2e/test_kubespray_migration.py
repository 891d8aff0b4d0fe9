"""Migrate a cluster that Kubespray built, with its local API proxy, its linked PKI folder and its encryption key."""

import json
import re
import shlex
import shutil
import sys

import pytest

from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.simulator.tools.kubernetes import ensure_programs
from tests.e2e.support.killing import background_up, up_log
from tests.e2e.support.kubeadm import assert_nothing_lost, etcd_inventory, operator
from tests.e2e.support.rehearsal import LONGEST_RUN, Json, Rehearsal
from tests.migration.kubeadm.clusters import arguments
from tests.migration.kubeadm.kubespray import cluster_configuration
from tests.versions import TALOS
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.xdist_group("kubernetes")]
ENDPOINT = "10.5.0.5:6443"


def from_kubespray(migration: Rehearsal, configuration: Json) -> None:
    """One control plane node and one worker. The endpoint is a load balancer already."""
    configuration |= cluster_configuration(ENDPOINT, "10.5.0.5")
    configuration["apiServer"]["extraArgs"] += arguments(
        encryption_provider_config="/etc/kubernetes/ssl/secrets_encryption.yaml"
    )
    topology = migration.topology
    topology["versions"]["talos"] = TALOS
    topology["apiServer"]["encryption"] = "reads"
    topology["network"] |= {"podSubnets": ["10.233.64.0/18"], "serviceSubnets": ["10.233.0.0/18"]}
    first, second, _, worker, _ = topology["nodes"]
    del second["replaces"]  # It joins first, and signs the worker's certificate.
    topology["nodes"] = [first, second, worker]
    topology["kubeadm"]["nodes"] = topology["kubeadm"]["nodes"][::3]
    topology["kubeadm"]["waivers"].append({"check": "encryption-keys", "reason": "transcribe has converted it"})


def transcribe(migration: Rehearsal) -> None:
    """Replace the example's patches with those for this cluster, and store its key."""
    folder = migration.run.folder / "machines/kubeadm/master-1/etc/kubernetes"
    files = [folder / "kubescheduler-config.yaml", folder / "pki/secrets_encryption.yaml"]
    report = migration.command(
        *(sys.executable, "-m", "talos_stacks.cli", "kubeadm", "transcribe", *map(str, files)),
        *("--kubeconfig", str(folder / "admin.conf"), "--stack", "takeover", "--talos", TALOS, "--output", "json"),
    )
    for path, text in json.loads(report)["files"].items():
        if path.startswith("patches/"):
            migration.patch(path.removeprefix("patches/"), text)
    migration.topology["apiServer"]["encryption"] = "custom"
    migration.save()
    (key,) = json.loads(files[1].read_text())["resources"][0]["providers"][0]["secretbox"]["keys"]
    migration.pulumi("config", "set", "--secret", "kubeadmSecretboxKey", key["secret"])


@pytest.mark.parametrize("migration", [from_kubespray], indirect=True)
def test_cluster_migrates_once_the_local_api_addresses_are_replaced(migration: Rehearsal) -> None:
    program = shutil.which("kubectl", path=ensure_programs(Contract(1, 34), print)) or shutil.which("kubectl")
    if program is None:
        pytest.skip("kubectl is not installed")

    def kubectl(arguments: str) -> str:
        kubeconfig = migration.run.folder / "kubeadm/admin.conf"
        return migration.command(program, f"--kubeconfig={kubeconfig}", *shlex.split(arguments))

    kubectl("create secret generic before --from-literal key=value")
    before = etcd_inventory(migration, "10.5.0.11")
    transcribe(migration)
    output = migration.up(fails=True)
    blockers = {line.strip() for line in output.splitlines() if "[local-api-address]" in line}
    assert len(blockers) == 2 and "nothing was changed" in output, output

    # With the blockers waived, the Talos worker gets no pod network, and no old machine leaves.
    migration.topology["kubeadm"]["waivers"].append({"check": "local-api-address", "reason": "to see what happens"})
    migration.save()
    with operator(migration) as powered_off, background_up(migration) as update:
        crashing = "get pods -n kube-system --field-selector spec.nodeName=worker-1"
        eventually(lambda: "CrashLoopBackOff" in kubectl(crashing), within=400, every=3, what="the CNI plugin to crash")
        assert "NotReady" in kubectl("get node worker-1") and powered_off == []
        for blocker in sorted(blockers):
            assert f"change it to {ENDPOINT} with" in blocker
            edit, restart = re.findall("`kubectl (.*?)`", blocker)
            editor = f"KUBE_EDITOR=sed -i -e s/127.0.0.1:6443/{ENDPOINT}/ -e s/localhost/10.5.0.5/"
            kubeconfig = f"KUBECONFIG={migration.run.folder}/kubeadm/admin.conf"
            migration.command("env", editor, kubeconfig, program, *edit.split())
            kubectl(restart)
        assert update.wait(LONGEST_RUN) == 0, up_log(migration).read_text()[-6000:]
    assert powered_off == ["old-1", "master-1"]
    assert_nothing_lost(migration, before, migration.node("cp-1")["address"])
    assert kubectl("get secret before -o jsonpath={.data.key}") == "dmFsdWU="
    assert etcd_inventory(migration, migration.node("cp-1")["address"])["unencrypted"] == []
