"""Commands with a stack file or a talosconfig that does not describe the deployed machines."""

import copy
import io
from dataclasses import replace

import pytest

from talos_stacks.engine import stack_state
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, INSTALLED
from talos_stacks.lifecycle.health.polling import wait
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery import client_certificate, generate_secrets, talosconfig
from tests.cli.machines import Commands
from tests.simulator.machine.lab import until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

CHANGING = (("reset", "cp2"), ("wipe", "cp2", "/dev/sdb"), ("reboot", "cp2"), ("etcd", "rejoin", "cp2"))


@pytest.fixture
def commands(cluster, tmp_path, monkeypatch):
    runner = Commands(cluster, tmp_path / "checkout")
    runner.patch_state(monkeypatch)
    monkeypatch.setattr("talos_stacks.engine.stack_state.read_if_available", lambda _: None)
    return runner


def entry(commands, name):
    return next(node for node in commands.cluster["nodes"] if node["name"] == name)


def swap_addresses(commands, one, other):
    first, second = entry(commands, one), entry(commands, other)
    first["address"], second["address"] = second["address"], first["address"]


def record(monkeypatch, **nodes):
    """Change fields of nodes in the state."""
    deployed = stack_state.read(None)
    changed = {name: replace(node, **nodes.get(name, {})) for name, node in deployed.nodes.items()}
    monkeypatch.setattr(stack_state, "read", lambda _: replace(deployed, nodes=changed))


def writes(lab):
    return [lab.events(name) for name in ("reset", "reboot", "node-cordoned", "etcd-left", "etcd-defragmented")]


async def rejected(commands, *arguments):
    before = writes(commands.lab)
    code, out, err = await commands.run(*arguments)
    assert code == 1, out + err
    assert writes(commands.lab) == before
    return " ".join(err.split())


@pytest.mark.parametrize("arguments", CHANGING, ids=" ".join)
async def test_pending_edit_of_the_target_is_rejected_with_both_values(commands, arguments):
    network, original = commands.lab.network, copy.deepcopy(commands.cluster)
    swap_addresses(commands, "cp2", "cp3")
    expected = (
        f"cp2 has the address {network}.13, which belongs to cp3, in the stack file, but is deployed at {network}.12"
    )
    assert expected in await rejected(commands, *arguments, "--yes")

    commands.cluster = copy.deepcopy(original)
    entry(commands, "cp2")["role"] = entry(commands, "cp3")["role"] = "worker"
    expected = "cp2 has the role worker in the stack file, but is deployed as a controlplane"
    assert expected in await rejected(commands, *arguments, "--yes")

    commands.cluster = copy.deepcopy(original)
    del commands.cluster["nodes"][1:3]
    expected = f"cp2 is deployed as a controlplane at {network}.12, but is not in the stack file"
    assert expected in await rejected(commands, *arguments, "--yes")

    commands.cluster = original | {"name": "copy"}
    expected = "the cluster has the name copy in the stack file, but is deployed as demo"
    assert expected in await rejected(commands, *arguments, "--yes")


async def test_commands_use_the_deployed_control_planes(commands):
    """The file is older than cp3, and has a pending move of cp2 and a new cp4."""
    entry(commands, "cp2")["address"] = f"{commands.lab.network}.42"
    entry(commands, "cp3").update(name="cp4", address=f"{commands.lab.network}.44")
    result = await commands.json("etcd", "status")
    assert len(result["members"]) == 3 and result["findings"] == []


@pytest.mark.parametrize("role", ["os:admin", "os:operator"])
async def test_talosconfig_of_another_cluster_is_rejected(commands, role):
    commands.cluster["name"] = "staging"
    file = str(await commands.write_talosconfig(role))
    for arguments in (("reset", "w1", "--yes"), ("etcd", "defragment"), ("etcd", "disarm"), ("etcd", "snapshot")):
        assert "its cluster is demo, not staging" in await rejected(commands, *arguments, "--talosconfig", file)
    assert not (commands.folder / "backups").exists()


async def test_talosconfig_is_compared_with_a_readable_state(commands, monkeypatch):
    """The other cluster may have the same name, node names and addresses."""
    monkeypatch.setattr(stack_state, "read_if_available", stack_state.read)
    other, file = generate_secrets("v1.6").os, commands.folder / "other.yaml"
    file.write_text(talosconfig("demo", other.crt, client_certificate(other)))
    assert "trusts another Talos CA" in await rejected(commands, "reset", "w1", "--yes", "--talosconfig", str(file))
    await commands.json("etcd", "status", "--talosconfig", str(await commands.write_talosconfig()))


async def test_without_a_state_the_machine_contradicts_the_stack_file(commands):
    options = ("--yes", "--talosconfig", str(await commands.write_talosconfig("os:admin")))
    swap_addresses(commands, "cp2", "cp3")
    assert "its hostname is cp3, not cp2" in await rejected(commands, "reset", "cp2", *options)
    swap_addresses(commands, "cp2", "cp3")
    entry(commands, "cp2")["role"] = entry(commands, "cp3")["role"] = "worker"
    assert "its type is controlplane, not worker" in await rejected(commands, "reset", "cp2", *options)


async def test_member_list_contradicts_the_role_of_an_unreachable_node(commands):
    entry(commands, "cp2").update(role="worker", address=f"{commands.lab.network}.42")
    entry(commands, "cp3")["role"] = "worker"
    file = str(await commands.write_talosconfig("os:admin"))
    error = await rejected(commands, "reset", "cp2", "--yes", "--talosconfig", file)
    assert "it is an etcd member, not a worker" in error


async def test_machine_is_checked_again_after_the_question(commands, monkeypatch):
    session = commands.lab.named("w1").session

    class Answer(io.StringIO):
        def isatty(self):
            return True

        def readline(self):
            monkeypatch.setattr(session, "text", session.text.replace("hostname: w1", "hostname: w2"))
            return "w1\n"

    monkeypatch.setattr("sys.stdin", Answer())
    assert "its hostname is w2, not w1" in await rejected(commands, "reset", "w1")


async def test_machine_that_resembles_a_running_node_is_not_taken_for_it(commands):
    """A clone has the same secrets and names."""
    lab = commands.lab
    clone = await lab.in_maintenance("clone", 31)
    await lab.apply(clone, lab.configuration("w1", "worker"))
    await wait([(NodeRef("w1", f"{lab.network}.31"), [API_RESPONDS, INSTALLED])], lab.credentials())
    entry(commands, "w1")["address"] = f"{lab.network}.31"
    assert f"but is deployed at {lab.network}.21" in await rejected(commands, "reset", "w1", "--yes")
    await clone.power_off()


async def test_node_of_an_interrupted_move_can_be_reset_and_again_in_maintenance_mode(commands, monkeypatch):
    """It also has a new mainboard."""
    machine = commands.lab.named("w1")
    machine.hardware = replace(machine.hardware, uuid="uuid-of-a-new-mainboard")
    record(monkeypatch, w1={"address": f"{commands.lab.network}.29"})
    code, _, err = await commands.run("reset", "w1", "--yes")
    assert code == 0, err
    assert [event["machine"] for event in commands.lab.events("reset")] == ["w1"]

    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance mode")
    record(monkeypatch, w1={"address": f"{commands.lab.network}.21"})
    code, out, err = await commands.run("reset", "w1", "--yes")
    assert code == 0 and "w1 was reset" in out, err
