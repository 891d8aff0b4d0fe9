"""A client changes no machine that contradicts the roster of its credentials."""

import asyncio
import errno
import inspect
import re
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import Client, Code, TalosError, decode
from talos_stacks.clients.talos.errors import WrongMachineError
from talos_stacks.clients.talos.guard import Guard
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, INSTALLED
from talos_stacks.lifecycle.health.polling import wait
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.clients.talos import machines
from tests.simulator.machine.lab import running

pytestmark = pytest.mark.slow

READING = {"Kubeconfig", "EtcdSnapshot", "Read", "List", "Logs", "Dmesg", "ImageList", "Get"}
HARMLESS = {"ImagePull", "Pull"}
ARGUMENTS = {"name": "kubelet", "path": "/dev/sdb", "configuration": "", "image": "", "member": 1, "snapshot": None}


def guarded_methods():
    return {name: method for name, method in vars(Client).items() if "@changes_machine" in source_of(method)}


def source_of(method):
    return inspect.getsource(method) if inspect.isfunction(method) else ""


def test_every_call_is_guarded_or_known_to_change_nothing():
    """Queries go through ``_query``, which may repeat them, so every other call has to be classified."""
    for name, method in vars(Client).items():
        source = source_of(method)
        if name not in guarded_methods() and "_query(" not in source:
            calls = set(re.findall(r"(?:self\._machine|channel\))\.([A-Z]\w+)", source))
            assert calls <= READING | HARMLESS, name


async def test_other_machine_gets_no_change(tmp_path):
    async for lab in running(tmp_path):
        machine = await lab.in_maintenance("cp2", 22)
        await lab.apply(machine, lab.configuration("cp2", "controlplane"))
        await wait([(NodeRef("cp2", f"{lab.network}.22"), [API_RESPONDS, INSTALLED])], lab.credentials())
        roster = Roster({"w1": (MachineIdentity("copy", "w1", "worker"),)})
        async with Client(f"{lab.network}.22", replace(lab.credentials(), roster=roster), name="w1") as client:
            assert {"reset", "reboot", "apply", "upgrade", "bootstrap"} <= guarded_methods().keys()
            for method in guarded_methods().values():
                names = inspect.signature(method).parameters.keys() & ARGUMENTS.keys()
                with pytest.raises(WrongMachineError) as caught:
                    await method(client, **{name: ARGUMENTS[name] for name in names})
        assert caught.value.message.endswith(
            "its cluster is demo, not copy, and its hostname is cp2, not w1, and its type is controlplane, not worker"
        )


async def test_only_one_retry_of_a_lost_call_skips_the_check():
    calls = []

    async def check():
        calls.append("check")

    async def lost():
        calls.append("call")
        raise TalosError("w1", Code.UNAVAILABLE, "lost")

    guard = Guard(check, "w1", {})
    for _ in range(3):
        with pytest.raises(TalosError):
            await guard.run(lost)
    assert calls == ["check", "call", "call", "check", "call"]


@pytest.mark.parametrize(
    ("code", "pause", "checks"), [(Code.UNAVAILABLE, 4.5, 1), (Code.UNAVAILABLE, 5, 2), (Code.INTERNAL, 0, 2)]
)
async def test_late_retry_and_retry_of_a_rejected_call_are_checked_again(virtual_clock, code, pause, checks):
    guard = Guard(AsyncMock(), "w1", {})
    with pytest.raises(TalosError):
        await guard.run(AsyncMock(side_effect=TalosError("w1", code, "failed")))
    virtual_clock.advance(pause)
    await guard.run(AsyncMock())
    assert guard.check.await_count == checks


async def test_lost_check_means_that_the_call_has_not_been_made():
    guard, call = Guard(AsyncMock(side_effect=TalosError("w1", Code.UNAVAILABLE, "lost")), "w1", {}), AsyncMock()
    with pytest.raises(TalosError) as caught:
        await guard.run(call)
    assert not caught.value.may_have_taken_effect and not call.called


async def test_dry_run_needs_no_check(memory):
    async with Client(memory["w1"].address, memory.credentials, name="w1") as client:
        await client.apply(memory["w1"].active_config, dry_run=True)
    assert list(map(str, memory.calls)) == ["ApplyConfiguration w1"]


@pytest.mark.parametrize("number", [errno.ECONNREFUSED, errno.EHOSTUNREACH, None], ids=["refused", "no route", "drops"])
async def test_call_that_gets_no_connection_is_not_lost_and_its_retry_is_checked(monkeypatch, number):
    async def connect(*_):
        if number is None:
            await asyncio.Event().wait()
        raise OSError(number, "failed")

    check = AsyncMock()
    monkeypatch.setattr(Client, "require_identity", check)
    async with machines.cluster(1) as cluster, machines.client(cluster) as client:
        monkeypatch.setattr(asyncio.get_running_loop(), "sock_connect", connect)
        for _ in range(2):
            with pytest.raises(TalosError, match="no connection to") as caught:
                await client.bootstrap(timeout=0.1)
            assert not caught.value.may_have_taken_effect
    assert check.await_count == 2


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ("machine: {type: init, network: {hostname: 007}}\ncluster: {clusterName: no}", ("no", "007", "controlplane")),
        ("machine: {network: null}\ncluster: {}", ("", "", "worker")),
        (
            "machine: {type: worker}\n---\nkind: HostnameConfig\nhostname: a.example\n---\n"
            "kind: KubeClusterConfig\nclusterName: prod\n---\nkind: OfALaterRelease\nhostname: b",
            ("prod", "a.example", "worker"),
        ),
        ("kind: SideroLinkConfig", ("", "", "")),
    ],
)
def test_identity_is_read_from_every_config_format(config, expected):
    assert decode.machine_identity(config) == MachineIdentity(*expected)


def test_accepted_machine_may_be_updated(monkeypatch):
    roster, other = Roster(dict.fromkeys(("w1", "w2"), (MachineIdentity("mine"),))), MachineIdentity("other")
    monkeypatch.setenv("TALOS_STACKS_RECONFIGURE", "w2")
    monkeypatch.setenv("TALOS_STACKS_ACCEPT_MACHINE", "w1")
    assert [name for name in ("w1", "w2") if roster.for_updates().contradictions(name, other)] == ["w2"]


def test_roster_accepts_any_identity_of_a_node_and_survives_the_state():
    old, new = MachineIdentity("old", "w1", "worker"), MachineIdentity("new", "w1", "worker")
    roster = Roster.parse((Roster({"w1": (old,)}, frozenset({"w2"})) | Roster({"w1": (new,), "w2": ()})).text)
    assert roster.unclaimed == {"w2"}
    for reported in (old, new, MachineIdentity("", "W1.example.org", "worker")):
        assert roster.contradictions("w1", reported) == []
    assert roster.contradictions("w1", replace(new, hostname="w10")) == ["its hostname is w10, not w1"]
    assert [roster.other_node("w1", hostname) for hostname in ("w1", "w2", "talos-abc", "")] == ["", "w2", "", ""]
