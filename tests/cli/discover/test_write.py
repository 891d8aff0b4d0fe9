"""`discover --write` picks the right disk and link, and changes nothing else in the stack file."""

import errno
import json
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos.hardware import Link
from talos_stacks.topology import load
from tests.advice.following import own_command
from tests.cli.discover.support import (
    CONTROL_PLANE,
    HEAD,
    NET,
    Keyboard,
    cluster_in,
    content,
    disk,
    inventory_in,
    machine,
    write_project,
)

STACK = HEAD + CONTROL_PLANE
WRITE = ("discover", f"{NET}.0/24", "--write")
USB = disk("sdz", transport="usb", serial="STICK")


def two_disks(octet, **options):
    return machine(octet, disk("sda", serial=f"A{octet}"), disk("sdb", serial=f"B{octet}"), **options)


def test_new_node_is_appended_and_a_second_run_changes_nothing(run, booted, tmp_path):
    path = write_project(tmp_path, "\ufeff" + (STACK + "  other:key: 1 # last\n").replace("\n", "\r\n"))
    path.chmod(0o640)
    before = path.read_bytes()
    booted += [machine(10, disk("sda", serial="CP")), machine(21)]
    code, _, err = run(*WRITE)
    assert code == 0 and "added office-worker-01" in err
    added = f"""\
      - name: office-worker-01
        role: worker
        address: {NET}.21
        installDisk:
          serial: S21
        interface: eno2
""".replace("\n", "\r\n").encode()
    expected = before.replace(b"CP } }\r\n", b"CP }, interface: eno2 }\r\n" + added)
    assert (path.read_bytes(), path.stat().st_mode & 0o777) == (expected, 0o640)
    assert [record["address"] for record in inventory_in(tmp_path)] == [f"{NET}.10", f"{NET}.21"]
    assert "is unchanged" in run(*WRITE)[2] and path.read_bytes() == expected
    assert run("check")[:2] == (0, "office: no findings\n")


@pytest.mark.parametrize(
    ("other", "contents"),
    [
        (USB, []),
        (disk("sdz"), [content("/dev/sdz", "iso9660")]),
        (disk("sdz"), [content("/dev/sdz", "gpt"), content("/dev/sdz1", "iso9660", "/dev/sdz")]),
        (disk("sr0", cdrom=True), []),
        (disk("sdz", readonly=True), []),
        (disk("sdz", size=1 << 20), []),
        (disk("md0", transport=""), []),
    ],
)
def test_boot_media_and_unusable_disks_are_never_picked(run, booted, tmp_path, other, contents):
    path = write_project(tmp_path, STACK)
    booted += [machine(21, other, disk("sda", serial="GOOD"), contents=contents), machine(22, other, contents=contents)]
    assert run(*WRITE)[0] == 2
    assert [node["installDisk"] for node in cluster_in(path)["nodes"][1:]] == [{"serial": "GOOD"}, None]


def test_recognized_boot_medium_is_not_even_offered(run, booted, tmp_path, monkeypatch):
    write_project(tmp_path, STACK)
    monkeypatch.setattr("sys.stdin", Keyboard())
    booted += [machine(21, USB, contents=[content("/dev/sdz1", "exfat", "/dev/sdz", "Ventoy")])]
    code, out, err = run(*WRITE)
    assert code == 2 and "boot medium" in out and "the machine has no suitable disk" in err


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"serial": "SAME", "wwid": "naa.1"}, {"wwid": "naa.1"}),
        ({"serial": "{{ 1 }}"}, {"busPath": "/pci/sda"}),
        ({"serial": "S*"}, {"busPath": "/pci/sda"}),
        ({"serial": "S[A]ME", "wwid": "?"}, {"busPath": "/pci/sda"}),
        ({"serial": "a\nb: c", "wwid": "\x1b[2J"}, {"busPath": "/pci/sda"}),
        (
            {"bus_path": "/pci/*", "symlinks": ["/dev/disk/by-diskseq/1", "/dev/disk/by-id/a"]},
            {"path": "/dev/disk/by-id/a"},
        ),
        *(({"serial": text}, {"serial": text}) for text in ("0123", "1e3", "off", "a: b # c", '"x" \\', "&a")),
    ],
)
def test_selector_matches_exactly_the_chosen_disk(run, booted, tmp_path, values, expected):
    path = write_project(tmp_path, STACK)
    booted += [machine(21, disk("sda", **values), disk("sdz", transport="usb", serial="SAME"))]
    assert run(*WRITE)[0] == 0
    assert cluster_in(path)["nodes"][1]["installDisk"] == expected


