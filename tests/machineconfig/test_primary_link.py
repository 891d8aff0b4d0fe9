"""Patches that change or add to the primary link, which the stack file defines.

Entries of machine.network.interfaces and link documents are read by different code, so each has its own tests.
"""

from pathlib import Path
from typing import Any

import pytest

from tests.machineconfig.queries import IN_BOTH_FORMS, document
from tests.machineconfig.stacks import BONDED, IN_FIELDS, ONE_INTERFACE, errors_and_warnings

pytestmark = pytest.mark.slow

ENTRY = "machine: {network: {interfaces: [{interface: bond0, %s}]}}\n"
BUILT_IN = "patches/all/20-network.yaml.j2"
VIP = "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 192.168.1.120\nlink: %s\n"
HCLOUD = VIP.replace("Layer2VIPConfig", "HCloudVIPConfig") + "apiToken: '{{ secret(\"t\") }}'\n"
VLAN = "apiVersion: v1alpha1\nkind: VLANConfig\nname: %s\nvlanID: %s\nparent: bond0\nmtu: %s\n"


def refused(folder: Path, text: str, file: str = "node/cp1/70-x.yaml.j2", **changes: Any) -> tuple[str, ...]:
    return errors_and_warnings(folder, {file: text}, **(changes or BONDED), versions=IN_FIELDS)[0]


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("vlans: [{vlanId: 20, mtu: 1400}]", f"sets MTU 1400 on the primary link ({BUILT_IN}:23), which has MTU 1500"),
        (
            "vlans: [{vlanId: 0x14, mtu: 9000}]",
            f"sets MTU 9000 on the primary link ({BUILT_IN}:23), which has MTU 1500",
        ),
        (
            "vlans: [{vlanId: 20, addresses: [10.9.0.5/24]}]",
            f"adds 10.9.0.5/24 to the primary link ({BUILT_IN}:23), which has",
        ),
        ("vlans: [{vlanId: 20, cidr: 10.9.0.5/24}]", f"adds 10.9.0.5/24 to the primary link ({BUILT_IN}:23)"),
        (
            "vlans: [{vlanId: 20, addresses: [192.168.1.121/16]}]",
            f"adds 192.168.1.121/16 to the primary link ({BUILT_IN}:23)",
        ),
        ("vlans: [{vlanId: 20, addresses: [192.168.1.99/24]}]", "sets the address 192.168.1.99/24, but the stack file"),
        ("vlans: [{vlanId: 20, dhcp: true}]", f"enables DHCP on the primary link ({BUILT_IN}:23)"),
        ("mtu: 9000", f"sets MTU 9000 on the primary link ({BUILT_IN}:6), which has MTU 1500; set the link's mtu"),
        ("bond: {mode: active-backup}", f"overrides mode of the bond at {BUILT_IN}:6; set it in the link's bond"),
        ("bond: {interfaces: [eth7]}", f"overrides interfaces of the bond at {BUILT_IN}:6"),
        (
            "vlans: [{vlanId: 30, mtu: 9000}]",
            f"VLAN 30 has MTU 9000, but its parent bond0 has 1500 in {BUILT_IN}:9; lower the VLAN's MTU to 1500",
        ),
        (
            "ignore: true",
            f"makes Talos ignore the primary link ({BUILT_IN}:23), leaving it without an address; remove it",
        ),
        (
            "vlans: [{vlanId: 20, routes: [{network: 0.0.0.0/0, gateway: 192.168.1.254}]}]",
            f"adds a second default route via 192.168.1.254 to the primary link ({BUILT_IN}:23), whose gateway is 192.",
        ),
        (
            "vlans: [{vlanId: 20, routes: [{gateway: 192.168.1.254, metric: 1024}]}]",
            "adds a second default route via 192.168.1.254",
        ),
    ],
)
def test_overriding_the_primary_link_is_rejected_with_its_line(settings: str, message: str, tmp_path: Path) -> None:
    line = refused(tmp_path, ENTRY % settings)[0]
    assert line.startswith(f"patches/node/cp1/70-x.yaml.j2:1 (cp1): {message}")


