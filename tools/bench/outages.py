"""Count the drains, reboots and API gaps of updates that make several changes at once."""

from dataclasses import dataclass
from typing import Any

import yaml

from talos_stacks.machinery.releases.compatibility import DEFAULT_VERSIONS
from talos_stacks.simulator.journal import read
from talos_stacks.simulator.rehearsal.replay import History
from tools import ROOT
from tools.bench.day_two_results import Rows
from tools.bench.stage import BenchLab, lab_of
from tools.bench.topologies import STACK

_ROLES = ("controlplane", "controlplane", "controlplane", "worker")


@dataclass(frozen=True)
class OutageResult:
    """What happened in an upgrade with a config that reboots, and in one that also resizes the VMs."""

    upgrade: History
    with_resize: History

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        updates = {
            "a Talos upgrade and a config that reboots": self.upgrade,
            "the same with a VM resize": self.with_resize,
        }
        for name, history in updates.items():
            drains, reboots = history.drains / len(_ROLES), history.reboots / len(_ROLES)
            yield (
                name,
                f"per node, drains: **{drains:g}**, reboots: **{reboots:g}**; API gaps: **{len(history.gaps)}**",
            )


def measure_outages(first: str, second: str) -> OutageResult:
    """Upgrade a Proxmox VE cluster with a VIP to two Talos versions in turn."""
    with lab_of(_cluster()) as stage:
        stage.set_up()
        upgrade = _update(stage, first)
        for node in stage.topology["nodes"]:
            node["memory"] += 1024
        return OutageResult(upgrade, _update(stage, second))


def _cluster() -> dict[str, Any]:
    example = yaml.safe_load((ROOT / "Pulumi.homelab.yaml").read_text())["config"]["talos-stacks:cluster"]
    nodes = [
        {"name": f"bench-{number}", "role": role, "address": f"192.168.1.{number}", "cores": 4, "memory": 8192}
        for number, role in enumerate(_ROLES, 121)
    ]
    return {
        **example,
        "versions": dict(DEFAULT_VERSIONS),
        "name": STACK,
        "nodes": nodes,
        "rollout": {"applyMode": "reboot"},
    }


def _update(stage: BenchLab, talos: str) -> History:
    stage.topology["versions"]["talos"] = talos
    nameservers = stage.topology["network"]["nameservers"]
    nameservers.append(f"192.168.1.{len(nameservers) + 1}")
    stage.rewrite()
    before = len(read(stage.run.journal))
    stage.up()
    return History(read(stage.run.journal), before)
