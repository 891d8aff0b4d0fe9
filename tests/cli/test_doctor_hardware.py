"""`doctor` runs the hardware check of `up` on the machines in maintenance mode."""

import asyncio
from types import SimpleNamespace

import pytest

from talos_stacks.engine.configs.rendered_configs import prepare
from talos_stacks.engine.doctor import platform
from talos_stacks.engine.stack_file import read
from talos_stacks.findings import Severity
from tests.cli.destroy.support import write_stack
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow


async def test_install_disk_that_the_machine_lacks_is_an_error_with_a_list_of_its_disks(lab, tmp_path, monkeypatch):
    machine = await lab.in_maintenance("cp", 10, disks=[{"serial": "SYSTEM"}])
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(platform, "_new_nodes", lambda _: {"cp"})

    async def diagnose(serial):
        node = {"name": "cp", "role": "controlplane", "address": machine.hardware.address}
        settings = {"network": {"nodes": f"{lab.network}.0/24"}, "manifests": {}}
        write_stack(small_cluster("bare-metal") | settings | {"nodes": [node | {"installDisk": {"serial": serial}}]})
        subject = SimpleNamespace(prepared=prepare(read("lab", tmp_path), None))
        (finding,) = await asyncio.to_thread(list, platform.check_hardware(subject))
        return finding

    missing = await diagnose("OTHER")
    assert missing.severity == Severity.ERROR and "matches no writable disk" in missing.message
    assert "SYSTEM" in missing.hint
    assert (await diagnose("SYSTEM")).severity == Severity.PASSED
