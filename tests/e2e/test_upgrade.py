"""An interrupted upgrade from Talos 1.12, whose Upgrade call both installs and reboots."""

from pathlib import Path

import pytest

from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.probing import monitor_readyz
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

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

TAILSCALE = "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_ROUTES=10.0.0.0/8]\n"


def test_minor_upgrade_takes_control_planes_one_at_a_time_then_workers(tmp_path: Path) -> None:
    """The new image has an extension whose service waits for its configuration.

    An image that one node cannot pull stops the upgrade before any installation. The Kubernetes API stays available,
    except for one or two requests that are in flight on a control plane that stops.
    """
    with cluster_on("v1.12.4", tmp_path) as cluster:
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
