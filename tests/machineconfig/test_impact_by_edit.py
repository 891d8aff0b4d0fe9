"""Setting, changing and removing a key can each have another impact. The expectations come from Talos's source."""

import pytest

from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.immutable_fields import immutable_changes
from talos_stacks.machineconfig.impact import effects
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.network_changes import left_after_revert, reason_not_reverted


def doc(kind, keys="", name="a"):
    return f"---\n{{apiVersion: v1alpha1, kind: {kind}, {f'name: {name}, ' if name else ''}{keys}}}\n"


def machine(keys):
    return f"machine: {{{keys}}}\n"


def interface(keys):
    return machine(f"network: {{interfaces: [{{{keys}}}]}}")


def text(part):
    return f"version: v1alpha1\n{part}"


def pair(old, new):
    return parse_documents(text(old)), parse_documents(text(new))


def impact(old, new, minor=14):
    return max((effect.impact for effect in effects(*pair(old, new), minor)), key=[*Impact].index)


@pytest.mark.parametrize(
    ("template", "first", "second"),
    [
        (interface("interface: eth0, %s"), "mtu: 9000", "mtu: 1500"),
        (interface("deviceSelector: {driver: igb}, %s"), "mtu: 9000", "mtu: 1500"),
        (interface("interface: bond0, bond: {interfaces: [eth0]}, %s"), "mtu: 9000", "mtu: 1500"),
        (interface("interface: eth0, mtu: 9000, vlans: [{vlanId: 7, %s}]"), "mtu: 1400", "mtu: 1500"),
        (doc("LinkConfig", "%s"), "mtu: 9000", "mtu: 1500"),
        (doc("LinkConfig", "%s"), "multicast: false", "multicast: true"),
        (doc("BridgeConfig", "%s"), "hardwareAddr: '02:00:00:00:00:01'", "hardwareAddr: '02:00:00:00:00:02'"),
        (doc("VethConfig", "mtu: 9000, peer: {name: b, %s}"), "mtu: 9000", "mtu: 1500"),
        (doc("WireguardConfig", "peers: [{publicKey: a, %s}]"), "presharedKey: b", "presharedKey: c"),
        (doc("EthernetConfig", "features: {rx-gro: true, %s}"), "rx-lro: false", "rx-lro: true"),
        (doc("EthernetConfig", "%s"), "wakeOnLan: [magic]", "wakeOnLan: []"),
    ],
)
def test_link_value_is_undone_neither_by_its_removal_nor_by_a_revert(template, first, second):
    unset, one, other = template % "", template % first, template % second
    assert [impact(unset, one), impact(one, other), impact(other, unset)] == [Impact.LIVE, Impact.LIVE, Impact.REBOOT]
    assert first.partition(":")[0] in reason_not_reverted(*pair(unset, one))
    assert reason_not_reverted(*pair(one, other)) == ""


