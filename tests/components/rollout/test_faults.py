"""One table of faults, run against every path that writes a config or takes a node down."""

import asyncio
import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from itertools import groupby
from unittest.mock import AsyncMock

import pulumi
import pytest
import pytest_asyncio

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.rejoin import rejoin
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.lifecycle.rollout.order import Deadline
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.components.rollout.paths import CHANGES, PATHS, TAKE_A_NODE_DOWN, WRITE_A_CONFIG, Cluster, Update
from tests.documents import document
from tests.simulator.machine.devices import volume, volume_status
from tests.simulator.machine.lab import cancel_when, etcd, running, until
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

VOLUME, TOO_LARGE = (volume("local", 'disk.serial == "DATA"', size, size) for size in ("1GiB", "100GiB"))
ERRORS = (NotReady, OperationError, pulumi.RunError)
SHORT_TIMEOUT = 5


async def add_too_large_volume(cluster):
    cluster.patches.append(TOO_LARGE)


async def fail_volume_on_other_worker(cluster):
    """An earlier update has stopped at w2. Whether the state has recorded its config makes no difference."""
    cluster.patches.append(VOLUME)
    cluster.lab.faults.set("w2", "volume-fails")
    with pytest.raises(ERRORS, match="u-local"):
        await PATHS[cluster.path](cluster, "w2")


async def power_off_control_plane(cluster):
    await cluster.lab.named(next(name for name in ("cp2", "cp3") if name != cluster.vip_holder())).power_off()
    cluster.timeout = SHORT_TIMEOUT


async def power_off_worker(cluster):
    await cluster.lab.named("w2").power_off()
    cluster.timeout = SHORT_TIMEOUT


async def cut_off_changed_worker(cluster):
    """An update was killed between the change of w2 and its Lease check."""
    topology, _ = cluster.render()
    await LeaseGate(topology.controlplanes, cluster.lab.credentials(), WaitOptions()).record(topology.node("w2"))
    gateway = f"{cluster.lab.network}.99"
    routes = [{"destination": f"{node.address}/32", "gateway": gateway} for node in topology.controlplanes]
    patch = document("LinkConfig", name="eth0", routes=routes)
    await cluster.apply("w2", cluster.render(patch)[1]["w2"])
    cluster.timeout = SHORT_TIMEOUT


async def upgrade_kubelet_by_hand(cluster):
    config = cluster.state.nodes["w1"].text
    await cluster.apply("w1", config.replace(f"kubelet:{KUBERNETES}", f"kubelet:{NEXT_KUBERNETES_PATCH}"))


async def add_failing_health_check(cluster):
    cluster.rollout = {"healthChecks": [{"apiVersion": "example.net/v1", "kind": "Missing", "expr": "true"}]}
    cluster.timeout = SHORT_TIMEOUT


@dataclass(frozen=True)
class Fault:
    """A fault that must stop these paths, with this error, before they change w1."""

    inject: Callable[[Cluster], Awaitable[None]]
    paths: tuple[str, ...]
    error: str


FAULTS = {
    "hardware check": Fault(add_too_large_volume, WRITE_A_CONFIG, r"(?s)the hardware check failed.*u-local"),
    "known failure": Fault(fail_volume_on_other_worker, WRITE_A_CONFIG, "w1 was not changed, because .* fails on w2"),
    "control plane down": Fault(power_off_control_plane, tuple(PATHS), "cp[23]"),
    "worker down": Fault(power_off_worker, tuple(PATHS), r"(?s)w2 .*hold: true"),
    "unverified node": Fault(
        cut_off_changed_worker,
        tuple(path for path in PATHS if path != "shared drain"),  # That update also has a config for w2.
        r"(?s)the kubelet of w2 .*revert that node's last",
    ),
    "image drift": Fault(upgrade_kubelet_by_hand, WRITE_A_CONFIG, "runs a different image of kubelet"),
    "health check": Fault(add_failing_health_check, TAKE_A_NODE_DOWN, "Missing"),
}
FAULT_IN_EVERY_RUN = {
    "config": "hardware check",
    "config that reboots": "known failure",
    "upgrade": "control plane down",
    "shared drain": "image drift",
    "VM change": "health check",
    "offline migration": "control plane down",
    "growth": "health check",
    "move": "worker down",
    "reboot": "unverified node",
}
"""The fault that each path meets in every CI run. The other combinations run in rotation."""


def case(*values, in_every_run):
    return pytest.param(*values, id="-".join(values), marks=() if in_every_run else pytest.mark.exhaustive)