@pytest.mark.parametrize(
    "settings",
    [
        "vlans: [{vlanId: 30, mtu: 1400, addresses: [10.9.0.5/24]}]",
        "vlans: [{vlanId: 20, mtu: 1500}]",
        "vlans: [{vlanId: 20, addresses: ['fd00::5/64']}]",
        "vlans: [{vlanId: 20, routes: [{network: 10.9.0.0/16, gateway: 192.168.1.254}]}]",
        "vlans: [{vlanId: 20, routes: [{network: 0.0.0.0/0, gateway: 192.168.1.254, metric: 2048}]}]",
        "vlans: [{vlanId: 20, routes: [{network: '::/0', gateway: 'fe80::1'}]}]",
        "vlans: [{vlanId: 20, vip: {ip: 192.168.1.120}}]",
        "ignore: false",
        "addresses: [10.9.0.5/24]",
        "bond: {mode: 802.3ad, updelay: 100}",
    ],
)
def test_additions_to_the_primary_link_are_allowed(settings: str, tmp_path: Path) -> None:
    assert refused(tmp_path, ENTRY % settings) == ()


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("mtu: 9000", "sets MTU 9000"),
        ("addresses: [10.9.0.5/24]", "adds 10.9.0.5/24"),
        ("dhcp: true", "enables DHCP"),
        ("ignore: true", "makes Talos ignore the primary link"),
    ],
)
def test_vlan_link_name_refers_to_the_primary_link(settings: str, message: str, tmp_path: Path) -> None:
    (line,) = refused(tmp_path, (ENTRY % settings).replace("bond0", "bond0.20"))
    assert line.startswith(f"patches/node/cp1/70-x.yaml.j2:1 (cp1): {message}")
    assert f"{BUILT_IN}:23" in line


@pytest.mark.parametrize(
    ("text", "parent"),
    [
        ("machine: {network: {interfaces: [{interface: br0, bridge: {interfaces: [%s]}}]}}\n", "br0"),
        ("machine: {network: {interfaces: [{interface: bond9, bond: {interfaces: [%s]}}]}}\n", "bond9"),
        ("apiVersion: v1alpha1\nkind: BridgeConfig\nname: br0\nlinks: [%s]\n", "BridgeConfig br0"),
        ("apiVersion: v1alpha1\nkind: BondConfig\nname: bond9\nlinks: [%s]\nbondMode: 802.3ad\n", "BondConfig bond9"),
    ],
)
def test_primary_link_cannot_become_a_member_port(text: str, parent: str, tmp_path: Path) -> None:
    lines = refused(tmp_path, text % "bond0.20")
    assert f"adds the primary link ({BUILT_IN}:23) to {parent}, so it loses its own address" in lines[0]
    assert not any("[own-link]" in line for line in refused(tmp_path, text % "eth7"))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{deviceSelector: {busPath: '%s'}, addresses: [10.9.0.5/24]}", "configures %s as a separate link, but it is"),
        ("{deviceSelector: {busPath: '%s'}, dhcp: true}", "configures %s as a separate link, but it is"),
        (
            "{interface: bond9, bond: {mode: 802.3ad, deviceSelectors: [{busPath: '%s'}]}}",
            "adds %s to a second bond",
        ),
    ],
)
def test_bond_member_cannot_be_reused(text: str, message: str, tmp_path: Path) -> None:
    text = f"machine: {{network: {{interfaces: [{text}]}}}}\n"
    lines = refused(tmp_path, text % "0000:18:00.1")
    assert message % "0000:18:00.1" in lines[0] and f"{BUILT_IN}:6" in lines[0] and lines[0].endswith("[own-link]")
    assert refused(tmp_path, text % "0000:18:00.7") == ()


def test_bond_member_may_be_tuned(tmp_path: Path) -> None:
    text = "machine: {network: {interfaces: [{deviceSelector: {busPath: '0000:18:00.1'}, mtu: 1500}]}}\n"
    assert refused(tmp_path, text) == ()


