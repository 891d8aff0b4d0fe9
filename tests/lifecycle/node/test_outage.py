"""One table of rules, run against every caller of the routine that takes a node down."""

from dataclasses import fields, replace
from functools import partial
from unittest.mock import AsyncMock, Mock, patch

import pytest

from talos_stacks.clients.kubernetes import DrainError, nodes
from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.health import etcd, vip
from talos_stacks.health.polling import WaitOptions
from talos_stacks.health.workload.spec import SKIP, Check, HealthChecks
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.kubeadm_removal.power import Power
from talos_stacks.lifecycle.kubeadm_removal.run import remove_kubeadm_machine
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.node import kubernetes_node
from talos_stacks.lifecycle.node.annotations import ANNOTATION, COMMAND, CORDON, Marker, Phase
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership
from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons
from talos_stacks.lifecycle.node.power_off import prepare_power_off
from talos_stacks.lifecycle.node.quorum_lock import quorum_lock
from talos_stacks.lifecycle.node.spec import Outage, Task
from talos_stacks.lifecycle.node.staged_config import stage_and_reboot
from talos_stacks.lifecycle.node.wipe import Wipe, wipe
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.rollout.reboot import reboot_node
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.simulator.machine.hardware import Disk
from talos_stacks.simulator.machine.services import status
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.lifecycle.talos_upgrade.failures import DRAIN_ERROR
from tests.lifecycle.talos_upgrade.support import PLANES, TalosUpgrade
from tests.simulator.machine.lab import cancel_when, has_booted, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


def fields_of(task, base):
    return {field.name: getattr(task, field.name) for field in fields(base)}


async def upgrade_with_legacy_call(*arguments):
    with patch.object(Client, "passes_kernel_arguments", AsyncMock(return_value=True)):
        await upgrade_node(*arguments, adopt=False)


CALLERS = {
    "config": lambda task, *rest: stage_and_reboot(task, "", *rest),
    "reboot": reboot_node,
    "machine": lambda task, *rest: prepare_power_off(task, *rest, shut_down=True),
    "upgrade": partial(upgrade_node, adopt=False),
    "legacy upgrade": upgrade_with_legacy_call,
    "wipe": lambda task, *rest: wipe(Wipe(**fields_of(task, Outage), disks=("/dev/sdb",)), *rest),
    "removal": lambda task, *rest: remove_node(Membership(**fields_of(task, Task), labels=(), reboot=True), *rest),
    "kubeadm": lambda task, *rest: remove_kubeadm_machine(
        KubeadmRemoval(**fields_of(task, Task), successor=task.control_planes[0]), *rest
    ),
}
ERASING = ("wipe", "removal", "kubeadm")
every_caller = pytest.mark.parametrize("caller", CALLERS)


class WentDownError(Exception):
    """Raised in place of the call that would take the node down, so that all tests can share a cluster."""


class Attempt(TalosUpgrade):
    async def call(self, caller):
        await CALLERS[caller](self.release, self.lab.credentials(), self.messages.append)

    async def assert_goes_down(self, caller):
        with pytest.raises(WentDownError):
            await self.call(caller)
        await self.clean_up()

    async def assert_stops(self, caller, message):
        with pytest.raises((OperationError, NotReady, DrainError), match=message):
            await self.call(caller)
        assert "unschedulable" not in await self.leftovers()

    async def annotate(self, annotations, **spec):
        change = {"metadata": {"annotations": annotations}, "spec": spec}
        await (await api(self.lab)).nodes.patch(self.machine.name, change)

    async def clean_up(self):
        await self.annotate(dict.fromkeys((ANNOTATION, COMMAND, CORDON)), unschedulable=None)

    def has_warned(self, text):
        return any(line.startswith("warning: ") and text in line for line in self.messages)


@pytest.fixture(scope="module", autouse=True)
def data_disks(cluster):
    for machine in map(cluster.named, (*PLANES, "w1")):
        machine.hardware = replace(machine.hardware, disks=(*machine.hardware.disks, Disk("/dev/sdb")))


