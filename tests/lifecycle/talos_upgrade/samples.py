"""A sample upgrade target, with a node's observed state before and after the upgrade."""

from dataclasses import replace
from typing import Any

from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.lifecycle.talos_upgrade.steps import UpgradeObservation

TARGET = TalosInstallation(
    machine=NodeRef("worker-01", "127.0.10.21"),
    is_control_plane=False,
    version="v1.13.10",
    schematic="b" * 64,
    image=f"factory.example.net/metal-installer/{'b' * 64}:v1.13.10",
    control_planes=(NodeRef("controlplane-01", "127.0.10.11"),),
    timeout=10,
    drain_timeout=5,
    go_on_undrained=False,
    staged=False,
    accept_quorum_loss=False,
)
BEFORE = UpgradeObservation(
    "v1.13.9", "b" * 64, "boot-1", Stage.RUNNING, ready=True, marker=None, cordoned=False, lifecycle=True
)
AFTER = replace(BEFORE, version=TARGET.version, boot="boot-2")


def inputs(**changes: Any) -> dict[str, Any]:
    """Return `TARGET` as resource properties."""
    return {
        "node": "worker-01",
        "address": "127.0.10.21",
        "machineType": "worker",
        "version": TARGET.version,
        "schematic": TARGET.schematic,
        "image": TARGET.image,
        "controlPlanes": [{"node": "controlplane-01", "address": "127.0.10.11"}],
        "timeout": 10,
        "drainTimeout": 5,
        "goOnUndrained": False,
        "staged": False,
        "acceptQuorumLoss": False,
        **changes,
    }