def test_second_address_on_a_plain_primary_link_is_rejected(tmp_path: Path) -> None:
    text = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.9.0.5/24]}]}}\n"
    (line,) = errors_and_warnings(tmp_path, {"node/cp1/70-x.yaml": text}, versions=IN_FIELDS)[0]
    assert "adds 10.9.0.5/24 to the primary link (patches/all/20-network.yaml.j2:6), which has 192.168.1.121/24" in line


@pytest.mark.parametrize(
    ("text", "link"),
    [
        (VIP % "eth5", "eth5 in Layer2VIPConfig"),
        (VIP % "bond0.20", "bond0.20 in Layer2VIPConfig"),
        (HCLOUD % "eth5", "eth5 in HCloudVIPConfig"),
        (ENTRY % "vip: {ip: 192.168.1.120}", "bond0"),
        (ENTRY % "vlans: [{vlanId: 30, vip: {ip: 192.168.1.120}}]", "bond0.30"),
    ],
)
def test_vip_on_a_second_link_or_format_is_rejected(text: str, link: str, tmp_path: Path) -> None:
    (line,) = refused(tmp_path, text)
    assert f" to {link}, but {BUILT_IN}:30 already assigns it to bond0.20; remove it" in line


@pytest.mark.parametrize(
    "text",
    [
        VIP % "eth5",
        HCLOUD % "eth5",
        ENTRY % "vip: {ip: 192.168.1.120}",
        ENTRY % "vlans: [{vlanId: 20, vip: {ip: 192.168.1.99}}]",
        ENTRY % "vip: {hcloud: {apiToken: '{{ secret(\"t\") }}'}}",
    ],
)
def test_vip_in_any_format_on_a_worker_is_rejected(text: str, tmp_path: Path) -> None:
    (line,) = refused(tmp_path, text, "worker/70-x.yaml.j2")
    assert "VIP" in line and line.endswith("to a worker; move it to a patch in controlplane/ [vip]")


@pytest.mark.parametrize("text", [VLAN % ("storage", 20, 1500), VLAN % ("bond0.20", 20, 1500)])
def test_document_that_redefines_the_vlan_is_rejected(text: str, tmp_path: Path) -> None:
    (line,) = refused(tmp_path, text)
    assert f"configures an interface that {BUILT_IN}:23 also configures" in line


def test_vlan_mtu_above_the_default_parent_mtu_is_rejected(tmp_path: Path) -> None:
    text = (VLAN % ("storage", 30, 9000)).replace("bond0", "eth5")
    (line,) = refused(tmp_path, text)
    assert "has MTU 9000, but its parent eth5 has 1500 by default; lower the VLAN's MTU to 1500 or less" in line
    more = text + "---\napiVersion: v1alpha1\nkind: LinkConfig\nname: eth5\nmtu: 9000\n"
    assert refused(tmp_path, more) == ()


def test_patch_may_add_a_secondary_family_vip_without_network_vip(tmp_path: Path) -> None:
    text = VIP.replace("192.168.1.120", "fd00::5") % "bond0.20"
    assert refused(tmp_path, text, **{**BONDED, "network__vip": None}) == ()
    assert "sets the VIP fd00::5, but the stack file specifies 192.168.1.120" in refused(tmp_path, text)[0]


def alias(name: str, match: str) -> str:
    return document("LinkAliasConfig", f"name: {name}\nselector: {{match: '{match}'}}")


def link(kind: str, name: str, settings: str = "") -> str:
    return document(kind, f"name: {name}\n{settings}")