COMBINATIONS = [
    case(fault, path, in_every_run=FAULT_IN_EVERY_RUN.get(path) == fault)
    for fault in FAULTS
    for path in FAULTS[fault].paths
]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployed(tmp_path_factory):
    async for lab in running(tmp_path_factory.mktemp("faults"), etcd()):
        cluster = Cluster(lab)
        await cluster.deploy()
        yield cluster


@pytest_asyncio.fixture(loop_scope="module")
async def cluster(deployed, monkeypatch):
    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)
    monkeypatch.setattr("talos_stacks.lifecycle.node.config_trial.SETTLE", 0.3)
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.effects.RETRY_SECONDS", 0)
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.scheduler.HEAD_START", 0)  # No other node asks for a slot.
    monkeypatch.setattr("talos_stacks.lifecycle.health.lease.DEFAULT_DURATION", 6)
    # A growth has gates only where it needs a reboot.
    monkeypatch.setattr("talos_stacks.components.rollout.context.grows_volumes_live", lambda _: False)
    monkeypatch.setattr("talos_stacks.simulator.machine.releases.LIVE_GROWTH", math.inf)
    monkeypatch.delenv(SKIP, raising=False)
    await deployed.reset()
    return deployed


async def test_every_ci_run_has_each_path_and_each_fault():
    selected = [combination.values for combination in COMBINATIONS if not combination.marks]
    assert {path for _, path in selected} == set(PATHS)
    assert {fault for fault, _ in selected} == set(FAULTS)


@pytest.mark.parametrize(("fault", "path"), COMBINATIONS)
async def test_fault_stops_the_path_before_it_changes_the_node(cluster, fault, path):
    cluster.path = path
    await FAULTS[fault].inject(cluster)
    cluster.start_watching()
    with pytest.raises(ERRORS, match=FAULTS[fault].error):
        await PATHS[path](cluster, "w1")
    if (fault, path) == ("hardware check", "shared drain"):  # The new image might have had the missing driver.
        assert "UserVolumeConfig" not in cluster.lab.named("w1").disk.configuration
    else:
        assert cluster.changes_of("w1") == []


@pytest.mark.exhaustive
async def test_unverified_node_is_repaired_before_the_shared_drain_of_another(cluster):
    cluster.path = "shared drain"
    await cut_off_changed_worker(cluster)
    cluster.start_watching()
    await PATHS[cluster.path](cluster, "w1")
    assert [machine for machine, _ in groupby(machine for machine, _ in cluster.events(*CHANGES))] == ["w2", "w1"]
    assert cluster.lab.named("w2").session.can_send_to(f"{cluster.lab.network}.11")


@pytest.mark.parametrize("path", [case(path, in_every_run=path == "config that reboots") for path in PATHS])
async def test_volume_that_fails_with_the_change_fails_the_path_and_leaves_no_cordon(cluster, path):
    if path in WRITE_A_CONFIG:
        cluster.patches.append(VOLUME)
    else:
        await cluster.reset(VOLUME)
        await until(lambda: has_volume(cluster), "the volume")
    cluster.lab.faults.set("w1", "volume-fails")
    with pytest.raises(ERRORS, match=r"its config to take effect.*u-local"):
        await PATHS[path](cluster, "w1")
    assert cluster.events("node-cordoned", "node-uncordoned")[-1:] != [("w1", "node-cordoned")]


async def test_time_limit_stops_each_path_of_the_hooks_before_it_changes_the_node(cluster):
    cluster.deadline = Deadline(0)
    for path in PATHS:
        if path not in ("move", "reboot"):
            with pytest.raises(ERRORS, match="time limit reached"):
                await PATHS[path](cluster, "w1")
            assert cluster.changes_of("w1") == []


async def has_volume(cluster):
    return (await volume_status(cluster.lab.named("w1"), "u-local")).location


async def test_started_move_finishes_while_another_worker_is_down(cluster):
    await cancel_when(
        PATHS["move"](cluster, "w1"), lambda: cluster.changes_of("w1").count("configuration") == 2, "both applies"
    )
    await cluster.lab.named("w2").power_off()
    await PATHS["move"](cluster, "w1")
    assert cluster.changes_of("w1").count("reboot") == 1
    assert cluster.events("node-cordoned", "node-uncordoned")[-1] == ("w1", "node-uncordoned")


async def test_dead_worker_stops_no_control_plane(cluster):
    await cluster.lab.named("w2").power_off()
    await PATHS["config"](cluster, "cp1")
    assert cluster.changes_of("cp1") == ["configuration"]


