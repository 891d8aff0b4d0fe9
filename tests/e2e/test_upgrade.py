"""A cluster with contract v1.12 goes from Talos 1.12 to 1.14. The tests run in order on one cluster.

The upgrade from 1.12, whose Upgrade call both installs and reboots, is interrupted. test_up.py covers the newer API.
"""

from collections.abc import Iterator

import pytest

from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.probing import monitor_readyz
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talosctl import TALOSCTL, talosctl
from tests.e2e.support.upgrades import (
    CONTROL_PLANES,
    NODES,
    WORKERS,
    assert_converged,
    cluster_on,
    installations,
    once_per_node,
    reboot_order,
    set_talos_version,
)
from tests.versions import CONTRACT_1_12

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

TAILSCALE = "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_ROUTES=10.0.0.0/8]\n"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    with cluster_on(CONTRACT_1_12, tmp_path_factory.mktemp("cluster")) as rehearsal:
        yield rehearsal


def upgrade_to(cluster: Rehearsal, *versions: str) -> None:
    """Install those of the versions that no earlier test has installed."""
    for version in versions:
        if version > cluster.topology["versions"]["talos"]:
            set_talos_version(cluster, version)
            cluster.up()


@pytest.fixture
def on_talos_1_13(cluster: Rehearsal) -> None:
    upgrade_to(cluster, "v1.13.10")


@pytest.fixture
def on_talos_1_14(cluster: Rehearsal) -> None:
    upgrade_to(cluster, "v1.13.10", "v1.14.0")


def test_minor_upgrade_takes_control_planes_one_at_a_time_then_workers(cluster: Rehearsal) -> None:
    """The new image has an extension whose service waits for its configuration.

    An image that one node cannot pull stops the upgrade before any installation. The Kubernetes API stays available,
    except for one or two requests that are in flight on a control plane that stops.
    """
    cluster.topology["images"]["default"]["extensions"].append("siderolabs/tailscale")
    cluster.patch("all/80-tailscale.yaml", TAILSCALE)
    since = set_talos_version(cluster, "v1.13.10")
    cluster.fault("lab-worker-02", "image-missing")
    assert "lab-worker-02 (127.0.10.22): cannot pull 127.0.10.2:8443/metal-installer/" in cluster.up(fails=True)
    cluster.clear("lab-worker-02", "image-missing")
    assert not installations(cluster, since)

    with cluster.monitor(monitor_readyz, cluster.kubeconfig()) as probes:
        kill_and_recover(cluster, "installed", 2)
        cluster.up("--refresh")
    entries = cluster.journal()[since:]
    first_upgrade = next(index for index, entry in enumerate(entries) if entry.get("method") == "Upgrade")
    assert {entry["machine"] for entry in entries[:first_upgrade] if entry["event"] == "image-pulled"} == {*NODES}
    forfeited = {entry["machine"] for entry in entries if entry.get("method") == "EtcdForfeitLeadership"}
    assert forfeited == {*CONTROL_PLANES}
    assert probes["sent"] and probes["failed"] == [] and probes["interruptions"] <= 2 * len(CONTROL_PLANES), probes
    order = reboot_order(cluster, since)
    assert sorted(order[:3]) == CONTROL_PLANES and sorted(order[3:]) == WORKERS
    assert installations(cluster, since) == once_per_node("v1.13.10")
    assert_converged(cluster)


@pytest.mark.usefixtures("on_talos_1_13")
def test_next_minor_upgrade_installs_each_node_once(cluster: Rehearsal) -> None:
    since = set_talos_version(cluster, "v1.14.0")
    cluster.up()
    assert installations(cluster, since) == once_per_node("v1.14.0")
    assert sorted(reboot_order(cluster, since)) == NODES
    assert_converged(cluster)


@pytest.mark.skipif(not TALOSCTL, reason="talosctl is not on PATH")
@pytest.mark.usefixtures("on_talos_1_14")
def test_real_talosctl_reports_upgraded_cluster_healthy(cluster: Rehearsal) -> None:
    talosctl(cluster, CONTROL_PLANES[0], "health", "--wait-timeout", "2m")
    members = talosctl(cluster, CONTROL_PLANES[0], "etcd", "members").splitlines()[1:]
    assert sorted(line.split()[2] for line in members) == CONTROL_PLANES
    assert talosctl(cluster, WORKERS[0], "get", "machinestatus").split()[-2:] == ["running", "true"]


@pytest.mark.usefixtures("on_talos_1_14")
def test_only_nodes_with_a_boot_time_setting_are_rebooted(cluster: Rehearsal) -> None:
    """Talos 1.14 never reboots for a configuration change, and it would never restart etcd."""
    cluster.patch("controlplane/90-etcd.yaml", "cluster: {etcd: {extraArgs: {election-timeout: '1250'}}}\n")
    cluster.patch("all/90-sysctls.yaml", "machine: {sysctls: {vm.max_map_count: '262144'}}\n")
    output = cluster.pulumi("preview", "--non-interactive")
    assert f'"1250"  (needs a reboot; {", ".join(CONTROL_PLANES)})' in output
    assert 'machine.sysctls["vm.max_map_count"]: "262144"  (takes effect immediately; lab-controlplane-01, ' in output
    since = len(cluster.journal())
    cluster.up()
    assert sorted(reboot_order(cluster, since)) == CONTROL_PLANES
    assert_converged(cluster)