MEMBER = 'link.bus_path == "0000:18:00.1"'
ADDRESS = "addresses: [{address: 10.9.0.5/24}]"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (link("VLANConfig", "bond0.20", "mtu: 1400"), "sets MTU 1400 on the primary link"),
        (link("VLANConfig", "bond0.20", ADDRESS), "adds 10.9.0.5/24 to the primary link"),
        (link("VLANConfig", "bond0.20", "routes: [{gateway: 192.168.1.254}]"), "adds a second default route"),
        (link("BondConfig", "bond0", "up: false"), "takes down the primary link"),
        (link("BondConfig", "bond0", "links: [eth7]"), "overrides links of the bond"),
        (link("BridgeConfig", "br0", "links: [bond0.20]"), "so it loses its own address"),
        (alias("a", MEMBER), "LinkAliasConfig a selects 0000:18:00.1, but a link has only one alias"),
        (alias("storage", MEMBER), "LinkAliasConfig storage selects 0000:18:00.1"),
        (alias("a", f'{MEMBER} && link.driver == "igb"'), "LinkAliasConfig a selects 0000:18:00.1"),
        (alias("net%d", "true"), "LinkAliasConfig net%d selects 0000:18:00.0"),
        (alias("net%d", 'glob("0000:18:*", link.bus_path)'), "LinkAliasConfig net%d selects 0000:18:00.0"),
        (link("LinkConfig", "port1", ADDRESS), "configures port1 as a separate link"),
        (link("DHCPv6Config", "port1"), "configures port1 as a separate link"),
        (link("VLANConfig", "a", "parent: port1\nvlanID: 7"), "configures port1 as a separate link"),
    ],
)
def test_document_that_overrides_the_primary_link_is_rejected_once(text: str, message: str, tmp_path: Path) -> None:
    (line,), warnings = errors_and_warnings(tmp_path, {"node/cp1/70-x.yaml": text}, **BONDED)
    assert line.startswith("patches/node/cp1/70-x.yaml:") and message in line and line.endswith("[own-link]")
    assert not [warning for warning in warnings if warning.endswith("[unreached]")]


@pytest.mark.parametrize(
    "text",
    [
        link("VLANConfig", "bond0.20", "routes: [{gateway: 192.168.1.254, metric: 2048}]"),
        link("VLANConfig", "bond0.30", f"parent: bond0\nvlanID: 30\n{ADDRESS}"),
        link("BondConfig", "bond0", "minLinks: 1"),
        link("LinkConfig", "port1", "mtu: 1500"),
        alias("a", 'link.bus_path == "0000:18:00.7"') + link("LinkConfig", "a", ADDRESS),
        alias("a", 'link.driver == "igb"'),
        alias("spare%d", "true"),  # it is applied after the aliases of the bond, and names the other links
    ],
)
def test_documents_that_add_to_the_primary_link_are_allowed(text: str, tmp_path: Path) -> None:
    assert errors_and_warnings(tmp_path, {"node/cp1/70-x.yaml": text}, **BONDED)[0] == ()


def test_alias_of_a_member_of_a_bond_in_fields_is_harmless_until_it_is_used(tmp_path: Path) -> None:
    assert refused(tmp_path, alias("a", MEMBER)) == ()
    (line,) = refused(tmp_path, alias("a", MEMBER) + link("BridgeConfig", "br0", "links: [a]"))
    assert "adds a to BridgeConfig br0, but it is already a member of the bond" in line


@IN_BOTH_FORMS
@pytest.mark.parametrize(
    "text",
    [
        link("LinkConfig", "net0", "up: false"),
        link("DHCPv4Config", "net0"),
        link("BridgeConfig", "br0", "links: [net0]"),
    ],
)
def test_only_interface_cannot_be_configured_under_an_alias(versions: Any, text: str, tmp_path: Path) -> None:
    files = {"node/cp1/70-x.yaml": alias("net%d", "true") + text}
    (line,), _ = errors_and_warnings(tmp_path, files, **ONE_INTERFACE, versions=versions)
    assert "net0 is an alias of the interface that" in line and line.endswith("[interface-named-and-selected]")


def test_alias_may_name_a_network_card_that_is_passed_through(tmp_path: Path) -> None:
    files = {"node/w1/70-x.yaml": alias("fast", 'link.driver == "mlx5_core"') + link("LinkConfig", "fast", ADDRESS)}
    control_plane, worker = ONE_INTERFACE["nodes"]
    nodes = [control_plane, worker | {"pci": [{"mapping": "nic"}]}]
    assert errors_and_warnings(tmp_path, files, nodes=nodes, platform__pciMappings=["nic"])[0] == ()
