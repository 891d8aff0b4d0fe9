"""Proxmox VMs without a cloud-init drive, which get their addresses from DHCP by their MAC addresses."""

import pytest

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

MACS = {"small-controlplane": "BC:24:11:00:01:11", "small-worker": "BC:24:11:00:01:21"}


def test_recreated_vm_keeps_its_dhcp_address(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("proxmox")
    rehearsal.topology["platform"]["dhcp"] = True
    rehearsal.topology["network"]["vip"] = "10.30.0.5"
    del rehearsal.topology["network"]["gateway"]
    for node in rehearsal.topology["nodes"]:
        node["mac"] = MACS[node["name"]]
    rehearsal.save()
    addresses = {node["name"]: node["address"] for node in rehearsal.topology["nodes"]}
    with rehearsal.deployed():
        assert {entry["ip"] for entry in rehearsal.journal("vip-taken")} == {"10.30.0.5"}
        rehearsal.node("small-worker")["bios"] = "seabios"
        rehearsal.save()
        rehearsal.up(*rehearsal.replacing("small-worker"))
        assert {name: machine["address"] for name, machine in rehearsal.machines().items()} == addresses
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == rehearsal.journal("defect") == []