JUMBO = interface("interface: eth0, mtu: 9000")
ALIAS = doc("LinkAliasConfig", "selector: {match: 'true'}")
VLAN = doc("VLANConfig", "parent: eth0, vlanID: 7, mtu: 1400")
RINGS = doc("EthernetConfig", "rings: {rx: 4096}", "eth0")
FILE = doc("EtcFileConfig", "mode: 420, contents: x")
HUGE_PAGES = machine("sysfs: {kernel.mm.transparent_hugepage.enabled: never}")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (JUMBO, ""),
        (JUMBO, JUMBO.replace("9000", "0")),
        (JUMBO, JUMBO.replace("eth0", "eth1")),
        (JUMBO, JUMBO.replace("mtu", "ignore: true, mtu")),
        (JUMBO, interface("interface: eth0") + ALIAS + doc("LinkConfig", "mtu: 9000")),
        (JUMBO + ALIAS + doc("LinkConfig", "mtu: 9000"), ALIAS + doc("LinkConfig", "mtu: 9000")),
        (ALIAS + doc("LinkConfig", "mtu: 9000"), doc("DummyLinkConfig", "mtu: 9000", "b")),
        (doc("EthernetConfig", "rings: {rx: 4096}"), doc("BondConfig", "links: [a]", "bond0")),
        (VLAN, VLAN.replace("eth0", "eth1")),
        (FILE, FILE.replace("420", "384")),
        (HUGE_PAGES, machine("sysfs: {}")),
        (doc("SysfsConfig", "params: {block.sda.queue.scheduler: none}", ""), ""),
        (doc("UdevRulesConfig", "rules: [a]", ""), ""),
    ],
)
def test_edit_that_leaves_the_old_value_needs_a_reboot(old, new):
    assert impact(old, new) is Impact.REBOOT


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (JUMBO, doc("LinkConfig", "mtu: 9000", "eth0")),
        (JUMBO, ALIAS + doc("LinkConfig", "mtu: 9000")),
        (JUMBO + RINGS, ALIAS + doc("LinkConfig", "mtu: 9000") + RINGS),
        (
            interface("interface: eth0, mtu: 9000, vlans: [{vlanId: 7}]"),
            ALIAS + doc("LinkConfig", "mtu: 9000") + doc("VLANConfig", "parent: a, vlanID: 7", "eth0.7"),
        ),
        (JUMBO, interface("deviceSelector: {driver: igb}, mtu: 9000")),
        (JUMBO, interface("interface: bond0, mtu: 9000, bond: {deviceSelectors: [{driver: igb}]}")),
        (JUMBO, doc("BondConfig", "links: [eth0]")),
        (interface("interface: eth0, vlans: [{vlanId: 7, mtu: 1400}]"), interface("interface: eth0")),
        (interface("interface: eth0, routes: [{mtu: 1400}]"), interface("interface: eth0")),
        (VLAN, ""),
        (doc("BridgeConfig", "mtu: 9000"), doc("BondConfig", "links: [eth0]")),
        (interface("interface: dummy0, dummy: true, mtu: 9000"), ""),
        (VLAN, doc("VLANConfig", "parent: eth1, vlanID: 8")),
        (FILE, doc("EtcFileConfig", "mode: 384, contents: z")),
        (HUGE_PAGES, HUGE_PAGES.replace("never", "always")),
        (machine("udev: {rules: [a]}"), machine("udev: {rules: [b]}")),
    ],
)
def test_edit_that_replaces_the_value_or_the_link_is_live_both_ways(old, new):
    assert impact(old, new) is impact(new, old) is Impact.LIVE


@pytest.mark.parametrize(
    "template",
    [
        interface("interface: eth0, mtu: %d, vlans: [{vlanId: %s}]"),
        interface("deviceSelector: {driver: igb}, mtu: %d, vlans: [{vlanId: %s}]"),
        machine("network: {interfaces: [{interface: eth0, mtu: %d}, {interface: eth0, vlans: [{vlanId: %s}]}]}"),
        machine("type: worker") + doc("BondConfig", "mtu: %d", "b") + doc("VLANConfig", "parent: b, vlanID: %s"),
    ],
)
def test_vlan_without_an_mtu_follows_its_parent_only_downward(template):
    unset, small, large = (template % (mtu, 7) for mtu in (0, 1500, 9000))
    assert impact(unset, large) is impact(small, large) is Impact.REBOOT
    assert impact(unset, small) is impact(large, small) is Impact.LIVE
    assert impact(small, template % (9000, "7, mtu: 9000")) is impact(small, template % (9000, 8)) is Impact.LIVE
    assert "VLAN's present MTU" in reason_not_reverted(*pair(large, small))
    assert left_after_revert(text(large), text(small), 14)[0].endswith("mtu on VLANs")


def test_revert_leaves_only_what_took_effect_and_is_never_undone():
    tried = doc("LinkConfig", "mtu: 9000") + doc("KernelModuleConfig") + FILE
    tried += doc("EnvironmentConfig", "variables: {A: b}", "")
    old = text(machine("type: worker"))
    assert left_after_revert(old, old + tried, 14) == ["LinkConfig/a:mtu", "KernelModuleConfig/a"]


@pytest.mark.parametrize(
    ("part", "before_1_14"),
    [
        (machine("time: {servers: [192.0.2.1]}"), Impact.SERVICE),
        (doc("TimeSyncConfig", "ntp: {servers: [192.0.2.1]}", ""), Impact.SERVICE),
        (doc("TimeSyncConfig", "ntp: {useNTS: true}", ""), Impact.SERVICE),
        (doc("TimeSyncConfig", "enabled: false", ""), Impact.SERVICE),
        ("cluster: {token: a.b}", Impact.SERVICE),
        ("cluster: {allowSchedulingOnControlPlanes: true}", Impact.SERVICE),
        (machine("nodeTaints: {a: NoSchedule}"), Impact.LIVE),
    ],
)
def test_indirect_restart_is_predicted(part, before_1_14):
    assert impact("", part) is impact(part, "") is Impact.SERVICE
    assert impact("", part, 13) is before_1_14