async def test_upgrade_and_config_share_one_drain_and_one_reboot(cluster):
    version = cluster.other_version("w1")
    await PATHS["shared drain"](cluster, "w1")
    worker, changes = cluster.lab.named("w1"), cluster.changes_of("w1")
    assert worker.version == version and worker.session.text != cluster.state.nodes["w1"].text
    assert (changes.count("node-cordoned"), changes.count("reboot")) == (1, 1)


@pytest.mark.exhaustive
async def test_growth_drains_and_reboots_once_and_fills_the_disk(cluster):
    worker = cluster.lab.named("w1")
    before = (await volume_status(worker, "EPHEMERAL")).size
    await PATHS["growth"](cluster, "w1")
    assert cluster.changes_of("w1") == ["node-cordoned", "reboot"]
    assert (await volume_status(worker, "EPHEMERAL")).size > before
    assert cluster.events("node-cordoned", "node-uncordoned")[-1] == ("w1", "node-uncordoned")


async def test_last_check_names_a_dead_node_and_fails_only_for_one_that_an_update_took_down(cluster):
    topology, _ = cluster.render()
    check = OutcomeCheck(topology, cluster.lab.credentials(), WaitOptions(timeout=SHORT_TIMEOUT))
    assert await check.describe_unverified() == []

    await cluster.lab.named("w2").power_off()
    await check.repeat_gates()
    await check.require_nothing_open()
    (problem,) = await check.describe_unverified()
    assert problem.startswith("w2 (") and "is unreachable" in problem

    await cluster.reset()
    cluster.lab.faults.set("w1", "never-back")
    await cancel_when(PATHS["reboot"](cluster, "w1"), lambda: "reboot" in cluster.changes_of("w1"), "the reboot")
    with pytest.raises(OperationError, match=r"(?m)^w1: .*`talos-stacks "):
        await check.repeat_gates()
    cluster.lab.faults.clear("w1")
    await cluster.lab.named("w1").power_off()  # The next test powers it on.


async def try_route(cluster, name):
    routes = [{"destination": "192.0.2.0/24", "gateway": f"{cluster.lab.network}.1"}]
    await Update(cluster, name, document("LinkConfig", name="eth0", routes=routes)).apply_config()


async def rejoin_etcd(cluster, name):
    topology, _ = cluster.render()
    task = Outage(**outage_fields(topology, topology.node(name), topology.controlplanes))
    await rejoin(task, cluster.lab.credentials(), print)


VIP_PATHS = {path: (PATHS[path], "etcd-down") for path in TAKE_A_NODE_DOWN} | {
    "move": (PATHS["move"], "configuration"),
    "network trial": (try_route, "configuration"),
    "etcd rejoin": (rejoin_etcd, "etcd-left"),
}
"""Each path, and the event from which on the node may be unable to resign through its etcd member."""


@pytest.mark.parametrize("path", [case(path, in_every_run=path in ("reboot", "move")) for path in VIP_PATHS])
async def test_holder_gives_the_vip_up_while_its_etcd_member_works(cluster, path):
    run, cut = VIP_PATHS[path]
    holder = cluster.vip_holder()
    await run(cluster, holder)
    first, *_ = cluster.events("vip-released", cut)
    assert first == (holder, "vip-released")
    await until(lambda: cluster.vip_holder() not in ("", holder), "another holder")


async def test_holder_that_already_runs_the_config_keeps_the_vip(cluster, monkeypatch):
    """A rotation changes the nodes first, and the state afterward."""
    monkeypatch.setattr("talos_stacks.lifecycle.health.vip.hand_off", hand_off := AsyncMock())
    holder, flag = cluster.vip_holder(), document("KubeAPIServerConfig", extraArgs={"v": "3"})
    await Update(cluster, holder, flag).apply_config()
    assert hand_off.call_count == 1
    await Update(cluster, holder, flag).apply_config()  # The state still has the old config.
    assert hand_off.call_count == 1


@pytest.mark.exhaustive
async def test_lab_leaves_the_vip_without_a_holder_until_the_lease_of_a_cut_off_member_expires(cluster, monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.health.vip.hand_off", AsyncMock())
    holder = cluster.vip_holder()
    session = cluster.lab.named(holder).session
    moving = asyncio.create_task(PATHS["move"](cluster, holder))
    await until(lambda: cluster.events("vip-released"), "the release")
    elected = await session.etcd.cluster().get(f"talos:v1:vip:election:{cluster.lab.vip}")
    await moving
    assert elected == session.hardware.uuid.encode()
    assert cluster.events("configuration", "vip-released")[:2] == [(holder, "configuration"), (holder, "vip-released")]
