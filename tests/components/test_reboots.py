"""A preview warns about changes that reboot a machine, and about a resulting API outage."""

import asyncio
from functools import cache
from types import SimpleNamespace
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict
from talos_stacks.components.nodes import PLATFORMS
from talos_stacks.components.nodes.hooks import RebootWarnings

from talos_stacks.simulator.fake_providers.proxmoxve.vm_update import needs_reboot
from talos_stacks.simulator.fake_providers.values import changed_properties
from talos_stacks.state.machine_changes import reboot_causes
from talos_stacks.topology import load
from tests.components.imported import SECRETS
from tests.components.mocked import requests
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

DISK = {"slot": 1, "size": 100}


def machine(kind: str, settings: dict[str, Any]) -> Any:
    """Return the inputs of the worker's machine."""
    cluster = small_cluster(kind)
    cluster["nodes"][1] |= settings
    if "pci" in settings:
        cluster["platform"]["pciMappings"] = ["gpu0"]
    resources = requests(cluster, secrets=SECRETS, preview=True)
    names = {"proxmox": "VmLegacy", "openstack": "Instance", "scaleway": "Server"}
    return MessageToDict(resources[names[kind], "small-worker"].object)


@cache
def vm_with_a_volume() -> Any:
    return machine("proxmox", {"volumes": {"local": DISK}})


@pytest.mark.parametrize(
    ("settings", "keys"),
    [
        ({"cores": 6}, {"cores"}),
        ({"memory": 8192}, {"memory"}),
        ({"cpu": "host", "cores": 6}, {"cores", "cpu"}),
        ({"scsiController": "virtio-scsi-pci"}, {"scsiController"}),
        ({"pci": [{"mapping": "gpu0"}]}, {"pci"}),
        ({"volumes": {"local": DISK, "more": {"slot": 2, "size": 50}}}, {"volumes"}),
        ({"volumes": {"local": {**DISK, "size": 200}}}, set()),
        ({"diskSize": 64}, set()),
        ({"datastore": "tank", "volumes": {"local": {**DISK, "datastore": "local-lvm"}}}, {"datastore"}),
        ({"diskCache": "writeback"}, {"diskCache", "volumes"}),
        ({"smbiosSerial": True}, {"smbiosSerial"}),
        ({"bridge": "vmbr1", "vlan": 7, "onBoot": False}, set()),
        ({"networkDevices": [{"vlan": 40}]}, set()),
    ],
)
def test_only_changes_that_reboot_a_vm_are_reported(settings: dict[str, Any], keys: set[str]) -> None:
    old, new = vm_with_a_volume(), machine("proxmox", {"volumes": {"local": DISK}, **settings})
    assert reboot_causes(old, new, PLATFORMS["proxmox"]().reboots) == keys
    # The provider would apply these while the VM runs, or leave them pending, so only the program restarts the VM.
    by_provider = keys - {"volumes", "diskCache", "smbiosSerial"}
    assert bool(needs_reboot(changed_properties(old, new))) is bool(by_provider), "the fake must agree"


@pytest.mark.parametrize(("kind", "settings"), [("openstack", {"flavor": "m1.huge"}), ("scaleway", {"type": "PRO2-S"})])
def test_resizing_a_server_reboots_it(kind: str, settings: dict[str, Any]) -> None:
    causes = PLATFORMS[kind]().reboots
    assert reboot_causes(machine(kind, {}), machine(kind, settings), causes) == settings.keys()


async def test_rebooting_only_control_plane_warns_of_api_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    warnings: list[str] = []
    hooks: list[Any] = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    monkeypatch.setattr("pulumi.ResourceHook", lambda name, run, options: hooks.append(run))
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: True)
    reboots = RebootWarnings(load(small_cluster("proxmox")), {"cpu.cores": "cores", "memory": "memory"})
    for name, old, new in (
        ("small-controlplane", {"cpu": {"cores": 2}}, {"cpu": {"cores": 4}}),
        ("small-worker", {"memory": {"dedicated": 4096}}, {"memory": {"dedicated": 8192}}),
    ):
        await hooks[0](SimpleNamespace(name=name, old_inputs=old, old_outputs=old, new_inputs=new))
    checked: list[Any] = []
    reboots.warn_after_preview([], checked.append)
    while not warnings:
        await asyncio.sleep(0)
    assert checked == [{"small-controlplane", "small-worker"}]
    assert warnings == [
        "cores: needs a reboot (small-controlplane); the Kubernetes API is unavailable during the reboot",
        "memory: needs a reboot (small-worker)",
    ]
