"""`talos-stacks new` takes the disks and interfaces from booted machines."""

from talos_stacks.topology import load
from tests.cli.discover.support import NET, Keyboard, cluster_in, disk, inventory_in, machine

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
