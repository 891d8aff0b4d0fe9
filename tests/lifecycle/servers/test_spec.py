"""The ISO of a server, the step that it needs, and its identity."""

import pytest

from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.platforms.bare_metal import servers
from talos_stacks.platforms.bare_metal.servers import (
    POWER_CYCLE,
    BootIso,
    BootStep,
    check_redfish_extra,
    describe_boot,
    identifiers,
    next_step,
)
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.loader import load_for_boot
from tests.lifecycle.servers.support import cluster_with

STATIC = {"dhcp": False, "bootInterface": "eno1"}
ADDRESS = "ip=10.30.0.121::10.30.0.2:24::"


def iso_of(cluster):
    topology = load(cluster)
    return BootIso.of(topology, topology.nodes[1])


@pytest.mark.parametrize(
    ("bmc", "network", "expected"),
    [
        ({}, {}, []),
        (STATIC, {}, [f"{ADDRESS}eno1:off"]),
        (STATIC, {"nameservers": ["10.0.0.1", "10.0.0.2", "10.0.0.3"]}, [f"{ADDRESS}eno1:off:10.0.0.1:10.0.0.2"]),
        (STATIC, {"timeServers": ["time.example.net", "10.0.0.9"]}, [f"{ADDRESS}eno1:off:::10.0.0.9"]),
    ],
)
def test_iso_boots_beside_an_installation_and_has_a_static_address(bmc, network, expected):
    assert iso_of(cluster_with(bmc, **network)).schematic.extra_kernel_args == ("-talos.halt_if_installed", *expected)


def test_iso_has_the_vlan_and_the_extensions_of_its_node():
    cluster = cluster_with(STATIC)
    cluster["platform"]["link"] = {"name": "bond0", "bond": {"members": ["0000:18:00.0", "0000:18:00.1"]}}
    cluster["platform"]["link"]["vlan"] = {"id": 110}
    iso, topology = iso_of(cluster), load(cluster)
    assert iso.schematic.extra_kernel_args[1:] == ("vlan=eno1.110:eno1", f"{ADDRESS}eno1.110:off")
    assert iso.schematic.extensions == Schematic.of(topology.images["default"]).extensions != ()
    assert iso.url.endswith(f"/image/{iso.schematic.id}/{topology.versions.talos}/metal-amd64.iso")


@pytest.mark.parametrize("has_iso", [False, True])
def test_only_a_confirmed_server_loses_power(has_iso):
    assert next_step(is_off=True, has_iso=has_iso, is_confirmed=True) is BootStep.BOOT
    assert next_step(is_off=False, has_iso=has_iso, is_confirmed=True) is BootStep.POWER_CYCLE
    assert next_step(is_off=False, has_iso=has_iso, is_confirmed=False) is (
        BootStep.WAIT if has_iso else BootStep.REJECT
    )


def test_confirmation_covers_only_the_named_node(monkeypatch):
    worker = load(cluster_with({})).nodes[1]
    monkeypatch.setenv(POWER_CYCLE, f"{worker.name}-2")
    assert "if it is powered off" in describe_boot(worker)
    monkeypatch.setenv(POWER_CYCLE, f"other,{worker.name}")
    assert "whatever it runs now" in describe_boot(worker)


def test_uuid_matches_in_either_byte_order():
    one, swapped = "4C4C4544-0042-3510-8052-B4C04F4E3A01", "44454c4c-4200-1035-8052-b4c04f4e3a01"
    assert identifiers(one, []) & identifiers(swapped, [])
    assert not identifiers(one, ["A1"]) & identifiers(one[:-1] + "2", ["A2"])


@pytest.mark.parametrize("serial", ["", "0000000", "0123456789", "To Be Filled By O.E.M.", "Not Specified", "N/A"])
@pytest.mark.parametrize("uuid", ["", "00000000-0000-0000-0000-000000000000", "03000200-0400-0500-0006-000700080009"])
def test_values_that_many_machines_share_identify_none(uuid, serial):
    assert identifiers(uuid, [serial]) == set()


def test_missing_extra_is_an_error_only_with_a_bmc(monkeypatch):
    monkeypatch.setattr(servers, "find_spec", lambda _: None)
    cluster = cluster_with({})
    assert "docs/how-to/redfish.md#requirements" in next(check_redfish_extra(load(cluster)))
    del cluster["nodes"][1]["bmc"]
    assert list(check_redfish_extra(load(cluster))) == []


def test_cluster_can_be_booted_but_not_deployed_without_what_discover_writes():
    cluster = cluster_with({}, vip="10.30.0.100")
    cluster["platform"]["volumes"] = {"local": {"disk": "data", "minSize": "10GiB"}}
    cluster["nodes"][0]["installDisk"] = None
    del cluster["nodes"][1]["installDisk"]
    assert [node.name for node in load_for_boot(cluster).nodes] == [node["name"] for node in cluster["nodes"]]
    with pytest.raises(TopologyError, match="installDisk: is empty; select a disk, or run `talos-stacks discover"):
        load(cluster)


def test_iso_enrolls_its_keys_on_request():
    cluster, keys = cluster_with({}), {"includeWellKnownCertificates": True, "enrollKeys": "force"}
    cluster["images"] = {"default": {"secureBoot": True, "customization": {"secureboot": keys}}}
    # The ID depends on the order of the Image Factory's struct.
    assert iso_of(cluster).schematic.yaml.endswith("enrollKeys: force\n        includeWellKnownCertificates: true\n")


@pytest.mark.parametrize("url", ["nfs://host/a", "http://host/a?token=hunter22", "http://a:hunter22@host", "host", 5])
def test_mirror_must_be_a_plain_url(url):
    with pytest.raises(TopologyError, match="isoMirror") as raised:
        load(cluster_with({"isoMirror": url}))
    assert "hunter22" not in str(raised.value)