def test_text_from_a_machine_stays_text(run, booted, tmp_path):
    path, text = write_project(tmp_path, STACK), "\x1b[2J\x9b\u202e\nroles: {x}"
    booted += [machine(octet, disk("sda", model=text), model=text, serial=text, cpu=text) for octet in (21, 22)]
    for arguments in (WRITE, (*WRITE, "--output", "json")):
        code, out, err = run(*arguments)
        assert code == 0 and (out + err).replace("\n", "").isprintable() and "\nroles" not in out + err
    assert json.loads(out)["machines"][0]["model"] == text
    assert list(cluster_in(path)["roles"]) == ["worker-2j-roles-x"]


def test_open_choice_is_rejected_by_check_and_asked_once_for_identical_machines(run, booted, tmp_path, monkeypatch):
    path = write_project(tmp_path, STACK)
    booted += [two_disks(21), two_disks(22, contents=[content("/dev/sdb1", "xfs", "/dev/sdb")])]
    code, _, err = run(*WRITE)
    assert code == 2 and '{"busPath": "/pci/sda"} for /dev/sda or {"busPath": "/pci/sdb"} for /dev/sdb' in err
    code, out, err = run("check")
    assert code != 0 and "roles.worker-poweredge-r640.nodes.installDisk: is empty" in out + err
    monkeypatch.setattr("sys.stdin", Keyboard("3", "2"))
    code, _, err = run(*WRITE)
    assert code == 0 and err.count("Which disk should Talos ERASE") == 1
    assert (
        "office-worker-02: installDisk: /dev/sdb has xfs, which the installation would erase, so `up` will stop" in err
    )
    shared = {"machineType": "worker", "nodes": {"installDisk": {"busPath": "/pci/sdb"}, "interface": "eno2"}}
    assert cluster_in(path)["roles"] == {"worker-poweredge-r640": shared}

    booted[:] = [two_disks(23), machine(24)]
    assert run(*WRITE)[0] == 0
    twin, other = cluster_in(path)["nodes"][3:]
    assert twin == {"name": "office-worker-03", "role": "worker-poweredge-r640", "address": f"{NET}.23"}
    assert (other["role"], other["installDisk"]) == ("worker", {"serial": "S24"})


@pytest.mark.parametrize("patch", ["role/worker/70-a.yaml", "all/70-a.yaml.j2"])
def test_nodes_keep_a_role_that_patches_name(run, booted, tmp_path, patch):
    path = write_project(tmp_path, STACK)
    (tmp_path / "patches" / patch).parent.mkdir(parents=True)
    (tmp_path / "patches" / patch).write_text('# {{ node.role == "worker" }}\n')
    booted += [machine(21), machine(22)]
    assert run(*WRITE)[0] == 0
    nodes = cluster_in(path)["nodes"][1:]
    assert [(node["role"], node["installDisk"]["serial"]) for node in nodes] == [("worker", "S21"), ("worker", "S22")]


@pytest.mark.parametrize(
    ("second", "entries"),
    [
        (machine(22), [{"installDisk": {"busPath": "/pci/sda"}}]),
        (
            machine(22, disk("vda", serial="V")),
            [{}, {"installDisk": {"serial": "S21"}}, {"installDisk": {"serial": "V"}}],
        ),
    ],
)
def test_range_is_completed_as_a_whole_or_by_overrides(run, booted, tmp_path, second, entries):
    path = write_project(tmp_path, STACK + "      - { name: w, role: worker, count: 2, address: NET.21 }\n")
    booted += [machine(21), second]
    assert run(*WRITE)[0] == 0
    assert [{key: it[key] for key in it if key == "installDisk"} for it in cluster_in(path)["nodes"][1:]] == entries


def test_wrong_values_of_the_user_are_reported_and_kept(run, booted, tmp_path):
    path = write_project(tmp_path, STACK.replace("CP }", "STICK }, interface: eno1"))
    before = path.read_text()
    booted += [machine(10, disk("sda"), USB, contents=[content("/dev/sdz", "iso9660")], architecture="arm64")]
    code, _, err = run(*WRITE)
    assert (code, path.read_text()) == (2, before)
    assert 'cp: installDisk: {"serial": "STICK"} matches the boot medium /dev/sdz' in err
    assert f"cp: interface: is eno1, but eno2 has {NET}.10" in err and "cp: image: is for amd64" in err


