"""The example stack ``openstack`` on a simulated cloud, with IPv6 addresses added."""

from collections.abc import Iterator

import pytest

from talos_stacks.simulator.fake_providers.openstack.cloud import LIMITS
from tests.e2e.support.rehearsal import Rehearsal, next_patch

pytestmark = pytest.mark.stack


@pytest.fixture(scope="module")
def openstack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("openstack"), "openstack")
    rehearsal.topology["nodes"].pop()  # One worker is enough.
    network = rehearsal.topology["network"]
    for key, ipv6 in (("nodes", "fd00:20::/64"), ("gateway", "fd00:20::1"), ("vip", "fd00:20::5")):
        network[key] = [network[key], ipv6]
    for number, node in enumerate(rehearsal.topology["nodes"], 11):
        node["address"] = [node["address"], f"fd00:20::{number}"]
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


def test_second_preview_is_empty(openstack: Rehearsal) -> None:
    assert openstack.steps() == {}


def test_volumes_are_on_attached_disks(openstack: Rehearsal) -> None:
    assert not any(entry["disks"] for entry in openstack.journal("hardware-assumed"))
    assert openstack.journal("volume-failed") == []


@pytest.mark.exhaustive
def test_volume_over_quota_grows_only_after_a_refresh(openstack: Rehearsal) -> None:
    openstack.topology["nodes"][-1]["volumes"]["data"]["size"] = 200
    openstack.save()
    up = (*openstack.engine, "up", "--yes", "--skip-preview", "--non-interactive")
    assert "exceeds allowed gigabytes quota" in openstack.command("env", f"{LIMITS}=gigabytes=150", *up, fails=True)
    assert "nothing was changed: an earlier update failed" in openstack.up(fails=True)
    assert "wipe" not in openstack.up("--refresh")
    (volume,) = (resource for resource in openstack.state() if resource["type"].endswith("volume:Volume"))
    assert volume["outputs"]["size"] == 200 and openstack.steps() == {}


@pytest.mark.exhaustive
def test_new_talos_version_and_patch_change_no_server(openstack: Rehearsal) -> None:
    deployed = openstack.topology["versions"]["talos"]
    openstack.topology["versions"]["talos"] = next_patch(deployed)
    openstack.save()
    openstack.patch("all/70-maps.yaml", 'machine: { sysctls: { vm.max_map_count: "262144" } }\n')
    steps = openstack.steps()
    openstack.topology["versions"]["talos"] = deployed
    openstack.save()
    (openstack.project / "patches/all/70-maps.yaml").unlink()
    assert {name.split()[0] for name in steps} == {"Image", "Release", "ConfigurationApply", "Manifests"}
    assert not [name for name, op in steps.items() if "replace" in op]


@pytest.mark.exhaustive
def test_replace_command_replaces_dead_control_plane(openstack: Rehearsal) -> None:
    name, since = "openstack-controlplane-03", len(openstack.journal())
    openstack.power(name, "off")
    openstack.cli("replace", name, "--yes")
    assert openstack.machines_with("etcd-voting", since) == [name]
    assert openstack.steps() == {} and openstack.journal("violation") == []
