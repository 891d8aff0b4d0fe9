"""`talos-stacks new` takes the disks and interfaces from booted machines."""

from dataclasses import replace

from talos_stacks.topology import load
from tests.cli.discover.support import NET, Keyboard, cluster_in, content, disk, inventory_in, machine
from tests.cli.new_answers import GUIDES
from tests.docs.examples import guide_cluster
from tests.docs.outputs import assert_documented

OPTIONS = ("--discover", f"{NET}.0/24", "--set", f"network.vip={NET}.5")


def test_user_types_no_serial_bus_path_or_interface(run, booted, tmp_path, monkeypatch):
    booted += [machine(octet, disk("sda"), disk("sdb")) for octet in (11, 12, 13)] + [machine(21)]
    subnets, planes = (f"{NET}.128/25", f"{NET}.0/24"), (f"{NET}.14", f"{NET}.11 {NET}.12 {NET}.13")
    # The first VIP is a node's address. Its correction does not repeat the question about the disk.
    monkeypatch.setattr("sys.stdin", Keyboard("", *subnets, *planes, "", "", "", f"{NET}.21", "2", f"{NET}.5"))
    code, _, err = run("new", "office", "--platform", "bare-metal")
    assert code == 0, err
    assert "no machine in" in err and "PowerEdge R640" in err and f"{NET}.14 is not one of the discovered" in err
    topology = load(cluster_in(tmp_path / "office/Pulumi.office.yaml"))
    assert [(node.name, node.install_disk.identity, node.interface) for node in topology.nodes] == [
        *((f"office-controlplane-0{number}", "/pci/sdb", "eno2") for number in (1, 2, 3)),
        ("office-worker-01", "S21", "eno2"),
    ]
    assert str(topology.network.gateway) == f"{NET}.254" and len(inventory_in(tmp_path / "office")) == 4
    assert run("check", "--project", "office")[:2] == (0, "office: no findings\n")


def test_without_a_terminal_an_open_choice_is_left_for_check(run, booted, tmp_path):
    booted += [machine(11, disk("sda"), disk("sdb"))]
    code, _, err = run("new", "office", *OPTIONS, "--set", f"controlplanes={NET}.12")
    assert code == 1 and f"{NET}.12 is not one of the discovered" in err and not (tmp_path / "office").exists()
    code, _, err = run("new", "office", *OPTIONS, "--set", f"controlplanes={NET}.11")
    assert code == 2 and "installDisk is left empty" in err
    assert "installDisk: # fill in" in (tmp_path / "office/Pulumi.office.yaml").read_text()
    assert run("check", "--project", "office")[0] != 0


def in_the_office(octet, *disks, **values):
    address = f"192.168.1.{octet}"
    found = machine(octet, *disks, **values)
    return replace(found, address=address, addresses={("eno1", f"{address}/24")}, routes={("", "192.168.1.1")})


def test_guide_shows_what_new_asks_and_writes(run, booted, tmp_path, monkeypatch):
    bus_path = "/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0"
    for number in (1, 2, 3):
        empty = disk("sda", bus_path=bus_path, serial=f"S45PNA0M10000{number}")
        used = disk("nvme0n1", size=2000 << 30, transport="nvme", serial=f"S64GNE0R10000{number}")
        booted.append(in_the_office(120 + number, empty, used, contents=[content("/dev/nvme0n1", "xfs")]))
    booted.append(in_the_office(131, disk("sda", serial="S4EWNX0R100004")))
    answers = GUIDES["bare-metal"]
    monkeypatch.setattr("sys.stdin", Keyboard("", answers["controlplanes"], "", "", "", answers["network.vip"], "2"))
    code, _, err = run("new", "office", "--discover", "192.168.1.0/24")
    assert code == 0, err
    assert_documented("bare-metal-new", err)
    assert cluster_in(tmp_path / "office/Pulumi.office.yaml") == guide_cluster("bare-metal")
    assert_documented("bare-metal-check", run("check", "--project", "office")[1])