def test_running_node_gets_its_system_disk_and_keeps_its_network(run, booted, tmp_path):
    path = write_project(tmp_path, STACK.replace(", installDisk: { serial: CP }", ""))
    booted += [two_disks(10, system_disk="/dev/sdb", is_configured=True)]
    assert run(*WRITE)[0] == 0
    (node,) = cluster_in(path)["nodes"]
    assert node["installDisk"] == {"serial": "B10"} and "interface" not in node


def test_new_node_gets_zone_image_volume_disk_and_vlan_on_a_bond(run, booted, tmp_path, monkeypatch):
    platform = "{ kind: bare-metal, volumes: { local: { disk: data, minSize: 10GiB } } }"
    extra = (
        "    zones: { a: { network: NET.0/24 } }\n    images: { default: { extensions: [siderolabs/iscsi-tools] } }\n"
    )
    head = HEAD.replace("{ kind: bare-metal }", platform) + extra
    path = write_project(tmp_path, head + CONTROL_PLANE.replace("cp,", "cp, zone: a,"))
    links = {
        **{f"eno{it}": Link(index=it, type=1, bus_path=f"0000:0{it}:00.0", master_index=3) for it in (1, 2)},
        "bond0": Link(index=3, type=1, kind="bond", bond_master=Link.Bond(mode=1)),
        "bond0.7": Link(index=4, type=1, kind="vlan", link_index=3, vlan=Link.Vlan(vid=7)),
    }
    booted += [two_disks(21, links=links, addresses={"bond0.7": 21}, architecture="arm64")]
    monkeypatch.setattr("sys.stdin", Keyboard("2"))
    assert run(*WRITE)[0] == 0
    topology = load(cluster_in(path))
    node = topology.nodes[1]
    assert (node.zone, node.install_disk.serial, node.disks["data"].serial) == ("a", "B21", "A21")
    assert (node.link.name, node.link.vlan.id, node.link.bond.mode) == ("bond0", 7, "active-backup")
    assert node.link.bond.members == ("0000:01:00.0", "0000:02:00.0")
    assert topology.architecture_of(node) == "arm64" and topology.image_of(node).extensions


def test_machine_with_two_addresses_never_becomes_two_nodes(run, booted, tmp_path):
    path = write_project(tmp_path, STACK)
    booted += [machine(octet, addresses={"eno1": 21, "eno2": 22}) for octet in (21, 22)]
    booted += [machine(11, addresses={"eno1": 10, "eno2": 11})]
    code, _, err = run(*WRITE)
    assert code == 2 and f"also answers at {NET}.22" in err and "because it is the machine of cp" in err
    assert len(cluster_in(path)["nodes"]) == 1
    assert run("discover", f"{NET}.21", "--write")[0] == 0
    assert cluster_in(path)["nodes"][1]["interface"] == "eno1"


@pytest.mark.parametrize("nodes", ["", "    nodes:\n", "    nodes: [] # none yet\n"])
def test_stack_without_nodes_gets_its_control_planes(run, booted, tmp_path, nodes):
    path = write_project(tmp_path, HEAD.replace("NET.1 }", "NET.1, vip: NET.5 }") + nodes)
    booted += [machine(octet, architecture="arm64") for octet in (11, 12, 13)]
    assert run(*WRITE, "--role", "controlplane")[0] == 0
    topology = load(cluster_in(path))
    assert (len(topology.controlplanes), topology.architecture) == (3, "arm64")


def test_change_does_not_spread_through_an_anchor(run, booted, tmp_path):
    first = STACK.replace("- { name: cp", "- &first { name: cp")
    path = write_project(tmp_path, first + "      - { <<: *first, name: w, role: worker, address: NET.21 }\n")
    before = cluster_in(path)["nodes"]
    booted += [machine(10, disk("sda", serial="CP"))]
    run(*WRITE)
    after = cluster_in(path)["nodes"]
    assert after[0]["interface"] == "eno2" and after[1] == before[1]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["server1", "127.0.0.0/8"], "server1 is not an IP address or a subnet"),
        (["127.0.0.0/8"], "has more than 4096 addresses"),
        ([f"{NET}.5/24"], f"use {NET}.5 or {NET}.0/24"),
        ([f"{NET}.5", "--role", "worker"], "add --write"),
        ([f"{NET}.5", "--write", "--role", "gpu"], "has no such role; use controlplane, system or worker"),
        ([f"{NET}.5"], "no machine was read"),
    ],
)
def test_bad_arguments_are_explained(run, booted, tmp_path, arguments, message):
    write_project(tmp_path, STACK)
    code, _, err = run("discover", *arguments)
    assert code == 1 and message in err


