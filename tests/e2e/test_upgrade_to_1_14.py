"""An interrupted upgrade from Talos 1.13 to 1.14, and the upgraded cluster. The tests run in order on one cluster."""

from collections.abc import Iterator

import pytest

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talosctl import TALOSCTL, talosctl
from tests.e2e.support.upgrades import (
    CONTROL_PLANES,
    WORKERS,
    assert_converged,
    assert_upgrade_survives_kill,
    cluster_on,
    reboot_order,
)

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    with cluster_on("v1.13.10", tmp_path_factory.mktemp("cluster")) as rehearsal:
        yield rehearsal


def test_upgrade_killed_after_first_installation_installs_each_node_once(cluster: Rehearsal) -> None:
    assert_upgrade_survives_kill(cluster, "v1.14.0", "installed", 1)


@pytest.mark.skipif(not TALOSCTL, reason="talosctl is not on PATH")
def test_real_talosctl_reports_upgraded_cluster_healthy(cluster: Rehearsal) -> None:
    talosctl(cluster, CONTROL_PLANES[0], "health", "--wait-timeout", "2m")
    members = talosctl(cluster, CONTROL_PLANES[0], "etcd", "members").splitlines()[1:]
    assert sorted(line.split()[2] for line in members) == CONTROL_PLANES
    assert talosctl(cluster, WORKERS[0], "get", "machinestatus").split()[-2:] == ["running", "true"]


def test_only_nodes_with_a_boot_time_setting_are_rebooted(cluster: Rehearsal) -> None:
    """Talos 1.14 never reboots for a configuration change, and it would never restart etcd."""
    cluster.patch("controlplane/90-etcd.yaml", "cluster: {etcd: {extraArgs: {election-timeout: '1250'}}}\n")
    cluster.patch("all/90-sysctls.yaml", "machine: {sysctls: {vm.max_map_count: '262144'}}\n")
    output = cluster.pulumi("preview", "--non-interactive")
    assert f"cluster.etcd.extraArgs: needs a reboot ({', '.join(CONTROL_PLANES[:2])} and {CONTROL_PLANES[2]})" in output
    assert 'machine.sysctls["vm.max_map_count"]: takes effect immediately (lab-controlplane-01, ' in output
    since = len(cluster.journal())
    cluster.up()
    assert sorted(reboot_order(cluster, since)) == CONTROL_PLANES
    assert_converged(cluster)