LUKS = "{provider: luks2, keys: [{slot: 0, nodeID: {}}], %s}"
ENCRYPTED = [
    machine(f"systemDiskEncryption: {{ephemeral: {LUKS}}}"),
    doc("VolumeConfig", f"encryption: {LUKS}", "EPHEMERAL"),
    *(doc(f"{kind}VolumeConfig", f"encryption: {LUKS}") for kind in ("User", "Raw", "Swap")),
]
USER = doc("UserVolumeConfig", "%s")
LOGICAL = doc("LVMLogicalVolumeConfig", "%s")


@pytest.mark.parametrize(
    ("template", "old", "new", "expected"),
    [
        *((volume, "", "options: [no_read_workqueue]", Impact.REBOOT) for volume in ENCRYPTED),
        *((volume, "", "allowDiscards: true", Impact.REBOOT) for volume in ENCRYPTED[1:]),
        *((volume, "", "blockSize: 4096", Impact.REINSTALL) for volume in ENCRYPTED),
        (USER, "", "filesystem: {projectQuotaSupport: true}", Impact.REBOOT),
        (USER, "", "filesystem: {type: xfs}, volumeType: partition", Impact.LIVE),
        (USER, "", "filesystem: {type: ext4}", Impact.REINSTALL),
        (USER, "", "volumeType: disk", Impact.REINSTALL),
        (USER, "", "mount: {secure: false}, trim: {enabled: false}", Impact.LIVE),
        (doc("VolumeConfig", "%s", "ETCD"), "", "provisioning: {maxSize: 9GB}", Impact.REINSTALL),
        (doc("ExistingVolumeConfig", "discovery: {volumeSelector: {match: %s}}"), "a", "b", Impact.REBOOT),
        (doc("ExternalVolumeConfig", "mount: {virtiofs: {tag: %s}}"), "a", "b", Impact.REBOOT),
        (doc("RAIDArrayConfig", "%s"), "", "metadata: '1.2'", Impact.REINSTALL),
        (LOGICAL, "type: linear", "type: raid1", Impact.REINSTALL),
        (LOGICAL, "", "mirrors: 2", Impact.REINSTALL),
        (LOGICAL % "provisioning: {volumeGroup: %s}", "a", "b", Impact.REINSTALL),
        (LOGICAL % "provisioning: {maxSize: %s}", "9GB", "50%", Impact.LIVE),
    ],
)
def test_change_of_an_existing_volume_advises_a_wipe_only_if_it_needs_one(template, old, new, expected):
    old, new = template % old, template % new
    assert impact(old, new) is impact(new, old) is expected
    warnings = [field.locks_out for field in immutable_changes(*pair(old, new))]
    assert warnings == ([False] if expected is Impact.REINSTALL else [])


@pytest.mark.parametrize("kind", ["LVMVolumeGroupConfig", "RAIDArrayConfig"])
@pytest.mark.parametrize(("selector", "warnings"), [("a", 1), ("a || c", 1), ("(a || b) && c", 1), ("c || a || b", 0)])
def test_selector_that_may_drop_a_disk_is_live_with_a_warning(kind, selector, warnings):
    template = doc(kind, "provisioning: {volumeSelector: {match: '%s'}}")
    old, new = template % "a || b", template % selector
    assert impact(old, new) is Impact.LIVE
    assert ["stays in use" in str(field) for field in immutable_changes(*pair(old, new))] == [True] * warnings


def test_new_volume_takes_every_setting_at_once():
    assert impact("", ENCRYPTED[2] % "allowDiscards: true") is Impact.LIVE


@pytest.mark.parametrize("sizes", [("900MB", "2GB"), ("9%", "50%")])
def test_logical_volume_only_grows(sizes):
    small, large = (LOGICAL % f"provisioning: {{maxSize: {size}}}" for size in sizes)
    edits = [impact(small, large), impact(large, small), impact(small, "")]
    assert edits == [Impact.LIVE, Impact.REINSTALL, Impact.NOTHING]


@pytest.mark.parametrize(
    ("key", "locks_out"),
    [
        ("slot: 0, tpm: {checkSecurebootStatusOnEnroll: true}", False),
        ("slot: 0, tpm: {}, lockToState: false", False),
        ("slot: 0, tpm: {}, lockToState: true", True),
        ("slot: 1, tpm: {}", True),
    ],
)
def test_key_still_opens_the_volume_if_only_its_enrollment_changes(key, locks_out):
    template = USER % "encryption: {provider: luks2, keys: [{%s}]}"
    (field,) = immutable_changes(*pair(template % "slot: 0, tpm: {}", template % key))
    assert field.locks_out is locks_out
