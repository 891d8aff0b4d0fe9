"""One table of faults, run against every path that writes a config or takes a node down."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial

import pulumi
import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.rejoin import rejoin
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.rollout.order import Deadline
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from tests.components.rollout.paths import PATHS, TAKE_A_NODE_DOWN, WRITE_A_CONFIG, Update, change_machine
from tests.components.rollout.site import CONTROL_PLANES, SMALL, Site, dead_route, route
from tests.documents import document
from tests.simulator.machine.devices import volume
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH

pytestmark = pytest.mark.slow

VOLUME, TOO_LARGE = (volume("local", 'disk.serial == "DATA"', size, size) for size in ("1GiB", "100GiB"))
ERRORS = (NotReady, OperationError, pulumi.RunError)
SHORT_TIMEOUT = 2


@pytest.fixture(autouse=True)
def _settings(monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.scheduler.HEAD_START", 0)  # No other node asks for a slot.
    # A growth has gates only where it needs a reboot.
    monkeypatch.setattr("talos_stacks.components.rollout.context.grows_volumes_live", lambda _: False)


async def add_too_large_volume(site, _):
    site.worker_patches.append(TOO_LARGE)


async def fail_volume_on_other_worker(site, path):
    """An earlier update has stopped at w2. Whether the state has recorded its config makes no difference."""
    site.worker_patches.append(VOLUME)
    site.memory["w2"].fails_volumes = True
    with pytest.raises(ERRORS, match="u-local"):
        await PATHS[path](site, "w2")


def powering_off(name):
    async def inject(site, _):
        site.memory[name].power_off()
        site.timeout = SHORT_TIMEOUT

    return inject


async def cut_off_changed_worker(site, _):
    """An update was killed between the change of w2 and its Lease check."""
    topology, configs = site.render(dead_route("8/29"))
    memory = site.memory
    await LeaseGate(topology.controlplanes, memory.credentials, memory.wait_options()).record(topology.node("w2"))
    memory["w2"].activate(configs["w2"])
    site.timeout = SHORT_TIMEOUT


async def upgrade_kubelet_by_hand(site, _):
    config = site.state.nodes["w1"].text
    site.memory["w1"].activate(config.replace(f"kubelet:{KUBERNETES}", f"kubelet:{NEXT_KUBERNETES_PATCH}"))


async def add_failing_health_check(site, _):
    site.cluster["rollout"] = {"healthChecks": [{"apiVersion": "example.net/v1", "kind": "Missing", "expr": "true"}]}
    site.timeout = SHORT_TIMEOUT


@dataclass(frozen=True)
class Fault:
    """A fault that must stop these paths, with this error, before they change w1."""

    inject: Callable[[Site, str], Awaitable[None]]
    paths: tuple[str, ...]
    error: str
    nodes: Mapping[str, int] = frozendict(SMALL)


FAULTS = {
    "hardware check": Fault(add_too_large_volume, WRITE_A_CONFIG, r"(?s)the hardware check failed.*u-local"),
    "known failure": Fault(fail_volume_on_other_worker, WRITE_A_CONFIG, "w1 was not changed, because .* fails on w2"),
    "control plane down": Fault(powering_off("cp2"), tuple(PATHS), "cp2", CONTROL_PLANES | {"w1": 21}),
    "worker down": Fault(powering_off("w2"), tuple(PATHS), r"(?s)w2 .*hold: true"),
    "unverified node": Fault(
        cut_off_changed_worker,
        tuple(path for path in PATHS if path != "shared drain"),  # That update also has a config for w2.
        r"(?s)the kubelet of w2 .*revert that node's last",
    ),
    "image drift": Fault(upgrade_kubelet_by_hand, WRITE_A_CONFIG, "runs a different image of kubelet"),
    "health check": Fault(add_failing_health_check, TAKE_A_NODE_DOWN, "Missing"),
}


@pytest.mark.parametrize(("fault", "path"), [(fault, path) for fault in FAULTS for path in FAULTS[fault].paths])
async def test_fault_stops_the_path_before_it_changes_the_node(site, fault, path):
    memory = site.deploy(FAULTS[fault].nodes)
    await FAULTS[fault].inject(site, path)
    with pytest.raises(ERRORS, match=FAULTS[fault].error):
        await PATHS[path](site, "w1")
    if (fault, path) == ("hardware check", "shared drain"):  # The new image might have had the missing driver.
        assert "UserVolumeConfig" not in memory["w1"].config + memory["w1"].staged_config
    else:
        assert (site.steps("w1"), memory["w1"].boots) == ([], 1)


async def test_unverified_node_is_repaired_before_the_shared_drain_of_another(site):
    memory = site.deploy(SMALL)
    await cut_off_changed_worker(site, "")
    await PATHS["shared drain"](site, "w1")
    assert memory.changes.index("ApplyConfiguration w2") < memory.changes.index("cordon w1")
    assert memory["w2"].reaches_api_server


@pytest.mark.parametrize("path", PATHS)
async def test_volume_that_fails_with_the_change_fails_the_path_and_leaves_no_cordon(site, path):
    site.worker_patches = [] if path in WRITE_A_CONFIG else [VOLUME]
    memory = site.deploy(SMALL)
    site.worker_patches = [VOLUME]
    memory["w1"].fails_volumes = True
    with pytest.raises(ERRORS, match=r"its config to take effect.*u-local"):
        await PATHS[path](site, "w1")
    assert memory.kubernetes.cordoned == []


@pytest.mark.parametrize("path", [path for path in PATHS if path not in ("move", "reboot")])
async def test_time_limit_stops_each_path_of_the_hooks_before_it_changes_the_node(site, path):
    site.deploy(SMALL)
    site.deadline = Deadline(0)
    with pytest.raises(ERRORS, match="time limit reached"):
        await PATHS[path](site, "w1")
    assert site.steps("w1") == []


async def test_started_move_finishes_while_another_worker_is_down(site):
    memory = site.deploy(SMALL)
    await site.interrupt(PATHS["move"](site, "w1"), "w1", "STAGED")
    memory["w2"].power_off()
    await PATHS["move"](site, "w1")
    assert memory["w1"].boots == 2 and memory.kubernetes.cordoned == []


async def test_dead_worker_stops_no_control_plane(site):
    site.deploy(SMALL)["w2"].power_off()
    await PATHS["config"](site, "cp1")
    assert site.steps("cp1") == ["AUTO"]


async def test_upgrade_and_config_share_one_drain_and_one_reboot(site):
    worker = site.deploy(SMALL)["w1"]
    await PATHS["shared drain"](site, "w1")
    assert worker.version == NEXT_TALOS_PATCH and "SITE: north" in worker.config
    assert (site.steps("w1").count("cordon"), worker.boots) == (1, 2)


async def test_growth_drains_and_reboots_once_and_fills_the_disk(site):
    worker = site.deploy(SMALL)["w1"]
    await PATHS["growth"](site, "w1")
    assert site.steps("w1") == ["cordon", "Reboot", "uncordon"] and worker.ephemeral_size == worker.disks[0].size


async def test_last_check_names_a_dead_node_and_fails_only_for_one_that_an_update_took_down(site):
    memory = site.deploy(SMALL)
    check = OutcomeCheck(site.render()[0], memory.credentials, memory.wait_options())
    assert await check.describe_unverified() == []

    memory["w2"].power_off()
    await check.repeat_gates()
    await check.require_nothing_open()
    (problem,) = await check.describe_unverified()
    assert problem.startswith("w2 (") and "is unreachable" in problem

    memory["w2"].boot()
    memory["w1"].boot_seconds = 1000
    await site.interrupt(PATHS["reboot"](site, "w1"), "w1", "Reboot")
    with pytest.raises(OperationError, match=r"(?m)^w1: .*`talos-stacks "):
        await check.repeat_gates()


async def try_route(site, name):
    await Update(site, route("198.51.100.0/24")).apply_config(name)


async def rejoin_etcd(site, name):
    await rejoin(site.memory.task(Outage, name), site.memory.credentials, site.memory.report)


async def restart_api_server(site, name):
    await Update(site, document("KubeAPIServerConfig", extraArgs={"v": "3"})).apply_config(name)


CUTS = {
    "move": PATHS["move"],
    "network trial": try_route,
    "etcd rejoin": rejoin_etcd,
    "power cut": partial(change_machine, starts_stopped_machines=False),
    "API server setting": restart_api_server,
}
"""The paths on which Talos would keep the VIP. When it reboots or shuts down, it gives the VIP up by itself."""


@pytest.mark.parametrize("path", CUTS)
async def test_holder_gives_the_vip_up_while_its_etcd_member_works(site, path):
    memory = site.deploy(CONTROL_PLANES)
    holder, found = memory["cp1"], []
    memory.before("ServiceRestart cp1", lambda: found.append((holder.config, holder.boots, holder.etcd_state)))
    await CUTS[path](site, "cp1")
    assert found == [(site.state.nodes["cp1"].text, 1, "Running")] and memory.vip == "cp2"


async def test_holder_that_already_runs_the_config_keeps_the_vip(site):
    """A rotation changes the nodes first, and the state afterward."""
    memory = site.deploy(CONTROL_PLANES)
    await restart_api_server(site, "cp1")
    memory.vip = "cp1"
    await restart_api_server(site, "cp1")
    assert memory.vip == "cp1"