@pytest.fixture
def lab(cluster, monkeypatch):
    for call in ("apply", "reboot", "shutdown", "upgrade", "reset"):
        monkeypatch.setattr(Client, call, AsyncMock(side_effect=WentDownError))
    monkeypatch.setattr(Client, "install", AsyncMock(return_value=Mock(exit_code=0)))
    monkeypatch.setattr(Power, "power_off", AsyncMock(side_effect=WentDownError))
    monkeypatch.setattr("talos_stacks.lifecycle.kubeadm_removal.run.wait_until_interoperable", AsyncMock())
    # A shared Talos node stands in for the kubeadm machine, and would keep the marker for later tests.
    monkeypatch.setattr("talos_stacks.lifecycle.kubeadm_removal.run.removal_annotation", lambda *_: {})
    monkeypatch.delenv(SKIP, raising=False)
    return cluster


@every_caller
async def test_budget_protects_a_ready_node_that_talos_calls_unready(lab, monkeypatch, caller):
    monkeypatch.setattr(status, "_unready_pods", lambda session: ["probe"] if session.hostname == "cp2" else [])
    monkeypatch.setattr(kubernetes_node, "drain", AsyncMock(side_effect=DRAIN_ERROR))
    await Attempt(lab, "cp2").assert_stops(caller, "drain timed out")


@every_caller
async def test_unready_node_goes_down_undrained_with_a_warning(lab, monkeypatch, caller):
    parse, attempt = nodes.Node.of, Attempt(lab, "w1")
    monkeypatch.setattr(nodes.Node, "of", lambda it: replace(parse(it), ready=it["metadata"]["name"] != "w1"))
    monkeypatch.setattr(Power, "running_evidence", AsyncMock(return_value="a port is open"))
    await attempt.assert_goes_down(caller)
    assert attempt.has_warned("without a drain, because its Node is not ready") and not attempt.count("node-cordoned")


@every_caller
async def test_failing_health_check_stops_it_unless_skipped_with_a_warning(lab, monkeypatch, caller):
    failing = HealthChecks((Check(api_version="example.net/v1", kind="Missing", expr="true"),), 60)
    attempt = Attempt(lab, "w1", health_checks=failing, drain_timeout=0.0)
    await attempt.assert_stops(caller, f"no kind Missing in example.net/v1.*{SKIP}=1")
    assert not attempt.count("node-cordoned")
    monkeypatch.setenv(SKIP, "1")
    await attempt.assert_goes_down(caller)
    assert attempt.has_warned(f"because {SKIP} is set") and attempt.has_warned("because rollout.drain.timeout is 0")


@every_caller
async def test_quorum_is_checked_before_and_after_the_drain_then_leadership_moves(lab, monkeypatch, caller):
    steps = []
    for owner, name, step in (
        (etcd, "wait_for_quorum_check", "quorum"),
        (EtcdMembership, "wait_until_safe_to_leave", "quorum"),
        (kubernetes_node, "drain", "drain"),
        (Client, "forfeit_leadership", "leadership"),
    ):
        monkeypatch.setattr(owner, name, AsyncMock(side_effect=lambda *_, step=step, **__: steps.append(step)))
    await Attempt(lab, "cp2").assert_goes_down(caller)
    assert steps[-4:] == ["quorum", "drain", "quorum", "leadership"]


@every_caller
async def test_control_plane_waits_for_the_quorum_lock(lab, caller):
    attempt = Attempt(lab, "cp2")
    async with quorum_lock(attempt.release.control_planes[0], lab.credentials(), WaitOptions()):
        await cancel_when(attempt.call(caller), lambda: "the quorum lock" in "".join(attempt.messages), "the wait")
    await attempt.assert_goes_down(caller)


@every_caller
async def test_node_that_is_uncordoned_during_its_drain_is_drained_again(lab, monkeypatch, caller):
    attempt = Attempt(lab, "w1")

    async def drain(*_, **__):
        if attempt.count("node-cordoned") == 1:
            await attempt.clean_up()

    monkeypatch.setattr(kubernetes_node, "drain", drains := AsyncMock(side_effect=drain))
    await attempt.assert_goes_down(caller)
    assert attempt.count("node-cordoned") == 2
    assert drains.await_count == (3 if caller == "upgrade" else 2), "an upgrade drains for its installer and its reboot"


