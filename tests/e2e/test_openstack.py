"""The openstack stack on a simulated cloud, under its own addresses and those of IPv6 beside them."""

import sys
from collections.abc import Iterator

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = pytest.mark.stack


@pytest.fixture(scope="module")
def openstack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("openstack"), "openstack")
    rehearsal.topology["nodes"].pop()  # one worker does
    network = rehearsal.topology["network"]
    for key, second in (("nodes", "fd00:20::/64"), ("gateway", "fd00:20::1"), ("vip", "fd00:20::5")):
        network[key] = [network[key], second]
    for number, node in enumerate(rehearsal.topology["nodes"], 11):
        node["address"] = [node["address"], f"fd00:20::{number}"]
    rehearsal.save()
    with rehearsal.living():
        yield rehearsal


def test_another_run_changes_nothing(openstack: Rehearsal) -> None:
    assert openstack.steps() == {}


@pytest.mark.exhaustive
def test_another_talos_and_another_patch_touch_no_server(openstack: Rehearsal) -> None:
    openstack.topology["versions"]["talos"] = "v1.13.8"
    openstack.save()
    openstack.patch("all/70-maps.yaml", 'machine: { sysctls: { vm.max_map_count: "262144" } }\n')
    steps = openstack.steps()
    openstack.topology["versions"]["talos"] = "v1.13.9"
    openstack.save()
    (openstack.project / "patches/all/70-maps.yaml").unlink()
    assert {name.split()[0] for name in steps} == {"Image", "Release", "ConfigurationApply", "Manifests"}
    assert not [name for name, op in steps.items() if "replace" in op]


@pytest.mark.exhaustive
def test_a_control_plane_whose_server_is_replaced_leaves_etcd_before(openstack: Rehearsal) -> None:
    name = "openstack-controlplane-02"
    openstack.node(name)["availabilityZone"] = "az2"
    openstack.save()
    since = len(openstack.journal())
    openstack.up()
    seen = [each for each in openstack.journal()[since:] if name in (each["machine"], each.get("member"))]
    ends = {"etcd-left", "reset", "deleted", "etcd-voting"}
    assert [each["event"] for each in seen if each["event"] in ends] == ["reset", "etcd-left", "deleted", "etcd-voting"]
    assert openstack.journal("violation") == []


@pytest.mark.exhaustive
def test_a_dead_control_plane_is_replaced_by_one_command(openstack: Rehearsal) -> None:
    name, since = "openstack-controlplane-03", len(openstack.journal())
    openstack.power(name, "off")
    where = ("--project", str(openstack.project), "--stack", openstack.stack)
    openstack.command(sys.executable, "-m", "talos_stacks.cli", "replace", name, "--yes", *where)
    assert [each["machine"] for each in openstack.journal()[since:] if each["event"] == "etcd-voting"] == [name]
    assert openstack.steps() == {} and openstack.journal("violation") == []