def test_disk_with_data_is_never_chosen_and_a_logical_volume_never_offered(run, booted, tmp_path):
    path = write_project(tmp_path, STACK)
    booted.append(machine(21, USB, disk("sda"), disk("dm-0", transport="dm"), contents=[content("/dev/sda", "zfs")]))
    code, _, err = run(*WRITE)
    assert code == 2 and "for /dev/sda" in err and "for /dev/dm-0" not in err
    assert cluster_in(path)["nodes"][-1]["installDisk"] is None


def test_question_for_identical_machines_names_the_data_on_each(run, booted, tmp_path, monkeypatch):
    write_project(tmp_path, STACK)
    booted += [two_disks(21), two_disks(22, contents=[content("/dev/sdb", "bluestore")])]
    monkeypatch.setattr("sys.stdin", Keyboard("1"))
    assert "B21, empty; has bluestore on office-worker-02\n" in run(*WRITE)[2]


def test_new_machine_does_not_inherit_a_disk_with_data_from_its_twins(run, booted, tmp_path, monkeypatch):
    path = write_project(tmp_path, STACK)
    booted += [two_disks(21), two_disks(22)]
    monkeypatch.setattr("sys.stdin", Keyboard("1", "2"))
    assert run(*WRITE)[0] == 0
    booted[:] = [two_disks(23, contents=[content("/dev/sda", "bluestore")])]
    assert run(*WRITE)[0] == 0
    disks = [node.install_disk for node in load(cluster_in(path)).workers]
    assert [(it.bus_path, it.serial) for it in disks] == [("/pci/sda", None), ("/pci/sda", None), (None, "B23")]


def test_advice_recreates_an_invalid_inventory_and_keeps_the_stack_file(run, booted, tmp_path):
    path = write_project(tmp_path, STACK)
    booted += [machine(10, disk("sda", serial="CP")), machine(21)]
    assert run(*WRITE)[0] == 0
    stack_file, inventory = path.read_text(), tmp_path / "hardware/office.json"
    before = inventory.read_text()
    inventory.write_text("{")
    code, _, error = run(*WRITE)
    assert code == 1
    inventory.unlink()
    code, _, error = run(*own_command(error, "discover"))
    assert code == 0, error
    assert (path.read_text(), inventory.read_text()) == (stack_file, before)


@pytest.mark.parametrize(("target", "hints"), [(f"{NET}.5", 2), (f"{NET}.0/29", 1)])
@pytest.mark.parametrize("system", ["Darwin", "Linux"])
def test_no_route_on_macos_names_the_local_network_permission(run, target, hints, system, tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.core.macos_hints.platform", SimpleNamespace(system=lambda: system))
    monkeypatch.setattr("asyncio.open_connection", AsyncMock(side_effect=OSError(errno.EHOSTUNREACH, "No route")))
    write_project(tmp_path, STACK)
    code, _, err = run("discover", target)
    assert code == 1 and err.count("Local Network") == (hints if system == "Darwin" else 0)


@pytest.mark.parametrize(("roles", "disks"), [("", None), (", roles: [controlplane]", {"data": {"serial": "A21"}})])
def test_control_plane_gets_a_data_disk_only_for_a_volume_of_its_role(run, booted, tmp_path, monkeypatch, roles, disks):
    platform = f"{{ kind: bare-metal, volumes: {{ local: {{ disk: data, minSize: 10GiB{roles} }} }} }}"
    node = "    nodes:\n      - { name: cp, role: controlplane, address: NET.21, installDisk: { serial: B21 } }\n"
    path = write_project(tmp_path, HEAD.replace("{ kind: bare-metal }", platform) + node)
    booted += [two_disks(21)]
    assert run(*WRITE)[0] == 0
    assert cluster_in(path)["nodes"][0].get("disks") == disks
