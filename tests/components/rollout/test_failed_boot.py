"""An installer that has failed, and a volume that keeps the kubelet from starting, on simulated machines."""

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health import installation
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from tests.components.rollout.inspection import Update, boot
from tests.simulator.machine.devices import configure, restart, volume, volume_status
from tests.simulator.machine.lab import until
from tests.simulator.machine.patches import install_on
from tests.versions import CONTRACT_1_14, CONTRACT_1_15

pytestmark = pytest.mark.slow

BEFORE = {**CONTRACT_1_14, "talos": "v1.14.7"}
SEALED = volume("keys", 'disk.serial == "X"', encryption={"provider": "luks2", "keys": [{"slot": 0, "tpm": {}}]})


async def apply(lab, machine, *patches):
    await lab.apply(machine, lab.configuration("a", "controlplane", *patches))
    await until(lambda: lab.is_reachable(machine), "the API")


async def failed_installation(lab, versions):
    lab.use(versions)
    machine = await lab.in_maintenance("a", 11, disks=[{"serial": "SYS"}, {"name": "/dev/sdb", "serial": "DATA"}])
    lab.faults.set("a", "full-disk")
    await apply(lab, machine)
    await until(lambda: lab.events("install-failed"), "the failure")
    return machine, Update(lab, {}, timeout=3600)


@pytest.mark.parametrize("versions", [CONTRACT_1_14, CONTRACT_1_15], ids=["v1.14", "v1.15"])
async def test_failed_installer_asks_for_a_restart_also_after_another_disk_is_selected(lab, versions):
    machine, update = await failed_installation(lab, versions)
    lab.faults.clear("a")
    other_disk = install_on('disk.serial == "DATA"')
    advice = "no space left on device; Talos does not try again.*restart the machine.*RECONFIGURE=a .*up --refresh"
    for patches in ((), (other_disk,)):
        await apply(lab, machine, *patches)
        with pytest.raises(NotReady, match=advice):
            await update.probe.wait_until_installed(update.a)

    await restart(lab, machine)
    assert machine.session.stage == "maintenance"
    await configure(lab, machine, other_disk)
    await update.probe.wait_until_installed(update.a)
    assert machine.partitions.system_disk == "/dev/sdb"


async def test_older_release_runs_a_failed_installer_again(lab):
    machine, update = await failed_installation(lab, BEFORE)
    with pytest.raises(NotReady, match=r"no space left on device.*run `up` again") as raised:
        await update.probe.wait_until_installed(update.a)
    assert "restart" not in str(raised.value)
    lab.faults.clear("a")
    await until(lambda: machine.session and machine.session.cri, "the boot")


@pytest.mark.parametrize("versions", [CONTRACT_1_14, CONTRACT_1_15], ids=["v1.14", "v1.15"])
async def test_volume_that_the_kubelet_waits_for_is_named_and_its_removal_helps(lab, monkeypatch, versions):
    monkeypatch.setattr(installation, "VOLUME_RETRIES", 0)
    lab.use(versions)
    (machine,) = await boot(lab, "a")
    await apply(lab, machine, SEALED)
    await until(lambda: lab.events("volume-failed") and lab.is_reachable(machine), "the failure")
    update = Update(lab, {}, timeout=3600)
    with pytest.raises(NotReady, match=r"kubelet waits for volume u-keys, which has a TPM key.*no disks matched"):
        await update.probe.wait_until_installed(update.a)
    assert not machine.session.cri
    await configure(lab, machine)
    await update.probe.wait_until_installed(update.a)


async def test_older_release_boots_without_its_tpm_volume(lab):
    lab.use(BEFORE)
    (machine,) = await boot(lab, "a")
    await configure(lab, machine, SEALED)
    await volume_status(machine, "u-keys")
    async with QUICK_PROBE.client_pool(lab.credentials()) as client_pool:
        client = await client_pool.client(Update(lab, {}).a)
        assert await installation.boot_obstacle(client) is None
        assert await installation.diskless_tpm_volume(client) == "u-keys"
