"""Run a message's commands for root on a host of the fake Proxmox VE. The rules are those of PVE/API2/Qemu.pm."""

import re
import shlex

from talos_stacks.simulator.fake_providers.proxmoxve import power
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store


def follow(stack, message):
    """Run the commands in the order of the message."""
    lines = re.findall(r"`((?:ha-manager|qm|pveum|sed) [^`]*)`", message)
    assert lines, message
    with Store(stack.site.path).transaction() as proxmox:
        for line in lines:
            for command in line.split("; "):
                _run(proxmox, shlex.split(command))


def _run(proxmox, words):
    vms = proxmox["vms"]
    if words[0] == "qm":
        assert power.is_online(proxmox, vms[words[2]]["node"])
    match words:
        case ["qm", "stop", number]:
            vms[number]["running"] = False
        case ["qm", "destroy", number, "--purge"]:
            assert not vms.pop(number)["running"]
        case ["qm", "delsnapshot", number, name]:
            vms[number]["snapshots"].remove(name)
        case ["ha-manager", "remove", resource]:
            del vms[resource.removeprefix("vm:")]["ha"]
        case ["pveum", "pool", "delete", pool]:
            assert all(vm.get("pool") != pool for vm in vms.values())
            del proxmox["pools"][pool]
        case ["sed", "-i", "/^onboot:/d", path]:
            files = {f"/etc/pve/nodes/{vm['node']}/qemu-server/{number}.conf": vm for number, vm in vms.items()}
            files[path]["has"]["onBoot"] = False
        case _:
            raise AssertionError(f"unknown command: {words}")