@every_caller
async def test_unfinished_upgrade_stops_what_would_boot_it_unnoticed(lab, caller):
    attempt = Attempt(lab, "w1")
    await attempt.annotate({ANNOTATION: Marker(Phase.INSTALLED, attempt.machine.session.boot_id, "image").text})
    if caller in ("config", "reboot", "wipe"):
        await attempt.assert_stops(caller, "a Talos upgrade is unfinished")
        await attempt.clean_up()
    else:
        await attempt.assert_goes_down(caller)
        assert attempt.has_warned("upgrade is unfinished") is (caller == "machine")


@every_caller
async def test_last_replica_stops_only_an_erasure(lab, monkeypatch, caller):
    monkeypatch.setattr(kubernetes_node, "find_last_replicas", AsyncMock(return_value=["pvc-1"]))
    attempt = Attempt(lab, "w1")
    if caller in ERASING:
        await attempt.assert_stops(caller, "the last replica of these Longhorn volumes: pvc-1")
    else:
        await attempt.assert_goes_down(caller)
    assert attempt.count("node-cordoned") == (caller not in ERASING)


@pytest.mark.parametrize("caller", ERASING)
async def test_last_replica_may_move_during_the_drain(lab, monkeypatch, caller):
    monkeypatch.setattr(kubernetes_node, "moves_replicas_on_cordon", AsyncMock(return_value=True))
    monkeypatch.setattr(kubernetes_node, "find_last_replicas", AsyncMock(side_effect=[["a"], ["b"], ["b"], []]))
    await Attempt(lab, "w1").assert_stops(caller, "Longhorn volumes: b")
    await Attempt(lab, "w1").assert_goes_down(caller)


async def test_vip_moves_before_a_platform_cuts_the_power(lab):
    attempts = [Attempt(lab, name) for name in PLANES]
    async with WaitOptions().client_pool(lab.credentials()) as pool:

        async def holders():
            return [attempt for attempt in attempts if await vip.holds_vip(pool, attempt.release.machine)]

        (holder,) = await until(holders, "the VIP")
        await prepare_power_off(holder.release, lab.credentials(), print, shut_down=False)
        assert [other for other in await holders() if other is not holder]
    await holder.clean_up()


@pytest.mark.parametrize(("caller", "event"), [("wipe", "reset"), ("reboot", "reboot")])
async def test_interrupted_command_resumes_after_a_recovery_without_a_second_reboot(cluster, caller, event):
    attempt = Attempt(cluster, "w1")
    task = attempt.release

    async def uncordon(occasion):
        arguments = [task.machine.address], task.control_planes, cluster.credentials(), attempt.messages.append
        assert await remove_leftover_cordons(*arguments, occasion)
        return await attempt.leftovers()

    cluster.faults.set("w1", "hangs", stage=1)
    await cancel_when(attempt.call(caller), lambda: attempt.count(event), event)
    assert "unschedulable" in await uncordon(Occasion.RECOVERY) and attempt.has_warned("w1: stays cordoned")
    cluster.faults.clear("w1")
    await until(lambda: attempt.count("kubelet-joined") and has_booted(attempt.machine), "the boot")
    assert await uncordon(Occasion.RECOVERY) == [COMMAND]
    await attempt.call(caller)
    assert attempt.count(event) == attempt.count("node-cordoned") == 1
    assert await uncordon(Occasion.AFTER_UPDATE) == []


@pytest.mark.parametrize(
    ("name", "caller", "is_repair"),
    [
        *(("cp2", caller, True) for caller in ("config", "reboot", "machine")),
        ("cp2", "upgrade", False),
        ("w1", "reboot", False),
        ("w1", "removal", False),
    ],
)
async def test_etcd_alarm_lets_only_a_possible_repair_go_down_undrained(lab, name, caller, is_repair):
    attempt, service = Attempt(lab, name), lab.named("cp2").session.etcd
    alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(service.member)}
    await service.local().call("/v3/maintenance/alarm", alarm)
    try:
        if is_repair:
            with pytest.raises(WentDownError):
                await attempt.call(caller)
        else:
            await attempt.assert_stops(caller, "database space exceeded.*talos-stacks etcd status")
    finally:
        await service.local().alarms(disarm=True)
    assert attempt.has_warned("without a drain, because etcd has a NOSPACE alarm") is is_repair
