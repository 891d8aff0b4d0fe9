"""VMs without a cloud-init drive: a DHCP server knows them by their MAC addresses."""

import pytest

from talos_stacks.simulator import control
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

MACS = {"small-controlplane": "BC:24:11:00:01:11", "small-worker": "BC:24:11:00:01:21"}


def test_a_vm_has_the_address_of_its_mac_also_when_it_is_made_anew(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small("proxmox")
    rehearsal.topology["platform"]["dhcp"] = True
    rehearsal.topology["network"]["vip"] = "10.30.0.5"
    del rehearsal.topology["network"]["gateway"]
    for node in rehearsal.topology["nodes"]:
        node["mac"] = MACS[node["name"]]
    rehearsal.save()
    addresses = {node["name"]: node["address"] for node in rehearsal.topology["nodes"]}
    with rehearsal.living():
        assert {each["ip"] for each in rehearsal.journal("vip-taken")} == {"10.30.0.5"}
        rehearsal.node("small-worker")["bios"] = "seabios"  # another firmware is another VM
        rehearsal.save()
        rehearsal.up()
        machines = control.machines(at=rehearsal.run.socket)
        assert {each["name"]: each["address"] for each in machines} == addresses
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == rehearsal.journal("defect") == []
