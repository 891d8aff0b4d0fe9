"""Edits that reboot machines are said at preview, and what is away meanwhile."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict

from components.nodes import PLATFORMS
from components.nodes.reboots import Reboots, rebooting
from talos_stacks.simulator.fake_providers.difference import changed
from talos_stacks.simulator.fake_providers.proxmoxve.vm_changes import needs_reboot
from talos_stacks.topology import load
from tests.components.mocked import requests
from tests.components.test_adopting import SECRETS
from tests.e2e.support.small import small

DISK = {"slot": 1, "size": 100}


def machine(kind: str, own: dict[str, Any]) -> Any:
    """What the engine has of the worker's machine."""
    cluster = small(kind)
    cluster["nodes"][1] |= own
    if "pci" in own:
        cluster["platform"]["pciMappings"] = ["gpu0"]
    found = requests(cluster, secrets=SECRETS, preview=True)
    names = {"proxmox": "VmLegacy", "openstack": "Instance", "scaleway": "Server"}
    return MessageToDict(found[names[kind], "small-worker"].object)


@pytest.mark.parametrize(
    ("own", "keys"),
    [
        ({"cores": 6}, {"cores"}),
        ({"memory": 8192}, {"memory"}),
        ({"cpu": "host", "cores": 6}, {"cores", "cpu"}),
        ({"pci": [{"mapping": "gpu0"}]}, {"pci"}),
        ({"volumes": {"local": DISK, "more": {"slot": 2, "size": 50}}}, {"volumes"}),
        ({"volumes": {"local": {**DISK, "size": 200}}}, set()),
        ({"diskSize": 64}, set()),
        ({"networkDevices": [{"vlan": 40}]}, set()),
    ],
)
def test_what_reboots_a_vm_is_said_and_what_does_not_is_not(own: dict[str, Any], keys: set[str]) -> None:
    old, new = machine("proxmox", {"volumes": {"local": DISK}}), machine("proxmox", {"volumes": {"local": DISK}, **own})
    assert rebooting(old, new, PLATFORMS["proxmox"]().WORDS.reboots) == keys
    assert bool(needs_reboot(old, new, changed(old, new))) is bool(keys), "as the platform has it"


@pytest.mark.parametrize(("kind", "own"), [("openstack", {"flavor": "m1.huge"}), ("scaleway", {"type": "PRO2-S"})])
def test_a_server_of_another_size_is_rebooted(kind: str, own: dict[str, Any]) -> None:
    causes = PLATFORMS[kind]().WORDS.reboots
    assert rebooting(machine(kind, {}), machine(kind, own), causes) == own.keys()


async def test_without_its_only_control_plane_a_cluster_has_no_api(monkeypatch: pytest.MonkeyPatch) -> None:
    said: list[str] = []
    hooks: list[Any] = []
    monkeypatch.setattr("pulumi.log.warn", said.append)
    monkeypatch.setattr("pulumi.ResourceHook", lambda name, run, options: hooks.append(run))
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: True)
    reboots = Reboots(load(small("proxmox")), {"cpu.cores": "cores", "memory": "memory"})
    for name, old, new in (
        ("small-controlplane", {"cpu": {"cores": 2}}, {"cpu": {"cores": 4}}),
        ("small-worker", {"memory": {"dedicated": 4096}}, {"memory": {"dedicated": 8192}}),
    ):
        await hooks[0](SimpleNamespace(name=name, old_inputs=old, new_inputs=new))
    reboots.sum_up([])
    while not said:
        await asyncio.sleep(0)
    assert said == [
        "cores: needs a reboot (small-controlplane); the Kubernetes API is away meanwhile",
        "memory: needs a reboot (small-worker)",
    ]
